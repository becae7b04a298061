/**
 * The LevelDB scrubber. It verifies tables in the background, unchecked ones first, and contains the corruption that it or
 * `ReadVerifier` finds. It reads the files directly, because the engine reports unreadable keys as absent. Once all
 * affected replicas have stopped, corrupt blocks are replaced with empty ones, and the replicas are rebuilt from peers.
 *
 * Blocks with the data store's own records cannot be excised, because older versions could resurface. An engine with
 * such corruption is not opened again.
 */
import { promises as fs } from 'node:fs'
import { alignedDelayMs, type Clock } from '../../../base/index.ts'
import { DataStoreError, type KeyRange, type ScrubStats } from '../../data-store.ts'
import type { CorruptionRecord } from '../../integrity/corruption-record.ts'
import type { Scrubber, ScrubberHooks } from '../../integrity/scrubber.ts'
import { SCRUB_INTERVAL_MS } from '../../integrity/scrubber.ts'
import type { EngineRange } from '../../kv-store.ts'
import { rangesOf, userPart } from '../../layout.ts'
import { engineError } from '../engine-error.ts'
import { exciseBlocks } from './block-excision.ts'
import { type LiveTable, type Manifest, nameOf } from './manifest.ts'
import { type ReadCheck, ReadVerifier } from './read-verifier.ts'
import { RecordCheck } from './record-check.ts'
import { checkAtStartup } from './startup-check.ts'
import { checkTable, type Defect, type Pace, URGENT_STEP_BYTES } from './table-check.ts'
import { COMPACTED, describe, limited, overlaps, searchOrder, whole } from './table-findings.ts'

export interface TableScrubberOptions {
  /** The engine's own directory. */
  readonly directory: string
  readonly corruption: CorruptionRecord
  readonly clock: Clock
  readonly startupCheckBytes: number
}

/** The relative cost of a table's first check, which also verifies its records. */
const RECORDS_WEIGHT = 4
/**
 * Timer lateness indicates load, and extends the next pause by this multiple. A pause at most doubles, because a busy store
 * would otherwise never complete a pass.
 */
const LATENESS_FACTOR = 16
/** Normal timer lateness. */
const TIMER_MS = 1
const LATENESS_NEWEST = 1 / 4
/** The polling interval when no table is due. */
const IDLE_MS = 1_000

export class TableScrubber implements Scrubber {
  readonly #options: TableScrubberOptions
  readonly #work = new Set<Promise<unknown>>()
  readonly #schedule: ScrubSchedule
  /** Ranges in which a read found corruption, and their tables. */
  #examined: EngineRange[] = []
  readonly #urgent = new Set<number>()
  #verifier: ReadVerifier
  /** The tables that the schedule has yet to add or forget. */
  readonly #changed = new Set<number>()
  #hooks: ScrubberHooks | undefined
  /** The reports of corrupt inputs that wait for `start`. */
  readonly #unreported: ((hooks: ScrubberHooks) => void)[] = []
  #wake: (() => void) | undefined
  #stopped = false
  #bytesPerSecond = 0
  #lateMs = 0
  #bytes = 0
  #findings = 0
  #excisions = 0
  /** For each table that `findCorruption` has repaired, the value of `excisions` afterwards. */
  readonly #repairedAt = new Map<number, number>()

  constructor(options: TableScrubberOptions) {
    this.#options = options
    this.#verifier = this.#createVerifier()
    this.#schedule = new ScrubSchedule(Math.floor(options.clock.wallMs()))
  }

  /** Replaced by `prepare`. The engine that is opened with it closes it. */
  get verifier(): ReadVerifier {
    return this.#verifier
  }

