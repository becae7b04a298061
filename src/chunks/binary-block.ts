/**
 * A block of packed records (`records.ts`): the unit of a binary backup file, and the body of an ingest request. The
 * header has its own checksum, so that a reader can skip a corrupt payload without searching inside it.
 *
 * | offset | bytes | content (big-endian)                    |
 * |--------|-------|-----------------------------------------|
 * | 0      | 7     | `FLOTBK1`                               |
 * | 7      | 1     | compression: 0 none, 1 Brotli           |
 * | 8      | 4     | length of the payload                   |
 * | 12     | 4     | CRC-32 of the uncompressed records      |
 * | 16     | 4     | CRC-32 of the preceding header bytes    |
 * | 20     |       | payload                                 |
 */
import { promisify } from 'node:util'
import zlib from 'node:zlib'
import { LIMITS } from '../base/index.ts'

const MAGIC = Buffer.from('FLOTBK1', 'latin1')
const HEAD_BYTES = 20
const NONE = 0
const BROTLI = 1
const OUTPUT_BYTES = 256 * 1024

const decompress = promisify<Buffer, zlib.BrotliOptions, Buffer>(zlib.brotliDecompress)

export function encodeBlock(records: Uint8Array, mayCompress: boolean): Buffer {
  const params = { [zlib.constants.BROTLI_PARAM_QUALITY]: 1, [zlib.constants.BROTLI_PARAM_SIZE_HINT]: records.length }
  const compressed = mayCompress ? zlib.brotliCompressSync(records, { params, chunkSize: OUTPUT_BYTES }) : records
  const payload = compressed.length < records.length ? compressed : records
  const block = Buffer.allocUnsafeSlow(HEAD_BYTES + payload.length)
  MAGIC.copy(block)
  block[7] = payload === records ? NONE : BROTLI
  block.writeUInt32BE(payload.length, 8)
  block.writeUInt32BE(zlib.crc32(records), 12)
  block.writeUInt32BE(zlib.crc32(block.subarray(0, 16)), 16)
  block.set(payload, HEAD_BYTES)
  return block
}

/** Reads the block at `offset`. `records` is undefined if it is corrupt, and `end` is the offset of the next block. */
export async function readBlock(
  file: Buffer,
  offset: number,
): Promise<{ readonly records: Buffer | undefined; readonly end: number }> {
  const head = file.subarray(offset, offset + HEAD_BYTES)
  const hasMagic = head.length === HEAD_BYTES && head.subarray(0, MAGIC.length).equals(MAGIC)
  if (!hasMagic || zlib.crc32(head.subarray(0, 16)) !== head.readUInt32BE(16)) {
    const next = file.indexOf(MAGIC, offset + 1)
    return { records: undefined, end: next < 0 ? file.length : next }
  }
  const end = offset + HEAD_BYTES + head.readUInt32BE(8)
  const records = await recordsOf(head[7], file.subarray(offset + HEAD_BYTES, end))
  return { records: records && zlib.crc32(records) === head.readUInt32BE(12) ? records : undefined, end }
}

/** Returns undefined unless the bytes are exactly one intact block. */
export async function decodeBlock(bytes: Uint8Array): Promise<Buffer | undefined> {
  const { records, end } = await readBlock(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length), 0)
  return end === bytes.length ? records : undefined
}

async function recordsOf(compression: number | undefined, payload: Buffer): Promise<Buffer | undefined> {
  if (compression !== BROTLI) return compression === NONE ? payload : undefined
  // Corrupt data fails to decompress or exceeds the output limit.
  return decompress(payload, { maxOutputLength: LIMITS.batchBytesMax, chunkSize: OUTPUT_BYTES }).catch(() => undefined)
}
