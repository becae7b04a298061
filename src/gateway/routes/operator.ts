/**
 * Routes that start and track operators. Operators live in the placement driver, so they are visible through every
 * gateway and survive its shutdown.
 */
import type { HandRequest } from '../../../shard-map/index.ts'
import { unreachable } from '../../base/index.ts'
import { FlotillaError, type OperateRequest } from '../../protocol/index.ts'
import { ask } from '../ask-driver.ts'
import { Fields } from '../document.ts'
import * as schemas from '../documents/schemas.ts'
import type { Exchange } from '../exchange.ts'
import { invalidArgument } from '../failures.ts'
import { WAIT_MS_MAX } from '../limits.ts'
import type { Handler } from '../route-definition.ts'
import { validatedBody } from '../validated-body.ts'
import { optionalKeyField } from '../values.ts'
import { shardId } from './cluster.ts'
import { tryCancel } from './trial.ts'

/** The polling interval for `?wait=`. */
const POLL_MS = 100

async function readRequest(exchange: Exchange, kind: HandRequest['kind'], shard: number): Promise<HandRequest> {
  const { handRequests } = schemas
  switch (kind) {
    case 'transfer-leader':
    case 'remove-replica':
      return { kind, shard, ...(await validatedBody(exchange, handRequests[kind])) }
    case 'move':
      return { kind, shard, ...(await validatedBody(exchange, handRequests[kind])) }
    case 'add-replica': {
      const { store, role } = await validatedBody(exchange, handRequests[kind])
      return { kind, shard, store, role: role ?? 'voter' }
    }
    case 'merge': {
      const { with: other } = await validatedBody(exchange, handRequests[kind])
      return other === undefined ? { kind, shard } : { kind, shard, with: other }
    }
    case 'split': {
      const { policy, ...at } = await validatedBody(exchange, handRequests[kind])
      const key = optionalKeyField(new Fields(at, 'the body'))
      if (key === undefined) return policy === undefined ? { kind, shard } : { kind, shard, policy }
      if (policy !== undefined) throw invalidArgument('key and policy cannot be used together')
      return { kind, shard, key }
    }
    default:
      return unreachable(kind)
  }
}

/** Starts or previews an operator on the shard in the path. */
export function changeShard(kind: HandRequest['kind']): Handler {
  return async (exchange) => {
    const dryRun = exchange.query.boolean('dry_run')
    const waitMs = waitOf(exchange)
    const shard = shardId(exchange)
    const request = await readRequest(exchange, kind, shard)
    await startAndAnswer(exchange, { what: 'start', request, dryRun }, dryRun, waitMs)
  }
}

export function changeStore(what: 'drain' | 'decommission' | 'recommission'): Handler {
  return async (exchange) => {
    const dryRun = exchange.query.boolean('dry_run')
    const store = exchange.pathParameter('store')
    await startAndAnswer(exchange, { what, store, dryRun }, dryRun, waitOf(exchange))
  }
}

/** Triggers a snapshot of one shard or all shards. */
export async function snapshot(exchange: Exchange): Promise<void> {
  const dryRun = exchange.query.boolean('dry_run')
  const waitMs = waitOf(exchange)
  const { shard } = await validatedBody(exchange, schemas.snapshotRequest)
  await startAndAnswer(exchange, { what: 'snapshot', shard, dryRun }, dryRun, waitMs)
}

/** Compacts a shard's log on every replica. */
export async function compact(exchange: Exchange): Promise<void> {
  const dryRun = exchange.query.boolean('dry_run')
  const waitMs = waitOf(exchange)
  const shard = shardId(exchange)
  await validatedBody(exchange, schemas.emptyRequest)
  await startAndAnswer(exchange, { what: 'compact', shard, dryRun }, dryRun, waitMs)
}

export async function rebalance(exchange: Exchange): Promise<void> {
  const dryRun = exchange.query.boolean('dry_run')
  exchange.mayHaveWritten = !dryRun
  exchange.sendJson(dryRun ? 200 : 202, await ask(exchange, { what: 'rebalance', dryRun }))
}

export async function listOperators(exchange: Exchange): Promise<void> {
  exchange.sendJson(200, await ask(exchange, { what: 'list-operators' }))
}

export async function showOperator(exchange: Exchange): Promise<void> {
  exchange.sendJson(200, await ask(exchange, { what: 'show-operator', operator: exchange.pathParameter('operator') }))
}

export async function cancelOperator(exchange: Exchange): Promise<void> {
  const operator = exchange.pathParameter('operator')
  if (exchange.query.boolean('dry_run')) return tryCancel(exchange, operator)
  exchange.mayHaveWritten = true
  exchange.sendJson(200, await ask(exchange, { what: 'cancel-operator', operator }))
}

function waitOf(exchange: Exchange): number | undefined {
  return exchange.query.durationMs('wait', WAIT_MS_MAX)
}

interface OperatorAnswer {
  readonly id: string | null
  readonly state: string
}

async function startAndAnswer(
  exchange: Exchange,
  request: OperateRequest,
  isDryRun: boolean,
  waitMs: number | undefined,
): Promise<void> {
  exchange.mayHaveWritten = !isDryRun
  let operator = (await ask(exchange, request)) as OperatorAnswer
  const { id } = operator
  if (isDryRun || id === null) {
    exchange.sendJson(200, operator)
    return
  }
  exchange.location(`/admin/operators/${id}`)
  if (waitMs === undefined) {
    exchange.sendJson(202, operator)
    return
  }
  exchange.deadlineMs += waitMs
  const { clock } = exchange.services
  const untilMs = clock.nowMs() + waitMs
  const mayWait = (): boolean => clock.nowMs() < untilMs && !exchange.signal.aborted && !exchange.services.isDraining()
  while (operator.state === 'running' && mayWait()) {
    await new Promise<void>((resolve) => {
      clock.after(Math.min(POLL_MS, untilMs - clock.nowMs()), resolve)
    })
    operator = await newest(exchange, id, operator)
  }
  exchange.sendJson(operator.state === 'running' ? 202 : 200, operator)
}

/**
 * Returns the operator's current state, or its last known state if the placement driver is unreachable. A failed poll
 * must not suggest that it never started.
 */
async function newest(exchange: Exchange, id: string, known: OperatorAnswer): Promise<OperatorAnswer> {
  try {
    return (await ask(exchange, { what: 'show-operator', operator: id })) as OperatorAnswer
  } catch (error) {
    // The next leader will know the operator.
    if (error instanceof FlotillaError && (error.retryable || error.code === 'TIMEOUT')) return known
    throw error
  }
}
