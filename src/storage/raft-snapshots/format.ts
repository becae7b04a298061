/**
 * The Raft snapshot format: a sequence of chunks, identical on the wire and in the staging file. Numbers are
 * big-endian.
 *
 * Chunk, at most LIMITS.snapshotChunkBytesMax:
 *
 * | offset | size | meaning                                                                |
 * |--------|------|------------------------------------------------------------------------|
 * | 0      | 4    | CRC-32 of everything behind this field                                 |
 * | 4      | 4    | length of the whole chunk                                              |
 * | 8      | 1    | kind: 1 header, 2 state, 3 records, 4 trailer, 5 side                  |
 * | 9      | 1    | compression of the payload: 0 none, 1 brotli                           |
 * | 10     | 2    | zero                                                                   |
 * | 12     | 4    | sequence number, from 0                                                |
 * | 16     | 4    | length of the payload before compression                               |
 * | 20     |      | payload                                                                |
 *
 * Order: one header, any number of state chunks, any number of record chunks, any number of side chunks, one trailer.
 *
 * Payloads, with sizes in bytes:
 * - Header: magic `FLOTSNAP` (8), format version (2), zero (2), length of the state record (4), group (8).
 * - State, concatenated: the state record.
 * - Records, concatenated: key length (4), value length (4), key, value, repeated. A record may span chunks.
 * - Side: metadata rows, encoded like records but without the key's first character (see `data-keys.ts`). These chunks
 *   are omitted if there are no such rows. The expiry index is not sent; the installation rebuilds it.
 * - Trailer: CRC-32 of the checksums of all earlier chunks (4), zero (4), number of records and metadata rows (8),
 *   their uncompressed size (8).
 *
 * Brotli at quality 1 compressed JSON at 570 MB/s (ratio 0.17) and skipped random bytes at 3,300 MB/s. Deflate at
 * level 1 reached 300 MB/s (ratio 0.21) and 75 MB/s.
 */
import { brotliCompressSync, brotliDecompressSync, constants, crc32 } from 'node:zlib'
import { assert, LIMITS } from '../../base/index.ts'
import { DataStoreError } from '../data-store.ts'
import type { GroupId } from '../log-store.ts'

const SNAPSHOT_FORMAT_VERSION = 1
export const CHUNK_HEAD_BYTES = 20
export const RECORD_HEAD_BYTES = 8
/** Ensures that an incompressible block fits in a chunk. */
export const BLOCK_BYTES_MAX = LIMITS.snapshotChunkBytesMax - CHUNK_HEAD_BYTES

export type ChunkKind = 'header' | 'state' | 'records' | 'trailer' | 'side'
const KINDS: readonly (ChunkKind | undefined)[] = [undefined, 'header', 'state', 'records', 'trailer', 'side']
const NO_COMPRESSION = 0
const BROTLI = 1
/** An output buffer slightly larger than the block lets zlib finish in one call, without joining buffers. */
const OUTPUT_SLACK_BYTES = 64
const MAGIC = 'FLOTSNAP'
const HEADER_BYTES = 24
const TRAILER_BYTES = 24

export interface Chunk {
  readonly kind: ChunkKind
  readonly sequence: number
  readonly checksum: number
  readonly rawBytes: number
  readonly compressed: boolean
  readonly payload: Uint8Array
}

export interface SnapshotHeader {
  readonly group: GroupId
  readonly stateBytes: number
}

export interface SnapshotTrailer {
  /** The running checksum, see `runChecksum`. */
  readonly checksum: number
  readonly records: number
  readonly recordBytes: number
}

/** Returns a chunk with its own transferable ArrayBuffer. It is compressed if that helps, unless `plain`. */
export function encodeChunk(kind: ChunkKind, sequence: number, raw: Uint8Array, plain: boolean): Uint8Array {
  assert(raw.length <= BLOCK_BYTES_MAX, `a block of ${raw.length} bytes fits a chunk`)
  const packed = plain || raw.length === 0 ? raw : compress(raw)
  const compressed = packed.length < raw.length
  const payload = compressed ? packed : raw
  const chunk = Buffer.allocUnsafeSlow(CHUNK_HEAD_BYTES + payload.length)
  chunk.writeUInt32BE(chunk.length, 4)
  chunk[8] = KINDS.indexOf(kind)
  chunk[9] = compressed ? BROTLI : NO_COMPRESSION
  chunk.writeUInt16BE(0, 10)
  chunk.writeUInt32BE(sequence, 12)
  chunk.writeUInt32BE(raw.length, 16)
  chunk.set(payload, CHUNK_HEAD_BYTES)
  chunk.writeUInt32BE(crc32(chunk.subarray(4)), 0)
  return chunk
}

/** Reads a chunk's length from its header; undefined if invalid. */
export function chunkLength(head: Uint8Array): number | undefined {
  if (head.length < CHUNK_HEAD_BYTES) return undefined
  const length = buffer(head).readUInt32BE(4)
  return length >= CHUNK_HEAD_BYTES && length <= LIMITS.snapshotChunkBytesMax ? length : undefined
}

