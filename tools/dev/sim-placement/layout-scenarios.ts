/** Scenarios that combine disks, zones, weights, learners and load. The stores are named s1, s2 and so on. */
import { PLACEMENT_SHARD, QUIET_SHARD, type StoreStatistics } from '../../../shard-map/index.ts'
import type { SeededRandom } from '../../../src/base/index.ts'
import { departedStoresEndEmpty, holdsReplicas, movesAtMost, movesOneWay } from './disk-invariants.ts'
import type { ModelCluster } from './model.ts'
import { ModelDisks } from './model-disks.ts'
import type { Invariant, Scenario } from './scenario.ts'
import { SIM_SETTINGS } from './synthetic.ts'

const MiB = 1 << 20

interface StoreLayout extends Partial<StoreStatistics> {
  readonly diskMiB: number
  readonly zone?: string | undefined
  /** The fraction of the disk that other programs use. */
  readonly other?: number
  readonly reserve?: number
}

interface ShardLayout {
  readonly sizeMiB: number
  /** Store numbers. The default is the first three stores. */
  readonly voters?: readonly number[]
  readonly learners?: readonly number[]
  readonly writesPerSecond?: number
}

function times<T>(length: number, create: (i: number) => T): T[] {
  return Array.from({ length }, (_, i) => create(i))
}

function build(
  cluster: ModelCluster,
  stores: readonly StoreLayout[],
  shards: readonly ShardLayout[],
  amplification = 1,
): void {
  const disks = new ModelDisks(cluster, amplification)
  for (const [i, { diskMiB, zone, other = 0.03, reserve = 0.01, ...statistics }] of stores.entries()) {
    const capacityBytes = Math.round(diskMiB * MiB)
    const disk = { capacityBytes, otherBytes: other * capacityBytes, reserveBytes: reserve * capacityBytes }
    disks.addStore(`s${i + 1}`, disk, { labels: zone === undefined ? {} : { zone }, ...statistics })
  }
  const key = (i: number): string => (i === 0 ? '' : `k${String(i).padStart(5, '0')}`)
  for (const [i, { sizeMiB, voters = [1, 2, 3], learners = [], writesPerSecond = 0 }] of shards.entries()) {
    const replicas = [...voters, ...learners].map(
      (n, r) => ({ id: 10_000 + 10 * i + r, store: `s${n}`, role: r < voters.length ? 'voter' : 'learner' }) as const,
    )
    const range = { start: key(i), end: i + 1 < shards.length ? key(i + 1) : undefined }
    const leader = replicas[i % voters.length]?.store
    const wantedLearners = learners.map((n) => `s${n}`)
    cluster.put(
      { id: PLACEMENT_SHARD + 1 + i, ...range, epoch: { membership: 1, range: 1 }, replicas },
      { ...QUIET_SHARD, leader, bytes: Math.round(sizeMiB * MiB), writesPerSecond, wantedLearners },
    )
  }
  cluster.elect()
  disks.measure()
  cluster.index.observeDisks(cluster.nowMs)
}

function buildRandom(cluster: ModelCluster, random: SeededRandom): void {
  const pick = <T>(...choices: T[]): T => choices[random.below(choices.length)] as T
  const storeCount = 4 + random.below(6)
  const shardCount = pick(12, 24, 40)
  const zones = pick('', '', 'ab', 'abc', 'abcd')
  const weights = pick([1], [0, 0.5, 1, 1, 1, 2])
  const diskSizes = pick([1], [0.2, 0.5, 1, 3], [0.2, 0.5, 1, 3])
  const others = pick([0.03], [0.03, 0.4, 0.7])
  const [sizeMiB, skew, writes, learnerShare] = [pick(8, 40), pick(0, 0.9), pick(0, 400), pick(0, 0.2)]
  const [amplification, usage, reserve] = [pick(0.5, 1, 1, 1.5), pick(0.3, 0.6, 0.8), pick(0.01, 0.1)]
  const diskMiB = (shardCount * sizeMiB * amplification) / usage
  const fault = pick<Partial<StoreStatistics>>(
    { liveness: 'down' },
    { liveness: 'suspect' },
    { state: 'decommissioning' },
  )
  const faulty = random.below(2 * storeCount)
  const stores = times(storeCount, (i) => ({
    zone: zones[i % Math.max(1, zones.length)],
    weight: pick(...weights),
    reserve,
    ...(i < 3 ? { diskMiB } : { diskMiB: diskMiB * pick(...diskSizes), other: pick(...others) }),
    ...(i === faulty ? fault : {}),
  }))
  const shards = times(shardCount, () => ({
    sizeMiB: sizeMiB * (1 + skew * (2 * random.unit() - 1)),
    writesPerSecond: writes * random.unit(),
    learners: random.unit() < learnerShare ? [4 + random.below(storeCount - 3)] : [],
  }))
  build(cluster, stores, shards, amplification)
}

