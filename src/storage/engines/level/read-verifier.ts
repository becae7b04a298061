/**
 * Verifies the tables that LevelDB's reads and compactions depend on. `classic-level` cannot make LevelDB verify its own
 * checksums, and those of the values cannot reveal a hidden record, which makes a key appear absent or exposes its older
 * version.
 *
 * Life cycle of a table:
 * 1. It appears in the MANIFEST, and gets a hard link (`table-set.ts`).
 * 2. The first read of its range loads verified copies of its index and filter (`verified-table.ts`).
 * 3. After every read, the verifier checks the data blocks that it may have used, and the parts of the index and the filter
 *    that lead to them. A get that has found a value needs no such part for its oldest candidate block: a wrong turn there
 *    would have found nothing.
 * 4. A compaction copies it, unverified, into tables with valid checksums. The verifier then checks all inputs through their
 *    links. One altered key can disorder the merge and drop or revive any key of these inputs, so reads of their whole
 *    range wait for the result. So do writes, or the links could fill the disk.
 * 5. If the table is sound, its link is removed. Otherwise that range is fenced until the affected replicas have stopped.
 *
 * Invariant: a read rejects with DAMAGED if corruption may have changed its result, even if the block has since been
 * compacted or excised. `docs/guarantees.md` lists the cases that LevelDB hides from these checks.
 *
 * LevelDB does not report when it opens a table and decodes its footer and index, so their check is repeated after `TRUST_MS`.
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
import { OpenTables, type TablePart } from './open-tables.ts'
import { rangeBetween } from './stored-keys.ts'
import { SyncReads, timeSlices } from './sync-reads.ts'
import { type CheckOptions, checkTable, type Defect, type StoredBlock, URGENT_STEP_BYTES } from './table-check.ts'
import { whole } from './table-findings.ts'
import { type TableEvents, TableSet } from './table-set.ts'
import {
  addDependency,
  dependencyOf,
  type ScannedRange,
  type TableRead,
  tableReadOf,
  VerifiedTable,
} from './verified-table.ts'

/** `docs/guarantees.md` states it. */
export const TRUST_MS = 5_000
/** Of the checks on the thread pool. Each needs a turn of the event loop. */
const CONCURRENT_CHECKS = { short: 32, long: 4 }
/** The blocks of one read are checked synchronously up to this size, which takes about half a millisecond. */
const SYNC_BYTES_MAX = 512 * 1024
/** On the thread pool, more blocks of a range than these are read in steps, instead of one by one. */
const BLOCKS_PER_SHORT_READ = 4
const INPUT_STEP_BYTES = 256 * 1024
/** With short keys, enough for about 100 GB of tables, or 10 GB with Snappy. Beyond that, a read may load an index again. */
const CACHE_BYTES = 128 * 1024 * 1024
/** A failed read stops the store, so a check waits this long for a free file descriptor. */
const DESCRIPTOR_WAIT = { delayMs: 50, attemptsMax: 600 }

/** What a get has returned for each key. After a failed read, the verifier trusts no earlier check. */
type Outcome = readonly (Uint8Array | undefined)[] | 'failed'

/** Rejects with DAMAGED if a completed read of these keys and ranges may be wrong. */
export type ReadCheck = (read: readonly (EngineKey | ScannedRange)[], outcome?: Outcome) => Promise<void>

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

interface Compaction {
  /** The keys of all its inputs and outputs. */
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
  readonly #files: OpenTables
  readonly #shortChecks = new SerialQueues(CONCURRENT_CHECKS.short)
  readonly #longChecks = new SerialQueues(CONCURRENT_CHECKS.long)
  readonly #inputOptions: CheckOptions
  /** By table number, oldest first. */
  readonly #verified = new Map<number, VerifiedTable>()
  readonly #compactions = new Set<Compaction>()
  readonly #fences: Fence[] = []
  #cachedBytes = 0
  #lifted = 0
  #isClosed = false
  #failure: DataStoreError | undefined

