/**
 * The checksum envelope of every value in the engine. It covers the key as well, because engines rarely verify their
 * own checksums and cannot detect a value under the wrong key. It is not encryption.
 *
 * | offset | size | meaning                                                                          |
 * |--------|------|----------------------------------------------------------------------------------|
 * | 0      | 2    | 0xd7 0xa9                                                                        |
 * | 2      | 4    | CRC-32 of the content, seeded with the FNV-1a hash of the engine key, big endian |
 * | 6      |      | content                                                                          |
 *
 * Format 1 values have no envelope. Both of their first two bytes differ from the magic number, so one corrupt byte
 * cannot turn either form into the other:
 *
 * | first byte of the key | a format 1 value starts with                                                  |
 * |-----------------------|-------------------------------------------------------------------------------|
 * | 0x01, state record    | 1 or 3, then 0 (the top byte of the applied index); a tombstone: 2, then `{`  |
 * | 0x02, install marker  | 0, 0 (the length of its range, at most 8,201 bytes)                           |
 * | 0x03, destroy marker  | 0 or 1, then 0 (the length of its first key)                                  |
 * | 0x10, user value      | 1, then at most 0x1f (the revision has 53 bits)                               |
 */

import { crc32 } from 'node:zlib'
import { fnv1a } from '../../base/index.ts'
import type { EngineKey } from '../kv-store.ts'

export const ENVELOPE_BYTES = 6
const FIRST = 0xd7
const SECOND = 0xa9

/** Writes the envelope and content to `target`, which must be large enough, and returns their length. */
export function addChecksum(key: EngineKey, content: Uint8Array, target: Buffer): number {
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

/** Returns a view of the content, or undefined if the checksum fails. Format 1 values have no checksum. */
export function verifyChecksum(
  key: EngineKey,
  checksummed: Uint8Array,
  allowsUnchecksummed: boolean,
): Uint8Array | undefined {
  if (checksummed[0] !== FIRST || checksummed[1] !== SECOND)
    return allowsUnchecksummed && isFormat1Value(key, checksummed) ? checksummed : undefined
  if (checksummed.length < ENVELOPE_BYTES) return undefined
  const content = checksummed.subarray(ENVELOPE_BYTES)
  const checksum =
    (((checksummed[2] as number) << 24) |
      ((checksummed[3] as number) << 16) |
      ((checksummed[4] as number) << 8) |
      (checksummed[5] as number)) >>>
    0
  return checksumOf(key, content) === checksum ? content : undefined
}

/** Whether the bytes are a plausible format 1 value for this key. */
function isFormat1Value(key: EngineKey, bytes: Uint8Array): boolean {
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

/** Seeding the CRC with the key's hash covers both with one native call. */
function checksumOf(key: EngineKey, content: Uint8Array): number {
  const hash = fnv1a(key)
  // For empty input, zlib returns either the seed or 0, depending on whether the array has a backing buffer.
  return content.length === 0 ? hash : crc32(content, hash)
}
