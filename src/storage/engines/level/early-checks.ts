/**
 * Verifies the inputs of compactions in advance if the disk is nearly full. A merge of level 0 starts a series of compactions
 * that rewrites most of level 2. LevelDB waits for no check, and would run out of space while the links of its inputs await
 * one. A sound table therefore loses its link. Before the check expires, it is repeated if the engine is busy and still
 * lacks room. Otherwise the table regains its link.
 */
import type { Clock, Timer } from '../../../base/index.ts'
import { diskSpaceOf } from '../../disk/disk-space.ts'
import { SerialQueues } from '../serial-queues.ts'
import { LEVEL_0_TABLES_MAX } from './compaction-space.ts'
import type { LiveTable } from './manifest.ts'
import { checkTable, URGENT_STEP_BYTES } from './table-check.ts'
import type { TableSet } from './table-set.ts'

/** With more free space than this multiple of the inputs, their links do not matter. */
const AMPLE_RATIO = 4
/** Each step of a check needs a turn of the event loop, however busy that is. */
const CONCURRENT_CHECKS = 32
/** The rest of the time for which a check is trusted is left for the next. */
const RENEWAL_SHARE = 0.8
/** How long a measurement of the disk is reused, unless the tables change. */
const MEASUREMENT_MS = 1_000

export class EarlyChecks {
  /** For all checks that must keep up with the compactions. */
  readonly queues = new SerialQueues(CONCURRENT_CHECKS)
  readonly #tables: TableSet
  readonly #clock: Clock
  readonly #trustMs: number
  readonly #onDefect: (table: LiveTable) => void
  /** The timers of the tables without a link, by table number. */
  readonly #unlinked = new Map<number, Timer>()
  readonly #running = new Set<Promise<void>>()
  #merge: Promise<void> | undefined
  /** The input of the last merge that was due. */
  #mergeBytes = 0
  /** Whether the disk was nearly full when last measured. */
  #lacksRoom = false
  #measuredMs = Number.NEGATIVE_INFINITY
  #busyMs = Number.NEGATIVE_INFINITY
  #isClosed = false

  constructor(tables: TableSet, clock: Clock, trustMs: number, onDefect: (table: LiveTable) => void) {
    this.#tables = tables
    this.#clock = clock
    this.#trustMs = trustMs
    this.#onDefect = onDefect
  }

  /** Call it at each edit of the MANIFEST. */
  onTablesChanged(): void {
    this.#measuredMs = Number.NEGATIVE_INFINITY
    void this.expectMerge(0)
  }

  /** Checks levels 0 to 2 if level 0 is due for its merge with `arriving` more tables. Never rejects. */
  expectMerge(arriving: number): Promise<void> | undefined {
    const tables = this.#tables
    this.#busyMs = this.#clock.nowMs()
    if (this.#isClosed || tables.inLevel(0).length + arriving < LEVEL_0_TABLES_MAX) return undefined
    this.#merge ??= this.#track(async () => {
      const merged = [...tables.inLevel(0), ...tables.inLevel(1)]
      this.#mergeBytes = bytesOf(merged)
      const inputs = (await this.#lacksRoomToMerge()) ? [...merged, ...tables.inLevel(2)] : []
      await this.#check(inputs.filter(({ number }) => !this.#unlinked.has(number)))
      this.#merge = undefined
    })
    return this.#merge
  }

  /** Never rejects. */
  expect(inputs: readonly LiveTable[]): Promise<void> {
    return this.#track(async () => {
      if (inputs.length > 0 && (await this.#lacksRoomFor(bytesOf(inputs)))) await this.#check(inputs)
    })
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all(this.#running)
    for (const timer of this.#unlinked.values()) timer.cancel()
  }

  #track(start: () => Promise<void>): Promise<void> {
    const run: Promise<void> = start().finally(() => this.#running.delete(run))
    this.#running.add(run)
    return run
  }

  async #lacksRoomToMerge(): Promise<boolean> {
    if (this.#clock.nowMs() - this.#measuredMs < MEASUREMENT_MS) return this.#lacksRoom
    this.#lacksRoom = await this.#lacksRoomFor(this.#mergeBytes)
    this.#measuredMs = this.#clock.nowMs()
    return this.#lacksRoom
  }

  async #lacksRoomFor(inputBytes: number): Promise<boolean> {
    const disk = await diskSpaceOf(this.#tables.directory)
    return disk !== undefined && disk.availableBytes < AMPLE_RATIO * inputBytes
  }

  async #check(inputs: readonly LiveTable[]): Promise<void> {
    await Promise.all(inputs.map((table) => this.queues.run(() => this.#checkTable(table))))
  }

  /** A table that is corrupt or cannot be read keeps its link, or regains it. */
  async #checkTable(table: LiveTable): Promise<void> {
    if (this.#isClosed) return
    const options = { skipsFilter: true, stepBytes: URGENT_STEP_BYTES }
    const defects = await checkTable(this.#tables.fileOf(table), table, options).catch(() => undefined)
    this.#unlinked.get(table.number)?.cancel()
    if (defects?.length && this.#tables.live.has(table.number)) this.#onDefect(table)
    if (defects?.length !== 0) return this.#relink(table)
    const timer = this.#clock.after(RENEWAL_SHARE * this.#trustMs, () => this.#track(() => this.#renew(table)))
    this.#unlinked.set(table.number, timer)
    await this.#tables.links.remove([table])
  }

  async #renew(table: LiveTable): Promise<void> {
    const isBusy = this.#clock.nowMs() - this.#busyMs < this.#trustMs
    const timer = this.#unlinked.get(table.number)
    if (isBusy && this.#lacksRoom && (await this.#lacksRoomToMerge())) await this.#check([table])
    // A check that has ended meanwhile may still be removing the link, and has its own timer.
    else if (this.#unlinked.get(table.number) === timer) this.#relink(table)
  }

  /** Does not wait, because the table set links nothing while the engine opens. */
  #relink(table: LiveTable): void {
    if (this.#unlinked.delete(table.number)) void this.#tables.relink(table)
  }
}

function bytesOf(tables: readonly LiveTable[]): number {
  return tables.reduce((sum, { bytes }) => sum + bytes, 0)
}