/** Whether a file starts with a header chunk, or with what a crash leaves of unsynced data: nothing, or zeros. */
export function mayBeginSnapshot(head: Uint8Array): boolean {
  if (head.every((byte) => byte === 0)) return true
  if (chunkLength(head) === undefined) return false
  return head[8] === KINDS.indexOf('header') && buffer(head).readUInt32BE(16) === HEADER_BYTES
}

/** Checks and reads a chunk; throws SNAPSHOT_DAMAGED. The payload is a view. */
export function decodeChunk(chunk: Uint8Array): Chunk {
  const bytes = buffer(chunk)
  if (chunkLength(bytes) !== bytes.length) throw damaged(`a chunk of ${bytes.length} bytes has another length inside`)
  const checksum = bytes.readUInt32BE(0)
  if (crc32(bytes.subarray(4)) !== checksum) throw damaged('the checksum of a chunk does not fit')
  const kind = KINDS[bytes[8] as number]
  const compression = bytes[9]
  const rawBytes = bytes.readUInt32BE(16)
  const payload = bytes.subarray(CHUNK_HEAD_BYTES)
  if (kind === undefined) throw unsupported(`chunk kind ${bytes[8]}`)
  if (compression !== BROTLI && compression !== NO_COMPRESSION) throw unsupported(`compression ${compression}`)
  if (rawBytes > BLOCK_BYTES_MAX || (compression === NO_COMPRESSION && rawBytes !== payload.length)) {
    throw damaged(`a chunk claims ${rawBytes} bytes`)
  }
  return { kind, sequence: bytes.readUInt32BE(12), checksum, rawBytes, compressed: compression === BROTLI, payload }
}

/** The payload before compression. */
export function rawPayload(chunk: Chunk): Uint8Array {
  if (!chunk.compressed) return chunk.payload
  let raw: Uint8Array
  try {
    raw = brotliDecompressSync(chunk.payload, {
      maxOutputLength: BLOCK_BYTES_MAX,
      chunkSize: chunk.rawBytes + OUTPUT_SLACK_BYTES,
    })
  } catch (error) {
    throw new DataStoreError('SNAPSHOT_DAMAGED', 'a snapshot chunk does not decompress', { cause: error })
  }
  if (raw.length !== chunk.rawBytes) throw damaged(`a chunk of ${chunk.rawBytes} bytes decompresses to ${raw.length}`)
  return raw
}

export function encodeHeader(header: SnapshotHeader): Uint8Array {
  const bytes = Buffer.alloc(HEADER_BYTES)
  bytes.write(MAGIC, 0, 'latin1')
  bytes.writeUInt16BE(SNAPSHOT_FORMAT_VERSION, 8)
  bytes.writeUInt32BE(header.stateBytes, 12)
  bytes.writeBigUInt64BE(BigInt(header.group), 16)
  return bytes
}

/** Throws UNSUPPORTED_VERSION for an unknown format. */
export function decodeHeader(payload: Uint8Array): SnapshotHeader {
  const bytes = buffer(payload)
  if (bytes.length < 10 || bytes.toString('latin1', 0, 8) !== MAGIC) throw damaged('this is not a snapshot')
  const version = bytes.readUInt16BE(8)
  if (version !== SNAPSHOT_FORMAT_VERSION) throw unsupported(`version ${version}`)
  if (bytes.length !== HEADER_BYTES) throw damaged('the header has another length')
  return { stateBytes: bytes.readUInt32BE(12), group: Number(bytes.readBigUInt64BE(16)) }
}

export function encodeTrailer(trailer: SnapshotTrailer): Uint8Array {
  const bytes = Buffer.alloc(TRAILER_BYTES)
  bytes.writeUInt32BE(trailer.checksum, 0)
  bytes.writeBigUInt64BE(BigInt(trailer.records), 8)
  bytes.writeBigUInt64BE(BigInt(trailer.recordBytes), 16)
  return bytes
}

export function decodeTrailer(payload: Uint8Array): SnapshotTrailer {
  const bytes = buffer(payload)
  if (bytes.length !== TRAILER_BYTES) throw damaged('the trailer has another length')
  return {
    checksum: bytes.readUInt32BE(0),
    records: Number(bytes.readBigUInt64BE(8)),
    recordBytes: Number(bytes.readBigUInt64BE(16)),
  }
}

/**
 * The running checksum over chunks: each chunk's own checksum is folded in, which covers its bytes without reading them
 * twice.
 */
export function runChecksum(running: number, chunkChecksum: number): number {
  const bytes = Buffer.allocUnsafe(4)
  bytes.writeUInt32BE(chunkChecksum, 0)
  return crc32(bytes, running)
}

export function damaged(description: string): DataStoreError {
  return new DataStoreError('SNAPSHOT_DAMAGED', `the snapshot is damaged: ${description}; ask for a new one`)
}

function unsupported(description: string): DataStoreError {
  const text = `the snapshot has ${description}, this program knows version ${SNAPSHOT_FORMAT_VERSION}; upgrade this store`
  return new DataStoreError('UNSUPPORTED_VERSION', text)
}

function compress(raw: Uint8Array): Uint8Array {
  return brotliCompressSync(raw, {
    chunkSize: raw.length + OUTPUT_SLACK_BYTES,
    params: { [constants.BROTLI_PARAM_QUALITY]: 1, [constants.BROTLI_PARAM_SIZE_HINT]: raw.length },
  })
}

function buffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}
