/**
 * Operators that drain, decommission or recommission a store. A drain or decommission operator only tracks progress;
 * the drain scheduler moves the leaders and replicas with separate shard operators. Cancelling it returns the store to
 * service, as recommissioning does.
 */
import { shardsOnStore, storeById } from '../../map.ts'
import type { ShardMap, StoreId, StoreInfo } from '../../types.ts'
import { maintenanceStepToText, type UpkeepKind, type UpkeepOperator, type UpkeepStep } from './maintenance.ts'
import { type PlannedOperator, type PlanRefusal, refusePlan } from './operator.ts'

type LeavingKind = 'drain' | 'decommission'
/** `recommission` returns a draining or decommissioning store to service. */
type LifecycleKind = LeavingKind | 'recommission'
export type StoreOperatorKind = LifecycleKind | UpkeepKind

export type StoreStep =
  | UpkeepStep
  /** Completes when the store has no leaders. */
  | { readonly what: 'give-leaders'; readonly store: StoreId }
  /** Completes when the store has no replicas. */
  | { readonly what: 'give-replicas'; readonly store: StoreId }
  /** Sets the store's state to `gone`. */
  | { readonly what: 'retire'; readonly store: StoreId }
  /** Sets the store's state to `up`. */
  | { readonly what: 'take-back'; readonly store: StoreId }

export interface LeavingOperator {
  readonly kind: LifecycleKind
  readonly store: StoreId
  /** A human-readable explanation. */
  readonly reason: string
  readonly steps: readonly StoreStep[]
}

export type StoreOperator = LeavingOperator | UpkeepOperator

/**
 * Whether this is a store or maintenance operator rather than a shard operator.
 *
 * @example
 * const storeOperators = operators.filter(isStoreOperator)
 */
export function isStoreOperator(operator: PlannedOperator | StoreOperator): operator is StoreOperator {
  return !('shard' in operator)
}

export type StorePlan = { readonly ok: true; readonly operator: LeavingOperator } | PlanRefusal

/**
 * Plans a drain or decommission. Decommissioning a store with data requires `replicas` other stores that are up.
 *
 * @example
 * const plan = planStoreOperator(map, 'decommission', 's4', 3)
 */
export function planStoreOperator(map: ShardMap, kind: LeavingKind, store: StoreId, replicas: number): StorePlan {
  const info = storeById(map, store)
  if (info === undefined) return refusePlan('store-unknown', `there is no store ${store}`)
  const problem = stateProblem(kind, info)
  if (problem !== undefined) return refusePlan('store-not-up', problem)
  const others = map.stores.filter((other) => other !== info && other.state === 'up').length
  if (kind === 'drain') {
    if (others === 0) return refusePlan('no-target', `no other store could lead the shards of store ${store}`)
    return planned({ kind, store, reason: MANUAL, steps: [{ what: 'give-leaders', store }] })
  }
  if (others < replicas && shardsOnStore(map, store).length > 0) {
    return refusePlan(
      'below-replication-factor',
      `without store ${store} only ${others} stores are up, and each shard should have ${replicas} replicas: add a store first`,
      { stores: others, replicas },
    )
  }
  return planned({ kind, store, reason: MANUAL, steps: leavingSteps(store) })
}

/**
 * Plans operators for decommissioning stores that lack one. The state change and the operator are separate log entries,
 * so a driver can fail between them. The store would then be emptied but never marked as gone.
 *
 * @example
 * const operators = planAbandoned(map, (store) => storesWithOperator.has(store))
 */
export function planAbandoned(map: ShardMap, hasOperator: (store: StoreId) => boolean): LeavingOperator[] {
  return map.stores
    .filter(({ id, state }) => state === 'decommissioning' && !hasOperator(id))
    .map(({ id }) => ({ kind: 'decommission', store: id, reason: ABANDONED, steps: leavingSteps(id) }))
}

function leavingSteps(store: StoreId): LeavingOperator['steps'] {
  return [
    { what: 'give-leaders', store },
    { what: 'give-replicas', store },
    { what: 'retire', store },
  ]
}

/**
 * Plans the return of a draining or decommissioning store to service.
 *
 * @example
 * const plan = planRecommission(map, 's4')
 */
export function planRecommission(map: ShardMap, store: StoreId): StorePlan {
  const info = storeById(map, store)
  if (info === undefined) return refusePlan('store-unknown', `there is no store ${store}`)
  if (info.state !== 'draining' && info.state !== 'decommissioning') {
    return refusePlan(
      'store-not-up',
      `store ${store} must be draining or decommissioning to be recommissioned, but is ${info.state}`,
    )
  }
  return planned({ kind: 'recommission', store, reason: MANUAL, steps: [{ what: 'take-back', store }] })
}

const MANUAL = 'requested manually'
const ABANDONED = 'requested manually; resumed after a placement driver failover'

function planned(operator: LeavingOperator): StorePlan {
  return { ok: true, operator }
}

function stateProblem(kind: LeavingKind, { id, state }: StoreInfo): string | undefined {
  switch (state) {
    case 'up':
      return undefined
    case 'registered':
      return `store ${id} is only registered and has no replicas; remove it with DELETE /admin/nodes/${id}`
    case 'draining':
      return kind === 'drain' ? `store ${id} is already draining` : undefined
    case 'decommissioning':
      return `store ${id} is already being decommissioned`
    case 'gone':
      return `store ${id} is already decommissioned`
  }
}

/**
 * Describes a step of a store or maintenance operator.
 *
 * @example
 * const lines = operator.steps.map(storeStepToText)
 */
export function storeStepToText(step: StoreStep): string {
  switch (step.what) {
    case 'give-leaders':
      return `move all leaders off store ${step.store}`
    case 'give-replicas':
      return `move all replicas off store ${step.store}`
    case 'retire':
      return `mark store ${step.store} as gone`
    case 'take-back':
      return `return store ${step.store} to service`
    case 'flush-store':
    case 'compact-log':
      return maintenanceStepToText(step)
  }
}
