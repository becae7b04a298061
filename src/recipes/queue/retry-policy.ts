/** Validates and applies a queue's attempt limit and backoff. */
import type { QueueOptions } from './types.ts'

const DELAY_MS_MAX = 1e12
const BACKOFF_MS_MAX_DEFAULT = 3_600_000
/** Keeps the product finite. */
const DOUBLINGS_MAX = 64

export class RetryPolicy {
  readonly maxAttempts: number
  readonly #backoffMs: number
  readonly #maxBackoffMs: number

  constructor(options: QueueOptions) {
    const {
      maxAttempts = Number.POSITIVE_INFINITY,
      backoff = 0,
      maxBackoff = BACKOFF_MS_MAX_DEFAULT,
      ...rest
    } = options
    const [unknown] = Object.keys(rest)
    if (unknown !== undefined)
      throw new TypeError(`${unknown} is not supported: a queue takes maxAttempts, backoff, maxBackoff`)
    if (maxAttempts !== Number.POSITIVE_INFINITY && !(Number.isSafeInteger(maxAttempts) && maxAttempts >= 1))
      throw new RangeError(`maxAttempts must be a positive integer, but is ${maxAttempts}`)
    this.maxAttempts = maxAttempts
    this.#backoffMs = checkDelay('backoff', backoff)
    this.#maxBackoffMs = checkDelay('maxBackoff', maxBackoff)
  }

  delayMsAfter(attempts: number): number {
    return Math.min(this.#maxBackoffMs, this.#backoffMs * 2 ** Math.min(DOUBLINGS_MAX, attempts - 1))
  }
}

export function checkDelay(name: string, delayMs: number): number {
  if (typeof delayMs === 'number' && delayMs >= 0 && delayMs <= DELAY_MS_MAX) return delayMs
  throw new RangeError(`${name} must be a number of milliseconds from 0 to ${DELAY_MS_MAX}, but is ${delayMs}`)
}
