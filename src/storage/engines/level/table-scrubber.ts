/**
 * The LevelDB scrubber. Before the engine opens, it checks that all tables exist with the right size; otherwise LevelDB
 * could start empty or crash. It then verifies tables in the background, unchecked ones first. It reads the files
 * directly, because the engine reports unreadable keys as absent. Once all affected replicas have stopped, corrupt
 * blocks are replaced with empty ones, and the replicas are rebuilt from peers.
 *
 * Blocks with the data store's own records cannot be excised, because older versions could resurface. An engine with
 * such corruption is not opened again.
 */
import { type FSWatcher, promises as fs, statSync, truncateSync, watch } from 'node:fs'
import path from 'node:path'
import { alignedDelayMs, type Clock } from '../../../base/index.ts'
import { DataStoreError, type KeyRange, type ScrubStats } from '../../data-store.ts'
import type { DamageNotes } from '../../integrity/damage-notes.ts'
import { type Loss, SCRUB_AGAIN_MS, type Scrubber, type ScrubberHooks } from '../../integrity/scrubber.ts'
import type { EngineRange } from '../../kv-store.ts'
import { DATA_RANGE, hasOwnKeys, rangesOf, userPart } from '../../layout.ts'
import { engineError } from '../engine-error.ts'
import { exciseBlocks } from './block-excision.ts'
import { type LiveTable, Manifest } from './manifest.ts'
import { RecordCheck } from './record-check.ts'
import { rangeBetween } from './stored-keys.ts'
import { checkTable, type Flaw, type Pace } from './table-check.ts'

export interface TableScrubberOptions {
  /** The engine's own directory. */
  readonly directory: string
  readonly notes: DamageNotes
  readonly clock: Clock
}

/** The relative cost of a table's first check, which also verifies its records. */
const RECORDS_WEIGHT = 4
/** Timer lateness indicates load. The next pause is extended by this multiple of it. */
const LATENESS_FACTOR = 16
/** Normal timer lateness. */
const TIMER_MS = 1
const LATENESS_NEWEST = 1 / 4
/** The polling interval when no table is due. */
const IDLE_MS = 1_000
/**
 * After the first pass, a new table is checked only at this age. Under heavy writes, most are compacted within seconds.
 */
const YOUNG_MS = 10 * 60_000
/** A table with more flaws is discarded entirely. */
const FLAWS_MAX = 32
const FIRST_USER_KEY = Buffer.from(DATA_RANGE.start)

export class TableScrubber implements Scrubber {
  readonly #options: TableScrubberOptions
  readonly #work = new Set<Promise<unknown>>()
  /** When each table was first listed and last checked. */
  readonly #met = new Map<number, number>()
  readonly #seen = new Map<number, number>()
  /** Ranges in which a read found corruption, and their tables. */
  #examined: EngineRange[] = []
  readonly #urgent = new Set<number>()
  #manifest: Manifest | undefined
  #tables: ReadonlyMap<number, LiveTable> = new Map()
  #reading: Promise<unknown> = Promise.resolve()
  #watcher: FSWatcher | undefined
  #wake: (() => void) | undefined
  #stopped = false
  #bytesPerSecond = 0
  #lateMs = 0
  #hasFinished = false
  #bytes = 0
  #findings = 0

  constructor(options: TableScrubberOptions) {
    this.#options = options
  }

