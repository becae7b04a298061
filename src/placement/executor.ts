import {
  type Epoch,
  isStoreOperator,
  type OperatorStep,
  type Shard,
  type ShardId,
  type StoreId,
  type StoreStep,
  undoSteps,
} from '../../shard-map/index.ts'
import { assert, type Clock, type EventSink, present, type Timer, unreachable } from '../base/index.ts'
import { type OperatorEnd, type OperatorRecord, type PlacementResult, stepsBegun } from '../machine/index.ts'
import type { ErrorValue, Reply, Request } from '../protocol/index.ts'
import { whenLed } from './ask-group.ts'
import { awaitedBy } from './awaited-stores.ts'
import { operatorSubject } from './documents.ts'
import type { LeaderCalls } from './leader-calls.ts'
import { isMergeStep, MergeAttempt, type MergeOutcome, type MergeStep } from './merge-steps.ts'
import { beginRun, type Run } from './run.ts'
import { askedEpoch, judgeRefusal, ledTo, reachedOf } from './step-refusals.ts'
import { caughtUp, newerEpoch, requestOf, timeoutMs } from './step-requests.ts'
import { type StoreStepContext, storeStepLimitMs, tryStoreStep } from './store-steps.ts'

/**
 * Carries operators out, on the store that leads group 1 and nowhere else. Each step is a request to the shard's leader that may be repeated: what is
 * done already is answered as done. A step counts as done when group 1 has noted it, and only then the next begins; so a new leader goes on
 * where the old one stopped, and an old one that does not know yet that it was deposed cannot get ahead by more than the request under way.
 */
export interface ExecutorContext extends StoreStepContext {
  readonly clock: Clock
  readonly events: EventSink
  readonly calls: LeaderCalls
  readonly running: () => ReadonlyMap<number, OperatorRecord>
  /** As the map has it. */
  readonly shard: (id: ShardId) => Shard | undefined
  /** The shard that has the key. */
  readonly owner: (key: string) => Shard | undefined
  /** Whether nothing was heard of the store for so long, or the shard's leader has heard nothing of the replica there for long enough. */
  readonly isSilent: (store: StoreId, shard: ShardId, silentMsMax: number) => boolean
  /** Whether the replica there is silent because it cannot run. */
  readonly isDamaged: (store: StoreId, shard: ShardId) => boolean
  readonly downAfterMs: () => number
  /** Voters that each shard should have. */
  readonly replicas: () => number
  /** Shards as their leaders say they are now. */
  readonly learned: (shards: readonly Shard[]) => void
  /** The store leads the shard from now on, which heartbeats will tell later. */
  readonly tookOver: (shard: ShardId, store: StoreId) => void
  readonly ended: (operator: OperatorRecord) => void
}

const REQUEST_TIMEOUT_MS = 5_000
/** While shards merge one of them serves nobody, so a lost answer is not waited for as long. */
const MERGE_REQUEST_TIMEOUT_MS = 2_000
/** A question that is answered from memory. The driver that begins it may have got its place because the store it asks has just died. Doubled each time. */
const QUESTION_TIMEOUT_MS = 300
const RETRY_MS = 200

export class OperatorExecutor {
  readonly #context: ExecutorContext
  readonly #runs = new Map<number, Run>()
  #timer: Timer | undefined

  constructor(context: ExecutorContext) {
    this.#context = context
  }

  /** Leadership of group 1 has changed: whatever is under way is nobody's any more. */
  reset(): void {
    this.#runs.clear()
    this.#timer?.cancel()
    this.#timer = undefined
  }

  /** What hinders the present step, in words; undefined when nothing is known. */
  hindrance(id: number): string | undefined {
    return this.#runs.get(id)?.hindrance
  }

