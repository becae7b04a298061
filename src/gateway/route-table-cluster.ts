/**
 * The routes that show the cluster; those that change it are in route-table-driver.
 */
import { z } from 'zod'
import { LIMITS } from '../base/index.ts'
import * as schemas from './documents/schemas.ts'
import type { GatewayOptions } from './options.ts'
import type { Method, ParameterDefinition, ResponseDefinition, RouteDefinition } from './route-definition.ts'
import { listShards, listStores, lookupShard, showShard, showStatus, showStore } from './routes/cluster.ts'

export const storeParameter: ParameterDefinition = {
  in: 'path',
  name: 'store',
  description: 'A store id',
  required: true,
}
export const shardParameter: ParameterDefinition = {
  in: 'path',
  name: 'shard',
  description: 'A shard id',
  required: true,
  schema: z.int(),
}
export const dryRunParameter: ParameterDefinition = {
  in: 'query',
  name: 'dry_run',
  description: 'Preview the change without applying it',
  schema: z.enum(['true', 'false']),
}
export function json(schema: z.ZodType, description: string, status = 200): ResponseDefinition {
  return { status, description, content: [{ type: 'application/json', schema }] }
}

export function absent(what: string): ResponseDefinition {
  return { status: 404, description: `There is no such ${what}` }
}

type Unfinished = Omit<RouteDefinition, 'access' | 'tag' | 'method'> & { readonly method?: Method }

export function operating(route: Unfinished): RouteDefinition {
  return { method: 'GET', ...route, access: 'token', tag: 'operating' }
}

export function clusterRoutes(options: GatewayOptions): RouteDefinition[] {
  return [
    operating({
      path: '/admin/status',
      handler: showStatus(options),
      operationId: 'showStatus',
      summary: 'Get the cluster status',
      responses: [json(schemas.status, 'The cluster as seen from this store')],
    }),
    ...['/admin/stores', '/admin/nodes', '/nodes'].flatMap(storeRoutes),
    ...shardRoutes(),
  ]
}

/** Also mounted under aliases: "nodes", and a short path. */
function storeRoutes(path: string): RouteDefinition[] {
  const suffix = path.split('/').map(capitalized).join('')
  return [
    operating({
      path,
      handler: listStores,
      operationId: `list${suffix}`,
      summary: 'List stores',
      responses: [json(schemas.stores, 'The stores')],
    }),
    operating({
      path: `${path}/{store}`,
      handler: showStore,
      operationId: `show${suffix}`,
      summary: 'Get a store',
      parameters: [storeParameter],
      responses: [json(schemas.store, 'The store'), absent('store')],
    }),
  ]
}

function capitalized(word: string): string {
  return word.charAt(0).toUpperCase() + word.slice(1)
}

function shardRoutes(): RouteDefinition[] {
  return [
    operating({
      path: '/admin/shards',
      handler: listShards,
      operationId: 'listShards',
      summary: 'List shards by id, including the placement driver',
      parameters: [
        {
          in: 'query',
          name: 'limit',
          description: 'The maximum number of results',
          schema: z.int().min(1).max(LIMITS.scanPageItemsMax),
        },
        { in: 'query', name: 'cursor', description: '`next` from the previous page' },
      ],
      responses: [json(schemas.shards, 'The shards')],
    }),
    operating({
      path: '/admin/shards/lookup',
      handler: lookupShard,
      operationId: 'lookupShard',
      summary: 'Find the shard that holds a key',
      parameters: [{ in: 'query', name: 'key', description: 'Percent-encoded bytes', required: true }],
      responses: [json(schemas.lookup, 'The key and its shard')],
    }),
    operating({
      path: '/admin/shards/{shard}',
      handler: showShard,
      operationId: 'showShard',
      summary: 'Get a shard',
      parameters: [shardParameter],
      responses: [json(schemas.shard, 'The shard'), absent('shard')],
    }),
  ]
}
