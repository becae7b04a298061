import type { StoreId } from '../../shard-map/index.ts'
import { CLOCK_RATE_RATIO_MAX, type Clock } from '../base/index.ts'
import type { StoreTime } from '../protocol/index.ts'
import { FRESH_MS } from '../store/index.ts'

/**
 * The cluster's time, which the leader of group 1 counts with its monotonic clock and tells in its answers to heartbeats. What is to happen at a moment of it must never happen early, so
 * the time may fall behind, and must not get ahead:
 *
 * - A new leader goes on from what the stores know: heartbeats bring it. Where some of them disagree, the median counts, so that no single machine can spoil the time; of two, the lower one.
 *   What nobody knows, because all stores were down, the log does: time without a cluster does not count.
 * - A leader whose clock jumped, or whose machine slept, finds that stores to which it told the time know another one. Then it begins anew, as a new leader does.
 * - Where the time may be set back, nobody is told any for as long as stores judge by what they have heard before. So none of them takes for over what another one has just begun.
 *
 * The service asks it only while a quorum supports the leader, so that no leader before it can still tell the time. It changes nothing but itself.
 */

/** What is told and what is known lie closer together where all clocks are right. */
const APART_MS_MAX = 1_000
/** A heartbeat that is older than this has been given up by its store. */
const HEARTBEAT_MS_MAX = 2_000
/** For how long stores go by what was told last, on the slowest clock that they may have. */
const SILENCE_MS = FRESH_MS * CLOCK_RATE_RATIO_MAX
/** A store whose clock went wrong is not believed for so long; otherwise it could keep the time from everybody. */
const ODD_MS = 60_000
/** The time may fall back by so much, and by how long a note waits, when all stores were down. */
const NOTE_EVERY_MS = 10_000
/** The same for what begins right before that, when nobody went by the time for long: its beginning is not noted yet. */
const NOTE_IDLE_MS = 600_000
/** In this time every store that lives has sent a heartbeat, and would have contradicted. */
const NOTE_WAITS_MS = HEARTBEAT_MS_MAX + 1_000

interface Known {
  /** The lower bound of the store; undefined where it has heard no time. */
  readonly ms: number | undefined
  readonly atMs: number
}

/** What the time can be found out from. */
export interface TimeWitnesses {
  /** The stores of the voters of group 1. */
  readonly voters: readonly StoreId[]
  /** Every other store that may have been told the time. */
  readonly stores: readonly StoreId[]
  /** As the log of group 1 has it. */
  readonly notedMs: number
}

export class TimeKeeper {
  readonly #clock: Pick<Clock, 'nowMs'>
  /** Undefined until it is known, and while it is in doubt. */
  #count: { readonly ms: number; readonly atMs: number } | undefined
  #sinceMs = 0
  /** This leader has told a time that was perhaps wrong. */
  #isDoubted = false
  /** What the stores know, since `#sinceMs`. */
  readonly #known = new Map<StoreId, Known>()
  readonly #told = new Set<StoreId>()
  /** When each store last sent a heartbeat that agreed with this leader's time. */
  readonly #confirmed = new Map<StoreId, number>()
  /** Stores whose clocks went wrong, and until when they are not believed. */
  readonly #odd = new Map<StoreId, number>()
  #usedMs = Number.NEGATIVE_INFINITY
  #noteMs = Number.NEGATIVE_INFINITY
  /** What is to be written into the log unless somebody contradicts: that can never be taken back. */
  #draft: { readonly ms: number; readonly atMs: number } | undefined

  constructor(clock: Pick<Clock, 'nowMs'>) {
    this.#clock = clock
  }

  /** This store begins to lead group 1. */
  begin(): void {
    this.#begin(false)
    this.#odd.clear()
    this.#usedMs = Number.NEGATIVE_INFINITY
    this.#noteMs = this.#clock.nowMs() - NOTE_EVERY_MS
  }