  /** Looks at every running operator. Called when something may have changed, and now and then. */
  tick(): void {
    const running = this.#context.running()
    for (const id of [...this.#runs.keys()]) if (!running.has(id)) this.#runs.delete(id)
    for (const operator of [...running.values()]) this.#drive(operator)
  }

  /** Operators that group 1 has just taken in. */
  begin(operators: readonly OperatorRecord[]): void {
    for (const { id, plan } of operators) {
      const { kind, reason } = plan
      const subject = operatorSubject(plan)
      this.#context.events.emit({ type: 'operator_started', ...subject, data: { operator: id, kind, reason } })
    }
    this.tick()
  }

  /** Ends the operator before it has finished: from now on it only takes back what it did. */
  unwind(operator: OperatorRecord, outcome: OperatorEnd, reason: string, done?: Done): void {
    const { id, plan } = operator
    const begun = stepsBegun(operator)
    const steps = operator.unwinding === undefined && !isStoreOperator(plan) ? undoSteps(plan, begun) : []
    const command = { kind: 'unwind-operator', id, outcome, reason, steps, atMs: this.#wallMs(), begun } as const
    this.#context.propose(command, (result) => {
      // The log had its next step already: an earlier driver noted it, or we did a moment ago.
      const now = result?.kind === 'refused' ? this.#context.running().get(id) : undefined
      if (now !== undefined && now.unwinding === undefined && stepsBegun(now) !== begun) {
        this.unwind(now, outcome, reason, done)
        return
      }
      if (result?.kind === 'operator') this.#noted(result.operator)
      done?.(result)
    })
  }

  #drive(operator: OperatorRecord): void {
    // Another store leads group 1 now. Then the map is not known here either, and what is missing in it means nothing.
    if (!this.#context.running().has(operator.id)) return
    const place = operator.steps.findIndex(({ state }) => state === 'running')
    assert(place >= 0, `operator ${operator.id} runs without a step`)
    const { step } = present(operator.steps[place], 'the running step')
    const nowMs = this.#context.clock.nowMs()
    let run = this.#runs.get(operator.id)
    if (run === undefined || run.place !== place) {
      run = beginRun(place, nowMs, run?.shard)
      this.#runs.set(operator.id, run)
    }
    if (run.isBusy) return
    if (nowMs < run.notBeforeMs) {
      this.#wakeIn(run.notBeforeMs - nowMs)
      return
    }
    const limitMs = 'shard' in step ? timeoutMs(step) : storeStepLimitMs(step)
    if (nowMs - run.startedMs > limitMs) {
      const why = run.hindrance === undefined ? '' : `: ${run.hindrance}`
      run.isBusy = true
      this.unwind(operator, 'failed', `it took longer than ${limitMs / 1000} s${why}`, () => this.#later(operator, run))
      return
    }
    if (!('shard' in step)) {
      this.#storeStep(operator, run, step)
      return
    }
    const lost = operator.unwinding === undefined ? this.#lostStore(step) : undefined
    if (lost !== undefined) this.#fail(operator, run, lost)
    else if (isMergeStep(step)) this.#mergeStep(operator, run, step)
    else this.#shardStep(operator, run, step)
  }

  /** Who does not answer any more without whom the step cannot be done, in words. */
  #lostStore(step: OperatorStep): string | undefined {
    const awaited = awaitedBy(step)
    if (awaited === undefined) return undefined
    const silentMsMax = Math.min(awaited.silentMsMax, this.#context.downAfterMs())
    const lost = awaited.stores.find((store) => this.#context.isSilent(store, step.shard, silentMsMax))
    if (lost === undefined) return undefined
    if (this.#context.isDamaged(lost, step.shard)) return `the replica on store ${lost} is damaged`
    return `store ${lost} has been silent for ${silentMsMax / 1000} s`
  }

  #shardStep(operator: OperatorRecord, run: Run, step: Exclude<OperatorStep, MergeStep>): void {
    const { calls } = this.#context
    const shard = this.#newest(run, step.shard)
    if (shard === undefined) {
      this.#fail(operator, run, `there is no shard ${step.shard} any more`)
      return
    }
    const epoch = askedEpoch(operator, step, shard.epoch)
    const asked = requestOf(step, {
      shard,
      epoch,
      // Repair takes a damaged replica away before another can be added in its place.
      replicas: isRepair(operator) ? 1 : this.#context.replicas(),
      freshIds: operator.freshIds,
      middle: run.middle,
    })
    if (asked.kind === 'impossible') {
      this.#fail(operator, run, asked.reason)
      return
    }
    run.isBusy = true
    const { request } = asked
    const stores = shard.replicas.map(({ store }) => store)
    calls.ask(step.shard, stores, request, REQUEST_TIMEOUT_MS, (reply) => {
      if (this.#runs.get(operator.id) !== run) return
      run.isBusy = false
      this.#answered(operator, run, step, request, reply)
    })
  }

  #answered(operator: OperatorRecord, run: Run, step: OperatorStep, request: Request, reply: Reply | undefined): void {
    if (reply === undefined) {
      this.#again(operator, run, `the leader of shard ${step.shard} does not answer`)
      return
    }
    switch (reply.kind) {
      case 'error':
        this.#refused(operator, run, step, reply.error)
        return
      case 'done':
        if (step.what === 'transfer-leader') this.#context.tookOver(step.shard, step.to)
        this.#advance(operator, run, undefined)
        return
      case 'describe': {
        if (step.what !== 'wait-caught-up') break
        const verdict = caughtUp(reply, step.shard, step.store, ledTo(operator, step.shard))
        if (verdict.kind === 'done') this.#advance(operator, run, undefined)
        else if (verdict.kind === 'again') this.#again(operator, run, verdict.reason)
        else this.#fail(operator, run, verdict.reason)
        return
      }
      case 'middle':
        if (reply.key === undefined) this.#fail(operator, run, `shard ${step.shard} has no key to be cut at`)
        else {
          run.middle = reply.key
          this.#drive(operator)
        }
        return
      case 'shards': {
        this.#context.learned(reply.shards)
        const shard = reply.shards.find(({ id }) => id === step.shard)
        run.shard = shard ?? run.shard
        run.isBusy = true
        // A client that hears that a split has ended asks its parts next.
        whenLed(step.what === 'split' ? reply.shards : [], this.#context, () => {
          if (this.#runs.get(operator.id) === run) this.#advance(operator, run, shard?.epoch)
        })
        return
      }
      default:
        break
    }
    // A store that answers something else is of another version; a person decides what to do about that.
    this.#fail(operator, run, `${request.kind} was answered with ${reply.kind}`)
  }

  #refused(operator: OperatorRecord, run: Run, step: OperatorStep, error: ErrorValue): void {
    this.#context.learned(error.shards ?? [])
    const verdict = judgeRefusal(operator, step, error)
    switch (verdict.kind) {
      case 'done':
        this.#advance(operator, run, undefined)
        return
      case 'again':
        run.shard = verdict.shard ?? run.shard
        this.#again(operator, run, error.message)
        return
      case 'fail':
        this.#fail(operator, run, verdict.reason)
        return
      default:
        unreachable(verdict)
    }
  }

  #mergeStep(operator: OperatorRecord, run: Run, step: MergeStep): void {
    const { shard, owner, calls } = this.#context
    const { plan } = operator
    assert(!isStoreOperator(plan), 'an operator of a store merges nothing')
    const reached = (id: ShardId) => reachedOf(operator, id)
    run.merge ??= new MergeAttempt(step, plan, { shard, owner, reached })
    const attempt = run.merge
    const move = attempt.next()
    if (move.kind !== 'ask') {
      this.#mergeMoved(operator, run, move)
      return
    }
    run.isBusy = true
    // The right shard may be gone from the map while its last replicas are not; they are where the left one is.
    const { replicas } = shard(move.shard) ?? shard(step.into) ?? { replicas: [] }
    const stores = replicas.map(({ store }) => store)
    const patienceMs = move.request.kind === 'describe' ? QUESTION_TIMEOUT_MS * 2 ** run.unanswered : Infinity
    calls.ask(move.shard, stores, move.request, Math.min(patienceMs, MERGE_REQUEST_TIMEOUT_MS), (reply) => {
      if (this.#runs.get(operator.id) !== run) return
      run.isBusy = false
      if (reply === undefined) run.unanswered++
      const next = attempt.heard(move.request, reply)
      if (next === undefined) this.#mergeStep(operator, run, step)
      else this.#mergeMoved(operator, run, next)
    })
  }

  #mergeMoved(operator: OperatorRecord, run: Run, move: MergeOutcome): void {
    run.merge = undefined
    switch (move.kind) {
      case 'again':
        this.#again(operator, run, move.reason)
        return
      case 'fail':
        this.#fail(operator, run, move.reason)
        return
      case 'done':
        this.#context.learned(move.shards)
        this.#advance(operator, run, move.reached)
        return
      case 'merged':
        this.#context.learned(move.shards)
        run.isBusy = true
        this.unwind(operator, 'finished', 'the shards had been merged already', () => this.#later(operator, run))
        return
      default:
        unreachable(move)
    }
  }

  #storeStep(operator: OperatorRecord, run: Run, step: StoreStep): void {
    run.isBusy = true
    tryStoreStep(step, this.#context, (verdict) => {
      if (this.#runs.get(operator.id) !== run) return
      run.isBusy = false
      if (verdict.kind === 'done') this.#advance(operator, run, undefined)
      else if (verdict.kind === 'again') this.#again(operator, run, verdict.reason)
      else this.#fail(operator, run, verdict.reason, verdict.kind)
    })
  }

  #advance(operator: OperatorRecord, run: Run, reached: Epoch | undefined): void {
    run.isBusy = true
    const { id } = operator
    const command = { kind: 'advance-operator', id, step: run.place, reached, atMs: this.#wallMs() } as const
    this.#context.propose(command, (result) => {
      if (result?.kind === 'operator') this.#noted(result.operator)
      if (this.#runs.get(id) !== run) return
      // Also when somebody has cancelled it meanwhile: the next look sees what is to be done now.
      this.#later(operator, run)
    })
  }

