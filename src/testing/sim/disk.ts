/**
 * A store's simulated disk, with log files and a data engine. It outlives processes, which access it through `attach`.
 * It adds latency and errors to two crash models. In `MemoryFiles`, unsynced sectors may be lost, kept, torn or zeroed,
 * and the data of a failed write disappears on power loss. In `MemoryDisk`, writes are atomic and ordered.
 */
import { crc32 } from 'node:zlib'
import { assert, FORMAT_FIRST, type SeededRandom } from '../../base/index.ts'
import {
  DataStoreError,
  type DiskSpace,
  type FaultyOperation,
  type File,
  type FileSystem,
  type FormatMark,
  MemoryDisk,
  type MemoryDiskOptions,
  MemoryFiles,
  type SmallRecord,
} from '../../storage/index.ts'
import type { FaultCounts } from '../nemesis/fault-counts.ts'
import type { SimulatedProcess } from './simulated-process.ts'

export interface DiskSpeed {
  readonly syncUsMin: number
  readonly syncUsMax: number
  /** The rate of syncs that stall for up to `stallUsMax`. */
  readonly stallPerMille: number
  readonly stallUsMax: number
}

export const FAST_DISK: DiskSpeed = { syncUsMin: 120, syncUsMax: 400, stallPerMille: 0, stallUsMax: 0 }

/** A point-in-time copy, like a volume snapshot. */
export interface DiskCopy {
  readonly files: MemoryFiles
  readonly data: MemoryDisk
  readonly incarnation: string
  readonly generations: string | undefined
  readonly cluster: string | undefined
  readonly format: number
}

export type DiskError = 'EIO' | 'ENOSPC'

const SECTOR_BYTES = 512
/** Models the recent writes that exist only in LevelDB's write-ahead log. */
const LOSABLE_WRITES = 12

export class SimulatedDisk {
  speed: DiskSpeed = FAST_DISK
  /** Corruption was injected, so the store may report it. */
  isDamaged = false
  /** The disk was rolled back to an older copy, whose replicas must not participate. */
  isSetBack = false
  /** The number of errors injected into the current process, which justify its exit. */
  errorsInjected = 0
  /** The space that other programs take on a disk with a capacity. */
  otherBytes = 0
  /** The bytes that each compaction rewrote, and the free space at that time. */
  readonly compactions: { readonly rewrittenBytes: number; readonly availableBytes: number }[] = []
  readonly #capacityBytes: number | undefined
  readonly #random: SeededRandom
  readonly #counts: FaultCounts
  #files: MemoryFiles
  #data: MemoryDisk
  #incarnation: string
  #process: SimulatedProcess | undefined
  /** Log writes in flight. */
  #writing = 0
  /** Engine writes in flight, in order. */
  #committing: (() => void)[] = []
  #dataError: DiskError | undefined
  #cluster: string | undefined
  #generations: string | undefined
  /** A generation record that is not durable yet. */
  #pendingGenerations: string | undefined
  /** The directory's format marker. */
  #format = FORMAT_FIRST

  /** With a capacity, the disk reports its free space, and its engine keeps garbage until a compaction. */
  constructor(random: SeededRandom, counts: FaultCounts, capacityBytes?: number) {
    this.#capacityBytes = capacityBytes
    this.#random = random
    this.#counts = counts
    this.#files = this.#newFiles()
    this.#data = this.#newData()
    this.#incarnation = this.#newIncarnation()
  }

  get incarnation(): string {
    return this.#incarnation
  }

  /** Whether a log write is in flight. */
  get isWriting(): boolean {
    return this.#writing > 0
  }

  get data(): MemoryDisk {
    return this.#data
  }

  /** The durable directory generation record. */
  get generations(): string | undefined {
    return this.#generations
  }

  /** The format that log and data may hold. */
  get format(): number {
    return this.#format
  }

