/** Plans and applies the recovery of shards that have lost their majority. */

import { z } from 'zod'
import { PLACEMENT_SHARD } from '../../../shard-map/index.ts'
import type { RecoveryDocument } from '../../gateway/documents/index.ts'
import {
  dryRunParameter,
  type Exchange,
  json,
  lostStores,
  operating,
  percentEncode,
  type RouteDefinition,
  recoverCommand,
  recovery,
  stopAndRecover,
  validatedBody,
} from '../../gateway/index.ts'
import type { ShardPlan } from './router/plan.ts'
import type { RecoveryAdmin } from './router/recovery-admin.ts'
import type { RecoverySurvey } from './router/recovery-survey.ts'

/** Time reserved for the initial survey of stores and for the response. */
const MARGIN_MS = 4_000
const STEP_MS_MIN = 500

type RecoveringRouter = { readonly admin: RecoveryAdmin }

const recoveryRequest = z
  .strictObject({
    lost: lostStores.max(1000),
    beginEmpty: z.boolean().optional().describe('Recreate shards with no surviving replica as empty shards.'),
  })
  .meta({ id: 'RecoveryRequest' })

export function recoveryRoutes(router: RecoveringRouter): RouteDefinition[] {
  return [
    operating({
      path: '/admin/recovery',
      handler: (exchange) => showRecovery(exchange, router),
      operationId: 'showRecovery',
      summary: 'List shards that have lost their majority, and their surviving replicas',
      parameters: [{ in: 'query', name: 'lost', description: 'Permanently lost stores, separated by commas' }],
      responses: [json(recovery, 'The state reported by all reachable stores')],
    }),
    operating({
      method: 'POST',
      path: '/admin/recovery',
      handler: (exchange) => recover(exchange, router),
      operationId: 'recover',
      summary: 'Recover shards that have permanently lost their majority; repeat until `ok`',
      parameters: [dryRunParameter],
      body: {
        description: 'The lost stores',
        content: [{ type: 'application/json', schema: recoveryRequest }],
      },
      responses: [
        json(recovery, 'The current recovery state'),
        { status: 409, description: 'A store is unreachable but was not declared lost' },
      ],
    }),
  ]
}

export async function showRecovery(exchange: Exchange, router: RecoveringRouter): Promise<void> {
  const lost = (exchange.query.text('lost') ?? '').split(',').filter((store) => store !== '')
  exchange.sendJson(200, await fetchPlan(exchange, router, lost))
}

export async function recover(exchange: Exchange, router: RecoveringRouter): Promise<void> {
  const { lost, beginEmpty = false } = await validatedBody(exchange, recoveryRequest)
  if (exchange.query.boolean('dry_run')) {
    exchange.sendJson(200, await fetchPlan(exchange, router, lost))
    return
  }
  exchange.mayHaveWritten = true
  const timeoutMs = Math.max(STEP_MS_MIN, exchange.remainingMs - MARGIN_MS)
  const wallMs = exchange.services.clock.wallMs()
  const survey = await router.admin.recover({ lost, beginEmpty }, exchange.callOptions({ timeoutMs }))
  exchange.sendJson(200, documentOf(survey, lost, wallMs))
}

async function fetchPlan(
  exchange: Exchange,
  router: RecoveringRouter,
  lost: readonly string[],
): Promise<RecoveryDocument> {
  const { clock } = exchange.services
  // Ages count from before the inventory, which may wait seconds for unreachable stores.
  const wallMs = clock.wallMs()
  return documentOf(await router.admin.inspectLosses(lost), lost, wallMs)
}

function documentOf(survey: RecoverySurvey, lost: readonly string[], wallMs: number): RecoveryDocument {
  const { inventory, shards, awaited, pending = [] } = survey
  const unserved = shards.filter(({ state }) => state !== 'served')
  const living = [...inventory.inventories.keys()].sort()
  const reports = new Set([...inventory.inventories.values()].flatMap((store) => store.reports))
  return {
    ok: unserved.length === 0,
    summary: summaryOf(shards, unserved),
    next: adviceFor(survey, lost),
    stores: { living, lost, silent: awaited, ...(pending.length === 0 ? {} : { pending }) },
    shards: { total: shards.length, served: shards.length - unserved.length },
    lost: unserved.map((plan) => shardOf(plan, wallMs)),
    reports: [...reports]
      .map((report) => JSON.parse(report) as { readonly at: string })
      .sort((one, other) => (one.at < other.at ? 1 : -1)),
  }
}

function shardOf(
  { shard, state, missing, survivors, best }: ShardPlan,
  wallMs: number,
): RecoveryDocument['lost'][number] {
  const last = best?.lastIndex ?? 0
  return {
    shard: shard.id,
    start: shard.id === PLACEMENT_SHARD ? '' : percentEncode(shard.start),
    end: shard.end === undefined ? null : percentEncode(shard.end),
    state: state === 'served' ? 'lost' : state,
    missing,
    replicas: survivors.map(({ store, lastTerm, lastIndex }) => {
      return { store, lastTerm, lastIndex, behind: Math.max(0, last - lastIndex) }
    }),
    from: best?.store ?? null,
    uncertain: best === undefined ? 0 : best.lastIndex - best.commitIndex,
    heardUntil: best?.dataAgeMs === undefined ? null : new Date(wallMs - best.dataAgeMs).toISOString(),
  }
}

function summaryOf(shards: readonly ShardPlan[], unserved: readonly ShardPlan[]): string {
  if (unserved.length === 0) return `all ${shards.length} shards have a majority of their replicas`
  const gone = unserved.filter(({ state }) => state === 'gone').length
  const rest = gone === 0 ? '' : `; no replica survives for ${gone} of them`
  return `${unserved.length} of ${shards.length} shards have lost the majority of their replicas${rest}`
}

function adviceFor({ inventory, shards, awaited }: RecoverySurvey, lost: readonly string[]): string | null {
  const unserved = shards.filter(({ state }) => state !== 'served')
  if (unserved.length === 0) return null
  const isOver = unserved.every(({ state, shard }) => state === 'gone' && shard.id !== PLACEMENT_SHARD)
  if (awaited.length > 0)
    return `Restart ${awaited.join(', ')} if at all possible. Only if the loss is permanent: ${recoverCommand([...lost, ...awaited])}`
  if (isOver) return `No replica survives. To recreate these ranges empty: ${recoverCommand(lost)} --begin-empty`
  // A store with any working replica is not named, because fencing it would discard that replica too.
  const missing = new Set(unserved.flatMap((plan) => (plan.state === 'lost' ? plan.missing : [])))
  const unusable = [...missing].filter((store) => inventory.inventories.get(store)?.replicas.length === 0).sort()
  return unusable.length === 0 ? recoverCommand(lost) : stopAndRecover(unusable, lost)
}
