/** Encodes bytes for JSON as UTF-8 text if valid, or else as base64, with a field that names the encoding. */
import { isUtf8 } from 'node:buffer'
import type { Key } from '../../../shard-map/index.ts'
import { latin1ToBytes } from '../../base/index.ts'
import type { Item } from '../../protocol/index.ts'
import { objectPieces, SLICE_BYTES } from './pieces.ts'

export interface JsonValue {
  readonly value: string
  readonly encoding: 'utf8' | 'base64'
}

/** `keyEncoding` is absent for text, so that ordinary keys read as they are. */
export interface JsonKey {
  readonly key: string
  readonly keyEncoding?: 'base64'
}

/** All fields are always set, to keep one V8 object shape. JSON omits the undefined ones. */
export interface JsonItem {
  readonly key: string
  readonly keyEncoding: JsonKey['keyEncoding'] | undefined
  readonly value: string | undefined
  readonly encoding: JsonValue['encoding'] | undefined
  readonly revision: number
  /** The remaining TTL in seconds, if any. */
  readonly expiresIn: number | undefined
}

export function jsonKey(key: Key): JsonKey {
  // Every byte below 0x80 is the same character in latin-1 and UTF-8.
  if (isAscii(key)) return { key }
  const bytes = asBuffer(latin1ToBytes(key))
  return isUtf8(bytes) ? { key: bytes.toString('utf8') } : { key: bytes.toString('base64'), keyEncoding: 'base64' }
}

export function jsonValue(value: Uint8Array): JsonValue {
  const bytes = asBuffer(value)
  return isUtf8(bytes)
    ? { value: bytes.toString('utf8'), encoding: 'utf8' }
    : { value: bytes.toString('base64'), encoding: 'base64' }
}

export function jsonItem(item: Item, keysOnly: boolean): JsonItem {
  const { key, keyEncoding } = jsonKey(item.key)
  const encoded = keysOnly ? undefined : jsonValue(item.value)
  return {
    key,
    keyEncoding,
    value: encoded?.value,
    encoding: encoded?.encoding,
    revision: item.revision,
    expiresIn: item.expiresInSeconds,
  }
}

/** The JSON text of `jsonItem`, in pieces. */
export function itemPieces(item: Item, keysOnly: boolean): Iterable<string> {
  if (keysOnly || item.value.length <= SLICE_BYTES) return [JSON.stringify(jsonItem(item, keysOnly))]
  return objectPieces({ ...jsonItem(item, true), value: item.value })
}

/** ASCII text is identical in UTF-8 and latin-1, so it needs no conversion. */
export function isAscii(text: string): boolean {
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) > 0x7f) return false
  return true
}

function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}
