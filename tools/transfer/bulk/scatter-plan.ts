/** Plans how to spread the shards that are about to be loaded evenly over the stores. */
import { PLAN_SETTINGS_DEFAULT } from '../../../shard-map/index.ts'
import { weightOf } from '../../../src/base/index.ts'

export interface ScatterStore {
  readonly id: string
  readonly labels: Readonly<Record<string, string>>
  /** False if the store may not receive replicas or leaders. */
  readonly isAccepting: boolean
}

export interface ScatterShard {
  readonly id: number
  readonly voters: readonly string[]
  /** A move to one of these stores would promote its learner. */
  readonly learners: readonly string[]
}

export interface Placement {
  readonly shard: number
  readonly moves: readonly { readonly from: string; readonly to: string }[]
  /** Undefined if none of the shard's stores may receive leaders. */
  readonly leader: string | undefined
}

/** Whether two stores belong to the same copyset. */
export type ClosePeers = (a: string, b: string) => boolean

/** As for the balancer, two stores of a copyset share more than this fraction of their shards. */
const SHARED_MIN = 0.4

export function closePeers(shards: readonly ScatterShard[]): ClosePeers {
  const counts = new Map<string, Map<string, number>>()
  const shared = (a: string, b: string): number => counts.get(a)?.get(b) ?? 0
  for (const { voters } of shards)
    for (const a of voters) for (const b of voters) counts.set(a, (counts.get(a) ?? new Map()).set(b, shared(a, b) + 1))
  return (a, b) => shared(a, b) > SHARED_MIN * Math.max(shared(a, a), shared(b, b))
}

/**
 * `stores` must include all voters. Replicas leave the stores that accept none where possible, but a move never weakens
 * the isolation of a shard. Among equally full stores, a shard's replicas go to the same copyset.
 */
export function planScatter(
  shards: readonly ScatterShard[],
  stores: readonly ScatterStore[],
  areClose: ClosePeers,
  leaderZone?: string,
): Placement[] {
  const loads = stores.map((store) => ({
    ...store,
    weight: store.isAccepting ? weightOf(store.labels) : 0,
    replicas: 0,
    leaders: 0,
  }))
  type Load = (typeof loads)[number]
  // The first candidate wins a tie. A store of weight 0 is infinitely full.
  const emptiest = (candidates: readonly Load[], count: 'replicas' | 'leaders'): Load =>
    candidates.reduce((best, each) => ((each[count] + 1) / each.weight < (best[count] + 1) / best.weight ? each : best))
  return shards.map(({ id, voters, learners }) => {
    // Stores of weight 0 have the first choice of a target.
    const placed = loads
      .filter((store) => voters.includes(store.id))
      .sort((a, b) => Math.sign(a.weight) - Math.sign(b.weight))
    const moves: Placement['moves'][number][] = []
    for (const [position, from] of placed.entries()) {
      const free = loads.filter(
        (to) => to.weight > 0 && !placed.includes(to) && !voters.includes(to.id) && !learners.includes(to.id),
      )
      const chosen = placed.slice(0, position)
      const affinity = (store: Load): number => chosen.filter((peer) => areClose(peer.id, store.id)).length
      const candidates = [from, ...free.filter((each) => keepsIsolation(from, each, placed))]
      candidates.sort((a, b) => affinity(b) - affinity(a))
      const to = emptiest(candidates, 'replicas')
      if (to !== from) moves.push({ from: from.id, to: to.id })
      placed[position] = to
      to.replicas++
    }
    const eligible = placed.filter(({ weight }) => weight > 0)
    if (eligible.length === 0) return { shard: id, moves, leader: undefined }
    const preferred = eligible.filter(({ labels }) => leaderZone !== undefined && labels.zone === leaderZone)
    const leader = emptiest(preferred.length > 0 ? preferred : eligible, 'leaders')
    leader.leaders++
    return { shard: id, moves, leader: leader.id }
  })
}

function keepsIsolation(from: ScatterStore, to: ScatterStore, placed: readonly ScatterStore[]): boolean {
  return PLAN_SETTINGS_DEFAULT.isolationLabels.every((label) => {
    const value = to.labels[label]
    return (
      value === from.labels[label] || (value !== undefined && placed.every(({ labels }) => labels[label] !== value))
    )
  })
}
