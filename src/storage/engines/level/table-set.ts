/**
 * The live tables of an open LevelDB database. It follows the MANIFEST, links each new table (`table-links.ts`), and finds
 * the tables that overlap a key range. A watcher reports each edit at once. Without one, the users of the set refresh it.
 */
import { existsSync, type FSWatcher, statSync, truncateSync, watch } from 'node:fs'
import path from 'node:path'
import { partitionPoint, SerialQueue } from '../../../base/index.ts'
import { DataStoreError } from '../../data-store.ts'
import { LEVELS, type LiveTable, Manifest, nameOf } from './manifest.ts'
import { compareKeys } from './stored-keys.ts'
import { TableLinks } from './table-links.ts'

/** `[start, end)` in the bytes stored on disk. */
export interface Span {
  readonly start: Uint8Array
  readonly end: Uint8Array
}

export interface TableEvents {
  /** These tables have been added, moved or deleted. */
  changed(numbers: ReadonlySet<number>, manifest: Manifest): void
  /** One or several compactions have replaced `inputs` with `outputs`. */
  compacted(inputs: readonly LiveTable[], outputs: readonly LiveTable[]): void
  /** The file has been truncated, and padded to its length again. */
  truncated(table: LiveTable): void
}

export class TableSet {
  readonly links: TableLinks
  readonly directory: string
  readonly #events: TableEvents
  readonly #live = new Map<number, LiveTable>()
  /** In key order. Only the tables of level 0 overlap. */
  readonly #levels = Array.from({ length: LEVELS }, (): LiveTable[] => [])
  readonly #reads = new SerialQueue()
  #manifest: Manifest | undefined
  /** A refresh that has not started, and that further callers can share. */
  #queued: Promise<void> | undefined
  /** The length of the MANIFEST that the list reflects. */
  #appliedBytes = -1
  #watcher: FSWatcher | undefined
  #isAbandoned = false

  constructor(directory: string, events: TableEvents) {
    this.links = new TableLinks(directory)
    this.directory = directory
    this.#events = events
  }

  get live(): ReadonlyMap<number, LiveTable> {
    return this.#live
  }

  get hasSplitKeys(): boolean {
    return this.#manifest?.hasSplitKeys === true
  }

  /** Whether the MANIFEST is corrupt or missing. The engine runs on, but the list is no longer current. */
  get isAbandoned(): boolean {
    return this.#isAbandoned
  }

  fileOf(table: LiveTable): string {
    return path.join(this.directory, nameOf(table))
  }

