/** Placement driver routes: schedulers, decisions, hot spots and store registration. */

import { z } from 'zod'
import { type Key, SCHEDULERS, type SchedulerName } from '../../../../shard-map/index.ts'
import { weightProblem } from '../../../base/index.ts'
import type { Load } from '../../../protocol/index.ts'
import { jsonKey } from '../../encoding/json-bytes.ts'
import { percentEncode } from '../../encoding/percent.ts'
import { invalidArgument, rejection } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import { absent, dryRunParameter, json, operating, storeParameter } from '../../openapi/admin-definitions.ts'
import { anyDocument } from '../../openapi/common-schemas.ts'
import type { Handler, ParameterDefinition, RouteDefinition } from '../../openapi/route-definition.ts'
import { validatedBody } from '../../openapi/validated-body.ts'
import { restoreRoute } from '../bulk/restores.ts'
import { sendStore } from './cluster.ts'
import { requestFromDriver } from './driver-request.ts'
import { tryForget, tryPause, tryStoreChange } from './dry-run.ts'
import * as schemas from './schemas.ts'

const schedulerParameter: ParameterDefinition = {
  in: 'path',
  name: 'scheduler',
  description: 'The name of a scheduler',
  required: true,
}
export function driverRoutes(): RouteDefinition[] {
  return [
    ...['/admin/stores', '/admin/nodes'].flatMap(registrationRoutes),
    ...schedulerRoutes(),
    operating({
      method: 'POST',
      path: '/admin/revisions',
      handler: raiseRevisions,
      operationId: 'raiseRevisions',
      summary: 'Raise the minimum revision of future writes, before a restore',
      parameters: [dryRunParameter],
      body: { description: 'A revision', content: [{ type: 'application/json', schema: schemas.revisionsRequest }] },
      responses: [{ status: 204, description: 'The minimum was raised on every shard, or would be with `dry_run`' }],
    }),
    restoreRoute(),
    operating({
      path: '/admin/explain',
      handler: explain,
      operationId: 'explain',
      summary: "Explain the placement driver's decisions about a shard or store",
      parameters: [
        { in: 'query', name: 'shard', description: 'A shard id', schema: z.int() },
        { in: 'query', name: 'store', description: 'A store id' },
      ],
      responses: [json(schemas.explanation, 'Decisions, newest first'), absent('shard or store')],
    }),
    operating({
      path: '/admin/hot',
      handler: showHot,
      operationId: 'showHot',
      summary: 'List hot shards and keys',
      responses: [json(schemas.hot, 'Shards and keys by operations per second')],
    }),
    operating({
      path: '/admin/heatmap',
      handler: showHeatMap,
      operationId: 'showHeatMap',
      summary: 'Get the load heat map for the last hour',
      responses: [json(schemas.heatMap, 'Rates by time and key')],
    }),
  ]
}

function schedulerRoutes(): RouteDefinition[] {
  return [
    operating({
      path: '/admin/schedulers',
      handler: listSchedulers,
      operationId: 'listSchedulers',
      summary: 'List schedulers in the order in which they run',
      responses: [json(schemas.schedulers, 'The schedulers')],
    }),
    operating({
      method: 'POST',
      path: '/admin/schedulers/{scheduler}/pause',
      handler: pauseScheduler,
      operationId: 'pauseScheduler',
      summary: 'Pause a scheduler',
      parameters: [schedulerParameter, dryRunParameter],
      body: {
        description: 'The duration of the pause',
        content: [{ type: 'application/json', schema: schemas.pauseRequest }],
      },
      responses: [json(schemas.scheduler, 'The scheduler'), absent('scheduler')],
    }),
    operating({
      method: 'POST',
      path: '/admin/schedulers/{scheduler}/resume',
      handler: resumeScheduler,
      operationId: 'resumeScheduler',
      summary: 'Resume a scheduler',
      parameters: [schedulerParameter, dryRunParameter],
      responses: [json(schemas.scheduler, 'The scheduler'), absent('scheduler')],
    }),
  ]
}

function registrationRoutes(path: string): RouteDefinition[] {
  const suffix = path === '/admin/stores' ? 'Store' : 'Node'
  return [
    operating({
      method: 'POST',
      path,
      handler: registerStore,
      operationId: `register${suffix}`,
      summary: 'Register a store before it joins',
      parameters: [dryRunParameter],
      body: {
        description: 'The store to register',
        content: [{ type: 'application/json', schema: schemas.registerRequest }],
      },
      responses: [
        json(schemas.store, 'The store', 201),
        json(schemas.store, 'Dry run: the store was not registered'),
        { status: 409, description: 'The store is already a member' },
      ],
    }),
    operating({
      method: 'PATCH',
      path: `${path}/{store}`,
      handler: patchStore,
      operationId: `patch${suffix}`,
      summary: 'Change labels and weight of a store; null removes a label',
      parameters: [storeParameter, dryRunParameter],
      body: { description: 'A merge patch', content: [{ type: 'application/json', schema: schemas.storePatch }] },
      responses: [json(schemas.store, 'The updated store'), absent('store')],
    }),
    operating({
      method: 'DELETE',
      path: `${path}/{store}`,
      handler: forgetStore,
      operationId: `forget${suffix}`,
      summary: 'Remove the record of a store that never joined or has left',
      parameters: [storeParameter, dryRunParameter],
      responses: [
        json(anyDocument, 'The id of the store'),
        absent('store'),
        { status: 409, description: 'The store is still a member' },
      ],
    }),
  ]
}

