/**
 * A ring file of fixed-size rows, with row n at position `n % capacity`. A torn row fails its checksum and reads as
 * absent. If the capacity changes, the file is rewritten with the newest rows. Without a path, the ring is kept in
 * memory.
 *
 *     offset  bytes
 *     0       4      "FRPC"
 *     4       4      format: 2
 *     8       4      bytes per row
 *     12      4      capacity in rows
 *     16      48     zero
 *     64             rows
 */
import { type FileHandle, open, readFile, rename, writeFile } from 'node:fs/promises'
import { SinceSearch } from '../since-search.ts'
import { ROW_BYTES, type Row, readRow, readTime } from './row.ts'

const HEADER_BYTES = 64
const FORMAT = 2
const BLOCK_ROWS = 2_048

/** A file or a memory buffer. */
interface RingStorage {
  read(position: number, bytes: number): Promise<Buffer>
  write(position: number, bytes: Buffer): Promise<void>
  close(): Promise<void>
}

export class RingFile {
  readonly capacity: number
  readonly #storage: RingStorage
  /** The sequence number of the next row. */
  #next: number
  /** The maximum timestamp in each block of `BLOCK_ROWS` rows, which lets a time search skip blocks. */
  readonly #latestMs = new Map<number, number>()

  private constructor(storage: RingStorage, capacity: number, next: number) {
    this.#storage = storage
    this.capacity = capacity
    this.#next = next
  }

  /** Replaces a file with an unknown format. Rejects with a file system error. */
  static async open(path: string | undefined, capacity: number): Promise<RingFile> {
    if (path === undefined) return new RingFile(memoryStorage(capacity * ROW_BYTES), capacity, 1)
    const { rows, isCurrent } = await readAll(path, capacity)
    const last = rows.at(-1)
    if (!isCurrent) await rewrite(path, capacity, rows.slice(-capacity))
    const ring = new RingFile(fileStorage(await open(path, 'r+')), capacity, (last?.row.sequence ?? 0) + 1)
    for (const { row } of rows) ring.#recordTime(row.sequence, row.wallMs)
    return ring
  }

  get next(): number {
    return this.#next
  }

