/**
 * Verifies the inputs of a compaction in advance if the disk is nearly full. LevelDB starts its next compaction as soon as it
 * has deleted them, and would run out of space while their links await a check. A sound table therefore loses its link for
 * as long as the check is trusted, and regains it if it is still live then.
 */
import type { Clock, Timer } from '../../../base/index.ts'
import { diskSpaceOf } from '../../disk/disk-space.ts'
import { LEVEL_0_TABLES_MAX } from './compaction-space.ts'
import type { LiveTable } from './manifest.ts'
import { checkTable, URGENT_STEP_BYTES } from './table-check.ts'
import type { TableSet } from './table-set.ts'

/** With more free space than this multiple of the inputs, their links do not matter. */
const AMPLE_RATIO = 4

export class EarlyChecks {
  readonly #tables: TableSet
  readonly #clock: Clock
  readonly #trustMs: number
  /** The timers that restore the links, by table number. */
  readonly #unlinked = new Map<number, Timer>()
  readonly #running = new Set<Promise<void>>()
  #isClosed = false

  constructor(tables: TableSet, clock: Clock, trustMs: number) {
    this.#tables = tables
    this.#clock = clock
    this.#trustMs = trustMs
  }

  /** Checks levels 0 and 1 if their merge is due or running. */
  expectMerge(): void {
    if (this.#running.size === 0 && !this.#isClosed) void this.expect(this.#tables.topLevels(LEVEL_0_TABLES_MAX))
  }

  /** Never rejects. A table that is corrupt or cannot be read keeps its link. */
  expect(inputs: readonly LiveTable[]): Promise<void> {
    const run: Promise<void> = this.#check(inputs).finally(() => this.#running.delete(run))
    this.#running.add(run)
    return run
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all(this.#running)
    for (const timer of this.#unlinked.values()) timer.cancel()
  }

  async #check(inputs: readonly LiveTable[]): Promise<void> {
    const disk = inputs.length === 0 ? undefined : await diskSpaceOf(this.#tables.directory)
    if (disk === undefined || disk.availableBytes >= AMPLE_RATIO * inputs.reduce((sum, { bytes }) => sum + bytes, 0))
      return
    for (const table of inputs) {
      if (this.#isClosed) return
      const options = { skipsFilter: true, stepBytes: URGENT_STEP_BYTES }
      const defects = await checkTable(this.#tables.fileOf(table), table, options).catch(() => undefined)
      if (defects?.length === 0) await this.#unlink(table)
    }
  }

  async #unlink(table: LiveTable): Promise<void> {
    const restore = (): void => {
      this.#unlinked.delete(table.number)
      void this.#tables.relink(table).then(() => this.expectMerge())
    }
    this.#unlinked.get(table.number)?.cancel()
    this.#unlinked.set(table.number, this.#clock.after(this.#trustMs, restore))
    await this.#tables.links.remove([table])
  }
}