  get #tables(): ReadonlyMap<number, LiveTable> {
    return this.#verifier.tables.live
  }

  get stats(): ScrubStats {
    let unseen = 0
    for (const number of this.#tables.keys()) if (!this.#schedule.isChecked(number)) unseen++
    return { bytes: this.#bytes, findings: this.#findings, unseen, tables: this.#tables.size }
  }

  /** How often blocks have been excised since the start. */
  get excisions(): number {
    return this.#excisions
  }

  /** Returns the previous list if the MANIFEST is unreadable, which scrubbing reports. */
  async listTables(): Promise<LiveTable[]> {
    return [...(await this.#readTables().catch(() => this.#tables)).values()]
  }

  async prepare(): Promise<void> {
    this.#unreported.length = 0
    this.#verifier = this.#createVerifier()
    const { links } = this.#verifier.tables
    if (!(await hasEngine(this.#options.directory))) return await links.clear()
    const onFindings = (count: number): void => {
      this.#findings += count
    }
    await checkAtStartup({ ...this.#options, links, pace: (bytes) => this.#pace(bytes, 0), onFindings })
  }

  #createVerifier(): ReadVerifier {
    const suspect = ({ number }: LiveTable): void => {
      this.#urgent.add(number)
      this.#wake?.()
    }
    return new ReadVerifier(this.#options.directory, this.#options.clock, {
      changed: (numbers, manifest) => this.#onChanged(numbers, manifest),
      truncated: suspect,
      suspect,
      corruptInput: async (table, defects, range) => {
        const hooks = this.#hooks ?? (await new Promise<ScrubberHooks>((resolve) => this.#unreported.push(resolve)))
        // The state records may now be outdated. The link makes the next start set the engine aside.
        const isOwn = defects.some((defect) => describe(table, defect).isOwn)
        await this.#containCompacted(table, range, isOwn, hooks)
        return !isOwn
      },
    })
  }

  beginRead(): ReadCheck {
    return this.#verifier.begin()
  }

  start(hooks: ScrubberHooks): void {
    this.#hooks = hooks
    for (const report of this.#unreported.splice(0)) report(hooks)
    const walk = this.#walk(hooks).catch((error: unknown) => {
      if (!isDamage(error)) throw error
      // The running engine does not need the MANIFEST, but the next open does.
      this.#findings++
      hooks.found(withLostEngine(error.message))
    })
    this.#track(walk)
  }

  setRate(bytesPerSecond: number): void {
    this.#bytesPerSecond = bytesPerSecond
    this.#wake?.()
  }

  examine(range: KeyRange): void {
    this.#examined.push(...rangesOf(range))
    this.#wake?.()
  }

  async stop(): Promise<void> {
    this.#stopped = true
    this.#wake?.()
    await Promise.all(this.#work)
  }

  /**
   * Searches at full speed for a corrupt table, while writes wait. Its loss is recorded outside the engine, which cannot
   * flush. Returns the step that excises its blocks, or undefined if there is no such table or it cannot be repaired.
   */
  async findCorruption(suspects: readonly EngineRange[]): Promise<(() => Promise<void>) | undefined> {
    const hooks = this.#hooks
    if (hooks === undefined) return undefined
    const reading = { pace: (bytes: number) => this.#pace(bytes, 0), stepBytes: URGENT_STEP_BYTES }
    for (const table of searchOrder((await this.#readTables()).values(), suspects)) {
      const defects = limited((await checkTable(this.#fileOf(table), table, reading)) ?? [])
      if (defects.length === 0) continue
      const findings = defects.map((defect) => describe(table, defect))
      // A disk that drops the excision must not cause an endless loop.
      if (findings.some(({ isOwn }) => isOwn) || this.#repairedAt.has(table.number)) return undefined
      for (const { reason, keys, loss } of findings) {
        this.#findings++
        hooks.found(reason)
        this.#track(this.#verifier.fence(keys, loss === undefined ? Promise.resolve() : hooks.record(loss)))
      }
      return async () => {
        await this.#excise(table, defects, hooks)
        this.#repairedAt.set(table.number, this.#excisions)
      }
    }
    return undefined
  }

  async #readTables(): Promise<ReadonlyMap<number, LiveTable>> {
    await this.#verifier.tables.refresh()
    return this.#tables
  }

  /** A split key is repaired at once, before its next compaction. */
  #onChanged(numbers: ReadonlySet<number>, manifest: Manifest): void {
    for (const number of numbers) this.#changed.add(number)
    if (this.#hooks === undefined || this.#stopped) return
    const splitKeys = manifest.takeSplitKeys()
    if (splitKeys.length > 0) this.#track(this.#hooks.repairSplitKeys(splitKeys))
  }

  async #walk(hooks: ScrubberHooks): Promise<void> {
    while (!this.#stopped) {
      await this.#scrubNext(hooks).catch((error: unknown) => {
        if (!(error instanceof DataStoreError) || error.code === 'DAMAGED' || this.#stopped) throw error
        // A transient error, such as too many open files. The table stays due.
        return this.#sleep(IDLE_MS)
      })
    }
  }

  async #scrubNext(hooks: ScrubberHooks): Promise<void> {
    const tables = await this.#readTables()
    // Only the tables that have changed, because a large store has a hundred thousand.
    this.#schedule.update(tables, this.#options.clock.nowMs(), this.#changed)
    this.#changed.clear()
    for (const number of this.#urgent) if (!tables.has(number)) this.#urgent.delete(number)
    this.#markExamined()
    const table = this.#due(hooks)
    if (table === undefined) await this.#sleep(alignedDelayMs(this.#options.clock, IDLE_MS))
    else await this.#scrubTable(table, hooks)
  }

  #markExamined(): void {
    if (this.#examined.length === 0) return
    for (const table of this.#tables.values()) if (overlaps(table, this.#examined)) this.#urgent.add(table.number)
    this.#examined = []
  }

  /** Urgent tables come first. */
  #due(hooks: ScrubberHooks): LiveTable | undefined {
    for (const urgent of this.#urgent) return this.#tables.get(urgent)
    if (this.#bytesPerSecond === 0) return undefined
    if (this.#schedule.finishFirstPass()) hooks.finished()
    const number = this.#schedule.next(this.#options.clock.nowMs())
    return number === undefined ? undefined : this.#tables.get(number)
  }

  async #scrubTable(table: LiveTable, hooks: ScrubberHooks): Promise<void> {
    const isUrgent = this.#urgent.has(table.number)
    const records =
      isUrgent || !this.#schedule.isChecked(table.number) ? new RecordCheck(hooks.allowsUnchecksummed) : undefined
    const weight = records === undefined ? 1 : RECORDS_WEIGHT
    const pace: Pace = (bytes) => this.#pace(bytes, isUrgent ? 0 : weight)
    const startedAt = this.#excisions
    const isRepaired = (): boolean => (this.#repairedAt.get(table.number) ?? 0) > startedAt
    const defects = await checkTable(this.#fileOf(table), table, { pace, visit: records?.visit })
    // The findings may be outdated. The table stays due.
    if (isRepaired()) return
    // The engine deletes an obsolete table after recording that in the MANIFEST.
    if (defects?.length !== 0 && !(await this.#readTables()).has(table.number)) {
      if (defects !== undefined) this.#foundCompacted(table, hooks)
      return
    }
    // A read may have used an index from before an excision.
    if (isUrgent) this.#verifier.forget(table)
    this.#schedule.recordCheck(table.number, this.#options.clock.nowMs())
    this.#urgent.delete(table.number)
    this.#found(table, limited(defects ?? [whole('is missing')]), hooks, isRepaired)
    for (const keys of records?.suspects ?? []) await this.#suspect(keys, table, hooks)
  }

  /** The verifier finds it too, unless the table has no link. */
  #foundCompacted(table: LiveTable, hooks: ScrubberHooks): void {
    const { keys } = describe(table, COMPACTED)
    this.#track(this.#verifier.fence(keys, this.#containCompacted(table, keys, false, hooks)))
  }

  async #containCompacted(table: LiveTable, keys: EngineRange, isOwn: boolean, hooks: ScrubberHooks): Promise<void> {
    if (this.#stopped) throw new DataStoreError('CLOSED', 'the data store is closing')
    const { reason } = describe(table, COMPACTED)
    const range = userPart(keys)
    this.#findings++
    hooks.found(isOwn ? withLostEngine(reason) : reason)
    if (range === undefined) return
    const settled = hooks.settle({ range, reason })
    this.#track(settled)
    await settled
  }

  /** Confirms a corrupt record in a valid block. There is no block to excise. */
  async #suspect(keys: EngineRange, table: LiveTable, hooks: ScrubberHooks): Promise<void> {
    if (userPart(keys) === undefined || !(await hooks.isDamaged(keys))) return
    const reason = `a record in the file ${nameOf(table)} fails its checksum`
    this.#findings++
    hooks.found(reason)
    this.#track(hooks.settleRecord(keys.start, reason))
  }

  #found(table: LiveTable, defects: readonly Defect[], hooks: ScrubberHooks, isRepaired: () => boolean): void {
    for (const defect of defects) {
      const { isOwn, reason, keys, loss } = describe(table, defect)
      this.#findings++
      hooks.found(isOwn ? withLostEngine(reason) : reason)
      const settled = loss === undefined ? Promise.resolve() : hooks.settle(loss)
      const repaired = isOwn
        ? settled
        : settled.then(() => (isRepaired() ? undefined : this.#excise(table, [defect], hooks)))
      this.#track(this.#verifier.fence(keys, repaired))
    }
  }

  async #excise(table: LiveTable, defects: readonly Defect[], hooks: ScrubberHooks): Promise<void> {
    if (this.#stopped) throw new DataStoreError('CLOSED', 'the data store is closing')
    if ((await this.#readTables()).has(table.number)) await exciseBlocks(this.#fileOf(table), table, defects)
    else this.#foundCompacted(table, hooks)
    this.#verifier.forget(table)
    this.#excisions++
  }

  async #pace(bytes: number, weight: number): Promise<void> {
    this.#bytes += bytes
    const { clock } = this.#options
    // Do not pause while urgent work is waiting.
    if (weight > 0 && this.#urgent.size === 0 && this.#examined.length === 0) {
      const idlePauseMs = (1000 * weight * bytes) / Math.max(1, this.#bytesPerSecond)
      const pauseMs = idlePauseMs + Math.min(idlePauseMs, LATENESS_FACTOR * this.#lateMs)
      const dueMs = clock.nowMs() + pauseMs + TIMER_MS
      await this.#sleep(pauseMs)
      this.#lateMs += (Math.max(0, clock.nowMs() - dueMs) - this.#lateMs) * LATENESS_NEWEST
    }
    if (this.#stopped) throw new DataStoreError('CLOSED', 'the data store is closing')
  }

  async #sleep(delayMs: number): Promise<void> {
    if (this.#stopped) return
    await new Promise<void>((resolve) => {
      const timer = this.#options.clock.after(delayMs, resolve)
      this.#wake = () => {
        timer.cancel()
        resolve()
      }
    })
    this.#wake = undefined
  }

  /** `stop` waits for it. */
  #track(work: Promise<unknown>): void {
    const tracked = work
      .catch((error: unknown) => {
        // The store is closing, or the disk has failed, which the next write detects. Other errors are bugs.
        if (!(error instanceof DataStoreError)) throw error
      })
      .finally(() => this.#work.delete(tracked))
    this.#work.add(tracked)
  }

  #fileOf(table: LiveTable): string {
    return this.#verifier.tables.fileOf(table)
  }
}

/** Whether the directory has a database. A crash during its creation leaves none. */
export async function hasEngine(directory: string): Promise<boolean> {
  const names = await fs.readdir(directory).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return []
    throw engineError(error, 'list the files of the engine')
  })
  return names.some((name) => name === 'CURRENT' || /^[0-9]+\.(ldb|log)$/.test(name))
}

function withLostEngine(reason: string): string {
  return `${reason}: the data engine will not open again, and what is here will have to come from other stores`
}

function isDamage(error: unknown): error is DataStoreError {
  return error instanceof DataStoreError && error.code === 'DAMAGED'
}

/**
 * After the first pass, a new table is checked only at this age. Under heavy writes, most are compacted within seconds.
 */
const TABLE_AGE_MS_MIN = 10 * 60_000

/**
 * Decides which LevelDB table the background scrubber checks next.
 *
 * Tables are identified by their numbers.
 */
export class ScrubSchedule {
  /** When each unchecked table was first listed, in the order of their turns. */
  readonly #listedMs = new Map<number, number>()
  /** When each other table was last checked, oldest first. */
  readonly #checkedMs = new Map<number, number>()
  #turn: number
  #isAtStart = true
  #isFirstPass = true

  /** `turn` should vary between starts, so that frequent restarts do not starve any table. */
  constructor(turn: number) {
    this.#turn = turn
  }

  isChecked(table: number): boolean {
    return this.#checkedMs.has(table)
  }

  /** Of the `changed` tables, adds the new ones and forgets those that the engine has deleted. */
  update(live: ReadonlyMap<number, unknown>, nowMs: number, changed: Iterable<number>): void {
    for (const table of changed) {
      if (!live.has(table)) for (const known of [this.#listedMs, this.#checkedMs]) known.delete(table)
      else if (!this.#checkedMs.has(table) && !this.#listedMs.has(table)) this.#listedMs.set(table, nowMs)
    }
  }

  recordCheck(table: number, nowMs: number): void {
    this.#listedMs.delete(table)
    this.#checkedMs.delete(table)
    this.#checkedMs.set(table, nowMs)
  }

  /** Returns true once, when no table is unchecked for the first time. */
  finishFirstPass(): boolean {
    if (!this.#isFirstPass || this.#listedMs.size > 0) return false
    this.#isFirstPass = false
    return true
  }

  /**
   * Returns an unchecked table, or the least recently checked one if it is due. If there are both, they take turns,
   * because compactions can create tables faster than they are checked.
   */
  next(nowMs: number): number | undefined {
    const turn = this.#turn++
    const [oldest] = this.#checkedMs
    const due = oldest !== undefined && nowMs - oldest[1] >= SCRUB_INTERVAL_MS ? oldest[0] : undefined
    if (due !== undefined && turn % 2 === 0) return due
    if (this.#isAtStart)
      for (const table of [...this.#listedMs.keys()].slice(0, turn % this.#listedMs.size)) this.#requeue(table)
    this.#isAtStart = false
    for (const [table, listedMs] of this.#listedMs) {
      if (!this.#isFirstPass && nowMs - listedMs < TABLE_AGE_MS_MIN) continue
      // If its check fails, the other tables come first.
      this.#requeue(table)
      return table
    }
    return due
  }

  #requeue(table: number): void {
    const listedMs = this.#listedMs.get(table) as number
    this.#listedMs.delete(table)
    this.#listedMs.set(table, listedMs)
  }
}