  /** Group 1 has noted that the operator has gone on. */
  #noted(operator: OperatorRecord): void {
    const { id, plan, state, error } = operator
    if (state === 'running') {
      const run = this.#runs.get(id)
      if (run !== undefined) run.isBusy = false
      this.#drive(operator)
      return
    }
    this.#runs.delete(id)
    const subject = operatorSubject(plan)
    this.#context.events.emit({
      type: 'operator_finished',
      ...(state === 'failed' ? { level: 'warn' } : {}),
      ...subject,
      data: { operator: id, kind: plan.kind, state, reason: plan.reason, ...(error === undefined ? {} : { error }) },
    })
    this.#context.ended(operator)
  }

  #fail(operator: OperatorRecord, run: Run, reason: string, outcome: OperatorEnd = 'failed'): void {
    run.isBusy = true
    this.unwind(operator, outcome, reason, () => this.#later(operator, run))
  }

  #again(operator: OperatorRecord, run: Run, hindrance: string): void {
    run.hindrance = hindrance
    this.#later(operator, run)
  }

  #later(operator: OperatorRecord, run: Run): void {
    if (this.#runs.get(operator.id) !== run) return
    run.isBusy = false
    run.notBeforeMs = this.#context.clock.nowMs() + RETRY_MS
    this.#wakeIn(RETRY_MS)
  }

  #wakeIn(delayMs: number): void {
    this.#timer ??= this.#context.clock.after(delayMs + 1, () => {
      this.#timer = undefined
      this.tick()
    })
  }

  /** What the leader said last, unless the map knows better. Undefined: somebody has merged the shard away, so that nobody will ever answer for it. */
  #newest(run: Run, id: ShardId): Shard | undefined {
    const mapped = this.#context.shard(id)
    const heard = run.shard?.id === id ? run.shard : undefined
    if (mapped === undefined || heard === undefined) return mapped
    return newerEpoch(mapped.epoch, heard.epoch) === heard.epoch ? heard : mapped
  }

  #wallMs(): number {
    return Math.max(0, Math.floor(this.#context.clock.wallMs()))
  }
}

type Done = (result: PlacementResult | undefined) => void

function isRepair({ plan }: OperatorRecord): boolean {
  return !isStoreOperator(plan) && plan.kind === 'remove-replica' && plan.scheduler === 'repair'
}
