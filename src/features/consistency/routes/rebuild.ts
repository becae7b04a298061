/** Routes that start and track the rebuild of a diverged replica. They go to the shard's stores. */

import { z } from 'zod'
import type { RebuildDocument } from '../../../gateway/documents/index.ts'
import {
  absent,
  dryRunParameter,
  type Exchange,
  json,
  operating,
  type RouteDefinition,
  rebuild,
  shardId,
  shardParameter,
  validatedBody,
} from '../../../gateway/index.ts'
import type { RebuildProgress } from '../../../protocol/index.ts'
import type { ConsistencyAdmin } from '../router.ts'

const PATH = '/admin/shards/{shard}/rebuild'

const rebuildRequest = z.strictObject({
  keep: z.string().describe('The store whose replica is kept'),
  store: z
    .string()
    .optional()
    .describe('The store whose replica is overwritten. Without it, `keep` only becomes the leader.'),
  epoch: z
    .strictObject({ membership: z.int(), range: z.int() })
    .optional()
    .describe('Reject the request unless the shard has this epoch, and `keep` has led since an earlier request'),
})

export function rebuildRoutes(router: { readonly admin: ConsistencyAdmin }): RouteDefinition[] {
  return [
    operating({
      method: 'POST',
      path: PATH,
      handler: (exchange) => start(exchange, router),
      operationId: 'rebuildReplica',
      summary: "Make a replica the leader, and overwrite another replica's data with its own",
      parameters: [shardParameter, dryRunParameter],
      body: {
        description: 'The overwritten records are not saved. `flotilla check consistency --repair` saves them first.',
        content: [{ type: 'application/json', schema: rebuildRequest }],
      },
      responses: [
        json(rebuild, 'The rebuild has started, or was already running', 202),
        json(rebuild, 'No store to rebuild was given, or this was a dry run'),
        absent('shard'),
        { status: 409, description: 'The shard is being rebuilt from another store' },
        { status: 412, description: 'The epoch or the leader has changed' },
      ],
    }),
    operating({
      path: PATH,
      handler: (exchange) => show(exchange, router.admin),
      operationId: 'showRebuild',
      summary: 'Get the latest rebuild from a replica',
      parameters: [shardParameter, { in: 'query', name: 'keep', description: 'The kept store', required: true }],
      responses: [json(rebuild, 'The rebuild'), absent('shard')],
    }),
  ]
}

async function start(exchange: Exchange, router: { readonly admin: ConsistencyAdmin }): Promise<void> {
  exchange.grant?.requireRange('', undefined)
  const shard = shardId(exchange)
  const { keep, store: target, epoch } = await validatedBody(exchange, rebuildRequest)
  const dryRun = exchange.query.boolean('dry_run')
  const order = { shard, keep, target, epoch, dryRun }
  const progress = await router.admin.rebuild(order, exchange.callOptions({}))
  exchange.sendJson(dryRun || target === undefined ? 200 : 202, documentOf(shard, keep, progress))
}

async function show(exchange: Exchange, admin: ConsistencyAdmin): Promise<void> {
  const shard = shardId(exchange)
  const keep = exchange.query.text('keep') ?? ''
  const progress = await admin.rebuildProgress(shard, keep, { timeoutMs: exchange.remainingMs })
  exchange.sendJson(200, documentOf(shard, keep, progress))
}

function documentOf(shard: number, keep: string, progress: RebuildProgress | undefined): RebuildDocument {
  const { target = null, state = 'idle', reason = null } = progress ?? {}
  return { shard, keep, store: target, state, reason }
}
