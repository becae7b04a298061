/** The public types of `Queue`. */
import type { Lock, LockOptions, OwnedBytes, RequestOptions, Signal } from '../../client/index.ts'
import type { FlotillaError } from '../../protocol/error-api/index.ts'

/** The retry policy. Workers apply it, so they should all use the same one. */
export interface QueueOptions {
  /** Deliveries after which an unfinished item becomes a dead letter. Unlimited by default. */
  readonly maxAttempts?: number
  /**
   * Milliseconds until a returned item is available again, doubled for each further attempt. Defaults to 1,000 if a
   * handler of `work` throws, and to 0 for `giveBack`.
   */
  readonly backoff?: number
  /** The longest backoff in milliseconds. Defaults to one hour. */
  readonly maxBackoff?: number
}

export interface DelayOptions {
  /** Milliseconds until the item is available, up to 10^12. It is measured on the stores' wall clocks. */
  readonly delay?: number
}

export interface PushOptions extends RequestOptions, DelayOptions {
  /** Up to 256 characters. The push has no effect while a job with this id exists in any state. */
  readonly id?: string
  /** A retry with the same key within ten minutes has no effect, even if the job is already done. */
  readonly idempotencyKey?: string
}

export interface PushResult {
  /** The given id, or a generated one. */
  readonly id: string
  /** False if a job with the id already exists. */
  readonly added: boolean
}

export interface PurgeOptions extends RequestOptions {
  /** Deletes only the jobs in this state. */
  readonly state?: JobState
}

/** A job is `active` while a worker has it, `delayed` until it is due, and `dead` once it is no longer tried. */
export type JobState = 'waiting' | 'active' | 'delayed' | 'dead'

export interface JobsOptions extends RequestOptions {
  /** Lists only the jobs in this state. */
  readonly state?: JobState
  /** The most jobs to list. Unlimited by default. */
  readonly limit?: number
}

/** Times are Unix milliseconds, on the stores' clocks. */
export interface JobHistory {
  /** Why the last failed attempt failed: the first KiB of its error's message, or that its lease expired. */
  readonly lastError?: string
  /** When that failure was recorded. An expired lease is recorded by the next take. */
  readonly failedAt?: number
  /** The time of the schedule that released the job. */
  readonly scheduledAt?: number
}

export interface ListedJob extends JobHistory {
  readonly id: string
  readonly state: JobState
  readonly value: OwnedBytes
  readonly attempts: number
  /** When a delayed job becomes available, in Unix milliseconds. */
  readonly dueAt?: number
}

export interface ScheduleOptions extends RequestOptions {
  /** Minute, hour, day of the month, month and day of the week. A sixth, leading field is the second. */
  readonly cron: string
  /** The name of an IANA time zone, such as `Europe/Oslo`. Defaults to `UTC`. */
  readonly timeZone?: string
}

export interface Schedule {
  readonly name: string
  readonly cron: string
  readonly timeZone: string
  /**
   * The time of its next job, in Unix milliseconds. It lies in the past while the queue is paused or has no worker. It is
   * null while the queue's leader cannot evaluate the schedule, for example because it does not know the time zone.
   */
  readonly nextAt: number | null
  readonly value: OwnedBytes
}

export interface ListQueuesOptions extends RequestOptions {
  /** Lists only the queues whose name, followed by a slash, starts with this. */
  readonly prefix?: string
}

export interface ListedQueue {
  /** Relative to the client's namespace. */
  readonly name: string
  readonly paused: boolean
}

export interface GiveBackOptions extends DelayOptions {
  /** An error or a message, which becomes the job's `lastError`. */
  readonly error?: unknown
}

export interface WorkOptions<Job = Item> {
  /** The most jobs in progress, from 1 to 1,000. Defaults to 1. */
  readonly concurrency?: number
  /** Seconds after which the jobs of a dead worker are redelivered. Defaults to 30. */
  readonly ttl?: number
  readonly holder?: string
  /** Stops taking jobs. Those in progress are finished. */
  readonly signal?: Signal
  /** Receives the errors of the handler, and of completing a job. Defaults to `console.error`. */
  readonly onError?: (error: unknown, job: Job) => unknown
}

/** A transaction, or its JSON or text view. */
export interface AnyTx {
  put(key: never, value: never): void
}

