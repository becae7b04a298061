import { PLACEMENT_SHARD, type Shard, type ShardId, type StoreId } from '../../shard-map/index.ts'
import { type CancelSignal, LIMITS, type TraceContext } from '../base/index.ts'
import {
  type ErrorValue,
  FlotillaError,
  isLinearizableRead,
  type Reply,
  type Request,
  type RequestTiming,
} from '../protocol/index.ts'
import type { RequestFailure } from '../transport/index.ts'
import type { ClusterView } from './cluster-view.ts'
import { namingOlderStore } from './older-store.ts'
import type { Repetition } from './repetition.ts'
import type { RoutingContext } from './routing-context.ts'
import { requestTraced } from './traced-request.ts'
import type { CallAccount, CallOptions, Detour } from './types.ts'

/**
 * One request until it is answered: finds the leader in the cached shard map, sends the request, updates the map when the store refuses, and retries until the
 * deadline. It retries only when the previous attempt certainly had no effect, when the request is a read, or when the shard would recognise it (`Repetition`).
 */

/** Waiting for an election longer than this is not worth it: the caller learns that the shard has no leader. */
const LEADERLESS_PATIENCE_MS = 5_000
const BACKOFF_MS_MIN = 10
const BACKOFF_MS_MAX = 200
/** What may be asked twice is asked again after so long without an answer. */
const ATTEMPT_MS = 2_000
/** Of those in vain, the latest are remembered. */
const DETOURS_MAX = 8
const NONE: readonly Detour[] = []

export interface CallTarget {
  /** The shard as the view has it now, undefined while no map is known. */
  shard(): Shard | undefined
  /** The request, or why there can be none for this shard: then the call fails with that. */
  request(shard: Shard): Request | FlotillaError
  /** Whether repeating it can do no harm even if it was served before. */
  readonly isRead: boolean
  /** Any replica will do. */
  readonly anyReplica: boolean
  /** Of a write that may be sent again although it may have happened. */
  readonly repetition?: Repetition | undefined
}

export class RoutedCall implements CallAccount {
  readonly #context: RoutingContext
  readonly #target: CallTarget
  readonly #done: (answer: Reply, shard: Shard, store: StoreId) => void
  readonly #failed: (error: FlotillaError) => void
  readonly #deadlineMs: number
  readonly #signal: CancelSignal | undefined
  readonly #trace: TraceContext | undefined
  readonly startedMs: number
  /** Where calls that any replica may answer begin, so that they are spread over all of them. */
  readonly #turn: number
  #attempts = 0
  #leaderlessSinceMs: number | undefined
  #lastError: ErrorValue | undefined
  /** The leader that the last answer named. */
  #cure: StoreId | undefined
  #over = false
  #sentMs = 0
  #attemptMs = ATTEMPT_MS
  shard: ShardId | undefined = undefined
  store: StoreId | undefined = undefined
  timing: RequestTiming | undefined = undefined
  detours: readonly Detour[] = NONE

