/**
 * A block of backup records: lines in the format of `flotilla export`, compressed as one gzip member (RFC 1952). Any
 * gzip tool can read the resulting file. An extra header field stores the member's length and line count, so that a
 * reader can validate each block and continue after a corrupt one.
 *
 * | offset | bytes | content (integers are little-endian)       |
 * |--------|-------|--------------------------------------------|
 * | 0      | 4     | 1f 8b 08 04: deflate, with an extra field  |
 * | 4      | 6     | 00 00 00 00 00 ff                          |
 * | 10     | 2     | length of the extra field: 12              |
 * | 12     | 4     | subfield id "FL" and its length, 8         |
 * | 16     | 4     | length of the whole member                 |
 * | 20     | 4     | number of lines                            |
 * | 24     |       | deflated lines                             |
 * | -8     | 4     | CRC-32 of the uncompressed lines           |
 * | -4     | 4     | length of the uncompressed lines           |
 */
import { promisify } from 'node:util'
import zlib from 'node:zlib'

const HEAD = Buffer.from('1f8b0804' + '0000000000ff' + '0c00' + '464c0800', 'hex')
const LENGTHS_AT = HEAD.length
const DATA_AT = LENGTHS_AT + 8
const TAIL_BYTES = 8
/** A low compression level gives most of the size reduction without saturating a core. */
const LEVEL = 1
const STRATEGIES = { matching: zlib.constants.Z_DEFAULT_STRATEGY, 'huffman-only': zlib.constants.Z_HUFFMAN_ONLY }
/** Decompression limit. Exceeds the largest scan page, even if every byte is escaped. */
const LINES_BYTES_MAX = 256 * 1024 * 1024
/** Holds a typical member, which is then deflated or inflated in one step. */
const OUTPUT_BYTES = 144 * 1024

const inflate = promisify<Buffer, zlib.ZlibOptions, Buffer>(zlib.inflateRaw)

export function encodeMember(lines: Buffer, count: number, strategy: keyof typeof STRATEGIES = 'matching'): Buffer {
  const deflated = zlib.deflateRawSync(lines, { level: LEVEL, strategy: STRATEGIES[strategy], chunkSize: OUTPUT_BYTES })
  const member = Buffer.allocUnsafe(DATA_AT + deflated.length + TAIL_BYTES)
  HEAD.copy(member)
  member.writeUInt32LE(member.length, LENGTHS_AT)
  member.writeUInt32LE(count, LENGTHS_AT + 4)
  deflated.copy(member, DATA_AT)
  member.writeUInt32LE(zlib.crc32(lines), member.length - TAIL_BYTES)
  member.writeUInt32LE(lines.length, member.length - 4)
  return member
}

/** An intact member or a corrupt region. `end` is the offset of the next member. */
export type Found =
  | { readonly isWhole: true; readonly lines: readonly string[]; readonly end: number }
  | { readonly isWhole: false; readonly end: number }

/** Reads the member at `offset`. If it is corrupt, searches for the next header. */
export async function readMember(file: Buffer, offset: number): Promise<Found> {
  const whole = await wholeMember(file, offset)
  if (whole !== undefined) return whole
  const next = file.indexOf(HEAD, offset + 1)
  return { isWhole: false, end: next < 0 ? file.length : next }
}

async function wholeMember(file: Buffer, offset: number): Promise<Found | undefined> {
  if (offset + DATA_AT + TAIL_BYTES > file.length || !file.subarray(offset, offset + HEAD.length).equals(HEAD))
    return undefined
  const end = offset + file.readUInt32LE(offset + LENGTHS_AT)
  if (end > file.length || end < offset + DATA_AT + TAIL_BYTES) return undefined
  try {
    const lines = await inflate(file.subarray(offset + DATA_AT, end - TAIL_BYTES), {
      maxOutputLength: LINES_BYTES_MAX,
      chunkSize: OUTPUT_BYTES,
    })
    if (zlib.crc32(lines) !== file.readUInt32LE(end - TAIL_BYTES)) return undefined
    const texts = lines.toString('utf8').split('\n')
    // Every line ends with a newline, so the last element must be empty.
    const isComplete = texts.pop() === '' && texts.length === file.readUInt32LE(offset + LENGTHS_AT + 4)
    return isComplete ? { isWhole: true, lines: texts, end } : undefined
  } catch {
    // Corrupt data fails to inflate or exceeds the output limit.
    return undefined
  }
}
