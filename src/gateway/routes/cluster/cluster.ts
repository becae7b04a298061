/**
 * The routes that show the cluster: status, stores, shards.
 */

import { z } from 'zod'
import { locate, type Shard, type ShardMap } from '../../../../shard-map/index.ts'
import { LIMITS, rangeContains, sleep } from '../../../base/index.ts'
import type { ShardDescription } from '../../../protocol/index.ts'
import { decodeCursor, encodeCursor } from '../../encoding/cursor.ts'
import { jsonKey } from '../../encoding/json-bytes.ts'
import { invalidArgument, rejection } from '../../failures.ts'
import { allShards } from '../../health/cluster-state.ts'
import type { Exchange } from '../../http/exchange.ts'
import { absent, json, operating, shardParameter, storeParameter } from '../../openapi/admin-definitions.ts'
import type { Handler, RouteDefinition } from '../../openapi/route-definition.ts'
import type { GatewayOptions } from '../../options.ts'
import { shardShape } from './cluster-shapes.ts'
import { describeShards, fetchMap, surveyCluster, surveyStatus, surveyStore, surveyStores } from './cluster-survey.ts'
import * as schemas from './schemas.ts'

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
      handler: (exchange) => sendStore(exchange, 200, exchange.pathParameter('store')),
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

export function showStatus(options: GatewayOptions): Handler {
  return async (exchange) => exchange.sendJson(200, await surveyStatus(exchange, options))
}

export async function listStores(exchange: Exchange): Promise<void> {
  const survey = await surveyCluster(exchange)
  exchange.sendJson(200, { stores: await surveyStores(exchange, survey) })
}

export async function sendStore(exchange: Exchange, status: number, id: string): Promise<void> {
  const survey = await surveyCluster(exchange)
  const info = survey.map.stores.find((store) => store.id === id)
  if (info === undefined) throw rejection('STORE_NOT_FOUND', 'there is no such store', 'GET /admin/stores lists them.')
  exchange.sendJson(status, await surveyStore(exchange, survey, info))
}

const SHARDS_CURSOR = 'shards'
const RETRY_MS = 50

export async function listShards(exchange: Exchange): Promise<void> {
  const limit = exchange.query.count('limit', LIMITS.scanPageItemsMax) ?? LIMITS.scanPageItemsMax
  const cursor = exchange.query.text('cursor')
  const after = cursor === undefined ? -1 : shardCursor(cursor)
  // By id, so that a split or merge between two pages neither hides nor repeats a shard.
  const shards = [...allShards(await fetchMap(exchange))]
    .sort((a, b) => a.id - b.id)
    .filter((shard) => shard.id > after)
  const page = shards.slice(0, limit)
  const last = page.at(-1)
  const descriptions = page.length === 0 ? [] : await describeShards(exchange, page)
  const next = last !== undefined && shards.length > page.length ? encodeCursor(SHARDS_CURSOR, String(last.id)) : null
  exchange.sendJson(200, { shards: descriptions.map((each, place) => shardShape(asMapped(each, page[place]))), next })
}

/**
 * A leader reports a split or merge before the map does. Mixing its new range with the map's would show a gap or
 * overlap, so the mapped range is used until the map catches up.
 */
function asMapped(description: ShardDescription, mapped: Shard | undefined): ShardDescription {
  const { shard } = description
  if (mapped === undefined || (mapped.start === shard.start && mapped.end === shard.end)) return description
  return { ...description, shard: mapped }
}

function shardCursor(cursor: string): number {
  const id = Number(decodeCursor(SHARDS_CURSOR, cursor))
  if (!Number.isSafeInteger(id)) throw invalidArgument('the cursor is malformed')
  return id
}

export async function showShard(exchange: Exchange): Promise<void> {
  const shard = namedShard(exchange, await fetchMap(exchange))
  exchange.sendJson(200, shardShape(await describeShard(exchange, shard)))
}

export async function lookupShard(exchange: Exchange): Promise<void> {
  const key = exchange.query.bytes('key')
  if (key === undefined || key === '')
    throw invalidArgument('key is missing', 'GET /admin/shards/lookup?key=<percent-encoded bytes>')
  if (key.length > LIMITS.keyBytesMax)
    throw rejection('KEY_TOO_LARGE', `key must be at most ${LIMITS.keyBytesMax} bytes`)
  const options = { timeoutMs: exchange.remainingMs, signal: exchange.signal }
  let shard = await exchange.services.router.locate(key, options)
  let description = await describeShard(exchange, shard)
  // The local map may lag behind a split or merge. The placement driver learns of it shortly after the shard.
  while (!rangeContains(description.shard, key)) {
    if (exchange.remainingMs <= RETRY_MS || exchange.signal.aborted) {
      throw rejection('NOT_READY', `shard ${shard.id} has changed, and it is not known yet which one holds the key`)
    }
    await sleep(exchange.services.clock, RETRY_MS)
    shard = locate((await surveyCluster(exchange)).map, key) ?? shard
    description = await describeShard(exchange, shard)
  }
  exchange.sendJson(200, { ...jsonKey(key), shard: shardShape(description) })
}

async function describeShard(exchange: Exchange, shard: Shard): Promise<ShardDescription> {
  const [description] = await describeShards(exchange, [shard])
  if (description === undefined) throw shardNotFound(shard.id)
  return description
}

/** The shard that the path names. */
export function namedShard(exchange: Exchange, map: ShardMap): Shard {
  const id = shardId(exchange)
  const shard = allShards(map).find((candidate) => candidate.id === id)
  if (shard === undefined) throw shardNotFound(id)
  return shard
}

export function shardId(exchange: Exchange): number {
  const text = exchange.pathParameter('shard')
  const id = /^[0-9]{1,16}$/.test(text) ? Number(text) : Number.NaN
  if (!Number.isSafeInteger(id)) throw invalidArgument('the shard id must be a whole number')
  return id
}

function shardNotFound(id: number): Error {
  return rejection('SHARD_NOT_FOUND', `there is no shard ${id}`, 'GET /admin/shards lists them.')
}
