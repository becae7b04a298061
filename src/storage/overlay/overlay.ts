/**
 * The overlay: applied writes that are not in the engine yet, comparable to a memtable whose write-ahead log is the
 * Raft log. An entry is durable before it is applied, so writing each to the engine at once would pay for a second
 * sync, and would store values that are overwritten moments later. The overlay instead collects the writes of all
 * groups for one batch.
 *
 * Life cycle of a write:
 * 1. It enters the *active* generation, where reads see it at once. It is *uncovered*, and the entry that it replaced
 *    is remembered.
 * 2. `setState` *covers* the group's writes with its *state record*: the applied index and term, descriptor, membership
 *    and state machine state.
 * 3. `freeze` makes the generation *frozen*. It undoes the uncovered writes there, and repeats them in a new active
 *    one.
 * 4. `OverlayDataStore` writes the frozen generation and its state records as one synced batch. Reads still see it.
 * 5. `thaw` releases it. The last few generations are kept for gets if there are enough of those, because the record
 *    cache admits no key that was only written.
 *
 * An ingested block or a slice of a range delete stays one *sorted run* until the flush, without an entry per record
 * (`overlay-runs.ts`). Entries override runs, so a run also overwrites the entries that its keys already have. Every
 * lookup checks the bounds of each run, so a short run, or one too many since the last flush, becomes ordinary entries.
 * A record of a run that is read is built once, and then counts towards the overlay's size. Write intents are not even
 * encoded until they are needed (`lazy-rows.ts`).
 *
 * Invariants:
 * - For each group, a frozen generation holds exactly the writes that its state record covers. Otherwise an entry would
 *   be applied twice, or not at all, after a crash.
 * - At most one generation is frozen.
 * - A lookup tries the active generation, the frozen one and then the flushed ones. The first entry or tombstone wins.
 *
 * Failure cases:
 * - A crash loses the overlay. Each group returns to its last flushed state record, and the Raft log replays the rest.
 * - A failed flush is fatal and is never retried. Its generation stays frozen, so reads remain correct until the exit.
 * - Installing or destroying a replica changes the engine directly. `drop` first discards the group's writes and the
 *   flushed generations.
 */
import { assert, isIntentRow } from '../../base/index.ts'
import { belongsTo, metadataRowsOf, reachesMetadataRows } from '../data-keys.ts'
import type { DataKey, GroupState, KeyRange, LazyPut, LazyRow, SortedRun } from '../data-store.ts'
import type { GroupId } from '../log-store.ts'
import { LazyRows } from './lazy-rows.ts'
import { OverlayGeneration } from './overlay-generation.ts'
import type { OverlaySlice } from './overlay-scan.ts'
import { captureOverlay } from './overlay-scan.ts'

/** A view of a buffer up to this size is retained without copying. */
const PINNED_BYTES_SMALL = 16 * 1024
/** A value is copied if its buffer is more than this many times larger. */
const PINNED_RATIO = 4
/** Limits on cached generations. Every miss searches all of them. */
const FLUSHED_BYTES_MAX = 32 * 1024 * 1024
const FLUSHED_MAX = 6
/**
 * Long-lived memory costs GC time, so a flushed generation is kept only with at least one read per this many writes.
 */
const READ_OF_WRITTEN = 4
/** A shorter run becomes ordinary entries, because each run slows down all lookups. */
const RUN_KEYS_MIN = 128

export class Overlay {
  #active = new OverlayGeneration(false)
  #frozen: OverlayGeneration | undefined
  /** Newest first. Invariant: they match the engine, except where a newer generation overrides them. */
  #flushed: OverlayGeneration[] = []
  /** Lookups since the last flush. */
  #lookups = 0
  /** A range was dropped after freezing, so the frozen generation must not be cached. */
  #isFrozenStale = false
  /** The uncovered writes, oldest first: group, key and previous entry. */
  #uncoveredGroups: GroupId[] = []
  #uncoveredKeys: DataKey[] = []
  #uncoveredPrevious: (Uint8Array | null | undefined)[] = []
  /** Writes of the active generation that are not materialised yet. */
  readonly #lazy = new LazyRows()
  /** Reset whenever a row or the set of generations changes. */
  #copies: OverlayCopies | undefined

  readonly #engineLacks: (row: DataKey) => boolean
  readonly #runKeysMin: number

