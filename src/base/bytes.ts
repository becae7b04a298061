/** Comparison and text conversion of byte strings. Keys are always ordered as unsigned bytes. */
const encoder = new TextEncoder()
const strictDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const lossyDecoder = new TextDecoder('utf-8', { ignoreBOM: true })
/** This file is also bundled for browsers, which have no Buffer. A polyfill lacks `latin1Slice`. */
const nativeSlice = (globalThis.Buffer as BufferConstructor | undefined)?.prototype.latin1Slice
/** Works on any Uint8Array. Wrapping it in a Buffer first would cost more than the conversion. */
export const latin1Slice = nativeSlice ?? portableSlice
/** Stays well below the argument limits of JavaScript engines. */
const CHARS_PER_CALL = 8192

function portableSlice(this: Uint8Array, start: number, end: number): string {
  let text = ''
  for (let at = start; at < end; at += CHARS_PER_CALL)
    text += String.fromCharCode(...this.subarray(at, Math.min(end, at + CHARS_PER_CALL)))
  return text
}

export const EMPTY_BYTES: Uint8Array = new Uint8Array(0)

/** Compares lexicographically, and returns a negative number, zero or a positive number. A prefix sorts first. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length)
  for (let i = 0; i < length; i++) {
    const difference = (a[i] as number) - (b[i] as number)
    if (difference !== 0) return difference
  }
  return a.length - b.length
}

export function utf8Encode(text: string): Uint8Array<ArrayBuffer> {
  return encoder.encode(text) as Uint8Array<ArrayBuffer>
}

/** Returns undefined if the bytes are not valid UTF-8. */
export function utf8Decode(bytes: Uint8Array): string | undefined {
  try {
    return strictDecoder.decode(bytes)
  } catch {
    // A fatal decoder throws only for malformed input.
    return undefined
  }
}

/** Replaces invalid bytes with U+FFFD. Unlike a default `TextDecoder`, it keeps a leading U+FEFF. */
export function utf8DecodeLossy(bytes: Uint8Array): string {
  return lossyDecoder.decode(bytes)
}

/** Returns the exclusive upper bound of the keys with this prefix, or undefined if there is none. */
export function prefixEnd(prefix: Uint8Array): Uint8Array | undefined {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const byte = prefix[i] as number
    if (byte < 0xff) {
      const end = Uint8Array.prototype.slice.call(prefix, 0, i + 1)
      end[i] = byte + 1
      return end
    }
  }
  return undefined
}

/** Maps each byte to one code unit. The result is a cheap Map key that sorts like the bytes. */
export function bytesToLatin1(bytes: Uint8Array): string {
  return latin1Slice.call(bytes as Buffer, 0, bytes.length)
}

export function latin1ToBytes(text: string): Uint8Array {
  if (nativeSlice !== undefined) return Buffer.from(text, 'latin1')
  const bytes = new Uint8Array(text.length)
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i)
  return bytes
}
