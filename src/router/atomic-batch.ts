/** Atomic batches. A batch within one shard is a single command; one that spans shards runs as a transaction. */
import type { Shard } from '../../shard-map/index.ts'
import { extended, present } from '../base/index.ts'
import type { KvOperation, KvOperationResult } from '../machine/index.ts'
import { FlotillaError } from '../protocol/index.ts'
import { unlessCrossShard } from './commit.ts'
import type { IdempotentRetry } from './idempotent-retry.ts'
import { deadlineOf, until } from './route.ts'
import type { RoutingContext } from './routing-context.ts'
import { contains } from './scatter.ts'
import { atomicResults, sendWholeWrite } from './single-shard-write.ts'
import { crossShardBatch } from './transactions/cross-shard-batch.ts'
import type { AdminRouter, BatchItemResponse, CallOptions, Router } from './types.ts'
import { asBatchItem, crossShard, writeRequest } from './write-shapes.ts'

export interface AtomicBatch {
  /** Must include at least one write. */
  readonly operations: readonly KvOperation[]
  readonly options: CallOptions
  readonly retry: IdempotentRetry | undefined
}

export async function sendAtomicBatch(
  context: RoutingContext,
  router: Pick<Router, 'getMany'> & { readonly admin: AdminRouter },
  { operations, options, retry }: AtomicBatch,
): Promise<BatchItemResponse[]> {
  const deadlineMs = deadlineOf(context, options)
  await context.refresher.whenKnown(options.timeoutMs)
  const shard = present(context.view.locate(present(operations[0], 'an operation').key), 'the shard of a key')
  if (operations.every(({ key }) => contains(shard, key))) {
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
    ? await withReads(router, operations, results, left)
    : results.map((result) => asBatchItem(result))
}

async function batchInOneShard(
  context: RoutingContext,
  router: Pick<Router, 'getMany'> & { readonly admin: AdminRouter },
  { operations, options, retry }: AtomicBatch,
): Promise<BatchItemResponse[]> {
  const firstWrite = operations.findIndex(({ kind }) => kind !== 'get')
  const crossShardError = (shard: Shard): FlotillaError | undefined => {
    const outside = operations.findIndex(({ key }) => !contains(shard, key))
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
  return await withReads(router, operations, results, until(context, options, response.deadlineMs))
}

/** Adds the gets to a deduplicated result. Their values are not stored, so they are read again. */
async function withReads(
  router: Pick<Router, 'getMany'>,
  operations: readonly KvOperation[],
  results: readonly KvOperationResult[],
  options: CallOptions,
): Promise<BatchItemResponse[]> {
  const keys = operations.filter(({ kind }) => kind === 'get').map(({ key }) => key)
  const found =
    keys.length === 0
      ? []
      : await router.getMany(keys, extended(options, { consistency: 'linearizable' })).catch((error: unknown) => {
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
