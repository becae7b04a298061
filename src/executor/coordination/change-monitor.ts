/**
 * Tells waiters about changes that bypass their leader: expiry, transactions and older clients. An idle resource is
 * watched. A busy one is polled instead, because a watch would echo each of its own writes.
 */
import type { Router, Watch } from '../../router/index.ts'
import { asFlotillaError } from '../machine-host.ts'
import type { Resource } from './resource.ts'

const POLL_MS = 100
/** A watch opens after callers have waited this long, and closes after none has for `UNUSED_MS`. */
const OPEN_AFTER_MS = 500
const UNUSED_MS = 5_000
const BUSY_EVENTS = 32

export class ChangeMonitor {
  readonly #router: Router
  readonly #range: Resource['range']
  #watch: Watch | undefined
  #isEstablished = false
  #openAtMs: number | undefined
  #usedMs = 0
  #pollAtMs = 0

  constructor(router: Router, range: Resource['range']) {
    this.#router = router
    this.#range = range
  }

  /** Postpones the opening of a watch. */
  noteGrant(): void {
    this.#openAtMs = undefined
  }

  /** Returns whether the keys may have changed since it last returned true. */
  check(nowMs: number, hasWaiters: boolean): boolean {
    if (hasWaiters) {
      this.#usedMs = nowMs
      this.#openAtMs ??= nowMs + OPEN_AFTER_MS
    } else if (nowMs - this.#usedMs > UNUSED_MS) this.close()
    try {
      if (hasWaiters && nowMs >= (this.#openAtMs ?? 0))
        this.#watch ??= this.#router.watch({ ...this.#range, from: undefined, initial: false, previous: false })
      if (this.#watch !== undefined && this.#hasEvents(this.#watch)) return true
    } catch (error) {
      asFlotillaError(error)
      this.close()
    }
    if (this.#isEstablished || nowMs < this.#pollAtMs) return false
    this.#pollAtMs = nowMs + POLL_MS
    return true
  }

  close(): void {
    this.#watch?.close()
    this.#watch = undefined
    this.#isEstablished = false
    this.#openAtMs = undefined
  }

  #hasEvents(watch: Watch): boolean {
    const events = watch.poll()
    if (events === undefined || events.length > BUSY_EVENTS) {
      this.close()
      return true
    }
    // Changes before the first event may have been missed.
    const isNews = events.some(({ key }) => key !== undefined || !this.#isEstablished)
    this.#isEstablished ||= isNews
    return isNews
  }
}
