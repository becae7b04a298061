/**
 * Log compaction (Raft §7). The log is the only durable copy of unflushed writes, and lets a member catch up: one that
 * needs a discarded entry receives a Raft snapshot of its whole shard. Truncating at every flush would therefore turn
 * each short absence into a copy, and keeping everything would fill the disk. `Maintenance` calls this class after each
 * flush, and occasionally without one. Each replica compacts by itself, without a log command.
 *
 * A log is shortened when:
 *
 * 1. it exceeds `raft.compactEntries` or the size limit of one log;
 * 2. its group is idle;
 * 3. all logs together exceed their share of `storage.logBytes`, or their indexes that of the memory, largest first;
 * 4. `planSpace` says so: the files exceed `storage.logBytes`, or the disk is below its reserve.
 *
 * Unflushed entries, the tail of a merge and the entries after a running snapshot are always kept. So are those that a
 * responsive follower needs, unless it lags by several times the limits of rule 1, or they fill this store's disk.
 *
 * Compaction also stops at the low watermark (`LogWatermarks`), so that an absent member can catch up from the log. It
 * passes the watermark only for a configured `raft.compactEntries`, on a disk near its reserve, or if rule 3 still applies
 * when all logs have been shortened to theirs.
 *
 * A Raft snapshot could overwrite the only right copy of a shard whose replicas differ. Such a log therefore loses only
 * its oldest entries to the byte limits, and after all other logs. That holds on followers too: they may lead next, and
 * do not know what the other members have.
 */
import type { StoreId } from '../../../shard-map/index.ts'
import { DEFAULTS, recordedPolicy } from '../../base/index.ts'
import { inconsistentShards } from '../../machine/index.ts'
import { planSpace, type SpacePlan } from '../../storage/index.ts'
import type { DiskMonitor } from '../disk/disk-monitor.ts'
import type { SettingsCache } from '../heartbeats/settings-cache.ts'
import type { SnapshotSender } from '../raft-snapshots/snapshot-sender.ts'
import type { Replica } from '../replica/replica.ts'
import { appliedPosition } from '../replica/state-record.ts'
import { isTombstone } from '../replica/tombstone.ts'
import type { StoreContext } from '../store-context.ts'

/** A log above this size is compacted regardless of its entry count. */
const LOG_BYTES_ENOUGH = 32 * 1024 * 1024
/**
 * A follower that lags by this multiple of `compactEntries` or of the size threshold no longer holds back compaction,
 * and gets a snapshot. With a factor of one, a follower catching up under large writes would need one snapshot after
 * another.
 */
const LAGGARD_FACTOR = 4
/** Shares of `storage.logBytes`. The files take up to twice their sum, plus two segments of a sixteenth each. */
const RETAINED_SHARE = 1 / 4
const UNFLUSHED_SHARE = 1 / 8
/** The approximate overhead of an entry that has a record of its own. */
const ENTRY_OVERHEAD_BYTES = 64
/** The memory per entry of a log index that has just doubled, and its limit as a share of `store.memoryBytes`. */
const INDEX_ENTRY_BYTES = 112
const INDEX_MEMORY_SHARE = 1 / 2
const IDLE_MS = 60_000
const PASSES_PER_IDLE_PERIOD = 4
const URGENT_PASS_MS = 1_000
/** A short tail spares a slightly lagging follower a snapshot after a leader change. */
const TAIL_ENTRIES = 16
const TAIL_BYTES_MAX = 64 * 1024
const READ_BYTES_MAX = 1024 * 1024
const NO_WATERMARK = Number.POSITIVE_INFINITY

type Host = StoreContext & {
  readonly disk: Pick<DiskMonitor, 'state' | 'figures'>
  readonly settings: Pick<SettingsCache, 'config'>
}

export class LogCompactor {
  readonly #store: Host
  readonly #sender: Pick<SnapshotSender, 'retainIndex'>
  readonly #watermarks: LogWatermarks
  /** When each log was first seen with its current last index. */
  readonly #lastAppends = new WeakMap<Replica, { readonly index: number; readonly seenMs: number }>()
  #lastPassMs = Number.NEGATIVE_INFINITY
  #writtenAtFlush = 0
  #keepsWatermarks = true

  constructor(store: Host, sender: Pick<SnapshotSender, 'retainIndex'>) {
    this.#store = store
    this.#sender = sender
    this.#watermarks = new LogWatermarks(store)
  }

  /** Whether rule 4 applies. */
  get isUrgent(): boolean {
    return this.#plan().shortensLogs
  }

