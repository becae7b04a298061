/**
 * Encodes large responses lazily. JSON can be six times the size of its values, and a request can name one value a
 * thousand times, so a large response must never be in memory as a whole.
 */
import { isUtf8 } from 'node:buffer'
import { isBytes } from '../../base/index.ts'
import { encodeMsgpack } from './document.ts'

/** A response with more bytes of values than this is streamed. */
export const STREAMED_FROM_BYTES = 256 * 1024
/** A multiple of three, so that slices in base64 can be concatenated. */
export const SLICE_BYTES = 24 * 1024
/** Long enough to make writes rare, and short enough to let other requests interleave. */
const CHUNK_BYTES = 64 * 1024
const MSGPACK_ARRAY_32 = 0xdd

/** Encodes an object as JSON. A field `value` that holds bytes becomes `value` and `encoding`, as in `jsonValue`. */
export function* objectPieces(object: object): Generator<string> {
  let separator = '{'
  for (const [name, field] of Object.entries(object)) {
    if (field === undefined) continue
    yield `${separator}"${name}":`
    separator = ','
    if (isBytes(field)) yield* valuePieces(field)
    else if (isBytes(field?.value)) yield* objectPieces(field)
    else yield JSON.stringify(field)
  }
  yield '}'
}

function* valuePieces(value: Uint8Array): Generator<string> {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.length)
  const encoding = isUtf8(bytes) ? 'utf8' : 'base64'
  yield '"'
  for (let start = 0; start < bytes.length;) {
    let end = start + SLICE_BYTES
    // A slice of text must not end before a continuation byte.
    if (encoding === 'utf8') while (((bytes[end] ?? 0) & 0xc0) === 0x80) end++
    const text = bytes.toString(encoding, start, end)
    yield encoding === 'utf8' ? JSON.stringify(text).slice(1, -1) : text
    start = end
  }
  yield `","encoding":"${encoding}"`
}

/** Encodes items between `head` and `tail`. */
export function* listPieces<Item>(
  head: string,
  items: readonly Item[],
  encode: (item: Item) => Iterable<string>,
  tail: string,
  separator = ',',
): Generator<string> {
  yield head
  for (const [index, item] of items.entries()) {
    if (index > 0) yield separator
    yield* encode(item)
  }
  yield tail
}

/** Joins short pieces, so that writes are rare. */
export function* inChunks(pieces: Iterable<string>): Generator<string> {
  let text = ''
  for (const piece of pieces) {
    text += piece
    if (text.length < CHUNK_BYTES) continue
    yield text
    text = ''
  }
  if (text !== '') yield text
}

export function* byteChunks(bytes: Uint8Array): Generator<Uint8Array> {
  for (let start = 0; start < bytes.length; start += CHUNK_BYTES) yield bytes.subarray(start, start + CHUNK_BYTES)
}

/** Encodes `{ ...head, results }` as MessagePack. */
export function* msgpackChunks(head: object, results: readonly object[]): Generator<Uint8Array> {
  const listHeader = Buffer.alloc(5, MSGPACK_ARRAY_32)
  listHeader.writeUInt32BE(results.length, 1)
  // The last byte is the header of the empty list.
  let pieces = [encodeMsgpack({ ...head, results: [] }).subarray(0, -1), listHeader]
  let bytes = 0
  for (const result of results) {
    const piece = encodeMsgpack(result)
    pieces.push(piece)
    bytes += piece.buffer.byteLength
    if (bytes < CHUNK_BYTES) continue
    yield Buffer.concat(pieces)
    pieces = []
    bytes = 0
  }
  if (pieces.length > 0) yield Buffer.concat(pieces)
}
