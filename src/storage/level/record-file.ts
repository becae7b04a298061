/**
 * Reads the records of LevelDB's log format, in which its MANIFEST is written: blocks of 32 KiB, in which records and parts of records follow one another. LevelDB takes a length that
 * reaches beyond the end of the file for a write that a crash interrupted, and forgets all that follows; this reader tells whether it was one. Pure.
 *
 * | offset | size | meaning                                                       |
 * |--------|------|---------------------------------------------------------------|
 * | 0      | 4    | masked CRC-32C of the type and the payload, little endian     |
 * | 4      | 2    | length n of the payload                                       |
 * | 6      | 1    | type: 1 whole record, 2 first part, 3 middle part, 4 last part |
 * | 7      | n    | payload                                                       |
 */
import { crc32c, masked } from './crc32c.ts'

const BLOCK_BYTES = 32 * 1024
const HEAD_BYTES = 7
const WHOLE = 1
const FIRST = 2
const LAST = 4

export interface Records {
  readonly records: readonly Uint8Array[]
  /** The place after the last whole record: where to go on when the file has grown. */
  readonly end: number
  /** Undefined when everything is sound, or ends in the middle of a write. */
  readonly damage: string | undefined
}

/** `bytes`: the file from `start` on, where a record begins. `toEnd`: up to its end, so that what is cut short there was never written whole. */
export function readRecords(bytes: Buffer, start: number, toEnd: boolean): Records {
  const records: Uint8Array[] = []
  let parts: Uint8Array[] = []
  let end = start
  let at = 0
  const damaged = (what: string): Records => ({ records, end, damage: `${what} at byte ${start + at}` })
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
    const isBeginning = type === WHOLE || type === FIRST
    if (type < WHOLE || type > LAST || isBeginning !== (parts.length === 0))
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

/** Whether the record at `at` was written whole after all: then some length fits its checksum. */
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
