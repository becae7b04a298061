/**
 * The data store: an in-memory overlay of unflushed writes over an ordered engine. It merges reads, flushes on request,
 * and sequences snapshot installation and range deletion so that they survive crashes.
 */
import { assert, type Clock, EMPTY_BYTES, FLOW } from '../../base/index.ts'
import type { RangeCacheLimits } from '../cache/range-cache.ts'
import { belongsTo, expiryOf, expiryRowKey, metadataRowsOf } from '../data-keys.ts'
import {
  type BulkWork,
  type CacheStats,
  type DamagedGroup,
  type DataKey,
  type DataStore,
  DataStoreError,
  type GroupState,
  type Interruption,
  type KeyRange,
  type LazyPut,
  type LazyRow,
  type LossListener,
  type PinnedData,
  type RangeSize,
  type ReadBounds,
  type RecordCount,
  type ScanOptions,
  type ScanPage,
  type ScrubStats,
  type SnapshotExport,
  type SnapshotImport,
  type SortedRun,
  type SpaceContext,
  type ViewHolder,
  type ViewSpace,
} from '../data-store.ts'
import { engineError } from '../engines/engine-error.ts'
import type { LevelKvStore } from '../engines/level/index.ts'
import type { ChecksummedKvStore } from '../integrity/checksummed-kv-store.ts'
import { Losses } from '../integrity/losses.ts'
import type { Scrubber } from '../integrity/scrubber.ts'
import type { Overlap } from '../kv-store.ts'
import { dataKeyOf, engineRange, METADATA_RANGE, replicatedRangesOf } from '../layout.ts'
import type { GroupId } from '../log-store.ts'
import { estimateOverlay, Overlay, wantsEarlyFlush } from '../overlay/overlay.ts'
import { type Pause, SnapshotReceiver, type Staging } from '../raft-snapshots/index.ts'
import { KeyCounts } from '../sampling/key-counts.ts'
import { RangeSizer } from '../sampling/range-sizer.ts'
import type { Count } from '../sampling/record-counter.ts'
import { ExpiryIndex } from '../space/expiry-index.ts'
import { ExpiryPruner } from '../space/expiry-pruner.ts'
import { SpaceReclaimer, type SpaceReclaimerOptions } from '../space/space-reclaimer.ts'
import { fillBatch } from './fill-batch.ts'
import { MetadataFilter } from './metadata-filter.ts'
import { PinnedView } from './pinned-view.ts'
import { ReadPath } from './read-path.ts'
import { encodeStates, StoredGroups, type StoredGroupsParts } from './stored-groups.ts'

/**
 * This much of a flush that saves pre-images does not count for the overlay's limit. A small overlay may be full when a
 * view opens, and paced writes must continue during its flush.
 */
const SLOW_FLUSH_BYTES_MAX = 4 * 1024 * 1024

/** The components and the replayed state. */
export interface OverlayDataStoreParts extends StoredGroupsParts {
  /** The engine, with checksum verification. */
  readonly kv: ChecksummedKvStore
  /** The same engine, if it is LevelDB. */
  readonly level: LevelKvStore | undefined
  /** See `LossesOptions`. */
  readonly repairedKeys: number
  readonly scrubber: Scrubber
  readonly staging: Staging
  /** The first unused staging file number. */
  readonly nextStagingNumber: number
  readonly overlayBytesMax: number
  readonly cacheBytes: number
  readonly rangeCacheLimits: RangeCacheLimits | undefined
  readonly runKeysMin: number | undefined
  readonly measureOverlap: (() => Promise<Overlap>) | undefined
  readonly measureMerge: SpaceReclaimerOptions['measureMerge']
  readonly shrinkMerge: SpaceReclaimerOptions['shrinkMerge']
  readonly measureExpansion: SpaceReclaimerOptions['measureExpansion']
  readonly clock: Clock
  readonly pause: Pause
  readonly onFatal: (error: DataStoreError) => void
}

export class OverlayDataStore implements DataStore {
  flushesOnClose = true
  readonly #parts: OverlayDataStoreParts
  readonly #kv: ChecksummedKvStore
  readonly #overlay: Overlay
  readonly #reads: ReadPath
  readonly #metadataFilter: MetadataFilter
  readonly #expiryIndex: ExpiryIndex
  readonly #sizer: RangeSizer
  readonly #pruner: ExpiryPruner
  readonly #reclaimer: SpaceReclaimer
  readonly #groups: StoredGroups
  /** Groups being installed or destroyed, which must not be accessed. */
  readonly #busy = new Set<GroupId>()
  readonly #work = new Set<Promise<unknown>>()
  readonly #imports = new Set<SnapshotReceiver>()
  /** The open views, each with the ledger's `changedBytes` at its start. */
  readonly #views = new Map<PinnedView, { readonly holder: ViewHolder | undefined; readonly changedBytes: number }>()
  #stagingNumber: number
  #flushing: Promise<void> | undefined
  #nextFlush: Promise<void> | undefined
  #failure: DataStoreError | undefined
  /** The next flush includes records that have changed group. */
  #passesOn = false
  /** The earliest expiry time written since `takeEarliestExpiry`. */
  #earliestExpiryMs = Number.POSITIVE_INFINITY
  readonly #losses: Losses

