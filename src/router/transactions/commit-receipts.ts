/**
 * Commits a group of application commands together with its receipts. It always uses `decide`, even within one shard.
 */
import { receiptConflictOf, transactionExcess } from '../../machine/index.ts'
import { deadlineOf } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import type { CommitRequest, Receipts, StoreRouter, WriteCallOptions } from '../types.ts'
import { transactionTooLarge } from '../write-shapes.ts'
import { commitCrossShard } from './cross-shard-commit.ts'

/** See `StoreRouter.commitReceipts`. */
export async function commitReceipts(
  context: RoutingContext,
  transaction: CommitRequest,
  receipts: Receipts,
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
