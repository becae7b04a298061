/** MessagePack for infrequent messages such as settings and maps. Decoding is safe for untrusted input. */
import { Encoder } from '@msgpack/msgpack'
import { assert } from '../base/index.ts'
import { decodeMsgpack, type MsgpackRules } from './msgpack-decoder.ts'

const RULES: MsgpackRules = {
  // Deeper than any real message, but shallow enough for recursive decoders.
  depthMax: 64,
  containersMax: Number.POSITIVE_INFINITY,
  // The encoder writes a lone surrogate as invalid UTF-8. A stored command may have one, or a label `constructor`.
  isStrict: false,
}

/** Safe to share: calls are synchronous, and the library clones an instance on re-entry. */
const encoder = new Encoder({ ignoreUndefined: true })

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
  const decoded = decodeMsgpack(bytes, RULES)
  if (decoded.ok) return decoded
  if (decoded.failure === 'invalid-key') return { ok: false, reason: 'MessagePack with a map key that is not allowed' }
  return { ok: false, reason: `invalid MessagePack (${bytes.length} bytes)` }
}
