/**
 * Verifies the tables that LevelDB's reads and compactions depend on. `classic-level` cannot make LevelDB verify its own
 * checksums, and those of the values cannot reveal a hidden record, which makes a key appear absent or exposes its older
 * version.
 *
 * Life cycle of a table:
 * 1. It appears in the MANIFEST, and gets a hard link (`table-set.ts`).
 * 2. After each read, the verifier checks the table's index, its filter and the data blocks that cover the keys. A get
 *    skips a block that the verified filter excludes. These checks are trusted for `TRUST_MS`, as a cache would be.
 * 3. A compaction copies it, unverified, into tables with valid checksums. The verifier then checks all inputs through their
 *    links. One altered key can disorder the merge and drop or revive any key of these inputs, so reads of their whole
 *    range wait for the result. So do writes, or the links could fill the disk.
 * 4. If the table is sound, its link is removed. Otherwise that range is fenced until the affected replicas have stopped.
 *
 * Invariant: a read rejects with DAMAGED if a block of its keys was corrupt `TRUST_MS` earlier, even if that block has
 * since been compacted or excised.
 *
 * A compaction is not verified if its input has no link: the file system has none, the MANIFEST is unreadable, or the
 * table was created and compacted while the event loop was blocked.
 *
 * Verifying inputs before their compaction would lose less data, but leaves a gap between the check and the copy, and LevelDB
 * announces no compaction. Only a nearly full disk requires it (`early-checks.ts`).
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Clock, isError, rangeContains } from '../../../base/index.ts'
import { DataStoreError } from '../../data-store.ts'
import type { EngineKey, EngineRange } from '../../kv-store.ts'
import { engineError } from '../engine-error.ts'
import { SerialQueues } from '../serial-queues.ts'
import { EarlyChecks } from './early-checks.ts'
import { type LiveTable, nameOf } from './manifest.ts'
import { OpenTables } from './open-tables.ts'
import { rangeBetween } from './stored-keys.ts'
import { type CheckOptions, checkTable, type Defect, URGENT_STEP_BYTES } from './table-check.ts'
import { filterHash, mayContain } from './table-filter.ts'
import { whole } from './table-findings.ts'
import type { TableIndex } from './table-index.ts'
import { type Span, type TableEvents, TableSet } from './table-set.ts'

/** `docs/guarantees.md` states it. */
export const TRUST_MS = 5_000
/** Most short checks find their blocks in the page cache, and each needs a turn of the event loop. */
const CONCURRENT_CHECKS = { short: 32, long: 4 }
const BLOCKS_PER_SHORT_READ = 4
/** Reads wait for the check of a compaction, and on a busy machine each of its own waits for a core and for the event loop. */
const READS_PER_INPUT = 4
/** With short keys, enough for about 100 GB of tables, or 10 GB with Snappy. Beyond that, a read may load an index again. */
const CACHE_BYTES = 128 * 1024 * 1024
/** A failed read stops the store, so a check waits this long for a free file descriptor. */
const DESCRIPTOR_WAIT = { delayMs: 50, attemptsMax: 600 }

/** Rejects with DAMAGED if a completed read of these keys and ranges may be wrong. After a failed read, it trusts no earlier check. */
export type ReadCheck = (read: readonly (EngineKey | EngineRange)[], hasFailed?: boolean) => Promise<void>

export interface VerifierEvents extends Omit<TableEvents, 'compacted'> {
  /** A read has met a defect in a live table. */
  suspect(table: LiveTable): void
  /**
   * A compaction has copied corrupt data, which may now affect any key in `range`. Resolves when that is contained, with
   * whether the link is no longer needed as evidence.
   */
  corruptInput(table: LiveTable, defects: readonly Defect[], range: EngineRange): Promise<boolean>
}

/** For an engine that nothing repairs. */
const IGNORED: VerifierEvents = {
  changed: () => {},
  truncated: () => {},
  suspect: () => {},
  corruptInput: () => new Promise(() => {}),
}

interface Dependency extends Span {
  /** Set for a get, which consults the filter. */
  readonly keyHash: number | undefined
}

/** The parts of a table that have been verified since `sinceMs`. */
interface Verified {
  readonly sinceMs: number
  readonly file: string
  readonly index: TableIndex
  readonly filter: Buffer | undefined
  /** One flag per data block. */
  readonly blocks: Uint8Array
}

interface Compaction {
  /** The keys of all its inputs. */
  readonly range: EngineRange
  /** Never rejects. */
  readonly checked: Promise<unknown>
}

