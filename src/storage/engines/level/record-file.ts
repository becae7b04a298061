/**
 * The format of LevelDB's MANIFEST and write-ahead logs: record fragments in blocks of 32 KiB. LevelDB treats a length
 * past the end of the file as a torn write and ignores the rest. This reader distinguishes that from a corrupt length.
 *
 * | offset | size | meaning                                                    |
 * |--------|------|------------------------------------------------------------|
 * | 0      | 4    | masked CRC-32C of the type and payload, little-endian      |
 * | 4      | 2    | payload length n                                           |
 * | 6      | 1    | type: 1 full, 2 first, 3 middle, 4 last                    |
 * | 7      | n    | payload                                                    |
 */
import { crc32c, masked } from './crc32c.ts'

const BLOCK_BYTES = 32 * 1024
const HEAD_BYTES = 7
const WHOLE = 1
const FIRST = 2
const MIDDLE = 3
const LAST = 4

export interface Records {
  readonly records: readonly Uint8Array[]
  /** The offset after the last complete record. */
  readonly end: number
  /** Undefined if the data is valid or ends in a torn write. */
  readonly damage: string | undefined
}

/** `bytes` starts at the record boundary `start`. `toEnd` means that it extends to the end of the file. */
export function readRecords(bytes: Buffer, start: number, toEnd: boolean): Records {
  const records: Uint8Array[] = []
  let parts: Uint8Array[] = []
  let end = start
  let at = 0
  const damaged = (description: string): Records => ({ records, end, damage: `${description} at byte ${start + at}` })
  for (;;) {
    const leftInBlock = BLOCK_BYTES - ((start + at) % BLOCK_BYTES)
    if (leftInBlock < HEAD_BYTES) {
      at += leftInBlock
      continue
    }
    if (at + HEAD_BYTES > bytes.length) break
    const length = bytes.readUInt16LE(at + 4)
    const type = bytes[at + 6] as number
    const from = at + HEAD_BYTES
    // A power cut can extend the file without writing its data. Zeros with anything after them are corruption.
    if (type === 0 && bytes.subarray(at).every((byte) => byte === 0)) break
    if (from + length > bytes.length) {
      if (toEnd && hasAnotherLength(bytes, at)) return damaged('a record has another length')
      break
    }
    if (HEAD_BYTES + length > leftInBlock) return damaged('a record has another length')
    if (masked(crc32c(bytes, at + 6, from + length)) !== bytes.readUInt32LE(at))
      return damaged('a record fails its checksum')
    const startsRecord = type === WHOLE || type === FIRST
    if (type < WHOLE || type > LAST || startsRecord !== (parts.length === 0))
      return damaged('a part of a record is missing')
    parts.push(bytes.subarray(from, from + length))
    at = from + length
    if (type !== WHOLE && type !== LAST) continue
    records.push(parts.length === 1 ? (parts[0] as Uint8Array) : Buffer.concat(parts))
    parts = []
    end = start + at
  }
  return { records, end, damage: undefined }
}

/** Returns the bytes that append a record to a file of `fileBytes`. */
export function encodeRecord(record: Buffer, fileBytes: number): Buffer {
  const parts: Buffer[] = []
  let roomBytes = BLOCK_BYTES - (fileBytes % BLOCK_BYTES)
  if (roomBytes < HEAD_BYTES) {
    parts.push(Buffer.alloc(roomBytes))
    roomBytes = BLOCK_BYTES
  }
  for (let rest = record, isFirst = true; isFirst || rest.length > 0; isFirst = false, roomBytes = BLOCK_BYTES) {
    const payload = rest.subarray(0, roomBytes - HEAD_BYTES)
    rest = rest.subarray(payload.length)
    const fragment = Buffer.concat([Buffer.alloc(HEAD_BYTES), payload])
    fragment.writeUInt16LE(payload.length, 4)
    if (isFirst) fragment[6] = rest.length === 0 ? WHOLE : FIRST
    else fragment[6] = rest.length === 0 ? LAST : MIDDLE
    fragment.writeUInt32LE(masked(crc32c(fragment, 6)))
    parts.push(fragment)
  }
  return Buffer.concat(parts)
}

/** Returns the zeros that complete the last block. LevelDB skips them. */
export function paddingAfter(fileBytes: number): Buffer {
  return Buffer.alloc((BLOCK_BYTES - (fileBytes % BLOCK_BYTES)) % BLOCK_BYTES)
}

/** Whether any other length matches the record's checksum, which proves that its length field is corrupt. */
function hasAnotherLength(bytes: Buffer, at: number): boolean {
  const expected = bytes.readUInt32LE(at)
  const end = Math.min(bytes.length, at + BLOCK_BYTES)
  let crc = crc32c(bytes, at + 6, at + HEAD_BYTES)
  for (let to = at + HEAD_BYTES; to <= end; to++) {
    if (masked(crc) === expected) return true
    crc = crc32c(bytes, to, to + 1, crc)
  }
  return false
}
