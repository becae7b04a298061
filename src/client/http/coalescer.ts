/**
 * Coalesces single-key operations into non-atomic batches under load. An operation is sent on its own while a lane is
 * free, so light traffic gains no latency. Otherwise it queues, and the next free lane takes a batch from the queue.
 *
 * Each operation keeps its own result, deadline and signal. All queued operations are concurrent, so any order among
 * them is linearizable.
 */
import { LIMITS, present, type Timer } from '../../base/index.ts'
import { type ErrorCode, FlotillaError } from '../../protocol/error-api/index.ts'
import type { CallContext, Operation } from '../backend.ts'
import type { BatchResult } from '../types.ts'
import { GRACE_MS, onAbort, webTimers } from './transport/index.ts'

export type Coalescable = Operation<'get' | 'put' | 'increment' | 'delete'>
export type Success = Extract<BatchResult, { readonly ok: true }>

interface Sender {
  one(operation: Coalescable, call: CallContext): Promise<Success>
  many(operations: readonly Coalescable[], call: CallContext): Promise<BatchResult[]>
}

const OPERATIONS_MAX = 500
/** Keeps the encoded body below 1 MiB, the default limit of nginx. */
const BYTES_MAX = 512 * 1024
/** The weight of the latest value in the moving average. */
const VALUE_WEIGHT = 0.25
/** Rejections that one operation, or the size of the batch, can cause for all of its operations. */
const SHARED_REJECTIONS: ReadonlySet<ErrorCode> = new Set([
  'PERMISSION_DENIED',
  'VALUE_TOO_LARGE',
  'BATCH_TOO_LARGE',
  'INVALID_ARGUMENT',
])

export class Coalescer {
  readonly #sender: Sender
  /** Queues by `groupOf`, served round-robin. */
  readonly #queues = new Map<string, Set<Pending>>()
  #freeLanes: number
  /** A moving average of the values that gets return, which predicts the size of a batch's response. */
  #valueBytes = 0

  constructor(lanes: number, sender: Sender) {
    this.#freeLanes = lanes
    this.#sender = sender
  }

