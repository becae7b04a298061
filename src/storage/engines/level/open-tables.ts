/**
 * Checks small parts of tables through open files, because opening a table and the layers of `checkTable` cost more than
 * the checksum of a block.
 */
import { promises as fs } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import type { Clock } from '../../../base/index.ts'
import { isSound, TRAILER_BYTES } from './block.ts'
import { SyncReads } from './sync-reads.ts'

const OPEN_FILES_MAX = 512
/** A larger part is read on the thread pool. */
const SYNC_BYTES_MAX = 128 * 1024

export interface TablePart {
  readonly offset: number
  readonly length: number
  /** The verified content. Without it, the part is a block with its trailer. */
  readonly expected: Buffer | undefined
}

interface OpenTable {
  readonly opening: Promise<FileHandle>
  file: FileHandle | undefined
}

/** Its checks return false unless the part is known to be sound. `checkTable` then gives the verdict. */
export class OpenTables {
  readonly #reads: SyncReads
  /** By path, oldest first. */
  readonly #tables = new Map<string, OpenTable>()
  readonly #scratch = Buffer.allocUnsafeSlow(SYNC_BYTES_MAX)

  constructor(clock: Pick<Clock, 'nowMs'>) {
    this.#reads = new SyncReads(clock)
  }

  /** Reads only while reads are fast. For a file that is not open yet, it starts to open it. */
  isSoundSync(path: string, part: TablePart): boolean {
    const { file } = this.#open(path)
    if (file === undefined || part.length > SYNC_BYTES_MAX) return false
    return matches(part, this.#scratch, this.#reads.read(file.fd, this.#scratch, part.length, part.offset))
  }

  async isSound(path: string, part: TablePart): Promise<boolean> {
    try {
      const file = await this.#open(path).opening
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(part.length), 0, part.length, part.offset)
      return matches(part, buffer, bytesRead)
    } catch {
      return false
    }
  }

  #open(path: string): OpenTable {
    const known = this.#tables.get(path)
    if (known !== undefined) return known
    const [oldest] = this.#tables.size < OPEN_FILES_MAX ? [] : this.#tables.keys()
    if (oldest !== undefined) void this.close(oldest)
    const table: OpenTable = { opening: fs.open(path, 'r'), file: undefined }
    table.opening.then((file) => Object.assign(table, { file })).catch(() => {})
    this.#tables.set(path, table)
    return table
  }

  /** Closes the file, if it is open, after its running reads. It never rejects. */
  async close(path: string): Promise<void> {
    const table = this.#tables.get(path)
    this.#tables.delete(path)
    await table?.opening.then((file) => file.close()).catch(() => {})
  }

  async closeAll(): Promise<void> {
    await Promise.all([...this.#tables.keys()].map((path) => this.close(path)))
  }
}

function matches({ offset, length, expected }: TablePart, bytes: Buffer, bytesRead: number | undefined): boolean {
  if (bytesRead !== length) return false
  if (expected !== undefined) return expected.compare(bytes, 0, length) === 0
  return isSound(bytes, 0, { offset, bytes: length - TRAILER_BYTES })
}
