/**
 * Computes each store's ideal share. Shares are proportional to weights but capped by isolation. For example, with
 * three replicas in three zones, each zone holds one replica of every shard, however many stores it has. Without the
 * caps, balancing would aim for a distribution that isolation forbids. Disks cap the shares in the same way: a store's
 * share is at most its current replicas plus its remaining room, so it declines gradually as the disk fills.
 */
import type { DiskUsage } from './disk-usage.ts'
import { leaderWeight, writeWeight } from './eligibility.ts'
import { type Dimension, type IndexedStore, isAccepting } from './index-entries.ts'
import type { PlacementIndex } from './placement-index.ts'

/** The ideal replicas per shard for each store in balancing. The sum is the replication factor where possible. */
export function replicaShares(
  index: PlacementIndex,
  disks: DiskUsage,
  amount: 'replicas' | 'bytes',
): ReadonlyMap<IndexedStore, number> {
  const { settings } = index
  const stores = [...index.stores()].filter(isAccepting)
  const totals = {
    replicas: sumOf(stores, ({ planned }) => planned.replicas),
    bytes: sumOf(stores, ({ planned }) => planned.bytes),
  }
  const replicaBytes = Math.max(1, totals.bytes / Math.max(1, totals.replicas))
  const shares = new Map<IndexedStore, number>()
  for (const store of stores) {
    const fitting = Math.floor(disks.roomBytes(store) / (replicaBytes + disks.headroomBytes(store)))
    const most = store.planned[amount] + fitting * (amount === 'bytes' ? replicaBytes : 1)
    shares.set(store, Math.min(1, (settings.replicas * most) / Math.max(1, totals[amount])))
  }
  share(stores, settings.replicas, settings.replicas, 0, settings.isolationLabels.length, shares)
  return shares
}

function sumOf(stores: readonly IndexedStore[], amountOf: (store: IndexedStore) => number): number {
  return stores.reduce((sum, store) => sum + amountOf(store), 0)
}

/** Distributes a dimension's total on these stores and the `emptying` ones according to the replica shares. */
export function replicaIdeals(
  shares: ReadonlyMap<IndexedStore, number>,
  dimension: Dimension,
  emptying: readonly IndexedStore[] = [],
): Map<IndexedStore, number> {
  return spread(new Map([...shares, ...emptying.map((store) => [store, 0] as const)]), dimension)
}

/** Distributes leaders or requests by weight alone. Stores with slow disks get no share. */
export function leaderIdeals(index: PlacementIndex, dimension: Dimension): Map<IndexedStore, number> {
  const weights = new Map<IndexedStore, number>()
  for (const store of index.stores())
    if (isAccepting(store)) weights.set(store, dimension === 'writes' ? writeWeight(store) : leaderWeight(store))
  return spread(weights, dimension)
}

function spread(shares: ReadonlyMap<IndexedStore, number>, dimension: Dimension): Map<IndexedStore, number> {
  let amount = 0
  let sum = 0
  for (const [store, share] of shares) {
    amount += store.planned[dimension]
    sum += share
  }
  const ideals = new Map<IndexedStore, number>()
  for (const [store, share] of shares) ideals.set(store, sum > 0 ? (amount * share) / sum : 0)
  return ideals
}

/**
 * Recursively distributes `amount` replicas per shard over the label hierarchy. These stores can hold at most
 * `together` replicas of any one shard. `shares` holds each store's cap, which is replaced by its share.
 */
function share(
  stores: readonly IndexedStore[],
  amount: number,
  together: number,
  level: number,
  levels: number,
  shares: Map<IndexedStore, number>,
): void {
  const groups = groupsAt(stores, level, levels)
  // The largest number per group when `together` replicas are spread evenly.
  const each = Math.max(1, Math.ceil(together / groups.length))
  const caps = groups.map((group) =>
    Math.min(
      each,
      sumOf(group, (store) => shares.get(store) ?? 0),
    ),
  )
  const weights = groups.map((group) => sumOf(group, ({ statistics }) => statistics.weight))
  const parts = waterFill(amount, weights, caps)
  for (const [i, group] of groups.entries()) {
    const part = parts[i] as number
    if (level >= levels) shares.set(group[0] as IndexedStore, part)
    else share(group, part, Math.min(each, group.length), level + 1, levels, shares)
  }
}

/** Groups stores by the label at `level`. Below the last label, each store is its own group. */
function groupsAt(stores: readonly IndexedStore[], level: number, levels: number): IndexedStore[][] {
  if (level >= levels) return stores.map((store) => [store])
  const groups = new Map<number, IndexedStore[]>()
  const alone: IndexedStore[][] = []
  for (const store of stores) {
    const value = store.labelValues[level] as number
    const group = groups.get(value)
    if (value === 0) alone.push([store])
    else if (group === undefined) groups.set(value, [store])
    else group.push(store)
  }
  return [...groups.values(), ...alone]
}

/** Water-filling: divides an amount by weight and redistributes any excess above a cap. */
function waterFill(amount: number, weights: readonly number[], caps: readonly number[]): number[] {
  const parts = weights.map(() => 0)
  let open = weights.map((_, i) => i)
  let rest = amount
  while (open.length > 0 && rest > 0) {
    const sum = open.reduce((total, i) => total + (weights[i] as number), 0)
    const level = rest / sum
    const full = open.filter((i) => level * (weights[i] as number) >= (caps[i] as number))
    if (full.length === 0) {
      for (const i of open) parts[i] = level * (weights[i] as number)
      break
    }
    for (const i of full) {
      parts[i] = caps[i] as number
      rest -= caps[i] as number
    }
    open = open.filter((i) => !full.includes(i))
  }
  return parts
}
