/** Determines which further failures every shard would survive, from the replicas that work now. */
import type { Replica, Shard, StoreId } from '../../../shard-map/index.ts'
import type { FindingDocument, StatusDocument } from '../documents/index.ts'
import { allShards, type ClusterState, isVoter, majorityOf, type StoreState } from './cluster-state.ts'
import { finding } from './findings.ts'
import { ranges } from './phrases.ts'

/** With fewer zones or voters, no placement survives the loss of every zone. */
const SPREAD_MIN = 3

type Stores = ReadonlyMap<StoreId, StoreState>

export function toleranceOf(state: ClusterState): NonNullable<StatusDocument['tolerance']> {
  const byId: Stores = new Map(state.stores.map((store) => [store.id, store]))
  const shards = allShards(state.map)
  const isServing = shards.length > 0 && state.leaderless.length === 0
  let stores = isServing ? Number.POSITIVE_INFINITY : 0
  let zone = isServing
  for (const shard of shards) {
    for (const voters of configurationsOf(shard)) {
      const working = voters.filter(({ store }) => isWorking(byId.get(store), shard))
      const spare = working.length - majorityOf(voters.length)
      // A store without a zone could be in any.
      const unlabelled = working.filter(({ store }) => byId.get(store)?.labels.zone === undefined).length
      stores = Math.max(0, Math.min(stores, spare))
      zone &&= mostInOneZone(working, byId) + unlabelled <= spare
    }
  }
  const anyStores = stores === 1 ? 'any one store' : `any ${stores} stores`
  const hasZones = state.stores.some(({ labels }) => labels.zone !== undefined)
  let summary = `tolerates the loss of ${anyStores}${hasZones ? ', but not of a zone' : ''}`
  if (zone) summary = `tolerates the loss of any one zone${stores > 1 ? `, or of ${anyStores}` : ''}`
  if ((state.consistency?.findings ?? []).length > 0)
    summary += '; however, a loss could discard the only right copy of a shard'
  return { stores, zone, summary: stores === 0 ? 'does not tolerate the loss of a store' : summary }
}

/** Reports shards that one zone could take down, although there are enough zones to prevent that. */
export function zoneFindings({ map, stores }: ClusterState): FindingDocument[] {
  const byId: Stores = new Map(stores.map((store) => [store.id, store]))
  if (new Set(stores.flatMap(({ labels }) => labels.zone ?? [])).size < SPREAD_MIN) return []
  const ids = allShards(map).flatMap(({ id, replicas }) => {
    const voters = replicas.filter(isVoter)
    return voters.length >= SPREAD_MIN && mostInOneZone(voters, byId) >= majorityOf(voters.length) ? [id] : []
  })
  if (ids.length === 0) return []
  const who = ids.length === 1 ? `shard ${ids[0]} has its` : `${ids.length} shards (${ranges(ids)}) have their`
  const general = finding('zone-majority', 'shards', `${who} majority in one zone`)
  return [{ ...general, advice: `${general.advice} \`flotilla explain ${ids[0]}\` shows any obstacle.` }]
}

/** During a joint configuration, both voter sets need a majority. */
function configurationsOf({ replicas }: Shard): readonly (readonly Replica[])[] {
  return [replicas.filter(isVoter), replicas.filter(({ role }) => role !== 'learner' && role !== 'incoming')]
}

function isWorking(store: StoreState | undefined, { id }: Shard): boolean {
  if (store?.answers !== true) return false
  return !store.conditions.some(({ code, shards }) => code === 'disk-stalled' || shards?.includes(id) === true)
}

function mostInOneZone(replicas: readonly Replica[], stores: Stores): number {
  const zones = replicas.flatMap(({ store }) => stores.get(store)?.labels.zone ?? [])
  return Math.max(0, ...zones.map((zone) => zones.filter((other) => other === zone).length))
}
