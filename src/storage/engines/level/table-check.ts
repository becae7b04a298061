/**
 * Verifies the checksums of a LevelDB table with paced file reads. LevelDB does not verify them as configured, and
 * reports a key in a corrupt block as absent. Tables are immutable, so this can run beside the engine.
 */
import { promises as fs } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { engineError } from '../engine-error.ts'
import {
  type BlockHandle,
  contentOf,
  decodeFooter,
  decodeHandle,
  FOOTER_BYTES,
  isSound,
  TRAILER_BYTES,
  UNCOMPRESSED,
  visitEntries,
} from './block.ts'
import type { LiveTable } from './manifest.ts'
import type { SyncReads } from './sync-reads.ts'
import { type IndexEntry, TableIndex } from './table-index.ts'

export type Defect =
  /** The whole table is unusable. */
  | { readonly kind: 'table'; readonly reason: string }
  /** A corrupt filter can hide existing keys. */
  | { readonly kind: 'filter'; readonly handle: BlockHandle }
  /** A corrupt data block with keys in (after, upTo]. */
  | {
      readonly kind: 'block'
      readonly handle: BlockHandle
      readonly after: Uint8Array | undefined
      readonly upTo: Uint8Array
    }

/** Called with the size of each read, which waits for the result. */
export type Pace = (bytes: number) => Promise<void>
/** Called in order with the content of each data block that has a valid checksum. Returns false if it is still unusable. */
export type VisitBlock = (block: Buffer) => boolean

/** The content of an uncompressed block, and its position in the file. */
export interface StoredBlock {
  readonly offset: number
  readonly content: Buffer
}

export interface CheckOptions {
  readonly pace?: Pace
  readonly visit?: VisitBlock | undefined
  /** Receives the content of a data block that fails its checksum, if that can be decoded. Returns true to report no defect. */
  readonly excuses?: (block: Buffer | undefined) => boolean
  /** Chooses the data blocks to check. Defaults to all. */
  readonly select?: ((index: TableIndex) => readonly IndexEntry[]) | undefined
  /** The index from an earlier check. If given, only data blocks are read. */
  readonly index?: TableIndex | undefined
  /** The index from an earlier check. If given, its block is verified but not parsed again. */
  readonly parsedIndex?: TableIndex | undefined
  readonly skipsFilter?: boolean
  /** Receives the filter block, if it is sound. */
  readonly onFilter?: (filter: StoredBlock) => void
  /** Receives the index block, if it is sound and not compressed. */
  readonly onUncompressedIndex?: (index: StoredBlock) => void
  /** Overrides the read size, for a check that a caller waits for. */
  readonly stepBytes?: number
  /** For a table whose pages are expected in the page cache. `pace` must then yield to the event loop. */
  readonly syncReads?: SyncReads
}

/** The read size. Verifying more would block the loop for over half a millisecond. */
const STEP_BYTES = 32 * 1024

export const URGENT_STEP_BYTES: number = 512 * 1024

/** Undefined if the file does not exist, whether compacted away or lost. */
export async function checkTable(
  path: string,
  table: LiveTable,
  options: CheckOptions,
): Promise<readonly Defect[] | undefined> {
  let file: FileHandle
  try {
    file = await fs.open(path, 'r')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw engineError(error, 'open a table')
  }
  try {
    const { size } = await file.stat()
    if (size !== table.bytes) return [unusable(`has ${size} bytes instead of ${table.bytes}`)]
    return await new TableCheck(file, size, options).run()
  } catch (error) {
    const failure = engineError(error, 'read a table')
    // An unreadable sector makes the table unusable, because the engine may hit it at any time.
    if (failure.code === 'DAMAGED') return [unusable(failure.message)]
    throw failure
  } finally {
    await file.close()
  }
}

function unusable(reason: string): Defect {
  return { kind: 'table', reason }
}

async function visited(visit: VisitBlock, bytes: Buffer, at: number, handle: BlockHandle): Promise<boolean> {
  const content = await contentOf(bytes, at, handle)
  return content !== undefined && visit(content)
}

interface Step {
  readonly start: number
  end: number
  readonly blocks: IndexEntry[]
}

/** Joins adjacent blocks into reads. */
function stepsOf(blocks: readonly IndexEntry[], stepBytes: number): Step[] {
  const steps: Step[] = []
  for (const block of blocks) {
    const { offset, bytes } = block.handle
    const end = offset + bytes + TRAILER_BYTES
    const last = steps.at(-1)
    if (last?.end === offset && end - last.start <= stepBytes) {
      last.end = end
      last.blocks.push(block)
    } else steps.push({ start: offset, end, blocks: [block] })
  }
  return steps
}

