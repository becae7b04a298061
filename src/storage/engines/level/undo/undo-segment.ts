/**
 * A set of snapshots that share one undo file. It decides which pre-images they need. The file is created for the first
 * of those, and deleted with the last snapshot. If it fails, these snapshots are lost, and the write proceeds.
 */
import { promises as fs } from 'node:fs'
import { DataStoreError } from '../../../data-store.ts'
import { diskSpaceOf } from '../../../directory/disk-space.ts'
import type { EngineKey, EngineRange } from '../../../kv-store.ts'
import { partitionPoint } from '../partition-point.ts'
import { type OpenIndex, type Overwrite, UndoFile, type Version } from './undo-file.ts'

/** The sizes of values are unknown until they are read, so reads grow from few keys while the values stay small. */
const READ_KEYS_MIN = 16
const READ_KEYS_MAX = 256
const APPEND_BYTES = 1024 * 1024
/** The interval between checks of the free space. A smaller file is allowed on any disk, so that shards can move away. */
const CHECK_BYTES = 2 * 1024 * 1024
/** The size of an index entry, without its key. */
const INDEX_BYTES = 32

export interface SegmentOptions {
  readonly directory: string
  readonly openIndex: OpenIndex
  /** Reads the live engine. */
  readonly getMany: (keys: readonly EngineKey[]) => Promise<(Uint8Array | undefined)[]>
  /** The disk space that must stay free. */
  readonly freeBytesMin: () => number
}

interface Member {
  readonly ranges: readonly EngineRange[]
  /** Equal for equal ranges. */
  readonly signature: string
  savedBytes: number
}

export class UndoSegment {
  /** The bytes that were saved for snapshots that have closed. */
  garbageBytes = 0
  readonly #options: SegmentOptions
  /** By snapshot number, in ascending order. */
  readonly #members = new Map<number, Member>()
  readonly #operations = new Set<Promise<unknown>>()
  #file: UndoFile | undefined
  #hasDirectory = false
  #uncheckedBytes = 0
  /** Why the segment has ended. */
  #end: DataStoreError | undefined

  constructor(options: SegmentOptions) {
    this.#options = options
  }

  add(snapshot: number, ranges: readonly EngineRange[]): void {
    this.#members.set(snapshot, { ranges, signature: JSON.stringify(ranges), savedBytes: 0 })
  }

  /** Returns whether no snapshot is left. */
  remove(snapshot: number): boolean {
    this.garbageBytes += this.#members.get(snapshot)?.savedBytes ?? 0
    this.#members.delete(snapshot)
    return this.#members.size === 0
  }

