/**
 * An adaptive concurrency limit for data requests. It uses the CoDel signal (Nichols and Jacobson, "Controlling Queue
 * Delay", 2012): the minimum latency per interval, which a standing queue raises but a burst does not. It adjusts a
 * limit rather than a drop rate, so that requests are rejected on arrival. Reads and writes are measured separately,
 * because fast local reads would hide a write queue.
 *
 * At the limit, a token that holds less than an equal share is still admitted, so rejections fall on the heaviest ones.
 */
import { assert, type Clock } from '../../base/index.ts'
import type { GatewayLimits } from '../options.ts'

/** The limit starts at `inflightMax`. `inflightMin` keeps a slow disk from locking out all clients. */
type LoadLimits = Pick<GatewayLimits, 'inflightMax' | 'inflightMin' | 'queueDelayMs'>

/** The slots of one token. */
interface Share {
  inflight: number
}

export type LoadKind = 'read' | 'write'

/** Error statuses of requests that still went through the queue. */
const QUEUED_FAILURES: readonly number[] = [404, 412, 504]
/** Long enough to see some requests end, short enough to react before a second has passed. */
const INTERVAL_MS = 100
/** Fewer samples are not representative. */
const SAMPLES_MIN = 5
/** A decrease at most halves the limit. An increase adds 10% plus a constant. */
const DECREASE_MIN = 0.5
const INCREASE = 1.1
const INCREASE_MIN = 8
/** The limit always covers this much throughput, so that a merely slow cluster does not shed load. */
const WORTH_SECONDS = 0.25
/** The weight of the latest interval in the moving average. */
const RATE_WEIGHT = 0.3
/** The limiter resets after this many idle intervals. */
const FORGOTTEN_INTERVALS = 10

export class LoadLimiter {
  readonly #clock: Clock
  readonly #limits: LoadLimits
  readonly #fastestMs: Record<LoadKind, number> = { read: Number.POSITIVE_INFINITY, write: Number.POSITIVE_INFINITY }
  readonly #ended: Record<LoadKind, number> = { read: 0, write: 0 }
  #limit: number
  #inflight = 0
  #refused = 0
  /** The tokens that hold a slot. */
  #holders = 0
  #intervalStartMs: number
  /** Completions per second, if known. */
  #rate: number | undefined

  /** `limits` may change while this runs. */
  constructor(clock: Clock, limits: LoadLimits) {
    this.#clock = clock
    this.#limits = limits
    this.#limit = limits.inflightMax
    this.#intervalStartMs = clock.nowMs()
  }

  /** The current concurrency limit. */
  get limit(): number {
    return Math.floor(this.#limit)
  }

  get inflight(): number {
    return this.#inflight
  }

  /** The total number of rejections. */
  get refused(): number {
    return this.#refused
  }

  /** Returns true if the request is admitted. The caller must then call `leave`. Renewals have reserved slots. */
  enter(isRenewal = false, share?: Share): boolean {
    this.#adjustLimit(this.#clock.nowMs())
    const { inflightMax, inflightMin } = this.#limits
    const isLight = share !== undefined && share.inflight * this.#holders < this.limit
    // After a decrease, a heavy token may still hold all slots of the earlier limit.
    const reserve = isLight ? 2 * inflightMax : 0
    if (this.#inflight >= Math.max(this.limit, reserve, isRenewal ? inflightMax + inflightMin : 0)) {
      this.#refused++
      return false
    }
    this.#inflight++
    if (share !== undefined && share.inflight++ === 0) this.#holders++
    return true
  }

  /** Releases a slot and records the latency. */
  leave(kind: LoadKind, status: number, tookMs: number, share?: Share): void {
    this.withdraw(share)
    // Rejected requests never queued, so their latency is ignored.
    if (status >= 400 && !QUEUED_FAILURES.includes(status)) return
    this.#ended[kind]++
    if (tookMs < this.#fastestMs[kind]) this.#fastestMs[kind] = tookMs
  }

  /** Releases a slot without a sample. For streams, which are paced by their reader. */
  withdraw(share?: Share): void {
    assert(this.#inflight > 0, 'more requests were released than admitted')
    this.#inflight--
    if (share !== undefined && --share.inflight === 0) this.#holders--
  }

  #adjustLimit(nowMs: number): void {
    const elapsedMs = nowMs - this.#intervalStartMs
    if (elapsedMs < INTERVAL_MS) return
    this.#intervalStartMs = nowMs
    const { inflightMax, inflightMin, queueDelayMs } = this.#limits
    if (elapsedMs >= FORGOTTEN_INTERVALS * INTERVAL_MS) {
      this.#limit = inflightMax
      this.#rate = undefined
    } else {
      this.#noteRate(((this.#ended.read + this.#ended.write) / elapsedMs) * 1000)
      const delayMs = Math.max(this.#delayMs('read'), this.#delayMs('write'))
      // Without samples, the limit stays unchanged.
      if (delayMs > queueDelayMs) this.#limit *= Math.max(DECREASE_MIN, queueDelayMs / delayMs)
      else if (delayMs > 0) this.#limit = Math.max(this.#limit * INCREASE, this.#limit + INCREASE_MIN)
    }
    const floor = Math.max(inflightMin, (this.#rate ?? 0) * WORTH_SECONDS)
    this.#limit = Math.min(inflightMax, Math.max(floor, this.#limit))
    for (const kind of ['read', 'write'] as const) {
      this.#fastestMs[kind] = Number.POSITIVE_INFINITY
      this.#ended[kind] = 0
    }
  }

  /** Ignores intervals without completions, which may be only a brief stall. */
  #noteRate(perSecond: number): void {
    if (perSecond === 0) return
    this.#rate = this.#rate === undefined ? perSecond : this.#rate + (perSecond - this.#rate) * RATE_WEIGHT
  }

  /** The minimum latency, which is positive, or 0 if there are too few samples. */
  #delayMs(kind: LoadKind): number {
    return this.#ended[kind] < SAMPLES_MIN ? 0 : Math.max(this.#fastestMs[kind], Number.MIN_VALUE)
  }
}
