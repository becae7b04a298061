/** The loop of `Queue.work`. */
import { onAbort } from '../../client/http/transport/index.ts'
import { invalid, type LockOptions, rejectUnknownFields, toCallOptions } from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { finishedItems } from './item.ts'
import type { Item, WorkOptions } from './types.ts'

const CONCURRENCY_MAX = 1_000
const TTL_SECONDS_DEFAULT = 30

export async function work(
  take: (options: LockOptions) => Promise<Item | undefined>,
  handler: (job: Item) => unknown,
  options: WorkOptions,
): Promise<void> {
  rejectUnknownFields(options, 'work', ['concurrency', 'ttl', 'holder', 'signal', 'onError'])
  const { concurrency = 1, onError = logError, ttl = TTL_SECONDS_DEFAULT, ...rest } = options
  if (typeof handler !== 'function' || typeof onError !== 'function')
    throw invalid('INVALID_ARGUMENT', 'the handler and onError must be functions')
  if (!Number.isInteger(concurrency) || concurrency < 1 || concurrency > CONCURRENCY_MAX)
    throw invalid('INVALID_ARGUMENT', `concurrency must be an integer from 1 to ${CONCURRENCY_MAX}`)
  if (rest.signal?.aborted === true) return
  const stop = new AbortController()
  const unsubscribe = onAbort(toCallOptions('lock', rest).signal, () => stop.abort())
  const next = { ...rest, ttl, wait: Number.POSITIVE_INFINITY, signal: stop.signal }
  const run = async (job: Item): Promise<void> => {
    try {
      await handler(job)
      await job.done()
      const message = 'the job was not completed, because its lease has ended or it was deleted'
      if (!finishedItems.has(job))
        throw new FlotillaError({
          code: 'PRECONDITION_FAILED',
          reason: 'lease-lost',
          message,
          outcome: 'none',
          retryable: false,
        })
    } catch (error) {
      await job.giveBack()
      await onError(error, job)
    }
  }
  const loop = async (): Promise<void> => {
    while (!stop.signal.aborted) {
      const job = await take(next).catch((error: unknown) => (stop.signal.aborted ? undefined : Promise.reject(error)))
      if (job !== undefined) await run(job)
    }
  }
  const ends = await Promise.allSettled(Array.from({ length: concurrency }, () => loop().finally(() => stop.abort())))
  unsubscribe()
  for (const end of ends) if (end.status === 'rejected') throw end.reason
}

function logError(error: unknown): void {
  // biome-ignore lint/suspicious/noConsole: a failing handler must be visible unless the application handles it.
  console.error('a job failed:', error)
}
