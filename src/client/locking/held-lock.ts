import { CLOCK_RATE_RATIO_MAX } from '../../base/index.ts'
import { shownKey } from '../../protocol/coordination/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { transient } from '../arguments.ts'
import { LEASE, type Lease, leaseLost } from '../internals.ts'
import type { Bytes, Client, Lock, Signal } from '../types.ts'
import { type CleanUpTimers, cleanUp } from './clean-up.ts'

/**
 * The holder's side of one lock: its lease and renewals. `Locks` polls it ten times per second.
 *
 * The key lives for at least its TTL from the arrival of the last renewal. The holder counts from before it sent that
 * renewal, includes time spent suspended, and allows for clock drift. The lease therefore always ends here first.
 */
export interface HeldLockOptions {
  readonly client: Client
  readonly key: Bytes
  readonly timers: CleanUpTimers
  /** Releases the lock through its leader. A job's lease has none, and is released by deleting its key. */
  readonly handOver?: ((timeout: number) => Promise<unknown>) | undefined
  readonly ttlSeconds: number
  /** The revision of the write that acquired the lock. */
  readonly token: number
  /** When the request that created or renewed the key was sent. */
  readonly sentMs: number
  /** A clock that includes time spent suspended. */
  readonly nowMs: () => number
  /** The polling interval. */
  readonly pollMs: number
  /** If so, the token must not be sent, because it may be that of another holder in the new cluster. */
  readonly isClusterReplaced: () => boolean
  /** Called once when the lock is lost or released. */
  readonly ended: (lock: HeldLock) => void
}

/** Renewals per TTL, so that one may fail. */
const RENEWALS = 3
const REQUEST_MS_MAX = 10_000
/** A failed renewal is retried after this fraction of the TTL, or after `RETRY_MS_MAX` if that is shorter. */
const RETRIES = 12
const RETRY_MS_MAX = 500

export class HeldLock implements Lock {
  readonly token: number
  readonly #options: HeldLockOptions
  /** Created on demand, because aborting costs more than the rest of a short hold. */
  #controller: AbortController | undefined
  #endReason: string | undefined
  /** The end of the lease, after which another client may hold the lock. */
  #untilMs: number
  #renewAtMs: number
  #isRenewing = false
  /** Whether a renewal was rejected with OVERLOADED since the last successful one. */
  #isThrottled = false
  #onThrottled: (() => void) | undefined
  #released: Promise<void> | undefined

  constructor(options: HeldLockOptions) {
    this.#options = options
    this.token = options.token
    this.#untilMs = this.#endOf(options.sentMs)
    this.#renewAtMs = this.#nextRenewal(options.sentMs)
  }

  get [LEASE](): Lease {
    if (this.#options.isClusterReplaced()) throw leaseLost()
    const forget = (): void => {
      this.#released ??= Promise.resolve()
      this.end('it was released')
    }
    const onThrottled = (listener: () => void): void => {
      this.#onThrottled = listener
    }
    return { key: this.#options.key, revision: this.token, forget, onThrottled }
  }

  get signal(): Signal {
    this.poll()
    this.#controller ??= new AbortController()
    this.#abortIfEnded()
    return this.#controller.signal
  }

  get isHeld(): boolean {
    this.poll()
    return this.#endReason === undefined
  }

  release(): Promise<void> {
    this.#released ??= this.#release()
    return this.#released
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release()
  }

  /** Ends an expired lease, or starts a renewal if one is due. */
  poll(): void {
    if (this.#endReason !== undefined) return
    const nowMs = this.#options.nowMs()
    if (nowMs >= this.#untilMs) {
      this.end('it could not be renewed in time')
      if (this.#isThrottled) this.#onThrottled?.()
    } else if (nowMs >= this.#renewAtMs && !this.#isRenewing) void this.#renew(nowMs)
  }

  /** Marks the lock as lost and aborts its signal. */
  end(why: string): void {
    if (this.#endReason !== undefined) return
    this.#endReason = why
    this.#abortIfEnded()
    this.#options.ended(this)
  }

  #abortIfEnded(): void {
    const why = this.#endReason
    if (why === undefined || this.#controller?.signal.aborted !== false) return
    const message = `the lock ${shownKey(this.#options.key)} is lost: ${why}`
    this.#controller.abort(transient('ABORTED', message))
  }

  /** Subtracts one polling interval, since expiry is noticed only at the next poll. */
  #endOf(sentMs: number): number {
    const { ttlSeconds, pollMs } = this.#options
    return sentMs + (ttlSeconds * 1000) / CLOCK_RATE_RATIO_MAX - pollMs
  }

  #nextRenewal(sentMs: number): number {
    return sentMs + (this.#options.ttlSeconds * 1000) / RENEWALS
  }

  /** Never rejects. */
  async #renew(sentMs: number): Promise<void> {
    const { client, key, ttlSeconds, nowMs } = this.#options
    this.#isRenewing = true
    try {
      // A renewal that times out must leave time for another.
      const timeout = Math.max(1, Math.min(REQUEST_MS_MAX, (ttlSeconds * 1000) / RENEWALS, this.#untilMs - sentMs))
      const isThere = await client.touch(key, { ttl: ttlSeconds, ifRevision: this.token, timeout })
      if (isThere) {
        this.#isThrottled = false
        this.#untilMs = this.#endOf(sentMs)
        this.#renewAtMs = this.#nextRenewal(sentMs)
      } else this.end('its key no longer exists')
    } catch (error) {
      this.#isThrottled ||= error instanceof FlotillaError && error.code === 'OVERLOADED'
      if (isDefinitive(error))
        this.end(error.code === 'CLOSED' ? 'the client is closed' : 'its key was deleted or overwritten')
      // Any other error may be transient.
      else this.#renewAtMs = nowMs() + Math.min(RETRY_MS_MAX, (ttlSeconds * 1000) / RETRIES)
    }
    this.#isRenewing = false
    // The process may have been paused while the response was waiting.
    this.poll()
  }

  async #release(): Promise<void> {
    // Abort the signal before another client can acquire the lock.
    this.end('it was released')
    const { client, key, timers, ttlSeconds, handOver, isClusterReplaced } = this.#options
    const release = async (timeout: number) =>
      isClusterReplaced() || (await (handOver?.(timeout) ?? client.del(key, { ifRevision: this.token, timeout })))
    await cleanUp(timers, ttlSeconds, release)
  }
}

function isDefinitive(error: unknown): error is FlotillaError {
  return error instanceof FlotillaError && (error.code === 'PRECONDITION_FAILED' || error.code === 'CLOSED')
}
