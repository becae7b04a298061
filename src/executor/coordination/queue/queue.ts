/** The rules of a queue: pushes, deliveries and their receipts, and the pause. */
import type { Key } from '../../../../shard-map/index.ts'
import { AssertionFailure, fnv1a, LIMITS, type Logger, present, utf8Encode } from '../../../base/index.ts'
import {
  type Arguments,
  backoffMs,
  decodeLock,
  decodeReceipt,
  encodeJobState,
  encodeLock,
  isPause,
  type JobState,
  type Operation,
  type QueueLayout,
} from '../../../protocol/coordination/index.ts'
import type { ExecutorContext } from '../../group.ts'
import type { Draft } from '../draft.ts'
import type { Completion, Evaluation, Poll, Resource, StoredGrant } from '../resource.ts'
import { purge, retryDeadLetters } from './bulk.ts'
import { type Hints, JobFinder } from './job-finder.ts'
import { JobTable, type Numbering, type TableSources } from './job-table.ts'
import { describeJob, LEASE_EXPIRED } from './public-form.ts'
import { endOf } from './ranges.ts'
import { ScheduleHints, Schedules } from './schedules.ts'

type Sources = Pick<ExecutorContext, 'clock'> & TableSources & { readonly logger: Logger }
type WithReceipt = Extract<Operation, { readonly receipt: string }>
type Take = Poll & { readonly name: 'queues/take' }

/** Kept between rounds. */
interface PauseHint {
  isPaused: boolean
  /** The revision of `paused` at which the queue was last seen running. A round assumes it, and its commit validates that. */
  runningRevision: number | undefined
}

export class QueueResource implements Resource {
  readonly range: Resource['range']
  readonly retentionMs = 5_000
  readonly #keys: QueueLayout
  readonly #sources: Sources
  readonly #hints: Hints
  readonly #numbering: Numbering = { highest: 0 }
  readonly #scheduleHints = new ScheduleHints()
  readonly #pause: PauseHint = { isPaused: false, runningRevision: undefined }

  constructor(keys: QueueLayout, sources: Sources) {
    this.range = { start: keys.base, end: endOf(keys.base) }
    this.#keys = keys
    this.#sources = sources
    this.#hints = { head: keys.items, behind: [], dueMs: 0, refreshAtMs: 0, isStale: true }
  }

  get isDue(): boolean {
    return !this.#pause.isPaused && this.#sources.clock.wallMs() >= this.#hints.dueMs
  }

  get alarmMs(): number | undefined {
    return this.#scheduleHints.alarmMs(this.#sources.clock.wallMs())
  }

  invalidate(): void {
    this.#hints.isStale = true
  }