  constructor(directory: string, clock: Clock, events = IGNORED) {
    this.#clock = clock
    this.#events = events
    this.#files = new OpenTables(clock)
    this.#inputOptions = { pace: timeSlices(clock), syncReads: new SyncReads(clock), stepBytes: INPUT_STEP_BYTES }
    this.tables = new TableSet(directory, {
      truncated: events.truncated,
      compacted: (inputs, outputs) => this.#checkInputs(inputs, outputs),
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
    await this.#early.expect(this.tables.overlapping(dependencyOf(range)))
  }

  /** Returns a verifier for a temporary database, whose defects fail its reads for good. */
  forTemporary(directory: string): ReadVerifier {
    return new ReadVerifier(directory, this.#clock)
  }

  /** Call it when a read or snapshot starts. */
  begin(): ReadCheck {
    const startedAt = this.#lifted
    return (read, outcome) => this.#verify(read, outcome, startedAt)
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
    this.#cachedBytes -= verified.memoryBytes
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

  async #verify(
    read: readonly (EngineKey | ScannedRange)[],
    outcome: Outcome | undefined,
    startedAt: number,
  ): Promise<void> {
    if (!this.tables.isCurrent()) await this.#whenDescriptorsAllow(() => this.tables.catchUp())
    // The compactions are unknown then, and an open file would keep the space of their inputs.
    if (this.tables.isAbandoned) await this.#files.closeAll()
    const tableReads = new Map<LiveTable, TableRead>()
    const lookups = read.map((each) => {
      const dependency = dependencyOf(each)
      const used =
        typeof each === 'string'
          ? this.tables.overlapping(dependency)
          : this.tables.around(dependency, dependency.isReverse)
      const tables = used.map((table) => {
        const tableRead = tableReads.getOrInsertComputed(table, tableReadOf)
        tableRead.lookups++
        return tableRead
      })
      return { dependency, tables }
    })
    const loads: Promise<void>[] = []
    for (const tableRead of tableReads.values()) {
      if (outcome === 'failed') this.forget(tableRead.table)
      tableRead.verified = this.#verified.get(tableRead.table.number)
      if (tableRead.verified === undefined) loads.push(this.#load(tableRead))
    }
    if (loads.length > 0) await Promise.all(loads)
    for (const [i, { dependency, tables }] of lookups.entries())
      addDependency(tables, dependency, outcome !== 'failed' && outcome?.[i] !== undefined)
    const checks = this.#checkTables(tableReads.values())
    for (const { range, checked } of this.#compactions)
      if (read.some((each) => meets(each, range))) checks.push(checked)
    if (checks.length > 0) await Promise.all(checks)
    if (this.#failure !== undefined) throw this.#failure
    for (const { range, liftedAt } of this.#fences) {
      if (liftedAt > startedAt && read.some((each) => meets(each, range)))
        throw new DataStoreError('DAMAGED', 'a corrupt block of a table may have held keys of this range')
    }
  }

  #isTrusted({ sinceMs }: VerifiedTable): boolean {
    return this.#clock.nowMs() - sinceMs < TRUST_MS
  }

  /** Concurrent reads of a table share one load. */
  async #load(tableRead: TableRead): Promise<void> {
    const { table } = tableRead
    tableRead.verified = await this.#shortChecks.run(async () => {
      const known = this.#verified.get(table.number)
      return known !== undefined && this.#isTrusted(known) ? known : await this.#checkIndex(table)
    }, table.number)
  }

  /** Verifies the index and the filter. Returns undefined if the file is gone. */
  async #checkIndex(table: LiveTable): Promise<VerifiedTable | undefined> {
    const sinceMs = this.#clock.nowMs()
    let index = this.#verified.get(table.number)?.index
    let mappedIndex: StoredBlock | undefined
    let filter: StoredBlock | undefined
    const exists = await this.#check(table, {
      parsedIndex: index,
      onUncompressedIndex: (block) => {
        mappedIndex = block
      },
      onFilter: (block) => {
        filter = block
      },
      select: (found) => {
        index = found
        return []
      },
    })
    if (!exists || index === undefined) return undefined
    const verified = new VerifiedTable(sinceMs, this.tables.fileOf(table), index, mappedIndex, filter)
    this.forget(table)
    if (!this.tables.live.has(table.number)) return verified
    this.#verified.set(table.number, verified)
    this.#cachedBytes += verified.memoryBytes
    for (const number of this.#verified.keys()) {
      if (this.#cachedBytes <= CACHE_BYTES) break
      this.forget({ number })
    }
    return verified
  }