interface Fence {
  readonly range: EngineRange
  /** Its position in the order in which fences were lifted. Reads that start later ignore it. */
  liftedAt: number
}

export class ReadVerifier {
  readonly tables: TableSet
  readonly #clock: Clock
  readonly #events: VerifierEvents
  readonly #early: EarlyChecks
  readonly #files = new OpenTables()
  readonly #shortChecks = new SerialQueues(CONCURRENT_CHECKS.short)
  readonly #longChecks = new SerialQueues(CONCURRENT_CHECKS.long)
  readonly #inputChecks = new SerialQueues(CONCURRENT_CHECKS.long)
  /** By table number, oldest first. An expired entry saves parsing the index again. */
  readonly #verified = new Map<number, Verified>()
  readonly #compactions = new Set<Compaction>()
  readonly #fences: Fence[] = []
  #cachedBytes = 0
  #lifted = 0
  #isClosed = false
  #failure: DataStoreError | undefined

  constructor(directory: string, clock: Clock, events = IGNORED) {
    this.#clock = clock
    this.#events = events
    this.tables = new TableSet(directory, {
      truncated: events.truncated,
      compacted: (tables) => this.#checkInputs(tables),
      changed: (numbers, manifest) => {
        if (numbers.size > 0) this.#early.onTablesChanged()
        events.changed(numbers, manifest)
      },
    })
    this.#early = new EarlyChecks(this.tables, clock, TRUST_MS, events.suspect)
  }

  /** Runs `open` for the closed engine, which adds its log to level 0 and may merge that at once. */
  follow(open: () => Promise<void>): Promise<void> {
    return this.tables.follow(async () => {
      await this.#early.expectMerge(1)
      await open()
    })
  }

  /** Call it before requesting the compaction of a range. */
  async expectCompaction(range: EngineRange): Promise<void> {
    const inputs: LiveTable[] = []
    this.tables.overlapping(dependencyOf(range), (table) => inputs.push(table))
    await this.#early.expect(inputs)
  }