  copy(): DiskCopy {
    const data = this.#data.copy({})
    const { incarnation, generations, format } = this
    return { files: this.#files.copy(), data, incarnation, generations, cluster: this.#cluster, format }
  }

  /** Replaces the disk's contents with a copy. */
  rollBackTo({ files, data, incarnation, generations, cluster, format }: DiskCopy): void {
    assert(this.#process === undefined, 'a disk is replaced while no process uses it')
    this.#files = this.#newFiles()
    for (const path of files.paths()) this.#files.write(path, files.read(path))
    this.#data = data.copy(this.#dataOptions())
    this.#incarnation = incarnation
    this.#generations = generations
    this.#cluster = cluster
    this.#format = format
    this.isSetBack = true
  }

  /** The record of the cluster identity as `process` accesses it. */
  clusterOf(process: SimulatedProcess): SmallRecord {
    return {
      read: () => this.#cluster,
      write: (text) =>
        new Promise((resolve) => {
          if (!process.effect()) return
          process.arrival(this.#latencyUs(), () => {
            this.#cluster = text
            resolve()
          })
        }),
    }
  }

  /** The generation record as `process` accesses it. */
  generationsOf(process: SimulatedProcess): SmallRecord {
    return {
      read: () => this.#generations,
      write: (text) =>
        new Promise((resolve, reject) => {
          const error = this.#dataFault()
          if (error !== undefined) reject(error)
          else if (process.effect()) {
            this.#pendingGenerations = text
            process.arrival(this.#latencyUs(), () => {
              this.#generations = text
              this.#pendingGenerations = undefined
              resolve()
            })
          }
        }),
    }
  }

