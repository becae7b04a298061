/** Sends lock and queue operations to their leaders, and withdraws the waits that their callers give up. */
import type { Key } from '../../../shard-map/index.ts'
import { Cancellation, LIMITS, onAbort, sleep } from '../../base/index.ts'
import {
  type Arguments,
  abandonOf,
  longPoll,
  type OperationName,
  type Results,
  type WaitingName,
} from '../../protocol/coordination/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { clientClosed } from '../arguments.ts'
import { throwIfAborted } from '../options.ts'
import type { RepeatableOptions, RequestOptions } from '../types.ts'
import { type CleanUpTimers, cleanUp } from './clean-up.ts'

export type SendOperation = (
  name: OperationName,
  target: Key,
  fields: object,
  options: RepeatableOptions,
) => Promise<object>

interface Grant<Name extends WaitingName> {
  readonly result: Results[Name]
  readonly leaseStartMs: number
}

/** A cancelled caller waits this long for its withdrawal, since it may end its process next. */
const ABANDON_MS = 2_000

export class LeaderOperations {
  readonly #send: SendOperation
  readonly #world: CleanUpTimers & { readonly name: string }
  readonly #nowMs: () => number
  readonly #waits = new Map<Cancellation, Promise<unknown>>()
  #requests = 0
  #isClosed = false

  constructor(send: SendOperation, world: CleanUpTimers & { readonly name: string }, nowMs: () => number) {
    this.#send = send
    this.#world = world
    this.#nowMs = nowMs
  }

  call<Name extends OperationName>(
    name: Name,
    target: Key,
    fields: Arguments[Name],
    options: RepeatableOptions,
  ): Promise<Results[Name]> {
    return this.#send(name, target, fields, options) as Promise<Results[Name]>
  }

  /** Like `call`, for an operation that may wait. If it rejects, any grant is undone. */
  async wait<Name extends WaitingName>(
    name: Name,
    target: Key,
    fields: Arguments[Name],
    options: RequestOptions,
  ): Promise<Grant<Name>> {
    const cancellation = new Cancellation()
    const unsubscribe = onAbort(options.signal, () => cancellation.abort())
    // Both backends need only the `CancelSignal` subset.
    const grant = this.#poll(name, target, fields, { ...options, signal: cancellation as unknown as AbortSignal })
    this.#waits.set(cancellation, grant)
    try {
      return await grant
    } catch (error) {
      if (this.#isClosed) throw clientClosed()
      throwIfAborted(options.signal)
      throw error
    } finally {
      unsubscribe()
      this.#waits.delete(cancellation)
    }
  }

  close(): Promise<unknown> | undefined {
    this.#isClosed = true
    for (const cancellation of this.#waits.keys()) cancellation.abort()
    return this.#waits.size === 0 ? undefined : Promise.allSettled(this.#waits.values())
  }

  async #poll<Name extends WaitingName>(
    name: Name,
    target: Key,
    fields: Arguments[Name],
    options: RequestOptions,
  ): Promise<Grant<Name>> {
    const request = `${this.#world.name}.${++this.#requests}`
    let isKnownToLeader = false
    try {
      const grant = await longPoll<Results[Name]>({
        waitMs: fields.wait ?? 0,
        timeoutMs: options.timeout ?? LIMITS.requestTimeoutMsDefault,
        nowMs: this.#nowMs,
        pause: (delayMs) => sleep(this.#world.awaited, delayMs),
        send: async (poll, timeout) => {
          const wasKnown = isKnownToLeader
          isKnownToLeader = true
          try {
            return await this.#send(name, target, { ...fields, ...poll, request }, { ...options, timeout })
          } catch (error) {
            if (error instanceof FlotillaError && error.outcome === 'none')
              isKnownToLeader = wasKnown && error.code !== 'PRECONDITION_FAILED'
            throw error
          }
        },
      })
      throwIfAborted(options.signal)
      return grant
    } catch (error) {
      const abandon = (timeout: number) => this.#send(abandonOf(name), target, { request }, { timeout })
      if (isKnownToLeader) await cleanUp(this.#world, fields.ttl, abandon, ABANDON_MS)
      throw error
    }
  }
}
