/**
 * The source of cluster time. The leader of group 1 advances it with its monotonic clock and distributes it in
 * heartbeat responses. Nothing may expire early, so cluster time may lag but must never run ahead:
 *
 * - A new leader resumes from the times that stores report. It takes the (lower) median, so that one faulty clock
 *   cannot corrupt the time. After a full outage it resumes from the checkpoint in the log; downtime does not count.
 * - If the leader's clock jumps or its machine is suspended, stores contradict it, and it starts over like a new
 *   leader.
 * - When the time might move backwards, none is distributed until the stores' earlier readings have expired. Otherwise
 *   one store could expire a TTL that another has just started.
 *
 * It is consulted only while a quorum supports the leader, so no earlier leader can still distribute a time. One
 * whose clocks were paused can for a moment, but its time lags, and the receiver's peers correct that (`ClusterClock`).
 *
 * Each store knows a lower and an upper bound (`ClusterClock`). A TTL starts at the upper bound and expires by the
 * lower, so no key expires early.
 *
 * The leader saves the time in its log every ten seconds while TTLs are in use, and otherwise every ten minutes. In its
 * first seconds, and when it stops, it also saves the latest time that all other stores have confirmed.
 */
import type { StoreId } from '../../shard-map/index.ts'
import { CLOCK_RATE_RATIO_MAX, type Clock } from '../base/index.ts'
import type { StoreTime } from '../protocol/index.ts'
import { FRESH_MS } from '../store/index.ts'

/** The largest disagreement expected between correct clocks. */
const SKEW_MS_MAX = 1_000
/** Stores abandon a heartbeat after this long. */
const HEARTBEAT_MS_MAX = 2_000
/** How long a store with the slowest allowed clock keeps using its last reading. */
const SILENCE_MS = FRESH_MS * CLOCK_RATE_RATIO_MAX
/** A store with a faulty clock is ignored for this long, or it could force restarts indefinitely. */
const OUTLIER_MS = 60_000
/** The checkpoint interval. A full outage loses at most this much time, plus the checkpoint delay. */
const CHECKPOINT_INTERVAL_MS = 10_000
/** The checkpoint interval while no store uses the time. A TTL that starts just before an outage may gain this much. */
const IDLE_CHECKPOINT_INTERVAL_MS = 600_000
/** The checkpoint delay, within which every live store has had the chance to contradict. */
const CHECKPOINT_DELAY_MS = HEARTBEAT_MS_MAX + 1_000

interface Known {
  /** The store's lower bound, or undefined if it has never received a time. */
  readonly ms: number | undefined
  readonly atMs: number
}

/** The sources from which a new leader recovers the time. */
export interface TimeWitnesses {
  /** The stores of the voters of group 1. */
  readonly voters: readonly StoreId[]
  /** All other stores that may have received a time. */
  readonly stores: readonly StoreId[]
  /** The last checkpoint in the log of group 1. */
  readonly checkpointMs: number
}

export class TimeKeeper {
  readonly #clock: Pick<Clock, 'nowMs'>
  /** Undefined while the time is being recovered. */
  #count: { readonly ms: number; readonly atMs: number } | undefined
  #sinceMs = 0
  /** Whether this leader may have distributed a wrong time. */
  #isSuspect = false
  /** The stores' reports since `#sinceMs`. */
  readonly #known = new Map<StoreId, Known>()
  readonly #informed = new Set<StoreId>()
  /** When each store last sent a heartbeat that agreed with this leader's time. */
  readonly #confirmed = new Map<StoreId, number>()
  /** Stores with faulty clocks, and until when each is ignored. */
  readonly #outliers = new Map<StoreId, number>()
  #usedMs = Number.NEGATIVE_INFINITY
  #lastCheckpointMs = Number.NEGATIVE_INFINITY
  /** A checkpoint that waits for contradictions, because it cannot be undone once logged. */
  #draft: { readonly ms: number; readonly atMs: number } | undefined

  constructor(clock: Pick<Clock, 'nowMs'>) {
    this.#clock = clock
  }

  /** Called when this store becomes the leader of group 1. */
  begin(): void {
    this.#begin(false)
    this.#outliers.clear()
    this.#usedMs = Number.NEGATIVE_INFINITY
    this.#lastCheckpointMs = this.#clock.nowMs() - CHECKPOINT_INTERVAL_MS
  }

