import type { ShardId, StoreId, StoreInfo, StoreStep } from '../../../shard-map/index.ts'
import { unreachable } from '../../base/index.ts'
import type { PlacementCommand, PlacementResult } from '../../machine/index.ts'
import type { Reply, Request } from '../../protocol/index.ts'
import type { LeaderCalls } from '../leader-calls.ts'

/**
 * Performs one attempt at a step of a store operator; `executor.ts` handles retries. Drain and decommission steps wait
 * for the schedulers' moves. Maintenance steps are requests to the store itself.
 */
export interface StoreStepContext {
  readonly calls: Pick<LeaderCalls, 'callStore'>
  /** The store's leader count according to heartbeats. */
  readonly leadersOn: (store: StoreId) => number
  /** The number of shards on the store that are not known to have a leader elsewhere. */
  readonly maybeLedOn: (store: StoreId) => number
  readonly replicasOn: (store: StoreId) => number
  /** The store's state in the map, or undefined if it was removed. */
  readonly stateOf: (store: StoreId) => StoreInfo['state'] | undefined
  /** The result is undefined if the proposal failed or its outcome is unknown. */
  readonly propose: (command: PlacementCommand, done: (result: PlacementResult | undefined) => void) => void
}

export type StoreStepVerdict =
  | { readonly kind: 'done' }
  /** The step is incomplete and must be retried. */
  | { readonly kind: 'again'; readonly reason: string }
  /** The step cannot complete, because the store was recommissioned or removed. */
  | { readonly kind: 'cancelled' | 'failed'; readonly reason: string }

/** An unused shard id, which makes a describe request return only the store's totals. */
const NO_SHARD = 0
/** Describe requests are served from memory. */
const DESCRIBE_TIMEOUT_MS = 1_000
/** Allows for flushing a full overlay to a slow disk. */
const MAINTENANCE_TIMEOUT_MS = 30_000
/** The overall limit for a maintenance step. Drain and decommission steps have no limit. */
const MAINTENANCE_MS_MAX = 60_000

export function storeStepLimitMs(step: StoreStep): number {
  return step.what === 'flush-store' || step.what === 'compact-log' ? MAINTENANCE_MS_MAX : Number.POSITIVE_INFINITY
}

export function tryStoreStep(
  step: StoreStep,
  context: StoreStepContext,
  verdict: (verdict: StoreStepVerdict) => void,
): void {
  const { store } = step
  const settled = verdictFromStoreState(step, context.stateOf(store))
  if (settled !== undefined) {
    verdict(settled)
    return
  }
  switch (step.what) {
    case 'give-leaders':
      checkNoLeaders(store, context, verdict)
      return
    case 'give-replicas': {
      const replicas = context.replicasOn(store)
      verdict(replicas === 0 ? DONE : retry(`store ${store} holds ${replicas} replicas`))
      return
    }
    case 'retire':
    case 'take-back': {
      const state = step.what === 'retire' ? 'gone' : 'up'
      context.propose({ kind: 'change', change: { kind: 'set-store-state', store, state } }, (result) => {
        if (result?.kind === 'applied') verdict(DONE)
        else verdict(retry(result?.kind === 'refused' ? result.message : 'the proposal to group 1 was not confirmed'))
      })
      return
    }
    case 'flush-store':
      requestMaintenance({ kind: 'upkeep', compact: undefined }, store, context, verdict)
      return
    case 'compact-log':
      requestMaintenance({ kind: 'upkeep', compact: step.group }, store, context, verdict)
      return
    default:
      unreachable(step)
  }
}

/**
 * Resolves a step whose store changed state concurrently. If the store was recommissioned, the operator is cancelled:
 * its wait would never end, and the store must not be retired just because it is empty. A store that is missing from
 * the map was already decommissioned and holds no replicas.
 */
function verdictFromStoreState(
  { what, store }: StoreStep,
  state: StoreInfo['state'] | undefined,
): StoreStepVerdict | undefined {
  switch (what) {
    case 'give-leaders':
    case 'give-replicas':
    case 'retire':
      if (state === undefined || state === 'gone') return DONE
      return state === 'up' ? { kind: 'cancelled', reason: `store ${store} was returned to service` } : undefined
    case 'flush-store':
    case 'compact-log':
      return state === undefined || state === 'gone' ? DONE : undefined
    case 'take-back':
      return state === undefined ? { kind: 'failed', reason: `store ${store} no longer exists` } : undefined
    default:
      return unreachable(what)
  }
}

/**
 * Heartbeat data can be stale, or missing after a failover, so the store itself must confirm that it has no leaders.
 * For an unreachable store, all of its shards must be known to have leaders elsewhere.
 */
function checkNoLeaders(
  store: StoreId,
  { calls, leadersOn, maybeLedOn }: StoreStepContext,
  verdict: (verdict: StoreStepVerdict) => void,
): void {
  const leads = (count: number): StoreStepVerdict =>
    count === 0 ? DONE : retry(`store ${store} leads ${count} shards`)
  const reported = leadersOn(store)
  if (reported > 0) {
    verdict(leads(reported))
    return
  }
  calls.callStore(store, { kind: 'describe', shards: [NO_SHARD] }, DESCRIBE_TIMEOUT_MS, (reply) => {
    if (reply?.kind === 'describe') verdict(leads(reply.store.leaders))
    else verdict(maybeLedOn(store) === 0 ? DONE : retry(`store ${store} is unreachable and may still lead shards`))
  })
}

function requestMaintenance(
  request: Request & { readonly kind: 'upkeep'; readonly compact: ShardId | undefined },
  store: StoreId,
  { calls }: StoreStepContext,
  verdict: (verdict: StoreStepVerdict) => void,
): void {
  calls.callStore(store, request, MAINTENANCE_TIMEOUT_MS, (reply: Reply | undefined) => {
    if (reply?.kind === 'done') verdict(DONE)
    else verdict(retry(reply?.kind === 'error' ? reply.error.message : `store ${store} did not respond`))
  })
}

const DONE: StoreStepVerdict = { kind: 'done' }

function retry(reason: string): StoreStepVerdict {
  return { kind: 'again', reason }
}
