/**
 * The router's side of turns (`src/store/contention/reservations.ts`). A commit's commands carry its ticket. After a
 * rejection, it asks the leaders of all its shards for a turn, in parallel and without holding locks. Turns are
 * advisory: if one does not come in time, the commit proceeds.
 */
import type { Shard } from '../../../shard-map/index.ts'
import { encodeKvCommand, type KvWrite } from '../../machine/index.ts'
import { FlotillaError, type ReplyTo, type RequestOf, type Ticket } from '../../protocol/index.ts'
import { deadlineOf, route, until } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import type { TxnRequest, TxnResponse, WriteCallOptions } from '../types.ts'
import { type Partition, partitionTransaction } from './partition.ts'

/** The time for an attempt on a local network. A failed attempt often ends too early to tell. */
const ATTEMPT_MS = 40

/** A read that was outdated when the turn came, by its position in the whole transaction. */
export interface InvalidatedRead {
  readonly index: number
  readonly shard: Shard
}

export class Turns {
  readonly #context: RoutingContext
  readonly #options: WriteCallOptions
  readonly #deadlineMs: number
  readonly #id: number
  readonly #startedMs: number
  readonly #startedWallMs: number
  /** The age that it has gained in one shard, and must have in all. */
  #gainedMs = 0
  /** The partitions in which a turn may be left. */
  #asked: readonly Partition[] = []

  constructor(context: RoutingContext, options: WriteCallOptions, deadlineMs: number) {
    const { id = context.random.below(2 ** 32), startedMs = context.clock.wallMs(), ageMs = 0 } = options.turn ?? {}
    this.#context = context
    this.#options = options
    this.#deadlineMs = deadlineMs
    this.#id = id
    this.#startedMs = context.clock.nowMs() - ageMs
    this.#startedWallMs = startedMs
  }

  /** Whether the caller will run its transaction again after a conflict, and wants a turn for that. */
  get isReturning(): boolean {
    return (this.#options.turn?.runMs ?? 0) > 0
  }

  /** `attemptMs` is the time that the next attempt needs before its last command arrives. */
  ticket(attemptMs = 0): Ticket {
    const nowMs = this.#context.clock.nowMs()
    return {
      id: this.#id,
      isReturning: this.isReturning,
      startedMs: Math.max(0, Math.round(this.#startedWallMs - this.#gainedMs)),
      ageMs: Math.round(nowMs - this.#startedMs + this.#gainedMs),
      remainingMs: Math.max(0, Math.round(this.#deadlineMs - nowMs)),
      workMs: Math.round((this.#options.turn?.runMs ?? 0) + attemptMs),
    }
  }

  /**
   * Waits for a turn in each partition, for at most half of the remaining time. `primary` takes no locks, and
   * `lastAttemptMs` is the duration of the attempt that failed.
   */
  async take(
    partitions: readonly Partition[],
    primary: Partition | undefined,
    lastAttemptMs: number,
  ): Promise<InvalidatedRead | undefined> {
    this.#asked = partitions
    const untilMs = (this.#context.clock.nowMs() + this.#deadlineMs) / 2
    const turns = partitions.map(async (partition) => {
      const fields = (shard: Shard) => ({
        ticket: this.ticket(ATTEMPT_MS + 2 * lastAttemptMs),
        command: keysOf(partition, shard),
        takesLocks: partition !== primary,
      })
      const response = await this.#send(partition, fields, untilMs)
      if (response?.reply.kind !== 'turn') return undefined
      const { gainedMs, invalidated } = response.reply
      this.#gainedMs += gainedMs
      return invalidated === undefined
        ? undefined
        : { index: partition.checks[invalidated] ?? 0, shard: response.shard }
    })
    return (await Promise.all(turns)).find((read) => read !== undefined)
  }

  /** Gives up the turns of a commit that has ended without using them. */
  release(partitions = this.#asked): void {
    for (const partition of partitions) void this.#send(partition, () => ({ ticket: this.ticket() }), this.#deadlineMs)
  }

  /** Resolves to undefined on failure, which the next attempt reports. */
  async #send(
    { span }: Partition,
    fields: (shard: Shard) => Omit<RequestOf<'await-barrier'>, 'kind' | 'shard'>,
    untilMs: number,
  ): Promise<{ readonly reply: ReplyTo<'await-barrier'>; readonly shard: Shard } | undefined> {
    const context = this.#context
    const target = {
      shard: () => context.cache.locate(span.start),
      request: (shard: Shard) => ({ kind: 'await-barrier', shard: shard.id, ...fields(shard) }) as const,
      isRead: true,
      anyReplica: false,
    }
    try {
      // A witness would take the wait for the confirmation of a read.
      return await route(context, target, until(context, { ...this.#options, witness: undefined }, untilMs))
    } catch (error) {
      if (error instanceof FlotillaError) return undefined
      throw error
    }
  }
}

/** Serves a request whose `turn` is over. */
export function giveUpTurns(context: RoutingContext, request: TxnRequest, options: WriteCallOptions): TxnResponse {
  const named = [...request.conditions, ...request.whenTrue]
  const checks = named.flatMap((each) => (each.kind === 'range' ? [] : [{ key: each.key, revision: 0 }]))
  const keys = { checks, ranges: named.filter((each) => each.kind === 'range'), operations: [] }
  // The caller's signal ends with its response.
  const turns = new Turns(context, { turn: options.turn }, deadlineOf(context, options))
  if (!context.cache.isEmpty) turns.release(partitionTransaction(keys, context.cache))
  return { succeeded: false, results: [] }
}

/** The partition's read and write sets, without values. */
function keysOf({ transaction: { checks, ranges, operations } }: Partition, shard: Shard): Uint8Array {
  return encodeKvCommand({
    kind: 'transaction',
    rangeEpoch: shard.epoch.range,
    checks,
    ranges: ranges.map(({ start, end }) => ({ start, end, found: [] })),
    operations: operations.map(({ key }): KvWrite => ({ kind: 'delete', key, condition: { kind: 'none' } })),
  })
}
