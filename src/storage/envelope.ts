/**
 * The envelope of every value and state record in the engine: a checksum over the bytes and over the key that they lie under. Engines check theirs seldom
 * or never, and a value that turns up under another key is sound to them. It knows the bytes and nothing of engines; `sealed-kv-store.ts` puts it around
 * whatever goes in, and takes it off whatever comes out.
 *
 * | offset | size | meaning                                                                              |
 * |--------|------|--------------------------------------------------------------------------------------|
 * | 0      | 2    | 0xd7 0xa9                                                                            |
 * | 2      | 4    | CRC-32 of the content, begun with the FNV-1a hash of the engine key, big endian      |
 * | 6      |      | content                                                                              |
 *
 * Engines of format 1 hold contents without an envelope. How each kind of them begins is known, and differs from an envelope in both of the first two bytes:
 * so no single damaged byte makes one look like the other.
 *
 * | first byte of the key | begins with                                                                            |
 * |-----------------------|----------------------------------------------------------------------------------------|
 * | 0x01, state record    | 1 or 3, then 0 (the applied index has six bytes); or, of a tombstone, 2, then `{`      |
 * | 0x02, install marker  | 0, 0 (the length of its range, which has no more than 8,201 bytes)                     |
 * | 0x03, destroy marker  | 0 or 1, then 0 (the length of its first key)                                           |
 * | 0x10, user value      | 1, then at most 0x1f (the revision has 53 bits)                                        |
 */

import { crc32 } from 'node:zlib'
import { fnv1a } from '../base/index.ts'
import type { EngineKey } from './kv-store.ts'

export const ENVELOPE_BYTES = 6
const FIRST = 0xd7
const SECOND = 0xa9

/** Writes the content with its envelope into `target`, which has room for it. Answers the bytes used. */
export function seal(key: EngineKey, content: Uint8Array, target: Buffer): number {
  const checksum = checksumOf(key, content)
  target[0] = FIRST
  target[1] = SECOND
  target[2] = checksum >>> 24
  target[3] = checksum >>> 16
  target[4] = checksum >>> 8
  target[5] = checksum
  target.set(content, ENVELOPE_BYTES)
  return ENVELOPE_BYTES + content.length
}

/** The content as a part of `sealed`; undefined when it is not what was written under this key. `mayBeOld`: the engine has contents of format 1. */
export function unseal(key: EngineKey, sealed: Uint8Array, mayBeOld: boolean): Uint8Array | undefined {
  if (sealed[0] !== FIRST || sealed[1] !== SECOND) return mayBeOld && isOld(key, sealed) ? sealed : undefined
  if (sealed.length < ENVELOPE_BYTES) return undefined
  const content = sealed.subarray(ENVELOPE_BYTES)
  const checksum =
    (((sealed[2] as number) << 24) |
      ((sealed[3] as number) << 16) |
      ((sealed[4] as number) << 8) |
      (sealed[5] as number)) >>>
    0
  return checksumOf(key, content) === checksum ? content : undefined
}

/** Whether these may be bytes that a release without envelopes has put under the key. */
function isOld(key: EngineKey, bytes: Uint8Array): boolean {
  const first = bytes[0] ?? 0xff
  const second = bytes[1] ?? 0xff
  switch (key.charCodeAt(0)) {
    case 0x01:
      return first === 2 ? second === 0x7b : (first === 1 || first === 3) && second === 0
    case 0x02:
      return first === 0 && second === 0
    case 0x03:
      return first <= 1 && second === 0
    case 0x10:
      return first === 1 && second <= 0x1f
    default:
      return false
  }
}

/** The hash of the key is where the checksum begins, so that both cost one call: equal bytes under two keys differ as long as the hashes do. */
function checksumOf(key: EngineKey, content: Uint8Array): number {
  const hash = fnv1a(key)
  // Without bytes zlib gives back the beginning or 0, by whether there is memory behind the array.
  return content.length === 0 ? hash : crc32(content, hash)
}
