/**
 * The typed view of a queue. Other clients and other versions of the application can store jobs that it cannot decode.
 * Such a job fails its attempt: it is given back with a delay, and reported. It is not deleted or made a dead letter at
 * once, because a worker with a newer schema may accept it, and an asynchronous schema may fail temporarily.
 */
import { isPromise, present } from '../../base/index.ts'
import { invalidArgument, jsonCodec, type RequestOptions, type Schema, txScopeOf } from '../../client/index.ts'
import { backoffMs } from '../../protocol/coordination/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { restore, stabilize } from './defaults.ts'
import { defaultsOf, isThrottled } from './item.ts'
import { parseKept } from './kept-defaults.ts'
import type { QueueLink } from './queue-link.ts'
import type { RetryPolicy } from './retry-policy.ts'
import type {
  DeadLetter,
  DeadLetterOptions,
  Decoded,
  Item,
  JobsOptions,
  JsonQueue,
  ListedJob,
  Schedule,
  WorkOptions,
} from './types.ts'

/** Applies whatever the queue's backoff, so that invalid jobs cannot keep a worker busy. */
const INVALID_BACKOFF_MS_MIN = 1_000

type Stored = Pick<Item, 'id' | 'value'>

/** The methods of `Queue`, which imports this file. */
type ByteQueue = Omit<JsonQueue<Item['value'], string>, 'work' | 'deadLetters' | 'jobs' | 'schedules'> & {
  jobs(options?: JobsOptions): AsyncIterableIterator<ListedJob>
  schedules(options?: RequestOptions): Promise<Schedule[]>
  work(handler: (job: Item) => unknown, options: WorkOptions): Promise<void>
  deadLetters(options?: DeadLetterOptions): AsyncIterableIterator<DeadLetter>
}

export function jsonQueue<Value, Input>(
  queue: ByteQueue,
  link: QueueLink,
  policy: RetryPolicy,
  schema: Schema<Value, Input> | undefined,
): JsonQueue<Value, Input> {
  const codec = jsonCodec(schema)
  const unvalidated = jsonCodec<Input, Input>(undefined)

  /** For a delivery, it also stores the defaults that the schema has generated. */
  const stableValue = async (job: Stored): Promise<Value> => {
    const { id, value: bytes } = job
    if (schema === undefined) return await codec.decode(bytes, id)
    const { kept, keep } = defaultsOf(job) ?? {}
    const parse = () => unvalidated.decode(bytes, id)
    const typed = { schema, kept: parseKept(kept), parse, decode: () => codec.decode(bytes, id) }
    return keep === undefined ? (await restore(typed)).value : await stabilize(typed, keep, link.scope.world)
  }

  const decode = async (job: Stored): Promise<Decoded<Value>> => {
    const { id, value: bytes } = job
    try {
      return { bytes, value: await stableValue(job), error: undefined }
    } catch (error) {
      return { bytes, value: undefined, error: decodingError(error, link.name, id) }
    }
  }

  /** Gives an invalid job back, and throws its error. */
  const accept = async (job: Item, decoded: Decoded<Value>): Promise<Item<Value>> => {
    if (decoded.error === undefined) return withFields(job, { value: decoded.value })
    const { attempts } = job
    const delay = Math.max(policy.delayMsAfter(attempts), backoffMs(attempts, INVALID_BACKOFF_MS_MIN))
    await job.giveBack({ delay, error: decoded.error })
    throw decoded.error
  }

  return {
    push: async (value, ...rest) => await queue.push(await codec.encode(value), ...rest),
    pushIn(tx, value, ...rest) {
      const text = codec.encode(value)
      if (!isPromise(text)) return queue.pushIn(tx, text, ...rest)
      // An error below replaces the schema's verdict.
      text.catch(() => {})
      const hooks = txScopeOf(tx)?.hooks
      if (hooks === undefined)
        throw invalidArgument('with an asynchronous schema, pushIn must have the transaction of a call to transact')
      // The job is buffered now to keep the order of the calls. The commit waits for the verdict.
      hooks.defer(text.then(() => {}))
      queue.pushIn(tx, unvalidated.encode(value) as string, ...rest)
    },
    async take(options) {
      const job = await queue.take(options)
      return job && (await accept(job, await decode(job)))
    },
    async work(handler, options = {}) {
      const onError = options?.onError
      if (typeof handler !== 'function' || (onError !== undefined && typeof onError !== 'function'))
        throw invalidArgument('the handler and onError must be functions')
      const results = new WeakMap<Item, Decoded<Value>>()
      const run = async (job: Item): Promise<unknown> => {
        const decoded = await decode(job)
        results.set(job, decoded)
        // The worker returns a throttled job itself, without counting the attempt.
        if (isThrottled(decoded.error)) throw decoded.error
        const typed = await accept(job, decoded)
        // The lease may have ended during the validation.
        job.signal.throwIfAborted()
        return await handler(typed)
      }
      const report = (error: unknown, job: Item): unknown =>
        onError?.(error, withFields(job, present(results.get(job), 'the value of a failed job')))
      await queue.work(run, onError === undefined ? (options as WorkOptions) : { ...options, onError: report })
    },
    async *deadLetters(options) {
      for await (const letter of queue.deadLetters(options)) yield withFields(letter, await decode(letter))
    },
    async *jobs(options) {
      for await (const job of queue.jobs(options)) yield withFields(job, await decode(job))
    },
    schedule: async (id, options, value, ...rest) =>
      await queue.schedule(id, options, await codec.encode(value), ...rest),
    async schedules(options) {
      const typed = async (each: Schedule) => ({ ...each, ...(await decode({ id: each.name, value: each.value })) })
      return await Promise.all((await queue.schedules(options)).map(typed))
    },
    unschedule: (...call) => queue.unschedule(...call),
    pause: (...call) => queue.pause(...call),
    resume: (...call) => queue.resume(...call),
    retry: (...call) => queue.retry(...call),
    cancel: (...call) => queue.cancel(...call),
    purge: (...call) => queue.purge(...call),
    counts: (...call) => queue.counts(...call),
  }
}

function withFields<Job extends Stored, Fields extends object>(job: Job, fields: Fields): Omit<Job, 'value'> & Fields {
  return { ...job, ...fields }
}

/** The error of a request that the schema made is passed on, because it says nothing about the job. */
function decodingError(error: unknown, queue: string, id: string): FlotillaError {
  if (error instanceof FlotillaError && error.code !== 'INVALID_VALUE') return error
  // The message of an exception may quote the stored value, so it is available only as the cause.
  const [problem, cause] =
    error instanceof FlotillaError
      ? [error.message, error.cause]
      : [`the schema threw an exception for ${JSON.stringify(id)}`, error]
  return new FlotillaError(
    {
      code: 'INVALID_VALUE',
      message: `the queue ${JSON.stringify(queue)} has an invalid job: ${problem}`,
      outcome: 'none',
      retryable: false,
      hint: 'run a worker whose schema accepts the job, or cancel the job',
      details: { id },
    },
    { cause },
  )
}
