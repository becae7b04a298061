/**
 * Explains why replicas or leaders cannot move. It applies the schedulers' hard constraints and ignores their
 * concurrency limits, so a busy store is never an obstacle.
 */
import { consistencyProblem, leaderProblem, mayHost, spareBytes } from './eligibility.ts'
import { type IndexedShard, type IndexedStore, isAccepting, isLost } from './index-entries.ts'
import type { PlacementIndex } from './placement-index.ts'
import { promotableLearners } from './voters.ts'

const NAMED_STORES_MAX = 5
const MiB = 1 << 20

/** Returns the reason why the shards cannot each get a new voter, if any. They may be a sample of `totalBytes`. */
export function copyObstacle(
  index: PlacementIndex,
  shards: readonly IndexedShard[],
  totalBytes: number,
): string | undefined {
  const { settings } = index
  const stores = [...index.stores()].filter(({ statistics }) => statistics.state !== 'gone')
  const targets = stores.filter((store) => isAccepting(store) && spareBytes(store, settings) >= 0)
  const copied = shards.filter((entry) => promotableLearners(entry, settings).length === 0)
  for (const entry of copied) {
    if (targets.some((store) => mayHost(store, entry, settings))) continue
    const others = stores.filter((store) => !entry.stores.includes(store))
    const reason =
      others.length === 0 ? 'every store already has one' : listRejected(others, 'has too little disk space')
    return `no store can take a replica of shard ${entry.shard.id}: ${reason}`
  }
  const sampledBytes = bytesOf(shards)
  if (bytesOf(copied) === 0) return undefined
  const neededBytes = (bytesOf(copied) / sampledBytes) * totalBytes
  // An upper bound: each store takes as much as fits of the shards that it does not have yet.
  let room = 0
  for (const store of targets) {
    const share = bytesOf(copied.filter((entry) => mayHost(store, entry, settings))) / sampledBytes
    room += Math.min(spareBytes(store, settings), Math.ceil(share * totalBytes))
    if (room >= neededBytes) return undefined
  }
  return `the other stores have disk space for only ${Math.floor(room / MiB)} of ${Math.ceil(neededBytes / MiB)} MiB`
}

/** A decommission does not move a shard whose replicas differ. */
export function consistencyObstacle(shards: readonly IndexedShard[]): string | undefined {
  return shards.map(consistencyProblem).find((problem) => problem !== undefined)?.message
}

/** Membership changes need a leader. */
export function quorumObstacle(shards: readonly IndexedShard[]): string | undefined {
  const entry = shards.find(({ leader }) => leader === undefined || isLost(leader))
  return entry === undefined ? undefined : `shard ${entry.shard.id} has no leader`
}

/** Returns the reason why the shards cannot each get another leader, if any. */
export function transferObstacle(shards: Iterable<IndexedShard>): string | undefined {
  for (const entry of shards) {
    const others = entry.stores.filter((store) => store !== entry.leader)
    if (others.some((store) => isAccepting(store) && leaderProblem(store, entry) === undefined)) continue
    const reason = others.length === 0 ? 'it has only one replica' : listRejected(others, 'has no up-to-date voter')
    return `no other store can lead shard ${entry.shard.id}: ${reason}`
  }
  return undefined
}

export function bytesOf(shards: readonly IndexedShard[]): number {
  return shards.reduce((sum, { statistics }) => sum + statistics.bytes, 0)
}

/** `otherwise` is the reason for a store that is in service. */
function listRejected(stores: readonly IndexedStore[], otherwise: string): string {
  const named = stores
    .slice(0, NAMED_STORES_MAX)
    .map((store) => `${store.id} ${isAccepting(store) ? otherwise : unavailability(store)}`)
  return `${named.join(', ')}${stores.length > named.length ? `, and ${stores.length - named.length} more` : ''}`
}

function unavailability({ statistics: { state, liveness } }: IndexedStore): string {
  if (state !== 'up') return state === 'registered' ? 'has not joined' : `is ${state}`
  if (liveness !== 'up') return liveness === 'down' ? 'is down' : 'is unreachable'
  return 'has weight 0'
}