  #plan(): SpacePlan {
    const { disk, options } = this.#store
    const log = { bytes: options.log.stats().bytes, limitBytes: options.logLimits.bytes }
    return planSpace({ disk: disk.figures, log })
  }

  /** Overwrites grow the log but not the overlay, so the overlay's size alone cannot bound the unflushed entries. */
  get wantsFlush(): boolean {
    const { log, logLimits } = this.#store.options
    return log.stats().bytesWritten - this.#writtenAtFlush > logLimits.bytes * UNFLUSHED_SHARE
  }

  /** An upper bound of the disk space that the unflushed entries take. */
  get unflushedBytes(): number {
    const { bytes, bytesWritten } = this.#store.options.log.stats()
    return Math.min(bytes, bytesWritten - this.#writtenAtFlush)
  }

  flushStarted(): void {
    this.#writtenAtFlush = this.#store.options.log.stats().bytesWritten
  }

  /** Applies the rules on a store that has not flushed for some time. */
  sweep(nowMs: number): void {
    const intervalMs = this.isUrgent ? URGENT_PASS_MS : this.#idleMs / PASSES_PER_IDLE_PERIOD
    if (nowMs - this.#lastPassMs >= intervalMs) this.applyRules(nowMs)
  }

  /** Must be called after each flush. */
  applyRules(nowMs: number): void {
    const { replicas, options, map, settings } = this.#store
    const inconsistent = new Set(inconsistentShards(map.map, settings.config).map(({ shard }) => shard.id))
    const { shortensLogs, dropsRetainedEntries, dropsNeededEntries } = this.#plan()
    this.#keepsWatermarks = !dropsRetainedEntries && options.logLimits.isInMemory !== true
    this.#lastPassMs = nowMs
    const retained = new Set<Replica>()
    for (const replica of replicas.values()) this.#recordFlushed(replica)
    this.#watermarks.advance(nowMs)
    for (const replica of replicas.values()) {
      // A restarted store learns the findings together with the map.
      const isRetained = inconsistent.has(replica.group) || map.map.shards.length === 0
      if (isRetained && !dropsNeededEntries) {
        retained.add(replica)
        this.#keepNewest(replica, LOG_BYTES_ENOUGH, this.#watermark(replica))
      } else {
        this.#limit(replica)
        if (this.#isIdle(replica, nowMs) || shortensLogs) this.#trim(replica, 'to-watermark')
      }
    }
    const { bytes } = options.logLimits
    const sharedBytes = bytes * RETAINED_SHARE
    this.#shortenLargest(sharedBytes, (replica) =>
      retained.has(replica) ? this.#shorten(replica, replicatedIndex(replica)) : this.#trim(replica, 'to-watermark'),
    )
    this.#shortenLargest(sharedBytes, (replica) => {
      if (!retained.has(replica)) this.#trim(replica, 'past-watermark')
    })
    const sizeOf = (replica: Replica): number => (retained.has(replica) ? 0 : indexBytes(replica))
    for (const extent of ['to-watermark', 'past-watermark'] as const) {
      const trim = (replica: Replica): void => (retained.has(replica) ? undefined : this.#trim(replica, extent))
      this.#shortenLargest(options.memory.limitBytes * INDEX_MEMORY_SHARE, trim, sizeOf)
    }
    if (retained.size > 0)
      this.#shortenLargest(sharedBytes, (replica, excess) => {
        if (retained.has(replica))
          this.#keepNewest(replica, Math.max(sharedBytes / retained.size, storedBytes(replica) - excess))
      })
    // A follower with a full disk responds but receives nothing. It must not stop the writes of its leader too.
    if (dropsNeededEntries) this.#shortenLargest(bytes, (replica) => this.#shorten(replica, replica.log.flushed.index))
  }

  /** Discards all flushed entries that no responsive follower above `laggardLimit` needs. */
  compact(replica: Replica, laggardLimit?: number): void {
    this.#shorten(replica, Math.min(replica.log.flushed.index, slowestFollower(replica, laggardLimit)))
  }

  get #idleMs(): number {
    return this.#store.options.logLimits.idleMs ?? IDLE_MS
  }

  #watermark(replica: Replica): number {
    return this.#keepsWatermarks ? this.#watermarks.indexOf(replica) : NO_WATERMARK
  }

  #isIdle(replica: Replica, nowMs: number): boolean {
    const index = replica.log.lastIndex()
    const last = this.#lastAppends.get(replica)
    if (last?.index === index) return nowMs - last.seenMs >= this.#idleMs
    this.#lastAppends.set(replica, { index, seenMs: nowMs })
    return false
  }

  #recordFlushed(replica: Replica): void {
    if (replica.installing) return
    const record = this.#store.options.data.durableState(replica.group)
    // An uninitialised replica may still have its predecessor's tombstone as its stored state.
    if (record === undefined || isTombstone(record)) return
    const { index, term } = appliedPosition(record)
    if (index > replica.log.flushed.index) replica.log.flushedTo(index, term, replica.membership)
  }

  /** Compacts a log that holds twice `compactEntries` flushed entries or is too large. */
  #limit(replica: Replica): void {
    const configured = this.#store.options.raft.compactEntries
    const compactEntries = configured ?? DEFAULTS.raft.compactEntries
    const { log } = replica.log
    const flushed = replica.log.flushed.index
    const retained = flushed - log.firstIndex() + 1
    const isLarge = log.bytes > LOG_BYTES_ENOUGH
    if (retained < 2 * compactEntries && !isLarge) return
    const isTooLarge = log.bytes > LAGGARD_FACTOR * LOG_BYTES_ENOUGH
    const laggardLimit = flushed - LAGGARD_FACTOR * compactEntries
    const wanted = isLarge ? flushed : flushed - compactEntries
    const indexMax = Math.max(this.#watermark(replica), configured === undefined ? 0 : flushed - configured)
    const index = isTooLarge ? flushed : Math.min(wanted, slowestFollower(replica, laggardLimit))
    this.#shorten(replica, Math.min(index, indexMax))
  }

  /** Like `compact`, but keeps a short tail if every log could keep one of that size. */
  #trim(replica: Replica, extent: 'to-watermark' | 'past-watermark'): void {
    const { replicas, options } = this.#store
    const { log } = replica
    const tailStart = log.flushed.index - TAIL_ENTRIES
    const tailBytesMax = Math.min(TAIL_BYTES_MAX, (options.logLimits.bytes * RETAINED_SHARE) / replicas.size)
    if (tailStart < log.firstIndex() && storedBytes(replica) <= tailBytesMax) return
    const watermark = extent === 'to-watermark' ? this.#watermark(replica) : NO_WATERMARK
    const indexMax = Math.min(log.flushed.index, watermark, slowestFollower(replica))
    this.#shorten(replica, Math.min(tailStart, indexMax))
    if (storedBytes(replica) > tailBytesMax) this.#shorten(replica, indexMax)
  }

  /** Shortens a log above `bytesMax` so that a member that lags by less can still catch up from it. */
  #keepNewest(replica: Replica, bytesMax: number, watermark = NO_WATERMARK): void {
    if (storedBytes(replica) <= bytesMax) return
    this.#shorten(replica, replicatedIndex(replica))
    const { log } = replica
    const isTooLarge = storedBytes(replica) > LAGGARD_FACTOR * LOG_BYTES_ENOUGH
    const wanted = Math.min(log.flushed.index, isTooLarge ? watermark : Math.min(watermark, slowestFollower(replica)))
    try {
      this.#shorten(replica, prefixEnd(replica, storedBytes(replica) - bytesMax, this.#allowedIndex(replica, wanted)))
    } catch (error) {
      this.#store.loop.isolateFault(replica, error)
    }
  }

  #shortenLargest(
    totalBytesMax: number,
    shorten: (replica: Replica, excess: number) => void,
    sizeOf = storedBytes,
  ): void {
    const { replicas } = this.#store
    let excess = -totalBytesMax
    for (const replica of replicas.values()) excess += sizeOf(replica)
    if (excess <= 0) return
    for (const replica of [...replicas.values()].sort((a, b) => sizeOf(b) - sizeOf(a))) {
      const before = sizeOf(replica)
      shorten(replica, excess)
      excess -= before - sizeOf(replica)
      if (excess <= 0) return
    }
  }

  #allowedIndex(replica: Replica, wanted: number): number {
    if (replica.isRetired || replica.installing) return 0
    // The commit-merge entry is built from the tail of the source's log.
    if (replica.merging !== undefined) return 0
    return Math.min(wanted, this.#sender.retainIndex(replica), replica.rebuildIndex ?? wanted)
  }

  #shorten(replica: Replica, wanted: number): void {
    const upTo = this.#allowedIndex(replica, wanted)
    if (upTo < replica.log.firstIndex()) return
    try {
      replica.log.compact(upTo)
    } catch (error) {
      // Compaction rereads a partially retained record, and may find this replica's log corrupt.
      this.#store.loop.isolateFault(replica, error)
      return
    }
    this.#store.options.events.emit({ type: 'log_compacted', group: replica.group, index: upTo })
  }
}

