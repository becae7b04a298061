/**
 * The result of a decoder. Invalid input is a value, not an exception, because a newer or faulty peer must not be able
 * to stop the process.
 */
export interface DecodeError {
  readonly message: string
  /** Set if the input is not corrupt but comes from a newer release. */
  readonly reason?: 'upgrade-required'
}

export type Decoded<T> = { readonly ok: true; readonly value: T } | { readonly ok: false; readonly error: DecodeError }

export function decoded<T>(value: T): Decoded<T> {
  return { ok: true, value }
}

export function undecodable(message: string): { readonly ok: false; readonly error: DecodeError } {
  return { ok: false, error: { message } }
}
