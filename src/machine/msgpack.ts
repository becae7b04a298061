/**
 * MessagePack for infrequent messages such as settings and maps. It hardens the library for untrusted input: lengths
 * are validated before allocation, nesting is bounded, and decoding never throws.
 */
import { Decoder, Encoder } from '@msgpack/msgpack'
import { assert, isBytes } from '../base/index.ts'

/** Deeper than any real message, but shallow enough for recursive decoders. */
const DEPTH_MAX = 64

/** Safe to share: calls are synchronous, and the library clones an instance on re-entry. */
const encoder = new Encoder({ ignoreUndefined: true })
const decoder = new Decoder()
/**
 * The library rejects the map keys `constructor` and `prototype`, which are valid names of labels and may be stored. This
 * decoder hides every key behind a colon.
 */
const hidingDecoder = new Decoder({
  keyDecoder: {
    canBeCached: () => true,
    decode: (bytes, at, length) => `:${Buffer.from(bytes.subarray(at, at + length))}`,
  },
})

/** Encodes plain data of at most 64 levels. Undefined properties are omitted; other undefined values become null. */
export function pack(value: unknown): Uint8Array {
  return encoder.encode(value)
}

/** Builds an array from up to 15 pre-encoded elements, so that unchanged elements can be cached. */
export function packedArray(elements: readonly Uint8Array[]): Uint8Array {
  assert(elements.length <= 15, 'a fixarray must have at most 15 elements')
  return Buffer.concat([Uint8Array.of(0x90 + elements.length), ...elements])
}

/** Binary values in the result are views of the input. */
export function unpack(
  bytes: Uint8Array,
): { readonly ok: true; readonly value: unknown } | { readonly ok: false; readonly reason: string } {
  if (!isSound(bytes)) return { ok: false, reason: `invalid MessagePack (${bytes.length} bytes)` }
  try {
    return { ok: true, value: decode(bytes) }
  } catch {
    // After validation, the library can fail only on an unsafe map key.
    return { ok: false, reason: 'MessagePack with a map key that is not allowed' }
  }
}

function decode(bytes: Uint8Array): unknown {
  try {
    return decoder.decode(bytes)
  } catch {
    return withKeysRevealed(hidingDecoder.decode(bytes))
  }
}

function withKeysRevealed(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withKeysRevealed)
  if (typeof value !== 'object' || value === null || isBytes(value)) return value
  if (':__proto__' in value) throw new RangeError('the map key __proto__ is not allowed')
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key.replace(/^:/, ''), withKeysRevealed(each)]))
}

/**
 * Checks that the bytes are exactly one value with supported types and depth. Each element takes at least one byte, so
 * a count above the remaining length is rejected before anything is allocated.
 */
function isSound(bytes: Uint8Array): boolean {
  /** The number of unread elements at each nesting level. */
  const pending = [1]
  let promised = 1
  let at = 0
  while (pending.length > 0) {
    const level = pending.length - 1
    const left = pending[level] as number
    if (left === 0) {
      pending.pop()
      continue
    }
    if (at >= bytes.length) return false
    pending[level] = left - 1
    promised--
    const head = bytes[at] as number
    const shape = shapeOf(bytes, at, head)
    if (shape === undefined) return false
    at += shape.bytes
    promised += shape.elements
    if (at > bytes.length || promised > bytes.length - at) return false
    if (shape.elements > 0) {
      if (pending.length > DEPTH_MAX) return false
      pending.push(shape.elements)
    }
  }
  return at === bytes.length
}

interface Shape {
  /** The size of the header for a container, or of the whole value for a scalar. */
  readonly bytes: number
  readonly elements: number
}

/** Payload sizes for type bytes from 0xc0. -1 means length-prefixed, and -2 unsupported. */
const FIXED = [
  0, -2, 0, 0, -1, -1, -1, -2, -2, -2, 4, 8, 1, 2, 4, 8, 1, 2, 4, 8, -2, -2, -2, -2, -2, -1, -1, -1, -1, -1, -1, -1,
]

function shapeOf(bytes: Uint8Array, at: number, head: number): Shape | undefined {
  if (head < 0x80 || head >= 0xe0) return { bytes: 1, elements: 0 }
  if (head < 0x90) return { bytes: 1, elements: 2 * (head & 0x0f) }
  if (head < 0xa0) return { bytes: 1, elements: head & 0x0f }
  if (head < 0xc0) return { bytes: 1 + (head & 0x1f), elements: 0 }
  const fixed = FIXED[head - 0xc0] as number
  if (fixed >= 0) return { bytes: 1 + fixed, elements: 0 }
  if (fixed === -2) return undefined
  const lengthBytes = lengthBytesOf(head)
  if (at + lengthBytes >= bytes.length) return undefined
  let length = 0
  for (let i = 1; i <= lengthBytes; i++) length = length * 256 + (bytes[at + i] as number)
  if (head >= 0xdc) return { bytes: 1 + lengthBytes, elements: head >= 0xde ? 2 * length : length }
  return { bytes: 1 + lengthBytes + length, elements: 0 }
}

function lengthBytesOf(head: number): number {
  switch (head) {
    case 0xc4:
    case 0xd9:
      return 1
    case 0xc5:
    case 0xda:
    case 0xdc:
    case 0xde:
      return 2
    default:
      return 4
  }
}
