/**
 * The retry loop of one request. The router's map and leaders are a cache, so any attempt can reach the wrong store.
 * Asking the placement driver first would put it on the data path. Instead, stores validate each request, and their
 * rejections correct the cache. An attempt goes to the store that the last rejection named, else to the leader or, for
 * a first read, possibly a local follower. If no leader is known, the replicas are tried in turn.
 *
 * | result of an attempt             | next step                                                                     |
 * |----------------------------------|-------------------------------------------------------------------------------|
 * | `NOT_LEADER`                     | go to the named leader; without one, back off, and give up after 5 s          |
 * | `STALE_EPOCH`, `SHARD_NOT_FOUND` | adopt the shards in the rejection, or else refresh the map                    |
 * | `NOT_READY`, `DRAINING`          | back off, staying with a named leader; start resolving a lock that it reports |
 * | not sent, or `TIMEOUT` (`none`)  | back off                                                                      |
 * | no reply, or outcome `unknown`   | resend a read or an idempotent write; fail any other write                    |
 * | any other error                  | fail                                                                          |
 *
 * Invariants:
 *
 * - A write is resent only if its previous attempt certainly had no effect, or if it is idempotent.
 * - Once an attempt of an idempotent write has an unknown outcome, the call never fails with the outcome `none`,
 *   because that attempt may still be applied. Only `STALE_EPOCH` passes, to a caller that partitions the request
 *   again.
 * - No attempt is sent for a stored token that is revoked or may be. The call fails, or waits for the list of tokens.
 * - A call settles once. It retries until its deadline, with pauses of at most 200 ms.
 *
 * A request that can be resent gets 2 s per attempt, doubled whenever that expires, so that a slow shard does not miss
 * every one. Any other write has one chance and the whole timeout, so a store that has been silent is probed first.
 */
import { PLACEMENT_SHARD, type Shard, type StoreId } from '../../shard-map/index.ts'
import {
  type AssertionFailure,
  type CancelSignal,
  exponentialBackoffMs,
  isPromise,
  LIMITS,
  present,
  withoutListenerLimit,
} from '../base/index.ts'
import {
  type ErrorValue,
  FlotillaError,
  isLinearizableRead,
  isReplyTo,
  type Reply,
  type ReplyTo,
  type Request,
  type RequestKind,
  type RequestOf,
  tokenListOutdated,
  tokenRevoked,
  unexpectedReply,
} from '../protocol/index.ts'
import type { RequestFailure } from '../transport/index.ts'
import { Backpressure, overloadOf, tryReserveReply } from './backpressure.ts'
import type { IdempotentRetry } from './idempotent-retry.ts'
import { namingOlderStore } from './older-store.ts'
import type { RoutingContext } from './routing-context.ts'
import { requestTraced } from './traced-request.ts'
import type { Authority, CallAccount, CallOptions, Detour } from './types.ts'

/** The longest wait for an election before the call fails with NO_LEADER. */
const LEADERLESS_WAIT_MS = 5_000
const BACKOFF_MS_MIN = 10
const BACKOFF_MS_MAX = 200
/** The initial timeout per attempt, for requests that are safe to resend. */
const ATTEMPT_MS = 2_000
/** The number of failed attempts kept for the slow-request log. */
const DETOURS_MAX = 8
const NONE: readonly Detour[] = []
const RESENDABLE = { isResendable: true } as const

/** The fields of a write request that the call sets from its options. */
type AdmissionFields = { -readonly [Field in 'usesReserve' | 'isControl' | 'tokenName']?: CallOptions[Field] }

/** An AssertionFailure reports a reply that is not declared for the request. */
export type CallFailure = FlotillaError | AssertionFailure

