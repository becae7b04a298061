/** Commits a cross-shard transaction, retrying two-phase commit with backoff after lock conflicts. */
import type { Shard } from '../../../shard-map/index.ts'
import { exponentialBackoffMs, LIMITS, present } from '../../base/index.ts'
import {
  type InstanceReceipts,
  type KvOperationResult,
  receiptConflictOf,
  transactionExcess,
} from '../../machine/index.ts'
import { errorValue, FlotillaError } from '../../protocol/index.ts'
import { deadlineOf, route, unlessLate, until } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import type { CommitRequest, StoreRouter, WriteCallOptions } from '../types.ts'
import { rejectionOf, transactionTooLarge } from '../write-shapes.ts'
import { Attempt, type AttemptResult, type Shared } from './attempt.ts'
import { HotKeyTicket } from './hot-key-ticket.ts'
import { type Partition, partitionTransaction } from './partition.ts'

const ATTEMPTS_MAX = 10
/** After this many attempts, shards are locked in key order to prevent livelock. */
const ORDERED_FROM = 2
/** Once this many shards have rejected its prepares, a transaction no longer yields to their waiting requests. */
const OVERDUE_SHARDS = 2
/** The initial bound of the jittered exponential backoff. Locks are typically held for about ten milliseconds. */
const PAUSE_MS = 10
const PAUSE_MS_MAX = 320
/** One rejection is enough to learn cluster time, unless the router's clock jumps. */
const MISTIMED_MAX = 3
/** The share of the remaining time for which an attempt waits for a barrier. */
const BARRIER_WAIT_SHARE = 1 / 2

export interface CrossShardCommit extends Shared {
  /** Whether to wait for `finish`, which assigns the revisions in the other shards. */
  readonly wantsRevisions: boolean
  /** Looks up the results of an earlier request with the same idempotency key. */
  readonly findStoredResults: () => Promise<readonly KvOperationResult[] | undefined>
}

type Refusal = (AttemptResult & { readonly kind: 'refused' })['result']

export interface CrossShardResult {
  /** Results of the transaction's writes or, with `isDeduplicated`, the stored results of the whole request. */
  readonly results: readonly KvOperationResult[]
  readonly isDeduplicated: boolean
}

export async function commitCrossShard(context: RoutingContext, commit: CrossShardCommit): Promise<CrossShardResult> {
  let partitions = partitionTransaction(commit.transaction, context.cache)
  const excess = excessOf(partitions)
  if (excess !== undefined) throw new FlotillaError(errorValue('BATCH_TOO_LARGE', excess))
  const ticket = new HotKeyTicket(context)
  let mistimed = 0
  let barred = 0
  let barringShards: Set<number> | undefined
  for (let attempts = 1; ; attempts++) {
    if (attempts + barred > 1) partitions = partitionTransaction(commit.transaction, context.cache)
    const outdated = await ticket.waitForTurn(commit.transaction, commit.options, commit.deadlineMs)
    const isOrdered = attempts > ORDERED_FROM
    const isOverdue: boolean = (barringShards?.size ?? 0) >= OVERDUE_SHARDS
    // An ordered attempt also locks the primary's keys, and only `finish` releases them.
    const defersFinish = !commit.wantsRevisions && !isOrdered && ticket.endsWithDecision(partitions)
    const result = outdated ?? (await new Attempt(context, commit, partitions, defersFinish).run(isOrdered, isOverdue))
    markContended(context, commit, result)
    if (result.kind === 'refused' && outdated === undefined) ticket.release()
    switch (result.kind) {
      case 'committed': {
        // Delay the winner of a hot key, or it would always return ahead of the waiting transactions.
        if (defersFinish) await ticket.giveHeadStart(commit.deadlineMs)
        const waits = commit.wantsRevisions || (ticket.isContested && !defersFinish)
        return { results: waits ? await withRevisions(context, commit, result) : result.results, isDeduplicated: false }
      }
      case 'remembered':
        return { results: result.results, isDeduplicated: true }
      case 'refused': {
        // The conflicting write may be an earlier request with the same idempotency key.
        const results = await commit.findStoredResults()
        if (results !== undefined) return { results, isDeduplicated: true }
        throw rejectionOf(inRequest(result.result, commit), result.shard)
      }
      case 'barred':
        barringShards ??= new Set()
        barringShards.add(result.shard.id)
        // A barrier is no conflict, so it neither lengthens the backoff nor makes the next attempt lock in order.
        if (await awaitBarrier(context, commit, result.shard, ++barred)) attempts--
        else return await giveUp(commit, ticket, attempts + barred - 1, result.reason)
        break
      default:
        if (result.isMistimed && mistimed++ < MISTIMED_MAX) attempts--
        else if (!(await pauseAfter(context, commit, attempts)))
          return await giveUp(commit, ticket, attempts + barred, result.reason)
    }
  }
}

async function giveUp(
  commit: CrossShardCommit,
  ticket: HotKeyTicket,
  attempts: number,
  reason: string,
): Promise<CrossShardResult> {
  ticket.release()
  // An earlier request with the same idempotency key may have committed before the keys were locked.
  const results = await commit.findStoredResults()
  if (results !== undefined) return { results, isDeduplicated: true }
  throw new FlotillaError(
    errorValue('TRANSACTION_CONFLICT', `nothing was written after ${attempts} attempts: ${reason}`),
  )
}

