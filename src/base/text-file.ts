/**
 * Decodes user-supplied text files in UTF-8 or UTF-16. Invalid bytes are rejected with a line number, because guessing
 * an encoding could silently change the content.
 */
import { utf8Decode, utf8Encode } from './bytes.ts'

export interface TextForm {
  readonly encoding: 'utf-8' | 'utf-16le' | 'utf-16be'
  /** The length of the byte order mark. */
  readonly markBytes: number
}

/** A decoding error. `reason` completes a sentence that starts with "line N". */
export interface DecodeError {
  readonly ok: false
  /** One-based line number. */
  readonly line: number
  readonly reason: string
}

export type DecodedText = { readonly ok: true; readonly text: string } | DecodeError

/** The number of leading bytes needed to detect the encoding. */
export const TEXT_HEAD_BYTES = 4

/** Magic numbers of unsupported formats that users may pass by mistake. */
const BINARY_FORMS: readonly (readonly [begins: readonly number[], is: string])[] = [
  [[0x1f, 0x8b], 'compressed by gzip'],
  [[0x28, 0xb5, 0x2f, 0xfd], 'compressed by zstd'],
  [[0x50, 0x4b, 0x03, 0x04], 'a zip archive, such as a spreadsheet'],
  [[0xff, 0xfe, 0x00, 0x00], 'UTF-32'],
  [[0x00, 0x00, 0xfe, 0xff], 'UTF-32'],
]

/**
 * Detects the encoding from the byte order mark, or from the zero byte of a leading ASCII character in UTF-16 (YAML 1.2
 * §5.2). Assumes UTF-8 otherwise.
 */
export function textFormOf(head: Uint8Array): TextForm | DecodeError {
  const startsWith = (bytes: readonly number[]): boolean => bytes.every((byte, index) => head[index] === byte)
  const binary = BINARY_FORMS.find(([bytes]) => startsWith(bytes))
  if (binary !== undefined) return { ok: false, line: 1, reason: `is not text: the file is ${binary[1]}` }
  if (startsWith([0xef, 0xbb, 0xbf])) return { encoding: 'utf-8', markBytes: 3 }
  if (startsWith([0xff, 0xfe])) return { encoding: 'utf-16le', markBytes: 2 }
  if (startsWith([0xfe, 0xff])) return { encoding: 'utf-16be', markBytes: 2 }
  const [first, second] = head
  if (second === 0 && first !== 0) return { encoding: 'utf-16le', markBytes: 0 }
  if (first === 0 && second !== undefined && second !== 0) return { encoding: 'utf-16be', markBytes: 0 }
  return { encoding: 'utf-8', markBytes: 0 }
}

/** Decodes a whole file and strips its byte order mark. */
export function decodeTextFile(bytes: Uint8Array): DecodedText {
  const form = textFormOf(bytes)
  if ('ok' in form) return form
  const content = bytes.subarray(form.markBytes)
  if (form.encoding === 'utf-8') {
    const text = utf8Decode(content)
    return text === undefined ? utf8Error(content) : { ok: true, text }
  }
  try {
    return { ok: true, text: new TextDecoder(form.encoding, { fatal: true, ignoreBOM: true }).decode(content) }
  } catch {
    // The only error of a fatal decoder is malformed input.
    return utf16Error(new TextDecoder(form.encoding, { ignoreBOM: true }).decode(content))
  }
}

/** Locates and describes the first invalid UTF-8 byte. Line numbers are relative to `bytes`. */
export function utf8Error(bytes: Uint8Array): DecodeError {
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes)
  // Invalid bytes decode to U+FFFD. Skip occurrences that were literally in the input.
  let at = 0
  let offset = 0
  for (let found = text.indexOf('\ufffd'); found >= 0; found = text.indexOf('\ufffd', at)) {
    offset += utf8Encode(text.slice(at, found)).length
    if (bytes[offset] !== 0xef || bytes[offset + 1] !== 0xbf || bytes[offset + 2] !== 0xbd) break
    offset += 3
    at = found + 1
  }
  const byte = bytes[offset] ?? 0
  const character = new TextDecoder('windows-1252').decode(Uint8Array.of(byte))
  const meaning = /\p{Cc}/u.test(character) ? '' : `, which is "${character}" in Windows-1252`
  const line = linesBefore(utf8Decode(bytes.subarray(0, offset)) ?? '')
  return { ok: false, line, reason: `is not UTF-8: it has the byte 0x${byte.toString(16).padStart(2, '0')}${meaning}` }
}

/** `text` has U+FFFD in place of invalid input. */
function utf16Error(text: string): DecodeError {
  return {
    ok: false,
    line: linesBefore(text.slice(0, Math.max(0, text.indexOf('\ufffd')))),
    reason: 'is not UTF-16, although the file starts as UTF-16',
  }
}

/** Returns the number of the line on which `text` ends. */
function linesBefore(text: string): number {
  return text.split(/\r\n|\r|\n/).length
}