  #begin(isSuspect: boolean): void {
    this.#count = undefined
    this.#draft = undefined
    this.#sinceMs = this.#clock.nowMs()
    this.#isSuspect = isSuspect
    this.#known.clear()
    this.#informed.clear()
    this.#confirmed.clear()
  }

  /** Records a store's report. Returns the time to send to it, or undefined while the time is uncertain. */
  onReport(store: StoreId, time: StoreTime | undefined, witnesses: () => TimeWitnesses): number | undefined {
    const nowMs = this.#clock.nowMs()
    if (time?.isUsed === true) this.#usedMs = nowMs
    if (this.#informed.has(store) && this.#contradicts(store, time, nowMs)) this.#begin(true)
    if (this.#informed.has(store) && time?.bounds !== undefined) this.#confirmed.set(store, nowMs)
    if (this.#count === undefined) {
      this.#known.set(store, { ms: time?.bounds?.low, atMs: nowMs })
      this.#settle(witnesses(), nowMs)
    }
    const ms = this.#now(nowMs)
    if (ms !== undefined) this.#informed.add(store)
    return ms
  }

  /** Returns a recent, uncontradicted time if a checkpoint is due. */
  takeCheckpoint(): number | undefined {
    const nowMs = this.#clock.nowMs()
    const draft = this.#draft
    if (draft !== undefined) {
      if (nowMs - draft.atMs < CHECKPOINT_DELAY_MS) return undefined
      this.#draft = undefined
      return draft.ms
    }
    const isUsed = nowMs - this.#usedMs < CHECKPOINT_INTERVAL_MS
    if (nowMs - this.#lastCheckpointMs < (isUsed ? CHECKPOINT_INTERVAL_MS : IDLE_CHECKPOINT_INTERVAL_MS))
      return undefined
    const ms = this.#now(nowMs)
    if (ms === undefined) return undefined
    this.#lastCheckpointMs = nowMs
    this.#draft = { ms, atMs: nowMs }
    return undefined
  }

  /**
   * Returns the latest time that every other store has confirmed, for an extra checkpoint while TTLs are in use.
   * Regular checkpoints wait several seconds, so a cluster that runs only briefly would never advance its clock.
   */
  confirmedTime(otherStores: readonly StoreId[]): number | undefined {
    const nowMs = this.#clock.nowMs()
    if (nowMs - this.#usedMs >= CHECKPOINT_INTERVAL_MS) return undefined
    const confirmedMs = Math.min(nowMs, ...otherStores.map((id) => this.#confirmed.get(id) ?? Number.NEGATIVE_INFINITY))
    return Number.isFinite(confirmedMs) ? this.#now(confirmedMs) : undefined
  }

  /** Whether this leader may not have written a regular checkpoint yet. */
  get isStarting(): boolean {
    return this.#clock.nowMs() - this.#sinceMs < CHECKPOINT_INTERVAL_MS + CHECKPOINT_DELAY_MS
  }

  #now(nowMs: number): number | undefined {
    return this.#count && Math.floor(this.#count.ms + nowMs - this.#count.atMs)
  }

  #contradicts(store: StoreId, time: StoreTime | undefined, nowMs: number): boolean {
    const ms = this.#now(nowMs)
    if (ms === undefined || time?.bounds === undefined || nowMs < (this.#outliers.get(store) ?? 0)) return false
    const { low, high } = time.bounds
    return ms < low - SKEW_MS_MAX || ms > high + HEARTBEAT_MS_MAX
  }

  #settle({ voters, stores, checkpointMs }: TimeWitnesses, nowMs: number): void {
    const known = this.#known
    if (voters.filter((id) => known.has(id)).length * 2 <= voters.length) return
    const reports = [...known.values()]
    const isNew = reports.every(({ ms }) => ms === undefined) && [...voters, ...stores].every((id) => known.has(id))
    const times = reports.map((each) => timeOf(each, checkpointMs, nowMs)).sort((a, b) => a - b)
    const [lowest = 0] = times
    const isAgreed = reports.every(({ ms }) => ms !== undefined) && (times.at(-1) ?? 0) - lowest <= SKEW_MS_MAX
    const isSilent = nowMs - this.#sinceMs >= SILENCE_MS
    if (!isSilent && (this.#isSuspect || !(isNew || isAgreed))) return
    const ms = Math.max(checkpointMs, times[Math.floor((times.length - 1) / 2)] ?? 0)
    this.#count = { ms, atMs: nowMs }
    for (const [id, each] of known) {
      const isOutlier = each.ms !== undefined && Math.abs(timeOf(each, checkpointMs, nowMs) - ms) > SKEW_MS_MAX
      if (isOutlier) this.#outliers.set(id, nowMs + OUTLIER_MS)
    }
  }
}

function timeOf({ ms, atMs }: Known, checkpointMs: number, nowMs: number): number {
  return ms === undefined ? checkpointMs : ms + (nowMs - atMs) / CLOCK_RATE_RATIO_MAX
}