/**
 * Waits until the shard has lifted its barrier, so that the next attempt starts with the gap between two snapshots. The
 * attempt holds no locks meanwhile. Returns false if no attempt or time is left.
 */
async function awaitBarrier(
  context: RoutingContext,
  commit: CrossShardCommit,
  { start }: Shard,
  rejections: number,
): Promise<boolean> {
  const { clock, cache } = context
  const startedMs = clock.nowMs()
  const target = {
    shard: () => cache.locate(start),
    request: ({ id }: Shard) => ({ kind: 'await-barrier', shard: id }) as const,
    isRead: true,
    anyReplica: false,
  }
  const untilMs = startedMs + BARRIER_WAIT_SHARE * (commit.deadlineMs - startedMs)
  // A witness would take the wait for the confirmation of a read.
  const options = until(context, { ...commit.options, witness: undefined }, untilMs)
  const waiting = route(context, target, options).then(
    () => true,
    (error: unknown) => {
      // The next attempt reports the failure.
      if (error instanceof FlotillaError) return false
      throw error
    },
  )
  // A local call has no timer of its own.
  const hasWaited = await unlessLate(context, waiting, untilMs)
  if (hasWaited === true && rejections === 1) return true
  // The lock table may be full instead, so repeated rejections back off.
  return await pauseAfter(context, commit, rejections, clock.nowMs() - startedMs)
}

/** Marks the key that caused a conflict as contended. */
function markContended(
  { contended, clock }: RoutingContext,
  { transaction }: CrossShardCommit,
  result: AttemptResult,
): void {
  let key = result.kind === 'again' ? result.key : undefined
  if (result.kind === 'refused' && result.result.kind === 'conflict') key = transaction.checks[result.result.index]?.key
  if (key !== undefined) contended.mark(key, clock.nowMs())
}

/** Translates the index of a failed write to its position in the caller's request. */
function inRequest(result: Refusal, { positions }: CrossShardCommit): Refusal {
  return result.kind === 'aborted' ? { ...result, index: positions.indexOf(result.index) } : result
}

async function withRevisions(
  context: RoutingContext,
  { transaction, deadlineMs }: CrossShardCommit,
  { results, written }: AttemptResult & { readonly kind: 'committed' },
): Promise<readonly KvOperationResult[]> {
  // The transaction has committed, so return at the deadline even without the revisions.
  const finished = (await unlessLate(context, written, deadlineMs)) ?? []
  const revisions = new Map(finished.map(({ key, revision }) => [key, revision]))
  // Several writes to a key form one intent, so only the last has a revision.
  const lastOf = new Map(transaction.operations.map(({ key }, position) => [key, position]))
  return results.map((result, position) => {
    if (result.kind === 'get' || result.kind === 'condition-failed' || result.revision > 0) return result
    const { key } = present(transaction.operations[position], 'an operation')
    return lastOf.get(key) === position ? { ...result, revision: revisions.get(key) ?? 0 } : result
  })
}

/** Backs off before the next attempt. Returns false if no attempt or time is left. */
async function pauseAfter(
  { clock, random, backoffs }: RoutingContext,
  { deadlineMs, options }: CrossShardCommit,
  attempts: number,
  waitedMs = 0,
): Promise<boolean> {
  const bound = exponentialBackoffMs(attempts, PAUSE_MS, PAUSE_MS_MAX)
  const pauseMs = 1 + Math.max(0, random.below(bound) - waitedMs)
  if (attempts >= ATTEMPTS_MAX || options.signal?.aborted === true || clock.nowMs() + pauseMs >= deadlineMs)
    return false
  return await backoffs.pause(pauseMs)
}

/** Describes the cross-shard limit that the transaction exceeds, if any. */
function excessOf(partitions: readonly Partition[]): string | undefined {
  if (partitions.length > LIMITS.transactionShardsMax)
    return `a transaction over ${partitions.length} shards; the limit is ${LIMITS.transactionShardsMax}`
  return undefined
}

/**
 * Commits a group of application commands together with its receipts. It always uses `decide`, even within one shard.
 *
 * See `StoreRouter.commitReceipts`.
 */
export async function commitReceipts(
  context: RoutingContext,
  transaction: CommitRequest,
  receipts: InstanceReceipts,
  options: WriteCallOptions,
): ReturnType<StoreRouter['commitReceipts']> {
  const excess = transactionExcess(transaction)
  if (excess !== undefined) throw transactionTooLarge(excess)
  const { results, isDeduplicated } = await commitCrossShard(context, {
    transaction,
    receipts,
    options,
    deadlineMs: deadlineOf(context, options),
    retry: undefined,
    wantsRevisions: options.revisions === true,
    positions: transaction.operations.map((_, position) => position),
    findStoredResults: async () => undefined,
  })
  return isDeduplicated ? { results: [], conflicts: results.map(receiptConflictOf) } : { results }
}