  /** The row count, including any torn rows. */
  get rows(): number {
    return Math.min(this.#next - 1, this.capacity)
  }

  /** The rows' sequence numbers must start at `next`. */
  async append(rows: Buffer): Promise<void> {
    const view = viewOf(rows)
    for (let at = 0; at < rows.length; at += ROW_BYTES)
      this.#recordTime(this.#next + at / ROW_BYTES, readTime(view, at))
    let first = this.#next
    // If the batch exceeds the capacity, skip the rows that it would overwrite itself.
    const skipped = Math.max(0, rows.length / ROW_BYTES - this.capacity)
    let from = skipped * ROW_BYTES
    first += skipped
    this.#next += rows.length / ROW_BYTES
    for (const block of this.#latestMs.keys()) {
      if ((block + 1) * BLOCK_ROWS > this.#first) break
      this.#latestMs.delete(block)
    }
    while (from < rows.length) {
      const slot = first % this.capacity
      const count = Math.min(this.capacity - slot, (rows.length - from) / ROW_BYTES)
      await this.#storage.write(slot * ROW_BYTES, rows.subarray(from, from + count * ROW_BYTES))
      from += count * ROW_BYTES
      first += count
    }
  }

  /** Visits rows newest first, until `visit` returns false. */
  async backward(visit: (row: Row) => boolean): Promise<void> {
    let end = this.#next
    const begin = this.#first
    while (end > begin) {
      const count = Math.min(BLOCK_ROWS, ((end - 1) % this.capacity) + 1, end - begin)
      const rows = await this.#read(end - count, count)
      for (const row of rows.reverse()) if (!visit(row)) return
      end -= count
    }
  }

  /** Returns the sequence number of the first row since `sinceMs`, if any. Times are in Unix milliseconds. */
  async since(sinceMs: number, nowMs: number): Promise<number | undefined> {
    const search = new SinceSearch<number>(sinceMs, nowMs)
    const end = this.#next
    let first = this.#first
    while (first < end) {
      const block = Math.floor(first / BLOCK_ROWS)
      const blockEnd = Math.min(end, (block + 1) * BLOCK_ROWS)
      const latestMs = this.#latestMs.get(block) ?? Number.NEGATIVE_INFINITY
      if (latestMs < sinceMs) {
        search.visit(first, latestMs)
        first = blockEnd
        continue
      }
      // A block may wrap around the end of the file.
      const count = Math.min(blockEnd - first, this.capacity - (first % this.capacity))
      const rows = await this.#read(first, count)
      if (rows.some(({ sequence, wallMs }) => search.visit(sequence, wallMs))) return search.position
      first += count
    }
    return search.position
  }

  /** The oldest retained sequence number. */
  get #first(): number {
    return Math.max(1, this.#next - this.capacity)
  }

  #recordTime(sequence: number, wallMs: number): void {
    const block = Math.floor(sequence / BLOCK_ROWS)
    const latestMs = this.#latestMs.get(block)
    if (latestMs === undefined || wallMs > latestMs) this.#latestMs.set(block, wallMs)
  }

  /** Reads the valid rows of a range that does not wrap around. */
  async #read(first: number, count: number): Promise<Row[]> {
    const view = viewOf(await this.#storage.read((first % this.capacity) * ROW_BYTES, count * ROW_BYTES))
    const rows: Row[] = []
    for (let i = 0; i < count; i++) {
      const row = readRow(view, i * ROW_BYTES)
      // Skip rows that are torn or were overwritten during the read.
      if (row !== undefined && row.sequence === first + i) rows.push(row)
    }
    return rows
  }

  close(): Promise<void> {
    return this.#storage.close()
  }
}

interface FoundRow {
  readonly row: Row
  readonly bytes: Buffer
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/** Returns all valid rows in sequence order. */
async function readAll(path: string, capacity: number): Promise<{ rows: FoundRow[]; isCurrent: boolean }> {
  let bytes: Buffer
  try {
    bytes = await readFile(path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return { rows: [], isCurrent: false }
    throw error
  }
  const isOurs =
    bytes.length >= HEADER_BYTES &&
    bytes.toString('latin1', 0, 4) === 'FRPC' &&
    bytes.readUInt32LE(4) === FORMAT &&
    bytes.readUInt32LE(8) === ROW_BYTES
  if (!isOurs) return { rows: [], isCurrent: false }
  const rows: FoundRow[] = []
  const view = viewOf(bytes)
  for (let offset = HEADER_BYTES; offset + ROW_BYTES <= bytes.length; offset += ROW_BYTES) {
    const row = readRow(view, offset)
    if (row !== undefined) rows.push({ row, bytes: bytes.subarray(offset, offset + ROW_BYTES) })
  }
  rows.sort((left, right) => left.row.sequence - right.row.sequence)
  return { rows, isCurrent: bytes.readUInt32LE(12) === capacity }
}

async function rewrite(path: string, capacity: number, rows: readonly FoundRow[]): Promise<void> {
  const bytes = Buffer.alloc(HEADER_BYTES + capacity * ROW_BYTES)
  bytes.write('FRPC', 0, 'latin1')
  bytes.writeUInt32LE(FORMAT, 4)
  bytes.writeUInt32LE(ROW_BYTES, 8)
  bytes.writeUInt32LE(capacity, 12)
  let end = HEADER_BYTES
  for (const { row, bytes: rowBytes } of rows) {
    const at = HEADER_BYTES + (row.sequence % capacity) * ROW_BYTES
    rowBytes.copy(bytes, at)
    end = Math.max(end, at + ROW_BYTES)
  }
  // Omit the unused tail.
  await writeFile(`${path}.new`, bytes.subarray(0, end))
  await rename(`${path}.new`, path)
}

function fileStorage(file: FileHandle): RingStorage {
  return {
    async read(position, length) {
      const buffer = Buffer.alloc(length)
      await file.read(buffer, 0, length, HEADER_BYTES + position)
      return buffer
    },
    async write(position, bytes) {
      await file.write(bytes, 0, bytes.length, HEADER_BYTES + position)
    },
    close: () => file.close(),
  }
}

function memoryStorage(bytes: number): RingStorage {
  const memory = Buffer.alloc(bytes)
  return {
    read: async (position, length) => memory.subarray(position, position + length),
    async write(position, source) {
      source.copy(memory, position)
    },
    close: async () => {},
  }
}
