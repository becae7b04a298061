/** Cluster time on real stores: leader changes and checkpoints. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlacementMachine } from '../../../src/machine/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

const WAIT_MS = 20_000

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

async function notedMs(cluster: TestCluster): Promise<number> {
  const { machine } = await cluster.leader(1)
  return machine instanceof PlacementMachine ? machine.timeMs : assert.fail('group 1 runs another machine')
}

test('a single store has cluster time when ready, also after a restart', async () => {
  await TestCluster.with({ stores: 1 }, async (cluster) => {
    for (const life of ['first', 'second']) {
      await cluster.leader(1)
      await poll(`the time in its ${life} life`, 1_000, () => cluster.store('s1').time.low() !== undefined)
      await cluster.restart('s1')
    }
  })
})

test('all stores know the time between bounds, and a new driver goes on with it', async () => {
  await TestCluster.with({}, async (cluster) => {
    const knowing = (): Promise<boolean> =>
      poll('every store knows the time', WAIT_MS, () =>
        cluster.runningStores().every(({ time }) => time.low() !== undefined),
      )
    await knowing()
    const highest = Math.max(...cluster.runningStores().map(({ time }) => time.high() ?? 0))
    const startedMs = performance.now()
    cluster.crash(await cluster.leaderStore(1))
    await cluster.leader(1)
    await sleep(3_000)
    await knowing()
    const passedMs = performance.now() - startedMs
    for (const { id, time } of cluster.runningStores()) {
      const [low = 0, high = 0] = [time.low(), time.high()]
      assert(low <= highest + passedMs + 50 && high >= highest + passedMs - 1_500, `${id}: ${low} to ${high}`)
    }
  })
})

test('a failed placement leader transfer does not suspend cluster time', async () => {
  await TestCluster.with({}, async (cluster) => {
    const { id, raft, shard } = await cluster.leader(1)
    const own = await cluster.leaderStore(1)
    const heir = shard.replicas.find((replica) => replica.id !== id) ?? assert.fail('nobody else')
    const knowing = (): boolean => cluster.runningStores().every(({ time }) => time.low() !== undefined)
    await poll('every store knows the time', WAIT_MS, knowing)
    cluster.hub.cut(own, heir.store)
    raft.transferLeader(heir.id)
    cluster.store(own).loop.wake(await cluster.leader(1))
    await poll('it gives up', WAIT_MS, () => raft.hasSentTimeoutNow && raft.status().transferee === 0)
    cluster.hub.heal()
    await sleep(3_500)
    await poll('every store knows the time again', WAIT_MS, knowing)
  })
})

test('cluster time works with lease reads', async () => {
  await TestCluster.with({ raft: { reads: 'lease' } }, async (cluster) => {
    await poll('every store knows the time', WAIT_MS, () =>
      cluster.runningStores().every(({ time }) => time.low() !== undefined),
    )
  })
})

test('time is checkpointed only while in use, so an idle group stays quiescent', async () => {
  await TestCluster.with({}, async (cluster) => {
    const commitIndex = async (): Promise<number> => (await cluster.leader(1)).raft.commitIndex
    await poll('nothing happens in group 1', WAIT_MS, async () => {
      const before = await commitIndex()
      await sleep(2_000)
      return (await commitIndex()) === before
    })
    // Stores have looked once whether anything is due.
    const before = await notedMs(cluster)
    await poll('it is noted', WAIT_MS, async () => {
      cluster.store('s2').time.high()
      return (await notedMs(cluster)) > before
    })
  })
})
