/**
 * Generates clusters with zones and racks, and shards of even or skewed size. Replicas start fully isolated and
 * balanced by count; the scenarios then add faults.
 */
import {
  healthyStore,
  PLACEMENT_SHARD,
  PLAN_SETTINGS_DEFAULT,
  PlacementIndex,
  type PlannedOperator,
  type PlanSettings,
  QUIET_SHARD,
  type Replica,
  type Shard,
  type ShardStatistics,
  type StoreStatistics,
} from '../../../shard-map/index.ts'
import type { SeededRandom } from '../../../src/base/index.ts'
import { ModelCluster } from './model.ts'

const MiB = 1 << 20
const ZONES = 5
/** A scenario that builds its own shards can use the ids below this one. */
const CUSTOM_IDS = 1_000_000
const EPOCH = { membership: 1, range: 1 }

export interface Shape {
  readonly stores: number
  readonly shards: number
  readonly sizes: 'even' | 'skewed'
  /** Extra rounds that each copy of a replica takes, as on overloaded machines. */
  readonly copyDelay?: number
}

/** The production settings, plus rack isolation and a low merge threshold so that few shards qualify. */
export const SIM_SETTINGS: PlanSettings = {
  ...PLAN_SETTINGS_DEFAULT,
  isolationLabels: ['zone', 'rack', 'host'],
  merge: { ...PLAN_SETTINGS_DEFAULT.merge, bytes: MiB / 4 },
}

/** Stores per rack. At least two, so that losing a rack differs from losing a store. */
function rackSize(stores: number): number {
  return Math.max(2, Math.round(stores / 50))
}

export function syntheticStore(place: number, stores: number): StoreStatistics {
  const zone = place % ZONES
  const rack = Math.floor(place / ZONES / rackSize(stores))
  const id = `s${String(place).padStart(5, '0')}`
  return healthyStore({
    id,
    labels: { zone: `z${zone}`, rack: `z${zone}r${rack}`, host: `h${place}` },
    state: 'up',
  })
}

export function syntheticCluster(
  shape: Shape,
  random: SeededRandom,
  operatorsPerStore = SIM_SETTINGS.limits.operatorsPerStore,
  settings: Partial<PlanSettings> = {},
): ModelCluster {
  const limits = { ...SIM_SETTINGS.limits, operatorsPerStore, snapshotsPerStore: operatorsPerStore }
  const index = new PlacementIndex({ ...SIM_SETTINGS, limits, ...settings })
  const cluster = new ModelCluster(
    index,
    shape.shards === 0 ? CUSTOM_IDS : 4 * shape.shards + 100,
    (operator) => durationOf(operator) + (operator.bytesToSend > 0 ? (shape.copyDelay ?? 0) : 0),
  )
  const zones: StoreStatistics[][] = Array.from({ length: ZONES }, () => [])
  for (let place = 0; place < shape.stores; place++) {
    const store = syntheticStore(place, shape.stores)
    cluster.setStore(store)
    zones[place % ZONES]?.push(store)
  }
  const next = new Array<number>(ZONES).fill(0)
  const take = (zone: number): string => {
    const members = zones[zone] as StoreStatistics[]
    const turn = (next[zone] as number) % members.length
    // Shuffle on each pass, so that each store shares shards with many others.
    if (turn === 0) shuffle(members, random)
    next[zone] = turn + 1
    return (members[turn] as StoreStatistics).id
  }
  let replicaId = shape.shards + 100
  const led = new Map<string, number>()
  for (let i = 0; i < shape.shards; i++) {
    const replicas: Replica[] = []
    for (let r = 0; r < SIM_SETTINGS.replicas; r++) {
      // Alternate strides of 1 and 2, so that every pair of zones occurs.
      const zone = (i + r * (1 + (Math.floor(i / ZONES) % 2))) % ZONES
      replicas.push({ id: replicaId++, store: take(zone), role: 'voter' })
    }
    const shard: Shard = {
      id: PLACEMENT_SHARD + 1 + i,
      start: i === 0 ? '' : keyAt(i),
      end: i + 1 === shape.shards ? undefined : keyAt(i + 1),
      epoch: EPOCH,
      replicas,
    }
    cluster.put(shard, syntheticStatistics(shape, random, leastLeading(replicas, led)))
  }
  return cluster
}

function shuffle<T>(members: T[], random: SeededRandom): void {
  for (let i = members.length - 1; i > 0; i--) {
    const other = random.below(i + 1)
    const member = members[i] as T
    members[i] = members[other] as T
    members[other] = member
  }
}

/** Assigns leadership to the replica whose store has the fewest leaders so far. */
function leastLeading(replicas: readonly Replica[], led: Map<string, number>): string {
  const leaders = (store: string): number => led.get(store) ?? 0
  const { store } = replicas.reduce((best, replica) => (leaders(replica.store) < leaders(best.store) ? replica : best))
  led.set(store, leaders(store) + 1)
  return store
}

/** Requests per second on an average store. */
const OPS_OF_STORE = 2000

function syntheticStatistics(shape: Shape, random: SeededRandom, leader: string): ShardStatistics {
  const size = shape.sizes === 'even' ? 32 * (0.9 + 0.2 * random.unit()) : 16 * Math.exp(bell(random))
  const bytes = Math.round(Math.min(90, size) * MiB)
  const ops = (OPS_OF_STORE * shape.stores) / shape.shards
  return {
    ...QUIET_SHARD,
    leader,
    bytes,
    keys: Math.round(bytes / 512),
    readsPerSecond: 0.7 * ops * (0.9 + 0.2 * random.unit()),
    writesPerSecond: 0.3 * ops * (0.9 + 0.2 * random.unit()),
  }
}

/** Readable fixed-width keys that sort in numeric order. */
function keyAt(i: number): string {
  return `k${String(i).padStart(9, '0')}`
}

/** A leadership transfer takes one round. Other operators take two, plus one per 32 MiB copied. */
function durationOf({ kind, bytesToSend }: PlannedOperator): number {
  return kind === 'transfer-leader' ? 1 : 2 + Math.ceil(bytesToSend / (32 * MiB))
}

/** Approximates a standard normal variate by summing twelve uniform samples. */
function bell(random: SeededRandom): number {
  let sum = -6
  for (let i = 0; i < 12; i++) sum += random.unit()
  return sum
}