export interface CallTarget<Kind extends RequestKind> {
  /** The target shard in the routing cache, or undefined if no map is known. */
  shard(): Shard | undefined
  /** Builds a request for this shard, which the call may modify, or returns an error that fails the call. */
  request(shard: Shard): RequestOf<Kind> | FlotillaError
  /** Whether the request is safe to resend after a lost reply. */
  readonly isRead: boolean
  /** Whether any replica may serve the request. */
  readonly anyReplica: boolean
  /** Set for an idempotent write. */
  readonly retry?: IdempotentRetry | undefined
  /** Sends the request to this store instead of the leader. */
  readonly store?: StoreId | undefined
  /** The reply to assume if `store` is unreachable. */
  readonly unserved?: ReplyTo<NoInfer<Kind>>
}

export class RoutedCall<Kind extends RequestKind> {
  readonly #context: RoutingContext
  readonly #target: CallTarget<Kind>
  readonly #done: (response: ReplyTo<Kind>, shard: Shard, store: StoreId) => void
  readonly #failed: (error: CallFailure) => void
  readonly #deadlineMs: number
  readonly #signal: CancelSignal | undefined
  readonly #options: CallOptions
  #backpressure: Backpressure | undefined
  /** Separate from the call, so that a witness retains neither the request nor its reply. */
  readonly account: { -readonly [Field in keyof CallAccount]: CallAccount[Field] }
  /** The rotation offset, which spreads stale reads over all replicas. */
  readonly #replicaRotation: number
  #attempts = 0
  #leaderlessSinceMs: number | undefined
  #lastError: ErrorValue | undefined
  /** The leader hint from the last rejection. */
  #leaderHint: StoreId | undefined
  /** The kind of the request, from the first attempt on. */
  #kind: Kind | undefined
  #isSettled = false
  #attemptMs = ATTEMPT_MS

  constructor(
    context: RoutingContext,
    target: CallTarget<Kind>,
    options: CallOptions,
    done: (response: ReplyTo<Kind>, shard: Shard, store: StoreId) => void,
    failed: (error: CallFailure) => void,
  ) {
    this.#context = context
    this.#target = target
    this.#done = done
    this.#failed = failed
    this.#replicaRotation = context.stats.calls++
    const startedMs = context.clock.nowMs()
    const { isRead } = target
    this.account = { startedMs, sentMs: 0, repliedMs: 0, shard: undefined, store: undefined, isRead, detours: NONE }
    this.#deadlineMs =
      startedMs + Math.min(options.timeoutMs ?? LIMITS.requestTimeoutMsDefault, LIMITS.requestTimeoutMsMax)
    this.#signal = withoutListenerLimit(options.signal)
    this.#options = options
    this.#signal?.addEventListener('abort', this.#abort)
    options.witness?.sent(this.account)
  }

  start(): void {
    if (this.#signal?.aborted === true) this.#abort()
    else this.#attempt()
  }

  readonly #abort = (): void => {
    const outcome = this.#target.isRead || this.#attempts === 0 ? 'none' : 'unknown'
    this.#fail({ code: 'ABORTED', message: 'the request was aborted', outcome, retryable: outcome === 'none' })
  }