  /** The format marker as `process` accesses it. */
  markOf(process: SimulatedProcess): FormatMark {
    const now = (): number => this.#format
    return {
      get format() {
        return now()
      },
      raiseFormat: (format) =>
        new Promise((resolve, reject) => {
          const error = this.#dataFault()
          if (error !== undefined) reject(error)
          else if (process.effect()) {
            process.arrival(this.#latencyUs(), () => {
              this.#format = format
              resolve()
            })
          }
        }),
    }
  }

  get usedBytes(): number {
    return this.#files.usedBytes
  }

  get space(): DiskSpace | undefined {
    const capacityBytes = this.#capacityBytes
    if (capacityBytes === undefined) return undefined
    const usedBytes = this.otherBytes + this.usedBytes + this.#data.bytesIn({ start: '', end: '\uffff' })
    return { capacityBytes, availableBytes: capacityBytes - usedBytes }
  }

  /** Returns a file system for this process, which stops working when the process dies. */
  attach(process: SimulatedProcess): FileSystem {
    this.#process = process
    this.#writing = 0
    // A full disk, and faults injected while no process ran, carry over.
    const isSound = !this.#files.isFaulty && this.#dataError === undefined
    this.errorsInjected = isSound ? 0 : 1
    return new ProcessFiles(this.#files, process)
  }

  /** Simulates a process crash. The page cache survives. */
  kill(): void {
    this.#settleSome()
    this.#files.kill()
    this.#data.kill()
    this.#dataError = undefined
    this.#process = undefined
  }

  /** Simulates power loss. Unsynced data may be lost in part or in full. */
  losePower(): void {
    this.#settleSome()
    this.#files.crash()
    this.#data.crash()
    this.#dataError = undefined
    this.#process = undefined
  }

  /** Replaces the disk with an empty one. */
  wipe(): void {
    assert(this.#process === undefined, 'a disk is replaced while no process uses it')
    this.#files = this.#newFiles()
    this.#data = this.#newData()
    this.#incarnation = this.#newIncarnation()
    this.#generations = undefined
    this.#cluster = undefined
    this.#format = FORMAT_FIRST
    this.isDamaged = false
    this.isSetBack = false
  }

  /** Fails this kind of log operation until the process exits. */
  breakLog(operation: FaultyOperation, error: DiskError): void {
    this.errorsInjected++
    this.#counts.add(`disk-${operation}-${error}`)
    this.#files.break(operation, error)
  }

  /** Limits the log's free space. */
  fill(freeBytes: number): void {
    this.errorsInjected++
    this.#counts.add('disk-full')
    this.#files.capacityBytes = this.#files.usedBytes + freeBytes
  }

  /** Fails engine writes until the process exits. */
  breakData(error: DiskError): void {
    this.errorsInjected++
    this.#counts.add(`data-write-${error}`)
    this.#dataError = error
  }

  /** Clears all faults except corruption. */
  heal(): void {
    this.#files.heal()
    this.#dataError = undefined
    this.speed = FAST_DISK
  }

  /** Flips a bit in the log. Returns false if the log is empty. */
  flipBit(): boolean {
    const location = this.#randomLocation(1)
    if (location === undefined) return false
    this.#files.flipBit(location.path, location.offset, this.#random.below(8))
    return this.#damaged('disk-bit-flip')
  }

  /** Writes one sector of the log over another one. */
  misdirectWrite(): boolean {
    const from = this.#randomLocation(SECTOR_BYTES)
    const to = this.#randomLocation(SECTOR_BYTES)
    if (from === undefined || to === undefined) return false
    const sector = this.#files.read(from.path).subarray(from.offset, from.offset + SECTOR_BYTES)
    this.#files.overwrite(to.path, to.offset, sector)
    return this.#damaged('disk-misdirected-write')
  }

  /** Flips a bit of a record in the data engine. */
  flipStoredBit(): boolean {
    const [key, value] = this.#random.pick(this.#data.entries()) ?? []
    if (key === undefined || value === undefined || value.length === 0) return false
    const changed = Buffer.from(value)
    const at = this.#random.below(value.length)
    changed[at] = (changed[at] ?? 0) ^ (1 << this.#random.below(8))
    this.#data.corrupt(key, changed)
    return this.#damaged('data-bit-flip')
  }

  /** Injects corruption that is detected at open: missing batches, missing records, or an engine that cannot open. */
  damageEngine(): boolean {
    assert(this.#process === undefined, 'an engine loses files while no process uses it')
    const { losable } = this.#data
    const entries = this.#data.entries()
    if (entries.length === 0) return false
    const kind = this.#random.below(3)
    if (kind === 0) {
      this.#data.loseAll()
      return this.#damaged('data-engine-lost')
    }
    if (kind === 1 && losable > 0) {
      this.#data.loseWrites(this.#random.below(losable), this.#random.between(1, 3))
      return this.#damaged('data-write-lost')
    }
    const first = this.#random.below(entries.length)
    const last = Math.min(entries.length - 1, first + this.#random.below(entries.length))
    this.#data.loseRange({ start: entries[first]?.[0] ?? '', end: `${entries[last]?.[0]}\0` })
    return this.#damaged('data-part-lost')
  }

  #damaged(fault: string): true {
    this.isDamaged = true
    this.#counts.add(fault)
    return true
  }

  /** A fingerprint of all files' bytes. */
  fingerprint(): number {
    let sum = 0
    for (const path of this.#files.paths()) sum = crc32(this.#files.read(path), sum)
    return sum
  }

  #randomLocation(bytes: number): { path: string; offset: number } | undefined {
    const path = this.#random.pick(this.#files.paths())
    if (path === undefined) return undefined
    const { length } = this.#files.read(path)
    if (length < bytes) return undefined
    const offset = this.#random.below(length - bytes + 1)
    return { path, offset: bytes === 1 ? offset : offset - (offset % SECTOR_BYTES) }
  }

  /** Applies a random prefix of the engine writes in flight. */
  #settleSome(): void {
    const committing = this.#committing
    this.#committing = []
    const survive = this.#random.below(committing.length + 1)
    for (const commit of committing.slice(0, survive)) commit()
    if (this.#pendingGenerations !== undefined && this.#random.chance(500)) this.#generations = this.#pendingGenerations
    this.#pendingGenerations = undefined
  }

  #latencyUs(): number {
    const { syncUsMin, syncUsMax, stallPerMille, stallUsMax } = this.speed
    const latencyUs = this.#random.between(syncUsMin, syncUsMax)
    if (!this.#random.chance(stallPerMille)) return latencyUs
    this.#counts.add('disk-stall')
    return latencyUs + this.#random.below(stallUsMax)
  }

  #newFiles(): MemoryFiles {
    const report = (run: () => void): void => {
      this.#writing++
      this.#process?.arrival(this.#latencyUs(), () => {
        this.#writing--
        run()
      })
    }
    const clock = {
      soon: report,
      after: (_delayMs: number, run: () => void) => {
        report(run)
        return { cancel: () => {} }
      },
    }
    return new MemoryFiles({ random: this.#random, clock, sectorBytes: SECTOR_BYTES })
  }

  #newData(): MemoryDisk {
    return new MemoryDisk(this.#dataOptions())
  }

  #dataOptions(): MemoryDiskOptions {
    return {
      losableWrites: LOSABLE_WRITES,
      schedule: (commit) => {
        const process = this.#process
        if (process?.effect() !== true) return
        this.#committing.push(commit)
        process.arrival(this.#latencyUs(), () => this.#committing.shift()?.())
      },
      fault: () => this.#dataFault(),
      onCompaction:
        this.#capacityBytes === undefined
          ? undefined
          : (rewrittenBytes) =>
              this.compactions.push({ rewrittenBytes, availableBytes: this.space?.availableBytes ?? 0 }),
    }
  }

  #dataFault(): DataStoreError | undefined {
    const error = this.#dataError
    if (error === undefined) return undefined
    return new DataStoreError(error === 'ENOSPC' ? 'DISK_FULL' : 'IO_ERROR', `simulated ${error}`)
  }

  #newIncarnation(): string {
    return `disk-${this.#random.bits().toString(36)}`
  }
}

