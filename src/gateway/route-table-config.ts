/**
 * The routes of the configuration.
 */
import * as schemas from './documents/schemas.ts'
import type { GatewayOptions } from './options.ts'
import type { RouteDefinition } from './route-definition.ts'
import { dryRunParameter, json, operating } from './route-table-cluster.ts'
import { patchConfig, showConfig, showConfigHistory } from './routes/config.ts'

export function configRoutes({ settings }: GatewayOptions): RouteDefinition[] {
  return [
    operating({
      path: '/admin/config',
      handler: showConfig(settings),
      operationId: 'showConfig',
      summary: "List this store's settings with their values, defaults and sources; secrets are redacted",
      responses: [json(schemas.settings, 'The settings by dotted name')],
    }),
    operating({
      method: 'PATCH',
      path: '/admin/config',
      handler: patchConfig(settings),
      operationId: 'patchConfig',
      summary: 'Change cluster settings at runtime; responds once every live store has applied them',
      parameters: [dryRunParameter],
      body: {
        description: 'A merge patch with the structure of the configuration file; null removes an override',
        content: [
          { type: 'application/json', schema: schemas.anyDocument },
          { type: 'application/merge-patch+json', schema: schemas.anyDocument },
        ],
      },
      responses: [json(schemas.settings, 'The current values of the patched settings')],
    }),
    operating({
      path: '/admin/config/history',
      handler: showConfigHistory(settings),
      operationId: 'showConfigHistory',
      summary: 'List changes to cluster settings, newest first',
      responses: [json(schemas.settingsHistory, 'Recent changes')],
    }),
  ]
}
