/**
 * Decides which replicas retain a change history for watches, and carries histories through splits and merges. History
 * is retained on demand, so that a write to an unwatched shard costs only one extra field check.
 *
 * 1. The first poll makes the leader propose `watched`. This command
 *    changes no data, but makes every replica record the changes that it applies, so that a watch survives a failover.
 * 2. Polls renew it every five minutes. Each replica lets it lapse by its own clock, ten minutes after the last one.
 *    The state record carries the setting across restarts, Raft snapshots and splits.
 * 3. Changes are kept in their wire encoding, in blocks that all replicas of a store share (`ChangeHistory`). Each
 *    history has a *compaction revision* from which it is complete (`ChangeBuffer`). After a split, both shards refer
 *    to the existing blocks. A merge joins two histories, each with its own compaction revision.
 * 4. Evicting a block raises the compaction revision of its whole shard. A replica therefore *tracks* each watched
 *    span, with a compaction revision that rises only if the block has a change in the span (`Floors`). It learns the
 *    spans from waiting polls, and from *announcements*: polls without a position, which a router sends to every
 *    replica within 250 ms of a new span, and every 30 s, at a different time for each shard. Tracking lapses after two
 *    minutes, and takes at most 32 MiB per store. A watch of a whole shard needs none.
 *
 * The history is not persisted. After a restart it begins at the last flush, and after a Raft snapshot at that
 * snapshot.
 */
import { type Clock, LIMITS, type Timer } from '../../base/index.ts'
import { ChangeBuffer, type ChangeQuery } from '../changes/change-buffer.ts'
import { ChangeHistory } from '../changes/change-history.ts'
import type { TrackingBudget } from '../changes/floors.ts'
import type { Replica } from '../replica/replica.ts'

/** Retention period after the last `watched` entry. Active watches renew it at half this interval. */
const RETENTION_MS = 10 * 60_000
export const RENEW_MS = RETENTION_MS / 2
const SWEEP_MS = 10_000
/** The tracked spans of one store: about 60,000 with short keys. */
const TRACKING_BYTES_MAX = 32 * 1024 * 1024

/** Local times at which the last `watched` entry was applied, and the last one that requested previous values. */
interface Renewal {
  readonly changesMs: number
  readonly previousMs: number
}

const NEVER_RENEWED: Renewal = { changesMs: Number.NEGATIVE_INFINITY, previousMs: Number.NEGATIVE_INFINITY }

export class ChangeRetention {
  readonly history: ChangeHistory
  readonly #clock: Clock
  readonly #renewals = new Map<Replica, Renewal>()
  /** Counted again by each sweep, so spans that are dropped need not be returned to it. */
  readonly #tracking: TrackingBudget = { freeBytes: TRACKING_BYTES_MAX }
  #timer: Timer | undefined

  constructor(clock: Clock, historyBytes: number = LIMITS.watchHistoryBytesDefault) {
    this.#clock = clock
    this.history = new ChangeHistory(historyBytes)
  }

  /** The number of shards with a change history. */
  get size(): number {
    return this.#renewals.size
  }

  /** Returns the time since retention was last renewed, or Infinity if the shard is not watched. */
  sinceRenewalMs(replica: Replica, withPrevious: boolean): number {
    const renewal = this.#renewals.get(replica)
    if (renewal === undefined) return Number.POSITIVE_INFINITY
    return this.#clock.nowMs() - (withPrevious ? renewal.previousMs : renewal.changesMs)
  }