class TableCheck {
  readonly #file: FileHandle
  readonly #fileBytes: number
  readonly #options: CheckOptions
  readonly #defects: Defect[] = []

  constructor(file: FileHandle, fileBytes: number, options: CheckOptions) {
    this.#file = file
    this.#fileBytes = fileBytes
    this.#options = options
  }

  async run(): Promise<readonly Defect[]> {
    if (this.#options.index !== undefined) return await this.#checkData(this.#options.index)
    const footerAt = Math.max(0, this.#fileBytes - FOOTER_BYTES)
    const footer = decodeFooter(await this.#read(footerAt, this.#fileBytes - footerAt), this.#fileBytes)
    if (footer === undefined) return [unusable('has a damaged end')]
    const index = await this.#readIndex(footer.index)
    if (index === undefined) return [unusable('has a damaged index')]
    if (this.#options.skipsFilter !== true) await this.#checkFilter(footer.meta)
    return await this.#checkData(index)
  }

  async #readIndex(handle: BlockHandle): Promise<TableIndex | undefined> {
    const { parsedIndex, onUncompressedIndex } = this.#options
    const bytes = await this.#read(handle.offset, handle.bytes + TRAILER_BYTES)
    if (!isSound(bytes, 0, handle)) return undefined
    if (bytes[handle.bytes] === UNCOMPRESSED)
      onUncompressedIndex?.({ offset: handle.offset, content: bytes.subarray(0, handle.bytes) })
    if (parsedIndex !== undefined) return parsedIndex
    const block = await contentOf(bytes, 0, handle)
    return block && TableIndex.parse(block, this.#fileBytes)
  }

  async #checkFilter(meta: BlockHandle): Promise<void> {
    const block = await this.#readBlock(meta)
    if (block === undefined) {
      this.#defects.push({ kind: 'filter', handle: meta })
      return
    }
    const handles: BlockHandle[] = []
    visitEntries(block, (_key, _keyBytes, value) => {
      const handle = decodeHandle(value, this.#fileBytes)
      if (handle !== undefined) handles.push(handle)
    })
    for (const handle of handles) {
      const filter = await this.#readBlock(handle)
      if (filter === undefined) this.#defects.push({ kind: 'filter', handle })
      else this.#options.onFilter?.({ offset: handle.offset, content: filter })
    }
  }

  async #checkData(all: TableIndex): Promise<readonly Defect[]> {
    const { visit, select, excuses, stepBytes = STEP_BYTES } = this.#options
    const steps = stepsOf(select?.(all) ?? all.entries(), stepBytes)
    // A buffer for each step would cause a major garbage collection for every few tables. A visitor may keep its blocks.
    const stepBytesMax = steps.reduce((most, { start, end }) => Math.max(most, end - start), 0)
    const buffer = visit === undefined ? Buffer.allocUnsafeSlow(stepBytesMax) : undefined
    for (const { start, end, blocks } of steps) {
      const bytes = await this.#read(start, end - start, buffer)
      for (const { handle, after, upTo } of blocks) {
        const at = handle.offset - start
        const isUsable =
          isSound(bytes, at, handle) && (visit === undefined || (await visited(visit, bytes, at, handle)))
        if (isUsable || excuses?.(await contentOf(bytes, at, handle)) === true) continue
        this.#defects.push({ kind: 'block', handle, after, upTo })
      }
    }
    return this.#defects
  }

  /** Returns the block's content, or undefined if it is corrupt. */
  async #readBlock(handle: BlockHandle): Promise<Buffer | undefined> {
    const bytes = await this.#read(handle.offset, handle.bytes + TRAILER_BYTES)
    return isSound(bytes, 0, handle) ? await contentOf(bytes, 0, handle) : undefined
  }

  async #read(offset: number, length: number, bytes = Buffer.allocUnsafeSlow(length)): Promise<Buffer> {
    await this.#options.pace?.(length)
    const bytesRead =
      this.#options.syncReads?.read(this.#file.fd, bytes, length, offset) ??
      (await this.#file.read(bytes, 0, length, offset)).bytesRead
    // Pad a file that was truncated meanwhile, so that it fails its checksum.
    return bytesRead === length ? bytes : bytes.fill(0, bytesRead)
  }
}
