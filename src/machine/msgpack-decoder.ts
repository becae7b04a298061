/**
 * Decodes one MessagePack document from untrusted bytes. A scan precedes the library's decoder, which would otherwise:
 *
 * - allocate the thousands of elements that a few bytes can declare;
 * - replace invalid UTF-8, which makes different keys equal;
 * - drop a leading U+FEFF from a string of more than 200 bytes.
 *
 * The scan follows the section "Formats" of the MessagePack specification, and rejects extension types.
 */
import { Decoder } from '@msgpack/msgpack'
import { isBytes, utf8Decode, utf8DecodeLossy } from '../base/index.ts'

export interface MsgpackRules {
  readonly depthMax: number
  /** The limit on arrays and maps, each of which takes far more memory than its one byte. */
  readonly containersMax: number
  /** Whether to reject a `str` that is not valid UTF-8. */
  readonly requiresUtf8: boolean
}

export type MsgpackFailure = 'malformed' | 'trailing-bytes' | 'too-complex' | 'invalid-text' | 'invalid-key'

/** The library rejects the map keys `constructor` and `prototype`, which are valid names of labels. A colon hides them. */
const keyDecoder = {
  canBeCached: () => true,
  decode: (bytes: Uint8Array, at: number, length: number) => `:${utf8DecodeLossy(bytes.subarray(at, at + length))}`,
}
/** Safe to share, because calls are synchronous. */
const decoder = new Decoder()

/** Never throws. Binary values are views of the input, and integers beyond 2^53 are rounded, as in JSON. */
export function decodeMsgpack(
  bytes: Uint8Array,
  rules: MsgpackRules,
): { readonly ok: true; readonly value: unknown } | { readonly ok: false; readonly failure: MsgpackFailure } {
  const finding = scan(bytes, rules)
  if (finding !== 'plain' && finding !== 'has-mark') return { ok: false, failure: finding }
  try {
    return { ok: true, value: finding === 'plain' ? decodePlain(bytes) : decodeExactly(bytes) }
  } catch {
    // After the scan, the library can fail only on a map key.
    return { ok: false, failure: 'invalid-key' }
  }
}

function decodePlain(bytes: Uint8Array): unknown {
  try {
    return decoder.decode(bytes)
  } catch {
    return decodeExactly(bytes)
  }
}

/** Takes the bytes of each string from a second decoding, which by itself could not tell a `str` from a `bin`. */
function decodeExactly(bytes: Uint8Array): unknown {
  const merge = (value: unknown, raw: unknown): unknown => {
    if (typeof value === 'string') return utf8Decode(raw as Uint8Array) ?? value
    if (typeof value !== 'object' || value === null || isBytes(value)) return value
    if (Array.isArray(value)) return value.map((each, i) => merge(each, Object(raw)[i]))
    if (':__proto__' in value) throw new RangeError('the map key __proto__ is not allowed')
    return Object.fromEntries(
      Object.entries(value).map(([key, each]) => [key.replace(/^:/, ''), merge(each, Object(raw)[key])]),
    )
  }
  return merge(new Decoder({ keyDecoder }).decode(bytes), new Decoder({ keyDecoder, rawStrings: true }).decode(bytes))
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

/** Returns `has-mark` for a sound document in which a string begins with U+FEFF. */
function scan(bytes: Uint8Array, rules: MsgpackRules): MsgpackFailure | 'plain' | 'has-mark' {
  /** The unread elements of the enclosing containers. */
  const open: number[] = []
  let finding: 'plain' | 'has-mark' = 'plain'
  let containers = 0
  let at = 0
  for (let left: number | undefined = 1; left !== undefined; left = left > 0 ? left : open.pop()) {
    if (left === 0) continue
    left--
    const head = bytes[at++]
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
      if (rules.requiresUtf8 && !isUtf8(bytes, at, at + length)) return 'invalid-text'
      if (length >= 3 && bytes[at] === 0xef && bytes[at + 1] === 0xbb && bytes[at + 2] === 0xbf) finding = 'has-mark'
    }
    at += length
  }
  return at === bytes.length ? finding : 'trailing-bytes'
}

/** Most strings are short and ASCII, and need no copy. */
function isUtf8(bytes: Uint8Array, start: number, end: number): boolean {
  for (let i = start; i < end; i++)
    if ((bytes[i] as number) >= 0x80) return utf8Decode(bytes.subarray(i, end)) !== undefined
  return true
}