  /** Returns the checks that could not be completed synchronously. */
  #checkTables(tableReads: Iterable<TableRead>): Promise<unknown>[] {
    const checks: Promise<unknown>[] = []
    let syncBytes = 0
    for (const tableRead of tableReads) {
      const { table, verified } = tableRead
      if (verified === undefined) continue
      const isCached = this.#isCached(table, verified)
      const isSoundNow = (part: TablePart): boolean => {
        syncBytes += part.length
        return isCached && syncBytes <= SYNC_BYTES_MAX && this.#files.isSoundSync(verified.file, part)
      }
      if (tableRead.needsIndex) {
        if (!this.#isTrusted(verified)) checks.push(this.#load(tableRead))
        const parts = verified.mappedIndex === undefined ? [] : [verified.mappedIndex]
        for (const block of tableRead.filtered) parts.push(...verified.filterParts(block))
        for (const part of parts) if (!isSoundNow(part)) checks.push(this.#checkPart(table, verified, part, {}))
      }
      for (const block of tableRead.neighbours) {
        if (isSoundNow(verified.blockPart(block))) continue
        // Its other defects must not stop this shard, which may have no key in the table.
        const excuses = (content: Buffer | undefined): boolean => {
          if (this.tables.live.has(table.number)) this.#events.suspect(table)
          return verified.hasKeysInPlace(table, block, content)
        }
        checks.push(this.#checkBlock(table, verified, block, { excuses }))
      }
      const blocks: number[] = []
      for (const block of tableRead.blocks) if (!isSoundNow(verified.blockPart(block))) blocks.push(block)
      if (blocks.length > BLOCKS_PER_SHORT_READ * tableRead.lookups)
        checks.push(this.#checkInSteps(table, verified, blocks))
      else for (const block of blocks) checks.push(this.#checkBlock(table, verified, block))
    }
    return checks
  }

  /** Only the files of cached entries are ever closed, so no other may be kept open. */
  #isCached({ number }: LiveTable, verified: VerifiedTable): boolean {
    return !this.#isClosed && !this.tables.isAbandoned && this.#verified.get(number) === verified
  }

  #checkBlock(table: LiveTable, verified: VerifiedTable, block: number, options: CheckOptions = {}): Promise<void> {
    const { index } = verified
    const select = () => [index.entry(block)]
    return this.#checkPart(table, verified, verified.blockPart(block), { ...options, index, select })
  }

  /** Unless the part is sound, a check with `options` gives the verdict. By default, it covers the index and the filter. */
  #checkPart(table: LiveTable, verified: VerifiedTable, part: TablePart, options: CheckOptions): Promise<void> {
    return this.#shortChecks.run(async () => {
      if (this.#isCached(table, verified) && (await this.#files.isSound(verified.file, part))) return
      await this.#check(table, { parsedIndex: verified.index, select: () => [], ...options })
    })
  }

  /** Gives up its queue after each step, so that the check of a long range does not hold up the others. */
  async #checkInSteps(table: LiveTable, { index }: VerifiedTable, blocks: readonly number[]): Promise<void> {
    for (let next = 0; next < blocks.length;) {
      const step: number[] = []
      for (let bytes = 0; next < blocks.length && bytes < URGENT_STEP_BYTES; next++) {
        const block = blocks[next] as number
        step.push(block)
        bytes += index.offsetOf(block + 1) - index.offsetOf(block)
      }
      const select = () => step.map((block) => index.entry(block))
      if (!(await this.#longChecks.run(() => this.#check(table, { index, select })))) return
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
    return this.#whenDescriptorsAllow(() => checkTable(file, table, { stepBytes: URGENT_STEP_BYTES, ...options }))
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

  #checkInputs(inputs: readonly LiveTable[], outputs: readonly LiveTable[]): void {
    // The outputs exceed the inputs only if a corrupt key has left their range.
    const keys = [...inputs, ...outputs].flatMap(({ firstKey, lastKey }) => [firstKey, lastKey]).sort(Buffer.compare)
    const range = rangeBetween(keys[0], keys.at(-1) as Uint8Array)
    const checks = inputs.map(async (table) => {
      this.forget(table)
      try {
        await this.#early.queues.run(() => this.#checkInput(table, range))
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
    const found = (await this.#defectsIn(links.fileOf(table), table, this.#inputOptions)) ?? []
    // A compaction does not use filters, but a running get may have.
    const defects = found.filter(({ kind }) => kind !== 'filter')
    if (defects.length < found.length) await this.fence(rangeBetween(table.firstKey, table.lastKey), Promise.resolve())
    if (defects.length === 0) return await links.remove([table])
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

function meets(read: EngineKey | EngineRange, range: EngineRange): boolean {
  return typeof read === 'string' ? rangeContains(range, read) : range.start < read.end && read.start < range.end
}
