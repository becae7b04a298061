/**
 * The loop of `Queue.work`. One take requests jobs for all free slots, and only one take waits. While takes come back
 * full, further ones that do not wait overlap with it.
 */

import { onAbort, sleep } from '../../base/index.ts'
import { webTimers } from '../../client/http/transport/index.ts'
import { invalidArgument, type LockOptions, rejectUnknownFields, toCallOptions } from '../../client/index.ts'
import { isTransient, TAKE_JOBS_MAX } from '../../protocol/coordination/index.ts'
import { isClusterReplaced } from '../../protocol/error-api/index.ts'
import { errorText, PermanentError } from './failure.ts'
import { isThrottled, staleDelivery, type TakenItem } from './item.ts'
import type { RetryPolicy } from './retry-policy.ts'
import type { Item, WorkOptions } from './types.ts'

const CONCURRENCY_MAX = 1_000
const TTL_SECONDS_DEFAULT = 30
const BACKOFF_MS_DEFAULT = 1_000
const RETRY_MS = 200

/** The number of jobs that a worker may run at once. It falls under throttling, and recovers as jobs complete. */
class SlotLimit {
  readonly concurrency: number
  #limit: number

  constructor(concurrency: number) {
    this.concurrency = concurrency
    this.#limit = concurrency
  }

  get limit(): number {
    return Math.floor(this.#limit)
  }

  /** Jobs that started under the same limit halve it only once. */
  halve(limitAtStart: number): void {
    this.#limit = Math.min(this.#limit, Math.ceil(limitAtStart / 2))
  }

  /** Adds one slot after each slot has completed a job. */
  grow(): void {
    this.#limit = Math.min(this.concurrency, this.#limit + 1 / this.limit)
  }
}

export async function work(
  take: (options: LockOptions, limit: number) => Promise<readonly TakenItem[]>,
  policy: RetryPolicy,
  handler: (job: Item) => unknown,
  options: WorkOptions,
): Promise<void> {
  rejectUnknownFields(options, 'work', ['concurrency', 'ttl', 'holder', 'signal', 'onError'])
  const { concurrency = 1, onError = logError, ttl = TTL_SECONDS_DEFAULT, ...rest } = options
  if (typeof handler !== 'function' || typeof onError !== 'function')
    throw invalidArgument('the handler and onError must be functions')
  if (!Number.isInteger(concurrency) || concurrency < 1 || concurrency > CONCURRENCY_MAX)
    throw invalidArgument(`concurrency must be an integer from 1 to ${CONCURRENCY_MAX}`)
  if (rest.signal?.aborted === true) return
  const stop = new AbortController()
  const unsubscribe = onAbort(toCallOptions('lock', rest).signal, () => stop.abort())
  const slots = new SlotLimit(concurrency)
  const run = async ({ item: job, lock, isFinished, refund }: TakenItem): Promise<void> => {
    if (!lock.isHeld) return void (await refund())
    const limitAtStart = slots.limit
    try {
      await handler(job)
      await job.done()
      if (!isFinished()) throw staleDelivery('completed')
      slots.grow()
    } catch (error) {
      const errors = [error]
      if (isThrottled(error)) {
        slots.halve(limitAtStart)
        await refund()
      } else if (error instanceof PermanentError) await job.fail(error).catch((failure) => errors.push(failure))
      else await job.giveBack({ delay: policy.delayMsAfter(job.attempts, BACKOFF_MS_DEFAULT), error: errorText(error) })
      for (const each of errors) await onError(each, job)
    }
  }
  const next = async (limit: number, wait: number): Promise<readonly TakenItem[]> => {
    try {
      return await take({ ...rest, ttl, wait, signal: stop.signal }, limit)
    } catch (error) {
      if (stop.signal.aborted) return []
      // A take carries nothing over from a cluster that has been replaced.
      if (!isTransient(error) && !isClusterReplaced(error)) throw error
      await sleep(webTimers, RETRY_MS)
      return []
    }
  }
  await dispatch(slots, stop, next, run).finally(unsubscribe)
}

/** Keeps the slots filled until `stop` aborts, as it does on any error. Settles when all takes and jobs have ended. */
async function dispatch(
  slots: SlotLimit,
  stop: AbortController,
  take: (limit: number, waitMs: number) => Promise<readonly TakenItem[]>,
  run: (job: TakenItem) => Promise<void>,
): Promise<void> {
  const { concurrency } = slots
  const errors: unknown[] = []
  /** Slots that have no job, and for which no take is in progress. */
  let free = concurrency
  let takes = 0
  let takesMax = 1
  let hasWaiter = false
  let wake = (): void => {}
  const fail = (error: unknown): undefined => {
    errors.push(error)
    stop.abort()
  }
  const freeSlot = (): void => {
    free++
    wake()
  }
  const fill = async (limit: number): Promise<void> => {
    const waits = !hasWaiter
    hasWaiter = true
    free -= limit
    takes++
    const jobs = (await take(limit, waits ? Number.POSITIVE_INFINITY : 0).catch(fail)) ?? []
    if (waits) hasWaiter = false
    free += limit - jobs.length
    takes--
    takesMax = jobs.length === limit ? 1 + Math.min(takesMax, Math.ceil(concurrency / TAKE_JOBS_MAX)) : 1
    for (const job of jobs) void run(job).catch(fail).then(freeSlot)
    wake()
  }
  while (!stop.signal.aborted || free < concurrency) {
    const usable = free - (concurrency - slots.limit)
    if (!stop.signal.aborted && usable > 0 && takes < takesMax) void fill(Math.min(usable, TAKE_JOBS_MAX))
    else
      await new Promise<void>((resolve) => {
        wake = resolve
      })
  }
  if (errors.length > 0) throw errors[0]
}

function logError(error: unknown): void {
  // biome-ignore lint/suspicious/noConsole: a failing handler must be visible unless the application handles it.
  console.error('a job failed:', error)
}