  /** Starts or renews retention at the entry being applied. */
  begin(replica: Replica, withPrevious: boolean): void {
    const revision = replica.machine.revision
    // A state machine without revisions cannot be watched.
    if (revision === undefined) return
    const nowMs = this.#clock.nowMs()
    const previousMs = withPrevious ? nowMs : (this.#renewals.get(replica)?.previousMs ?? Number.NEGATIVE_INFINITY)
    replica.changes ??= new ChangeBuffer(this.history, replica.shard, revision)
    if (withPrevious) replica.changes.keepPrevious(revision)
    this.#record(replica, { changesMs: nowMs, previousMs })
  }

  /** Starts or renews the tracking of watched spans; see `Floors`. */
  track(replica: Replica, query: ChangeQuery): void {
    replica.changes?.track(query, this.#clock.nowMs(), this.#tracking)
  }

  /** Resumes retention with an empty history after a restart, split or snapshot, if the state is marked as watched. */
  resume(replica: Replica): void {
    if (replica.watched === undefined) return
    const withPrevious = replica.watched === 'previous'
    if (replica.changes === undefined) this.begin(replica, withPrevious)
    else if (replica.machine.revision !== undefined) replica.changes.reset(replica.shard, replica.machine.revision)
  }

  /** Restricts the replica's history to `left`, and returns the histories of `children`. */
  split(replica: Replica, left: Replica['shard'], children: readonly Replica['shard'][]): readonly ChangeBuffer[] {
    const { changes } = replica
    if (changes === undefined) return []
    const histories = children.map((child) => changes.splitOff(child))
    changes.shrink(left)
    return histories
  }

  /** Gives a split child the history inherited from its parent. */
  adopt(child: Replica, history: ChangeBuffer | undefined): void {
    if (history === undefined) return
    // The child has just started and applied nothing, so its own history is empty.
    child.changes?.close()
    child.changes = history
  }

  /** Joins the histories of two shards. Must be called before their state machines are merged. */
  merge(left: Replica, right: Replica): void {
    const revisions = [left.machine.revision, right.machine.revision] as const
    if ((left.changes === undefined && right.changes === undefined) || revisions[0] === undefined) return
    const taken = right.changes ?? new ChangeBuffer(this.history, right.shard, revisions[1] ?? 0)
    right.changes = undefined
    left.changes ??= new ChangeBuffer(this.history, left.shard, revisions[0])
    left.changes.join(taken)
    const one = this.#renewals.get(left) ?? NEVER_RENEWED
    const other = this.#renewals.get(right) ?? NEVER_RENEWED
    // One side may not have retained previous values until now.
    if (left.changes.keepsPrevious) left.changes.keepPrevious(Math.max(revisions[0], revisions[1] ?? 0))
    this.#record(left, {
      changesMs: Math.max(one.changesMs, other.changesMs),
      previousMs: Math.max(one.previousMs, other.previousMs),
    })
  }

  /** Discards the history of a replica that has left the store or is no longer watched. */
  end(replica: Replica): void {
    replica.changes?.close()
    replica.changes = undefined
    this.#renewals.delete(replica)
  }

  stop(): void {
    this.#timer?.cancel()
  }

  #record(replica: Replica, renewal: Renewal): void {
    this.#renewals.set(replica, renewal)
    replica.watched = renewal.previousMs === Number.NEGATIVE_INFINITY ? 'changes' : 'previous'
    this.#timer ??= this.#clock.after(SWEEP_MS, () => this.#sweep())
  }

  #sweep(): void {
    this.#timer = undefined
    const nowMs = this.#clock.nowMs()
    const oldestMs = nowMs - RETENTION_MS
    this.#tracking.freeBytes = TRACKING_BYTES_MAX
    for (const [replica, renewal] of this.#renewals) {
      this.#tracking.freeBytes -= replica.changes?.expireTracking(nowMs - LIMITS.trackedSpanMs) ?? 0
      if (renewal.changesMs < oldestMs) {
        this.end(replica)
        replica.watched = undefined
      } else if (renewal.previousMs !== Number.NEGATIVE_INFINITY && renewal.previousMs < oldestMs) {
        replica.changes?.forgetPrevious()
        this.#record(replica, { ...renewal, previousMs: Number.NEGATIVE_INFINITY })
      }
    }
    if (this.#renewals.size > 0) this.#timer ??= this.#clock.after(SWEEP_MS, () => this.#sweep())
  }
}
