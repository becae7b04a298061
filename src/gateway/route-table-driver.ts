/** Routes that change the cluster: shard and store operators, and scheduler controls. */
import { z } from 'zod'
import type { HandRequest } from '../../shard-map/index.ts'
import * as schemas from './documents/schemas.ts'
import type { ParameterDefinition, ResponseDefinition, RouteDefinition } from './route-definition.ts'
import { absent, dryRunParameter, json, operating, shardParameter, storeParameter } from './route-table-cluster.ts'
import {
  explain,
  forgetStore,
  listSchedulers,
  patchStore,
  pauseScheduler,
  raiseRevisions,
  registerStore,
  resumeScheduler,
  showHeatMap,
  showHot,
} from './routes/driver.ts'
import {
  cancelOperator,
  changeShard,
  changeStore,
  compact,
  listOperators,
  rebalance,
  showOperator,
  snapshot,
} from './routes/operator.ts'

const operatorParameter: ParameterDefinition = {
  in: 'path',
  name: 'operator',
  description: 'An operator id',
  required: true,
}
const schedulerParameter: ParameterDefinition = {
  in: 'path',
  name: 'scheduler',
  description: 'The name of a scheduler',
  required: true,
}
const waitParameter: ParameterDefinition = {
  in: 'query',
  name: 'wait',
  description: 'Wait up to this long for the operator to finish, for example 30s',
}

const OPERATOR_ANSWERS: readonly ResponseDefinition[] = [
  { ...json(schemas.operator, 'The operator is running', 202), headers: ['Location'] },
  { ...json(schemas.operator, 'The operator has finished, or this was a dry run'), headers: ['Location'] },
  absent('shard or store'),
  { status: 409, description: 'A conflicting operator is running, or a store is in the wrong state' },
]

export function driverRoutes(): RouteDefinition[] {
  return [
    shardChange('transfer-leader', 'transferLeader', 'Transfer the leadership of a shard to another replica'),
    shardChange('move', 'moveReplica', 'Move a replica of a shard from one store to another'),
    shardChange('add-replica', 'addReplica', 'Add a replica of a shard on a store'),
    shardChange('remove-replica', 'removeReplica', 'Remove the replica of a shard from a store'),
    shardChange('split', 'splitShard', 'Split a shard at a key or at its midpoint'),
    shardChange('merge', 'mergeShards', 'Merge a shard with its neighbour; the left shard survives'),
    operating({
      method: 'POST',
      path: '/admin/shards/{shard}/compact',
      handler: compact,
      operationId: 'compactShard',
      summary: "Compact a shard's log on every replica, as far as its followers allow",
      parameters: [shardParameter, dryRunParameter, waitParameter],
      responses: OPERATOR_ANSWERS,
    }),
    operating({
      method: 'POST',
      path: '/admin/snapshot',
      handler: snapshot,
      operationId: 'takeSnapshots',
      summary: 'Flush applied writes to the storage engine, for one shard or all',
      parameters: [dryRunParameter, waitParameter],
      body: {
        description: 'The shard; all shards by default',
        content: [{ type: 'application/json', schema: schemas.snapshotRequest }],
      },
      responses: OPERATOR_ANSWERS,
    }),
    ...['/admin/stores', '/admin/nodes'].flatMap(storeChanges),
    ...operatorRoutes(),
    ...schedulerRoutes(),
    operating({
      method: 'POST',
      path: '/admin/rebalance',
      handler: rebalance,
      operationId: 'rebalance',
      summary: 'Run all schedulers now',
      parameters: [dryRunParameter],
      responses: [
        json(schemas.operators, 'The operators that were started', 202),
        json(schemas.operators, 'The operators that would be started'),
      ],
    }),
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
      responses: [json(schemas.hot, 'Shards and keys by requests per second')],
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

function shardChange(kind: HandRequest['kind'], operationId: string, summary: string): RouteDefinition {
  return operating({
    method: 'POST',
    path: `/admin/shards/{shard}/${kind}`,
    handler: changeShard(kind),
    operationId,
    summary,
    parameters: [shardParameter, dryRunParameter, waitParameter],
    body: {
      description: 'The parameters of the operator',
      content: [{ type: 'application/json', schema: schemas.handRequests[kind] }],
    },
    responses: OPERATOR_ANSWERS,
  })
}

/** Also mounted under the alias "nodes". */
function storeChanges(path: string): RouteDefinition[] {
  const suffix = path === '/admin/stores' ? 'Store' : 'Node'
  const change = (name: string, what: 'drain' | 'decommission' | 'recommission', summary: string): RouteDefinition =>
    operating({
      method: 'POST',
      path: `${path}/{store}/${name}`,
      handler: changeStore(what),
      operationId: `${name}${suffix}`,
      summary,
      parameters: [storeParameter, dryRunParameter, waitParameter],
      responses: OPERATOR_ANSWERS,
    })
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
        json(schemas.anyDocument, 'The id of the store'),
        absent('store'),
        { status: 409, description: 'The store is still a member' },
      ],
    }),
    change('drain', 'drain', 'Drain a store: transfer its leaders and keep its replicas'),
    change('decommission', 'decommission', 'Decommission a store: move all its replicas to other stores'),
    change('recommission', 'recommission', 'Cancel the decommissioning of a store'),
    change('undrain', 'recommission', 'Return a drained store to service'),
  ]
}

function operatorRoutes(): RouteDefinition[] {
  return [
    operating({
      path: '/admin/operators',
      handler: listOperators,
      operationId: 'listOperators',
      summary: 'List running and recently finished operators, newest first',
      responses: [json(schemas.operators, 'The operators')],
    }),
    operating({
      path: '/admin/operators/{operator}',
      handler: showOperator,
      operationId: 'showOperator',
      summary: 'Get an operator',
      parameters: [operatorParameter],
      responses: [json(schemas.operator, 'The operator'), absent('operator')],
    }),
    operating({
      method: 'DELETE',
      path: '/admin/operators/{operator}',
      handler: cancelOperator,
      operationId: 'cancelOperator',
      summary: 'Cancel a running operator and roll it back',
      parameters: [operatorParameter, dryRunParameter],
      responses: [
        json(schemas.operator, 'The operator, cancelled or rolling back'),
        absent('operator'),
        { status: 409, description: 'The operator has already finished' },
      ],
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
