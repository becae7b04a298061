/** Scenarios with nearly full, unequal and shared disks. The stores are named s1, s2 and so on. */
import { type IndexedStore, PLACEMENT_SHARD, QUIET_SHARD, type StoreStatistics } from '../../../shard-map/index.ts'
import type { SeededRandom } from '../../../src/base/index.ts'
import {
  departedStoresEndEmpty,
  disksEndWithin,
  holdsReplicas,
  movesAtMost,
  movesOneWay,
  noDiskFillsAlone,
  reservesAreKept,
} from './disk-invariants.ts'
import type { ModelCluster } from './model.ts'
import { type Disk, ModelDisks, RECLAIM_ROUNDS } from './model-disks.ts'
import type { Scenario } from './scenario.ts'
import { SIM_SETTINGS } from './synthetic.ts'

const MiB = 1 << 20

interface Layout {
  readonly disks: readonly Disk[]
  /** The shards start evenly spread over this many of the first stores. */
  readonly holders: number
  readonly shards: number
  /** The size of one copy of all shards. */
  readonly dataMiB: number
  /** Shard sizes deviate from their mean by up to this fraction. */
  readonly skew?: number
  readonly amplification?: number
  readonly writesPerSecond?: number
}

/** `other` and `reserve` are fractions of the disk. */
function disks(count: number, capacityMiB: number, other = 0.05, reserve = 0.01): Disk[] {
  const capacityBytes = capacityMiB * MiB
  return Array.from({ length: count }, () => ({
    capacityBytes,
    otherBytes: other * capacityBytes,
    reserveBytes: reserve * capacityBytes,
  }))
}

function build(cluster: ModelCluster, random: SeededRandom, layout: Layout): void {
  const { holders, shards, dataMiB, skew = 0, writesPerSecond = 0 } = layout
  const model = new ModelDisks(cluster, layout.amplification)
  for (const [i, disk] of layout.disks.entries()) model.addStore(`s${i + 1}`, disk)
  const sizes = Array.from({ length: shards }, () => 1 + skew * (2 * random.unit() - 1))
  const unit = (dataMiB * MiB) / sizes.reduce((a, b) => a + b)
  const key = (i: number): string => (i === 0 ? '' : `k${String(i).padStart(5, '0')}`)
  for (const [i, size] of sizes.entries()) {
    const replicas = [0, 1, 2].map((r) => ({
      id: 10_000 + 3 * i + r,
      store: `s${((i + r) % holders) + 1}`,
      role: 'voter' as const,
    }))
    const range = { start: key(i), end: i + 1 < shards ? key(i + 1) : undefined }
    cluster.put(
      { id: PLACEMENT_SHARD + 1 + i, ...range, epoch: { membership: 1, range: 1 }, replicas },
      { ...QUIET_SHARD, leader: replicas[0]?.store, bytes: Math.round(size * unit), writesPerSecond },
    )
  }
  model.measure()
  cluster.index.observeDisks(cluster.nowMs)
}

function change(cluster: ModelCluster, id: string, changes: Partial<StoreStatistics>): void {
  cluster.setStore({ ...(cluster.index.store(id) as IndexedStore).statistics, ...changes })
  cluster.elect()
}

function growShards(cluster: ModelCluster, bytesPerRound: number, isWriting: (round: number) => boolean): void {
  cluster.onRound((round) => {
    if (!isWriting(round)) return
    for (const { shard, statistics } of [...cluster.shards.values()])
      cluster.put(shard, { ...statistics, bytes: statistics.bytes + bytesPerRound })
  })
}

const COMMON = {
  sizes: 'even',
  shape: { stores: 0, shards: 0 },
  settings: { merge: { ...SIM_SETTINGS.merge, bytes: 0 } },
  // Long enough for the planners to stop waiting for compaction.
  roundsMin: 200,
} as const

/** The round by which moves that start at once have freed their space. */
const RELIEVED = RECLAIM_ROUNDS + 30

