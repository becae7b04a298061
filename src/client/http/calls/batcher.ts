/**
 * Groups concurrent calls into requests. Each call keeps its own result, deadline and signal. Concurrent calls have no
 * order, so any grouping is linearizable. A write is sent again only if it certainly had no effect.
 */
import { onAbort, type Timer } from '../../../base/index.ts'
import { STATUS_INTERRUPTED } from '../../../protocol/calls/index.ts'
import {
  backoffMs,
  type HttpResponse,
  type HttpTransport,
  NoResponseError,
  OVERLOADED_STATUS,
  RESEND_MS_MIN,
  type Timers,
  verdictOf,
} from '../transport/index.ts'
import { CallBatch, type ResultHandler } from './call-batch.ts'
import { CallQueue } from './call-queue.ts'
import { Connections } from './connections.ts'
import { LeaderHints } from './leader-hints.ts'
import { type CallRequest, PendingCall, type QueueName } from './pending-call.ts'

/** Sends a call on its own route if the rejection of its list calls for that, and otherwise returns undefined. */
export type Fallback = (request: CallRequest, rejection: HttpResponse) => Promise<HttpResponse> | undefined

const SWEEP_MS_MIN = 5

export class Batcher {
  readonly #transport: HttpTransport
  readonly #timers: Timers
  readonly #fallback: Fallback
  /** A queue moves to the end when it sends, so that queues take turns. */
  readonly #queues = new Map<QueueName, CallQueue>()
  /** May include settled calls. */
  #calls: PendingCall[] = []
  #unsettled = 0
  readonly #connections: Connections
  readonly hints: LeaderHints | undefined
  #isScheduled = false
  #paceTimer: Timer | undefined
  #sweepTimer: Timer | undefined
  #sweepAtMs = Number.POSITIVE_INFINITY

  constructor(transport: HttpTransport, timers: Timers, fallback: Fallback) {
    this.#transport = transport
    this.#timers = timers
    this.#connections = new Connections(transport)
    this.#fallback = fallback
    if (!transport.wire.isRequestScoped) this.hints = new LeaderHints(transport, timers)
  }