  /** Returns a verifier for a temporary database, whose defects fail its reads for good. */
  forTemporary(directory: string): ReadVerifier {
    return new ReadVerifier(directory, this.#clock)
  }

  /** Call it when a read or snapshot starts. */
  begin(): ReadCheck {
    const startedAt = this.#lifted
    return (read, hasFailed = false) => {
      if (hasFailed) for (const each of read) this.tables.overlapping(dependencyOf(each), (table) => this.forget(table))
      return this.#verify(read, startedAt)
    }
  }

  /** Fails the reads of a range that are running, or that start before `contained` resolves. */
  async fence(range: EngineRange, contained: Promise<unknown>): Promise<void> {
    const fence = { range, liftedAt: Number.POSITIVE_INFINITY }
    this.#fences.push(fence)
    await contained
    fence.liftedAt = ++this.#lifted
  }

  /** Call it when the table has been deleted or changed. */
  forget({ number }: Pick<LiveTable, 'number'>): void {
    const verified = this.#verified.get(number)
    if (verified === undefined) return
    this.#verified.delete(number)
    this.#cachedBytes -= memoryBytesOf(verified)
    void this.#files.close(verified.file)
  }

  /** Resolves when the inputs of the known compactions have been checked. It never rejects. */
  async inputsChecked(): Promise<void> {
    await this.tables.catchUp()?.catch(() => {})
    for (const { checked } of [...this.#compactions]) await checked
  }

  /** Call it before each write, which may add a table to level 0. It never rejects. */
  async admitWrite(): Promise<void> {
    await this.inputsChecked()
    await this.#early.expectMerge(1)
  }

  /** The engine must be closed. Only the links of corrupt inputs remain, for the next start. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.#files.closeAll()
    await this.#early.close()
    await this.tables.stop()
    for (const { checked } of [...this.#compactions]) await checked
    await this.tables.links.remove([...this.tables.live.values()])
    await this.tables.links.removeFolder()
  }

  async #verify(read: readonly (EngineKey | EngineRange)[], startedAt: number): Promise<void> {
    await this.#whenDescriptorsAllow(() => this.tables.catchUp())
    // The compactions are unknown then, and an open file would keep the space of their inputs.
    if (this.tables.isAbandoned) await this.#files.closeAll()
    const touched = new Map<LiveTable, Dependency[]>()
    const touch = (table: LiveTable, dependency: Dependency): void => {
      const dependencies = touched.get(table)
      if (dependencies === undefined) touched.set(table, [dependency])
      else dependencies.push(dependency)
    }
    for (const each of read) this.tables.overlapping(dependencyOf(each), touch)
    const checks: Promise<unknown>[] = []
    for (const { range, checked } of this.#compactions)
      if (read.some((each) => meets(each, range))) checks.push(checked)
    for (const [table, dependencies] of touched) {
      const verified = this.#trusted(table)
      if (verified === undefined) checks.push(this.#checkTable(table, dependencies))
      else checks.push(...this.#checkBlocks(table, verified, dependencies))
    }
    if (checks.length > 0) await Promise.all(checks)
    if (this.#failure !== undefined) throw this.#failure
    for (const { range, liftedAt } of this.#fences) {
      if (liftedAt > startedAt && read.some((each) => meets(each, range)))
        throw new DataStoreError('DAMAGED', 'a corrupt block of a table may have held keys of this range')
    }
  }

  #trusted({ number }: LiveTable): Verified | undefined {
    const verified = this.#verified.get(number)
    return verified !== undefined && this.#clock.nowMs() - verified.sinceMs < TRUST_MS ? verified : undefined
  }

  async #checkTable(table: LiveTable, dependencies: readonly Dependency[]): Promise<void> {
    const verified = await this.#shortChecks.run(
      async () => this.#trusted(table) ?? this.#checkIndex(table),
      table.number,
    )
    if (verified !== undefined) await Promise.all(this.#checkBlocks(table, verified, dependencies))
  }

  /** Verifies the index and the filter. Returns undefined if the file is gone. */
  async #checkIndex(table: LiveTable): Promise<Verified | undefined> {
    const sinceMs = this.#clock.nowMs()
    let index = this.#verified.get(table.number)?.index
    let filter: Buffer | undefined
    const exists = await this.#check(table, {
      parsedIndex: index,
      onFilter: (content) => {
        filter = content
      },
      select: (found) => {
        index = found
        return []
      },
    })
    if (!exists || index === undefined) return undefined
    const verified = { sinceMs, file: this.tables.fileOf(table), index, filter, blocks: new Uint8Array(index.length) }
    this.forget(table)
    if (!this.tables.live.has(table.number)) return verified
    this.#verified.set(table.number, verified)
    this.#cachedBytes += memoryBytesOf(verified)
    for (const number of this.#verified.keys()) {
      if (this.#cachedBytes <= CACHE_BYTES) break
      this.forget({ number })
    }
    return verified
  }

  #checkBlocks(table: LiveTable, verified: Verified, dependencies: readonly Dependency[]): Promise<void>[] {
    const blocks = unverifiedBlocks(verified, dependencies)
    if (blocks.length > BLOCKS_PER_SHORT_READ * dependencies.length)
      return [this.#checkInSteps(table, verified, blocks)]
    return blocks.map((block) => this.#shortChecks.run(() => this.#checkBlock(table, verified, block)))
  }

  async #checkBlock(table: LiveTable, verified: Verified, block: number): Promise<void> {
    const { file, index, blocks: flags } = verified
    if (flags[block] === 1) return
    const offset = index.offsetOf(block)
    // Only the files of cached entries are ever closed.
    const isCached = !this.#isClosed && !this.tables.isAbandoned && this.#verified.get(table.number) === verified
    if (isCached && (await this.#files.isSound(file, offset, index.offsetOf(block + 1) - offset))) flags[block] = 1
    else if (await this.#check(table, { index, select: () => [index.entry(block)] })) flags[block] = 1
  }

  /** Gives up its queue after each step, so that the check of a long range does not hold up the others. */
  async #checkInSteps(table: LiveTable, { index, blocks: flags }: Verified, blocks: readonly number[]): Promise<void> {
    for (let next = 0; next < blocks.length;) {
      const step: number[] = []
      for (let bytes = 0; next < blocks.length && bytes < URGENT_STEP_BYTES; next++) {
        const block = blocks[next] as number
        step.push(block)
        bytes += index.offsetOf(block + 1) - index.offsetOf(block)
      }
      const select = () => step.map((block) => index.entry(block))
      if (!(await this.#longChecks.run(() => this.#check(table, { index, select })))) return
      for (const block of step) flags[block] = 1
    }
  }

  /** Rejects with DAMAGED at a defect. Returns false if the file is gone, because its compaction has been checked. */
  async #check(table: LiveTable, options: CheckOptions): Promise<boolean> {
    const { tables } = this
    const defects =
      (await this.#defectsIn(tables.fileOf(table), table, options)) ??
      (await this.#defectsIn(tables.links.fileOf(table), table, options))
    if (defects?.length === 0) return true
    if (defects === undefined) {
      await this.#whenDescriptorsAllow(() => tables.refresh()).catch((error: unknown) => {
        if (!tables.isAbandoned) throw error
      })
      if (tables.isAbandoned || !tables.live.has(table.number)) return false
    }
    if (tables.live.has(table.number)) this.#events.suspect(table)
    const [defect = whole('is missing')] = defects ?? []
    const reason = defect.kind === 'table' ? defect.reason : 'has a part that fails its checksum'
    throw new DataStoreError('DAMAGED', `the file ${nameOf(table)} ${reason}`)
  }

  #defectsIn(file: string, table: LiveTable, options: CheckOptions): Promise<readonly Defect[] | undefined> {
    return this.#whenDescriptorsAllow(() => checkTable(file, table, { ...options, stepBytes: URGENT_STEP_BYTES }))
  }

  async #whenDescriptorsAllow<Result>(run: () => Result): Promise<Awaited<Result>> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await run()
      } catch (error) {
        const cause = isError(error) ? (error.cause as NodeJS.ErrnoException | undefined) : undefined
        if ((cause?.code !== 'EMFILE' && cause?.code !== 'ENFILE') || attempt === DESCRIPTOR_WAIT.attemptsMax)
          throw error
        await this.#files.closeAll()
        await sleep(DESCRIPTOR_WAIT.delayMs)
      }
    }
  }

