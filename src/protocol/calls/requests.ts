/**
 * Writes the subset of MessagePack that the HTTP client sends. The gateway reads it with `@msgpack/msgpack`, whose
 * encoder would add a tenth to the size of the client.
 */
import { utf8Encode } from '../../base/index.ts'

export type RequestValue =
  | null
  | undefined
  | number
  | string
  | Uint8Array
  | readonly RequestValue[]
  | { readonly [name: string]: RequestValue }

const NIL = 0xc0
const FLOAT_64 = 0xcb
/** A type byte and a double. */
const HEADER_BYTES_MAX = 9
const INITIAL_BYTES = 2048
const RETAINED_BYTES_MAX = 1024 * 1024
const NON_ASCII = /[\x80-\uffff]/

/** The type byte that holds sizes below `fixedLimit` itself, and those that precede an 8-bit (if any) or 16-bit size. */
type Family = readonly [fixed: number, fixedLimit: number, size8: number | undefined, size16: number]

const UNSIGNED: Family = [0x00, 128, 0xcc, 0xcd]
const STRING: Family = [0xa0, 32, 0xd9, 0xda]
const BINARY: Family = [0x00, 0, 0xc4, 0xc5]
const ARRAY: Family = [0x90, 16, undefined, 0xdc]
const MAP: Family = [0x80, 16, undefined, 0xde]

let buffer = new Uint8Array(INITIAL_BYTES)
let length = 0

export function encodeRequest(value: RequestValue): Uint8Array {
  length = 0
  writeValue(value)
  const encoded = buffer.slice(0, length)
  if (buffer.length > RETAINED_BYTES_MAX) buffer = new Uint8Array(INITIAL_BYTES)
  return encoded
}

function writeValue(value: RequestValue): void {
  reserve(HEADER_BYTES_MAX)
  if (value === null || value === undefined) buffer[length++] = NIL
  else if (typeof value === 'number') writeNumber(value)
  else if (typeof value === 'string') writeString(value)
  else if (ArrayBuffer.isView(value)) writeBytes(BINARY, value)
  else if (Array.isArray(value)) {
    writeHeader(ARRAY, value.length)
    for (const item of value) writeValue(item)
  } else {
    const entries = Object.entries(value)
    writeHeader(MAP, entries.length)
    for (const entry of entries) for (const item of entry) writeValue(item)
  }
}

function writeNumber(value: number): void {
  if (value === value >>> 0) writeHeader(UNSIGNED, value)
  else {
    buffer[length] = FLOAT_64
    new DataView(buffer.buffer).setFloat64(length + 1, value)
    length += HEADER_BYTES_MAX
  }
}

function writeString(text: string): void {
  if (NON_ASCII.test(text)) writeBytes(STRING, utf8Encode(text))
  else {
    writeHeader(STRING, text.length)
    reserve(text.length)
    for (let index = 0; index < text.length; index++) buffer[length++] = text.charCodeAt(index)
  }
}

function writeBytes(family: Family, bytes: Uint8Array): void {
  writeHeader(family, bytes.length)
  reserve(bytes.length)
  buffer.set(bytes, length)
  length += bytes.length
}

function writeHeader([fixed, fixedLimit, size8, size16]: Family, size: number): void {
  if (size < fixedLimit) buffer[length++] = fixed + size
  else if (size < 2 ** 8 && size8 !== undefined) writeSize(size8, size, 8)
  else if (size < 2 ** 16) writeSize(size16, size, 16)
  else writeSize(size16 + 1, size, 32)
}

function writeSize(type: number, size: number, bits: number): void {
  buffer[length++] = type
  for (let shift = bits - 8; shift >= 0; shift -= 8) buffer[length++] = size >>> shift
}

function reserve(bytes: number): void {
  if (length + bytes <= buffer.length) return
  const grown = new Uint8Array(2 * (length + bytes))
  grown.set(buffer)
  buffer = grown
}
