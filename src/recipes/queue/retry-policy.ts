/** Validates and applies a queue's attempt limit and backoff. */

import { LIMITS } from '../../base/index.ts'
import { type Arguments, backoffMs } from '../../protocol/coordination/index.ts'
import type { QueueOptions } from './types.ts'

export class RetryPolicy {
  /** The policy as arguments of a take. */
  readonly fields: Pick<Arguments['queues/take'], keyof QueueOptions>

  constructor(options: QueueOptions) {
    if (typeof options !== 'object' || options === null) throw new TypeError('the options of a queue must be an object')
    const { maxAttempts = Number.POSITIVE_INFINITY, backoff, maxBackoff, ...rest } = options
    const [unknown] = Object.keys(rest)
    if (unknown !== undefined)
      throw new TypeError(`${unknown} is not supported: a queue takes maxAttempts, backoff, maxBackoff`)
    if (maxAttempts !== Number.POSITIVE_INFINITY && !(Number.isSafeInteger(maxAttempts) && maxAttempts >= 1))
      throw new RangeError(`maxAttempts must be a positive integer, but is ${maxAttempts}`)
    this.fields = {
      maxAttempts: Number.isFinite(maxAttempts) ? maxAttempts : undefined,
      backoff: checkDelay('backoff', backoff),
      maxBackoff: checkDelay('maxBackoff', maxBackoff),
    }
  }

  delayMsAfter(attempts: number, backoffDefault = 0): number {
    return backoffMs(attempts, this.fields.backoff ?? backoffDefault, this.fields.maxBackoff)
  }
}

export function checkDelay(name: string, delayMs: number | undefined): number | undefined {
  if (delayMs === undefined || (typeof delayMs === 'number' && delayMs >= 0 && delayMs <= LIMITS.delayMsMax))
    return delayMs
  throw new RangeError(`${name} must be a number of milliseconds from 0 to ${LIMITS.delayMsMax}, but is ${delayMs}`)
}
