/** Ends what one part of a transaction holds, in all shards that have its keys by now. Called by the committer of a transaction, and by routers and stores that end those of others. */
import type { Key } from '../../../shard-map/index.ts'
import { assert } from '../../base/index.ts'
import { encodeKvCommand, type KvPartName, type KvResult } from '../../machine/index.ts'
import { FlotillaError, type KeySpan } from '../../protocol/index.ts'
import { route } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'

/** Nobody waits for it as long as that; the next request that meets the locks then sees to it. */
const TIMEOUT_MS = 5_000

export type Finished = KvResult & { readonly kind: 'finished' }

const NOT_HEARD: Finished = { kind: 'finished', isHeld: false, written: [] }

/** What each of the shards has answered. `isDeferrable`: nobody waits for it, so their leaders may propose it with their next write. */
export async function finishPart(
  context: RoutingContext,
  { start, end }: KeySpan,
  { id, part, number, isCommitted }: KvPartName & { readonly isCommitted: boolean },
  isDeferrable?: true,
): Promise<readonly Finished[]> {
  const finished: Finished[] = []
  let from: Key | undefined = start
  while (from !== undefined && (end === undefined || from < end)) {
    const key: Key = from
    const target = {
      shard: () => context.view.locate(key),
      request: ({ id: shard, epoch: { range: rangeEpoch } }: { id: number; epoch: { range: number } }) =>
        ({
          kind: 'write',
          shard,
          rangeEpoch,
          command: encodeKvCommand({ kind: 'finish', rangeEpoch, id, part, number, isCommitted }),
          isDeferrable,
        }) as const,
      // What is not held any more cannot be finished twice.
      isRead: true,
      anyReplica: false,
    }
    try {
      const { reply, shard } = await route(context, target, { timeoutMs: TIMEOUT_MS })
      assert(reply.kind === 'write' && reply.result.kind === 'finished', 'a part was finished with another answer')
      finished.push(reply.result)
      from = shard.end
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error
      return [...finished, NOT_HEARD]
    }
  }
  return finished
}
