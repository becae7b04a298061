/**
 * Passes a shard's requested learners on to the shards that are split off it.
 *
 * All releases must apply the log of group 1 to the same state, and they record a requested learner only when an
 * `add-replica` operator finishes. The driver therefore runs one for each inherited learner. The split has already
 * created the replica, so the operator sends no request.
 */
import {
  isStoreOperator,
  type PlannedOperator,
  type Shard,
  type ShardId,
  type StoreId,
  shardsById,
} from '../../../shard-map/index.ts'
import { type OperatorRecord, type PlacementMachine, shardsChangedBy, shardsOf } from '../../machine/index.ts'

type State = Pick<PlacementMachine, 'map' | 'operators'>

/** Well below the limits on running operators and on the operators in one command. */
const PLANS_MAX = 256

export function isInheritance({ plan }: OperatorRecord): boolean {
  return plan.kind === 'add-replica' && plan.scheduler === 'split'
}

/** Plans one operator per idle shard with an unrecorded learner. Even a failed split may have created shards. */
export function planInheritance({ map, operators }: State): PlannedOperator[] {
  if (operators.wantedLearners.length === 0) return []
  const running = [...operators.running.values()]
  const splits = [...operators.finished.values(), ...running].filter(({ plan }) => plan.kind === 'split')
  if (splits.length === 0) return []
  const wanted = wantedByShard(operators)
  const busy = new Set(running.flatMap(({ plan }) => (isStoreOperator(plan) ? [] : shardsOf(plan))))
  const plans: PlannedOperator[] = []
  for (const split of splits) {
    const [parent, ...children] = shardsChangedBy(split)
    if (parent === undefined || !wanted.has(parent)) continue
    for (const id of children) {
      const child = shardsById(map).get(id)
      if (child === undefined || busy.has(id)) continue
      const store = unrecordedLearner(split, child, wanted)
      if (store !== undefined) plans.push(inheritance(parent, child, store))
    }
  }
  return plans.slice(0, PLANS_MAX)
}

/** Whether the learners of the shards that `split` has created are all recorded. */
export function hasInherited({ operators }: State, split: OperatorRecord, shards: readonly Shard[]): boolean {
  const wanted = wantedByShard(operators)
  return shards.every((shard) => unrecordedLearner(split, shard, wanted) === undefined)
}

/** The stores with a requested learner, by shard. */
export function wantedByShard({ wantedLearners }: State['operators']): Map<ShardId, StoreId[]> {
  const wanted = new Map<ShardId, StoreId[]>()
  for (const { shard, store } of wantedLearners) wanted.set(shard, [...(wanted.get(shard) ?? []), store])
  return wanted
}

function unrecordedLearner(
  { plan, freshIds }: OperatorRecord,
  child: Shard,
  wanted: ReadonlyMap<ShardId, readonly StoreId[]>,
): StoreId | undefined {
  if (plan.kind !== 'split') return undefined
  const isWanted = (shard: ShardId, store: StoreId): boolean => wanted.get(shard)?.includes(store) === true
  return child.replicas.find(
    ({ id, store, role }) =>
      role === 'learner' && isWanted(plan.shard, store) && !isWanted(child.id, store) && freshIds.includes(id),
  )?.store
}

function inheritance(parent: ShardId, { id: shard, epoch, replicas }: Shard, store: StoreId): PlannedOperator {
  return {
    kind: 'add-replica',
    shard,
    epoch,
    scheduler: 'split',
    reason: `it inherits the requested learner on store ${store} from shard ${parent}`,
    numbers: {},
    steps: [{ what: 'add-learner', shard, store }],
    bytesToSend: 0,
    influence: [{ shard, replicas: replicas.map((replica) => replica.store), leader: undefined }],
  }
}