export async function listSchedulers(exchange: Exchange): Promise<void> {
  exchange.sendJson(200, await requestFromDriver(exchange, { what: 'list-schedulers' }))
}

export async function pauseScheduler(exchange: Exchange): Promise<void> {
  const scheduler = schedulerOf(exchange)
  const { seconds } = await validatedBody(exchange, schemas.pauseRequest)
  if (exchange.query.boolean('dry_run')) {
    return tryPause(exchange, scheduler, exchange.services.clock.wallMs() + seconds * 1000)
  }
  exchange.mayHaveWritten = true
  exchange.sendJson(200, await requestFromDriver(exchange, { what: 'pause-scheduler', scheduler, seconds }))
}

export async function resumeScheduler(exchange: Exchange): Promise<void> {
  const scheduler = schedulerOf(exchange)
  if (exchange.query.boolean('dry_run')) return tryPause(exchange, scheduler, undefined)
  exchange.mayHaveWritten = true
  exchange.sendJson(200, await requestFromDriver(exchange, { what: 'pause-scheduler', scheduler, seconds: undefined }))
}

/** Used by restore, so that new revisions exceed any that clients remember from the original cluster. */
export async function raiseRevisions(exchange: Exchange): Promise<void> {
  const { above } = await validatedBody(exchange, schemas.revisionsRequest)
  if (exchange.query.boolean('dry_run')) {
    exchange.sendEmpty(204)
    return
  }
  const { signal, services } = exchange
  exchange.mayHaveWritten = true
  await services.router.raiseRevisions(above, exchange.callOptions({ signal }))
  exchange.sendEmpty(204)
}

function schedulerOf(exchange: Exchange): SchedulerName {
  const name = exchange.pathParameter('scheduler')
  const scheduler = SCHEDULERS.find((each) => each === name)
  if (scheduler !== undefined) return scheduler
  throw rejection('SCHEDULER_NOT_FOUND', 'there is no such scheduler', `One of ${SCHEDULERS.join(', ')}.`)
}

export async function explain(exchange: Exchange): Promise<void> {
  const shard = exchange.query.text('shard')
  const store = exchange.query.text('store')
  if ((shard === undefined) === (store === undefined)) {
    throw invalidArgument('exactly one of shard and store is required', 'GET /admin/explain?shard=2')
  }
  if (store !== undefined) {
    exchange.sendJson(200, await requestFromDriver(exchange, { what: 'explain-store', store }))
    return
  }
  const id = /^[0-9]{1,15}$/.test(shard ?? '') ? Number(shard) : Number.NaN
  if (Number.isNaN(id)) throw invalidArgument('the shard id must be a whole number')
  exchange.sendJson(200, await requestFromDriver(exchange, { what: 'explain-shard', shard: id }))
}

/** Keys that the token does not cover are left out. */
export async function showHot(exchange: Exchange): Promise<void> {
  const { grant } = exchange
  const document = (await requestFromDriver(exchange, { what: 'hot' })) as {
    readonly keys: readonly (Load & { readonly key: Key })[]
  }
  const keys = document.keys.filter(({ key }) => grant === undefined || grant.covers(key))
  exchange.sendJson(200, { ...document, keys: keys.map((hot) => ({ ...hot, ...jsonKey(hot.key) })) })
}

/** Bucket bounds are user keys, so the token must cover all keys. */
export async function showHeatMap(exchange: Exchange): Promise<void> {
  exchange.grant?.requireRange('', undefined)
  const document = (await requestFromDriver(exchange, { what: 'heat-map' })) as { readonly buckets: readonly Key[] }
  exchange.sendJson(200, { ...document, buckets: document.buckets.map(percentEncode) })
}

export async function registerStore(exchange: Exchange): Promise<void> {
  const { id: store, address, labels = {} } = await validatedBody(exchange, schemas.registerRequest)
  checkWeight(labels)
  if (exchange.query.boolean('dry_run')) {
    const info = { id: store, address, labels, incarnation: '', version: '', state: 'registered' } as const
    return tryStoreChange(exchange, store, { kind: 'register-store', store: info })
  }
  exchange.mayHaveWritten = true
  await requestFromDriver(exchange, { what: 'register-store', store, address, labels })
  await sendStore(exchange, 201, store)
}

export async function forgetStore(exchange: Exchange): Promise<void> {
  const store = exchange.pathParameter('store')
  if (exchange.query.boolean('dry_run')) return tryForget(exchange, store)
  exchange.mayHaveWritten = true
  exchange.sendJson(200, await requestFromDriver(exchange, { what: 'forget-store', store }))
}

/** Labels as a merge patch: null removes one. `weight` is a label too. */
export const patchStore: Handler = async (exchange) => {
  const store = exchange.pathParameter('store')
  const { labels = {}, weight } = await validatedBody(exchange, schemas.storePatch)
  if (weight !== undefined) labels.weight = weight === null ? null : String(weight)
  checkWeight(labels)
  if (Object.keys(labels).length === 0)
    throw invalidArgument('the body contains no changes', 'Specify labels or weight.')
  if (exchange.query.boolean('dry_run')) {
    return tryStoreChange(exchange, store, { kind: 'label-store', store, labels })
  }
  exchange.mayHaveWritten = true
  await requestFromDriver(exchange, { what: 'label-store', store, labels })
  await sendStore(exchange, 200, store)
}

function checkWeight(labels: Readonly<Record<string, string | null>>): void {
  const problem = weightProblem(labels)
  if (problem !== undefined) throw invalidArgument(problem)
}
