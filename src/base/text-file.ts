/** Decodes user-supplied text files in UTF-8 or UTF-16. Invalid bytes are rejected, because a guess could change them. */

export interface TextForm {
  readonly encoding: 'utf-8' | 'utf-16le' | 'utf-16be'
  /** The length of the byte order mark. */
  readonly markBytes: number
}

/** `reason` completes a sentence whose subject is the file. */
export type DecodedText = { readonly ok: true; readonly text: string } | { readonly ok: false; readonly reason: string }

/** Without a byte order mark, the zero byte of a leading ASCII character indicates UTF-16 (YAML 1.2 §5.2). */
export function textFormOf([first, second, third]: Uint8Array): TextForm {
  if (first === 0xff && second === 0xfe) return { encoding: 'utf-16le', markBytes: 2 }
  if (first === 0xfe && second === 0xff) return { encoding: 'utf-16be', markBytes: 2 }
  if (first && second === 0) return { encoding: 'utf-16le', markBytes: 0 }
  if (first === 0 && second) return { encoding: 'utf-16be', markBytes: 0 }
  return { encoding: 'utf-8', markBytes: first === 0xef && second === 0xbb && third === 0xbf ? 3 : 0 }
}

/** Decodes a whole file and strips its byte order mark. */
export function decodeTextFile(bytes: Uint8Array): DecodedText {
  try {
    return { ok: true, text: new TextDecoder(textFormOf(bytes).encoding, { fatal: true }).decode(bytes) }
  } catch {
    // The only error of a fatal decoder is malformed input.
    return { ok: false, reason: 'is not UTF-8 or UTF-16' }
  }
}