  #begin(isDoubted: boolean): void {
    this.#count = undefined
    this.#draft = undefined
    this.#sinceMs = this.#clock.nowMs()
    this.#isDoubted = isDoubted
    this.#known.clear()
    this.#told.clear()
    this.#confirmed.clear()
  }

  /** Takes in what a store knows, and answers what it is to be told: the time, where that is certain. */
  tell(store: StoreId, time: StoreTime | undefined, witnesses: () => TimeWitnesses): number | undefined {
    const nowMs = this.#clock.nowMs()
    if (time?.isUsed === true) this.#usedMs = nowMs
    if (this.#told.has(store) && this.#contradicts(store, time, nowMs)) this.#begin(true)
    if (this.#told.has(store) && time?.bounds !== undefined) this.#confirmed.set(store, nowMs)
    if (this.#count === undefined) {
      this.#known.set(store, { ms: time?.bounds?.low, atMs: nowMs })
      this.#settle(witnesses(), nowMs)
    }
    const ms = this.#now(nowMs)
    if (ms !== undefined) this.#told.add(store)
    return ms
  }

  /** The time of a moment ago, when it should be written into the log: often only while somebody goes by it. */
  takeNote(): number | undefined {
    const nowMs = this.#clock.nowMs()
    const draft = this.#draft
    if (draft !== undefined) {
      if (nowMs - draft.atMs < NOTE_WAITS_MS) return undefined
      this.#draft = undefined
      return draft.ms
    }
    const isUsed = nowMs - this.#usedMs < NOTE_EVERY_MS
    if (nowMs - this.#noteMs < (isUsed ? NOTE_EVERY_MS : NOTE_IDLE_MS)) return undefined
    const ms = this.#now(nowMs)
    if (ms === undefined) return undefined
    this.#noteMs = nowMs
    this.#draft = { ms, atMs: nowMs }
    return undefined
  }

  /**
   * Returns the latest time that every other store has confirmed, for an extra checkpoint while TTLs are in use.
   * Regular checkpoints wait several seconds, so a cluster that runs only briefly would never advance its clock.
   */
  confirmedTime(otherStores: readonly StoreId[]): number | undefined {
    const nowMs = this.#clock.nowMs()
    if (nowMs - this.#usedMs >= NOTE_EVERY_MS) return undefined
    const confirmedMs = Math.min(nowMs, ...otherStores.map((id) => this.#confirmed.get(id) ?? Number.NEGATIVE_INFINITY))
    return Number.isFinite(confirmedMs) ? this.#now(confirmedMs) : undefined
  }

  /** Whether this leader may not have written a regular checkpoint yet. */
  get isStarting(): boolean {
    return this.#clock.nowMs() - this.#sinceMs < NOTE_EVERY_MS + NOTE_WAITS_MS
  }

  #now(nowMs: number): number | undefined {
    return this.#count && Math.floor(this.#count.ms + nowMs - this.#count.atMs)
  }

  #contradicts(store: StoreId, time: StoreTime | undefined, nowMs: number): boolean {
    const ms = this.#now(nowMs)
    if (ms === undefined || time?.bounds === undefined || nowMs < (this.#odd.get(store) ?? 0)) return false
    const { low, high } = time.bounds
    return ms < low - APART_MS_MAX || ms > high + HEARTBEAT_MS_MAX
  }

  #settle({ voters, stores, notedMs }: TimeWitnesses, nowMs: number): void {
    const known = this.#known
    if (voters.filter((id) => known.has(id)).length * 2 <= voters.length) return
    const heard = [...known.values()]
    const isNew = heard.every(({ ms }) => ms === undefined) && [...voters, ...stores].every((id) => known.has(id))
    const times = heard.map((each) => timeOf(each, notedMs, nowMs)).sort((a, b) => a - b)
    const [lowest = 0] = times
    const isAgreed = heard.every(({ ms }) => ms !== undefined) && (times.at(-1) ?? 0) - lowest <= APART_MS_MAX
    const isSilent = nowMs - this.#sinceMs >= SILENCE_MS
    if (!isSilent && (this.#isDoubted || !(isNew || isAgreed))) return
    const ms = Math.max(notedMs, times[Math.floor((times.length - 1) / 2)] ?? 0)
    this.#count = { ms, atMs: nowMs }
    for (const [id, each] of known) {
      const isOdd = each.ms !== undefined && Math.abs(timeOf(each, notedMs, nowMs) - ms) > APART_MS_MAX
      if (isOdd) this.#odd.set(id, nowMs + ODD_MS)
    }
  }
}

function timeOf({ ms, atMs }: Known, notedMs: number, nowMs: number): number {
  return ms === undefined ? notedMs : ms + (nowMs - atMs) / CLOCK_RATE_RATIO_MAX
}
