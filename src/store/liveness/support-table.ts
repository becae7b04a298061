import type { StoreId } from '../../../shard-map/index.ts'
import type { Clock, Random, SuspendAwareClock } from '../../base/index.ts'
import type { SupportRequest, SupportResponse } from '../../protocol/index.ts'

/**
 * The support that this store gives and receives. Support is a timed promise between two processes, renewed several
 * times per second. The supporter measures it from receipt of the request. The requester measures it from before it
 * sent the request and subtracts a margin for clock drift. Support therefore expires at the requester first, regardless
 * of network delay. For the same reason, a machine suspension counts as elapsed time for the requester
 * (`SuspendAwareClock`) but not for the supporter.
 *
 * A support epoch is one uninterrupted period of support. The supporter starts a new one after expiry or a restart,
 * which invalidates fortifications of the earlier epoch.
 */

/**
 * The duration of a promise. It must be the same on all stores, because a restarted process waits out the promises of
 * its predecessor.
 */
export const SUPPORT_MS = 500
/**
 * The part of a promise that the requester relies on. The margin covers 5% drift of each clock and short suspensions
 * that `SuspendAwareClock` misses.
 */
const USABLE_MS = 0.85 * SUPPORT_MS
/** The time after which a predecessor's promises have expired, even if its clock ran 5% slow and ours runs 5% fast. */
export const INHERITED_PROMISE_MS = SUPPORT_MS / 0.9
/**
 * Other traffic extends support to at most this long after the request. It must expire before the requester resumes
 * heartbeats.
 */
const EXTENDED_MS_MAX = 700
/**
 * Heartbeats resume after this long without a response. Safety does not depend on it, so it tolerates a few late
 * responses.
 */
const LAPSED_MS = 2 * SUPPORT_MS
const REQUESTS_RETAINED = 16
/** The longest interval between requests that counts as punctual. */
const PUNCTUAL_INTERVAL_MS = 260
/** The interval assumed for a store with no history. */
const ASSUMED_INTERVAL_MS = 360
/** Decay per request; the half-life is about 30 seconds. */
const DECAY = 0.995
const GRACE_MS_MAX = 1_000
/** A longer interval earns no more grace and would only take longer to decay. */
const INTERVAL_MS_MAX = PUNCTUAL_INTERVAL_MS + GRACE_MS_MAX / 2
/** After this long without a request, ask the broker whether the store's process is gone. */
const OVERDUE_MS = 320

interface Granted {
  readonly instanceId: number
  readonly supportEpoch: number
  requestedMs: number
  /** The end of the promise that the requester may rely on. */
  promisedMs: number
  /** Invariant: never before `promisedMs`. */
  untilMs: number
  /**
   * State since the last request: `overdue` once reported as late, `gone` if the store has no subscriber at the broker.
   */
  silence: 'none' | 'overdue' | 'gone'
  /** Another instance of the store is requesting support, so this instance has stopped or will stop. */
  isReplaced: boolean
  /** Support was extended since the last request, because the local process stalled. */
  isExtendedForStall: boolean
}

interface Received {
  supportEpoch: number
  /** The id of the latest request that got a response. */
  id: number
  requestedMs: number
  /** When heartbeats resume. */
  lapsesMs: number
  isExtendedForStall: boolean
}

interface SentRequest {
  readonly id: number
  readonly ms: number
}

export class SupportTable {
  readonly #clock: Clock
  readonly #suspendAwareClock: SuspendAwareClock
  readonly #instanceId: number
  #lastEpoch: number
  #lastId = 0
  #requests: SentRequest[] = []
  readonly #granted = new Map<StoreId, Granted>()
  /** By store, a decaying maximum of the interval between its requests, in milliseconds. */
  readonly #slowestIntervalMs = new Map<StoreId, number>()
  readonly #received = new Map<StoreId, Received>()
  /** By store, the arrival of its latest response. It is kept after the support has lapsed. */
  readonly #respondedMs = new Map<StoreId, number>()

