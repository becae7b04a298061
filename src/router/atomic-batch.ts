/** Atomic batches. A batch within one shard is a single command; one that spans shards runs as a transaction. */
import type { Shard } from '../../shard-map/index.ts'
import { present, rangeContains } from '../base/index.ts'
import type { KvOperation, KvOperationResult, KvWrite } from '../machine/index.ts'
import { FlotillaError } from '../protocol/index.ts'
import { unwrittenReads, withReads } from './batch-reads.ts'
import { unlessCrossShard } from './commit.ts'
import type { IdempotentRetry } from './idempotent-retry.ts'
import { deadlineOf, until } from './route.ts'
import type { RoutingContext } from './routing-context.ts'
import { atomicResults, sendWholeWrite } from './single-shard-write.ts'
import { type CrossShardResult, commitCrossShard } from './transactions/cross-shard-commit.ts'
import { storedResults } from './transactions/stored-results.ts'
import type { AdminRouter, BatchItemResponse, CallOptions, Router } from './types.ts'
import { asBatchItem, crossShard, writeRequest } from './write-shapes.ts'

/** The limit on retries after unconditional writes, which do not respect its turn, invalidate the reads. */
const READS_MAX = 10

export interface AtomicBatch {
  /** Must include at least one write. */
  readonly operations: readonly KvOperation[]
  readonly options: CallOptions
  readonly retry: IdempotentRetry | undefined
}

interface CrossShardBatch {
  readonly operations: readonly KvOperation[]
  readonly options: CallOptions
  readonly deadlineMs: number
  readonly retry: IdempotentRetry | undefined
}

/**
 * Runs an atomic batch that spans shards as a transaction. Its gets are read first and become the read set, so their
 * values are valid at the commit point.
 *
 * Returns the results of all operations. A revision outside the primary shard is 0 if a lock resolver finished it.
 */
async function crossShardBatch(
  context: RoutingContext,
  router: Pick<Router, 'getMany'>,
  { operations, options, deadlineMs, retry }: CrossShardBatch,
): Promise<CrossShardResult> {
  const writes = operations.flatMap((operation): KvWrite[] => (operation.kind === 'get' ? [] : [operation]))
  const primaryKey = present(writes[0], 'a write operation').key
  let written = 0
  const positions = operations.map(({ kind }) => (kind === 'get' ? undefined : written++))
  const keys = unwrittenReads(operations)
  const findStoredResults = async (): Promise<readonly KvOperationResult[] | undefined> =>
    retry && (await storedResults(context, primaryKey, retry, until(context, options, deadlineMs)))
  // A failed read must not hide that an earlier request with this idempotency key committed.
  const before = await findStoredResults()
  if (before !== undefined) return { results: before, isDeduplicated: true }
  const { clock, random } = context
  const [id, startedMs, firstMs] = [random.below(2 ** 32), clock.wallMs(), clock.nowMs()]
  for (let reads = 1; ; reads++) {
    const readMs = clock.nowMs()
    const left = until(context, options, deadlineMs)
    const found = keys.length === 0 ? [] : await router.getMany(keys, { ...left, consistency: 'linearizable' })
    const checks = keys.map((key, i) => ({ key, revision: found[i]?.revision ?? 0 }))
    const runMs = reads < READS_MAX ? 1 + clock.nowMs() - readMs : 0
    const turn = { id, startedMs, ageMs: clock.nowMs() - firstMs, runMs }
    try {
      const response = await commitCrossShard(context, {
        transaction: { checks, ranges: [], operations: writes },
        options: { ...options, turn },
        deadlineMs,
        retry,
        wantsRevisions: true,
        positions,
        findStoredResults,
      })
      if (response.isDeduplicated) return response
      const known = new Map(keys.map((key, i) => [key, found[i]]))
      return { results: withReads(operations, response.results, known), isDeduplicated: false }
    } catch (error) {
      // Only an invalidated read has an index; lock conflicts do not.
      const isOutdated =
        error instanceof FlotillaError && error.code === 'TRANSACTION_CONFLICT' && error.index !== undefined
      if (!isOutdated || reads >= READS_MAX || clock.nowMs() >= deadlineMs) throw error
    }
  }
}

export async function sendAtomicBatch(
  context: RoutingContext,
  router: Pick<Router, 'getMany'> & { readonly admin: AdminRouter },
  { operations, options, retry }: AtomicBatch,
): Promise<BatchItemResponse[]> {
  const deadlineMs = deadlineOf(context, options)
  await context.refresher.whenKnown(options.timeoutMs)
  const shard = present(context.cache.locate(present(operations[0], 'an operation').key), 'the shard of a key')
  if (operations.every(({ key }) => rangeContains(shard, key))) {
    // Fetching the map may have used part of the timeout.
    const left = until(context, options, deadlineMs)
    const response = await unlessCrossShard(batchInOneShard(context, router, { operations, options: left, retry }))
    if (response !== undefined) return response
  }
  const left = until(context, options, deadlineMs)
  const { results, isDeduplicated } = await crossShardBatch(context, router, {
    operations,
    options,
    deadlineMs,
    retry,
  })
  return isDeduplicated
    ? await rereadGets(router, operations, results, left)
    : results.map((result) => asBatchItem(result))
}

async function batchInOneShard(
  context: RoutingContext,
  router: Pick<Router, 'getMany'> & { readonly admin: AdminRouter },
  { operations, options, retry }: AtomicBatch,
): Promise<BatchItemResponse[]> {
  const firstWrite = operations.findIndex(({ kind }) => kind !== 'get')
  const crossShardError = (shard: Shard): FlotillaError | undefined => {
    const outside = operations.findIndex(({ key }) => !rangeContains(shard, key))
    return outside < 0 ? undefined : crossShard(outside === 0 ? firstWrite : outside)
  }
  const response = await sendWholeWrite(context, router.admin, {
    primaryKey: present(operations[firstWrite], 'a write operation').key,
    crossShardError,
    request: (shard, once) => writeRequest(shard, operations, true, once),
    options,
    retry,
  })
  const results = atomicResults(response, retry)
  if (!response.isDeduplicated) return results.map((result) => asBatchItem(result))
  return await rereadGets(router, operations, results, until(context, options, response.deadlineMs))
}

/** Adds the gets to a deduplicated result. Their values are not stored, so they are read again. */
async function rereadGets(
  router: Pick<Router, 'getMany'>,
  operations: readonly KvOperation[],
  results: readonly KvOperationResult[],
  options: CallOptions,
): Promise<BatchItemResponse[]> {
  const keys = operations.filter(({ kind }) => kind === 'get').map(({ key }) => key)
  const found =
    keys.length === 0
      ? []
      : await router.getMany(keys, { ...options, consistency: 'linearizable' }).catch((error: unknown) => {
          if (!(error instanceof FlotillaError)) throw error
          const message = `${error.message}; the batch was applied, but its reads failed`
          throw new FlotillaError({ ...error, message, outcome: 'applied', retryable: false })
        })
  const reads = found.values()
  return results.map((result) => {
    const read = result.kind === 'get' ? reads.next().value : undefined
    return asBatchItem(read === undefined ? result : { kind: 'get', found: true, ...read })
  })
}
