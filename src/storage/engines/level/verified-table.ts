/**
 * Verified copies of a table's index and filter. They tell on which parts of the file a read depends, whatever has
 * happened to the file since.
 *
 * LevelDB maps a table, and uses an uncompressed block in place. Besides its data blocks, a read therefore depends on the
 * file's filter, which is never compressed, and on an uncompressed index. It decodes the footer and a compressed index
 * only when it opens the table.
 */
import type { TablePart } from './open-tables.ts'
import type { StoredBlock } from './table-check.ts'
import { filterSpansOf, mayContain } from './table-filter.ts'
import type { TableIndex } from './table-index.ts'
import type { Span } from './table-set.ts'

export interface Dependency extends Span {
  /** Set for a get, which consults the filter. */
  readonly keyHash: number | undefined
  readonly isReverse: boolean
}

export class VerifiedTable {
  /** When the copies were read. */
  readonly sinceMs: number
  readonly file: string
  readonly index: TableIndex
  /** Undefined if the index is compressed. */
  readonly mappedIndex: TablePart | undefined
  readonly #filter: StoredBlock | undefined

  constructor(
    sinceMs: number,
    file: string,
    index: TableIndex,
    mappedIndex: StoredBlock | undefined,
    filter: StoredBlock | undefined,
  ) {
    this.sinceMs = sinceMs
    this.file = file
    this.index = index
    this.mappedIndex = mappedIndex && partOf(mappedIndex, 0, mappedIndex.content.length)
    this.#filter = filter
  }

  get memoryBytes(): number {
    return this.index.memoryBytes + (this.mappedIndex?.length ?? 0) + (this.#filter?.content.length ?? 0)
  }

  /** Returns the data blocks on which the read depends, in order. */
  blocksOf(dependency: Dependency): number[] {
    const { start, end, keyHash } = dependency
    if (keyHash === undefined) return this.#scannedBlocks(dependency)
    const { index } = this
    const filter = this.#filter?.content
    const blocks: number[] = []
    for (let block = index.blocksBelow(start); block < index.length; block++) {
      if (filter === undefined || mayContain(filter, index.offsetOf(block), keyHash)) blocks.push(block)
      if (!index.isBelow(block, end)) break
    }
    return blocks
  }

  /**
   * An iterator also reads the next key beyond its range, and a reverse one starts there. If that key is corrupt, it can end
   * the scan at once, because the binding stops at a key outside either bound.
   */
  #scannedBlocks({ start, end, isReverse }: Dependency): number[] {
    const { index } = this
    const last = index.blocksBelow(end)
    const to = Math.min(index.length, last + (last < index.length && index.reaches(last, end) ? 1 : 2))
    const blocks: number[] = []
    for (let block = Math.max(0, index.blocksBelow(start) - (isReverse ? 1 : 0)); block < to; block++)
      blocks.push(block)
    return blocks
  }

  blockPart(block: number): TablePart {
    const offset = this.index.offsetOf(block)
    return { offset, length: this.index.offsetOf(block + 1) - offset, expected: undefined }
  }

  /** The parts of the filter that can make a get skip the block. */
  filterParts(block: number): TablePart[] {
    const filter = this.#filter
    if (filter === undefined) return []
    return filterSpansOf(filter.content, this.index.offsetOf(block)).map(([start, end]) => partOf(filter, start, end))
  }
}

function partOf({ offset, content }: StoredBlock, start: number, end: number): TablePart {
  return { offset: offset + start, length: end - start, expected: content.subarray(start, end) }
}
