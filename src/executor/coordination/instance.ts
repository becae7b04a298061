/** The commands and waiters of one lock or queue. It runs one round at a time, and handles the rounds that fail. */
import type { Key } from '../../../shard-map/index.ts'
import { exponentialBackoffMs, type Logger, Reservation } from '../../base/index.ts'
import { abandonOf, type Operation } from '../../protocol/coordination/index.ts'
import type { ErrorValue, ExecuteRequest, FlotillaError, Outcome } from '../../protocol/index.ts'
import type { Router, Watch } from '../../router/index.ts'
import { Command, failLate, hasSimilarDeadline } from '../command.ts'
import type { ExecutorContext } from '../group.ts'
import { asFlotillaError } from '../machine-host.ts'
import { Draft } from './draft.ts'
import type { FinishedRequests } from './finished-requests.ts'
import type { Poll, Resource } from './resource.ts'
import { ABANDONED, addsData, isControl, type Queued, ROUND_TIMEOUT_MS, Round } from './round.ts'
import { type OpenPoll, RETRY, WaitList } from './wait-list.ts'

const COMMANDS_MAX = 256
const BACKOFF_MS_MAX = 50
const POLL_MS = 100
/** A watch opens after callers have waited this long, and closes after none has for `UNUSED_MS`. */
const OPEN_AFTER_MS = 500
const UNUSED_MS = 5_000
const BUSY_EVENTS = 32

export type Route = Pick<ExecuteRequest, 'shard' | 'rangeEpoch'>

export interface InstanceContext extends ExecutorContext {
  readonly finished: FinishedRequests
  readonly logger: Logger
  /** Whether this store still leads the shard to which the request was routed. */
  leads(request: Route): boolean
  onFatal(error: Error): void
}

/**
 * Tells waiters about changes that bypass their leader: expiry, transactions and plain writes. An idle resource is
 * watched. A busy one is polled instead, because a watch would echo each of its own writes.
 */
class ChangeMonitor {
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

export class Instance {
  readonly #context: InstanceContext
  readonly #key: Key
  readonly #resource: Resource
  readonly #monitor: ChangeMonitor
  readonly #waiters = new WaitList()
  #queued: Queued[] = []
  #isRunning = false
  #needsRound = false
  #conflicts = 0
  #rounds = 0
  /** Makes the next round reject the operations that add data, so that the others can commit. */
  #diskFull: FlotillaError | undefined
  #usedMs = 0
  /** That of the last request. */
  #route: Route | undefined

  constructor(context: InstanceContext, key: Key, resource: Resource) {
    this.#context = context
    this.#key = key
    this.#resource = resource
    this.#monitor = new ChangeMonitor(context.router, resource.range)
  }

  get isRunning(): boolean {
    return this.#isRunning
  }

