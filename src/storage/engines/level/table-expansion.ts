/**
 * Bounds how much compressed tables grow when compactions rewrite them without compression. Each block states its
 * uncompressed length, so a table is read once and nothing is estimated. An unread table counts with Snappy's best ratio.
 */
import { promises as fs } from 'node:fs'
import path from 'node:path'
import type { Expansion, MeasureExpansion } from '../../space/space-policy.ts'
import { contentBytesOf, EXPANSION_MAX } from './block.ts'
import { type LiveTable, nameOf } from './manifest.ts'
import { checkTable } from './table-check.ts'
import type { IndexEntry, TableIndex } from './table-index.ts'

export class TableExpansion {
  readonly #directory: string
  /** The tables of the first call, with their ratios once they are read. Later tables are not compressed. */
  #ratios: Map<number, number | undefined> | undefined

  constructor(directory: string) {
    this.#directory = directory
  }

  /** See `MeasureExpansion`. */
  async measure(tables: readonly LiveTable[], isWorthReading: Parameters<MeasureExpansion>[0]): Promise<Expansion> {
    // The list is also empty if the MANIFEST could not be read.
    if (tables.length === 0) return expansionOf([])
    this.#ratios ??= new Map(tables.map(({ number }) => [number, undefined]))
    const ratios = this.#ratios
    const older = tables.filter(({ number }) => ratios.has(number))
    for (const table of older) {
      if (ratios.get(table.number) !== undefined || !isWorthReading(EXPANSION_MAX)) continue
      // A failed read is repeated in the next call. The scrubber reports corruption.
      ratios.set(table.number, await this.#readRatio(table).catch(() => undefined))
    }
    return expansionOf(older.map(({ number, bytes }) => ({ bytes, ratio: ratios.get(number) ?? EXPANSION_MAX })))
  }

  async #readRatio(table: LiveTable): Promise<number> {
    const file = path.join(this.#directory, nameOf(table))
    let blocks: readonly IndexEntry[] = []
    const select = (index: TableIndex): IndexEntry[] => {
      blocks = index.entries()
      return []
    }
    const defects = await checkTable(file, table, { select, skipsFilter: true })
    // A compaction has already expanded it.
    if (defects === undefined) return 1
    if (defects.length > 0) return EXPANSION_MAX
    const bytes = await fs.readFile(file)
    return 1 + blocks.reduce((sum, { handle }) => sum + contentBytesOf(bytes, handle) - handle.bytes, 0) / table.bytes
  }
}

/** Takes the bytes from the tables that compress best. */
export function expansionOf(tables: readonly { readonly bytes: number; readonly ratio: number }[]): Expansion {
  const sorted = [...tables].sort((one, other) => other.ratio - one.ratio)
  return (bytes) => {
    let [rest, result] = [bytes, 0]
    for (const table of sorted) {
      const taken = Math.min(rest, table.bytes)
      result += taken * table.ratio
      rest -= taken
    }
    return result + rest
  }
}
