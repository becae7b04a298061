/**
 * Commits a group of application commands together with its receipts. It always uses `decide`, even within one shard.
 */
import { type ReceiptConflict, receiptConflictOf, transactionExcess } from '../../machine/index.ts'
import { deadlineOf } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import type { CallOptions, CommitRequest, Receipts } from '../types.ts'
import { transactionTooLarge } from '../write-shapes.ts'
import { commitCrossShard } from './cross-shard-commit.ts'

/** See `StoreRouter.commitReceipts`. */
export async function commitReceipts(
  context: RoutingContext,
  transaction: CommitRequest,
  receipts: Receipts,
  options: CallOptions,
): Promise<(ReceiptConflict | undefined)[] | undefined> {
  const excess = transactionExcess(transaction)
  if (excess !== undefined) throw transactionTooLarge(excess)
  const { results, isDeduplicated } = await commitCrossShard(context, {
    transaction,
    receipts,
    options,
    deadlineMs: deadlineOf(context, options),
    retry: undefined,
    wantsRevisions: false,
    positions: transaction.operations.map((_, position) => position),
    findStoredResults: async () => undefined,
  })
  return isDeduplicated ? results.map(receiptConflictOf) : undefined
}