  submit(command: Command, operation: Operation): void {
    const { clock, finished } = this.#context
    const { shard, rangeEpoch } = command.request
    this.#route = { shard, rangeEpoch }
    if (operation.name === 'locks/acquire' || operation.name === 'queues/take') {
      if (finished.includes(operation as Poll)) command.complete(RETRY)
      else this.#waiters.add(command, operation as Poll, clock.nowMs())
    } else if ((operation.name === 'locks/abandon' || operation.name === 'queues/abandon') && this.#withdraw(operation))
      command.complete(ABANDONED)
    else this.#queued.push({ command, operation })
    this.#wake()
  }

  /** Returns false once the instance can be discarded. */
  sweep(nowMs: number, errorOf: (outcome: Outcome) => ErrorValue): boolean {
    this.#expire(nowMs, errorOf)
    const hasLeft = this.#waiters.sweep(nowMs, ({ request }) => this.#context.leads(request))
    const hasWaiters = this.#waiters.size > 0
    const hasChanged = this.#monitor.check(nowMs, hasWaiters)
    if (hasChanged) this.#resource.invalidate?.()
    if (hasWaiters && (hasLeft || hasChanged || this.#resource.isDue)) this.#wake()
    const alarmMs = this.#alarmMs
    if (alarmMs !== undefined && !this.#isRunning && this.#context.clock.wallMs() >= alarmMs) this.#wake()
    const isNeeded = hasWaiters || this.#isRunning || alarmMs !== undefined
    return isNeeded || nowMs - this.#usedMs < this.#resource.retentionMs
  }

  /** Makes the waiters poll again, which takes them to the next leader. */
  dismissWaiters(): void {
    for (const waiter of this.#waiters.ordered) this.#waiters.remove(waiter)
  }

  close(errorOf: (outcome: Outcome) => ErrorValue): void {
    this.#expire(Number.POSITIVE_INFINITY, errorOf)
    this.dismissWaiters()
    this.#monitor.close()
    this.#route = undefined
  }

  /** A former leader must not compete with its successor. */
  get #alarmMs(): number | undefined {
    const { alarmMs } = this.#resource
    return alarmMs !== undefined && this.#route !== undefined && this.#context.leads(this.#route) ? alarmMs : undefined
  }

  #expire(nowMs: number, errorOf: (outcome: Outcome) => ErrorValue): void {
    for (const { command } of this.#queued)
      if (command.deadlineMs <= nowMs) command.fail(errorOf(command.isRunning ? 'unknown' : 'none'))
  }

  /** Ends an abandoned request or poll. Returns true if it certainly has no grant. */
  #withdraw({ request, grant }: Operation<'locks/abandon' | 'queues/abandon'>): boolean {
    this.#context.finished.add(grant ?? request, Number.POSITIVE_INFINITY)
    const waiter = this.#waiters.get(request)
    if (waiter === undefined) return false
    const { open, mayHold } = waiter
    if (grant === undefined) this.#waiters.remove(waiter)
    else if (open?.poll.grant === grant) waiter.endPoll(this.#context.clock.nowMs())
    return !mayHold
  }

  #wake(): void {
    this.#needsRound = true
    if (!this.#isRunning) this.#run().catch(this.#context.onFatal)
  }

  async #run(): Promise<void> {
    const { clock, random } = this.#context
    this.#isRunning = true
    while (this.#needsRound || this.#queued.length > 0) {
      // Leaves the store's turn, and lets the commands that arrive in the same turn join the round.
      await new Promise<void>((resolve) => {
        if (this.#conflicts < 2) clock.soon(resolve)
        else clock.after(1 + random.below(exponentialBackoffMs(this.#conflicts, 1, BACKOFF_MS_MAX)), resolve)
      })
      this.#needsRound = false
      if (this.#queued.length + this.#waiters.size > 0 || this.#alarmMs !== undefined) await this.#step()
      this.#queued = this.#queued.filter(({ command }) => !command.hasResponse)
    }
    this.#isRunning = false
    this.#usedMs = clock.nowMs()
  }

  async #step(): Promise<void> {
    const { router, pool } = this.#context
    if (this.#diskFull !== undefined) this.#reject(this.#queued, this.#diskFull, addsData)
    const queued = this.#select()
    const memory = new Reservation(pool)
    const draft = new Draft(router, { timeoutMs: ROUND_TIMEOUT_MS, memory })
    const evaluation = this.#resource.begin(draft, this.#conflicts > 0)
    const round = new Round(this.#context, draft, evaluation, this.#waiters.ordered)
    let revisions: Map<Key, number> | undefined
    try {
      await round.evaluate(queued)
      if (!failLate(round.applied, this.#context.clock.nowMs())) revisions = await round.commit(this.#key)
      if (revisions !== undefined) this.#deliver(round, revisions)
      this.#needsRound ||= round.hasMore || revisions === undefined
      this.#conflicts = 0
      this.#diskFull = undefined
    } catch (error) {
      this.#handle(asFlotillaError(error), round, queued)
    }
    evaluation.end?.(revisions !== undefined)
    pool.close(memory)
    for (const { command } of queued) command.isRunning = false
  }

  /** Selects in the order of `rankOf`. A repeated idempotency key has to wait, and so does a different deadline. */
  #select(): Queued[] {
    const selected: Queued[] = []
    const keys = new Set<string>()
    const nowMs = this.#context.clock.nowMs()
    const open = this.#queued.filter(({ command, operation }) => !command.hasResponse && !isControl(operation))
    // The oldest command sets the deadline. So that a backlog of pushes delays no other, every second round ignores it.
    const first = (this.#rounds++ % 2 === 0 && open.find(({ operation }) => !addsData(operation))) || open[0]
    const fits = ({ command }: Queued): boolean => hasSimilarDeadline(nowMs, command, first?.command)
    // Newer pushes must not overtake that backlog.
    for (const rank of open[0] === undefined || fits(open[0]) ? [0, 1, 2] : [0, 1]) {
      const limit = selected.length + COMMANDS_MAX
      for (const each of this.#queued) {
        const key = each.command.request.once?.key
        if (selected.length === limit) break
        if (rankOf(each.operation) !== rank || each.command.hasResponse || keys.has(key ?? '')) continue
        if (!isControl(each.operation) && !fits(each)) continue
        if (key !== undefined) keys.add(key)
        each.command.isRunning = true
        selected.push(each)
      }
    }
    return selected
  }

  #deliver({ served }: Round, revisions: ReadonlyMap<Key, number>): void {
    for (const { waiter, open, complete, waited } of served) {
      const result = waiter.open === open ? complete(revisions) : undefined
      if (result === undefined) {
        waiter.endPoll(this.#context.clock.nowMs())
        this.#revoke(open)
        continue
      }
      this.#context.finished.add(waiter.request, waiter.sequence)
      this.#monitor.noteGrant()
      open.command.complete({ kind: 'result', json: JSON.stringify({ ...result, waited }) })
      this.#waiters.remove(waiter)
    }
  }

  #handle(error: FlotillaError, round: Round, queued: readonly Queued[]): void {
    if (error.code === 'TRANSACTION_CONFLICT') {
      this.#conflicts++
      this.#needsRound = true
    } else if (error.code === 'DISK_FULL' && this.#diskFull === undefined) {
      this.#diskFull = error
      this.#needsRound = true
    } else {
      this.#diskFull = undefined
      this.#reject(error.outcome === 'none' ? queued : round.applied, error, () => true)
      if (error.outcome !== 'none') for (const { open } of round.served) this.#revoke(open)
    }
  }

  #reject(queued: readonly Queued[], error: FlotillaError, applies: (operation: Operation) => boolean): void {
    for (const { command, operation } of queued) if (applies(operation)) command.fail(error)
    for (const waiter of this.#waiters.ordered) {
      if (waiter.open === undefined || !applies(waiter.open.poll)) continue
      waiter.open.command.fail(error)
      waiter.endPoll(this.#context.clock.nowMs())
    }
  }

  /** Undoes a grant that was not passed to its caller. */
  #revoke({ command, poll: { name, request, grant } }: OpenPoll): void {
    const caller = { deadlineMs: this.#context.clock.nowMs() + ROUND_TIMEOUT_MS, respond() {} }
    const operation = { name: abandonOf(name), request, grant } as const
    this.#queued.push({ command: new Command(command.request, undefined, caller), operation })
  }
}

/** Renewals go first and pushes last, so that a flood of pushes or of large jobs cannot expire a lease. */
function rankOf(operation: Operation): number {
  if (operation.name === 'queues/renew') return 0
  return addsData(operation) ? 2 : 1
}