  constructor(clock: Clock, suspendAwareClock: SuspendAwareClock, random: Random) {
    this.#clock = clock
    this.#suspendAwareClock = suspendAwareClock
    this.#instanceId = randomId(random)
    this.#lastEpoch = randomId(random)
  }

  // Support received

  /** Creates one request, to be sent to all peers. */
  createRequest(): SupportRequest {
    const id = ++this.#lastId
    this.#requests.push({ id, ms: this.#suspendAwareClock.nowMs() })
    if (this.#requests.length > REQUESTS_RETAINED) this.#requests.shift()
    return { instanceId: this.#instanceId, id, forMs: SUPPORT_MS }
  }

  /** Records a response. Returns false if it is stale or a duplicate. */
  onResponse(store: StoreId, { instanceId, id, supportEpoch }: SupportResponse): boolean {
    const request = this.#requests.find((each) => each.id === id)
    const known = this.#received.get(store)
    if (instanceId !== this.#instanceId || request === undefined || (known !== undefined && known.id >= id))
      return false
    this.#respondedMs.set(store, this.#clock.nowMs())
    this.#received.set(store, {
      supportEpoch,
      id,
      requestedMs: request.ms,
      lapsesMs: request.ms + LAPSED_MS,
      isExtendedForStall: false,
    })
    return true
  }

  /** The last known epoch of a store's support. Sufficient for suppressing heartbeats, but not for lease reads. */
  epochOf(store: StoreId): number | undefined {
    return this.#received.get(store)?.supportEpoch
  }

  /** Whether a store's support in this epoch is guaranteed to be in force now. */
  isSupportedBy(store: StoreId, supportEpoch: number): boolean {
    const received = this.#received.get(store)
    if (received === undefined || received.supportEpoch !== supportEpoch) return false
    return this.#suspendAwareClock.nowMs() - received.requestedMs < USABLE_MS
  }

  /** Whether a store has stopped responding to requests. The result does not depend on the round-trip time. */
  isSilent(store: StoreId): boolean {
    const respondedMs = this.#respondedMs.get(store)
    return respondedMs !== undefined && this.#clock.nowMs() - respondedMs >= USABLE_MS
  }

  /** Removes and returns the stores whose responses have lapsed. */
  takeLapsed(): StoreId[] {
    const nowMs = this.#suspendAwareClock.nowMs()
    return takeFrom(this.#received, ({ lapsesMs }) => nowMs >= lapsesMs)
  }

  // Support given

  /** Grants or renews support. Returns undefined while another instance of that store may still rely on it. */
  grant(store: StoreId, { instanceId, id, forMs }: SupportRequest): SupportResponse | undefined {
    const nowMs = this.#clock.nowMs()
    // Reject a longer promise, which this release could not honour across a restart.
    if (forMs > SUPPORT_MS) return undefined
    const untilMs = nowMs + forMs
    const granted = this.#granted.get(store)
    if (granted === undefined)
      this.#granted.set(store, {
        instanceId,
        supportEpoch: ++this.#lastEpoch,
        requestedMs: nowMs,
        promisedMs: untilMs,
        untilMs,
        silence: 'none',
        isReplaced: false,
        isExtendedForStall: false,
      })
    else if (granted.instanceId !== instanceId) {
      granted.isReplaced = true
      return undefined
    } else {
      const slowestMs = (this.#slowestIntervalMs.get(store) ?? ASSUMED_INTERVAL_MS) * DECAY
      this.#slowestIntervalMs.set(store, Math.max(slowestMs, Math.min(INTERVAL_MS_MAX, nowMs - granted.requestedMs)))
      granted.requestedMs = nowMs
      granted.promisedMs = untilMs
      granted.untilMs = untilMs
      granted.silence = 'none'
      granted.isExtendedForStall = false
    }
    return { instanceId, id, supportEpoch: granted?.supportEpoch ?? this.#lastEpoch }
  }

  /**
   * Extends support on any traffic from a store, which is always safe. The extension is bounded, because a store with a
   * stalled disk keeps sending but stops requesting support.
   */
  recordTraffic(store: StoreId): void {
    const granted = this.#granted.get(store)
    if (granted === undefined || granted.isReplaced || granted.silence === 'gone') return
    const nowMs = this.#clock.nowMs()
    granted.untilMs = Math.max(granted.untilMs, Math.min(nowMs + SUPPORT_MS, granted.requestedMs + EXTENDED_MS_MAX))
  }

  /**
   * Handles a stall of the local process. Peers may only appear silent: their messages are unread, or they share the
   * stalled machine. Each peer gets one extension until it is heard again, so that a store that stalls repeatedly still
   * detects failures. Leases are not extended.
   */
  onLocalStall(): void {
    const untilMs = this.#clock.nowMs() + SUPPORT_MS
    for (const granted of this.#granted.values()) {
      if (granted.isExtendedForStall || granted.isReplaced || granted.silence === 'gone') continue
      granted.isExtendedForStall = true
      granted.untilMs = Math.max(granted.untilMs, untilMs)
    }
    const lapsesMs = this.#suspendAwareClock.nowMs() + LAPSED_MS
    for (const received of this.#received.values()) {
      if (!received.isExtendedForStall) received.lapsesMs = lapsesMs
      received.isExtendedForStall = true
    }
  }

  /** Returns the stores whose next request is late, once per request. */
  takeOverdue(): StoreId[] {
    const nowMs = this.#clock.nowMs()
    const overdue: StoreId[] = []
    for (const [store, granted] of this.#granted) {
      if (granted.silence !== 'none' || nowMs - granted.requestedMs < OVERDUE_MS) continue
      granted.silence = 'overdue'
      overdue.push(store)
    }
    return overdue
  }

  /**
   * Records that an overdue store has no subscriber at the broker. Support then ends with the promise, but no earlier,
   * because the process may only have lost its connection. Returns false if the store has since sent a request or its
   * support has ended.
   */
  markAbsent(store: StoreId): boolean {
    const granted = this.#granted.get(store)
    if (granted?.silence !== 'overdue') return false
    granted.silence = 'gone'
    granted.untilMs = granted.promisedMs
    return true
  }

  /**
   * The grace period before an election after a store's support expires. A store with a history of late requests may
   * only be overloaded, and elections would add to its load.
   */
  graceMs(store: StoreId): number {
    const lateMs = (this.#slowestIntervalMs.get(store) ?? ASSUMED_INTERVAL_MS) - PUNCTUAL_INTERVAL_MS
    return Math.min(GRACE_MS_MAX, Math.max(0, 2 * lateMs))
  }

  /** The current epoch of the support given to a store. */
  grantedTo(store: StoreId): number | undefined {
    return this.#granted.get(store)?.supportEpoch
  }

  /** Milliseconds until `takeOverdue`, `takeExpired` or `takeLapsed` can return a store; 0 if one would now. */
  idleMs(): number {
    let idleMs = Number.POSITIVE_INFINITY
    const nowMs = this.#clock.nowMs()
    for (const { requestedMs, untilMs, silence } of this.#granted.values())
      idleMs = Math.min(idleMs, untilMs - nowMs, silence === 'none' ? requestedMs + OVERDUE_MS - nowMs : idleMs)
    const suspendAwareMs = this.#suspendAwareClock.nowMs()
    for (const { lapsesMs } of this.#received.values()) idleMs = Math.min(idleMs, lapsesMs - suspendAwareMs)
    return Math.max(0, idleMs)
  }

  /** Withdraws expired support and returns the affected stores. */
  takeExpired(): StoreId[] {
    const nowMs = this.#clock.nowMs()
    return takeFrom(this.#granted, ({ untilMs }) => nowMs >= untilMs)
  }
}

function takeFrom<T>(table: Map<StoreId, T>, isExpired: (value: T) => boolean): StoreId[] {
  const expired: StoreId[] = []
  for (const [store, value] of table) if (isExpired(value)) expired.push(store)
  for (const store of expired) table.delete(store)
  return expired
}

/** 48 random bits, enough to be unique across processes. */
function randomId(random: Random): number {
  return 1 + random.below(2 ** 24) * 2 ** 24 + random.below(2 ** 24)
}