  constructor(
    context: RoutingContext,
    target: CallTarget,
    options: CallOptions,
    done: (answer: Reply, shard: Shard, store: StoreId) => void,
    failed: (error: FlotillaError) => void,
  ) {
    this.#context = context
    this.#target = target
    this.#done = done
    this.#failed = failed
    this.#turn = context.stats.calls++
    this.startedMs = context.clock.nowMs()
    this.#deadlineMs =
      this.startedMs + Math.min(options.timeoutMs ?? LIMITS.requestTimeoutMsDefault, LIMITS.requestTimeoutMsMax)
    this.#signal = options.signal
    this.#trace = options.trace
    if (options.signal !== undefined) options.signal.addEventListener('abort', this.#abort)
    options.witness?.sent(this)
  }

  /** When the attempt that was answered left this router, on its clock. */
  get sentMs(): number {
    return this.#sentMs
  }

  get isRead(): boolean {
    return this.#target.isRead
  }

  start(): void {
    if (this.#signal?.aborted === true) this.#abort()
    else this.#attempt()
  }

  readonly #abort = (): void => {
    const outcome = this.#target.isRead || this.#attempts === 0 ? 'none' : 'unknown'
    this.#fail({ code: 'ABORTED', message: 'the caller gave the request up', outcome, retryable: outcome === 'none' })
  }

  #attempt(): void {
    if (this.#over) return
    const { clock, view, channel } = this.#context
    const nowMs = clock.nowMs()
    const remainingMs = this.#deadlineMs - nowMs
    if (remainingMs <= 0) {
      this.#timeOut()
      return
    }
    const shard = this.#target.shard()
    if (shard === undefined) {
      this.#refresh()
      return
    }
    const request = this.#target.request(shard)
    if (request instanceof FlotillaError) {
      this.#fail(request)
      return
    }
    const store = this.#choose(shard, request)
    this.#attempts++
    this.#context.stats.attempts++
    this.#sentMs = nowMs
    this.shard = shard.id
    this.store = store
    const isRepeatable = this.#target.isRead || this.#target.repetition !== undefined
    const timeoutMs = isRepeatable ? Math.min(remainingMs, this.#attemptMs) : remainingMs
    const trace = this.#trace
    if (trace === undefined)
      channel.request(store, request, timeoutMs, (reply) => this.#answered(reply, shard, store, view))
    else
      requestTraced(this.#context, { store, request, timeoutMs, trace, attempt: this.#attempts }, (reply) =>
        this.#answered(reply, shard, store, view),
      )
  }

  #choose(shard: Shard, request: Request): StoreId {
    const { view, channel } = this.#context
    if (this.#target.anyReplica) {
      const stores = view.storesOf(shard)
      if (this.#attempts === 0 && channel.localId !== undefined && stores.includes(channel.localId))
        return channel.localId
      return this.#oneOf(stores, this.#turn + this.#attempts)
    }
    const cure = this.#cure
    this.#cure = undefined
    if (cure !== undefined && !channel.isAbsent(cure)) return cure
    // Who goes first only the leader can say.
    const isForLeader = request.kind === 'get' && request.precedence !== undefined
    const isFirstRead = this.#attempts === 0 && isLinearizableRead(request) && !isForLeader
    const local = isFirstRead ? channel.whomToRead(shard.id) : channel.whomToAsk(shard.id)
    if (local !== undefined) return local
    const known = view.leaderOf(shard.id)
    return known !== undefined && !channel.isAbsent(known) ? known : this.#oneOf(view.storesOf(shard))
  }

  #oneOf(stores: readonly StoreId[], turn = this.#attempts): StoreId {
    const { channel } = this.#context
    return channel.oneOf(stores, turn) ?? channel.anyStore
  }

  #answered(reply: Reply | RequestFailure, shard: Shard, store: StoreId, view: ClusterView): void {
    if (this.#over) return
    if (typeof reply === 'string' || reply.kind === 'error') this.#remember(store, reply)
    if (typeof reply === 'string') {
      this.#unanswered(reply, shard, store)
      return
    }
    if (reply.kind !== 'error') {
      if (reply.kind === 'write' && reply.result.kind === 'stale-epoch') {
        // The shard changed between routing and applying; nothing happened. The store knows the new map before we do.
        this.#refresh()
        return
      }
      if (reply.kind === 'write' && reply.result.kind === 'late' && this.#target.repetition !== undefined) {
        this.#tooLate(reply.result.clockMs, shard)
        return
      }
      this.#over = true
      if ('timing' in reply) this.timing = reply.timing
      this.#signal?.removeEventListener('abort', this.#abort)
      if (this.#target.anyReplica) {
        this.#done(reply, shard, store)
        return
      }
      // Where a follower in this process has answered, it knows who leads.
      const { channel } = this.#context
      const leader = store === channel.localId ? (channel.whomToAsk(shard.id) ?? store) : store
      view.learnLeader(shard.id, leader)
      this.#done(reply, shard, leader)
      return
    }
    this.#refused(reply.error, shard, store)
  }

  #remember(store: StoreId, reply: RequestFailure | (Reply & { kind: 'error' })): void {
    const reason = typeof reply === 'string' ? reply : reply.error.code
    const detour = { store, reason, tookMs: this.#context.clock.nowMs() - this.#sentMs }
    this.detours = [...this.detours.slice(1 - DETOURS_MAX), detour]
  }

  #unanswered(failure: RequestFailure, shard: Shard, store: StoreId): void {
    const { view } = this.#context
    if (failure === 'closed') {
      // A write that was under way when this side closed may have reached its store; nobody will hear.
      const outcome = this.#target.isRead ? 'none' : 'unknown'
      this.#fail({ code: 'CLOSED', message: 'the client is closed', outcome, retryable: false })
      return
    }
    if (view.leaderOf(shard.id) === store) view.learnLeader(shard.id, undefined)
    if (failure === 'no-answer' && !this.#target.isRead) {
      // Where none of those that are believed to have the shard lives any more, nobody else would say that others have it by now.
      this.#context.refresher.refresh(0, () => {})
      this.#lost({
        code: 'TIMEOUT',
        message: `store ${store} was sent the write and did not answer; it may have been applied`,
        outcome: 'unknown',
        retryable: false,
        shard: shard.id,
        hint: 'read the key to learn whether it was',
      })
      return
    }
    this.#lastError = {
      code: 'NO_LEADER',
      message: `store ${store} does not answer`,
      outcome: 'none',
      retryable: true,
      shard: shard.id,
      hint: 'see `flotilla status`',
    }
    this.#retry()
  }

  /** The write may have happened. A call that may be repeated is, until its outcome is known. */
  #lost(error: ErrorValue): void {
    const { repetition } = this.#target
    if (repetition === undefined) {
      this.#fail(error)
      return
    }
    repetition.lose(error)
    // A shard that has become slow would answer each attempt too late, and have the more to do the more there are.
    if (this.#context.clock.nowMs() - this.#sentMs >= this.#attemptMs) this.#attemptMs *= 2
    this.#later()
  }

  /** The shard could not tell whether the write had happened before, by what it was told of when it began. That was this router's mistake, or the write has been on its way for minutes. */
  #tooLate(clusterMs: number, shard: Shard): void {
    if (this.#target.repetition?.corrected(clusterMs) === true) {
      if (this.#attempts < 3) this.#attempt()
      else this.#later()
      return
    }
    const message = `shard ${shard.id} does not remember as long as this write was on its way`
    this.#fail({ code: 'TIMEOUT', message, outcome: 'none', retryable: false, shard: shard.id })
  }

  #refused(error: ErrorValue, shard: Shard, store: StoreId): void {
    const { view, clock } = this.#context
    if (error.outcome === 'unknown' && this.#target.repetition !== undefined) {
      if (view.leaderOf(shard.id) === store) view.learnLeader(shard.id, undefined)
      this.#lost(error)
      return
    }
    this.#lastError = error
    switch (error.code) {
      case 'NOT_LEADER': {
        const known = error.leader
        if (known !== undefined && known !== store) {
          view.learnLeader(shard.id, known)
          this.#cure = known
          this.#leaderlessSinceMs = undefined
          // Two stores may point at each other for a moment after an election; do not spin on that.
          if (this.#attempts < 3) this.#attempt()
          else this.#later()
          return
        }
        view.learnLeader(shard.id, undefined)
        this.#leaderlessSinceMs ??= clock.nowMs()
        this.#retry()
        return
      }
      case 'STALE_EPOCH':
        view.learnShards(error.shards ?? [])
        if (this.#attempts < 3) this.#attempt()
        else this.#goOn(shard)
        return
      case 'SHARD_NOT_FOUND':
        if (view.leaderOf(shard.id) === store) view.learnLeader(shard.id, undefined)
        // A store that saw the shard being merged knows the one that has its keys now.
        view.learnShards(error.shards ?? [])
        this.#goOn(shard)
        return
      case 'NOT_READY':
      case 'DRAINING':
        if (error.outcome === 'unknown' && !this.#target.isRead) {
          this.#fail(error)
          return
        }
        if (error.lock !== undefined) this.#context.meet(error.lock)
        if (error.leader !== undefined) {
          // It leads and will serve again, or say who does. Guessing could put a write on its way to a dead store.
          view.learnLeader(shard.id, error.leader)
          this.#leaderlessSinceMs = undefined
          this.#later()
          return
        }
        if (view.leaderOf(shard.id) === store) view.learnLeader(shard.id, undefined)
        this.#leaderlessSinceMs ??= clock.nowMs()
        this.#retry()
        return
      case 'TIMEOUT':
        // The store counts the time of one attempt, and that may be over where this call has more: a disk that stands still for some seconds holds writes back.
        if (error.outcome === 'none' || this.#target.isRead) this.#later()
        else this.#fail(error)
        return
      default:
        this.#fail(namingOlderStore(error, store))
    }
  }

  #retry(): void {
    const { clock } = this.#context
    if (this.#leaderlessSinceMs !== undefined && clock.nowMs() - this.#leaderlessSinceMs > LEADERLESS_PATIENCE_MS) {
      this.#giveUp()
      return
    }
    this.#later()
  }

  /** What was asked of `tried` was in vain; the refusal may have told who has the keys now, and otherwise the map must. */
  #goOn(tried: Shard): void {
    const now = this.#target.shard()
    if (now !== undefined && (now.id !== tried.id || now.epoch.range !== tried.epoch.range)) this.#later()
    else this.#refresh()
  }

  /** Goes on with the map that the next refresh brings, or without it when there is no time to wait for it. */
  #refresh(): void {
    const { clock, refresher } = this.#context
    refresher.refresh(this.#deadlineMs - clock.nowMs(), () => this.#later())
  }

  #later(): void {
    const { clock } = this.#context
    const delayMs = Math.min(BACKOFF_MS_MAX, BACKOFF_MS_MIN * 2 ** Math.min(this.#attempts, 5))
    if (clock.nowMs() + delayMs >= this.#deadlineMs) {
      this.#timeOut()
      return
    }
    clock.after(delayMs, () => this.#attempt())
  }

  #timeOut(): void {
    const error = this.#lastError
    if (error !== undefined && (error.code === 'NOT_LEADER' || error.code === 'NO_LEADER')) {
      this.#giveUp()
      return
    }
    // What only a router can cure means nothing to the caller.
    const isCurable = error?.code === 'STALE_EPOCH' || error?.code === 'SHARD_NOT_FOUND'
    this.#fail(
      error !== undefined && !isCurable
        ? error
        : {
            code: 'TIMEOUT',
            message: 'no store answered in time',
            outcome: 'none',
            retryable: true,
            hint: 'see whether the stores and their NATS servers are up: `flotilla status`',
          },
    )
  }

  #giveUp(): void {
    const shard = this.#target.shard()?.id
    const name = shard === PLACEMENT_SHARD ? `the placement driver (shard ${shard})` : `shard ${shard}`
    this.#fail({
      code: 'NO_LEADER',
      message:
        shard === undefined
          ? 'no leader answered'
          : `${name} has no leader: ${this.#lastError?.message ?? 'no store answered'}`,
      outcome: 'none',
      retryable: true,
      ...(shard === undefined ? {} : { shard }),
      hint: 'most of its replicas must be running; `flotilla status` lists what is missing',
    })
  }

  #fail(error: ErrorValue | FlotillaError): void {
    if (this.#over) return
    // An earlier attempt may still be on its way, whatever became of this one. Parts that have to be cut anew go on with that.
    const lost = error.outcome === 'none' && error.code !== 'STALE_EPOCH' ? this.#target.repetition?.lost : undefined
    if (lost !== undefined && error.retryable && this.#deadlineMs - this.#context.clock.nowMs() > BACKOFF_MS_MAX) {
      this.#later()
      return
    }
    this.#over = true
    this.#context.stats.failures++
    this.#signal?.removeEventListener('abort', this.#abort)
    const reason = lost ?? error
    this.#failed(reason instanceof FlotillaError ? reason : new FlotillaError(reason))
  }
}
