/**
 * Verified copies of a table's index and filter. They tell on which parts of the file a read depends, whatever has
 * happened to the file since.
 *
 * LevelDB maps a table, and uses an uncompressed block in place. Besides its data blocks, a read therefore depends on the
 * file's filter, which is never compressed, and on an uncompressed index. It decodes the footer and a compressed index
 * only when it opens the table.
 */
import type { EngineKey, EngineRange } from '../../kv-store.ts'
import { hasValidRestarts, INTERNAL_BYTES, visitEntries } from './block.ts'
import type { LiveTable } from './manifest.ts'
import type { TablePart } from './open-tables.ts'
import { compareKeys } from './stored-keys.ts'
import type { StoredBlock } from './table-check.ts'
import { filterHash, filterSpansOf, mayContain } from './table-filter.ts'
import type { TableIndex } from './table-index.ts'
import type { Span } from './table-set.ts'

export interface ScannedRange extends EngineRange {
  readonly reverse?: boolean
}

interface Dependency extends Span {
  /** Set for a get, which consults the filter. */
  readonly keyHash: number | undefined
  readonly isReverse: boolean
}

/** What the keys and ranges of one read depend on in one table. */
export interface TableRead {
  readonly table: LiveTable
  /** Undefined until it has been loaded, and if the file is gone. */
  verified: VerifiedTable | undefined
  /** The number of keys and ranges that the table overlaps. */
  lookups: number
  readonly blocks: Set<number>
  /** The blocks beside the range of a scan. Only the order of their keys matters. */
  readonly neighbours: Set<number>
  /** The blocks that a get may have skipped because of the filter. */
  readonly filtered: Set<number>
  needsIndex: boolean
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

  /** Whether the block has no key in the span. */
  isBeside({ firstKey, lastKey }: LiveTable, block: number, { start, end }: Span): boolean {
    if (compareKeys(lastKey, start) < 0 || compareKeys(firstKey, end) >= 0) return true
    return this.index.isBelow(block, start) || (block > 0 && !this.index.isBelow(block - 1, end))
  }

  /** Whether a corrupt block has keys that still ascend within its bounds. LevelDB itself reports one that it cannot decompress. */
  hasKeysInPlace({ firstKey, lastKey }: LiveTable, block: number, content: Buffer | undefined): boolean {
    if (content === undefined) return true
    const { after = firstKey, upTo } = this.index.entry(block)
    const highest = block === this.index.length - 1 ? lastKey : upTo
    const keys = [after]
    const isWellFormed = visitEntries(content, (internal, bytes) => {
      keys.push(Buffer.from(internal.subarray(0, Math.max(0, bytes - INTERNAL_BYTES))))
    })
    keys.push(highest)
    // A key may equal a bound. Two versions of a key could be out of order, and are not excused.
    const follows = (key: Uint8Array, i: number): boolean =>
      compareKeys(key, keys[i] as Uint8Array) >= (i === 0 || i === keys.length - 2 ? 0 : 1)
    const isInPlace = keys.length > 2 && keys.slice(1).every(follows)
    return isWellFormed && isInPlace && hasValidRestarts(content)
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

export function dependencyOf(read: EngineKey | ScannedRange): Dependency {
  if (typeof read !== 'string') {
    const isReverse = read.reverse === true
    return { start: Buffer.from(read.start), end: Buffer.from(read.end), keyHash: undefined, isReverse }
  }
  const end = Buffer.from(`${read}\0`)
  const start = end.subarray(0, -1)
  return { start, end, keyHash: filterHash(start), isReverse: false }
}

export function tableReadOf(table: LiveTable): TableRead {
  return {
    table,
    verified: undefined,
    lookups: 0,
    blocks: new Set(),
    neighbours: new Set(),
    filtered: new Set(),
    needsIndex: false,
  }
}

/** Adds what a get or a scan depends on. The tables are ordered by level. */
export function addDependency(tables: readonly TableRead[], dependency: Dependency, isFound: boolean): void {
  const candidates = tables.map(({ verified }) => verified?.blocksOf(dependency))
  let count = 0
  for (const blocks of candidates) count += blocks?.length ?? Number.POSITIVE_INFINITY
  let left = count
  for (const [i, tableRead] of tables.entries()) {
    // An iterator searches the index even if that should lead to no block.
    if (dependency.keyHash === undefined) tableRead.needsIndex = true
    for (const block of candidates[i] ?? []) {
      const isBeside =
        dependency.keyHash === undefined && tableRead.verified?.isBeside(tableRead.table, block, dependency)
      tableRead[isBeside ? 'neighbours' : 'blocks'].add(block)
      // The tables of level 0 are not in the order of their age.
      const isOldest = --left === 0 && (count === 1 || tableRead.table.level !== 0)
      if (isFound && isOldest) continue
      tableRead.needsIndex = true
      if (dependency.keyHash !== undefined) tableRead.filtered.add(block)
    }
  }
}
