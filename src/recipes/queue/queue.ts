import { LIMITS, present } from '../../base/index.ts'
import {
  type Bytes,
  base64,
  bytesOf,
  type Client,
  type ClientScope,
  invalidArgument,
  type LockOptions,
  type RequestOptions,
  rejectUnknownFields,
  type Schema,
  type Tx,
  toCallOptions,
  toValue,
  txScopeOf,
} from '../../client/index.ts'
import { type DeliveredJob, decodeReceipt, isPause } from '../../protocol/coordination/index.ts'
import { clusterReplaced, FlotillaError } from '../../protocol/error-api/index.ts'
import { REQUEST_OPTIONS, rejectArguments, world } from '../coordination.ts'
import { itemOf, type TakenItem } from './item.ts'
import { jsonQueue } from './json-queue.ts'
import { Layout } from './layout.ts'
import { checkState, listDeadLetters, listJobs, listQueues, listSchedules, pages } from './listings.ts'
import { checkName, QueueLink } from './queue-link.ts'
import { checkDelay, RetryPolicy } from './retry-policy.ts'
import type {
  AnyTx,
  DeadLetter,
  DeadLetterOptions,
  DelayOptions,
  Item,
  JobsOptions,
  JsonQueue,
  ListedJob,
  ListedQueue,
  ListQueuesOptions,
  PurgeOptions,
  PushOptions,
  PushResult,
  QueueCounts,
  QueueOptions,
  Schedule,
  ScheduleOptions,
  WorkOptions,
} from './types.ts'
import { work } from './worker.ts'

/** Orders the pushes of this process that have no `Queue` object. */
const UNNAMED_QUEUE = new Layout('')

/**
 * A FIFO work queue with at-least-once delivery. A worker holds a lease on a job until it is done, so the job is
 * redelivered if the worker dies. The queue owns all keys under `<prefix>/`.
 * @example
 * const queue = new Queue(db, 'mails', { maxAttempts: 5, backoff: 1000 })
 * await queue.push('to Ada')
 * await queue.work((job) => sendMail(job.value), { concurrency: 10, signal })
 */
export class Queue {
  readonly #client: Client
  readonly #keys: Layout
  readonly #link: QueueLink
  readonly #policy: RetryPolicy

  /**
   * Sends no request. Throws INVALID_ARGUMENT unless `client` is one that Flotilla created or a namespace of one, and
   * `prefix` has at most 1,600 bytes with that namespace.
   */
  constructor(client: Client, prefix: string, options: QueueOptions = {}) {
    if (typeof client?.lock !== 'function') throw new TypeError('a queue must have a client or a namespace, not a view')
    this.#client = client
    this.#link = new QueueLink(client, prefix)
    this.#keys = new Layout(prefix)
    this.#policy = new RetryPolicy(options)
  }

  /**
   * Like the method `pushIn`, for a machine, which has no client. The queue is in the namespace of `tx`, and `delay` is
   * measured on this process's clock.
   */
  static pushIn(tx: AnyTx, prefix: string, value: Bytes, options: DelayOptions = {}, ...extra: never[]): void {
    rejectArguments('pushIn', extra)
    const delay = delayIn(options)
    checkName(prefix, txScopeOf(tx)?.namespace)
    const key = prefix + UNNAMED_QUEUE.newScheduledKey(world, delay && world.clock.wallMs() + delay)
    withoutCodec(tx).put(key, value)
  }

  /**
   * Iterates over the queues in the namespace of `client` that its token covers, in key order.
   * @example
   * for await (const { name } of Queue.list(db)) console.log(name, await new Queue(db, name).counts())
   */
  static list(client: Client, options: ListQueuesOptions = {}): AsyncIterableIterator<ListedQueue> {
    return listQueues(client, options)
  }