  /** `engineLacks` returns true only if the engine certainly lacks a metadata row. */
  constructor(engineLacks: (row: DataKey) => boolean, runKeysMin = RUN_KEYS_MIN) {
    this.#runKeysMin = runKeysMin
    this.#engineLacks = engineLacks
  }

  get bytes(): number {
    return this.#active.bytes + this.#lazy.bytes + (this.#frozen?.bytes ?? 0)
  }

  /** The unflushed writes, including those of a running flush. */
  get size(): number {
    const active = this.#active
    const frozen = this.#frozen
    return active.size + active.sortedRuns.size + (frozen === undefined ? 0 : frozen.size + frozen.sortedRuns.size)
  }

  /** Written since the last flush began, and replaced by later writes. */
  get replacedBytes(): number {
    return this.#active.replacedBytes
  }

  get hasManyRuns(): boolean {
    return this.#active.sortedRuns.wantsFlush
  }

  /** Whether a flush has anything to write: a covered write comes with a state record. */
  get dirty(): boolean {
    return this.#active.states.size > 0
  }

  get frozen(): OverlayGeneration | undefined {
    return this.#frozen
  }

  /** The generations for reading `range`, newest first. */
  generations(range: KeyRange): readonly OverlayGeneration[] {
    if (reachesMetadataRows(range)) this.#writeLazyRows()
    return this.#frozen === undefined ? [this.#active] : [this.#active, this.#frozen]
  }

  /** Returns an immutable copy of the unflushed writes that covers at least these user keys and their metadata rows. */
  copy(range: KeyRange): OverlaySlice {
    this.#writeLazyRows()
    this.#copies ??= new OverlayCopies(this.generations(range))
    return this.#copies.covering(range)
  }

  /** Returns the unflushed value, null for a tombstone, or undefined. */
  pending(key: DataKey): Uint8Array | null | undefined {
    this.#lookups++
    if (isIntentRow(key)) this.#writeLazyRows()
    const value = this.#active.get(key)
    return value === undefined && this.#frozen !== undefined ? this.#frozen.get(key) : value
  }

  /** Returns a recently flushed entry, or undefined. Valid only if nothing is pending for the key. */
  flushed(key: DataKey): Uint8Array | null | undefined {
    for (const generation of this.#flushed) {
      const value = generation.get(key)
      if (value !== undefined) return value
    }
    return undefined
  }

  put(group: GroupId, key: DataKey, value: Uint8Array): void {
    if (isIntentRow(key)) this.#writeLazyRows()
    this.#write(group, key, ownable(value))
  }

