/**
 * Runs an atomic batch that spans shards as a transaction. Its gets are read first and become the read set, so their
 * values are valid at the commit point.
 */
import { extended, present } from '../../base/index.ts'
import type { KvOperation, KvOperationResult, KvWrite } from '../../machine/index.ts'
import { FlotillaError } from '../../protocol/index.ts'
import { unwrittenReads, withReads } from '../batch-reads.ts'
import type { IdempotentRetry } from '../idempotent-retry.ts'
import { until } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import type { CallOptions, Router } from '../types.ts'
import { type CrossShardResult, commitCrossShard } from './cross-shard-commit.ts'
import { storedResults } from './stored-results.ts'

export interface CrossShardBatch {
  readonly operations: readonly KvOperation[]
  readonly options: CallOptions
  readonly deadlineMs: number
  readonly retry: IdempotentRetry | undefined
}

/** The limit on retries after concurrent writes invalidate the reads. */
const READS_MAX = 10

/** Returns the results of all operations. A revision outside the primary shard is 0 if a lock resolver finished it. */
export async function crossShardBatch(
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
  for (let reads = 1; ; reads++) {
    const left = until(context, options, deadlineMs)
    const found = keys.length === 0 ? [] : await router.getMany(keys, extended(left, { consistency: 'linearizable' }))
    const checks = keys.map((key, i) => ({ key, revision: found[i]?.revision ?? 0 }))
    try {
      const response = await commitCrossShard(context, {
        transaction: { checks, ranges: [], operations: writes },
        options,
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
      if (!isOutdated || reads >= READS_MAX || context.clock.nowMs() >= deadlineMs) throw error
    }
  }
}
