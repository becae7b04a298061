/**
 * Turns packed records into a part of a backup file, or into their range checksum. It is synchronous and meant for a
 * worker, because asynchronous compression would occupy the thread pool that syncs the Raft log.
 */
import { crc32 } from 'node:zlib'
import { encodeBlock } from './binary-block.ts'
import { encodeMember } from './gzip-member.ts'
import { LineWriter } from './line-writer.ts'
import { checksumOfRecords, RecordCursor } from './records.ts'

export type ChunkEncoding = 'ndjson' | 'binary' | 'checksum'

export interface EncodedChunk {
  /** Gzip members or a binary block, which is empty if there are no records. For `checksum`, see `ttlChecksumOf`. */
  readonly bytes: Uint8Array
  /** The range checksum for `checksum`, and otherwise the CRC-32 of `bytes`. */
  readonly checksum: number
}

/** The JSON line that precedes a chunk in an HTTP response. Keys are in base64. */
export interface ChunkHeader {
  readonly keys: number
  /** The size of the packed records. */
  readonly rawBytes: number
  readonly first: string
  readonly last: string
  readonly checksum: number
  /** The start of the rest of the range, or null at its end. */
  readonly next: string | null
}

/** A gzip member is the unit that corruption destroys. */
const MEMBER_BYTES = 128 * 1024
const MEMBER_LINES_MAX = 1_000
const TTL_CHECKSUM_BYTES = 8

export function encodeRecords(records: Uint8Array, encoding: ChunkEncoding): EncodedChunk {
  if (encoding === 'checksum') {
    const bytes = new Uint8Array(TTL_CHECKSUM_BYTES)
    new DataView(bytes.buffer).setFloat64(0, checksumOfRecords(records, 'expiring'))
    return { bytes, checksum: checksumOfRecords(records) }
  }
  if (records.length === 0) return { bytes: new Uint8Array(0), checksum: 0 }
  const bytes = encoding === 'binary' ? encodeBlock(records, true) : membersOf(records)
  return { bytes, checksum: crc32(bytes) }
}

/** The range checksum of the records with a TTL, in a `checksum` chunk. Undefined if the chunk is malformed. */
export function ttlChecksumOf({ bytes }: Pick<EncodedChunk, 'bytes'>): number | undefined {
  return bytes.length === TTL_CHECKSUM_BYTES ? new DataView(bytes.buffer, bytes.byteOffset).getFloat64(0) : undefined
}

function membersOf(records: Uint8Array): Buffer {
  const series = new MemberSeries()
  const writer = new LineWriter(records)
  for (const cursor = new RecordCursor(records); cursor.next();) {
    writer.add(cursor)
    const { count, bytes } = writer
    if (count === MEMBER_LINES_MAX || bytes >= MEMBER_BYTES || cursor.isAtEnd) series.add(writer.take(), count)
  }
  return Buffer.concat(series.members)
}

/** The lines have no newline. */
export function linesOfRecords(records: Uint8Array): string[] {
  const lines: string[] = []
  const writer = new LineWriter(records)
  for (const cursor = new RecordCursor(records); cursor.next();) {
    writer.add(cursor)
    const line = writer.take()
    lines.push(line.toString('utf8', 0, line.length - 1))
  }
  return lines
}

/** Matching is skipped if it saves less than this share of what Huffman coding alone produces. */
const MATCHING_GAIN_MIN = 0.1
/** A member whose entropy differs by more than this, in bits per byte, holds another kind of data. */
const ENTROPY_CHANGE_MAX = 0.1
/** A prime, so that the samples do not follow the length of the lines. */
const SAMPLE_STRIDE = 17

/**
 * Compresses consecutive gzip members, and chooses zlib's strategy from the data. Searching for matches takes most of
 * deflate's time, and finds little in random text such as tokens or the base64 of compressed values.
 */
class MemberSeries {
  readonly members: Buffer[] = []
  /** The entropy of the last member that was matched, if that did not pay. */
  #unmatchedEntropy: number | undefined

  add(lines: Buffer, count: number): void {
    const entropy = entropyOf(lines)
    if (this.#unmatchedEntropy !== undefined && Math.abs(entropy - this.#unmatchedEntropy) <= ENTROPY_CHANGE_MAX) {
      this.members.push(encodeMember(lines, count, 'huffman-only'))
      return
    }
    const member = encodeMember(lines, count)
    const huffmanBytes = (lines.length * entropy) / 8
    this.#unmatchedEntropy = member.length > (1 - MATCHING_GAIN_MIN) * huffmanBytes ? entropy : undefined
    this.members.push(member)
  }
}

/** Estimates the Shannon entropy in bits per byte, which Huffman coding comes close to. */
function entropyOf(bytes: Buffer): number {
  const counts = new Uint32Array(256)
  for (let at = 0; at < bytes.length; at += SAMPLE_STRIDE) {
    const byte = bytes[at] as number
    counts[byte] = (counts[byte] as number) + 1
  }
  const samples = Math.ceil(bytes.length / SAMPLE_STRIDE)
  let bits = 0
  for (const count of counts) if (count > 0) bits += count * Math.log2(samples / count)
  return bits / samples
}