/** A process's view of the files. Operations after its death have no effect. */
class ProcessFiles implements FileSystem {
  readonly #files: MemoryFiles
  readonly #process: SimulatedProcess

  constructor(files: MemoryFiles, process: SimulatedProcess) {
    this.#files = files
    this.#process = process
  }

  get root(): string {
    return this.#files.root
  }

  list(directory: string): string[] {
    return this.#files.list(directory)
  }

  makeDirectory(): void {
    if (this.#process.effect()) this.#files.makeDirectory()
  }

  open(path: string, mode: 'append' | 'read'): File {
    if (mode === 'append' && !this.#process.effect()) return new DeadFile()
    return new ProcessFile(this.#files.open(path, mode), this.#process)
  }

  remove(path: string): void {
    if (this.#process.effect()) this.#files.remove(path)
  }

  rename(from: string, to: string): void {
    if (this.#process.effect()) this.#files.rename(from, to)
  }

  truncate(path: string, bytes: number): void {
    if (this.#process.effect()) this.#files.truncate(path, bytes)
  }

  create(path: string, bytes: Uint8Array): void {
    if (this.#process.effect()) this.#files.create(path, bytes)
  }

  syncDirectory(directory: string): void {
    if (this.#process.effect()) this.#files.syncDirectory(directory)
  }
}

class ProcessFile implements File {
  readonly #file: File
  readonly #process: SimulatedProcess

  constructor(file: File, process: SimulatedProcess) {
    this.#file = file
    this.#process = process
  }

  get size(): number {
    return this.#file.size
  }

  readSync(offset: number, length: number): Uint8Array {
    return this.#file.readSync(offset, length)
  }

  appendAndSync(buffers: readonly Uint8Array[], done: (error: NodeJS.ErrnoException | undefined) => void): void {
    if (this.#process.effect()) this.#file.appendAndSync(buffers, done)
  }

  close(): void {
    this.#file.close()
  }
}

/** The file returned to a dead process. */
class DeadFile implements File {
  readonly size = 0

  readSync(): Uint8Array {
    return new Uint8Array(0)
  }

  appendAndSync(): void {
    // The callback is never invoked.
  }

  close(): void {
    // Nothing is open.
  }
}
