/**
 * Fits one shard request into the memory budget. The first attempt is optimistic, so small requests never wait. If a
 * reply does not fit here, it is dropped, and the read is repeated once its size has been reserved. If the store lacks
 * the memory, the retry waits for room in a window, so that thousands of large requests do not all repeat at once.
 */
import { isBulk, Reservation } from '../base/index.ts'
import { type ErrorValue, memoryExhausted, type Reply, storedBytesOf } from '../protocol/index.ts'
import type { RequestFailure } from '../transport/index.ts'
import type { RoutingContext } from './routing-context.ts'
import type { CallOptions } from './types.ts'

/** Whether a store rejected an attempt for lack of memory or to pace it, without effect. */
function isDeferral({ reason, outcome }: ErrorValue): boolean {
  return (reason === 'memory' || reason === 'paced') && outcome === 'none'
}

/** The error of a request whose deadline passes while it waits to be repeated after this reply. */
export function overloadOf(reply: Reply | RequestFailure): ErrorValue {
  const isPaced = typeof reply !== 'string' && reply.kind === 'error' && reply.error.reason === 'paced'
  return isPaced ? { ...reply.error, code: 'OVERLOADED' } : memoryExhausted()
}

/** Reserves the reply of a first attempt. If this returns false, the request needs a `Backpressure`. */
export function tryReserveReply(reply: Reply | RequestFailure, memory: Reservation | undefined): boolean {
  if (typeof reply === 'string') return true
  if (reply.kind === 'error') return !isDeferral(reply.error)
  if (memory === undefined) return true
  const bytes = storedBytesOf(reply)
  return bytes === 0 || memory.pool.tryGrow(memory, bytes)
}

/** Runs a read that gathers several replies for a caller without a reservation. The result is not accounted for. */
export function withReservation<Options extends CallOptions, Result>(
  { memory: pool }: RoutingContext,
  options: Options,
  read: (options: Options) => Promise<Result>,
): Promise<Result> {
  if (options.memory !== undefined) return read(options)
  const memory = new Reservation(pool)
  return read({ ...options, memory }).finally(() => pool.close(memory))
}

export class Backpressure {
  readonly #memory: Reservation | undefined
  readonly #window: Reservation
  readonly #deadlineMs: number
  /** Reserved for the next reply. */
  #reservedBytes = 0

  constructor(context: RoutingContext, memory: Reservation | undefined, deadlineMs: number) {
    this.#memory = memory
    this.#window = new Reservation(context.retryWindow, memory?.owner)
    if (memory?.tokenName !== undefined) context.retryWindow.assign(this.#window, memory.tokenName)
    this.#deadlineMs = deadlineMs
  }

  /** Returns the reply to act on, or a promise for whether the request may be sent again. */
  admit(reply: Reply | RequestFailure): Reply | RequestFailure | Promise<boolean> {
    const window = this.#window
    if (typeof reply !== 'string' && reply.kind === 'error' && isDeferral(reply.error))
      return window.pool.grow(window, (reply.error.bytes ?? 0) - window.bytes, this.#deadlineMs)
    window.pool.shrinkTo(window, 0)
    const memory = this.#memory
    if (typeof reply === 'string' || memory === undefined) return reply
    const bytes = storedBytesOf(reply) - this.#reservedBytes
    if (bytes <= 0 || memory.pool.tryGrow(memory, bytes)) return reply
    if (reply.kind !== 'write') {
      this.#reservedBytes += bytes
      return memory.pool.grow(memory, bytes, this.#deadlineMs)
    }
    // A write cannot be repeated, so the values of its gets exceed the limit for as long as that is safe.
    if (memory.pool.isExhausted && isBulk(bytes)) return { kind: 'error', error: memoryExhausted('unknown') }
    memory.pool.charge(memory, bytes)
    return reply
  }

  close(): void {
    this.#window.pool.close(this.#window)
  }
}