  #attempt(): void {
    if (this.#isSettled) return
    const { clock, channel } = this.#context
    if (channel.isRetired) {
      this.#failClosed('none')
      return
    }
    const nowMs = clock.nowMs()
    const remainingMs = this.#deadlineMs - nowMs
    if (remainingMs <= 0) {
      this.#timeOut()
      return
    }
    const { authority } = this.#options
    if (authority !== undefined && authority.state !== 'valid') {
      this.#withhold(authority)
      return
    }
    const shard = this.#target.shard()
    if (shard === undefined) {
      this.#attemptWithMap(remainingMs)
      return
    }
    const request: Request | FlotillaError = this.#target.request(shard)
    if (request instanceof FlotillaError) {
      this.#fail(request)
      return
    }
    this.#kind = request.kind as Kind
    if (authority !== undefined) request.revocation = authority.revocation
    const { trace, usesReserve, isControl, tokenName } = this.#options
    if (request.kind === 'write' && (usesReserve || isControl || tokenName !== undefined)) {
      const write: AdmissionFields = request
      write.usesReserve = usesReserve
      write.isControl = isControl ?? request.isControl
      write.tokenName = tokenName
    }
    const store = this.#chooseStore(shard, request)
    const { unserved } = this.#target
    if (unserved !== undefined && store === this.#target.store && channel.isAbsent(store)) {
      this.#onReply(unserved, shard, store)
      return
    }
    this.account.sentMs = nowMs
    const isIdempotent = this.#target.isRead || this.#target.retry !== undefined
    if (this.#context.probes.mustWait(store, isIdempotent, nowMs)) {
      this.#probe(shard, store, remainingMs)
      return
    }
    this.#attempts++
    this.#context.stats.attempts++
    this.account.shard = shard.id
    this.account.store = store
    const timeoutMs = isIdempotent ? Math.min(remainingMs, this.#attemptMs) : remainingMs
    if (request.kind === 'write' && this.#target.retry !== undefined && timeoutMs < remainingMs)
      Object.assign(request, RESENDABLE)
    const done = (reply: Reply | RequestFailure): void => this.#admit(reply, shard, store)
    if (trace === undefined) channel.request(store, request, timeoutMs, done, remainingMs)
    else requestTraced(this.#context, { store, request, timeoutMs, remainingMs, trace, attempt: this.#attempts }, done)
  }

  #withhold({ state }: Authority): void {
    if (state === 'revoked') {
      this.#fail(tokenRevoked())
      return
    }
    this.#lastError = tokenListOutdated()
    this.#retryAfterBackoff()
  }

  /** A failed probe counts as an attempt that was not sent. */
  #probe(shard: Shard, store: StoreId, waitMs: number): void {
    this.#context.probes.probe(store, waitMs, (failure) => {
      if (failure === undefined) this.#attempt()
      else if (failure === 'closed') this.#failClosed('none')
      else {
        this.#attempts++
        this.#onReply('not-sent', shard, store)
      }
    })
  }

  #chooseStore(shard: Shard, request: Request): StoreId {
    const { cache, channel } = this.#context
    if (this.#target.store !== undefined) return this.#target.store
    if (this.#target.anyReplica) {
      const stores = cache.storesOf(shard)
      if (this.#attempts === 0 && channel.localId !== undefined && stores.includes(channel.localId))
        return channel.localId
      return this.#pickStore(stores, this.#replicaRotation + this.#attempts)
    }
    const hint = this.#leaderHint
    this.#leaderHint = undefined
    if (hint !== undefined && !channel.isAbsent(hint)) return hint
    const isFirstRead = this.#attempts === 0 && isLinearizableRead(request)
    const local = isFirstRead ? channel.readTarget(shard.id) : channel.leaderTarget(shard.id)
    if (local !== undefined) return local
    const known = cache.leaderOf(shard.id)
    return known !== undefined && !channel.isAbsent(known) ? known : this.#pickStore(cache.storesOf(shard))
  }

  #pickStore(stores: readonly StoreId[], turn = this.#attempts): StoreId {
    const { channel } = this.#context
    return channel.pickStore(stores, turn) ?? channel.anyStore
  }

  /** Handles the reply if there is memory for the request, and otherwise retries once there is. */
  #admit(reply: Reply | RequestFailure, shard: Shard, store: StoreId): void {
    if (this.#isSettled) return
    if (this.#backpressure === undefined && !tryReserveReply(reply, this.#options.memory))
      this.#backpressure = new Backpressure(this.#context, this.#options.memory, this.#deadlineMs)
    const admitted = this.#backpressure?.admit(reply) ?? reply
    if (!isPromise(admitted)) {
      this.#onReply(admitted, shard, store)
      return
    }
    // A reply that arrives too late would waste the memory and bandwidth that the request has waited for.
    this.#attemptMs *= 2
    const error = overloadOf(reply)
    this.#lastError = error
    this.#recordAttempt(store, { kind: 'error', error })
    void admitted.then((mayRetry) => (mayRetry ? this.#retryAfterBackoff() : this.#fail(error)))
  }

  #onReply(reply: Reply | RequestFailure, shard: Shard, store: StoreId): void {
    if (this.#isSettled) return
    if (typeof reply === 'string' || reply.kind === 'error') this.#recordAttempt(store, reply)
    if (typeof reply === 'string') {
      this.#onFailure(reply, shard, store)
      return
    }
    if (reply.kind !== 'error') {
      if (reply.kind === 'write' && reply.result.kind === 'stale-epoch') {
        // The range changed between routing and applying, so the command had no effect. Fetch the new map.
        this.#retryAfterRefresh()
        return
      }
      if (reply.kind === 'write' && reply.result.kind === 'late' && this.#target.retry !== undefined) {
        this.#onLateResult(reply.result.clockMs, shard)
        return
      }
      this.#isSettled = true
      // The executor reports no timing, so its whole round trip counts as the commit.
      this.account.timing =
        'timing' in reply ? reply.timing : { raftMs: this.#context.clock.nowMs() - this.account.sentMs, applyMs: 0 }
      this.#signal?.removeEventListener('abort', this.#abort)
      if (this.#target.anyReplica || this.#target.store !== undefined) {
        this.#deliver(reply, shard, store)
        return
      }
      // After a local follower read, take the leader from that replica.
      const { cache, channel } = this.#context
      const leader = store === channel.localId ? (channel.leaderTarget(shard.id) ?? store) : store
      cache.learnLeader(shard.id, leader)
      this.#deliver(reply, shard, leader)
      return
    }
    this.#onRejection(reply.error, shard, store)
  }

  #deliver(reply: Reply, shard: Shard, store: StoreId): void {
    const kind = present(this.#kind, 'the kind of a request that has a reply')
    if (isReplyTo(kind, reply)) this.#done(reply, shard, store)
    else this.#failed(unexpectedReply(kind, reply))
  }

  #recordAttempt(store: StoreId, reply: RequestFailure | (Reply & { kind: 'error' })): void {
    const reason = typeof reply === 'string' ? reply : reply.error.code
    const detour = { store, reason, tookMs: this.#context.clock.nowMs() - this.account.sentMs }
    this.account.detours = [...this.account.detours.slice(1 - DETOURS_MAX), detour]
  }

  #onFailure(failure: RequestFailure, shard: Shard, store: StoreId): void {
    const { cache } = this.#context
    if (failure === 'closed') {
      // A write in flight may have reached its store, and the reply will never be received.
      this.#failClosed(this.#target.isRead ? 'none' : 'unknown')
      return
    }
    if (cache.leaderOf(shard.id) === store) cache.learnLeader(shard.id, undefined)
    if (failure === 'no-answer' && !this.#target.isRead) {
      this.#onUnknownOutcome({
        code: 'TIMEOUT',
        message: `store ${store} did not respond to the write; it may have been applied`,
        outcome: 'unknown',
        retryable: false,
        shard: shard.id,
        hint: 'read the key to check whether the write was applied',
      })
      return
    }
    this.#extendAttempts()
    if (failure === 'no-answer' && this.#context.channel.isCongested && !this.#context.channel.isAbsent(store)) {
      this.#lastError = {
        code: 'TIMEOUT',
        message: `the response of store ${store} is delayed by other data on the connection to the broker`,
        outcome: 'none',
        retryable: true,
        shard: shard.id,
        hint: 'read fewer large values at a time, or raise the timeout',
      }
      this.#retryAfterBackoff()
      return
    }
    this.#lastError = {
      code: 'NO_LEADER',
      message: `store ${store} did not respond`,
      outcome: 'none',
      retryable: true,
      shard: shard.id,
      hint: 'see `flotilla status`',
    }
    this.#retryUnlessLeaderless()
  }

  #failClosed(outcome: 'none' | 'unknown'): void {
    this.#fail({ ...this.#context.channel.closedError, outcome })
  }

  /** Handles an unknown outcome. An idempotent write is retried; any other fails. */
  #onUnknownOutcome(error: ErrorValue): void {
    const { retry } = this.#target
    if (retry === undefined) {
      this.#fail(error)
      return
    }
    retry.lose(error)
    this.#extendAttempts()
    this.#retryAfterBackoff()
  }

  /** Doubles a timeout that has expired, or a slow shard would miss every attempt while the retries add to its load. */
  #extendAttempts(share = 1): void {
    if (this.#context.clock.nowMs() - this.account.sentMs >= share * this.#attemptMs) this.#attemptMs *= 2
  }

  /** Handles a `late` result: either the router's time estimate was wrong, or the write was delayed for minutes. */
  #onLateResult(clusterMs: number, shard: Shard): void {
    if (this.#target.retry?.corrected(clusterMs) === true) {
      if (this.#attempts < 3) this.#attempt()
      else this.#retryAfterBackoff()
      return
    }
    const message = `the write is too old for shard ${shard.id} to deduplicate it`
    this.#fail({ code: 'TIMEOUT', message, outcome: 'none', retryable: false, shard: shard.id })
  }

  #onRejection(error: ErrorValue, shard: Shard, store: StoreId): void {
    const { cache, clock } = this.#context
    if (error.outcome === 'unknown' && error.code !== 'CLOSED' && this.#target.retry !== undefined) {
      if (cache.leaderOf(shard.id) === store) cache.learnLeader(shard.id, undefined)
      this.#onUnknownOutcome(error)
      return
    }
    this.#lastError = error
    switch (error.code) {
      case 'NOT_LEADER': {
        const known = error.leader
        if (known !== undefined && known !== store) {
          cache.learnLeader(shard.id, known)
          this.#leaderHint = known
          this.#leaderlessSinceMs = undefined
          // After an election two stores can briefly redirect to each other, so limit the immediate retries.
          if (this.#attempts < 3) this.#attempt()
          else this.#retryAfterBackoff()
          return
        }
        cache.learnLeader(shard.id, undefined)
        this.#leaderlessSinceMs ??= clock.nowMs()
        this.#retryUnlessLeaderless()
        return
      }
      case 'STALE_EPOCH':
        cache.learnShards(error.shards ?? [])
        if (this.#attempts < 3) this.#attempt()
        else this.#reroute(shard)
        return
      case 'SHARD_NOT_FOUND':
        if (cache.leaderOf(shard.id) === store) cache.learnLeader(shard.id, undefined)
        // A store that applied a merge returns the shard that now owns the keys.
        cache.learnShards(error.shards ?? [])
        this.#reroute(shard)
        return
      case 'NOT_READY':
      case 'DRAINING':
        if ((error.outcome === 'unknown' && !this.#target.isRead) || error.reason === 'upgrade-required') {
          this.#fail(error)
          return
        }
        if (error.lock !== undefined) this.#context.resolveConflict(error.lock, clock.nowMs() - this.account.sentMs)
        if (error.leader !== undefined) {
          // Stay with this leader, which will recover or redirect. Another store may be dead, causing an unknown
          // outcome.
          cache.learnLeader(shard.id, error.leader)
          this.#leaderlessSinceMs = undefined
          // A leader lets a request wait for half of its timeout, and a longer wait keeps its place.
          this.#extendAttempts(1 / 2)
          this.#retryAfterBackoff()
          return
        }
        if (cache.leaderOf(shard.id) === store) cache.learnLeader(shard.id, undefined)
        this.#leaderlessSinceMs ??= clock.nowMs()
        this.#retryUnlessLeaderless()
        return
      case 'TIMEOUT':
        // Only this attempt timed out at the store, for example during a disk stall. The call may have time left.
        this.#extendAttempts()
        if (error.outcome === 'none' || this.#target.isRead) this.#retryAfterBackoff()
        else this.#fail(error)
        return
      default:
        this.#fail(namingOlderStore(error, store))
    }
  }

  #retryUnlessLeaderless(): void {
    const { clock } = this.#context
    if (this.#leaderlessSinceMs !== undefined && clock.nowMs() - this.#leaderlessSinceMs > LEADERLESS_WAIT_MS) {
      this.#failWithoutLeader()
      return
    }
    this.#retryAfterBackoff()
  }

  /** Retries after a range change, refreshing the map unless the rejection has already updated the cache. */
  #reroute(tried: Shard): void {
    const now = this.#target.shard()
    if (now !== undefined && (now.id !== tried.id || now.epoch.range !== tried.epoch.range)) this.#retryAfterBackoff()
    else this.#retryAfterRefresh()
  }

  /** Fetches the map. A backoff follows only if that has not found the shard, because no attempt has failed. */
  #attemptWithMap(waitMs: number): void {
    this.#context.refresher.refresh(waitMs, () => {
      if (this.#target.shard() === undefined) this.#retryAfterBackoff()
      else this.#attempt()
    })
  }

  /** Retries after the next map refresh, or without it if the deadline is near. */
  #retryAfterRefresh(): void {
    const { clock, refresher } = this.#context
    refresher.refresh(this.#deadlineMs - clock.nowMs(), () => this.#retryAfterBackoff())
  }

  #retryAfterBackoff(): void {
    const { clock, backoffs } = this.#context
    const delayMs = exponentialBackoffMs(this.#attempts, BACKOFF_MS_MIN, BACKOFF_MS_MAX)
    if (clock.nowMs() + delayMs >= this.#deadlineMs) {
      this.#timeOut()
      return
    }
    backoffs.wait(delayMs, (isClosed) => (isClosed ? this.#failClosed('none') : this.#attempt()))
  }

  #timeOut(): void {
    const error = this.#lastError
    if (error !== undefined && (error.code === 'NOT_LEADER' || error.code === 'NO_LEADER')) {
      this.#failWithoutLeader()
      return
    }
    // Do not expose internal routing errors to the caller.
    const isRoutingError = error?.code === 'STALE_EPOCH' || error?.code === 'SHARD_NOT_FOUND'
    this.#fail(
      error !== undefined && !isRoutingError
        ? error
        : {
            code: 'TIMEOUT',
            message: 'no store responded in time',
            outcome: 'none',
            retryable: true,
            hint: 'check that the stores and their NATS servers are running: `flotilla status`',
          },
    )
  }

  #failWithoutLeader(): void {
    const shard = this.#target.shard()?.id
    const name = shard === PLACEMENT_SHARD ? `the placement driver (shard ${shard})` : `shard ${shard}`
    this.#fail({
      code: 'NO_LEADER',
      message:
        shard === undefined
          ? 'no leader responded'
          : `${name} has no leader: ${this.#lastError?.message ?? 'no store responded'}`,
      outcome: 'none',
      retryable: true,
      ...(shard === undefined ? {} : { shard }),
      hint: 'a majority of its replicas must be running; `flotilla status` lists the missing stores',
    })
  }

  #fail(error: ErrorValue | FlotillaError): void {
    if (this.#isSettled) return
    // An earlier attempt may still be applied, so its unknown outcome takes precedence. STALE_EPOCH passes through,
    // because the caller partitions the request again and keeps that state.
    const lost = error.outcome === 'none' && error.code !== 'STALE_EPOCH' ? this.#target.retry?.lost : undefined
    if (lost !== undefined && error.retryable && this.#deadlineMs - this.#context.clock.nowMs() > BACKOFF_MS_MAX) {
      this.#retryAfterBackoff()
      return
    }
    this.#isSettled = true
    this.#backpressure?.close()
    this.#context.stats.failures++
    this.#signal?.removeEventListener('abort', this.#abort)
    const reason = lost ?? error
    this.#failed(reason instanceof FlotillaError ? reason : new FlotillaError(reason))
  }
}
