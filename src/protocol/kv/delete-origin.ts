/** The whole range and the caller of a range delete. Each slice carries them to its leader, for the audit log. */

/** Append only: each field is a request extension, whose tag follows from its index. */
export const ORIGIN_FIELDS = ['start', 'end', 'address', 'requestId', 'token', 'retryId'] as const

/** The capacity of an extension. Longer fields are cut. */
export const ORIGIN_CHARS_MAX = 255

/** Latin-1 strings. `end` is absent at the end of the key space, and only a gateway sets the last four. */
export type DeleteOrigin = { readonly [Field in (typeof ORIGIN_FIELDS)[number]]?: string | undefined }
