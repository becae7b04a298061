/**
 * Before a transaction over several shards prepares anything for a key that many want, it asks the key's leader whether it may go first (`src/store/contention/hot-key-queue.ts`). Usually it hears instead that the key was
 * written meanwhile, which costs one message and no entry in any log. Without an answer, or with one of an older release, it goes on.
 */
import { extended, sortBy } from '../../base/index.ts'
import type { KvCheck, KvTransaction } from '../../machine/index.ts'
import { FlotillaError } from '../../protocol/index.ts'
import { route, until } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import type { CallOptions } from '../types.ts'
import type { Ending } from './attempt.ts'
import type { Piece } from './cut.ts'

/** A bit longer than a leader has anybody wait. */
const PATIENCE_MS = 400
const NAMES = 2 ** 32
/** Of the time that a commit took. That is two rounds, so this is about as long as a message to another store and back. */
const HEAD_START_SHARE = 1 / 4
/** The leader reserves the turn for the next transaction for this long (`RETURN_MS`). */
const HEAD_START_MS_MAX = 10

export class Precedent {
  readonly #context: RoutingContext
  #name: number | undefined
  /** What it has asked for, and may have got. */
  #held: KvCheck | undefined
  #answeredMs = 0

  constructor(context: RoutingContext) {
    this.#context = context
  }

  /** Whether the transaction writes a key that many want. */
  get isContested(): boolean {
    return this.#held !== undefined
  }

  /** Whether it writes a key that many want, and all such keys lie in the shard that decides: then the next transaction need not wait until this one is finished. */
  endsWithDecision(pieces: readonly Piece[]): boolean {
    if (!this.isContested) return false
    const { contended, clock } = this.#context
    const nowMs = clock.nowMs()
    return pieces.every(
      ({ operations, transaction }) =>
        operations[0] === 0 || !transaction.checks.some(({ key }) => contended.has(key, nowMs)),
    )
  }

  /** The transaction is committed, and the leader has just told the next one. Resolves when that one is far enough ahead to be back for the key first. */
  giveHeadStart(deadlineMs: number): Promise<void> {
    const { clock } = this.#context
    const nowMs = clock.nowMs()
    const waitMs = Math.min((nowMs - this.#answeredMs) * HEAD_START_SHARE, HEAD_START_MS_MAX, deadlineMs - nowMs)
    return new Promise((resolve) => clock.after(Math.max(0, waitMs), resolve))
  }

  /** How the transaction ends because of a key that was written meanwhile; undefined where it may go on. */
  async ask(
    { checks, operations }: KvTransaction,
    options: CallOptions,
    deadlineMs: number,
  ): Promise<Ending | undefined> {
    const nowMs = this.#context.clock.nowMs()
    const { contended } = this.#context
    const wanted = checks.filter(
      ({ key, revision }) =>
        revision > 0 && contended.has(key, nowMs) && operations.some((operation) => operation.key === key),
    )
    // Whoever wants several of them begins with the same one.
    const [first] = sortBy(wanted, ({ key }) => key)
    if (first === undefined) return undefined
    this.#held = first
    try {
      const left = until(this.#context, options, deadlineMs)
      const timeoutMs = Math.min(PATIENCE_MS, left.timeoutMs ?? PATIENCE_MS)
      const { reply, shard } = await this.#read(first, extended(left, { timeoutMs }))
      if (reply.kind !== 'get' || reply.values[0]?.revision === first.revision) return undefined
      return { kind: 'refused', result: { kind: 'conflict', index: checks.indexOf(first) }, shard }
    } catch (error) {
      if (error instanceof FlotillaError) return undefined
      throw error
    } finally {
      this.#answeredMs = this.#context.clock.nowMs()
    }
  }

  /** The transaction has failed, and not by this key: the next one need not wait for it. */
  release(): void {
    if (this.#held === undefined) return
    const { key } = this.#held
    this.#held = undefined
    this.#read({ key, revision: 0 }, { timeoutMs: PATIENCE_MS }).catch((error: unknown) => {
      if (!(error instanceof FlotillaError)) throw error
    })
  }

  #read({ key, revision }: KvCheck, options: CallOptions): ReturnType<typeof route> {
    this.#name ??= this.#context.random.below(NAMES)
    const precedence = { name: this.#name, revision }
    const target = {
      shard: () => this.#context.view.locate(key),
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
