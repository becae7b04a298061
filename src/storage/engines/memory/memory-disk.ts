/**
 * The durable state of the memory engine, which survives simulated crashes. `MemoryDiskOptions` controls when writes
 * complete or fail.
 */
import { rangeContains } from '../../../base/index.ts'
import type { DataStoreError } from '../../data-store.ts'
import type { EngineEntry, EngineKey, EngineRange } from '../../kv-store.ts'
import { SortedTable, type TableChanges } from './sorted-table.ts'

export interface MemoryDiskOptions {
  /** Schedules `commit`, which makes a write durable. It must preserve order. By default, writes commit immediately. */
  readonly schedule?: (commit: () => void) => void
  /** Called before each write. A returned error fails it. */
  readonly fault?: () => DataStoreError | undefined
  /** How many recent writes can be lost, as from a corrupt LevelDB write-ahead log. Defaults to 0. */
  readonly losableWrites?: number
  /** If set, replaced and deleted records take space until a compaction, which reports the bytes that it rewrites. */
  readonly onCompaction?: ((rewrittenBytes: number) => void) | undefined
}

/** A staging file: bytes on the disk, bytes still in the page cache. */
export interface MemoryFile {
  bytes: Buffer
  syncedBytes: number
}

export class MemoryDisk {
  readonly #options: MemoryDiskOptions
  #table = SortedTable.EMPTY
  #crashes = 0
  /** By key, the size of its old records and tombstones. */
  readonly #garbage = new Map<EngineKey, number>()
  /** Oldest first. */
  readonly #recent: { readonly before: SortedTable; readonly changes: TableChanges }[] = []
  readonly files = new Map<string, MemoryFile>()
  /** The corruption record, which is durable immediately. */
  corruption: string | undefined
  /** Ranges removed by `loseRange` that no engine has recorded yet. */
  readonly holes: EngineRange[] = []
  #isUnreadable = false

  constructor(options: MemoryDiskOptions = {}) {
    this.#options = options
  }

  get table(): SortedTable {
    return this.#table
  }

  get isEmpty(): boolean {
    return this.#table === SortedTable.EMPTY && !this.#isUnreadable
  }

  get isUnreadable(): boolean {
    return this.#isUnreadable
  }

  /** Makes the engine fail to open. Call it between processes. */
  loseAll(): void {
    this.#isUnreadable = true
  }

  /** Simulates a missing table, which is detected at open. Call it between processes. */
  loseRange(range: EngineRange): void {
    const keys = [...this.#table.entries(range, false)].map(([key]) => key)
    this.#table = this.#table.with(new Map(keys.map((key) => [key, null])))
    this.#recent.length = 0
    this.holes.push(range)
  }

  /** Empties the engine, keeping the other files. */
  quarantine(): void {
    this.#isUnreadable = false
    this.holes.length = 0
    this.#garbage.clear()
    this.#table = SortedTable.EMPTY
    this.#recent.length = 0
  }

  /** Fences writes from a process that opened the disk before a crash. */
  get crashes(): number {
    return this.#crashes
  }

  /** Atomic, and durable on resolution. After a crash, a pending write is lost and never settles. */
  write(changes: TableChanges, crashesSeen: number): Promise<void> {
    return this.#durably(crashesSeen, () => {
      this.#recent.push({ before: this.#table, changes })
      if (this.#recent.length > (this.#options.losableWrites ?? 0)) this.#recent.shift()
      if (this.leavesGarbage) this.#addGarbage(changes)
      this.#table = this.#table.with(changes)
    })
  }

  get leavesGarbage(): boolean {
    return this.#options.onCompaction !== undefined
  }

  #addGarbage(changes: TableChanges): void {
    for (const [key, value] of changes) {
      const old = this.#table.get(key)
      const bytes = (old === undefined ? 0 : key.length + old.length) + (value === null ? key.length : 0)
      this.#garbage.set(key, (this.#garbage.get(key) ?? 0) + bytes)
    }
  }

  /** The size of the range's records and garbage. */
  bytesIn(range: EngineRange): number {
    let bytes = 0
    for (const [key, value] of this.#table.entries(range, false)) bytes += key.length + value.length
    for (const [key, garbageBytes] of this.#garbage) if (rangeContains(range, key)) bytes += garbageBytes
    return bytes
  }

  async compact(range: EngineRange, crashesSeen: number): Promise<void> {
    if (!this.leavesGarbage) return
    await this.#durably(crashesSeen, () => {
      const kept = [...this.#table.entries(range, false)]
      this.#options.onCompaction?.(kept.reduce((sum, [key, value]) => sum + key.length + value.length, 0))
      for (const key of this.#garbage.keys()) if (rangeContains(range, key)) this.#garbage.delete(key)
    })
  }

  /** Makes all completed writes immune to `loseWrites`. */
  settle(crashesSeen: number): Promise<void> {
    return this.#durably(crashesSeen, () => {
      this.#recent.length = 0
    })
  }

  /** Returns an independent copy of the current state. */
  copy(options: MemoryDiskOptions): MemoryDisk {
    const copy = new MemoryDisk(options)
    copy.#table = this.#table
    for (const [name, { bytes, syncedBytes }] of this.files)
      copy.files.set(name, { bytes: Buffer.from(bytes), syncedBytes })
    return copy
  }

  entries(): EngineEntry[] {
    return [...this.#table.entries({ start: '', end: '\uffff' }, false)]
  }

  /** Silently replaces a stored value, or removes it if `bytes` is null. */
  corrupt(key: EngineKey, bytes: Uint8Array | null): void {
    this.#table = this.#table.with(new Map([[key, bytes]]))
    this.#recent.length = 0
  }

  /** The number of writes that can be lost now. */
  get losable(): number {
    return this.#recent.length
  }

  /** Undoes `count` recent writes from index `first` (oldest first), keeping later ones. Call it between processes. */
  loseWrites(first: number, count: number): void {
    const lost = this.#recent[first]
    if (lost === undefined) return
    this.#table = lost.before
    for (const { changes } of this.#recent.slice(first + count)) this.#table = this.#table.with(changes)
    this.#recent.length = 0
  }

  syncFile(file: MemoryFile, crashesSeen: number): Promise<void> {
    const bytes = file.bytes.length
    return this.#durably(crashesSeen, () => {
      file.syncedBytes = Math.max(file.syncedBytes, bytes)
    })
  }

  /** Simulates power loss: pending writes and unsynced bytes are lost. */
  crash(): void {
    this.#crashes++
    for (const [name, file] of this.files) {
      if (file.syncedBytes === 0) this.files.delete(name)
      else file.bytes = file.bytes.subarray(0, file.syncedBytes)
    }
  }

  /** Simulates a process crash: pending writes are lost, but the page cache survives. */
  kill(): void {
    this.#crashes++
  }

  #durably(crashesSeen: number, apply: () => void): Promise<void> {
    return new Promise((resolve, reject) => {
      const commit = (): void => {
        if (crashesSeen !== this.#crashes) return
        const fault = this.#options.fault?.()
        if (fault !== undefined) {
          reject(fault)
          return
        }
        apply()
        resolve()
      }
      if (this.#options.schedule === undefined) commit()
      else this.#options.schedule(commit)
    })
  }
}