  #checkInputs(inputs: readonly LiveTable[]): void {
    const keys = inputs.flatMap(({ firstKey, lastKey }) => [firstKey, lastKey]).sort(Buffer.compare)
    const range = rangeBetween(keys[0], keys.at(-1) as Uint8Array)
    const queues = this.#early.lacksRoom ? this.#early.queues : this.#inputChecks
    const checks = inputs.map(async (table) => {
      this.forget(table)
      try {
        await queues.run(() => this.#checkInput(table, range))
      } catch (error) {
        // The output cannot be trusted. The link remains for the next start.
        this.#failure ??= engineError(error, 'verify a compaction')
      }
    })
    const compaction: Compaction = {
      range,
      checked: Promise.all(checks).then(() => this.#compactions.delete(compaction)),
    }
    this.#compactions.add(compaction)
  }

  async #checkInput(table: LiveTable, range: EngineRange): Promise<void> {
    const { links } = this.tables
    // A compaction does not use filters.
    const options = { skipsFilter: true, readsMax: this.#early.lacksRoom ? 1 : READS_PER_INPUT }
    const defects = await this.#defectsIn(links.fileOf(table), table, options)
    if (defects === undefined || defects.length === 0) return await links.remove([table])
    const contained = this.#events.corruptInput(table, defects, range)
    this.fence(
      range,
      contained.then((isSpent) => links.remove(isSpent ? [table] : [])),
    ).catch((error: unknown) => {
      // The store is closing, so the fence and the link remain.
      if (!(error instanceof DataStoreError)) throw error
    })
  }
}

function dependencyOf(read: EngineKey | EngineRange): Dependency {
  if (typeof read !== 'string')
    return { start: Buffer.from(read.start), end: Buffer.from(read.end), keyHash: undefined }
  const end = Buffer.from(`${read}\0`)
  const start = end.subarray(0, -1)
  return { start, end, keyHash: filterHash(start) }
}

function meets(read: EngineKey | EngineRange, range: EngineRange): boolean {
  return typeof read === 'string' ? rangeContains(range, read) : range.start < read.end && read.start < range.end
}

function unverifiedBlocks({ index, filter, blocks }: Verified, dependencies: readonly Dependency[]): number[] {
  const found: number[] = []
  for (const { start, end, keyHash } of dependencies) {
    for (let block = index.blocksBelow(start); block < index.length; block++) {
      const isNeeded =
        blocks[block] !== 1 &&
        (keyHash === undefined || filter === undefined || mayContain(filter, index.offsetOf(block), keyHash))
      if (isNeeded) found.push(block)
      if (!index.isBelow(block, end)) break
    }
  }
  return dependencies.length === 1 || found.length < 2 ? found : [...new Set(found)].sort((a, b) => a - b)
}

function memoryBytesOf({ index, filter, blocks }: Verified): number {
  return index.memoryBytes + (filter?.length ?? 0) + blocks.length
}
