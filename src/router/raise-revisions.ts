import type { Key } from '../../shard-map/index.ts'
import { encodeKvCommand } from '../machine/index.ts'
import type { KeySpan } from '../protocol/index.ts'
import { deadlineOf, route, until } from './route.ts'
import type { RoutingContext } from './routing-context.ts'
import type { CallOptions } from './types.ts'

/**
 * Raises the revision counter of every shard in `span` to at least `revision`. It walks the key space, so concurrent
 * splits are safe: a child either inherits the raised counter or is visited later.
 */
export async function raiseRevisions(
  context: RoutingContext,
  revision: number,
  options: CallOptions,
  span: KeySpan = { start: '', end: undefined },
): Promise<void> {
  const deadlineMs = deadlineOf(context, options)
  await context.refresher.whenKnown(options.timeoutMs)
  for (let from: Key | undefined = span.start; from !== undefined && (span.end === undefined || from < span.end);) {
    const start: Key = from
    const { shard } = await route(
      context,
      {
        shard: () => context.cache.locate(start),
        request: ({ id, epoch }) => {
          const command = encodeKvCommand({ kind: 'raise-revision', rangeEpoch: epoch.range, revision })
          return { kind: 'write', shard: id, rangeEpoch: epoch.range, command }
        },
        // The command is idempotent, so it can be retried like a read.
        isRead: true,
        anyReplica: false,
      },
      until(context, options, deadlineMs),
    )
    from = shard.end
  }
}
