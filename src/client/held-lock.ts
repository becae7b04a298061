import { CLOCKS_APART_MAX } from '../base/index.ts'
import { FlotillaError } from '../protocol/index.ts'
import type { Bytes, Client, Lock, Signal } from './types.ts'

/**
 * One lock that this process has, or had: how long it can count on it, and when to extend that. `locks.ts` looks after it ten times a second; it has no timer.
 *
 * The key lives for the lifetime at least, from when the last request that gave it one arrived. This side counts from before that request was sent, on a clock that counts the sleep of its
 * machine and may run slower than the cluster's. So it ends here first.
 */
export interface HeldLockOptions {
  readonly client: Client
  readonly key: Bytes
  /** For people. */
  readonly name: string
  readonly ttlSeconds: number
  /** The revision under which the key is ours. */
  readonly token: number
  /** When the request left that made or extended the key. */
  readonly sentMs: number
  /** Counts time that the machine slept. */
  readonly nowMs: () => number
  /** How often somebody looks. */
  readonly lookMs: number
  /** Nobody has to look after it any more. */
  readonly ended: (lock: HeldLock) => void
}

/** It is extended so many times in its life: one of the requests may fail. */
const TOUCHES = 3
const REQUEST_MS_MAX = 10_000
/** A request that failed is repeated after this part of a life. */
const RETRIES = 12
const RETRY_MS_MAX = 500

export class HeldLock implements Lock {
  readonly token: number
  readonly #options: HeldLockOptions
  readonly #ended = new AbortController()
  /** On `nowMs`; from then on somebody else may have the lock. */
  #untilMs: number
  #touchMs: number
  #isTouching = false
  #released: Promise<void> | undefined

  constructor(options: HeldLockOptions) {
    this.#options = options
    this.token = options.token
    this.#untilMs = this.#endOf(options.sentMs)
    this.#touchMs = this.#nextTouch(options.sentMs)
  }

  get signal(): Signal {
    this.look()
    return this.#ended.signal
  }

  get isHeld(): boolean {
    this.look()
    return !this.#ended.signal.aborted
  }

  release(): Promise<void> {
    this.#released ??= this.#release()
    return this.#released
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release()
  }

  /** Ends what has run out, and extends it in time. */
  look(): void {
    if (this.#ended.signal.aborted) return
    const nowMs = this.#options.nowMs()
    if (nowMs >= this.#untilMs) this.end('it could not be extended in time')
    else if (nowMs >= this.#touchMs && !this.#isTouching) void this.#touch(nowMs)
  }

  /** The lock is ours no more, or not for long. */
  end(why: string): void {
    if (this.#ended.signal.aborted) return
    const message = `the lock ${this.#options.name} is lost: ${why}`
    this.#ended.abort(new FlotillaError({ code: 'ABORTED', message, outcome: 'none', retryable: true }))
    this.#options.ended(this)
  }

  /** A look comes a little late. */
  #endOf(sentMs: number): number {
    const { ttlSeconds, lookMs } = this.#options
    return sentMs + (ttlSeconds * 1000) / CLOCKS_APART_MAX - lookMs
  }

  #nextTouch(sentMs: number): number {
    return sentMs + (this.#options.ttlSeconds * 1000) / TOUCHES
  }

  /** Never rejects. */
  async #touch(sentMs: number): Promise<void> {
    const { client, key, ttlSeconds, nowMs } = this.#options
    this.#isTouching = true
    try {
      // One that gets no answer leaves time for another.
      const timeout = Math.max(1, Math.min(REQUEST_MS_MAX, (ttlSeconds * 1000) / TOUCHES, this.#untilMs - sentMs))
      const isThere = await client.touch(key, { ttl: ttlSeconds, ifRevision: this.token, timeout })
      if (isThere) {
        this.#untilMs = this.#endOf(sentMs)
        this.#touchMs = this.#nextTouch(sentMs)
      } else this.end('its key is gone')
    } catch (error) {
      if (isCertain(error)) this.end(error.code === 'CLOSED' ? 'the client is closed' : 'somebody else has its key')
      // Whatever else happened, there may be time for another request.
      else this.#touchMs = nowMs() + Math.min(RETRY_MS_MAX, (ttlSeconds * 1000) / RETRIES)
    }
    this.#isTouching = false
    // The answer may have waited for a process that stood still.
    this.look()
  }

  async #release(): Promise<void> {
    // From here on others may have it.
    this.end('it was released')
    const { client, key } = this.#options
    await client.del(key, { ifRevision: this.token }).catch(() => {
      // It is somebody else's by now, or ends by itself.
    })
  }
}

function isCertain(error: unknown): error is FlotillaError {
  return error instanceof FlotillaError && (error.code === 'PRECONDITION_FAILED' || error.code === 'CLOSED')
}
