/**
 * Keys are Latin-1 strings with one code unit per byte. This module converts them to and from bytes, UTF-8 text, and
 * the percent-encoded form used in URLs and on the command line.
 */
import type { Key } from './types.ts'

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Limits the arguments per `String.fromCharCode` call, to avoid a stack overflow. */
const CHUNK_BYTES = 8192

/**
 * Converts bytes to a key.
 *
 * @example
 * keyFromBytes(Uint8Array.of(0x61, 0xff)) // 'a\xff'
 */
export function keyFromBytes(bytes: Uint8Array): Key {
  if (bytes.length <= CHUNK_BYTES) return String.fromCharCode.apply(null, bytes as unknown as number[])
  let key = ''
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) key += keyFromBytes(bytes.subarray(at, at + CHUNK_BYTES))
  return key
}

/**
 * Converts a key to bytes.
 *
 * @example
 * keyToBytes('ab') // Uint8Array.of(0x61, 0x62)
 */
export function keyToBytes(key: Key): Uint8Array {
  const bytes = new Uint8Array(key.length)
  for (let i = 0; i < key.length; i++) bytes[i] = key.charCodeAt(i)
  return bytes
}

/**
 * Returns the key that consists of the UTF-8 bytes of `text`.
 *
 * @example
 * keyFromText('é') // '\xc3\xa9'
 */
export function keyFromText(text: string): Key {
  return isAscii(text) ? text : keyFromBytes(encoder.encode(text))
}

/**
 * Decodes a key as UTF-8. Returns undefined if it is not valid UTF-8.
 *
 * @example
 * keyToText('\xc3\xa9') // 'é'
 */
export function keyToText(key: Key): string | undefined {
  if (isAscii(key)) return key
  try {
    return decoder.decode(keyToBytes(key))
  } catch {
    // The decoder throws only for malformed UTF-8.
    return undefined
  }
}

/**
 * Returns the smallest key greater than `key`.
 *
 * @example
 * keySuccessor('a') // 'a\0'
 */
export function keySuccessor(key: Key): Key {
  return `${key}\0`
}

/**
 * Returns the exclusive end of the range of keys with this prefix, or undefined if the range is unbounded.
 *
 * @example
 * keyPrefixEnd('user/') // 'user0'
 */
export function keyPrefixEnd(prefix: Key): Key | undefined {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const code = prefix.charCodeAt(i)
    if (code < 0xff) return prefix.slice(0, i) + String.fromCharCode(code + 1)
  }
  return undefined
}

/**
 * Percent-encodes a key for use in a URL path, a query or a terminal. Letters, digits and `-._~/:` are unchanged. Every
 * other byte, including `+`, becomes upper-case %XX.
 *
 * @example
 * keyToPathText('a b+c') // 'a%20b%2Bc'
 */
export function keyToPathText(key: Key): string {
  let text = ''
  for (let i = 0; i < key.length; i++) {
    const code = key.charCodeAt(i)
    text += isPlain(code) ? key[i] : `%${(code < 16 ? '0' : '') + code.toString(16).toUpperCase()}`
  }
  return text
}

/**
 * Decodes a percent-encoded key. Unescaped characters, including `+`, stand for their UTF-8 bytes. Returns undefined if
 * a percent sign is not followed by two hexadecimal digits.
 *
 * @example
 * keyFromPathText('a%20b+c') // 'a b+c'
 */
export function keyFromPathText(text: string): Key | undefined {
  let key = ''
  let plainFrom = 0
  for (let at = text.indexOf('%'); at >= 0; at = text.indexOf('%', at)) {
    const high = hexDigit(text.charCodeAt(at + 1))
    const low = hexDigit(text.charCodeAt(at + 2))
    if (high < 0 || low < 0) return undefined
    key += keyFromText(text.slice(plainFrom, at)) + String.fromCharCode(high * 16 + low)
    at += 3
    plainFrom = at
  }
  return key + keyFromText(text.slice(plainFrom))
}

function isAscii(text: string): boolean {
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) > 0x7f) return false
  return true
}

function isPlain(code: number): boolean {
  return (
    (code >= 0x61 && code <= 0x7a) ||
    (code >= 0x41 && code <= 0x5a) ||
    (code >= 0x2d && code <= 0x3a) ||
    code === 0x5f ||
    code === 0x7e
  )
}

/** The digit's value, or -1. */
function hexDigit(code: number): number {
  if (code >= 0x30 && code <= 0x39) return code - 0x30
  const letter = code | 0x20
  return letter >= 0x61 && letter <= 0x66 ? letter - 0x57 : -1
}
