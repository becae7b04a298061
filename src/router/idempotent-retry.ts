/**
 * Retry state for idempotent writes, which `RoutedCall` may resend after an unknown outcome because shards deduplicate
 * them.
 */
import type { Clock } from '../base/index.ts'
import type { KvIdempotency } from '../machine/index.ts'
import type { ErrorValue } from '../protocol/index.ts'

/**
 * The router's estimate of cluster time, used to date first attempts. An error of a minute is tolerated. A shard
 * rejects a time outside its window and returns its own.
 */
export class ClusterTimeEstimate {
  readonly #clock: Clock
  #lastSample: { readonly clusterMs: number; readonly atMs: number } | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** 0 until a shard has returned the time. */
  get nowMs(): number {
    if (this.#lastSample === undefined) return 0
    return Math.floor(this.#lastSample.clusterMs + this.#clock.nowMs() - this.#lastSample.atMs)
  }

  observe(clusterMs: number): void {
    this.#lastSample = { clusterMs, atMs: this.#clock.nowMs() }
  }
}

/** The state of an idempotent request, or of one shard's share of it, across all attempts. */
export class IdempotentRetry {
  readonly #key: string
  readonly #fingerprint: number
  readonly #time: ClusterTimeEstimate
  #firstAttemptMs: number
  #lost: ErrorValue | undefined

  constructor(key: string, fingerprint: number, time: ClusterTimeEstimate) {
    this.#key = key
    this.#fingerprint = fingerprint
    this.#time = time
    this.#firstAttemptMs = time.nowMs
  }

  /** Creates the state for a share of the request, which inherits any unknown outcome. */
  part(): IdempotentRetry {
    const part = new IdempotentRetry(this.#key, this.#fingerprint, this.#time)
    part.#lost = this.#lost
    if (this.#lost !== undefined) part.#firstAttemptMs = this.#firstAttemptMs
    return part
  }

  /**
   * Builds the envelope. All attempts that can take effect carry the same start time, so a very late one is rejected.
   */
  envelope(positions: readonly number[] = []): KvIdempotency {
    return { key: this.#key, fingerprint: this.#fingerprint, askedMs: this.#firstAttemptMs, positions }
  }

  /**
   * The error of the first attempt with an unknown outcome. Once it is set, only a successful or deduplicated result is
   * conclusive, because that attempt can still be applied after a rejection.
   */
  get lost(): ErrorValue | undefined {
    return this.#lost
  }

  lose(error: ErrorValue): void {
    // An attempt without a start time cannot have had an effect.
    if (this.#firstAttemptMs !== 0) this.#lost ??= error
  }

  /**
   * Adopts the shard's time after a `late` result. Returns whether the request may restart with it, which is unsafe
   * after an unknown outcome.
   */
  corrected(clusterMs: number): boolean {
    this.#time.observe(clusterMs)
    if (this.#lost !== undefined) return false
    this.#firstAttemptMs = this.#time.nowMs
    return true
  }
}
