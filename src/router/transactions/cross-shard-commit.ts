/**
 * Commits a cross-shard transaction. After an attempt has met a lock, a reservation or a barrier, it waits for its turn
 * in all of its shards (`turns.ts`), and tries again until its deadline.
 */
import { exponentialBackoffMs, LIMITS, present } from '../../base/index.ts'
import {
  type InstanceReceipts,
  type KvOperationResult,
  receiptConflictOf,
  transactionExcess,
} from '../../machine/index.ts'
import { errorValue, FlotillaError } from '../../protocol/index.ts'
import { deadlineOf, unlessLate } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import type { CommitRequest, StoreRouter, WriteCallOptions } from '../types.ts'
import { rejectionOf, transactionTooLarge } from '../write-shapes.ts'
import { Attempt, type AttemptResult, type Shared } from './attempt.ts'
import { type Partition, partitionTransaction } from './partition.ts'
import { Turns } from './turns.ts'

/** Turns do not help against a full lock table, so further failures back off. */
const IMMEDIATE_RETRIES = 2
/** The initial bound of the jittered exponential backoff. Locks are typically held for about ten milliseconds. */
const PAUSE_MS = 10
const PAUSE_MS_MAX = 320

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
  const { clock } = context
  const { deadlineMs, options } = commit
  const turns = new Turns(context, options, deadlineMs)
  const hasReads = commit.transaction.checks.length > 0 || commit.transaction.ranges.length > 0
  // Calls that will run again stay in their queue. If it is too long, hundreds would jump it at once, and none would commit.
  const overdueMs = turns.isReturning && hasReads ? deadlineMs : (clock.nowMs() + deadlineMs) / 2
  // Usually the turn shows that the read of a contended key is outdated, which saves the prepares.
  const contended = contendedPartitions(context, partitions)
  let awaited = contended.slice(0, 1)
  let attemptMs = 0
  for (let attempts = 1; ; attempts++) {
    const primary = commit.receipts === undefined ? partitions.find(({ operations }) => operations[0] === 0) : undefined
    const waitedFromMs = clock.nowMs()
    const outdated = awaited.length === 0 ? undefined : await turns.take(awaited, primary, attemptMs)
    const startedMs = clock.nowMs()
    // The next transaction on a hot key of the primary shard need not wait for `finish`.
    const defersFinish = !commit.wantsRevisions && contended.length === 1 && contended[0]?.operations[0] === 0
    const priority = { ticket: turns.ticket(), isOverdue: startedMs >= overdueMs || undefined }
    const result: AttemptResult =
      outdated === undefined
        ? await new Attempt(context, commit, partitions, priority, defersFinish).run()
        : { kind: 'refused', result: { kind: 'conflict', index: outdated.index }, shard: outdated.shard }
    attemptMs = clock.nowMs() - startedMs
    markContended(context, commit, result)
    if (result.kind === 'committed') {
      const results = commit.wantsRevisions ? await withRevisions(context, commit, result) : result.results
      return { results, isDeduplicated: false }
    }
    if (result.kind === 'again' && (await pauseAfter(context, commit, attempts, attemptMs, startedMs - waitedFromMs))) {
      partitions = partitionTransaction(commit.transaction, context.cache)
      awaited = result.isContended ? partitions : []
      continue
    }
    // The obstacle may be an earlier request with the same idempotency key.
    const results = result.kind === 'remembered' ? result.results : await commit.findStoredResults()
    const isConflict = results === undefined && result.kind === 'refused' && result.result.kind === 'conflict'
    // An earlier run of the caller may have taken turns in all partitions.
    if (!isConflict || !turns.isReturning) turns.release(options.turn?.ageMs ? partitions : undefined)
    // A turn on one contended key would leave the next run to lose on another.
    else if (outdated === undefined || awaited.length < contended.length)
      await turns.take(partitions, primary, attemptMs)
    if (results !== undefined || result.kind === 'remembered') return { results: results ?? [], isDeduplicated: true }
    if (result.kind === 'refused') throw rejectionOf(inRequest(result.result, commit), result.shard)
    const message = `nothing was written after ${attempts} attempts: ${result.reason}`
    throw new FlotillaError(errorValue('TRANSACTION_CONFLICT', message))
  }
}

/** The partitions that read and write a key on which this router has recently conflicted. */
function contendedPartitions({ contended, clock }: RoutingContext, partitions: readonly Partition[]): Partition[] {
  const nowMs = clock.nowMs()
  return partitions.filter(({ transaction: { checks, operations } }) =>
    checks.some(({ key }) => contended.has(key, nowMs) && operations.some((operation) => operation.key === key)),
  )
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

/**
 * Backs off before the next attempt, less the time that the last one waited for its turn. Returns false if no time is
 * left: an attempt that the deadline interrupts could have an unknown outcome.
 */
async function pauseAfter(
  { clock, random, backoffs }: RoutingContext,
  { deadlineMs, options }: CrossShardCommit,
  attempts: number,
  attemptMs: number,
  waitedMs: number,
): Promise<boolean> {
  const retries = attempts - IMMEDIATE_RETRIES
  const pauseMs = retries <= 0 ? 0 : random.below(exponentialBackoffMs(retries, PAUSE_MS, PAUSE_MS_MAX)) - waitedMs
  const neededMs = Math.max(0, pauseMs) + PAUSE_MS + 2 * attemptMs
  if (options.signal?.aborted === true || clock.nowMs() + neededMs >= deadlineMs) return false
  return pauseMs <= 0 || (await backoffs.pause(pauseMs))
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
