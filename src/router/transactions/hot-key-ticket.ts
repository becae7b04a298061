/**
 * The router side of the hot-key wait queue (`src/store/contention/hot-key-queue.ts`). Before preparing a write to a
 * contended key, a cross-shard transaction waits for its turn at the key's leader. Usually it learns that its read is
 * stale, at the cost of one message and no log entry. The queue is advisory: after a timeout, the
 * transaction proceeds.
 */
import { extended, sortBy } from '../../base/index.ts'
import type { KvCheck, KvTransaction } from '../../machine/index.ts'
import { FlotillaError } from '../../protocol/index.ts'
import { route, until } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import type { CallOptions } from '../types.ts'
import type { AttemptResult } from './attempt.ts'
import type { Partition } from './partition.ts'

/** Slightly above the longest wait in the leader's queue. */
const WAIT_TIMEOUT_MS = 400
const NAMES = 2 ** 32
/** The fraction of the commit's duration that approximates one network round trip. */
const HEAD_START_SHARE = 1 / 4
/** The leader reserves the turn for the next transaction for this long (`RETURN_MS`). */
const HEAD_START_MS_MAX = 10

export class HotKeyTicket {
  readonly #context: RoutingContext
  #name: number | undefined
  /** The key for which a turn was requested, and possibly granted. */
  #held: KvCheck | undefined
  #respondedMs = 0

  constructor(context: RoutingContext) {
    this.#context = context
  }

  /** Whether the transaction writes a contended key. */
  get isContested(): boolean {
    return this.#held !== undefined
  }

  /**
   * Whether it writes contended keys only in the primary shard, so that the next transaction need not wait for
   * `finish`.
   */
  endsWithDecision(partitions: readonly Partition[]): boolean {
    if (!this.isContested) return false
    const { contended, clock } = this.#context
    const nowMs = clock.nowMs()
    return partitions.every(
      ({ operations, transaction }) =>
        operations[0] === 0 || !transaction.checks.some(({ key }) => contended.has(key, nowMs)),
    )
  }

  /** After a commit, waits until the next transaction in the queue has had time to claim the key. */
  giveHeadStart(deadlineMs: number): Promise<void> {
    const { clock, backoffs } = this.#context
    const nowMs = clock.nowMs()
    const waitMs = Math.min((nowMs - this.#respondedMs) * HEAD_START_SHARE, HEAD_START_MS_MAX, deadlineMs - nowMs)
    return new Promise((resolve) => backoffs.wait(Math.max(0, waitMs), () => resolve()))
  }

  /** Waits for a turn. Returns a conflict if the key changed meanwhile, or undefined if the transaction may proceed. */
  async waitForTurn(
    { checks, operations }: KvTransaction,
    options: CallOptions,
    deadlineMs: number,
  ): Promise<AttemptResult | undefined> {
    const nowMs = this.#context.clock.nowMs()
    const { contended } = this.#context
    const wanted = checks.filter(
      ({ key, revision }) =>
        revision > 0 && contended.has(key, nowMs) && operations.some((operation) => operation.key === key),
    )
    // Queue for the lowest key, so that transactions with several contended keys use the same queue.
    const [first] = sortBy(wanted, ({ key }) => key)
    if (first === undefined) return undefined
    this.#held = first
    try {
      const left = until(this.#context, options, deadlineMs)
      const timeoutMs = Math.min(WAIT_TIMEOUT_MS, left.timeoutMs ?? WAIT_TIMEOUT_MS)
      const { reply, shard } = await this.#read(first, extended(left, { timeoutMs }), deadlineMs - nowMs)
      if (reply.kind !== 'get' || reply.values[0]?.revision === first.revision) return undefined
      return { kind: 'refused', result: { kind: 'conflict', index: checks.indexOf(first) }, shard }
    } catch (error) {
      if (error instanceof FlotillaError) return undefined
      throw error
    } finally {
      this.#respondedMs = this.#context.clock.nowMs()
    }
  }

  /** Gives up the turn after the transaction failed for another reason. */
  release(): void {
    if (this.#held === undefined) return
    const { key } = this.#held
    this.#held = undefined
    this.#read({ key, revision: 0 }, { timeoutMs: WAIT_TIMEOUT_MS }).catch((error: unknown) => {
      if (!(error instanceof FlotillaError)) throw error
    })
  }

  #read({ key, revision }: KvCheck, options: CallOptions, leftMs = 0): ReturnType<typeof route<'get'>> {
    this.#name ??= this.#context.random.below(NAMES)
    const precedence = { name: this.#name, revision, remainingMs: Math.max(0, Math.floor(leftMs)) }
    const target = {
      shard: () => this.#context.cache.locate(key),
      request: (shard: { readonly id: number; readonly epoch: { readonly range: number } }) => ({
        kind: 'get' as const,
        shard: shard.id,
        rangeEpoch: shard.epoch.range,
        consistency: 'linearizable' as const,
        keys: [key],
        precedence,
      }),
      isRead: true,
      anyReplica: false,
    }
    return route(this.#context, target, options)
  }
}