  /** Reads the new edits. Rejects with DAMAGED if the MANIFEST is corrupt or missing. */
  refresh(): Promise<void> {
    this.#queued ??= this.#reads.run(() => {
      this.#queued = undefined
      return this.#readEdits()
    })
    return this.#queued
  }

  /**
   * Returns undefined if the list is current. LevelDB appends an edit before any read can see its tables. The scrubber
   * reports a corrupt MANIFEST.
   */
  catchUp(): Promise<void> | undefined {
    if (this.#isAbandoned || this.isCurrent()) return undefined
    return this.refresh().catch((error: unknown) => {
      if (!this.#isAbandoned) throw error
    })
  }

  isCurrent(): boolean {
    try {
      return this.#manifest?.fileBytes() === this.#appliedBytes
    } catch {
      // The refresh classifies the error.
      return false
    }
  }

  /**
   * Runs `open` for the closed engine, which replaces its MANIFEST. The list is current when `open` starts, and no table is
   * linked until it ends.
   */
  follow(open: () => Promise<void>): Promise<void> {
    return this.#reads.run(async () => {
      if (existsSync(path.join(this.directory, 'CURRENT'))) await this.#readEdits()
      this.#appliedBytes = -1
      await open()
      await this.#manifest?.follow()
      this.#watcher ??= this.#watch()
      await this.#readEdits()
    })
  }

  /** Restores the link of a table, unless it has been compacted. */
  async relink(table: LiveTable): Promise<void> {
    await this.#reads.run(() => this.links.add(this.#live.has(table.number) && !this.#isAbandoned ? [table] : []))
  }

  inLevel(level: number): readonly LiveTable[] {
    return this.#levels[level] as LiveTable[]
  }

  /** Returns the tables that may have keys in the span. */
  overlapping(span: Span): LiveTable[] {
    const found: LiveTable[] = []
    for (let level = 0; level < LEVELS; level++) {
      const tables = this.#levels[level] as LiveTable[]
      for (let i = level === 0 ? 0 : partitionPoint(tables, span.start, endsBefore); i < tables.length; i++) {
        const table = tables[i] as LiveTable
        if (!startsBefore(table, span.end)) break
        if (!endsBefore(table, span.start)) found.push(table)
      }
    }
    return found
  }

  /**
   * Returns the tables in which an iterator seeks: all of level 0, and in the others those from the span to the next key
   * above it. With `isReverse`, also the table with the next key below it.
   */
  around(span: Span, isReverse: boolean): LiveTable[] {
    const found = [...this.inLevel(0)]
    for (let level = 1; level < LEVELS; level++) {
      const tables = this.inLevel(level)
      const first = isReverse
        ? Math.max(0, partitionPoint(tables, span.start, startsBefore) - 1)
        : partitionPoint(tables, span.start, endsBefore)
      found.push(...tables.slice(first, partitionPoint(tables, span.end, endsBefore) + 1))
    }
    return found
  }

  /** The engine must be closed. Returns after the last edits have been read. */
  async stop(): Promise<void> {
    this.#watcher?.close()
    if (this.#manifest !== undefined) await this.refresh().catch(ignoreStorageError)
  }

  async #readEdits(): Promise<void> {
    try {
      this.#manifest ??= await Manifest.find(this.directory)
      await this.#apply(await this.#manifest.readOn(), this.#manifest)
      this.#appliedBytes = this.#manifest.readBytes
    } catch (error) {
      if (!(error instanceof DataStoreError) || error.code !== 'DAMAGED' || this.#isAbandoned) throw error
      this.#isAbandoned = true
      // Their compactions would go unnoticed, and the links would fill the disk.
      await this.links.remove([...this.#live.values()])
      throw error
    }
  }

  async #apply(tables: ReadonlyMap<number, LiveTable>, manifest: Manifest): Promise<void> {
    const changed = manifest.takeChanged()
    const added: LiveTable[] = []
    for (const number of changed) {
      const table = tables.get(number)
      if (table !== undefined && !this.#live.has(number)) added.push(table)
    }
    const compacted: LiveTable[] = []
    for (const number of changed) {
      const before = this.#live.get(number)
      if (before === undefined) continue
      const level = this.#levelOf(before)
      level.splice(level.indexOf(before, partitionPoint(level, before.firstKey, startsBefore)), 1)
      this.#live.delete(number)
      if (!tables.has(number)) compacted.push(before)
    }
    for (const number of changed) {
      const table = tables.get(number)
      if (table === undefined) continue
      const level = this.#levelOf(table)
      level.splice(partitionPoint(level, table.firstKey, startsBefore), 0, table)
      this.#live.set(number, table)
    }
    const outputs = manifest.takeOutputs()
    if (compacted.length > 0) this.#events.compacted(compacted, outputs)
    // After the event, because the inputs hold their space until they have been checked.
    await this.links.add(added)
    this.#events.changed(changed, manifest)
  }

  #levelOf({ level = 0 }: LiveTable): LiveTable[] {
    return this.#levels[level] as LiveTable[]
  }

  /** Also restores the length of a truncated table at once, because reading a mapped file past its end kills the process. */
  #watch(): FSWatcher | undefined {
    try {
      const watcher = watch(this.directory, { persistent: false }, (_, name) => {
        if (name?.startsWith('MANIFEST') === true) this.refresh().catch(ignoreStorageError)
        const table = this.#live.get(Number.parseInt(name ?? '', 10))
        if (table === undefined || name !== nameOf(table)) return
        const size = statSync(this.fileOf(table), { throwIfNoEntry: false })?.size
        if (size === undefined || size >= table.bytes) return
        truncateSync(this.fileOf(table), table.bytes)
        this.#events.truncated(table)
      })
      return watcher.on('error', () => watcher.close())
    } catch {
      // The system's limit of watchers is reached. The scrubber finds a truncated table.
      return undefined
    }
  }
}

function startsBefore(table: LiveTable, key: Uint8Array): boolean {
  return compareKeys(key, table.firstKey) > 0
}

function endsBefore(table: LiveTable, key: Uint8Array): boolean {
  return compareKeys(key, table.lastKey) > 0
}

/** The next refresh meets the error again. */
function ignoreStorageError(error: unknown): void {
  if (!(error instanceof DataStoreError)) throw error
}