  begin(draft: Draft, followsConflict: boolean): Evaluation {
    const { clock, logger } = this.#sources
    const wallMs = Math.floor(clock.wallMs())
    const jobs = new JobTable(draft, this.#keys, wallMs, this.#sources, this.#numbering, followsConflict)
    const finder = new JobFinder(jobs, this.#hints, clock)
    const schedules = new Schedules(jobs, this.#scheduleHints, logger)
    return new QueueEvaluation(jobs, finder, schedules, this.#pause, followsConflict)
  }
}

class QueueEvaluation implements Evaluation {
  readonly #jobs: JobTable
  readonly #finder: JobFinder
  readonly #schedules: Schedules
  readonly #pause: PauseHint
  readonly #followsConflict: boolean

  constructor(jobs: JobTable, finder: JobFinder, schedules: Schedules, pause: PauseHint, followsConflict: boolean) {
    this.#schedules = schedules
    this.#pause = pause
    this.#jobs = jobs
    this.#finder = finder
    this.#followsConflict = followsConflict
  }

  get isIncomplete(): boolean {
    return this.#finder.isIncomplete
  }

  fetch(operations: readonly Operation[]): Promise<void> {
    const { draft, keys } = this.#jobs
    const small: Key[] = []
    const states: Key[] = []
    for (const operation of operations) {
      if (operation.name === 'queues/push') small.push(keys.last)
      if (operation.name === 'queues/push' && operation.id !== undefined) small.push(keys.idKey(operation.id))
      const number = 'receipt' in operation ? decodeReceipt(operation.receipt)?.number : undefined
      if (number === undefined) continue
      small.push(keys.taken + number)
      if (operation.name !== 'queues/renew') states.push(keys.attempts + number)
    }
    return draft.fetch(small, states)
  }

  async apply(operation: Operation): Promise<object> {
    const jobs = this.#jobs
    switch (operation.name) {
      case 'queues/push': {
        const { id, value, delay } = operation
        if (id !== undefined && (await jobs.locate(id, true)) !== undefined) return { id, added: false }
        if (delay) await jobs.create()
        const state = { id, attempts: 0, sinceMs: jobs.wallMs }
        return { id: await jobs.add(Buffer.from(value, 'base64'), state, delay), added: true }
      }
      case 'queues/done':
      case 'queues/renew':
      case 'queues/give-back':
      case 'queues/fail':
      case 'queues/keep-defaults':
        return { ok: await this.#applyReceipt(operation) }
      case 'queues/cancel': {
        const key = await jobs.locate(operation.id)
        if (key !== undefined) jobs.remove(key)
        return { ok: key !== undefined }
      }
      case 'queues/purge':
        return await purge(jobs, operation)
      case 'queues/retry':
        return await retryDeadLetters(jobs, operation)
      case 'queues/pause':
      case 'queues/resume':
        return { changed: await this.#setPaused(operation.name === 'queues/pause') }
      case 'queues/schedule':
        return await this.#schedules.put(operation)
      case 'queues/unschedule':
        return { ok: await this.#schedules.delete(operation.schedule) }
      default:
        throw new AssertionFailure(`a round cannot apply ${operation.name}`)
    }
  }

  async *grants(isRequired: boolean): AsyncIterable<StoredGrant> {
    const { draft, keys } = this.#jobs
    for (let start = isRequired ? keys.taken : undefined; start !== undefined;) {
      const page = await draft.scan(start, endOf(keys.taken), LIMITS.scanPageItemsMax)
      for (const { key } of page.items) {
        const lock = draft.peek(key)
        const id = lock && decodeLock(lock.value)?.id
        const number = keys.numberOf(keys.items + key.slice(keys.taken.length))
        if (id !== undefined && number !== undefined) yield { id, undo: () => this.#undo(number) }
      }
      start = page.next
    }
  }

  prepare(waitedMs: number | undefined): Promise<void> {
    if (waitedMs !== undefined) this.#schedules.noteWorker(this.#jobs.wallMs - Math.ceil(waitedMs))
    return this.#schedules.release(() => this.#isPaused())
  }

  async has(count: number, demand: number, isExact: boolean): Promise<boolean> {
    if (await this.#isPaused()) return false
    return await this.#finder.has(count, demand, isExact)
  }

  async grant(poll: Take): Promise<Completion | undefined> {
    const { limit = 1, maxAttempts = Number.POSITIVE_INFINITY } = poll
    const jobs = this.#jobs
    const deliveries: Completion[] = []
    while (deliveries.length < limit && jobs.draft.fill < 1) {
      const [key] = this.#finder.ready
      if (key === undefined) break
      await jobs.load(key)
      const state = jobs.stateOf(key)
      if (state.attempts >= maxAttempts && !jobs.canMove(key)) break
      this.#finder.ready.shift()
      const [attempts, taken] = jobs.companionsOf(key) as [Key, Key]
      jobs.draft.get(taken)
      const error = state.isDelivered ? LEASE_EXPIRED : undefined
      if (state.attempts >= maxAttempts) jobs.bury(key, error)
      else deliveries.push(this.#deliver(poll, key, jobs.withError(state, error), attempts, taken))
    }
    if (deliveries.length === 0) return undefined
    return (revisions) => {
      const delivered = deliveries.map((complete) => complete(revisions))
      return delivered.includes(undefined) ? undefined : { jobs: delivered }
    }
  }

  unavailable(): Completion {
    return () => ({ jobs: [] })
  }

  end(isCommitted: boolean): void {
    this.#finder.end(isCommitted)
    this.#schedules.end(isCommitted)
  }

  async #isPaused(): Promise<boolean> {
    const { draft, keys } = this.#jobs
    const pause = this.#pause
    const { runningRevision } = pause
    if (runningRevision !== undefined && !this.#followsConflict && draft.expect(keys.paused, runningRevision))
      return false
    await draft.fetch([keys.paused])
    const { value, revision = 0 } = draft.get(keys.paused) ?? {}
    pause.isPaused = isPause(value)
    // The revision of this round's own write is not known yet.
    pause.runningRevision = pause.isPaused || revision < 0 ? undefined : revision
    return pause.isPaused
  }

  /** Returns whether that changes the queue. */
  async #setPaused(isPaused: boolean): Promise<boolean> {
    const jobs = this.#jobs
    this.#pause.runningRevision = undefined
    if ((await this.#isPaused()) === isPaused) return false
    if (isPaused) await jobs.create()
    else this.#schedules.noteResume()
    jobs.draft.put(jobs.keys.paused, String(isPaused ? jobs.wallMs : 0))
    this.#pause.runningRevision = undefined
    return true
  }

  /** The attempt is counted before the work starts, so that a job that crashes its workers becomes a dead letter. */
  #deliver(poll: Take, key: Key, before: JobState, attemptsKey: Key, takenKey: Key): Completion {
    const { draft, keys, wallMs } = this.#jobs
    const { holder, grant: id, ttl } = poll
    const item = present(draft.get(key), 'an available item')
    const state = { ...before, attempts: before.attempts + 1, isDelivered: true }
    const backoff =
      state.attempts === poll.maxAttempts ? undefined : backoffMs(state.attempts, poll.backoff, poll.maxBackoff)
    draft.put(attemptsKey, encodeJobState(state))
    draft.put(takenKey, utf8Encode(encodeLock({ holder, id, ttl, backoff, since: wallMs })), ttl)
    const job = describeJob(draft, keys, key, item.value, state)
    return (revisions) => {
      const revision = revisions.get(key) ?? item.revision
      const token = revisions.get(takenKey)
      if (token === undefined || revision <= 0) return undefined
      return { ...job, receipt: `${Number(keys.numberOf(key))}.${revision}.${token}.${fnv1a(id) >>> 0}` }
    }
  }

  /** Returns an undelivered job and its attempt. */
  async #undo(number: string): Promise<void> {
    const { draft, keys } = this.#jobs
    await this.#jobs.load(keys.items + number)
    const state = this.#jobs.stateOf(keys.items + number)
    if (state.attempts > 0)
      draft.put(keys.attempts + number, encodeJobState({ ...state, attempts: state.attempts - 1, isDelivered: false }))
    this.#unlock(number)
  }

  #unlock(number: string): void {
    const { draft, keys } = this.#jobs
    draft.get(keys.taken + number)
    draft.delete(keys.taken + number)
    this.#finder.restore(keys.items + number)
  }

  /** A receipt is valid while both the lock and the item have its revisions. */
  async #applyReceipt(operation: WithReceipt): Promise<boolean> {
    const jobs = this.#jobs
    const { draft, keys } = jobs
    const receipt = decodeReceipt(operation.receipt)
    if (receipt === undefined) return false
    const { number, revision, token, hash } = receipt
    const stored = draft.get(keys.taken + number)
    const lock = stored?.revision === token ? decodeLock(stored.value) : undefined
    if (lock?.ttl === undefined || fnv1a(lock.id) >>> 0 !== hash) return false
    const key = keys.items + number
    if (this.#followsConflict) await draft.revisionOf(key)
    if (!draft.expect(key, revision)) {
      // The item was replaced, and its successor must not wait for this lock to expire.
      this.#unlock(number)
      return false
    }
    this.#schedules.noteWorker(lock.since ?? jobs.wallMs)
    if (operation.name !== 'queues/renew') await jobs.load(key)
    if (operation.name === 'queues/done') jobs.remove(key)
    else if (operation.name === 'queues/renew') draft.touch(keys.taken + number, operation.ttl ?? lock.ttl)
    else if (operation.name === 'queues/keep-defaults')
      draft.put(
        keys.attempts + number,
        encodeJobState(jobs.withDetails(jobs.stateOf(key), { defaults: operation.defaults })),
      )
    else if (operation.name === 'queues/fail') await this.#giveBack(key, { error: operation.error })
    else await this.#giveBack(key, operation, lock.backoff)
    return true
  }

  /** `backoff` is undefined on the last attempt. */
  async #giveBack(
    key: Key,
    { delay, reason, error }: Partial<Arguments['queues/give-back']>,
    backoff?: number,
  ): Promise<void> {
    const jobs = this.#jobs
    await jobs.draft.fetch([key])
    const { value } = present(jobs.draft.get(key), 'the item of a valid receipt')
    const isCounted = reason !== 'throttled'
    if (isCounted && backoff === undefined) return jobs.bury(key, error)
    const { id, attempts, details } = jobs.withError(jobs.remove(key), error)
    const state = { id, details, attempts: isCounted ? attempts : Math.max(0, attempts - 1), sinceMs: jobs.wallMs }
    await jobs.add(value, state, delay ?? backoff)
  }
}