function storedBytes({ log: { log } }: Replica): number {
  return log.bytes + (log.lastIndex() - log.firstIndex() + 1) * ENTRY_OVERHEAD_BYTES
}

function indexBytes({ log: { log } }: Replica): number {
  return (log.lastIndex() - log.firstIndex() + 1) * INDEX_ENTRY_BYTES
}

/** Returns the last index, up to `indexMax`, of the oldest entries that fit in `bytes`. Throws if the log is corrupt. */
function prefixEnd({ log }: Replica, bytes: number, indexMax: number): number {
  let index = log.firstIndex() - 1
  for (let left = bytes; left > 0 && index < indexMax;) {
    const entries = log.entries(index + 1, indexMax + 1, Math.min(left, READ_BYTES_MAX))
    if (typeof entries === 'string') break
    for (const { data } of entries) {
      left -= data.length + ENTRY_OVERHEAD_BYTES
      if (left >= 0) index++
    }
  }
  return index
}

/** Returns the highest flushed index that every member is known to have. */
function replicatedIndex({ isLeader, raft, log }: Replica): number {
  const matched = isLeader ? [...raft.status().progress.values()].map(({ matchIndex }) => matchIndex) : []
  return matched.length === 0 ? 0 : Math.min(log.flushed.index, ...matched)
}