  /** Appends a job of up to 1 MiB, now or after `delay`. */
  async push(value: Bytes, options: PushOptions = {}, ...extra: never[]): Promise<PushResult> {
    rejectUnknownFields(options, 'push', ['id', 'delay', 'idempotencyKey', ...REQUEST_OPTIONS])
    rejectArguments('push', extra)
    const { id, delay, ...request } = options
    const fields = { value: base64(toValue(value)), id, delay: checkDelay('delay', delay) }
    if (id !== undefined) checkId(id, LIMITS.jobIdCharsMax)
    return await this.#link.call('queues/push', fields, request)
  }

  /**
   * Appends a job if the transaction commits. It reads nothing, so concurrent producers do not conflict. The value is
   * stored as given, even through a JSON view. The queue must lie within the namespace of `tx`.
   */
  pushIn(tx: AnyTx, value: Bytes, options: DelayOptions = {}, ...extra: never[]): void {
    rejectArguments('pushIn', extra)
    const delay = delayIn(options)
    const bytes = new Uint8Array(toValue(value))
    const link = this.#link
    const own = link.scope.world
    const put = (dueMs: number): void =>
      withoutCodec(tx).put(link.within(tx, this.#keys.newScheduledKey(own, dueMs)), bytes)
    const hooks = txScopeOf(tx)?.hooks
    if (delay === 0 || hooks === undefined) put(delay && own.clock.wallMs() + delay)
    else hooks.defer(this.#timeMs({}).then((nowMs) => put(nowMs + delay)))
  }

  /**
   * Takes the next job. Returns undefined if none is available within `wait` milliseconds, by default 0. If this
   * process dies, the job is available again after `ttl` seconds.
   */
  async take(options: LockOptions): Promise<Item | undefined> {
    return (await this.#take(options, 1))[0]?.item
  }

  /**
   * Runs `handler` for each job. The job is done if it returns, and given back with backoff if it throws, or made a dead
   * letter if it throws a `PermanentError`. Waits out outages, and continues in a cluster that replaces the client's.
   * Resolves once `signal` has aborted and the running handlers have finished.
   */
  work(handler: (job: Item) => unknown, options: WorkOptions = {}): Promise<void> {
    return work((...call) => this.#take(...call), this.#policy, handler, options)
  }

  /** Deletes the job with this id, in any state, and returns whether it existed. Its worker's delivery becomes stale. */
  async cancel(id: string, options: RequestOptions = {}): Promise<boolean> {
    rejectUnknownFields(options, 'cancel', REQUEST_OPTIONS)
    checkId(id, LIMITS.keyBytesMax)
    return (await this.#link.call('queues/cancel', { id }, options)).ok
  }

  /** Deletes all jobs, or those in one state, and returns their number. It is not atomic; `timeout` applies to each step. */
  async purge(options: PurgeOptions = {}, ...extra: never[]): Promise<number> {
    rejectArguments('purge', extra)
    rejectUnknownFields(options, 'purge', ['state', ...REQUEST_OPTIONS])
    const { state, ...request } = options
    checkState(state)
    let total = 0
    for await (const { count } of pages((cursor) => this.#link.call('queues/purge', { state, cursor }, request)))
      total += count
    return total
  }

  /** Moves the dead letter with this id to the end of the queue, and resets its attempts. Returns false if there is none. */
  async retry(id: string, options: RequestOptions = {}): Promise<boolean> {
    rejectUnknownFields(options, 'retry', REQUEST_OPTIONS)
    checkId(id, LIMITS.keyBytesMax)
    return (await this.#link.call('queues/retry', { id }, options)).count === 1
  }

  /**
   * Stops all deliveries until `resume`. Pushes continue, and running jobs can finish. Returns false if the queue was
   * paused already.
   */
  async pause(options: RequestOptions = {}): Promise<boolean> {
    rejectUnknownFields(options, 'pause', REQUEST_OPTIONS)
    return (await this.#link.call('queues/pause', {}, options)).changed
  }

  /** Returns false if the queue was not paused. */
  async resume(options: RequestOptions = {}): Promise<boolean> {
    rejectUnknownFields(options, 'resume', REQUEST_OPTIONS)
    return (await this.#link.call('queues/resume', {}, options)).changed
  }

  /**
   * Creates or replaces the schedule `name`, which adds one job with `value` at each of its times. Every process can call
   * this when it starts. Rejects with INVALID_ARGUMENT if the expression or the time zone is not valid.
   * @example
   * await reports.schedule('nightly', { cron: '0 2 * * *', timeZone: 'Europe/Oslo' }, 'sales')
   */
  async schedule(
    name: string,
    options: ScheduleOptions,
    value: Bytes,
    ...extra: never[]
  ): Promise<Pick<Schedule, 'nextAt'>> {
    rejectArguments('schedule', extra)
    checkId(name, LIMITS.jobIdCharsMax, 'the name of a schedule')
    if (typeof options?.cron !== 'string')
      throw invalidArgument("a schedule must have options such as { cron: '0 2 * * *' }")
    rejectUnknownFields(options, 'schedule', ['cron', 'timeZone', ...REQUEST_OPTIONS])
    const { cron, timeZone, ...request } = options
    if (timeZone !== undefined && typeof timeZone !== 'string') throw invalidArgument('timeZone must be a string')
    const fields = { schedule: name, cron, timeZone, value: base64(toValue(value)) }
    return await this.#link.call('queues/schedule', fields, request)
  }

  /** Deletes a schedule, and returns whether it existed. The jobs that it has added remain. */
  async unschedule(name: string, options: RequestOptions = {}): Promise<boolean> {
    rejectUnknownFields(options, 'unschedule', REQUEST_OPTIONS)
    checkId(name, LIMITS.jobIdCharsMax, 'the name of a schedule')
    return (await this.#link.call('queues/unschedule', { schedule: name }, options)).ok
  }

  /** Returns all schedules of the queue. */
  schedules(options: RequestOptions = {}): Promise<Schedule[]> {
    return listSchedules(this.#link, options)
  }

  /** Counts the jobs in each state. The counts are not a snapshot, and `timeout` applies to each step. */
  async counts(options: RequestOptions = {}): Promise<QueueCounts> {
    rejectUnknownFields(options, 'counts', REQUEST_OPTIONS)
    const keys = this.#keys
    const due = { start: keys.scheduled, end: keys.dueEnd(await this.#timeMs(options)) }
    const count = (range: object): Promise<number> => this.#client.count({ ...options, ...range })
    const [items, active, ready, delayed, dead, paused] = await Promise.all([
      count({ prefix: keys.items }),
      count({ prefix: keys.taken }),
      count(due),
      count({ prefix: keys.scheduled, start: due.end }),
      count({ prefix: keys.dead }),
      this.#client.get(keys.paused, options).then(isPause),
    ])
    return { waiting: Math.max(0, items - active) + ready, active, delayed, dead, ...(paused && { paused }) }
  }

  /**
   * Iterates over the jobs in the order of delivery, followed by the dead letters. In each state, it ends at the last job that it
   * first found there, and it has each dead letter once. Any other job that moves meanwhile can be missed or appear twice.
   * `timeout` applies to each page.
   * @example
   * for await (const { id, lastError } of mails.jobs({ state: 'dead' })) console.log(id, lastError)
   */
  jobs(options: JobsOptions = {}): AsyncIterableIterator<ListedJob> {
    return listJobs(this.#link, options)
  }

  /** Iterates over the jobs that are no longer tried, oldest first. A job that is retried meanwhile does not appear again. */
  deadLetters(options: DeadLetterOptions = {}): AsyncIterableIterator<DeadLetter> {
    return listDeadLetters(this.#client, this.#link, this.#keys, options)
  }

  /**
   * Returns the same queue with JSON values. An optional Standard Schema validator checks jobs when they are pushed and
   * when they are delivered.
   * @example
   * const mails = new Queue(db, 'mails').json<{ to: string }>()
   * await mails.push({ to: 'Ada' })
   */
  json<Value = unknown, Input = Value>(schema?: Schema<Value, Input>): JsonQueue<Value, Input> {
    return jsonQueue(this, this.#link, this.#policy, schema)
  }

  async #timeMs(request: RequestOptions): Promise<number> {
    return (await this.#link.call('queues/time', {}, request)).time
  }

  async #take(options: LockOptions, limit: number): Promise<TakenItem[]> {
    toCallOptions('lock', options)
    if (options.ttl === undefined)
      throw invalidArgument('take must have a ttl: the seconds after which the item of a dead worker is redelivered')
    const { scope } = this.#link
    let jobs: TakenItem[] = []
    try {
      // A scope tracks one lock per call.
      await scope.track(options, async (linked): Promise<Partial<TakenItem>> => {
        jobs = await this.#takeFromLeader(scope, linked, limit)
        return jobs[0] ?? {}
      })
      for (const job of jobs.slice(1)) await scope.track({ ttl: options.ttl }, async () => job)
      return jobs
    } catch (error) {
      await Promise.all(jobs.map(({ lock }) => lock.release()))
      throw error
    }
  }

  async #takeFromLeader({ locks }: ClientScope, options: LockOptions, limit: number): Promise<TakenItem[]> {
    const link = this.#link
    const { ttl, holder, wait = 0, ...request } = options
    const fields = { ttl, holder: holder?.toWellFormed(), wait, limit, ...this.#policy.fields }
    const grant = await locks.leader.wait('queues/take', link.target, fields, request)
    const receivedMs = locks.nowMs()
    const halfTtlMs = 500 * ttl
    // A lease is counted from the first send of its poll, which may then have been throttled for longer than the TTL.
    const isLate = receivedMs - grant.leaseStartMs > halfTtlMs
    const { replacements } = locks
    const renewed = isLate ? await Promise.all(grant.result.jobs.map((job) => this.#tryRenew(job, halfTtlMs))) : []
    // In the new cluster, these receipts could match other jobs.
    if (locks.replacements !== replacements) throw new FlotillaError(clusterReplaced())
    const hold = ({ id, attempts, receipt, value, encoding, ...details }: DeliveredJob, i: number): TakenItem => {
      const { number, revision, token } = present(decodeReceipt(receipt), 'a receipt in a supported format')
      const startMs = renewed[i] ? receivedMs : grant.leaseStartMs
      const lock = locks.hold(link.absolute(this.#keys.taken + number), ttl, token, startMs)
      return itemOf(
        { id, attempts, receipt, number, revision, lock, details, value: bytesOf(value, encoding) },
        link,
        this.#keys,
      )
    }
    return grant.result.jobs.map(hold)
  }

  /** After a failure, the lease merely ends sooner. */
  async #tryRenew({ receipt }: DeliveredJob, withinMs: number): Promise<boolean> {
    const timeout = Math.min(withinMs, LIMITS.requestTimeoutMsDefault)
    return (await this.#link.call('queues/renew', { receipt }, { timeout }).catch(() => undefined))?.ok === true
  }
}

function checkId(id: string, charsMax: number, subject = 'id'): void {
  if (typeof id !== 'string' || id === '' || id.length > charsMax)
    throw invalidArgument(`${subject} must be a string of 1 to ${charsMax} characters`)
}

function delayIn(options: DelayOptions): number {
  rejectUnknownFields(options, 'pushIn', ['delay'])
  return checkDelay('delay', options.delay) ?? 0
}

function withoutCodec(tx: AnyTx): Pick<Tx, 'put'> {
  if (typeof tx?.put !== 'function' || 'transact' in tx)
    throw invalidArgument('the first argument of pushIn must be a transaction')
  return txScopeOf(tx)?.tx ?? (tx as Pick<Tx, 'put'>)
}