  /** Resolves with a response of any status. Rejects with `NoResponseError` if there is none. */
  send(request: CallRequest): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      const call = new PendingCall(request, this.#timers.nowMs(), resolve, reject)
      this.#calls.push(call)
      this.#unsettled++
      this.#enqueue(call)
      if (request.signal !== undefined) call.unsubscribe = onAbort(request.signal, () => this.#cancel(call, 'ABORTED'))
    })
  }

  #enqueue(call: PendingCall): void {
    const name = call.queue
    if (!this.#queues.has(name)) this.#queues.set(name, new CallQueue())
    this.#queues.get(name)?.push(call)
    call.retryAtMs = undefined
    this.#sweepBy(call.dueMs)
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#transport.wire.afterTick(this.#flush)
  }

  readonly #flush = (): void => {
    this.#isScheduled = false
    this.#paceTimer?.cancel()
    if (this.#calls.length > 2 * this.#unsettled) this.#calls = this.#calls.filter(({ isSettled }) => !isSettled)
    const nowMs = this.#timers.nowMs()
    let nextMs = Number.POSITIVE_INFINITY
    for (const [name, queue] of [...this.#queues]) {
      const readyAtMs = (): number =>
        Math.max(queue.readyAtMs, queue.pausedUntilMs, this.#connections.availableAtMs(name, queue))
      while (queue.hasQueued && readyAtMs() <= nowMs) {
        if (this.#displace(name, queue, nowMs)) break
        this.#dispatch(name, queue, nowMs)
        this.#queues.delete(name)
        this.#queues.set(name, queue)
      }
      if (queue.hasQueued) nextMs = Math.min(nextMs, readyAtMs())
    }
    this.#paceTimer = Number.isFinite(nextMs) ? this.#timers.after(Math.ceil(nextMs - nowMs), this.#flush) : undefined
  }

  #displace(name: QueueName, queue: CallQueue, nowMs: number): boolean {
    const batch = this.#connections.displacedBy(name)
    if (batch === undefined) return false
    for (const call of batch.unanswered) this.#cancel(call, 'TIMEOUT')
    batch.cancelled()
    this.#connections.delete(batch)
    // Gives the interrupted callers time to call again.
    queue.pausedUntilMs = nowMs + SWEEP_MS_MIN
    return true
  }

  /** Sends the queue's next calls to their leaders, and the remainder to the preferred gateway. */
  #dispatch(name: QueueName, queue: CallQueue, nowMs: number): void {
    let calls = queue.take(nowMs)
    for (const [endpoint, group] of this.hints?.route(calls, nowMs) ?? []) {
      if (group.length < calls.length && !this.#connections.hasSpare(name)) break
      void this.#run(name, queue, group, endpoint)
      calls = calls.filter(({ batch }) => batch === undefined)
    }
    if (calls.length > 0) void this.#run(name, queue, calls)
  }

  async #run(name: QueueName, queue: CallQueue, calls: readonly PendingCall[], endpoint?: string): Promise<void> {
    const batch = new CallBatch(calls, this.#connections.holdMs(name, calls), this.#timers, this.#onResult)
    queue.open.push(batch)
    this.#connections.add(name, batch)
    const list = batch.toRequest(endpoint)
    let isHealthy = false
    try {
      const response = await this.#transport.sendNow(list)
      isHealthy = response.endpoint === endpoint && response.ok && verdictOf(list, response) === 'served'
      for (const call of batch.unanswered) {
        const request = { ...call.request, timeoutMs: call.deadlineMs - this.#timers.nowMs() }
        // A successful response that is not a list of results says nothing about the call.
        this.#settle(call).resolve(
          this.#fallback(request, response) ?? (response.ok ? response.unverified() : response),
        )
      }
    } catch (error) {
      for (const call of batch.unanswered) this.#fail(call, error)
    }
    // A request that its callers have cancelled says nothing about the gateway.
    if (endpoint !== undefined && !list.signal?.aborted) this.hints?.recordHealth(endpoint, isHealthy)
    queue.open.splice(queue.open.indexOf(batch), 1)
    this.#connections.delete(batch)
    if (this.#unsettled > 0) this.#schedule()
  }

  readonly #onResult: ResultHandler = (call, response) => {
    const { request } = call
    if (call.wantsHint) this.hints?.learn(response)
    if (response.status === STATUS_INTERRUPTED) {
      call.interruptions++
      if (request.isWrite) this.#fail(call, cancellation('TIMEOUT', [response.endpoint]))
      else this.#enqueue(call)
      return 'undecided'
    }
    const verdict = verdictOf(request, response)
    if (verdict !== 'served') this.#transport.demote(response.endpoint)
    const mayResend = verdict === 'rejected' || (verdict === 'failed' && !request.isWrite)
    if (!mayResend || !this.#retry(call, response)) this.#settle(call).resolve(response)
    return verdict
  }

  /** Tries each gateway once. If they are overloaded, backs off until the deadline. */
  #retry(call: PendingCall, response: HttpResponse): boolean {
    const backoffs = ++call.rejections - this.#transport.endpoints.length
    if (backoffs >= 0 && response.status !== OVERLOADED_STATUS) return false
    const retryAtMs = this.#timers.nowMs() + (backoffs < 0 ? 0 : backoffMs(backoffs))
    if (retryAtMs + RESEND_MS_MIN >= call.deadlineMs) return false
    call.rejection = response
    call.retryAtMs = retryAtMs
    this.#sweepBy(retryAtMs)
    return true
  }

  #sweepBy(dueMs: number): void {
    if (dueMs + SWEEP_MS_MIN >= this.#sweepAtMs) return
    this.#sweepTimer?.cancel()
    this.#sweepAtMs = dueMs
    this.#sweepTimer = this.#timers.after(Math.max(SWEEP_MS_MIN, Math.ceil(dueMs - this.#timers.nowMs())), this.#sweep)
  }

  /** One timer enforces all deadlines and backoffs. */
  readonly #sweep = (): void => {
    const nowMs = this.#timers.nowMs()
    this.#sweepAtMs = Number.POSITIVE_INFINITY
    for (const call of this.#calls) {
      if (call.isSettled) continue
      if (call.dueMs > nowMs) this.#sweepBy(call.dueMs)
      else if (call.retryAtMs === undefined) this.#cancel(call, 'TIMEOUT')
      else this.#enqueue(call)
    }
  }

  #cancel(call: PendingCall, code: 'TIMEOUT' | 'ABORTED'): void {
    const { batch } = call
    this.#fail(call, cancellation(code, batch?.endpoints ?? []))
    if (code === 'ABORTED') batch?.cancelled()
  }

  #fail(call: PendingCall, error: unknown): void {
    this.#settle(call)
    if (!(error instanceof NoResponseError) || (call.request.isWrite && error.outcome === 'unknown')) call.reject(error)
    // An error response is more informative than a connection failure.
    else if (call.rejection !== undefined && error.code !== 'ABORTED') call.resolve(call.rejection)
    else call.reject(error.outcome === 'none' ? error : new NoResponseError(error.code, 'none', error.attempts))
  }

  #settle(call: PendingCall): PendingCall {
    call.isSettled = true
    call.batch = undefined
    call.unsubscribe?.()
    if (--this.#unsettled === 0) {
      this.#calls = []
      this.#sweepTimer?.cancel()
      this.#sweepAtMs = Number.POSITIVE_INFINITY
    }
    return call
  }
}

/** `endpoints` is empty if the call is not in flight. */
function cancellation(code: 'TIMEOUT' | 'ABORTED', endpoints: readonly string[]): NoResponseError {
  const isTimeout = code === 'TIMEOUT'
  const reason = isTimeout ? 'timed out' : 'aborted'
  const attempts = endpoints.map((endpoint) => ({ endpoint, reason, isTimeout, maybeSent: true }))
  return new NoResponseError(code, attempts.length === 0 ? 'none' : 'unknown', attempts)
}