/** An item that a worker has taken from a `Queue`. The worker holds a lock on it. */
export interface Item<Value = OwnedBytes> extends JobHistory {
  readonly id: string
  readonly value: Value
  /** The number of deliveries, including this one and those to workers that died. */
  readonly attempts: number
  /** Aborts when the worker loses its lock on the item. */
  readonly signal: Lock['signal']
  /**
   * Removes the item. Returns false, and changes nothing, if the delivery is stale. If this rejects, the item may be
   * delivered again.
   */
  done(): Promise<boolean>
  /**
   * Removes the item if the transaction commits, so that its writes happen exactly once. If the delivery is stale, the
   * transaction rejects with PRECONDITION_FAILED and the `reason` `lease-lost`.
   */
  doneIn(tx: AnyTx): Promise<void>
  /**
   * Moves the item to the end of the queue after `delay`, which defaults to the backoff, or to the dead letters after
   * its last attempt. If the cluster is unreachable, the item keeps its position instead.
   */
  giveBack(options?: GiveBackOptions): Promise<void>
  /**
   * Makes the item a dead letter, whatever attempts remain, with `error` as its `lastError`. Returns false if the delivery
   * is stale. If it rejects, the item returns when its lease expires.
   */
  fail(error?: unknown): Promise<boolean>
}

/** An item that has used all its attempts, or failed for good. Both methods return false if it is no longer a dead letter. */
export interface DeadLetter extends JobHistory {
  readonly id: string
  readonly value: OwnedBytes
  readonly attempts: number
  /** Moves the item to the end of the queue and resets its attempts. */
  retry(): Promise<boolean>
  remove(): Promise<boolean>
}

export interface DeadLetterOptions extends RequestOptions {
  readonly limit?: number
  readonly reverse?: boolean
}

/** The stored `bytes` of a typed job, with either its `value` or the `error` that prevented decoding it. */
export type Decoded<Value> =
  | { readonly bytes: OwnedBytes; readonly value: Value; readonly error: undefined }
  | { readonly bytes: OwnedBytes; readonly value: undefined; readonly error: FlotillaError }

/**
 * A `Queue` with JSON values. `Input` differs from `Value` if the schema transforms values. A stored job that is not JSON
 * or fails the schema uses up an attempt, and is given back for at least a second, doubled for each further attempt.
 */
export interface JsonQueue<Value, Input = Value> {
  /** Rejects with INVALID_ARGUMENT if the value is not JSON or fails the schema. */
  push(value: Input, options?: PushOptions): Promise<PushResult>
  /** Throws INVALID_ARGUMENT for an invalid value. If the schema is asynchronous, the transaction rejects instead. */
  pushIn(tx: AnyTx, value: Input, options?: DelayOptions): void
  /** Rejects with INVALID_VALUE, and the job's id in `details.id`, after giving an invalid job back. */
  take(options: LockOptions): Promise<Item<Value> | undefined>
  /** An invalid job goes to `onError` with INVALID_VALUE, and never to the handler. */
  work(
    handler: (job: Item<Value>) => unknown,
    options?: WorkOptions<Omit<Item, 'value'> & Decoded<Value>>,
  ): Promise<void>
  cancel(id: string, options?: RequestOptions): Promise<boolean>
  purge(options?: PurgeOptions): Promise<number>
  counts(options?: RequestOptions): Promise<QueueCounts>
  retry(id: string, options?: RequestOptions): Promise<boolean>
  pause(options?: RequestOptions): Promise<boolean>
  resume(options?: RequestOptions): Promise<boolean>
  /** Validates the value like `push`. Each job of the schedule gets defaults of its own. */
  schedule(name: string, options: ScheduleOptions, value: Input): Promise<Pick<Schedule, 'nextAt'>>
  unschedule(name: string, options?: RequestOptions): Promise<boolean>
  schedules(options?: RequestOptions): Promise<(Omit<Schedule, 'value'> & Decoded<Value>)[]>
  /** Includes the invalid jobs, which have an `error` instead of a `value`. So does `deadLetters`. */
  jobs(options?: JobsOptions): AsyncIterableIterator<Omit<ListedJob, 'value'> & Decoded<Value>>
  deadLetters(options?: DeadLetterOptions): AsyncIterableIterator<Omit<DeadLetter, 'value'> & Decoded<Value>>
}

export interface QueueCounts {
  readonly waiting: number
  /** Taken by a worker. */
  readonly active: number
  readonly delayed: number
  readonly dead: number
  /** Present while the queue is paused. */
  readonly paused?: true
}
