/**
 * A ring file of metric samples, with one row per time step at the position `step % rows`. Unwritten, torn and corrupt
 * rows read as absent. Writes are not synced. Without a path, the ring is kept in memory.
 *
 *     header (offset, bytes)               row (offset, bytes)
 *     0   4   "FFIG"                       0   4       CRC-32 of the rest
 *     4   4   format: 1                    4   4       zero
 *     8   4   bytes per row                8   8       step number since 1970
 *     12  4   number of rows               16  4 x 64  values in the order of FIGURES; NaN if unknown
 *     16  4   milliseconds per step
 *     20  44  zero
 *
 * Rows start at offset 64. The values use native byte order, and all other fields are little-endian.
 */
import { type FileHandle, open } from 'node:fs/promises'
import { crc32 } from 'node:zlib'

const HEADER_BYTES = 64
const FORMAT = 1
/** Includes spare columns, so that a release can add metrics without changing the format. */
export const COLUMNS = 64
const VALUES_AT = 16
const ROW_BYTES = VALUES_AT + COLUMNS * 4

export class MetricFile {
  readonly stepMs: number
  readonly rows: number
  readonly #file: FileHandle | undefined
  readonly #memory: Buffer

  private constructor(stepMs: number, rows: number, file: FileHandle | undefined) {
    this.stepMs = stepMs
    this.rows = rows
    this.#file = file
    this.#memory = Buffer.alloc(file === undefined ? rows * ROW_BYTES : 0)
  }

  /** Resets a file whose header does not match. Rejects with a file system error. */
  static async open(path: string | undefined, stepMs: number, rows: number): Promise<MetricFile> {
    if (path === undefined) return new MetricFile(stepMs, rows, undefined)
    const wanted = headerOf(stepMs, rows)
    // Create the file without truncating it, then reopen it for positional writes.
    const file = await open(path, 'a+').then(async (created) => {
      await created.close()
      return open(path, 'r+')
    })
    try {
      const header = Buffer.alloc(HEADER_BYTES)
      await file.read(header, 0, HEADER_BYTES, 0)
      if (!header.equals(wanted)) {
        await file.truncate(0)
        await file.write(wanted, 0, HEADER_BYTES, 0)
      }
      return new MetricFile(stepMs, rows, file)
    } catch (error) {
      await file.close()
      throw error
    }
  }

  /** `values` must have one element per column. */
  async write(step: number, values: Float32Array): Promise<void> {
    const row = Buffer.alloc(ROW_BYTES)
    row.writeDoubleLE(step, 8)
    row.set(new Uint8Array(values.buffer, values.byteOffset, COLUMNS * 4), VALUES_AT)
    row.writeUInt32LE(crc32(row.subarray(4)), 0)
    const at = (step % this.rows) * ROW_BYTES
    if (this.#file === undefined) row.copy(this.#memory, at)
    else await this.#file.write(row, 0, ROW_BYTES, HEADER_BYTES + at)
  }

  /** Returns the stored rows of the steps in [first, end), limited to the ring's capacity. */
  async read(first: number, end: number): Promise<Map<number, Float32Array>> {
    const found = new Map<number, Float32Array>()
    let step = Math.max(first, end - this.rows)
    while (step < end) {
      const slot = step % this.rows
      const count = Math.min(end - step, this.rows - slot)
      const bytes = await this.#bytes(slot * ROW_BYTES, count * ROW_BYTES)
      for (let i = 0; i < count; i++) {
        const values = valuesOf(bytes.subarray(i * ROW_BYTES, (i + 1) * ROW_BYTES), step + i)
        if (values !== undefined) found.set(step + i, values)
      }
      step += count
    }
    return found
  }

  async close(): Promise<void> {
    await this.#file?.close()
  }

  async #bytes(at: number, length: number): Promise<Buffer> {
    if (this.#file === undefined) return this.#memory.subarray(at, at + length)
    // Bytes beyond the end of the file stay zero, which is not a valid row.
    const bytes = Buffer.alloc(length)
    await this.#file.read(bytes, 0, length, HEADER_BYTES + at)
    return bytes
  }
}

function headerOf(stepMs: number, rows: number): Buffer {
  const header = Buffer.alloc(HEADER_BYTES)
  header.write('FFIG', 0, 'latin1')
  for (const [i, value] of [FORMAT, ROW_BYTES, rows, stepMs].entries()) header.writeUInt32LE(value, 4 + i * 4)
  return header
}

function valuesOf(row: Buffer, step: number): Float32Array | undefined {
  if (row.readDoubleLE(8) !== step || row.readUInt32LE(0) !== crc32(row.subarray(4))) return undefined
  // Copy the bytes to satisfy the alignment that Float32Array requires.
  return new Float32Array(new Uint8Array(row.subarray(VALUES_AT)).buffer)
}
