/** Scenarios in which three stores grow to twelve. They must end balanced and in copysets, after few moves. */
import { healthyStore, PLACEMENT_SHARD, QUIET_SHARD } from '../../../shard-map/index.ts'
import { type ModelCluster, ROUND_MS } from './model.ts'
import type { Invariant, Scenario } from './scenario.ts'

interface Growth {
  readonly name: string
  readonly shards: number
  /** The mean size of a shard. */
  readonly bytes?: number
  readonly writesPerSecond?: number
  /** The zone of each store, one letter each. */
  readonly zones?: string
  /** The rounds between two joins. By default, all stores join together. */
  readonly interval?: number
}

const INITIAL_STORES = 3
const STORES = 12
const PEERS_MAX = 4
const MOVES_RATIO_MAX = 1.5
const BALANCE_MS_MAX = 30_000
const BYTES = 32 << 20

const GROWTHS: readonly Growth[] = [
  { name: 'grown', shards: 240, bytes: BYTES },
  { name: 'grown-empty', shards: 32 },
  { name: 'grown-in-zones', shards: 32, zones: 'abcaaabbbccc' },
  { name: 'grown-under-load', shards: 32, bytes: BYTES, writesPerSecond: 300 },
  { name: 'grown-in-steps', shards: 32, interval: 20 },
  { name: 'grown-in-steps-and-zones', shards: 32, interval: 20, zones: 'abcabcabcabc' },
]

export const GROWTH_SCENARIOS: readonly Scenario[] = GROWTHS.map(scenarioOf)

function scenarioOf(growth: Growth): Scenario {
  const { name, shards, bytes = 0, writesPerSecond = 0, zones, interval = 0 } = growth
  const lastJoin = (STORES - INITIAL_STORES - 1) * interval
  return {
    name,
    description: `three stores with ${shards} shards grow to twelve, ${interval === 0 ? 'at once' : 'one at a time'}`,
    sizes: 'even',
    shape: { stores: 0, shards: 0 },
    settings: { merge: { bytes: 0, opsPerSecond: 0, afterSplitMs: 0, shardsMin: shards } },
    roundsMin: lastJoin,
    mayMoveAgain: true,
    invariants: [
      endsInCopysets,
      endsBalanced,
      movesAtMost(MOVES_RATIO_MAX * necessaryMoves(growth)),
      ...(bytes === 0 ? [settlesAfter(lastJoin)] : []),
    ],
    disturb: (cluster, _shape, random) => {
      const join = (round: number): void => {
        for (let i = 0; i < STORES; i++) {
          if (round !== Math.max(0, i - INITIAL_STORES) * interval) continue
          const labels = zones === undefined ? {} : { zone: zones.charAt(i) }
          cluster.join(healthyStore({ id: `s${i + 1}`, labels, state: 'up' }))
        }
      }
      join(0)
      cluster.onRound(join)
      const keyAt = (i: number): string => (i === 0 ? '' : `k${String(i).padStart(6, '0')}`)
      const epoch = { membership: 1, range: 1 }
      const votersOf = (id: number) =>
        [1, 2, 3].map((n) => ({ id: 3 * id + n, store: `s${n}`, role: 'voter' as const }))
      cluster.put(
        { id: PLACEMENT_SHARD, start: '', end: undefined, epoch, replicas: votersOf(PLACEMENT_SHARD) },
        { ...QUIET_SHARD, leader: 's3' },
      )
      for (let i = 0; i < shards; i++) {
        const id = PLACEMENT_SHARD + 1 + i
        cluster.put(
          { id, start: keyAt(i), end: i + 1 === shards ? undefined : keyAt(i + 1), epoch, replicas: votersOf(id) },
          {
            ...QUIET_SHARD,
            leader: `s${1 + (i % INITIAL_STORES)}`,
            bytes: Math.round(bytes * (0.5 + random.unit())),
            writesPerSecond,
          },
        )
      }
    },
  }
}

/** Each new store must receive its share of the cluster that it joins. */
function necessaryMoves({ shards, interval, zones }: Growth): number {
  let moves = 0
  for (let i = INITIAL_STORES; i < STORES; i++) {
    const stores = interval === undefined ? STORES : i + 1
    const inZone = zones && [...zones.slice(0, stores)].filter((zone) => zone === zones[i]).length
    moves += shards / (inZone || stores / INITIAL_STORES)
  }
  return moves
}

/** For each store, the stores of each of its data shards. */
function layoutOf(cluster: ModelCluster): string[][][] {
  const shards = [...cluster.shards.values()]
    .filter(({ shard }) => shard.id !== PLACEMENT_SHARD)
    .map(({ shard }) => shard.replicas.map(({ store }) => store))
  return [...cluster.index.stores()].map(({ id }) => shards.filter((stores) => stores.includes(id)))
}

function endsInCopysets(cluster: ModelCluster): ReturnType<Invariant> {
  return {
    atEnd: () => {
      const peers = layoutOf(cluster).reduce((sum, shards) => sum + new Set(shards.flat()).size - 1, 0) / STORES
      return peers > PEERS_MAX ? `a store has ${peers.toFixed(1)} peers on average` : undefined
    },
  }
}

function endsBalanced(cluster: ModelCluster): ReturnType<Invariant> {
  return {
    atEnd: () => {
      const counts = layoutOf(cluster).map((shards) => shards.length)
      const mean = (INITIAL_STORES * cluster.index.dataShardCount) / STORES
      const tolerance = Math.max(1, mean * cluster.index.settings.balance.toleranceRatio)
      return counts.some((count) => Math.abs(count - mean) > tolerance)
        ? `the stores hold ${counts.join(', ')} replicas`
        : undefined
    },
  }
}

function movesAtMost(max: number): Invariant {
  return (cluster) => ({
    atEnd: () =>
      cluster.replicaMoves > max ? `${cluster.replicaMoves} replicas moved, more than ${Math.floor(max)}` : undefined,
  })
}

function settlesAfter(lastJoin: number): Invariant {
  return (cluster) => ({
    beforeOperator: ({ kind, shard }) => {
      const ms = (cluster.round - lastJoin) * ROUND_MS
      return ms > BALANCE_MS_MAX ? `${kind} of shard ${shard}, ${ms / 1000} s after the last join` : undefined
    },
  })
}
