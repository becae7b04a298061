/**
 * Verifies the tables that LevelDB's reads and compactions depend on. `classic-level` cannot make LevelDB verify its own
 * checksums, and those of the values cannot reveal a hidden record, which makes a key appear absent or exposes its older
 * version.
 *
 * Life cycle of a table:
 * 1. It appears in the MANIFEST, and gets a hard link (`table-set.ts`).
 * 2. After each read, the verifier checks the table's index, its filter and the data blocks that cover the keys. A get
 *    skips a block that the verified filter excludes. These checks are trusted for `TRUST_MS`, as a cache would be.
 * 3. A compaction copies it, unverified, into tables with valid checksums. The verifier then checks the whole input through
 *    its link. Until that ends, reads treat it as live, and writes wait, so that the links cannot fill the disk.
 * 4. If it is sound, the link is removed. Otherwise its range is fenced until the affected replicas have stopped.
 *
 * Invariant: a read rejects with DAMAGED if a block of its keys was corrupt `TRUST_MS` earlier, even if that block has
 * since been compacted or excised.
 *
 * A compaction is not verified if its input has no link: the file system has none, the MANIFEST is unreadable, or the
 * table was created and compacted while the event loop was blocked.
 *
 * Verifying inputs before their compaction would lose less data, but LevelDB announces no compaction.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Clock, isError } from '../../../base/index.ts'
import { DataStoreError } from '../../data-store.ts'
import type { EngineKey, EngineRange } from '../../kv-store.ts'
import { SerialQueues } from '../serial-queues.ts'
import { type LiveTable, nameOf } from './manifest.ts'
import { rangeBetween } from './stored-keys.ts'
import { type CheckOptions, checkTable, type Defect, URGENT_STEP_BYTES } from './table-check.ts'
import { BlockingReads } from './table-file.ts'
import { filterHash, mayContain } from './table-filter.ts'
import { compactedExtent, whole } from './table-findings.ts'
import type { TableIndex } from './table-index.ts'
import { overlapsSpan, type Span, type TableEvents, TableSet } from './table-set.ts'

/** `docs/guarantees.md` states it. */
export const TRUST_MS = 5_000
const CONCURRENT_CHECKS = 4
const BLOCKS_PER_SHORT_READ = 4
/** With short keys, enough for about 100 GB of tables, or 10 GB with Snappy. Beyond that, a read may load an index again. */
const CACHE_BYTES = 128 * 1024 * 1024
/** A failed read stops the store, so a check waits this long for a free file descriptor. */
const DESCRIPTOR_WAIT = { delayMs: 50, attemptsMax: 600 }

/** Rejects with DAMAGED if a completed read of these keys and ranges may be wrong. */
export type ReadCheck = (read: readonly (EngineKey | EngineRange)[]) => Promise<void>

export interface VerifierEvents extends Omit<TableEvents, 'compacted'> {
  /** A read has met a defect in a live table. */
  suspect(table: LiveTable): void
  /** A compaction has copied corrupt data, which may now be anywhere between the keys of `extent`. */
  corruptInput(extent: LiveTable): Promise<void>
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

interface Fence {
  readonly range: EngineRange
  /** Its position in the order in which fences were lifted. Reads that start later ignore it. */
  liftedAt: number
}

export class ReadVerifier {
  readonly tables: TableSet
  readonly #clock: Clock
  readonly #events: VerifierEvents
  readonly #blocking: BlockingReads
  readonly #readQueues = new SerialQueues(CONCURRENT_CHECKS)
  readonly #inputQueues = new SerialQueues(CONCURRENT_CHECKS)
  /** By table number, oldest first. An expired entry saves parsing the index again. */
  readonly #verified = new Map<number, Verified>()
  /** The inputs of compactions, and their running checks. */
  readonly #inputs = new Map<LiveTable, Promise<void>>()
  readonly #fences: Fence[] = []
  #cachedBytes = 0
  #lifted = 0
  #isClosed = false
  #failure: DataStoreError | undefined