const needsNoIsolation: Invariant = () => ({
  beforeOperator: ({ scheduler, shard }) =>
    scheduler === 'isolation' ? `shard ${shard} has lost its isolation` : undefined,
})

const COMMON = {
  sizes: 'even',
  shape: { stores: 0, shards: 0 },
  settings: { merge: { ...SIM_SETTINGS.merge, bytes: 0 }, split: { ...SIM_SETTINGS.split, bytes: 1024 * MiB } },
} as const

export const RANDOM_LAYOUT: Scenario = {
  ...COMMON,
  name: 'random-layout',
  description: 'three stores grow into a cluster with random disks, zones, weights, learners and load',
  mayMoveAgain: true,
  disturb: (cluster, _, random) => buildRandom(cluster, random),
}

export const LAYOUT_SCENARIOS: readonly Scenario[] = [
  ...([{ liveness: 'down' }, { state: 'decommissioning' }] as const).map(
    (fault): Scenario => ({
      ...COMMON,
      name: `staging-${'state' in fault ? 'decommission' : 'repair'}`,
      description: 'staging files fill the only target in the right zone',
      disturb: (cluster) => {
        const stores = [...'abcca'].map((zone, i) => ({ zone, diskMiB: 1000, reserve: 0.1, ...(i === 2 ? fault : {}) }))
        build(
          cluster,
          stores,
          times(8, () => ({ sizeMiB: 80 })),
        )
      },
      invariants: [needsNoIsolation, departedStoresEndEmpty],
    }),
  ),
  {
    ...COMMON,
    name: 'staging-above-watermark',
    description: 'the last staging file takes a small disk above the high watermark',
    disturb: (cluster) => {
      const stores = times(4, (i) => ({ diskMiB: i < 3 ? 20_000 : 800 }))
      build(
        cluster,
        stores,
        times(24, () => ({ sizeMiB: 40 })),
        1.5,
      )
    },
    invariants: [movesOneWay('s4'), movesAtMost(9)],
  },
  {
    ...COMMON,
    name: 'learners-and-weight-0',
    description: 'a store of weight 0 has both voters and requested learners',
    disturb: (cluster) => {
      const stores = times(5, (i) => ({ diskMiB: 100_000, weight: i === 3 ? 0 : 1 }))
      const shards = times(48, (i) => ({
        sizeMiB: 32,
        ...(i < 12 ? { learners: [4] } : { voters: [1 + (i % 2), 3, 4] }),
      }))
      build(cluster, stores, shards)
    },
    invariants: [holdsReplicas('s4', 12, 12, 75)],
  },
  {
    ...COMMON,
    name: 'full-disks-and-weight-0',
    description: 'only disks above the low watermark can take the replicas of a store of weight 0',
    disturb: (cluster) => {
      const stores = [0.03, 0.66, 0.66, 0.03].map((other, i) => ({ diskMiB: 20_000, other, weight: i === 3 ? 0 : 1 }))
      build(
        cluster,
        stores,
        times(40, (i) => ({ sizeMiB: 50, voters: [1, 2 + (i % 2), 4] })),
      )
    },
    invariants: [departedStoresEndEmpty, movesAtMost(40)],
  },
  {
    ...COMMON,
    name: 'full-zone',
    description: 'both disks of one of three zones are above the low watermark',
    roundsMin: 200,
    disturb: (cluster) => {
      const stores = [0.03, 0.62, 0.03, 0.71].map((other, i) => ({ diskMiB: 20_000, other, zone: 'abcb'[i] }))
      build(
        cluster,
        stores,
        times(60, () => ({ sizeMiB: 50 })),
      )
    },
    invariants: [holdsReplicas('s4', 18, 30, 200), movesOneWay('s4')],
  },
]