  run(operation: Coalescable, call: CallContext): Promise<Success> {
    // These options apply to a whole request, so the operation cannot share one.
    const hasOwnKey = call.idempotencyKey !== undefined && !call.isKeyGenerated
    const isStaleRead = operation.kind === 'get' && call.consistency === 'stale'
    if (hasOwnKey || isStaleRead || call.traceparent !== undefined) return this.#sender.one(operation, call)
    if (this.#freeLanes > 0) {
      this.#freeLanes--
      return this.#sender
        .one(operation, call)
        .then((result) => this.#measure(operation, result))
        .finally(() => void this.#drain())
    }
    const group = groupOf(operation)
    const queue = this.#queues.get(group) ?? new Set()
    this.#queues.set(group, queue)
    return new Promise((resolve, reject) => queue.add(new Pending(operation, call, resolve, reject)))
  }

  #measure({ kind }: Coalescable, result: Success): Success {
    if (kind === 'get') this.#valueBytes += ((result.value?.length ?? 0) - this.#valueBytes) * VALUE_WEIGHT
    return result
  }

  /** Sends batches on the caller's lane until the queues are empty, and then frees the lane. */
  async #drain(): Promise<void> {
    for (let [next] = this.#queues; next !== undefined; [next] = this.#queues) {
      const [group, queue] = next
      const batch = takeBatch(queue, this.#valueBytes)
      this.#queues.delete(group)
      if (queue.size > 0) this.#queues.set(group, queue)
      await this.#send(batch)
    }
    this.#freeLanes++
  }

  /** Settles all operations. Never rejects. */
  async #send(candidates: readonly Pending[]): Promise<void> {
    const batch = candidates.filter((pending) => pending.start())
    const [first] = batch
    if (first === undefined) return
    const timeoutMs = Math.max(...batch.map(({ deadlineMs }) => deadlineMs)) - webTimers.nowMs()
    const key = first.call.idempotencyKey
    // A resent half is a different request, and needs a different key.
    const call = { ...first.call, limits: { timeoutMs }, idempotencyKey: key && `${key}/${batch.length}` }
    const resend: Pending[] = []
    const fail = (pending: Pending, error: unknown): void => {
      const isShared = error instanceof FlotillaError && error.outcome === 'none' && SHARED_REJECTIONS.has(error.code)
      if (isShared && batch.length > 1) {
        pending.isSent = false
        resend.push(pending)
      } else pending.reject(error)
    }
    try {
      const results =
        batch.length === 1
          ? [await this.#sender.one(first.operation, call)]
          : await this.#sender.many(
              batch.map(({ operation }) => operation),
              call,
            )
      for (const [i, pending] of batch.entries()) {
        const result = present(results[i], 'the result of a coalesced operation')
        if (result.ok) pending.resolve(this.#measure(pending.operation, result))
        else fail(pending, result.error)
      }
    } catch (error) {
      for (const pending of batch) fail(pending, error)
    }
    // Bisect, so that only the operations that caused the rejection fail.
    const half = Math.ceil(resend.length / 2)
    await Promise.all([this.#send(resend.slice(0, half)), this.#send(resend.slice(half))])
  }
}

/** A queued or sent operation, which enforces its own deadline and signal. */
class Pending {
  readonly operation: Coalescable
  readonly call: CallContext
  readonly deadlineMs: number
  isSent = false
  readonly #resolve: (result: Success) => void
  readonly #reject: (error: unknown) => void
  readonly #unsubscribe: () => void
  #timer: Timer
  #isSettled = false

  /** The call's signal must not be aborted yet. */
  constructor(
    operation: Coalescable,
    call: CallContext,
    resolve: (result: Success) => void,
    reject: (error: unknown) => void,
  ) {
    const { timeoutMs = LIMITS.requestTimeoutMsDefault, signal } = call.limits
    this.operation = operation
    this.call = call
    this.deadlineMs = webTimers.nowMs() + timeoutMs
    this.#resolve = resolve
    this.#reject = reject
    this.#timer = webTimers.after(timeoutMs, () => {
      if (this.isSent) this.#timer = webTimers.after(GRACE_MS, () => this.#cancel('TIMEOUT'))
      else this.#cancel('TIMEOUT')
    })
    this.#unsubscribe = onAbort(signal, () => this.#cancel('ABORTED'))
  }

  /** Marks the operation as sent. Returns false if it has been cancelled and must not be sent. */
  start(): boolean {
    if (!this.#isSettled && webTimers.nowMs() >= this.deadlineMs) this.#cancel('TIMEOUT')
    this.isSent = !this.#isSettled
    return this.isSent
  }

  resolve(result: Success): void {
    this.#settle()
    this.#resolve(result)
  }

  reject(error: unknown): void {
    this.#settle()
    this.#reject(error)
  }

  #cancel(code: 'TIMEOUT' | 'ABORTED'): void {
    const outcome = this.isSent && this.operation.kind !== 'get' ? 'unknown' : 'none'
    const what = code === 'TIMEOUT' ? 'timed out' : 'was aborted'
    const message = `the request ${what} while waiting for a ${this.isSent ? 'response' : 'connection'}`
    this.reject(new FlotillaError({ code, message, outcome, retryable: outcome === 'none' }))
  }

  #settle(): void {
    this.#isSettled = true
    this.#timer.cancel()
    this.#unsubscribe()
  }
}

/**
 * A shard accepts or rejects its part of a batch as a whole, so only similar operations share one. For example, a full
 * disk rejects puts but not deletes, and TTLs need a newer cluster format.
 */
function groupOf(operation: Coalescable): string {
  if (operation.kind === 'put' && operation.keepTtl === true) return 'put-keeping-ttl'
  return 'ttlSeconds' in operation && operation.ttlSeconds !== undefined ? `${operation.kind}-with-ttl` : operation.kind
}

function takeBatch(queue: Set<Pending>, valueBytes: number): Pending[] {
  const batch: Pending[] = []
  let bytes = 0
  for (const pending of queue) {
    const { operation } = pending
    bytes += operation.key.length + (operation.kind === 'put' ? operation.value.length : 0)
    if (operation.kind === 'get') bytes += valueBytes
    if (batch.length === OPERATIONS_MAX || (batch.length > 0 && bytes > BYTES_MAX)) break
    queue.delete(pending)
    batch.push(pending)
  }
  return batch
}
