/**
 * Decodes one MessagePack document from untrusted bytes. A scan precedes the library's decoder, which would otherwise:
 *
 * - allocate the thousands of elements that a few bytes can declare;
 * - replace invalid UTF-8, which makes different keys equal;
 * - drop a leading U+FEFF from a string of more than 200 bytes.
 *
 * The scan follows the section "Formats" of the MessagePack specification, and rejects extension types.
 */
import { Decoder, ExtensionCodec } from '@msgpack/msgpack'
import { isBytes, utf8Decode, utf8DecodeLossy } from '../base/index.ts'

export interface MsgpackRules {
  readonly depthMax: number
  /** The limit on arrays and maps, each of which takes far more memory than its one byte. */
  readonly containersMax: number
  /** Rejects a `str` that is not valid UTF-8, and the map keys `constructor` and `prototype`. */
  readonly isStrict: boolean
}

export type MsgpackFailure = 'malformed' | 'trailing-bytes' | 'too-complex' | 'invalid-text' | 'invalid-key'

/** A string that begins with U+FEFF reaches the library as an `ext 32` of type 0, whose payload we decode. */
const EXT_32 = 0xc9
const EXT_HEAD_BYTES = 6
const extensionCodec = new ExtensionCodec()
extensionCodec.register({ type: 0, encode: () => null, decode: utf8DecodeLossy })

/** Safe to share, because calls are synchronous. */
const decoder = new Decoder({ extensionCodec })
/** The library rejects the map keys `constructor` and `prototype`, which are valid names of labels. A colon hides them. */
const hidingDecoder = new Decoder({
  extensionCodec,
  keyDecoder: {
    canBeCached: () => true,
    decode: (bytes, at, length) => `:${utf8DecodeLossy(bytes.subarray(at, at + length))}`,
  },
})

/** Never throws. Binary values are views of the input or of a copy, and integers beyond 2^53 are rounded, as in JSON. */
export function decodeMsgpack(
  bytes: Uint8Array,
  rules: MsgpackRules,
): { readonly ok: true; readonly value: unknown } | { readonly ok: false; readonly failure: MsgpackFailure } {
  const marked: number[] = []
  const failure = scan(bytes, rules, marked)
  if (failure !== undefined) return { ok: false, failure }
  try {
    return { ok: true, value: decode(marked.length === 0 ? bytes : withExtensions(bytes, marked), rules) }
  } catch {
    // After the scan, the library can fail only on a map key.
    return { ok: false, failure: 'invalid-key' }
  }
}

function decode(bytes: Uint8Array, { isStrict }: MsgpackRules): unknown {
  try {
    return decoder.decode(bytes)
  } catch (error) {
    if (isStrict) throw error
    return withKeysRevealed(hidingDecoder.decode(bytes))
  }
}

function withKeysRevealed(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withKeysRevealed)
  if (typeof value !== 'object' || value === null || isBytes(value)) return value
  if (':__proto__' in value) throw new RangeError('the map key __proto__ is not allowed')
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key.replace(/^:/, ''), withKeysRevealed(each)]))
}

/** Replaces the heads of the marked strings. */
function withExtensions(bytes: Uint8Array, marked: readonly number[]): Uint8Array {
  const copy = Buffer.alloc(bytes.length + (marked.length / 3) * EXT_HEAD_BYTES)
  let [from, to] = [0, 0]
  for (let i = 0; i < marked.length; i += 3) {
    copy.set(bytes.subarray(from, marked[i]), to)
    to += (marked[i] as number) - from
    copy[to] = EXT_32
    copy.writeUInt32BE(marked[i + 2] as number, to + 1)
    to += EXT_HEAD_BYTES
    from = marked[i + 1] as number
  }
  copy.set(bytes.subarray(from), to)
  return new Uint8Array(copy.buffer, copy.byteOffset, to + bytes.length - from)
}

/** An unsupported type. */
const X = Number.NaN
/** By type byte from 0xc0: the size of a scalar's payload, or the negated size of a length. */
// biome-ignore format: one row per eight types
const SIZES = [
  0, X, 0, 0, -1, -2, -4, X,
  X, X, 4, 8, 1, 2, 4, 8,
  1, 2, 4, 8, X, X, X, X,
  X, -1, -2, -4, -2, -4, -2, -4,
]

/** Adds to `marked` the offsets of the head and of the text, and the length, of each string that begins with U+FEFF. */
function scan(bytes: Uint8Array, rules: MsgpackRules, marked: number[]): MsgpackFailure | undefined {
  /** The unread elements of the enclosing containers. */
  const open: number[] = []
  let containers = 0
  let at = 0
  for (let left: number | undefined = 1; left !== undefined; left = left > 0 ? left : open.pop()) {
    if (left === 0) continue
    left--
    const headAt = at++
    const head = bytes[headAt]
    if (head === undefined) return 'malformed'
    if (head < 0x80 || head >= 0xe0) continue
    const size = head < 0xc0 ? head & (head < 0xa0 ? 0x0f : 0x1f) : (SIZES[head - 0xc0] as number)
    let length = size < 0 ? 0 : size
    for (let i = size; i < 0; i++) length = length * 256 + (bytes[at++] as number)
    // Each element takes at least one byte. NaN fails too.
    if (!(length <= bytes.length - at)) return 'malformed'
    if (head < 0xa0 || head >= 0xdc) {
      if (open.length >= rules.depthMax || ++containers > rules.containersMax) return 'too-complex'
      open.push(left)
      left = head < 0x90 || head >= 0xde ? 2 * length : length
      continue
    }
    if (head < 0xc0 || head >= 0xd9) {
      if (rules.isStrict && !isUtf8(bytes, at, at + length)) return 'invalid-text'
      if (length >= 3 && bytes[at] === 0xef && bytes[at + 1] === 0xbb && bytes[at + 2] === 0xbf)
        marked.push(headAt, at, length)
    }
    at += length
  }
  return at === bytes.length ? undefined : 'trailing-bytes'
}

/** Most strings are short and ASCII, and need no copy. */
function isUtf8(bytes: Uint8Array, start: number, end: number): boolean {
  for (let i = start; i < end; i++)
    if ((bytes[i] as number) >= 0x80) return utf8Decode(bytes.subarray(i, end)) !== undefined
  return true
}
