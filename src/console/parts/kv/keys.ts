/**
 * Converts keys and values between bytes, display text and the gateway's encodings. Characters that could hide or
 * reorder text are displayed as escapes.
 */

const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const ENCODER = new TextEncoder()

/** Control, formatting and zero-width characters, line separators, and spaces other than U+0020. */
export const INVISIBLE = /(?! )[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/gu
/** Spaces that a page would collapse or that have nothing beside them, and a backslash that would read as an escape. */
const AMBIGUOUS = /(?<![^ ]) | (?![^ ])|\\(?=x[0-9a-f]{2}|u\{)/g

/** Decodes percent-encoded text. Returns undefined if an escape is malformed. */
export function percentBytes(text: string): Uint8Array<ArrayBuffer> | undefined {
  const bytes: number[] = []
  const plain = ENCODER.encode(text)
  for (let i = 0; i < plain.length; i++) {
    const byte = plain[i] as number
    if (byte !== 0x25) {
      bytes.push(byte)
      continue
    }
    const digits = String.fromCharCode(plain[i + 1] ?? 0, plain[i + 2] ?? 0)
    if (!/^[0-9A-Fa-f]{2}$/.test(digits)) return undefined
    bytes.push(Number.parseInt(digits, 16))
    i += 2
  }
  return Uint8Array.from(bytes)
}

export function percentText(bytes: Uint8Array): string {
  let text = ''
  for (const byte of bytes) {
    const character = String.fromCharCode(byte)
    text += /[A-Za-z0-9._~-]/.test(character) ? character : `%${hexByte(byte).toUpperCase()}`
  }
  return text
}

/** Returns undefined if the bytes are not valid UTF-8. */
export function utf8Text(bytes: Uint8Array): string | undefined {
  try {
    return UTF8.decode(bytes)
  } catch {
    // Not UTF-8; the caller shows bytes.
    return undefined
  }
}

export function utf8Bytes(text: string): Uint8Array<ArrayBuffer> {
  return ENCODER.encode(text)
}

/** Formats bytes as one line, with escapes such as `\xff`. Different keys yield different text. */
export function keyText(bytes: Uint8Array): string {
  const text = utf8Text(bytes)
  if (text === undefined)
    return byteString(bytes)
      .replace(AMBIGUOUS, escaped)
      .replace(/[^!-~]/g, (byte) => `\\x${hexByte(byte.charCodeAt(0))}`)
  const shown = visible(text.replace(AMBIGUOUS, escaped))
  // A letter with a combining mark looks like its composed form.
  return text === text.normalize() ? shown : shown.replace(/\p{M}/gu, escaped)
}

export function visible(text: string): string {
  return text.replace(INVISIBLE, escaped)
}

/** `\x` always stands for one byte, and `\u` for a character of several. */
function escaped(character: string): string {
  const code = character.codePointAt(0) ?? 0
  return code < 0x80 ? `\\x${hexByte(code)}` : `\\u{${code.toString(16)}}`
}

/** Returns one character for each byte. */
export function byteString(bytes: Uint8Array): string {
  let text = ''
  for (const byte of bytes) text += String.fromCharCode(byte)
  return text
}

/** Formats a shard bound, using "lowest" or "highest" for an open end. */
export function boundText(bound: string | null | undefined, end: 'lowest' | 'highest'): string {
  if (bound === null || bound === undefined || bound === '') return end
  const bytes = percentBytes(bound)
  return bytes === undefined ? bound : keyText(bytes)
}

/** Decodes a key or value from a JSON response. */
export function documentBytes(text: string, encoding: string | undefined): Uint8Array<ArrayBuffer> {
  return encoding === 'base64' ? base64Bytes(text) : utf8Bytes(text)
}

export function base64Bytes(text: string): Uint8Array<ArrayBuffer> {
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0))
}

export function base64Text(bytes: Uint8Array): string {
  return btoa(byteString(bytes))
}

/** Uses the base64url route, which browsers and proxies do not normalise. */
export function keyPath(key: Uint8Array): string {
  return `kv64/${base64Text(key)
    .replaceAll('+', '-')
    .replaceAll('/', '_')
    .replace(/={1,2}$/, '')}`
}

/** Encodes a key for a JSON request. */
export function keyFields(key: Uint8Array, name = 'key'): Record<string, string> {
  const text = utf8Text(key)
  return text === undefined ? { [name]: base64Text(key), [`${name}Encoding`]: 'base64' } : { [name]: text }
}

const HEX_COLUMNS = 16

/** Formats bytes like `hexdump -C`. */
export function hexDump(bytes: Uint8Array, bytesMax: number): string {
  const lines: string[] = []
  for (let offset = 0; offset < Math.min(bytes.length, bytesMax); offset += HEX_COLUMNS) {
    const row = [...bytes.subarray(offset, Math.min(offset + HEX_COLUMNS, bytesMax))]
    const hex = row
      .map(hexByte)
      .join(' ')
      .padEnd(HEX_COLUMNS * 3 - 1)
    const characters = row.map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '.')).join('')
    lines.push(`${offset.toString(16).padStart(6, '0')}  ${hex}  ${characters}`)
  }
  return lines.join('\n')
}

/** Parses hex digits, ignoring whitespace. Returns undefined for invalid input. */
export function hexBytes(text: string): Uint8Array<ArrayBuffer> | undefined {
  const digits = text.replaceAll(/\s+/g, '')
  if (!/^([0-9a-f]{2})*$/i.test(digits)) return undefined
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16))
}

export function hexText(bytes: Uint8Array): string {
  return [...bytes].map(hexByte).join(' ')
}

function hexByte(byte: number): string {
  return byte.toString(16).padStart(2, '0')
}

/** Compares bytewise. A prefix sorts first. */
export function compareKeys(a: Uint8Array, b: Uint8Array): number {
  for (let i = 0; i < Math.min(a.length, b.length); i++) {
    const difference = (a[i] as number) - (b[i] as number)
    if (difference !== 0) return difference
  }
  return a.length - b.length
}