/** Returns the lowest match index above `laggardLimit` among the followers that can catch up from the log. */
function slowestFollower(replica: Replica, laggardLimit = Number.NEGATIVE_INFINITY): number {
  let slowest = Number.POSITIVE_INFINITY
  // In a quiescent group only unreachable followers lag, and `heardLately` is not updated for them.
  if (!replica.isLeader || !replica.isTicking) return slowest
  for (const [id, { state, heardLately, matchIndex, nextIndex }] of replica.raft.status().progress) {
    // The snapshot sender retains the entries for these followers, once their transfer has started.
    if (id === replica.id || state === 'snapshot' || nextIndex < replica.log.firstIndex()) continue
    // A follower has not responded yet after an election, and cannot while it installs a snapshot.
    const isAwaited =
      state === 'probe' &&
      nextIndex > matchIndex + 1 &&
      !replica.members.silent.some(({ store }) => store === replica.storeOf(id))
    if ((heardLately || isAwaited) && matchIndex > laggardLimit) slowest = Math.min(slowest, matchIndex)
  }
  return slowest
}

const DOWN_AFTER = 'placement.downAfter'
/** The time within which a responsive member is assumed to store a committed entry. */
const REPLICATION_MS = 1_000

interface Estimate {
  readonly index: number
  /** The flushed index at `sampledMs`, which becomes the next estimate. */
  readonly sampledIndex: number
  readonly sampledMs: number
}

/**
 * The low watermark of each Raft log: the index through which all members have the entries, except those on a store
 * that has been absent for `placement.downAfter`. Compacting beyond it would cost a member a snapshot.
 *
 * A leader knows the match indexes. Followers, which may lead next, and new leaders estimate the watermark: a flushed
 * index counts as replicated once the stores of all members have responded after the flush. The estimate therefore stops
 * before an absence begins, not when it is detected. After a restart, it begins at the start of the log. A wrong estimate
 * costs only a snapshot or log space.
 */
class LogWatermarks {
  readonly #store: Host
  readonly #estimates = new WeakMap<Replica, Estimate>()
  #nowMs = 0
  #downAfterMs = 0

  constructor(store: Host) {
    this.#store = store
  }

  /** Advances the estimates. Must be called before each compaction pass. */
  advance(nowMs: number): void {
    const { replicas, loop, settings, options } = this.#store
    const values = settings.config.settings
    const inForce = values.get(DOWN_AFTER) ?? recordedPolicy(values)?.get(DOWN_AFTER) ?? options.downAfterMs
    this.#downAfterMs = typeof inForce === 'number' ? inForce : DEFAULTS.placement.downAfterMs
    this.#nowMs = nowMs
    for (const replica of replicas.values()) {
      const last = this.#estimates.get(replica)
      const dueMs = (last?.sampledMs ?? nowMs) + REPLICATION_MS
      const isPending = replica.shard.replicas.some(
        ({ store }) => this.#isAwaited(store) && !loop.liveness.presence.isCurrentAt(store, dueMs),
      )
      if (last !== undefined && isPending) continue
      const sampledIndex = replica.log.flushed.index
      this.#estimates.set(replica, { index: last?.sampledIndex ?? 0, sampledIndex, sampledMs: nowMs })
    }
  }

  /** Returns Infinity if no member needs this log. */
  indexOf(replica: Replica): number {
    const estimate = this.#estimates.get(replica)?.index ?? 0
    const progress = replica.isLeader ? replica.raft.status().progress : undefined
    let lowest = Number.POSITIVE_INFINITY
    for (const { id, store } of replica.shard.replicas) {
      if (!this.#isAwaited(store)) continue
      const known = progress?.get(id)
      const needsSnapshot = known && (known.state === 'snapshot' || known.nextIndex < replica.log.firstIndex())
      // The match index is 0 until a member has responded to this leader.
      if (!needsSnapshot) lowest = Math.min(lowest, known?.matchIndex || estimate)
    }
    return lowest
  }

  #isAwaited(store: StoreId): boolean {
    const { id, loop } = this.#store
    return store !== id && loop.liveness.presence.silentMs(store, this.#nowMs) < this.#downAfterMs
  }
}
