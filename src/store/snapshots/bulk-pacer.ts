/**
 * Throttles a store's bulk work (Raft snapshots, backups and ingestion) on the measured latency of its foreground
 * requests. An idle store has no limit. Under load, a feedback controller halves the byte rate while the p99 is too far
 * above its baseline, which is the p99 without bulk work, and raises the rate slowly otherwise.
 *
 * Windows close lazily, so the pacer needs no timer.
 */
import { PLACEMENT_SHARD } from '../../../shard-map/index.ts'
import type { Clock } from '../../base/index.ts'
import type { Call, CallObserver } from '../replica/call.ts'

const MIB = 1024 * 1024
/** Guarantees progress, so that a busy cluster still repairs itself. */
export const BYTES_PER_SECOND_MIN = 4 * MIB
const BYTES_PER_SECOND_MAX = 1024 * MIB
const GROWTH = 1.1
/** Below the goal of twice the baseline, because the controller reacts only after a slow window. */
const SLOWDOWN_MAX = 1.5
/** Smaller differences are noise. */
const SLACK_MS = 0.5

const WINDOW_MS = 250
/** A store is idle if it serves fewer than `SAMPLES_MIN` requests in this time, as with only feeds and probes. */
const IDLE_MS = 1_000
const SAMPLES_MIN = 10
const SAMPLES_MAX = 1_024
/** Flushes, compactions and installations continue for a while after the last chunk. */
const COOLDOWN_MS = 3_000
const BASELINE_WEIGHT = 0.1
/** Latency that persists at the minimum rate is probably due to a changed workload, so the baseline follows slowly. */
const THROTTLED_BASELINE_WEIGHT = 0.01
/** During ingestion, writes of this size are taken for a part of it. */
const INGEST_COMMAND_BYTES = 4 * 1024

export class BulkPacer implements CallObserver {
  readonly #clock: Clock
  /** A ring of the window's most recent latencies. */
  readonly #samples = new Float32Array(SAMPLES_MAX)
  #count = 0
  #windowMs: number
  #baselineMs: number | undefined
  #bytesPerSecond = Number.POSITIVE_INFINITY
  #hasDecreased = false
  #windowBytes = 0
  /** When the reservations made so far end. */
  #freeMs = Number.NEGATIVE_INFINITY
  #ingestUntilMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
    this.#windowMs = clock.nowMs()
  }

  /** Infinite while the store is idle. */
  get bytesPerSecond(): number {
    this.#advance(this.#clock.nowMs())
    return this.#bytesPerSecond
  }

  get isIdle(): boolean {
    return this.bytesPerSecond === Number.POSITIVE_INFINITY
  }

  onResponse({ request, arrivedMs }: Pick<Call, 'request' | 'arrivedMs'>): void {
    if (request.kind !== 'get' && request.kind !== 'write' && request.kind !== 'scan') return
    if (request.shard === PLACEMENT_SHARD) return
    if (request.kind === 'write' && arrivedMs < this.#ingestUntilMs && request.command.length >= INGEST_COMMAND_BYTES)
      return
    const nowMs = this.#clock.nowMs()
    this.#advance(nowMs, nowMs - arrivedMs > WINDOW_MS)
    this.#samples[this.#count++ % SAMPLES_MAX] = nowMs - arrivedMs
  }

  /** The time until all earlier reservations have ended. */
  get backlogMs(): number {
    return this.isIdle ? 0 : Math.max(0, this.#freeMs - this.#clock.nowMs())
  }

  /**
   * Reserves `bytes` after all earlier reservations, and returns the delay in milliseconds before they may be moved.
   */
  reserve(bytes: number): number {
    const delayMs = this.backlogMs
    this.#freeMs = this.#clock.nowMs() + delayMs + (bytes * 1000) / this.#bytesPerSecond
    this.#windowBytes += bytes
    return delayMs
  }

  /** Like `reserve`, for bytes that will arrive as ordinary writes, which must not count as foreground load. */
  reserveIngest(bytes: number): number {
    const delayMs = this.reserve(bytes)
    this.#ingestUntilMs = this.#freeMs + COOLDOWN_MS
    return delayMs
  }

  #advance(nowMs: number, isStalled = false): void {
    const passedMs = nowMs - this.#windowMs
    if (passedMs < (this.#count < SAMPLES_MIN ? IDLE_MS : WINDOW_MS)) return
    // A window closes at the first call after its end, so a long one means that the requests have stopped.
    // A stall looks the same, except that the requests then complete slowly.
    if (passedMs >= IDLE_MS && !isStalled) this.#bytesPerSecond = Number.POSITIVE_INFINITY
    else if (this.#count >= SAMPLES_MIN) this.#adjust(nowMs, passedMs)
    this.#windowMs = nowMs
    this.#count = 0
    this.#windowBytes = 0
  }

  #adjust(nowMs: number, passedMs: number): void {
    const sorted = this.#samples.subarray(0, this.#count).sort()
    const p99Ms = sorted[Math.floor(0.99 * sorted.length)] as number
    const rate = this.#bytesPerSecond
    const baselineMs = this.#baselineMs ?? p99Ms
    if (nowMs > this.#freeMs + COOLDOWN_MS) {
      this.#baselineMs = baselineMs + (p99Ms - baselineMs) * BASELINE_WEIGHT
      this.#bytesPerSecond = BYTES_PER_SECOND_MIN
    } else if (rate === Number.POSITIVE_INFINITY) {
      // The load began during unthrottled work, so this window says nothing about the baseline.
      this.#decreaseTo(BYTES_PER_SECOND_MIN)
    } else if (this.#hasDecreased) {
      // The window after a decrease still contains requests that the earlier rate delayed.
      this.#hasDecreased = false
    } else {
      const weight =
        p99Ms < baselineMs ? BASELINE_WEIGHT : rate === BYTES_PER_SECOND_MIN ? THROTTLED_BASELINE_WEIGHT : 0
      this.#baselineMs = baselineMs + (p99Ms - baselineMs) * weight
      const isInUse = (this.#windowBytes * 1000) / passedMs >= rate / 2
      if (p99Ms > SLOWDOWN_MAX * baselineMs + SLACK_MS) this.#decreaseTo(rate / 2)
      else if (isInUse) this.#bytesPerSecond = Math.min(BYTES_PER_SECOND_MAX, rate * GROWTH)
    }
  }

  #decreaseTo(bytesPerSecond: number): void {
    this.#bytesPerSecond = Math.max(BYTES_PER_SECOND_MIN, bytesPerSecond)
    this.#hasDecreased = true
  }
}
