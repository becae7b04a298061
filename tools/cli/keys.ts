/** Converts keys between arguments (text or base64), URLs and JSON. */
import type { Key } from '../../shard-map/index.ts'
import { utf8Decode } from '../../src/base/index.ts'
import { UsageError } from './cli-error.ts'

/** Decodes an argument. `what` is used in the error message. */
export function argumentBytes(what: string, text: string, isBase64: boolean): Uint8Array {
  if (!isBase64) return Buffer.from(text, 'utf8')
  const bytes = base64Bytes(text)
  if (bytes === undefined) throw new UsageError(`${what} ${JSON.stringify(text)} is not base64`)
  return bytes
}

/** Decodes base64 or base64url, with optional padding. Returns undefined for invalid input. */
function base64Bytes(text: string): Uint8Array | undefined {
  const plain = text
    .replaceAll('-', '+')
    .replaceAll('_', '/')
    .replace(/={1,2}$/, '')
  const bytes = Buffer.from(plain, 'base64')
  // Node skips invalid characters, which a round trip detects.
  return bytes.toString('base64').replace(/={1,2}$/, '') === plain ? bytes : undefined
}

export function keyArgument(text: string, isBase64: boolean): Uint8Array {
  const key = argumentBytes('the key', text, isBase64)
  if (key.length === 0) throw new UsageError('a key must have at least one byte')
  return key
}

/** Uses base64url, which no client or proxy normalises. */
export function keyPath(key: Uint8Array): string {
  return `/kv64/${Buffer.from(key).toString('base64url')}`
}

/** Encodes bytes for a query parameter. */
export function percentEncode(bytes: Uint8Array): string {
  let text = ''
  for (const byte of bytes) {
    const character = String.fromCharCode(byte)
    text += /[A-Za-z0-9._~-]/.test(character) ? character : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`
  }
  return text
}

/** Decodes a percent-encoded bound of the admin API. */
export function keyOfBound(text: string): Key {
  return text.replace(/%([0-9A-Fa-f]{2})/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
}

/** A key in JSON: text if it is valid UTF-8, and base64 otherwise. */
export interface JsonKey {
  readonly key: string
  readonly keyEncoding?: 'base64'
}

export function jsonKey(key: Uint8Array): JsonKey {
  const text = utf8Decode(key)
  return text === undefined ? { key: Buffer.from(key).toString('base64'), keyEncoding: 'base64' } : { key: text }
}

/** The key fields of any response. */
export interface EncodedKey {
  readonly key: string
  readonly keyEncoding?: 'utf8' | 'base64' | undefined
}

export function keyOf({ key, keyEncoding }: EncodedKey): Key {
  return Buffer.from(key, keyEncoding ?? 'utf8').toString('latin1')
}
