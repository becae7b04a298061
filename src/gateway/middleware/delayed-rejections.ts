/**
 * Delays overload rejections briefly and sends them in batches. This throttles clients that retry immediately, whose
 * retries would otherwise crowd out useful work.
 */
import { type Clock, LIMITS } from '../../base/index.ts'
import type { FlotillaError } from '../../protocol/index.ts'
import type { Exchange } from '../http/exchange.ts'

/** Barely noticeable, but enough to slow a tight retry loop. */
const HOLD_MS = 50

export class DelayedRejections {
  readonly #clock: Clock
  readonly #held: { readonly exchange: Exchange; readonly error: FlotillaError }[] = []

  constructor(clock: Clock) {
    this.#clock = clock
  }

  hold(exchange: Exchange, error: FlotillaError): void {
    if (this.#held.length >= LIMITS.inflightRequestsMax) {
      exchange.sendError(error)
      return
    }
    this.#held.push({ exchange, error })
    if (this.#held.length > 1) return
    this.#clock.after(HOLD_MS, () => {
      for (const { exchange, error } of this.#held.splice(0)) exchange.sendError(error)
    })
  }
}
