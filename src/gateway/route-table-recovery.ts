/** Routes for recovery from permanent quorum loss. They work without a shard map or placement driver. */
import * as schemas from './documents/schemas.ts'
import type { RouteDefinition } from './route-definition.ts'
import { dryRunParameter, json, operating } from './route-table-cluster.ts'
import { recover, showRecovery } from './routes/recovery.ts'

export function recoveryRoutes(): RouteDefinition[] {
  return [
    operating({
      path: '/admin/recovery',
      handler: showRecovery,
      operationId: 'showRecovery',
      summary: 'List shards that have lost their majority, and their surviving replicas',
      parameters: [{ in: 'query', name: 'lost', description: 'Permanently lost stores, separated by commas' }],
      responses: [json(schemas.recovery, 'The state reported by all reachable stores')],
    }),
    operating({
      method: 'POST',
      path: '/admin/recovery',
      handler: recover,
      operationId: 'recover',
      summary: 'Recover shards that have permanently lost their majority; repeat until `ok`',
      parameters: [dryRunParameter],
      body: {
        description: 'The lost stores',
        content: [{ type: 'application/json', schema: schemas.recoveryRequest }],
      },
      responses: [
        json(schemas.recovery, 'The current recovery state'),
        { status: 409, description: 'A store is unreachable but was not declared lost' },
      ],
    }),
  ]
}
