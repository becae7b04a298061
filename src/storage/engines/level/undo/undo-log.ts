/**
 * Copy-on-write snapshots for LevelDB, whose own must not outlast a write (see `write-gate.ts`). An iterator could
 * serve as a long snapshot, but it retains every table, so random overwrites would double the engine's size. Its seeks
 * also walk over tombstones on the calling thread.
 *
 * Life cycle:
 * 1. A snapshot registers its key ranges. A client's pinned view covers only the shards that the store leads.
 * 2. Before a batch first writes one of these keys, the undo log saves the current value, its *pre-image*, in
 *    `level.undo/`. Pre-images are read within the write gate, 32 at a time, which three threads share while the reads
 *    wait for the disk.
 * 3. The snapshot reads the live engine, and then substitutes the pre-images (`undo-snapshot.ts`). It remembers some
 *    ranges that were deleted or filled after its start, so that its scans need not step over those keys.
 * 4. If a pinned view discards a range, its snapshot registers only the rest. The pre-images that were saved remain.
 *
 * A snapshot thus needs disk space for one version of each key that is written while it is open, and no memory per key.
 *
 * Snapshots share their pre-images within a *segment*: an append-only file with an index, which is deleted with its
 * last snapshot, or at the next start. New snapshots start another segment once the current one holds a few MiB that
 * closed ones have left, so that overlapping snapshots cannot keep it forever. Clients, backups and replicas have
 * separate segments, so that ending the snapshots of one of them frees its space.
 *
 * Invariant: a pre-image is saved before its write, and no other write runs in between.
 *
 * Failure cases: a segment is deleted if it cannot be written, if it would take the space that the next compaction
 * needs, or as soon as half of the disk's reserve is in use. Writes proceed. Its pinned views fail with
 * `SNAPSHOT_LOST`, and its Raft snapshots start again. While the store rejects writes, a segment of clients or backups
 * may stay as long as it is no larger than a quarter of the free space.
 */
import path from 'node:path'
import { setImmediate as yieldToLoop } from 'node:timers/promises'
import { DataStoreError, type ViewHolder, type ViewSpace } from '../../../data-store.ts'
import type { EngineKey, EngineRange } from '../../../kv-store.ts'
import type { PreImages } from './pre-images.ts'
import { SaveCost } from './save-cost.ts'
import { type SegmentOptions, UndoSegment, type UndoSpace } from './undo-segment.ts'

/** Each segment saves its own copy of a value, so this limit doubles with each beyond the second. */
const GARBAGE_BYTES_MAX = 4 * 1024 * 1024
/** Sorting this many keys blocks the event loop for about a millisecond. */
const SLICE_KEYS = 4_096
/** A slice is saved in parts that take about this long, so that `cost` soon shows a slow disk. */
const PART_MS = 100
const PART_KEYS_MIN = 256

interface OpenSnapshot {
  ranges: readonly EngineRange[]
  loss?: DataStoreError
}

export class UndoLog implements UndoSpace {
  freeBytesMin = 0
  rejectsWrites = false
  savedBytes = 0
  /** Starts afresh when the last snapshot ends, because nothing is measured until the next one. */
  cost = new SaveCost()
  readonly #options: SegmentOptions
  /** Oldest first. */
  readonly #segments = new Set<UndoSegment>()
  readonly #open = new Set<OpenSnapshot>()
  readonly #deletions = new Map<UndoSegment, Promise<void>>()
  readonly #closed = new DataStoreError('CLOSED', 'the snapshot is closed')
  #lastSnapshot = 0

  constructor(options: SegmentOptions) {
    this.#options = options
  }

  get hasSnapshots(): boolean {
    return this.#segments.size > 0
  }

