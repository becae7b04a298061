/**
 * Packed records: a run of records in one buffer, which crosses threads and sockets without per-record work.
 *
 * | offset | bytes | content (big-endian)                                    |
 * |--------|-------|---------------------------------------------------------|
 * | 0      | 8     | revision                                                |
 * | 8      | 4     | remaining TTL in seconds plus one, or 0 if there is none |
 * | 12     | 4     | length of the value                                     |
 * | 16     | 2     | length of the key                                       |
 * | 18     |       | key, value                                              |
 */
import { crc32 } from 'node:zlib'
import { LIMITS } from '../base/index.ts'

/** The target size of a chunk of packed records. Its last record may exceed it. */
export const CHUNK_BYTES = 1024 * 1024

const TTL_AT = 8
const LENGTHS_AT = 12
const HEAD_BYTES = 18
const U32 = 2 ** 32
const CHECKSUM_MODULUS = 2 ** 52

export class RecordPacker {
  #buffer: Buffer
  bytes = 0
  count = 0

  constructor(capacity = 64 * 1024) {
    this.#buffer = Buffer.allocUnsafeSlow(capacity)
  }

  get isFull(): boolean {
    return this.bytes >= CHUNK_BYTES
  }

  /** `key` is Latin-1 text. */
  add(key: string, value: Uint8Array, revision: number, expiresIn: number | undefined): void {
    const at = this.bytes
    const end = at + HEAD_BYTES + key.length + value.length
    if (end > this.#buffer.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(end, 2 * this.#buffer.length))
      this.#buffer.copy(larger, 0, 0, at)
      this.#buffer = larger
    }
    const buffer = this.#buffer
    buffer.writeUInt32BE(Math.floor(revision / U32), at)
    buffer.writeUInt32BE(revision >>> 0, at + 4)
    buffer.writeUInt32BE(expiresIn === undefined ? 0 : Math.min(expiresIn, LIMITS.ttlSecondsMax) + 1, at + TTL_AT)
    buffer.writeUInt32BE(value.length, at + LENGTHS_AT)
    buffer.writeUInt16BE(key.length, at + LENGTHS_AT + 4)
    for (let i = 0; i < key.length; i++) buffer[at + HEAD_BYTES + i] = key.charCodeAt(i)
    buffer.set(value, end - value.length)
    this.bytes = end
    this.count++
  }

  /** The result has its own ArrayBuffer, which can be transferred to a worker. */
  finish(): Buffer {
    return this.#buffer.subarray(0, this.bytes)
  }
}

/** Iterates over packed records, and decodes only the fields that are read. */
export class RecordCursor {
  readonly #records: Buffer
  #start = 0
  #valueAt = 0
  #end = 0

  constructor(records: Uint8Array) {
    this.#records = Buffer.from(records.buffer, records.byteOffset, records.length)
  }

  /** Returns false, and stays on the last record, at the end or before a malformed record. */
  next(): boolean {
    const records = this.#records
    const start = this.#end
    if (start + HEAD_BYTES > records.length) return false
    const valueBytes = records.readUInt32BE(start + LENGTHS_AT)
    const keyBytes = records.readUInt16BE(start + LENGTHS_AT + 4)
    const end = start + HEAD_BYTES + keyBytes + valueBytes
    if (keyBytes === 0 || keyBytes > LIMITS.keyBytesMax || valueBytes > LIMITS.valueBytesMax) return false
    if (end > records.length || records.readUInt32BE(start + TTL_AT) > LIMITS.ttlSecondsMax + 1) return false
    this.#start = start
    this.#valueAt = end - valueBytes
    this.#end = end
    return true
  }

  /** Whether all bytes have been read. */
  get isAtEnd(): boolean {
    return this.#end === this.#records.length
  }

  /** The offset of the key, which the value follows. */
  get keyAt(): number {
    return this.#start + HEAD_BYTES
  }

  get valueAt(): number {
    return this.#valueAt
  }

  get end(): number {
    return this.#end
  }

  get key(): string {
    return this.#records.toString('latin1', this.#start + HEAD_BYTES, this.#valueAt)
  }

  get value(): Buffer {
    return this.#records.subarray(this.#valueAt, this.#end)
  }

  get revision(): number {
    return this.#records.readUInt32BE(this.#start) * U32 + this.#records.readUInt32BE(this.#start + 4)
  }

  get expiresIn(): number | undefined {
    const stored = this.#records.readUInt32BE(this.#start + TTL_AT)
    return stored === 0 ? undefined : stored - 1
  }

  /** The TTL with which the record is restored. A record that was about to expire must not become permanent. */
  get ttlSeconds(): number | undefined {
    const { expiresIn } = this
    return expiresIn === undefined ? undefined : Math.max(1, expiresIn)
  }

  /** The CRC-32 of the lengths, key and value. */
  get crc(): number {
    return crc32(this.#records.subarray(this.#start + LENGTHS_AT, this.#end))
  }
}

/**
 * The range checksum: the sum of 2^32 plus the CRC-32 of each record, modulo 2^52. A sum does not depend on how shards
 * and pages divide the range. It omits revisions, which a restore changes. Records with a TTL may expire, so they have a
 * separate sum, which omits the remaining time.
 */
export function checksumOfRecords(records: Uint8Array, kind: 'permanent' | 'expiring' = 'permanent'): number {
  let sum = 0
  for (const cursor = new RecordCursor(records); cursor.next();)
    if ((cursor.expiresIn === undefined) === (kind === 'permanent')) sum = addChecksums(sum, U32 + cursor.crc)
  return sum
}

/** Combines the checksums of two disjoint ranges. */
export function addChecksums(one: number, other: number): number {
  const sum = one + other
  return sum < CHECKSUM_MODULUS ? sum : sum - CHECKSUM_MODULUS
}