  constructor(directory: string, clock: Clock, events = IGNORED) {
    this.#clock = clock
    this.#events = events
    this.#blocking = new BlockingReads(clock)
    this.tables = new TableSet(directory, clock, { ...events, compacted: (tables) => this.#checkInputs(tables) })
  }

  /** Returns a verifier for a temporary database, whose defects fail its reads for good. */
  forTemporary(directory: string): ReadVerifier {
    return new ReadVerifier(directory, this.#clock)
  }

  /** Call it when a read or snapshot starts. */
  begin(): ReadCheck {
    const startedAt = this.#lifted
    return (read) => this.#verify(read, startedAt)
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
    this.#blocking.close(verified.file)
  }

  /** Resolves when the inputs of the known compactions have been checked. It never rejects. */
  async inputsChecked(): Promise<void> {
    await this.tables.ensureFresh()?.catch(() => {})
    await Promise.all(this.#inputs.values())
  }

  /** The engine must be closed. Only the links of corrupt inputs remain, for the next start. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#blocking.closeAll()
    await this.tables.stop()
    await Promise.all(this.#inputs.values())
    await this.tables.links.remove([...this.tables.live.values()])
    await this.tables.links.removeFolder()
  }

  async #verify(read: readonly (EngineKey | EngineRange)[], startedAt: number): Promise<void> {
    await whenDescriptorsAllow(() => this.tables.ensureFresh())
    const touched = new Map<LiveTable, Dependency[]>()
    const touch = (table: LiveTable, dependency: Dependency): void => {
      const dependencies = touched.get(table)
      if (dependencies === undefined) touched.set(table, [dependency])
      else dependencies.push(dependency)
    }
    for (const each of read) {
      const dependency = dependencyOf(each)
      this.tables.overlapping(dependency, touch)
      // A compaction ignores filters, so it also copies a key that corruption has created.
      for (const input of this.#inputs.keys())
        if (overlapsSpan(input, dependency)) touch(input, { ...dependency, keyHash: undefined })
    }
    const checks: Promise<void>[] = []
    for (const [table, dependencies] of touched) {
      const verified = this.#trusted(table)
      if (verified === undefined) {
        checks.push(this.#checkTable(table, dependencies))
        continue
      }
      const blocks = this.#checkAtOnce(verified, unverifiedBlocks(verified, dependencies), dependencies.length)
      if (blocks.length > 0) checks.push(this.#checkBlocks(table, verified, blocks))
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

  /** Checks the blocks of gets and short scans without a promise. Returns those that are left. */
  #checkAtOnce({ file, index, blocks: flags }: Verified, blocks: number[], reads: number): number[] {
    if (blocks.length === 0 || blocks.length > BLOCKS_PER_SHORT_READ * reads || this.#isClosed) return blocks
    for (const [i, block] of blocks.entries()) {
      const offset = index.offsetOf(block)
      if (!this.#blocking.isSound(file, offset, index.offsetOf(block + 1) - offset)) return blocks.slice(i)
      flags[block] = 1
    }
    return []
  }

  async #checkTable(table: LiveTable, dependencies: readonly Dependency[]): Promise<void> {
    const verified = await this.#readQueues.run(
      async () => this.#trusted(table) ?? this.#checkIndex(table),
      table.number,
    )
    if (verified !== undefined) await this.#checkBlocks(table, verified, unverifiedBlocks(verified, dependencies))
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
    if (!this.tables.live.has(table.number) && !this.#inputs.has(table)) return verified
    this.#verified.set(table.number, verified)
    this.#cachedBytes += memoryBytesOf(verified)
    for (const number of this.#verified.keys()) {
      if (this.#cachedBytes <= CACHE_BYTES) break
      this.forget({ number })
    }
    return verified
  }

  /** Gives up its queue after each step, so that gets do not wait for the check of a long range. */
  async #checkBlocks(table: LiveTable, { index, blocks: flags }: Verified, blocks: readonly number[]): Promise<void> {
    for (let next = 0; next < blocks.length; ) {
      const step: number[] = []
      for (let bytes = 0; next < blocks.length && bytes < URGENT_STEP_BYTES; next++) {
        const block = blocks[next] as number
        step.push(block)
        bytes += index.offsetOf(block + 1) - index.offsetOf(block)
      }
      const select = () => step.map((block) => index.entry(block))
      if (!(await this.#readQueues.run(() => this.#check(table, { index, select }), table.number))) return
      for (const block of step) flags[block] = 1
    }
  }

  /** Rejects with DAMAGED at a defect. Returns false if the table has been compacted, and its file is gone. */
  async #check(table: LiveTable, options: CheckOptions): Promise<boolean> {
    const { tables } = this
    const defects =
      (await this.#defectsIn(tables.fileOf(table), table, options)) ??
      (await this.#defectsIn(tables.links.fileOf(table), table, options))
    if (defects?.length === 0) return true
    if (defects === undefined) {
      await whenDescriptorsAllow(() => tables.refresh()).catch((error: unknown) => {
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
    const urgent = { ...options, stepBytes: URGENT_STEP_BYTES, blocking: this.#blocking }
    return whenDescriptorsAllow(() => checkTable(file, table, urgent))
  }

  #checkInputs(inputs: readonly LiveTable[]): void {
    for (const table of inputs) {
      // Its link can then free the space, and does so off the event loop.
      this.forget(table)
      const check = async (): Promise<void> => {
        await this.#checkInput(table, inputs).catch((error: unknown) => {
          if (!(error instanceof DataStoreError)) throw error
          // The output cannot be trusted. The link remains for the next start.
          this.#failure ??= error
        })
        this.#inputs.delete(table)
        this.forget(table)
      }
      this.#inputs.set(table, this.#inputQueues.run(check))
    }
  }

  async #checkInput(table: LiveTable, inputs: readonly LiveTable[]): Promise<void> {
    const { links } = this.tables
    const defects = await this.#defectsIn(links.fileOf(table), table, { skipsFilter: true })
    if (defects === undefined || defects.length === 0) return await links.remove([table])
    const extent = compactedExtent(table, defects, inputs)
    const contained = this.#events.corruptInput(extent).then(() => links.remove([table]))
    this.fence(rangeBetween(extent.firstKey, extent.lastKey), contained).catch((error: unknown) => {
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

function meets(read: EngineKey | EngineRange, { start, end }: EngineRange): boolean {
  return typeof read === 'string' ? start <= read && read < end : start < read.end && read.start < end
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

async function whenDescriptorsAllow<Result>(run: () => Result): Promise<Awaited<Result>> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await run()
    } catch (error) {
      const cause = isError(error) ? (error.cause as NodeJS.ErrnoException | undefined) : undefined
      if ((cause?.code !== 'EMFILE' && cause?.code !== 'ENFILE') || attempt === DESCRIPTOR_WAIT.attemptsMax) throw error
      await sleep(DESCRIPTOR_WAIT.delayMs)
    }
  }
}
