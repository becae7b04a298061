/** Plans how to spread the shards that are about to be loaded evenly over the stores. */
import { PLAN_SETTINGS_DEFAULT } from '../../../shard-map/index.ts'
import { weightOf } from '../../../src/base/index.ts'

export interface ScatterStore {
  readonly id: string
  readonly labels: Readonly<Record<string, string>>
}

export interface ScatterShard {
  readonly id: number
  readonly voters: readonly string[]
}

export interface Placement {
  readonly shard: number
  readonly moves: readonly { readonly from: string; readonly to: string }[]
  readonly leader: string
}

/** `stores` are those that may receive replicas and leaders. A move never weakens the isolation of a shard. */
export function planScatter(shards: readonly ScatterShard[], stores: readonly ScatterStore[]): Placement[] {
  const loads = stores
    .map((store) => ({ ...store, weight: weightOf(store.labels), replicas: 0, leaders: 0 }))
    .filter(({ weight }) => weight > 0)
  type Load = (typeof loads)[number]
  // The first candidate wins a tie.
  const emptiest = (candidates: readonly Load[], count: 'replicas' | 'leaders'): Load =>
    candidates.reduce((best, each) => ((each[count] + 1) / each.weight < (best[count] + 1) / best.weight ? each : best))
  return shards.flatMap(({ id, voters }) => {
    const placed = loads.filter((store) => voters.includes(store.id))
    // A shard with a replica on an unsuitable store is left to the placement driver.
    if (placed.length === 0 || placed.length < voters.length) return []
    const moves: Placement['moves'][number][] = []
    for (const [position, from] of placed.entries()) {
      const free = loads.filter((to) => !placed.includes(to) && !voters.includes(to.id))
      const to = emptiest([from, ...free.filter((each) => keepsIsolation(from, each, placed))], 'replicas')
      if (to !== from) moves.push({ from: from.id, to: to.id })
      placed[position] = to
      to.replicas++
    }
    const leader = emptiest(placed, 'leaders')
    leader.leaders++
    return [{ shard: id, moves, leader: leader.id }]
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