  /** Resolves with undefined if nothing has been saved. */
  async read<T>(read: (file: UndoFile) => Promise<T>): Promise<T | undefined> {
    if (this.#end !== undefined) throw this.#end
    return this.#file && (await this.#track(read(this.#file)))
  }

  /** Saves the pre-images that are missing. The keys must be sorted. One call at a time. */
  async save(keys: readonly EngineKey[]): Promise<void> {
    const newest = this.#newestCovering(keys)
    const isCovered = (_: unknown, i: number): boolean => newest[i] !== 0 && keys[i] !== keys[i - 1]
    const covered = keys.filter(isCovered)
    if (covered.length > 0) await this.#track(this.#save(covered, newest.filter(isCovered)))
  }

  /** For each key, the newest snapshot that covers it, or 0. */
  #newestCovering(keys: readonly EngineKey[]): Float64Array {
    const newest = new Float64Array(keys.length)
    const latest = new Map<string, number>()
    for (const [snapshot, { signature }] of this.#members) latest.set(signature, snapshot)
    const positionOf = (bound: EngineKey): number => partitionPoint(keys, (key) => key < bound)
    for (const [snapshot, { ranges, signature }] of this.#members) {
      if (latest.get(signature) !== snapshot) continue
      for (const { start, end } of ranges) newest.fill(snapshot, positionOf(start), positionOf(end))
    }
    return newest
  }

  async #save(keys: readonly EngineKey[], newest: Float64Array): Promise<void> {
    this.#hasDirectory = true
    this.#file ??= await UndoFile.create(this.#options.directory, this.#options.openIndex)
    const open = [...this.#members.keys()]
    const overwrites: Overwrite[] = []
    for (const [i, versions] of (await this.#file.versionsOf(keys)).entries()) {
      const snapshot = newest[i] as number
      if ((versions.at(-1)?.snapshot ?? 0) >= snapshot) continue
      overwrites.push({ key: keys[i] as EngineKey, snapshot, versions: visibleVersions(versions, open) })
    }
    await this.#copy(this.#file, overwrites)
  }

  async #copy(file: UndoFile, overwrites: Overwrite[]): Promise<void> {
    for (let count = READ_KEYS_MIN; overwrites.length > 0 && this.#end === undefined; ) {
      const values: (Uint8Array | undefined)[] = []
      let bytes = 0
      while (values.length < overwrites.length && bytes < APPEND_BYTES) {
        const slice = overwrites.slice(values.length, values.length + count)
        const read = await this.#options.getMany(slice.map(({ key }) => key))
        const sliceBytes = this.#charge(slice, read)
        count = Math.ceil(Math.min(READ_KEYS_MAX, 4 * count, (count * APPEND_BYTES) / sliceBytes))
        values.push(...read)
        bytes += sliceBytes
      }
      await this.#checkSpace(file, bytes)
      await file.append(overwrites.splice(0, values.length), values)
    }
  }

  /** Attributes each value to its snapshot, and returns their total size. */
  #charge(overwrites: readonly Overwrite[], values: readonly (Uint8Array | undefined)[]): number {
    let total = 0
    for (const [i, { key, snapshot }] of overwrites.entries()) {
      const bytes = INDEX_BYTES + key.length + (values[i]?.length ?? 0)
      const member = this.#members.get(snapshot)
      if (member === undefined) this.garbageBytes += bytes
      else member.savedBytes += bytes
      total += bytes
    }
    return total
  }

  async #checkSpace(file: UndoFile, bytes: number): Promise<void> {
    this.#uncheckedBytes += bytes
    if (this.#uncheckedBytes < CHECK_BYTES) return
    this.#uncheckedBytes = 0
    const [disk] = await Promise.all([diskSpaceOf(this.#options.directory), file.writeBack()])
    if (disk !== undefined && disk.availableBytes - bytes < this.#options.freeBytesMin())
      throw new DataStoreError('DISK_FULL', 'the disk is nearly full')
  }

  /** A failure is reported as IO_ERROR, because it says nothing about the replica that a snapshot reads. */
  async #track<T>(operation: Promise<T>): Promise<T> {
    this.#operations.add(operation)
    try {
      return await operation
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : String(cause)
      throw new DataStoreError('IO_ERROR', `its overwritten values could not be retained: ${reason}`, { cause })
    } finally {
      this.#operations.delete(operation)
    }
  }

  /** Fails later reads with `reason`, and deletes the file. Never rejects, because the next start deletes leftovers. */
  async destroy(reason: DataStoreError): Promise<void> {
    this.#end = reason
    this.#members.clear()
    await Promise.allSettled(this.#operations)
    await this.#file?.close().catch(() => {})
    if (this.#hasDirectory) await fs.rm(this.#options.directory, { recursive: true, force: true }).catch(() => {})
  }
}

/** Returns the versions that one of the open snapshots, in ascending order, may read. */
function visibleVersions(versions: readonly Version[], open: readonly number[]): Version[] {
  const visible: Version[] = []
  let next = 0
  for (const version of versions) {
    const first = next
    while ((open[next] ?? Number.POSITIVE_INFINITY) <= version.snapshot) next++
    if (next > first) visible.push(version)
  }
  return visible
}
