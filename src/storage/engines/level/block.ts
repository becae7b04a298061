/**
 * The format of LevelDB's table files. Numbers are little-endian.
 *
 * A file is a sequence of blocks and a 48-byte footer: the handles of the metaindex and index blocks (four varints),
 * zero padding, and an 8-byte magic number. A handle (`BlockHandle`) is a block's offset and length. It excludes the
 * 5-byte trailer: the compression type (0: none, 1: Snappy) and the masked CRC-32C of the stored block and its type.
 * LevelDB stores a block uncompressed if Snappy saves less than an eighth, so one table can have both types.
 *
 * | block     | entries                                                                                      |
 * |-----------|----------------------------------------------------------------------------------------------|
 * | data      | sorted keys and values; each key ends with 8 bytes of type (0: deletion) and sequence number |
 * | index     | per data block, a separator key that is at least its last key, and its handle                |
 * | metaindex | `filter.NAME` and the handle of the filter block, which has its own format                   |
 *
 * An entry has three varints (shared key length, unshared key length, value length), the unshared key bytes and the
 * value. A block ends with its 4-byte restart offsets and their count, so a block of zeros has no entries.
 */

import { crc32c, masked } from './crc32c.ts'
import { loadSnappy } from './load-binding.ts'
import { VarintReader } from './varint-reader.ts'

export const FOOTER_BYTES = 48
export const TRAILER_BYTES = 5
/** The suffix of an internal key: its type and sequence number. */
export const INTERNAL_BYTES = 8
/** The type of a tombstone. */
export const DELETION = 0
/** The compression types. */
export const UNCOMPRESSED = 0
const SNAPPY = 1
/** A Snappy element of three bytes yields at most 64. */
export const EXPANSION_MAX = 22
/** With compression, a block ends after the entry that takes it to this size. Tables that exist rely on that. */
export const COMPRESSED_BLOCK_BYTES: number = 8 * 1024
const MAGIC = Buffer.from('57fb808b247547db', 'hex')

export interface BlockHandle {
  readonly offset: number
  /** Without its trailer. */
  readonly bytes: number
}

export interface Footer {
  readonly meta: BlockHandle
  readonly index: BlockHandle
}

/** Undefined if the footer is invalid or points outside the file. */
export function decodeFooter(bytes: Uint8Array, fileBytes: number): Footer | undefined {
  if (bytes.length !== FOOTER_BYTES || !MAGIC.equals(bytes.subarray(FOOTER_BYTES - MAGIC.length))) return undefined
  const reader = new VarintReader(bytes.subarray(0, FOOTER_BYTES - MAGIC.length))
  const meta = readHandle(reader, fileBytes)
  const index = readHandle(reader, fileBytes)
  return meta === undefined || index === undefined ? undefined : { meta, index }
}

export function encodeFooter({ meta, index }: Footer): Buffer {
  const bytes = Buffer.concat([meta.offset, meta.bytes, index.offset, index.bytes].map(encodeVarint), FOOTER_BYTES)
  bytes.set(MAGIC, FOOTER_BYTES - MAGIC.length)
  return bytes
}

export function encodeVarint(value: number): Buffer {
  const bytes: number[] = []
  let rest = value
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push((rest % 128) + 128)
  return Buffer.from([...bytes, rest])
}

/** Undefined if the handle points outside the file. */
export function decodeHandle(value: Uint8Array, fileBytes: number): BlockHandle | undefined {
  return readHandle(new VarintReader(value), fileBytes)
}

function readHandle(reader: VarintReader, fileBytes: number): BlockHandle | undefined {
  const handle = { offset: reader.number(), bytes: reader.number() }
  const isInside = !reader.isBroken && handle.offset + handle.bytes + TRAILER_BYTES + FOOTER_BYTES <= fileBytes
  return isInside ? handle : undefined
}

/** Verifies the checksum of the block at `at`. */
export function isSound(bytes: Buffer, at: number, { bytes: length }: BlockHandle): boolean {
  return bytes.readUInt32LE(at + length + 1) === masked(crc32c(bytes, at, at + length + 1))
}

/** Returns the content of the verified block at `at`, or undefined if it cannot be decompressed. */
export async function contentOf(
  bytes: Buffer,
  at: number,
  { bytes: length }: BlockHandle,
): Promise<Buffer | undefined> {
  const stored = bytes.subarray(at, at + length)
  const type = bytes[at + length]
  if (type !== SNAPPY) return type === UNCOMPRESSED ? stored : undefined
  // Outside the `try`, because a missing package must not look like corruption.
  const { uncompress } = await loadSnappy()
  try {
    return uncompress(stored, EXPANSION_MAX * length)
  } catch {
    // The package throws only for malformed input.
    return undefined
  }
}

/** The uncompressed length of a block in a whole table, without decompressing it. A Snappy block starts with it. */
export function contentBytesOf(table: Buffer, { offset, bytes }: BlockHandle): number {
  if (table[offset + bytes] !== SNAPPY) return bytes
  return Math.min(EXPANSION_MAX * bytes, new VarintReader(table.subarray(offset, offset + bytes)).number())
}

/** Returns the uncompressed content followed by its trailer. */
export function withTrailer(content: Uint8Array): Buffer {
  const bytes = Buffer.alloc(content.length + TRAILER_BYTES)
  bytes.set(content)
  bytes.writeUInt32LE(masked(crc32c(bytes, 0, content.length + 1)), content.length + 1)
  return bytes
}

/** The entry's key is the first `keyBytes` of `key`, which is valid only during the call. */
export type VisitEntry = (key: Buffer, keyBytes: number, value: Uint8Array) => void

/** Visits each entry. Returns false if the block is malformed. */
export function visitEntries(block: Buffer, visit: VisitEntry): boolean {
  if (block.length < 4) return false
  const restarts = block.readUInt32LE(block.length - 4)
  // LevelDB also treats a block without restart points as empty.
  if (restarts === 0) return true
  const end = block.length - 4 - 4 * restarts
  if (end < 0) return false
  const reader = new VarintReader(block.subarray(0, end))
  let key: Buffer = Buffer.allocUnsafe(256)
  let keyBytes = 0
  while (!reader.isAtEnd) {
    const shared = reader.number()
    const restBytes = reader.number()
    const valueBytes = reader.number()
    const rest = reader.take(restBytes)
    const value = reader.take(valueBytes)
    if (reader.isBroken || shared > keyBytes) return false
    keyBytes = shared + restBytes
    if (keyBytes > key.length) key = Buffer.concat([key], 2 * keyBytes)
    key.set(rest, shared)
    visit(key, keyBytes, value)
  }
  return true
}

/** Whether the restart offsets of a well-formed block ascend from 0, and each leads to an entry with a whole key. */
export function hasValidRestarts(block: Buffer): boolean {
  const starts = [0]
  visitEntries(block, (_key, _keyBytes, value) => starts.push(value.byteOffset + value.length - block.byteOffset))
  const end = starts.pop() as number
  let previous = -1
  for (let at = end; at < block.length - 4; at += 4) {
    const entry = starts.indexOf(block.readUInt32LE(at), previous + 1)
    if (entry < 0 || (at === end && entry > 0) || block[starts[entry] as number] !== 0) return false
    previous = entry
  }
  return true
}