  delete(group: GroupId, key: DataKey, valueBytes = 0): void {
    if (isIntentRow(key)) this.#writeLazyRows()
    // A record of the active generation never reaches the engine.
    if (valueBytes > 0 && this.#active.entry(key) === undefined) this.#active.hide(key, valueBytes)
    this.#write(group, key, null)
  }

  writeRun(group: GroupId, run: SortedRun): void {
    const active = this.#active
    if (run.deletedBytes !== undefined) active.hide(run.keys[0] as DataKey, run.deletedBytes)
    const isKeptWhole = run.keys.length >= this.#runKeysMin && !active.sortedRuns.isFull
    if (isKeptWhole) active.sortedRuns.add(group, run)
    this.#copies = undefined
    if (isKeptWhole && active.size === 0) return
    for (let i = 0; i < run.keys.length; i++) {
      const key = run.keys[i] as DataKey
      // An older entry would override the run.
      if (!isKeptWhole || active.entry(key) !== undefined) this.#write(group, key, run.valueAt(i))
    }
  }

  putLazily(group: GroupId, row: LazyRow): LazyPut {
    return this.#lazy.put(group, row)
  }

  deleteLazily(group: GroupId, put: LazyPut): void {
    // Avoid `delete`, which would materialise all other lazy rows, whose deletes would then do the same.
    if (!this.#lazy.delete(group, put)) this.#write(group, put.row.name, null)
  }

  /** Materialises the lazy rows as ordinary puts and deletes. */
  #writeLazyRows(): void {
    if (this.#lazy.isEmpty) return
    this.#copies = undefined
    for (const { group, row, isPutCovered, isDeleted } of this.#lazy.takeAll()) {
      if (isPutCovered) this.#active.write(row.name, row.encode())
      else this.#write(group, row.name, row.encode())
      if (isDeleted) this.#write(group, row.name, null)
    }
  }

  #write(group: GroupId, key: DataKey, value: Uint8Array | null): void {
    this.#copies = undefined
    const previous = this.#active.write(key, value)
    this.#uncoveredGroups.push(group)
    this.#uncoveredKeys.push(key)
    this.#uncoveredPrevious.push(previous)
  }

  setState(group: GroupId, state: GroupState): void {
    this.#active.setState(group, typeof state === 'function' ? state : ownable(state))
    this.#lazy.cover(group)
    this.#active.sortedRuns.cover(group)
    this.#forgetFinished(group)
    this.#keepUncovered((_, owner) => owner !== group)
  }

  /**
   * Drops the tombstones of write intents that were never flushed. The delete must be covered first, because until then
   * a flush could still write the intent.
   */
  #forgetFinished(group: GroupId): void {
    const keys = this.#uncoveredKeys
    for (let i = 0; i < keys.length; i++) {
      const key = keys[i] as DataKey
      if (this.#uncoveredPrevious[i] === undefined || this.#uncoveredGroups[i] !== group || !isIntentRow(key)) continue
      const hidesNothing = this.#frozen?.get(key) === undefined && this.#engineLacks(key)
      if (hidesNothing && this.#active.get(key) === null) this.#active.forget(key)
    }
  }

  /** Starts a new active generation and returns the covered writes for flushing. They stay readable. */
  freeze(): OverlayGeneration {
    assert(this.#frozen === undefined, 'one generation is flushed at a time')
    this.#writeLazyRows()
    this.#isFrozenStale = false
    const frozen = this.#active
    const active = new OverlayGeneration(frozen.order.wasScanned)
    const keys = this.#uncoveredKeys
    for (let i = keys.length - 1; i >= 0; i--) {
      const key = keys[i] as DataKey
      const value = frozen.entry(key)
      // Undo from newest to oldest. The first occurrence of a key has its current value.
      if (value !== undefined && active.entry(key) === undefined) active.write(key, value)
      frozen.restore(key, this.#uncoveredPrevious[i])
      this.#uncoveredPrevious[i] = undefined
    }
    frozen.sortedRuns.moveUncovered(active.sortedRuns)
    this.#active = active
    this.#frozen = frozen
    this.#copies = undefined
    return frozen
  }

  /** Marks the frozen generation as durable, and keeps it if it is worth caching. */
  thaw(): void {
    const frozen = this.#frozen
    this.#frozen = undefined
    this.#copies = undefined
    const written = frozen === undefined ? 0 : frozen.size + frozen.sortedRuns.size
    const shouldRetain = this.#lookups * READ_OF_WRITTEN >= written
    this.#lookups = 0
    if (!shouldRetain) this.#flushed = []
    if (frozen === undefined || this.#isFrozenStale || !shouldRetain) return
    const kept: OverlayGeneration[] = []
    let bytes = 0
    for (const generation of [frozen, ...this.#flushed]) {
      // Lookups may still build the records of its runs.
      bytes += generation.bytes + generation.sortedRuns.bytes
      if (bytes > FLUSHED_BYTES_MAX || kept.length === FLUSHED_MAX) break
      kept.push(generation)
    }
    this.#flushed = kept
  }

  /**
   * Drops the active writes in the range, including metadata rows, and the group's state record and uncovered writes. A
   * running flush is unaffected, so wait for it before changing the engine.
   */
  drop(group: GroupId, range: KeyRange): void {
    this.#writeLazyRows()
    // The caller is about to change the range in the engine, which invalidates cached generations.
    this.#flushed = []
    this.#isFrozenStale = true
    const active = this.#active
    for (let i = this.#uncoveredKeys.length - 1; i >= 0; i--) {
      if (this.#uncoveredGroups[i] === group)
        active.restore(this.#uncoveredKeys[i] as DataKey, this.#uncoveredPrevious[i])
    }
    active.forgetRange(range)
    active.sortedRuns.drop(group, range)
    active.forgetState(group)
    this.#copies = undefined
    this.#keepUncovered((key, owner) => owner !== group && !belongsTo(key, range))
  }

  #keepUncovered(keep: (key: DataKey, owner: GroupId) => boolean): void {
    const groups = this.#uncoveredGroups
    let kept = 0
    for (let i = 0; i < groups.length; i++) {
      const owner = groups[i] as GroupId
      const key = this.#uncoveredKeys[i] as DataKey
      if (!keep(key, owner)) continue
      groups[kept] = owner
      this.#uncoveredKeys[kept] = key
      this.#uncoveredPrevious[kept] = this.#uncoveredPrevious[i]
      kept++
    }
    groups.length = kept
    this.#uncoveredKeys.length = kept
    this.#uncoveredPrevious.length = kept
  }
}

/** The value itself, or a copy when it is a small part of a large buffer that it would otherwise keep alive. */
function ownable(value: Uint8Array): Uint8Array {
  const pinned = value.buffer.byteLength
  if (pinned <= PINNED_BYTES_SMALL || value.length * PINNED_RATIO >= pinned) return value
  return Buffer.from(value)
}

/** Small flushes delay the loop and the log only briefly. */
const FLUSH_BYTES = 4 * 1024 * 1024
/** Overwritten values never reach the engine. If they amount to this share, a later and larger flush saves work. */
const REPLACED_SHARE_MIN = 1 / 8
const REWRITTEN_FLUSH_BYTES = 16 * 1024 * 1024
/** A share of `storage.overlayBytes`. The remainder holds the writes applied during the flush. */
const REWRITTEN_SHARE_MAX = 1 / 3

/** Decides when the overlay is large enough to flush before the regular interval. */
export function wantsEarlyFlush({ bytes, replacedBytes, hasManyRuns }: Overlay, overlayBytesMax: number): boolean {
  if (hasManyRuns) return true
  if (bytes <= FLUSH_BYTES) return false
  const isRewritten = replacedBytes >= bytes * REPLACED_SHARE_MIN
  return !isRewritten || bytes > Math.min(REWRITTEN_FLUSH_BYTES, overlayBytesMax * REWRITTEN_SHARE_MAX)
}

/** Estimates the size of a range's unflushed writes. They count in full, even if they replace stored records. */
export function estimateOverlay(overlay: Overlay, range: KeyRange): { bytes: number; keys: number } {
  let overlayBytes = 0
  let overlayKeys = 0
  for (const generation of overlay.generations(range)) {
    const keys = generation.order.estimateCount(range.start, range.end)
    overlayKeys += keys
    if (generation.size > 0) overlayBytes += (generation.dataBytes * keys) / generation.size
    const inRuns = generation.sortedRuns.estimate(range)
    overlayKeys += inRuns.keys
    overlayBytes += inRuns.bytes
  }
  return { bytes: overlayBytes, keys: overlayKeys }
}

const USER_KEYS: KeyRange = { start: '', end: undefined }
const UNLIMITED = { reverse: false, keysOnly: false, itemsMax: Infinity, bytesMax: Infinity }

/**
 * Copies of one state of the overlay, for pinned views. Concurrent snapshots are pinned in the same turn, so a copy for
 * each would block the event loop for seconds. Ranges are copied individually until that has cost as much as one full
 * copy, which all further views then share.
 */
class OverlayCopies {
  readonly #generations: readonly OverlayGeneration[]
  /** The number of entries that may still be copied for individual ranges. */
  #budget: number
  #shared: OverlaySlice | undefined

  /** The generations are ordered newest first. Discard the instance when they change. */
  constructor(generations: readonly OverlayGeneration[]) {
    this.#generations = generations
    this.#budget = generations.reduce((sum, { size, sortedRuns }) => sum + size + sortedRuns.size, 0)
  }

  /** Returns an ascending slice that contains at least the given range of user keys, and their metadata rows. */
  covering(range: KeyRange): OverlaySlice {
    if (this.#budget <= 0) {
      this.#shared ??= this.#copy(USER_KEYS)
      return this.#shared
    }
    const slice = this.#copy(range)
    this.#budget -= slice.keys.length
    return slice
  }

  #copy(range: KeyRange): OverlaySlice {
    const records = captureOverlay(this.#generations, { ...range, ...UNLIMITED })
    const metadata = captureOverlay(this.#generations, { ...metadataRowsOf(range), ...UNLIMITED })
    return { keys: records.keys.concat(metadata.keys), values: records.values.concat(metadata.values) }
  }
}