export const DISK_SCENARIOS: readonly Scenario[] = [
  {
    ...COMMON,
    name: 'full-disks',
    description: 'an empty store joins three that are 92% full',
    disturb: (cluster, _, random) =>
      build(cluster, random, { disks: disks(4, 400), holders: 3, shards: 32, dataMiB: 348 }),
    invariants: [
      holdsReplicas('s4', 20, 24, 45),
      noDiskFillsAlone(RELIEVED),
      disksEndWithin(15),
      movesAtMost(24),
      reservesAreKept,
    ],
  },
  {
    ...COMMON,
    name: 'full-of-other-data',
    description: 'an empty store joins three small stores whose disks other programs have filled to 92%',
    disturb: (cluster, _, random) =>
      build(cluster, random, {
        disks: [...disks(3, 4000, 0.92), ...disks(1, 4000)],
        holders: 3,
        shards: 16,
        dataMiB: 1,
      }),
    invariants: [holdsReplicas('s4', 11, 13, 20), movesAtMost(13)],
  },
  {
    ...COMMON,
    name: 'unequal-disks',
    description: 'heavy writes fill three disks of 400 MiB and one of 70',
    roundsMin: 350,
    disturb: (cluster, _, random) => {
      const layout = { disks: [...disks(3, 400), ...disks(1, 70)], holders: 4, shards: 32, dataMiB: 20 }
      build(cluster, random, { ...layout, writesPerSecond: 100 })
      growShards(cluster, 20_000, (round) => round <= 200)
    },
    invariants: [noDiskFillsAlone(), holdsReplicas('s4', 3, 24, 0), movesOneWay('s4')],
  },
  {
    ...COMMON,
    name: 'slow-moves',
    description: 'bursts of writes fill a small disk by 1% per second, and a move takes 20 s',
    shape: { ...COMMON.shape, copyDelay: 20 },
    // No cooldown keeps replicas from returning between the bursts.
    settings: { ...COMMON.settings, balance: { ...SIM_SETTINGS.balance, restMs: 0 } },
    roundsMin: 500,
    disturb: (cluster, _, random) => {
      const layout = { disks: [...disks(3, 400), ...disks(1, 70)], holders: 4, shards: 16, dataMiB: 1 }
      build(cluster, random, { ...layout, writesPerSecond: 10 })
      growShards(cluster, 60_000, (round) => round < 500 && round % 300 < 100)
    },
    invariants: [noDiskFillsAlone(), holdsReplicas('s4', 1, 12, 0), movesOneWay('s4')],
  },
  ...[0.3, 1, 1.8].map(
    (amplification): Scenario => ({
      ...COMMON,
      name: `small-disk-added-${amplification}`,
      description: `a small disk joins three busy stores whose data takes ${amplification} times its size`,
      disturb: (cluster, _, random) => {
        const layout = { disks: [...disks(3, 400), ...disks(1, 70)], holders: 3, shards: 64, writesPerSecond: 100 }
        build(cluster, random, { ...layout, dataMiB: 160 / amplification, amplification })
      },
      invariants: [noDiskFillsAlone(), holdsReplicas('s4', 6, 13, 150), movesOneWay('s4')],
    }),
  ),
  {
    ...COMMON,
    name: 'disk-invaded',
    description: 'another program fills one of five disks from 45% to 97%',
    disturb: (cluster, _, random) => {
      const all = disks(5, 1000)
      build(cluster, random, { disks: all, holders: 5, shards: 100, dataMiB: 667 })
      for (const disk of all.slice(0, 1)) disk.otherBytes += 520 * MiB
    },
    invariants: [noDiskFillsAlone(RELIEVED), holdsReplicas('s1', 24, 60, 0), movesOneWay('s1')],
  },
  {
    ...COMMON,
    name: 'shared-disk',
    description: 'a store joins three on the same file system, whose usage fluctuates around 80%',
    disturb: (cluster, _, random) => {
      const [disk] = disks(1, 4000, 0.6) as [Disk]
      build(cluster, random, { disks: [disk, disk, disk, disk], holders: 3, shards: 32, dataMiB: 256 })
      cluster.onRound(() => {
        disk.otherBytes = (0.58 + 0.04 * random.unit()) * disk.capacityBytes
      })
    },
    invariants: [holdsReplicas('s4', 23, 25, 60), movesAtMost(25), reservesAreKept],
  },
  ...(['repair', 'decommission'] as const).map(
    (cause): Scenario => ({
      ...COMMON,
      name: `small-disk-${cause}`,
      description: `a ${cause} can choose between four large disks and a small one that is 65% full`,
      disturb: (cluster, _, random) => {
        build(cluster, random, {
          disks: [...disks(5, 1000), ...disks(1, 200, 0.65)],
          holders: 5,
          shards: 100,
          dataMiB: 400,
        })
        change(cluster, 's1', cause === 'repair' ? { liveness: 'down' } : { state: 'decommissioning' })
      },
      invariants: [holdsReplicas('s1', 0, 0, 100), holdsReplicas('s6', 0, 4, 0), noDiskFillsAlone()],
    }),
  ),
  {
    ...COMMON,
    name: 'scale-out',
    description: 'three stores join three that are 85% full, then one fails and one is decommissioned',
    mayMoveAgain: true,
    roundsMin: 300,
    disturb: (cluster, _, random) => {
      build(cluster, random, { disks: disks(6, 200, 0.05, 0.1), holders: 3, shards: 24, dataMiB: 160, skew: 0.9 })
      const failsAt = 1 + random.below(60)
      const leavesAt = failsAt + random.below(60)
      const failing = random.below(6)
      const leaving = (failing + 1 + random.below(5)) % 6
      let hasFailed = false
      cluster.onRound((round) => {
        // The model's operators cannot fail, so the store fails between two of them.
        if (!hasFailed && round >= failsAt && cluster.running === 0) {
          hasFailed = true
          change(cluster, `s${failing + 1}`, { liveness: 'down' })
        }
        if (round === leavesAt) change(cluster, `s${leaving + 1}`, { state: 'decommissioning' })
      })
    },
    invariants: [disksEndWithin(15), reservesAreKept, departedStoresEndEmpty, movesAtMost(90)],
  },
]