  /** Whether a snapshot would be lost if a compaction left less than `freeBytesMin`. */
  get needsFreeBytes(): boolean {
    return [...this.#segments].some(({ holder }) => holder === undefined || !this.rejectsWrites)
  }

  get viewSpace(): ViewSpace {
    const heldBytes = { client: 0, backup: 0 }
    for (const { holder, diskBytes } of this.#segments) if (holder !== undefined) heldBytes[holder] += diskBytes
    const freeingBytes = [...this.#deletions.keys()].reduce((sum, { diskBytes }) => sum + diskBytes, 0)
    return { heldBytes, isFreedAtOnce: true, freeingBytes }
  }

  /** Whether a write to the range may need a pre-image. */
  covers(range: EngineRange): boolean {
    for (const segment of this.#segments) if (segment.covers(range)) return true
    return false
  }

  retain(ranges: readonly EngineRange[], holder?: ViewHolder): PreImages {
    const snapshot = ++this.#lastSnapshot
    const segment = this.#segmentFor(snapshot, holder)
    segment.add(snapshot, ranges)
    const open: OpenSnapshot = { ranges }
    this.#open.add(open)
    // Every read of the live engine is followed by one of these, so none that saw an excised block succeeds.
    const read: UndoSegment['read'] = (run) => (open.loss === undefined ? segment.read(run) : Promise.reject(open.loss))
    return {
      started: Promise.resolve(),
      get: async (keys) => (await read((file) => file.get(snapshot, keys))) ?? keys.map(() => undefined),
      scan: async (range, reverse, itemsMax) => {
        const page = await read((file) => file.scan(snapshot, range, reverse, itemsMax))
        return { entries: page?.entries ?? [], lastKey: page?.lastKey, emptyRanges: segment.emptyRangesOf(snapshot) }
      },
      narrow: (kept) => {
        open.ranges = kept
        segment.narrow(snapshot, kept)
      },
      release: () => {
        this.#open.delete(open)
        if (segment.remove(snapshot)) this.#destroy(segment, this.#closed)
      },
    }
  }

  /** Fails the snapshots that overlap the ranges, whose records are about to disappear without pre-images. */
  invalidate(lost: readonly EngineRange[]): void {
    for (const open of this.#open)
      if (open.ranges.some(({ start, end }) => lost.some((range) => range.start < end && start < range.end)))
        open.loss ??= new DataStoreError('IO_ERROR', 'records of the snapshot are corrupt on this store')
  }

  /** Saves the pre-images of keys that are about to be written. No other write may run until theirs has completed. */
  async save(keys: readonly EngineKey[]): Promise<void> {
    let partKeys = PART_KEYS_MIN
    for (let from = 0; from < keys.length && this.hasSnapshots; from += SLICE_KEYS) {
      if (from > 0) await yieldToLoop()
      const sorted = keys.slice(from, from + SLICE_KEYS).sort()
      for (let next = 0; next < sorted.length;) {
        const part = sorted.slice(next, next + partKeys)
        next += part.length
        const ms = await this.#savePart(part)
        partKeys = ms < PART_MS ? Math.min(SLICE_KEYS, 2 * partKeys) : Math.max(PART_KEYS_MIN, partKeys / 2)
      }
    }
  }

  /** Returns the time that it took. */
  async #savePart(sorted: readonly EngineKey[]): Promise<number> {
    const { cost } = this
    let coveredKeys = 0
    let ms = 0
    for (const segment of [...this.#segments]) {
      try {
        const saved = await segment.save(sorted)
        coveredKeys = Math.max(coveredKeys, saved.coveredKeys)
        ms += saved.ms
      } catch (error) {
        if (!(error instanceof DataStoreError)) throw error
        this.#destroy(segment, error)
      }
    }
    cost.record(sorted.length, coveredKeys, ms)
    return ms
  }

  async close(): Promise<void> {
    for (const segment of this.#segments) this.#destroy(segment, this.#closed)
    await Promise.all(this.#deletions.values())
  }

  #segmentFor(snapshot: number, holder: ViewHolder | undefined): UndoSegment {
    const segments = [...this.#segments].filter((segment) => segment.holder === holder)
    const newest = segments.at(-1)
    const garbageBytesMax = GARBAGE_BYTES_MAX * 2 ** Math.max(0, segments.length - 2)
    if (newest !== undefined && newest.garbageBytes < garbageBytesMax) return newest
    const directory = path.join(this.#options.directory, String(snapshot))
    const segment: UndoSegment = new UndoSegment({ ...this.#options, directory }, holder, this, (reason) =>
      this.#destroy(segment, reason),
    )
    this.#segments.add(segment)
    return segment
  }

  #destroy(segment: UndoSegment, reason: DataStoreError): void {
    if (!this.#segments.delete(segment)) return
    if (!this.hasSnapshots) this.cost = new SaveCost()
    const deletion = segment.destroy(reason).finally(() => this.#deletions.delete(segment))
    this.#deletions.set(segment, deletion)
  }
}