  get stats(): ScrubStats {
    let unseen = 0
    for (const number of this.#tables.keys()) if (!this.#seen.has(number)) unseen++
    return { bytes: this.#bytes, findings: this.#findings, unseen, tables: this.#tables.size }
  }

  async prepare(): Promise<void> {
    this.#forgetTables()
    if (await hasEngine(this.#options.directory)) await this.#mendBeforeOpening()
    // Opening writes a new MANIFEST.
    this.#forgetTables()
  }

  start(hooks: ScrubberHooks): void {
    this.#watch()
    const walk = this.#walk(hooks).catch((error: unknown) => {
      if (!isDamage(error)) throw error
      // The running engine does not need the MANIFEST, but the next open does.
      this.#findings++
      hooks.found(
        `${error.message}: the data engine will not open again, and what is here will have to come from other stores`,
      )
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
    this.#watcher?.close()
    this.#wake?.()
    await Promise.all(this.#work)
  }

  #forgetTables(): void {
    this.#manifest = undefined
    this.#tables = new Map()
  }

  async #mendBeforeOpening(): Promise<void> {
    const { notes } = this.#options
    for (const table of (await this.#readTables()).values()) {
      const flaws = await this.#lookBeforeOpening(table, notes.isDistrusted)
      if (flaws.length === 0) continue
      const losses = flaws.map((flaw) => describe(table, flaw))
      for (const { isOwn, reason } of losses) if (isOwn) throw new DataStoreError('DAMAGED', reason)
      notes.add(losses.flatMap(({ loss }) => (loss === undefined ? [] : [loss])))
      await exciseBlocks(this.#fileOf(table), table, flaws)
      this.#findings += flaws.length
    }
    notes.distrust(false)
  }

  /** Checks only the data needed to open the engine, unless corruption has been reported. */
  async #lookBeforeOpening(table: LiveTable, isThorough: boolean): Promise<readonly Flaw[]> {
    const file = this.#fileOf(table)
    const size = await fs.stat(file).then(
      (stats) => stats.size,
      () => undefined,
    )
    if (size !== table.bytes) return [whole(size === undefined ? 'is missing' : wrongSize(size, table))]
    const hasOwn = hasOwnKeys(rangeBetween(table.firstKey, table.lastKey))
    if (!isThorough && !hasOwn) return []
    const records = new RecordCheck(true)
    const pace: Pace = async (bytes) => {
      this.#bytes += bytes
    }
    const before = isThorough ? undefined : FIRST_USER_KEY
    const flaws = await checkTable(file, table, { pace, visit: records.visit, before })
    const suspect = records.suspects.find(hasOwnKeys)
    // Compaction may have re-sorted a corrupt key, so the lost record could belong to any group.
    if (suspect !== undefined)
      throw new DataStoreError('DAMAGED', `a record of the data store in ${nameOf(table)} fails its checksum`)
    return limited(flaws ?? [whole('is missing')])
  }

  /** Serialises the incremental reads of the MANIFEST. */
  async #readTables(): Promise<ReadonlyMap<number, LiveTable>> {
    const reading = this.#reading.then(async () => {
      this.#manifest ??= await Manifest.find(this.#options.directory)
      this.#tables = await this.#manifest.readOn()
    })
    this.#reading = reading.catch(() => {})
    await reading
    return this.#tables
  }

  async #walk(hooks: ScrubberHooks): Promise<void> {
    // Start at a varying table, so that frequent restarts do not starve any.
    let turn = Math.floor(this.#options.clock.wallMs())
    while (!this.#stopped) {
      const tables = [...(await this.#readTables()).values()]
      this.#sort(tables)
      const table = this.#due(tables, turn++, hooks)
      if (table === undefined) {
        await this.#rest(alignedDelayMs(this.#options.clock, IDLE_MS))
        continue
      }
      await this.#scrubTable(table, hooks).catch((error: unknown) => {
        if (!(error instanceof DataStoreError) || error.code === 'DAMAGED' || this.#stopped) throw error
        // A transient error, such as too many open files. The table stays due.
        return this.#rest(IDLE_MS)
      })
    }
  }

  #sort(tables: readonly LiveTable[]): void {
    for (const { number } of tables) if (!this.#met.has(number)) this.#met.set(number, this.#options.clock.nowMs())
    for (const number of this.#met.keys()) if (!this.#tables.has(number)) this.#met.delete(number)
    for (const number of this.#seen.keys()) if (!this.#tables.has(number)) this.#seen.delete(number)
    for (const number of this.#urgent) if (!this.#tables.has(number)) this.#urgent.delete(number)
    for (const range of this.#examined) {
      for (const { number, firstKey, lastKey } of tables) {
        const has = rangeBetween(firstKey, lastKey)
        if (has.start < range.end && range.start < has.end) this.#urgent.add(number)
      }
    }
    this.#examined = []
  }

  /** Picks an urgent table, then an unchecked one, then the least recently checked if it is due. */
  #due(tables: readonly LiveTable[], turn: number, hooks: ScrubberHooks): LiveTable | undefined {
    const urgent = tables.find(({ number }) => this.#urgent.has(number))
    if (urgent !== undefined || this.#bytesPerSecond === 0) return urgent
    const nowMs = this.#options.clock.nowMs()
    const isOfAge = (number: number): boolean => !this.#hasFinished || nowMs - (this.#met.get(number) ?? 0) >= YOUNG_MS
    const unseen = tables.filter(({ number }) => !this.#seen.has(number) && isOfAge(number))
    if (unseen.length > 0) return unseen[turn % unseen.length]
    if (!this.#hasFinished) {
      this.#hasFinished = true
      hooks.finished()
    }
    const oldest = Math.min(...this.#seen.values())
    if (nowMs - oldest < SCRUB_AGAIN_MS) return undefined
    return tables.find(({ number }) => this.#seen.get(number) === oldest)
  }

  async #scrubTable(table: LiveTable, hooks: ScrubberHooks): Promise<void> {
    const isUrgent = this.#urgent.has(table.number)
    const records = isUrgent || !this.#seen.has(table.number) ? new RecordCheck(hooks.mayBeOld) : undefined
    const weight = records === undefined ? 1 : RECORDS_WEIGHT
    const pace: Pace = (bytes) => this.#pace(bytes, isUrgent ? 0 : weight)
    const flaws = await checkTable(this.#fileOf(table), table, { pace, visit: records?.visit })
    // The engine deletes an obsolete table after recording that in the MANIFEST.
    if (flaws === undefined && !(await this.#readTables()).has(table.number)) return
    this.#seen.set(table.number, this.#options.clock.nowMs())
    this.#urgent.delete(table.number)
    this.#found(table, limited(flaws ?? [whole('is missing')]), hooks)
    for (const keys of records?.suspects ?? []) await this.#suspect(keys, table, hooks)
  }

  /** Confirms a corrupt record in a valid block. There is no block to excise. */
  async #suspect(keys: EngineRange, table: LiveTable, hooks: ScrubberHooks): Promise<void> {
    const range = userPart(keys)
    if (range === undefined || !(await hooks.isDamaged(keys))) return
    const reason = `a record in the file ${nameOf(table)} fails its checksum`
    this.#findings++
    hooks.found(reason)
    this.#track(hooks.settle({ range, reason }))
  }

  #found(table: LiveTable, flaws: readonly Flaw[], hooks: ScrubberHooks): void {
    for (const flaw of flaws) {
      const { isOwn, reason, loss } = describe(table, flaw)
      this.#findings++
      hooks.found(
        isOwn
          ? `${reason}: the data engine will not open again, and what is here will have to come from other stores`
          : reason,
      )
      const settled = loss === undefined ? Promise.resolve() : hooks.settle(loss)
      if (isOwn) this.#track(settled)
      else this.#track(settled.then(() => this.#mend(table, flaw)))
    }
  }

  async #mend(table: LiveTable, flaw: Flaw): Promise<void> {
    if (!this.#stopped && (await this.#readTables()).has(table.number))
      await exciseBlocks(this.#fileOf(table), table, [flaw])
  }

  /**
   * Immediately restores the length of a truncated table, because reading a memory-mapped file past its end kills the
   * process.
   */
  #watch(): void {
    try {
      this.#watcher = watch(this.#options.directory, { persistent: false }, (_, name) => {
        const table = this.#tables.get(Number.parseInt(name ?? '', 10))
        if (table === undefined || name !== nameOf(table) || this.#stopped) return
        const size = statSync(this.#fileOf(table), { throwIfNoEntry: false })?.size ?? table.bytes
        if (size >= table.bytes) return
        truncateSync(this.#fileOf(table), table.bytes)
        this.#urgent.add(table.number)
        this.#wake?.()
      })
      this.#watcher.on('error', () => this.#watcher?.close())
    } catch {
      // Without file watching, the background pass detects it.
    }
  }

  async #pace(bytes: number, weight: number): Promise<void> {
    this.#bytes += bytes
    const { clock } = this.#options
    // Do not pause while urgent work is waiting.
    if (weight > 0 && this.#urgent.size === 0 && this.#examined.length === 0) {
      const pauseMs = (1000 * weight * bytes) / Math.max(1, this.#bytesPerSecond) + LATENESS_FACTOR * this.#lateMs
      const dueMs = clock.nowMs() + pauseMs + TIMER_MS
      await this.#rest(pauseMs)
      this.#lateMs += (Math.max(0, clock.nowMs() - dueMs) - this.#lateMs) * LATENESS_NEWEST
    }
    if (this.#stopped) throw new DataStoreError('CLOSED', 'the data store is closing')
  }

  async #rest(delayMs: number): Promise<void> {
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
    return path.join(this.#options.directory, nameOf(table))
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

function nameOf({ number }: LiveTable): string {
  return `${String(number).padStart(6, '0')}.ldb`
}

function whole(reason: string): Flaw {
  return { kind: 'table', reason }
}

function limited(flaws: readonly Flaw[]): readonly Flaw[] {
  return flaws.length > FLAWS_MAX ? [whole('is damaged')] : flaws
}

function wrongSize(bytes: number, table: LiveTable): string {
  return `has ${bytes} bytes instead of ${table.bytes}`
}

interface Finding {
  readonly reason: string
  /** The flaw affects the data store's own records and cannot be excised. */
  readonly isOwn: boolean
  readonly loss: Loss | undefined
}

function describe(table: LiveTable, flaw: Flaw): Finding {
  const name = nameOf(table)
  const keys =
    flaw.kind === 'block'
      ? rangeBetween(flaw.after ?? table.firstKey, flaw.upTo)
      : rangeBetween(table.firstKey, table.lastKey)
  const what = { block: 'has a part that fails its checksum', filter: 'has a damaged filter', table: '' }[flaw.kind]
  const reason = `the file ${name} ${flaw.kind === 'table' ? flaw.reason : what}`
  const range = userPart(keys)
  // A corrupt filter may have hidden user keys. The data store's own records are read by scans, which ignore filters.
  const isOwn = hasOwnKeys(keys) && flaw.kind !== 'filter'
  return { reason, isOwn, loss: range === undefined ? undefined : { range, reason } }
}

function isDamage(error: unknown): error is DataStoreError {
  return error instanceof DataStoreError && error.code === 'DAMAGED'
}
