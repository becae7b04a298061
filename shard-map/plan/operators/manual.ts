/**
 * Plans operators for the manual commands `shard move`, `add-replica`, `remove-replica`, `transfer-leader`, `split` and
 * `merge`. Dry runs and real runs use the same plan. Manual requests bypass rate limits but not safety checks.
 */
import type { Key, ShardId, StoreId } from '../../types.ts'
import { type IndexedShard, type IndexedStore, isAccepting } from '../index-entries.ts'
import type { PlacementIndex } from '../placement-index.ts'
import { mergeInto, rightNeighbour } from '../schedulers/merge.ts'
import { byDispensability } from '../schedulers/repair.ts'
import { middleOfLoad, splitAt } from '../schedulers/split.ts'
import { votersOf } from '../voters.ts'
import { addLearner, addVoter, dropLearner, dropVoter, promoteLearner, replaceVoter, transferLeader } from './expand.ts'
import { type Plan, refusePlan } from './operator.ts'

export type HandRequest =
  | { readonly kind: 'move'; readonly shard: ShardId; readonly from: StoreId; readonly to: StoreId }
  | {
      readonly kind: 'add-replica'
      readonly shard: ShardId
      readonly store: StoreId
      readonly role: 'voter' | 'learner'
    }
  /** Makes a learner a voter. If the shard has enough voters, the learner replaces one. */
  | { readonly kind: 'promote'; readonly shard: ShardId; readonly store: StoreId }
  | { readonly kind: 'remove-replica'; readonly shard: ShardId; readonly store: StoreId }
  | { readonly kind: 'transfer-leader'; readonly shard: ShardId; readonly store: StoreId }
  | { readonly kind: 'split'; readonly shard: ShardId; readonly key?: Key; readonly policy?: 'size' | 'load' }
  /** `with` names an adjacent shard and defaults to the right neighbour. */
  | { readonly kind: 'merge'; readonly shard: ShardId; readonly with?: ShardId }

const MANUAL = { scheduler: 'by-hand', reason: 'requested manually', numbers: {} } as const

/**
 * Plans the operator for a manual request, or returns a rejection with a `code`.
 *
 * @example
 * const plan = planByHand(index, { kind: 'move', shard: 2, from: 's1', to: 's4' })
 */
export function planByHand(index: PlacementIndex, request: HandRequest): Plan {
  const entry = index.shard(request.shard)
  if (entry === undefined) return refusePlan('shard-unknown', `there is no shard ${request.shard}`)
  const { settings } = index
  switch (request.kind) {
    case 'move':
      return withStore(index, request.from, (from) =>
        withStore(index, request.to, (to) => replaceVoter(entry, from, to, settings, MANUAL)),
      )
    case 'add-replica':
      return withStore(index, request.store, (store) =>
        (request.role === 'learner' ? addLearner : addVoter)(entry, store, settings, MANUAL),
      )
    case 'promote':
      return withStore(index, request.store, (store) => planPromotion(index, entry, store))
    case 'remove-replica':
      return withStore(index, request.store, (store) =>
        entry.shard.replicas[entry.stores.indexOf(store)]?.role === 'learner'
          ? dropLearner(entry, store, MANUAL)
          : dropVoter(entry, store, settings, MANUAL),
      )
    case 'transfer-leader':
      return withStore(index, request.store, (store) => transferLeader(entry, store, MANUAL))
    case 'split':
      return planManualSplit(index, entry, request)
    case 'merge':
      return planManualMerge(index, entry, request.with)
  }
}

/** Repair would remove a surplus voter, possibly the new one, so the promotion itself removes another. */
function planPromotion({ settings }: PlacementIndex, entry: IndexedShard, store: IndexedStore): Plan {
  const plan = promoteLearner(entry, store, MANUAL)
  if (!plan.ok) return plan
  if (!isAccepting(store)) return refusePlan('store-not-up', `store ${store.id} cannot receive voters now`)
  const voters = votersOf(entry)
  const [replaced] = voters.length < settings.replicas ? [] : byDispensability(entry, [...voters, store])
  return replaced === undefined ? plan : replaceVoter(entry, replaced, store, settings, MANUAL)
}

function planManualSplit(index: PlacementIndex, entry: IndexedShard, request: HandRequest & { kind: 'split' }): Plan {
  if (request.key !== undefined) return splitAt(index, entry, { keys: [request.key] }, MANUAL)
  if (request.policy !== 'load') return splitAt(index, entry, { policy: 'size' }, MANUAL)
  const middle = middleOfLoad(entry.shard, entry.statistics.keySamples, index.settings)
  if (middle.ok) return splitAt(index, entry, { keys: [middle.key] }, MANUAL)
  // The leader may have samples that it has not reported yet.
  return middle.code === 'no-samples' ? splitAt(index, entry, { policy: 'load' }, MANUAL) : middle
}

function planManualMerge(index: PlacementIndex, entry: IndexedShard, other: ShardId | undefined): Plan {
  const neighbour = other === undefined ? rightNeighbour(index, entry) : index.shard(other)
  if (neighbour === undefined) {
    return other === undefined
      ? refusePlan('no-neighbour', `shard ${entry.shard.id} has no neighbour on its right`)
      : refusePlan('shard-unknown', `there is no shard ${other}`)
  }
  const isLeft = neighbour.shard.end !== undefined && neighbour.shard.end === entry.shard.start
  return isLeft
    ? mergeInto(neighbour, entry, index.settings, MANUAL)
    : mergeInto(entry, neighbour, index.settings, MANUAL)
}

function withStore(index: PlacementIndex, id: StoreId, plan: (store: IndexedStore) => Plan): Plan {
  const store = index.store(id)
  return store === undefined ? refusePlan('store-unknown', `there is no store ${id}`) : plan(store)
}
