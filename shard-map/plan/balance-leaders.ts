/**
 * A standalone, deterministic leader balancer that works on plain lists and distributes leaders in proportion to store
 * weights. The placement driver uses the indexed scheduler in `schedulers/spread-leaders.ts` instead.
 *
 * It cannot oscillate. Transfers in progress count as complete, and a transfer is planned only if the source remains at
 * least as loaded as the target, with `tolerance` on both sides. Each transfer lowers the sum of leaders²/weight.
 */
import type { ShardId, StoreId } from '../types.ts'

export interface LedShard {
  readonly shard: ShardId
  readonly leader: StoreId
  /** Eligible leaders: stores that are up and have a caught-up voter. */
  readonly candidates: readonly StoreId[]
}

export interface LeaderStore {
  readonly id: StoreId
  /** Relative share of leaders, normally 1. A store with weight 0 should have none. */
  readonly weight: number
  /** Whether the store can receive leaders: it is up and not draining. */
  readonly accepts: boolean
  /** Move all leaders off this store regardless of balance, for a drain or decommission. */
  readonly evict: boolean
}

export interface LeaderTransfer {
  readonly shard: ShardId
  readonly from: StoreId
  readonly to: StoreId
}

export interface PlannedTransfer extends LeaderTransfer {
  /** A human-readable explanation. */
  readonly reason: string
  /** Actual and ideal leader counts before this transfer, including transfers in progress. */
  readonly numbers: {
    readonly fromLeaders: number
    readonly toLeaders: number
    readonly fromIdeal: number
    readonly toIdeal: number
  }
}

export interface LeaderBalanceInput {
  readonly shards: readonly LedShard[]
  readonly stores: readonly LeaderStore[]
  /** Transfers in progress. Their shards are skipped. */
  readonly inFlight: readonly LeaderTransfer[]
  /** The allowed deviation in leaders, in either direction. Must not be negative; 0.5 is a typical value. */
  readonly tolerance: number
  readonly transfersMax: number
}

/**
 * Plans up to `transfersMax` leadership transfers, evictions first.
 *
 * @example
 * const transfers = planLeaderBalance({ shards, stores, inFlight: [], tolerance: 0.5, transfersMax: 16 })
 */
export function planLeaderBalance(input: LeaderBalanceInput): readonly PlannedTransfer[] {
  const stores = new Map(input.stores.map((store) => [store.id, store]))
  const leaders = new Map(input.stores.map((store) => [store.id, 0]))
  const moved = new Map(input.inFlight.map((transfer) => [transfer.shard, transfer.to]))
  /** Shards without a transfer in progress, by leader store. */
  const movable = new Map<StoreId, LedShard[]>()
  for (const shard of input.shards) {
    const leader = moved.get(shard.shard) ?? shard.leader
    leaders.set(leader, (leaders.get(leader) ?? 0) + 1)
    if (moved.has(shard.shard)) continue
    const list = movable.get(leader)
    if (list === undefined) movable.set(leader, [shard])
    else list.push(shard)
  }
  const weights = input.stores
    .filter((store) => store.accepts && !store.evict)
    .reduce((sum, store) => sum + store.weight, 0)
  const state: State = { stores, leaders, movable, perWeight: weights > 0 ? input.shards.length / weights : 0 }
  const plan: PlannedTransfer[] = []
  while (plan.length < input.transfersMax) {
    const next = evictNext(state) ?? balanceNext(state, input.tolerance)
    if (next === undefined) break
    plan.push(next)
    const list = movable.get(next.from) ?? []
    const index = list.findIndex((shard) => shard.shard === next.shard)
    list.splice(index, 1)
    leaders.set(next.from, count(state, next.from) - 1)
    leaders.set(next.to, count(state, next.to) + 1)
  }
  return plan
}

interface State {
  readonly stores: ReadonlyMap<StoreId, LeaderStore>
  readonly leaders: Map<StoreId, number>
  readonly movable: ReadonlyMap<StoreId, LedShard[]>
  /** The ideal number of leaders for a store of weight 1. */
  readonly perWeight: number
}

function count(state: State, store: StoreId): number {
  return state.leaders.get(store) ?? 0
}

/** Leaders per unit of weight. Infinite for a store of weight 0 that has any leader. */
function fullness(store: LeaderStore, leaders: number): number {
  if (store.weight > 0) return leaders / store.weight
  return leaders > 0 ? Number.POSITIVE_INFINITY : 0
}

/** Plans one transfer from an evicted store to the least loaded eligible store. */
function evictNext(state: State): PlannedTransfer | undefined {
  for (const store of state.stores.values()) {
    if (!store.evict) continue
    for (const shard of state.movable.get(store.id) ?? []) {
      const to = emptiest(state, shard)
      if (to !== undefined) return planned(state, shard, store, to, `store ${store.id} is being drained of leaders`)
    }
  }
  return undefined
}

/** Plans one transfer from the most loaded possible source to the least loaded target, if beyond the tolerance. */
function balanceNext(state: State, tolerance: number): PlannedTransfer | undefined {
  const sources = [...state.stores.values()]
    .filter((store) => !store.evict)
    .sort((a, b) => compare(fullness(b, count(state, b.id)), fullness(a, count(state, a.id))) || (a.id < b.id ? -1 : 1))
  for (const from of sources) {
    let best: { readonly shard: LedShard; readonly to: LeaderStore; readonly after: number } | undefined
    // The source's score halfway through the transfer, less the tolerance.
    const sourceAfter =
      from.weight > 0 ? fullness(from, count(state, from.id) - 0.5 - tolerance) : Number.POSITIVE_INFINITY
    for (const shard of state.movable.get(from.id) ?? []) {
      const to = emptiest(state, shard)
      if (to === undefined) continue
      const after = fullness(to, count(state, to.id) + 0.5 + tolerance)
      if (after < sourceAfter && (best === undefined || after < best.after)) best = { shard, to, after }
    }
    if (best === undefined) continue
    const numbers = `${count(state, from.id)} leaders on ${from.id}, ${count(state, best.to.id)} on ${best.to.id}`
    return planned(state, best.shard, from, best.to, `${numbers}: more than ${tolerance} off balance on both sides`)
  }
  return undefined
}

function emptiest(state: State, shard: LedShard): LeaderStore | undefined {
  let best: LeaderStore | undefined
  for (const id of shard.candidates) {
    const store = state.stores.get(id)
    if (store === undefined || !store.accepts || store.evict || store.weight <= 0 || id === shard.leader) continue
    if (best === undefined || fullness(store, count(state, id) + 1) < fullness(best, count(state, best.id) + 1))
      best = store
  }
  return best
}

function planned(state: State, shard: LedShard, from: LeaderStore, to: LeaderStore, reason: string): PlannedTransfer {
  const ideal = (store: LeaderStore): number => (store.accepts && !store.evict ? state.perWeight * store.weight : 0)
  return {
    shard: shard.shard,
    from: from.id,
    to: to.id,
    reason,
    numbers: {
      fromLeaders: count(state, from.id),
      toLeaders: count(state, to.id),
      fromIdeal: ideal(from),
      toIdeal: ideal(to),
    },
  }
}

/** Unlike subtraction, this handles two infinite values. */
function compare(a: number, b: number): number {
  return a === b ? 0 : a < b ? -1 : 1
}
