/** Who receives a ReadIndex round, and what it costs them. The clusters run in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PLACEMENT_SHARD } from '../../../shard-map/index.ts'
import type { Replica } from '../../../src/store/replica/replica.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'

const NO_SCHEDULERS = { placement: { schedulers: [] } } as const

function dataReplicas(cluster: TestCluster): Replica[] {
  const all = cluster.runningStores().flatMap(({ replicas }) => [...replicas.values()])
  return all.filter(({ group }) => group !== PLACEMENT_SHARD)
}

/** Waits until the shards are quiescent, and returns the leaders on one store. That store has measured its peers. */
async function restingLeaders(cluster: TestCluster): Promise<Replica[]> {
  await poll('all shards rest', WAIT_MS, () => dataReplicas(cluster).every(({ isTicking }) => !isTicking))
  const leaders = dataReplicas(cluster).filter(({ isLeader }) => isLeader)
  const local = leaders.filter(({ leaderStore }) => leaderStore === leaders[0]?.leaderStore)
  await read(cluster, local[0] ?? assert.fail('no leader'))
  return local
}

async function read(cluster: TestCluster, { shard, leaderStore = '' }: Replica): Promise<void> {
  const target = { shard: shard.id, rangeEpoch: shard.epoch.range }
  const keys = [`${shard.start}k`]
  const reply = await cluster.ask(leaderStore, { kind: 'get', ...target, consistency: 'linearizable', keys })
  assert.equal(reply.kind, 'get')
}

/** Returns the stores, in order, that received a heartbeat of a shard during `run`. */
async function askedDuring(cluster: TestCluster, run: () => Promise<unknown>): Promise<string[]> {
  const asked: string[] = []
  const stores = cluster.runningStores()
  for (const { id, loop } of stores) {
    const receive = loop.receive.bind(loop)
    loop.receive = (replica, message) => {
      if (message.type === 'Heartbeat' && replica.group !== PLACEMENT_SHARD) asked.push(id)
      receive(replica, message)
    }
  }
  await run()
  for (const { loop } of stores) Reflect.deleteProperty(loop, 'receive')
  return asked
}

for (const [replicas, needed] of [
  [3, 1],
  [5, 2],
] as const)
  test(`a read of a shard with ${replicas} voters asks ${needed} of them`, async () => {
    await TestCluster.with({ stores: replicas, founders: replicas, shards: 1, ...NO_SCHEDULERS }, async (cluster) => {
      const [leader = assert.fail('no leader')] = await restingLeaders(cluster)
      assert.equal(leader.membership.voters.length, replicas)
      assert.equal((await askedDuring(cluster, () => read(cluster, leader))).length, needed)
    })
  })

test('reads of many idle shards ask one store, and wake none of its replicas', async () => {
  await TestCluster.with({ shards: 24, ...NO_SCHEDULERS }, async (cluster) => {
    const leaders = await restingLeaders(cluster)
    assert.ok(leaders.length >= 4, `${leaders.length} leaders on one store`)
    const asked = await askedDuring(cluster, () => Promise.all(leaders.map((leader) => read(cluster, leader))))
    assert.deepEqual([asked.length, new Set(asked).size], [leaders.length, 1])
    assert.deepEqual(
      dataReplicas(cluster).filter(({ isLeader, isTicking }) => isTicking && !isLeader),
      [],
    )
  })
})

test('a round that its recipient misses goes to the other voter, which later rounds prefer', async () => {
  await TestCluster.with({ shards: 1, ...NO_SCHEDULERS }, async (cluster) => {
    const [leader = assert.fail('no leader')] = await restingLeaders(cluster)
    const [preferred = assert.fail('nobody was asked')] = await askedDuring(cluster, () => read(cluster, leader))
    cluster.hub.cut(preferred, leader.leaderStore ?? '')
    // Without ticks, no periodic heartbeat can repeat the round.
    leader.raft.tick = () => {}
    const startedMs = performance.now()
    await read(cluster, leader)
    assert.ok(performance.now() - startedMs < 20, `${performance.now() - startedMs} ms of virtual time`)
    const asked = await askedDuring(cluster, () => read(cluster, leader))
    assert.deepEqual([asked.length, asked.includes(preferred)], [1, false])
  })
})
