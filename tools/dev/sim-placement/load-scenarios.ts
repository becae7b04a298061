/** Scenarios of load in batches, which the stores' own meter measures, and of merges after a cooldown. */
import { type Key, PLAN_SETTINGS_DEFAULT, shardCovers } from '../../../shard-map/index.ts'
import type { SeededRandom } from '../../../src/base/index.ts'
import { LoadMeter } from '../../../src/store/index.ts'
import { type ModelCluster, ROUND_MS } from './model.ts'
import type { Invariant, Scenario } from './scenario.ts'

const COOLDOWN_ROUNDS = 300
const MERGING = { merge: { ...PLAN_SETTINGS_DEFAULT.merge, afterSplitMs: COOLDOWN_ROUNDS * ROUND_MS, shardsMin: 1 } }
/** Enough for the five levels of merges that 32 shards need. */
const MERGE_ROUNDS = 150
const BATCH_KEYS = 500
const BATCHES_PER_ROUND = 10
/** Each counts as one operation. */
const RECORD = { revision: 1, value: new Uint8Array(4096) }
const WARM_UP_ROUNDS = 5

/** These keys sort after the start of every synthetic shard, so the last one receives them. */
const keyAt = (position: number): Key => `z${1_000_000_000 + position}`
const BUSY_KEYS = Array.from({ length: BATCH_KEYS }, (_, position) => keyAt(position))

const neverMergesBusyKeys: Invariant = (cluster) => ({
  beforeOperator: ({ other }) => {
    const shard = other && cluster.shards.get(other.shard)?.shard
    const isBusy = shard !== undefined && BUSY_KEYS.some((key) => shardCovers(shard, key))
    return isBusy ? `busy shard ${shard.id} is merged as cold` : undefined
  },
})

const spreadsBusyKeys: Invariant = (cluster) => ({
  atEnd: () => {
    const shards = [...cluster.shards.values()]
    const leaders = BUSY_KEYS.map((key) => shards.find(({ shard }) => shardCovers(shard, key))?.statistics.leader)
    const most = Math.max(...[...new Set(leaders)].map((id) => leaders.filter((each) => each === id).length))
    return most > BATCH_KEYS / 2 ? `one store serves ${most} of ${BATCH_KEYS} busy keys` : undefined
  },
})

const neverSplits: Invariant = () => ({
  beforeOperator: ({ kind, shard }) =>
    kind === 'split' ? `shard ${shard} is split, which spreads no load` : undefined,
})

const mergesAfterOneCooldown: Invariant = (cluster) => ({
  afterRound: () => {
    const { round, merges, shards } = cluster
    if (round < COOLDOWN_ROUNDS && merges > 0) return 'a shard was merged during its cooldown'
    return round >= COOLDOWN_ROUNDS + MERGE_ROUNDS && shards.size > 1 ? `${shards.size} empty shards remain` : undefined
  },
})

export const LOAD_SCENARIOS: readonly Scenario[] = [
  {
    name: 'batched-load',
    description: 'one small shard receives ten batches of 500 large values per second',
    sizes: 'even',
    shape: { stores: 5, shards: 5 },
    settings: { ...MERGING, split: { ...PLAN_SETTINGS_DEFAULT.split, sparedStoreShare: 0.5 } },
    mayMoveAgain: true,
    disturb: (cluster, _, random) => sendBatches(cluster, random, () => BUSY_KEYS),
    invariants: [neverMergesBusyKeys, spreadsBusyKeys],
  },
  {
    name: 'ascending-load',
    description: 'one small shard receives batches of ever higher keys',
    sizes: 'even',
    shape: { stores: 5, shards: 5 },
    settings: MERGING,
    disturb: (cluster, _, random) => {
      let position = 0
      sendBatches(cluster, random, () => BUSY_KEYS.map(() => keyAt(position++)))
    },
    invariants: [neverMergesBusyKeys, neverSplits],
  },
  {
    name: 'empty-shards',
    description: '32 empty shards have just been split',
    sizes: 'even',
    shape: { stores: 5, shards: 32 },
    settings: MERGING,
    roundsMin: COOLDOWN_ROUNDS + MERGE_ROUNDS,
    mayMoveAgain: true,
    disturb: (cluster) => empty(cluster, cluster.nowMs),
    invariants: [mergesAfterOneCooldown],
  },
]

function empty(cluster: ModelCluster, lastSplitMs?: number): void {
  for (const { shard, statistics } of [...cluster.shards.values()])
    cluster.put(shard, { ...statistics, bytes: 0, keys: 0, readsPerSecond: 0, writesPerSecond: 0, lastSplitMs })
}

/** Empties the cluster, and from then on reports the load that each shard's part of the batches causes. */
function sendBatches(cluster: ModelCluster, random: SeededRandom, nextBatch: () => readonly Key[]): void {
  empty(cluster)
  const meters = new Map([...cluster.shards.keys()].map((id) => [id, new LoadMeter(random)]))
  const measure = (): void => {
    const shards = [...cluster.shards.values()]
    for (const { shard } of shards) {
      if (meters.has(shard.id)) continue
      const parent = shards.find((each) => each.shard.end === shard.start)
      const [meter = new LoadMeter(random)] = meters.get(parent?.shard.id ?? 0)?.divide([shard.start]) ?? []
      meters.set(shard.id, meter)
    }
    const batches = Array.from({ length: BATCHES_PER_ROUND }, nextBatch)
    for (const { shard, statistics } of shards) {
      const meter = meters.get(shard.id) as LoadMeter
      for (const batch of batches) {
        const keys = batch.filter((key) => shardCovers(shard, key))
        if (keys.length > 0)
          meter.read(
            keys,
            0,
            keys.map(() => RECORD),
          )
      }
      meter.roll(ROUND_MS)
      cluster.put(shard, { ...statistics, ...meter.rates, keySamples: meter.sampler?.stableParts() ?? [] })
    }
  }
  for (let round = 0; round < WARM_UP_ROUNDS; round++) measure()
  cluster.onRound(measure)
}
