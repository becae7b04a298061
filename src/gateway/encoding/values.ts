/**
 * Values and keys as documents carry them: text, base64, or bytes where the document type has them. Shared by POST and
 * batches.
 */
import type { Key } from '../../../shard-map/index.ts'
import { bytesToLatin1, LIMITS, utf8Encode } from '../../base/index.ts'
import { rejection } from '../failures.ts'
import type { Fields } from './document.ts'
import { isAscii } from './json-bytes.ts'
import { base64Decode } from './percent.ts'

/** Decodes `value` according to `encoding`. */
export function valueBytes(fields: Fields): Uint8Array {
  const value = fields.all.value
  const encoding = fields.all.encoding
  if (encoding !== undefined && encoding !== 'utf8' && encoding !== 'base64') {
    throw fields.refuse('encoding', 'utf8 or base64')
  }
  if (value instanceof Uint8Array && encoding === undefined) return value
  if (typeof value !== 'string') throw fields.wrongType('value', 'a string')
  return textBytes(fields, 'value', value, encoding)
}

/** Converts UTF-8 or base64 text to bytes. Rejects lone surrogates, since replacing them would alter the data. */
export function textBytes(
  fields: Fields,
  name: string,
  text: string,
  encoding: 'utf8' | 'base64' | undefined,
): Uint8Array {
  if (encoding === 'base64') {
    const bytes = base64Decode(text)
    if (bytes === undefined) throw fields.refuse(name, 'valid base64')
    return bytes
  }
  if (/\p{Surrogate}/u.test(text)) throw fields.refuse(name, 'valid Unicode')
  return utf8Encode(text)
}

/** Decodes `key` according to `keyEncoding`. */
export function keyField(fields: Fields): Key {
  const key = keyBytesField(fields, 'key', fields.all.key)
  if (key.length === 0) throw fields.refuse('key', '1 to 4096 bytes')
  if (key.length > LIMITS.keyBytesMax) {
    throw rejection('KEY_TOO_LARGE', `a key has ${key.length} bytes; at most ${LIMITS.keyBytesMax} are allowed`)
  }
  return key
}

/** The bound of a range, which may be empty and one byte longer than a key; undefined when there is none. */
export function boundField(fields: Fields, name: string): Key | undefined {
  if (fields.get(name) === undefined) return undefined
  const bound = keyBytesField(fields, name, fields.get(name))
  if (bound.length > LIMITS.keyBytesMax + 1) throw fields.refuse(name, `at most ${LIMITS.keyBytesMax + 1} bytes`)
  return bound
}

function keyBytesField(fields: Fields, name: string, key: unknown): Key {
  const encoding = fields.all.keyEncoding
  if (encoding !== undefined && encoding !== 'utf8' && encoding !== 'base64')
    throw fields.refuse('keyEncoding', 'utf8 or base64')
  if (typeof key === 'string' && encoding !== 'base64' && isAscii(key)) return key
  if (key instanceof Uint8Array && encoding === undefined) return bytesToLatin1(key)
  if (typeof key === 'string') return bytesToLatin1(textBytes(fields, name, key, encoding))
  throw fields.wrongType(name, 'a string')
}

/** Like `keyField`, but optional. */
export function optionalKeyField(fields: Fields): Key | undefined {
  return fields.all.key === undefined ? undefined : keyField(fields)
}

export function valueTooLarge(bytesMax: number): Error {
  return rejection('VALUE_TOO_LARGE', `a value must be at most ${bytesMax} bytes`)
}