  constructor(parts: OverlayDataStoreParts) {
    this.#parts = parts
    this.#kv = parts.kv
    const engineLacks = (row: DataKey): boolean => this.#lacks(row)
    this.#overlay = new Overlay(engineLacks, parts.runKeysMin)
    const track = (work: Promise<unknown>): void => this.#track(work)
    this.#reads = new ReadPath({ ...parts, overlay: this.#overlay, engineLacks, track })
    this.#metadataFilter = new MetadataFilter(parts.kv, METADATA_RANGE)
    this.#expiryIndex = new ExpiryIndex(parts.kv, parts.ledger, (error) => this.#fail(error, 'update the expiry index'))
    const flushed = (): Promise<void> | undefined => this.#flushing
    const lacksRoom = (): Promise<boolean> => this.#reclaimer.lacksRoomToWrite()
    this.#pruner = new ExpiryPruner({ ...parts, index: this.#expiryIndex, flushed, lacksRoom })
    this.#reclaimer = new SpaceReclaimer({
      ...parts,
      pruner: this.#pruner,
      flushed,
      unflushedBytes: () => this.overlayBytes,
      onWriteFailed: (error) => this.#fail(error, 'compact a range'),
      track,
    })
    this.#sizer = new RangeSizer({
      ...parts,
      keyCounts: new KeyCounts(this, parts.clock),
      pending: (range) => estimateOverlay(this.#overlay, range),
    })
    this.#groups = new StoredGroups(parts)
    this.#stagingNumber = parts.nextStagingNumber
    this.#losses = new Losses({
      ...parts,
      flush: () => this.flush(),
      endViews: (range) => parts.level?.undoLog.invalidate(replicatedRangesOf(range)),
      rewriteExpiry: (entry) => this.#expiryIndex.rewrite(entry),
      rewriteKey: async (key) => {
        if (this.#failure !== undefined) throw this.#failure
        await parts.level?.rewrite(key, (error) => this.#fail(error, 'repair a split key'))
        this.#reads.repaired(dataKeyOf(key))
      },
    })
  }

  peek(key: DataKey, use?: 'uncounted'): Uint8Array | null | undefined {
    return this.#reads.peek(key, use === undefined)
  }

  probe(key: DataKey): number | undefined {
    return this.#reads.probe(key)
  }

  /** Whether the Bloom filter proves that the engine lacks this metadata row. */
  #lacks(row: DataKey): boolean {
    if (this.#metadataFilter.isStarted) return this.#metadataFilter.lacks(row)
    if (this.#failure === undefined) this.#track(this.#metadataFilter.fill(this.#overlay.frozen?.keys() ?? []))
    return false
  }

  getMany(keys: readonly DataKey[], bounds?: ReadBounds): Promise<(Uint8Array | undefined)[]> {
    return this.#reads.getMany(keys, bounds)
  }

  scan(options: ScanOptions): Promise<ScanPage> {
    return this.#reads.scan(options)
  }

  peekPage(options: ScanOptions): ScanPage | undefined {
    return this.#reads.peekPage(options)
  }

  count(options: ScanOptions): Promise<RecordCount> {
    return this.#reads.count(options)
  }

  peekCount(range: KeyRange): RecordCount | undefined {
    return this.#reads.peekCount(range)
  }

  get cache(): CacheStats {
    return this.#reads.stats
  }

  pin(range: KeyRange, spans: readonly KeyRange[] = [range], holder?: ViewHolder): PinnedData {
    const slice = this.#overlay.copy(range)
    const untrack = this.#reclaimer.trackSnapshot()
    const snapshot = this.#kv.snapshot(spans.flatMap(replicatedRangesOf), holder)
    const view: PinnedView = new PinnedView(snapshot, spans, slice, () => {
      this.#views.delete(view)
      untrack()
    })
    this.#views.set(view, { holder, changedBytes: this.#parts.ledger.changedBytes })
    return view
  }

  get viewSpace(): ViewSpace {
    const { level, ledger } = this.#parts
    if (level !== undefined) return level.undoLog.viewSpace
    // The other engines retain whatever has been replaced since the oldest snapshot, in any range.
    const heldBytes = { client: 0, backup: 0 }
    for (const { holder, changedBytes } of this.#views.values())
      if (holder !== undefined) heldBytes[holder] = Math.max(heldBytes[holder], ledger.changedBytes - changedBytes)
    return { heldBytes, isFreedAtOnce: false, freeingBytes: 0 }
  }

  put(group: GroupId, key: DataKey, value: Uint8Array): void {
    if (this.#busy.size !== 0) this.#rejectBusy(group)
    this.#overlay.put(group, key, value)
    this.#reads.written(key, value)
    this.#indexExpiry(group, key, value)
  }

  writeRun(group: GroupId, run: SortedRun): void {
    this.#rejectBusy(group)
    this.#overlay.writeRun(group, run)
    this.#reads.runWritten(run)
    if (!run.mayExpire) return
    for (let i = 0; i < run.keys.length; i++) {
      const value = run.valueAt(i)
      if (value !== null) this.#indexExpiry(group, run.keys[i] as DataKey, value)
    }
  }

  #indexExpiry(group: GroupId, key: DataKey, value: Uint8Array): void {
    const dueMs = expiryOf(key, value)
    if (dueMs === undefined) return
    this.#overlay.put(group, expiryRowKey(dueMs, key), EMPTY_BYTES)
    if (dueMs < this.#earliestExpiryMs) this.#earliestExpiryMs = dueMs
  }

  forgetDue(group: GroupId, key: DataKey, dueMs: number): void {
    this.delete(group, expiryRowKey(dueMs, key))
  }

  pruneExpiryIndex(): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure)
    const pass = this.#pruner.runNow()
    this.#track(pass)
    return pass
  }

  takeEarliestExpiry(): number {
    const earliest = this.#earliestExpiryMs
    this.#earliestExpiryMs = Number.POSITIVE_INFINITY
    return earliest
  }

  delete(group: GroupId, key: DataKey, valueBytes?: number): void {
    if (this.#busy.size !== 0) this.#rejectBusy(group)
    this.#overlay.delete(group, key, valueBytes)
    this.#reads.written(key, null)
  }

  putLazily(group: GroupId, row: LazyRow): LazyPut {
    if (this.#busy.size !== 0) this.#rejectBusy(group)
    return this.#overlay.putLazily(group, row)
  }

  deleteLazily(group: GroupId, put: LazyPut): void {
    if (this.#busy.size !== 0) this.#rejectBusy(group)
    this.#overlay.deleteLazily(group, put)
  }

  setState(group: GroupId, state: GroupState): void {
    this.#rejectBusy(group)
    this.#groups.setState(group, state)
    this.#overlay.setState(group, state)
  }

  setLastState(group: GroupId, state: Uint8Array): void {
    this.setState(group, state)
    this.#parts.corruption.quarantine(group)
  }

  passOn(): void {
    this.#passesOn = true
  }

  state(group: GroupId): Uint8Array | undefined {
    return this.#groups.state(group)
  }

  durableState(group: GroupId): Uint8Array | undefined {
    return this.#groups.durableState(group)
  }

  groups(): Iterable<GroupId> {
    return this.#groups.ids()
  }

  damaged(): readonly DamagedGroup[] {
    return this.#groups.damaged()
  }

  watchLosses(listener: LossListener): void {
    this.#losses.start(listener)
  }

  examine(range: KeyRange): void {
    this.#parts.scrubber.examine(range)
  }

  forgetLostEngine(): void {
    this.#groups.forgetLostEngine()
  }

  get scrub(): ScrubStats {
    return this.#parts.scrubber.stats
  }

  setScrubRate(bytesPerSecond: number): void {
    this.#parts.scrubber.setRate(bytesPerSecond)
  }

  get overlayBytes(): number {
    return this.#overlay.bytes
  }

  get overlayBytesMax(): number {
    return this.#parts.overlayBytesMax
  }

  get overFull(): boolean {
    return this.overlayFullness > 1
  }

  get overlayFullness(): number {
    const overlay = this.#overlay
    const exemptBytes = this.#undoLog === undefined ? 0 : Math.min(overlay.frozen?.bytes ?? 0, SLOW_FLUSH_BYTES_MAX)
    return overlay.bytes / (this.#parts.overlayBytesMax + exemptBytes)
  }

  get wantsFlush(): boolean {
    const { overlayBytesMax } = this.#parts
    if (this.#overlay.bytes > overlayBytesMax || this.preImageBacklogMs > FLOW.pacedBacklogMs) return true
    return wantsEarlyFlush(this.#overlay, overlayBytesMax)
  }

  /** Defined while flushes save pre-images. */
  get #undoLog(): LevelKvStore['undoLog'] | undefined {
    const undoLog = this.#parts.level?.undoLog
    return undoLog?.hasSnapshots === true ? undoLog : undefined
  }

  get preImageBacklogMs(): number {
    const undoLog = this.#undoLog
    return undoLog === undefined ? 0 : undoLog.cost.msPerKey * this.#overlay.size
  }

  get preImageMsPerKey(): number {
    return this.#undoLog?.cost.msPerCoveredKey ?? 0
  }

  isInView(range: KeyRange): boolean {
    return this.#undoLog?.covers(engineRange(range)) === true
  }

  flush(): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure)
    if (this.#flushing === undefined) {
      if (!this.#overlay.dirty) return Promise.resolve()
      this.#flushing = this.#runFlush()
      return this.#flushing
    }
    if (!this.#overlay.dirty) return this.#flushing
    this.#nextFlush ??= this.#flushing.then(() => {
      this.#nextFlush = undefined
      return this.flush()
    })
    return this.#nextFlush
  }

  async #runFlush(): Promise<void> {
    this.#reads.beforeFlush()
    const frozen = this.#overlay.freeze()
    for (const group of this.#busy)
      assert(!frozen.states.has(group), 'a flush never writes the state of a group that is being replaced')
    const states = encodeStates(frozen.states)
    const passesOn = this.#passesOn
    this.#passesOn = false
    try {
      this.#parts.corruption.persist()
      // The children of a split serve nothing until this flush has ended.
      if (passesOn) await this.#kv.settle('urgent')
      const batch = this.#kv.batch()
      await fillBatch(batch, frozen, this.#metadataFilter, this.#parts.ledger, this.#parts.pause)
      this.#groups.addToBatch(batch, states)
      const isFlushed = (entry: DataKey): boolean => frozen.get(entry) !== undefined
      await this.#expiryIndex.protect(isFlushed, () => batch.write())
    } catch (error) {
      // A failed flush is fatal and is never retried.
      throw this.#fail(error, 'flush')
    }
    this.#groups.markDurable(states)
    this.#overlay.thaw()
    this.#reads.flushed(frozen)
    this.#flushing = undefined
  }

  get undoBytes(): number {
    return this.#parts.level?.undoLog.savedBytes ?? 0
  }

  diskBytes(range: KeyRange): Promise<number> {
    return this.#kv.approximateBytes(engineRange(range))
  }

  settle(): Promise<void> {
    return this.#failure === undefined ? this.#reclaimer.settle() : Promise.reject(this.#failure)
  }

  scanSize(range: KeyRange, version: number, itemsMax: number, signal?: Interruption): Promise<RangeSize> {
    return this.#sizer.measure(range, version, itemsMax, signal)
  }

  correctedKeys(range: KeyRange, version: number, part: KeyRange, sample: Count): Promise<number> {
    return this.#sizer.counter.correctedKeys(range, version, part, sample)
  }

  reclaim(context: SpaceContext): void {
    this.#reclaimer.reclaim(context)
  }

  compact(context: SpaceContext): Promise<string | undefined> {
    const compaction = this.#reclaimer.compactAll(context)
    this.#track(compaction)
    return compaction
  }

  get storedBytes(): number | undefined {
    return this.#reclaimer.storedBytes
  }

  get compactingBytes(): number {
    return this.#reclaimer.compactingBytes
  }

  async pendingCompactionBytes(availableBytes: number): Promise<number> {
    return (await this.#parts.level?.pendingCompactionBytes(this.overlayBytes, availableBytes)) ?? 0
  }

  get hasCompactionBacklog(): boolean {
    return this.#parts.level?.hasBacklog === true
  }

  lacksRoomToFlush(context: SpaceContext): Promise<boolean> {
    return this.#reclaimer.lacksRoomToWrite(context)
  }

  get bulk(): BulkWork {
    return this.#parts.runner
  }

  exportSnapshot(group: GroupId, range: KeyRange): SnapshotExport {
    this.#rejectBusy(group)
    const check = this.#parts.scrubber.beginRead?.()
    const verify = async (): Promise<void> => await check?.(replicatedRangesOf(range))
    const source = this.#parts.runner.startExport(group, range, this.flush().then(verify))
    const untrack = this.#reclaimer.trackSnapshot()
    return {
      state: source.state,
      next: async () => {
        const chunk = await source.next()
        // A table can become corrupt during a long export. The receiver installs nothing before its end.
        if (chunk === undefined) await verify()
        return chunk
      },
      cancel: () => {
        source.cancel()
        untrack()
      },
    }
  }

  importSnapshot(group: GroupId): SnapshotImport {
    const receiver = new SnapshotReceiver(this.#parts.staging, `snapshot-${this.#stagingNumber++}`, group)
    this.#imports.add(receiver)
    return {
      write: (chunk) => receiver.write(chunk),
      finish: () => receiver.finish(),
      install: (range, state) => {
        this.#imports.delete(receiver)
        return this.#exclusively(group, range, () => this.#install(group, range, state, receiver.release()))
      },
      cancel: () => {
        this.#imports.delete(receiver)
        return receiver.cancel()
      },
    }
  }

  async #install(group: GroupId, range: KeyRange, state: Uint8Array, file: string): Promise<void> {
    await this.#dropUnflushed(group, range)
    const isInstalled = (entry: DataKey): boolean => belongsTo(entry, range)
    try {
      const marker = { range, file, state }
      await this.#groups.install(group, marker, (rewrite) => this.#expiryIndex.protect(isInstalled, rewrite))
      await this.#metadataFilter.addStored(engineRange(metadataRowsOf(range)))
      this.#groups.markReplaced(group, state)
    } catch (error) {
      // The range is inconsistent until the next open completes the operation.
      throw this.#fail(error, 'install a snapshot')
    }
    await this.#parts.staging.remove(file).catch(() => {
      // The installation is complete. The next open removes a leftover file.
    })
  }

  destroyGroup(group: GroupId, range: KeyRange, tombstone?: Uint8Array): Promise<void> {
    return this.#exclusively(group, range, () => this.#destroy(group, range, tombstone))
  }

  async #destroy(group: GroupId, range: KeyRange, tombstone: Uint8Array | undefined): Promise<void> {
    await this.#dropUnflushed(group, range)
    try {
      await this.#groups.destroy(group, range, tombstone)
      this.#groups.markReplaced(group, tombstone)
    } catch (error) {
      // The range is inconsistent until the next open completes the operation.
      throw this.#fail(error, 'delete the data of a group')
    }
  }

  /** Returns the running flush, which must end before the engine's range changes. */
  #dropUnflushed(group: GroupId, range: KeyRange): Promise<void> | undefined {
    this.#overlay.drop(group, range)
    this.#reads.dropped()
    return this.#flushing
  }

  async close(): Promise<void> {
    this.#parts.runner.setInstallRate(Number.POSITIVE_INFINITY)
    this.#reclaimer.stop(false)
    this.#reads.stop()
    try {
      if (this.#failure === undefined) await (this.flushesOnClose ? this.flush() : (this.#nextFlush ?? this.#flushing))
    } finally {
      this.#metadataFilter.forget()
      // A flush that failed must not keep the directory locked.
      await this.#losses.close()
      await Promise.allSettled([...this.#imports].map((receiver) => receiver.cancel()))
      await Promise.allSettled([...this.#views.keys()].map((view) => view.close()))
      await Promise.allSettled(this.#work)
      await this.#parts.runner.close()
      await this.#kv.close()
    }
  }

  /** Runs a long operation with exclusive access to a group. */
  #exclusively(group: GroupId, range: KeyRange, run: () => Promise<void>): Promise<void> {
    this.#rejectBusy(group)
    if (this.#failure !== undefined) return Promise.reject(this.#failure)
    this.#busy.add(group)
    const work = this.#reclaimer.whileChanging(range, run).finally(() => {
      this.#reads.replaced(range)
      this.#busy.delete(group)
      this.#work.delete(work)
    })
    this.#work.add(work)
    return work
  }

  /** Tracks background work for `close`. Storage errors are ignored here, because the next write reports them. */
  #track(running: Promise<unknown>): void {
    const work = running
      .catch((error: unknown) => {
        if (!(error instanceof DataStoreError)) throw error
      })
      .finally(() => this.#work.delete(work))
    this.#work.add(work)
  }

  #rejectBusy(group: GroupId): void {
    if (this.#busy.has(group)) assert(false, `group ${group} is being installed or destroyed`)
  }

  #fail(error: unknown, action: string): DataStoreError {
    if (this.#failure !== undefined) return this.#failure
    this.#failure = engineError(error, action)
    this.#reclaimer.stop(true)
    this.#reads.stop()
    // Request a full scrub at the next open.
    if (this.#failure.code === 'DAMAGED') {
      this.#parts.corruption.setSuspect(true)
      this.#failure.message += '; restart the store, which then repairs its data'
    }
    this.#parts.onFatal(this.#failure)
    return this.#failure
  }
}
