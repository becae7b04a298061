/**
 * Finds the keys whose versions are misplaced, by merging the tables of a closed LevelDB database. A get returns the
 * first version that it meets, which is wrong if a deeper table has a newer one. It becomes wrong at a later compaction
 * if the key's versions are split across two tables of a level. Either version can lie anywhere in its table, so all
 * tables are read.
 */
import path from 'node:path'
import { DataStoreError } from '../../data-store.ts'
import { DELETION, INTERNAL_BYTES, visitEntries } from './block.ts'
import { type LiveTable, nameOf } from './manifest.ts'
import { checkTable, URGENT_STEP_BYTES } from './table-check.ts'
import type { IndexEntry, TableIndex } from './table-index.ts'

const PAGE_BLOCKS = 16

export interface KeyVersion {
  /** The stored bytes, as latin-1. */
  readonly key: string
  readonly sequence: number
  /** Null for a deletion. */
  readonly value: Uint8Array | null
  readonly table: LiveTable
}

/** A position in a sorted run: one table of level 0, or a whole deeper level. */
interface Cursor {
  readonly pages: AsyncIterator<KeyVersion[], undefined>
  page: readonly KeyVersion[]
  position: number
}

/** Yields the newest version of each such key. Rejects with DAMAGED at a corrupt block. */
export async function* misplacedVersions(
  directory: string,
  tables: readonly LiveTable[],
  lastSequence: number,
): AsyncGenerator<KeyVersion> {
  const cursors: Cursor[] = runsOf(tables).map((run) => ({ pages: pagesOf(directory, run), page: [], position: 0 }))
  for (const cursor of cursors) await turnPage(cursor)
  for (let visible = lowest(cursors); visible !== undefined; visible = lowest(cursors)) {
    let newest = visible
    let isSplit = false
    for (const cursor of cursors) {
      for (let next = head(cursor); next?.key === visible.key; next = head(cursor)) {
        // A number that the engine never issued is corrupt.
        if (next.sequence > newest.sequence && next.sequence <= lastSequence) newest = next
        isSplit ||= next.table !== visible.table && next.table.level === visible.table.level && next.table.level !== 0
        if (++cursor.position === cursor.page.length) await turnPage(cursor)
      }
    }
    if ((isSplit || newest !== visible) && newest.sequence <= lastSequence) yield newest
  }
}

/** In the order in which a get searches them. */
function runsOf(tables: readonly LiveTable[]): LiveTable[][] {
  const levels: LiveTable[][] = []
  for (const table of tables) {
    const level = table.level ?? 0
    levels[level] ??= []
    levels[level].push(table)
  }
  const [first = [], ...deeper] = levels
  const byKeys = (a: LiveTable, b: LiveTable): number =>
    Buffer.compare(a.firstKey, b.firstKey) || Buffer.compare(a.lastKey, b.lastKey)
  return [
    ...first.sort((a, b) => b.number - a.number).map((table) => [table]),
    ...deeper.map((run = []) => run.sort(byKeys)),
  ]
}

function head({ page, position }: Cursor): KeyVersion | undefined {
  return page[position]
}

/** Among equal keys, the first cursor wins. */
function lowest(cursors: readonly Cursor[]): KeyVersion | undefined {
  let found: KeyVersion | undefined
  for (const cursor of cursors) {
    const next = head(cursor)
    if (next !== undefined && (found === undefined || next.key < found.key)) found = next
  }
  return found
}

async function turnPage(cursor: Cursor): Promise<void> {
  cursor.page = (await cursor.pages.next()).value ?? []
  cursor.position = 0
}

/** Yields non-empty pages. */
async function* pagesOf(directory: string, run: readonly LiveTable[]): AsyncGenerator<KeyVersion[], undefined> {
  for (const table of run) {
    let index: TableIndex | undefined
    let unread: IndexEntry[] = []
    const select = (all: TableIndex): IndexEntry[] => {
      if (index === undefined) unread = all.entries()
      index = all
      return unread.splice(0, PAGE_BLOCKS)
    }
    do {
      const page: KeyVersion[] = []
      const visit = (block: Buffer): boolean => addVersions(block, table, page)
      const options = { index, select, visit, skipsFilter: true, stepBytes: URGENT_STEP_BYTES }
      const defects = await checkTable(path.join(directory, nameOf(table)), table, options)
      if (defects?.length !== 0) throw new DataStoreError('DAMAGED', `the file ${nameOf(table)} is corrupt`)
      if (page.length > 0) yield page
    } while (unread.length > 0)
  }
}

function addVersions(block: Buffer, table: LiveTable, page: KeyVersion[]): boolean {
  return visitEntries(block, (key, keyBytes, value) => {
    const end = keyBytes - INTERNAL_BYTES
    if (end < 0) return
    const sequence = key.readUInt32LE(end + 1) + 2 ** 32 * key.readUIntLE(end + 5, 3)
    page.push({ key: key.toString('latin1', 0, end), sequence, value: key[end] === DELETION ? null : value, table })
  })
}
