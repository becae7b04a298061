/**
 * Values and keys as documents carry them: text, base64, or bytes where the document type has them. Shared by POST and
 * batches.
 */
import type { Key } from '../../../shard-map/index.ts'
import { bytesToLatin1, isBytes, LIMITS, utf8Encode } from '../../base/index.ts'
import { rejection } from '../failures.ts'
import type { Fields } from './document.ts'
import { isAscii } from './json-bytes.ts'
import { base64Decode } from './percent.ts'

/** Decodes `value` according to `encoding`. Throws VALUE_TOO_LARGE beyond `bytesMax`. */
export function valueBytes(fields: Fields, bytesMax = Number.POSITIVE_INFINITY): Uint8Array {
  const bytes = fieldBytes(fields, 'value', fields.all.value, encodingOf(fields, 'encoding', fields.all.encoding))
  if (bytes.length > bytesMax) throw rejection('VALUE_TOO_LARGE', `a value must be at most ${bytesMax} bytes`)
  return bytes
}

type Encoding = 'utf8' | 'base64' | undefined

function encodingOf(fields: Fields, name: string, encoding: unknown): Encoding {
  if (encoding === undefined || encoding === 'utf8' || encoding === 'base64') return encoding
  throw fields.refuse(name, 'utf8 or base64')
}

/** Converts UTF-8 or base64 text to bytes. Rejects lone surrogates, since replacing them would alter the data. */
function fieldBytes(fields: Fields, name: string, field: unknown, encoding: Encoding): Uint8Array {
  if (isBytes(field) && encoding === undefined) return field
  if (typeof field !== 'string') throw fields.wrongType(name, 'a string')
  if (encoding === 'base64') {
    const bytes = base64Decode(field)
    if (bytes === undefined) throw fields.refuse(name, 'valid base64')
    return bytes
  }
  if (/\p{Surrogate}/u.test(field)) throw fields.refuse(name, 'valid Unicode')
  return utf8Encode(field)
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
  const encoding = encodingOf(fields, 'keyEncoding', fields.all.keyEncoding)
  if (typeof key === 'string' && encoding !== 'base64' && isAscii(key)) return key
  return bytesToLatin1(fieldBytes(fields, name, key, encoding))
}
