/** Store liveness on clusters: quiescence, lease reads and the expiry of support. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PLACEMENT_SHARD } from '../../../shard-map/index.ts'
import type { Reply } from '../../../src/protocol/index.ts'
import type { Store } from '../../../src/store/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'

/** Waits until all groups are quiescent, except the placement group, which receives store heartbeats. */
async function untilAllRest(cluster: TestCluster): Promise<void> {
  await poll('all groups rest', WAIT_MS, () =>
    cluster
      .runningStores()
      .every(({ replicas }) =>
        [...replicas.values()].every((each) => each.group === PLACEMENT_SHARD || !each.isTicking),
      ),
  )
}

function messages(stores: readonly Store[]): number {
  return stores.reduce((sum, { loop }) => sum + loop.stats.messagesSent, 0)
}

test('idle groups send nothing, and all members know the commit index', async () => {
  await TestCluster.with({ shards: 8, placement: { schedulers: [] } }, async (cluster) => {
    for (let i = 0; i < 50; i++) await cluster.client.put(String.fromCharCode(33 + i * 4), 'value')
    await untilAllRest(cluster)
    const stores = cluster.runningStores()
    for (const shard of stores[0]?.map.map.shards ?? []) {
      const applied = stores.map(({ replicas }) => replicas.get(shard.id)?.appliedIndex)
      assert.equal(new Set(applied).size, 1, `shard ${shard.id}: ${applied}`)
    }
    const before = messages(stores)
    await new Promise((resolve) => setTimeout(resolve, 1_500))
    assert(messages(stores) - before <= 4, `${messages(stores) - before} Raft messages in an idle cluster`)
  })
})

test('a group quiesces again after a member moves to a store that shared no group with the others', async () => {
  await TestCluster.with({ stores: 4, shards: 1, placement: { schedulers: [] } }, async (cluster) => {
    await untilAllRest(cluster)
    const [shard] = cluster.store('s1').map.map.shards
    assert(shard !== undefined)
    const empty = cluster.runningStores().find(({ replicas }) => replicas.size === 0)
    const leader = await cluster.leaderStore(shard.id)
    const follower = shard.replicas.find(({ store }) => store !== leader)
    assert(empty !== undefined && follower !== undefined)
    // Wait out the peer scan that follows replica creation, which would also find the new store.
    await new Promise((resolve) => setTimeout(resolve, 1_500))
    await cluster.move(shard.id, follower.store, empty.id)
    await poll('the new member supports its leader', WAIT_MS, () => empty.replicas.get(shard.id)?.raft.isFortifying)
    await untilAllRest(cluster)
  })
})

test('with lease reads, a supported leader serves reads without sending messages', async () => {
  await TestCluster.with({ shards: 1, raft: { reads: 'lease' }, placement: { schedulers: [] } }, async (cluster) => {
    await cluster.client.put('key', 'value')
    await untilAllRest(cluster)
    const stores = cluster.runningStores()
    const shard = stores[0]?.map.map.shards[0]
    assert(shard !== undefined)
    const leader = cluster.store(await cluster.leaderStore(shard.id))
    const before = leader.loop.stats.messagesSent
    for (let i = 0; i < 100; i++) {
      const reply = await cluster.ask(leader.id, {
        kind: 'get',
        shard: shard.id,
        rangeEpoch: shard.epoch.range,
        consistency: 'linearizable',
        keys: ['key'],
      })
      assert.equal(reply.kind, 'get')
    }
    // Support may lapse for a moment on a busy machine, and a read then asks one member.
    assert(leader.loop.stats.messagesSent - before < 50, `${leader.loop.stats.messagesSent - before} messages`)
  })
})

test('a read wakes a quiescent group for one round, whichever follower is unreachable', async () => {
  await TestCluster.with({ shards: 1, placement: { schedulers: [] } }, async (cluster) => {
    await cluster.client.put('key', 'value')
    const shard = cluster.store('s1').map.map.shards[0] ?? assert.fail('no shard')
    const leader = await cluster.leaderStore(shard.id)
    const get = { kind: 'get', shard: shard.id, rangeEpoch: shard.epoch.range, keys: ['key'] } as const
    const { raft } = await cluster.leader(shard.id)
    for (const { store } of shard.replicas.filter(({ store }) => store !== leader)) {
      await untilAllRest(cluster)
      cluster.hub.cut(leader, store)
      // Without ticks, no periodic heartbeat can repeat the round.
      raft.tick = () => {}
      assert.equal((await cluster.ask(leader, { ...get, consistency: 'linearizable' })).kind, 'get')
      Reflect.deleteProperty(raft, 'tick')
      cluster.hub.heal()
    }
    await untilAllRest(cluster)
  })
})

test('a sole voter serves reads without a ReadIndex round', async (t) => {
  await TestCluster.with({ stores: 1 }, async (cluster) => {
    await cluster.client.put('key', 'value')
    const readIndex = t.mock.method((await cluster.leader(2)).raft, 'readIndex')
    assert.notEqual(await cluster.client.get('key'), undefined)
    assert.equal(readIndex.mock.callCount(), 0)
  })
})

test('the groups of a crashed store elect new leaders, and its replicas honour earlier promises after a restart', async () => {
  await TestCluster.with({ shards: 6, placement: { schedulers: [] } }, async (cluster) => {
    await untilAllRest(cluster)
    const dead = 's2'
    const shards = cluster.store('s1').map.map.shards.map(({ id }) => id)
    assert(
      shards.some((shard) => cluster.replica(dead, shard)?.isLeader),
      'it leads something',
    )
    cluster.crash(dead)
    await poll('other leaders', WAIT_MS, () =>
      shards.every((shard) => ['s1', 's3'].some((store) => cluster.replica(store, shard)?.isLeader)),
    )
    await cluster.start(dead)
    // The restart has lost the record of their promises.
    for (const { raft } of cluster.store(dead).replicas.values()) assert.equal(raft.isFortifying, true)
    await untilAllRest(cluster)
  })
})

test('groups quiesce while a store is dead, without requests to it, and each has one preferred candidate', async () => {
  await TestCluster.with({ shards: 6, placement: { schedulers: [] } }, async (cluster) => {
    await untilAllRest(cluster)
    const driver = await cluster.leaderStore(PLACEMENT_SHARD)
    const [dead = '', ...others] = [...['s1', 's2', 's3'].filter((store) => store !== driver), driver]
    const led = [...cluster.store(dead).replicas.values()].filter(({ isLeader }) => isLeader)
    assert(led.length > 0, 'it leads something')
    for (const { group } of led)
      assert.deepEqual(others.map((store) => cluster.replica(store, group)?.rank).sort(), [0, 1])
    cluster.crash(dead)
    await poll('other leaders', WAIT_MS, () =>
      led.every(({ group }) => others.some((store) => cluster.replica(store, group)?.isLeader)),
    )
    await untilAllRest(cluster)
  })
})

test('a leader that steps down on a live store releases its followers and is replaced', async () => {
  await TestCluster.with({ shards: 1, placement: { schedulers: [] } }, async (cluster) => {
    await untilAllRest(cluster)
    const [shard] = cluster.store('s1').map.map.shards
    assert(shard !== undefined)
    const from = await cluster.leaderStore(shard.id)
    const leader = cluster.replica(from, shard.id)
    const member = shard.replicas.find(({ store }) => store !== from)
    assert(leader !== undefined && member !== undefined)
    // A response from a member in a later term.
    const { id: to, raft } = leader
    const term = raft.term + 1
    cluster.store(from).loop.receive(leader, { type: 'HeartbeatReply', from: member.id, to, term, readId: 0 })
    await poll('another term has a leader', WAIT_MS, async () => (await cluster.leader(shard.id)).raft.term >= term)
  })
})

test('a quiescent leader wakes for a member whose election failed after a transfer', async () => {
  await TestCluster.with({ shards: 1, placement: { schedulers: [] } }, async (cluster) => {
    await untilAllRest(cluster)
    const [shard] = cluster.store('s1').map.map.shards
    assert(shard !== undefined)
    const from = await cluster.leaderStore(shard.id)
    const heir = ['s1', 's2', 's3'].find((store) => store !== from) ?? ''
    const { transport } = cluster.store(heir).options
    const send = transport.send.bind(transport)
    // Its requests for votes are lost.
    transport.send = (to, lane, item) => lane !== 'raft' && send(to, lane, item)
    const leader = cluster.replica(from, shard.id)
    const member = cluster.replica(heir, shard.id)
    assert(leader !== undefined && member !== undefined)
    leader.raft.transferLeader(member.id)
    cluster.store(from).loop.wake(leader)
    await poll('it has entered the next term', WAIT_MS, () => member.raft.term > leader.raft.term)
    transport.send = send
    await poll('it follows somebody, or leads', WAIT_MS, () => member.leader !== 0)
  })
})

test('a leader keeps its lease when asked to transfer to a silent store, and transfers once it responds', async () => {
  await TestCluster.with({ shards: 1, placement: { schedulers: [] } }, async (cluster) => {
    await untilAllRest(cluster)
    const [shard] = cluster.store('s1').map.map.shards
    assert(shard !== undefined)
    const { admin } = cluster.router
    await admin.transferLeader(shard.id, 's1')
    await untilAllRest(cluster)
    const leader = cluster.replica('s1', shard.id)
    assert(leader !== undefined)
    cluster.hub.policy = ({ from, to }) => (from === 's3' || to === 's3' ? [] : undefined)
    await new Promise((resolve) => setTimeout(resolve, 500))
    await assert.rejects(admin.transferLeader(shard.id, 's3', { timeoutMs: 3_000 }), {
      message: /s3 .* is not responding/,
      outcome: 'none',
    })
    assert.equal(cluster.store('s1').loop.liveness.isSupported(leader), true)
    cluster.hub.policy = undefined
    await admin.transferLeader(shard.id, 's3')
    assert.equal(await cluster.leaderStore(shard.id), 's3')
  })
})

test('a store with a stalled disk loses its leaderships and fails pending requests in time', async () => {
  await TestCluster.with({ shards: 9, placement: { schedulers: [] } }, async (cluster) => {
    await untilAllRest(cluster)
    const store = cluster.store('s1')
    const led = [...store.replicas.values()].filter(({ isLeader, group }) => isLeader && group !== PLACEMENT_SHARD)
    const [first, second] = led
    assert(first !== undefined && second !== undefined, 'it leads something')
    const { log } = store.options
    const sync = log.sync.bind(log)
    const waiting: Parameters<typeof sync>[0][] = []
    log.sync = (done) => waiting.push(done)
    first.raft.propose([new Uint8Array(0)])
    store.loop.wake(first)
    await poll('the log is being written', WAIT_MS, () => waiting.length > 0)
    const request = { kind: 'write', shard: second.group, rangeEpoch: 1, command: new Uint8Array(0) } as const
    const reply = await new Promise<Reply>((resolve) => store.request(request, 500, resolve))
    assert.equal(reply.kind === 'error' ? reply.error.code : reply.kind, 'TIMEOUT')
    await poll('others lead', WAIT_MS, () =>
      led.every(({ group }) => ['s2', 's3'].some((other) => cluster.replica(other, group)?.isLeader)),
    )
    log.sync = sync
    sync((error) => {
      for (const done of waiting) done(error)
    })
  })
})

test('the sole member of a group leads immediately after a restart', async () => {
  await TestCluster.with({ stores: 1, shards: 2, placement: { schedulers: [] } }, async (cluster) => {
    await cluster.client.put('key', 'value')
    await cluster.stop('s1')
    await cluster.start('s1')
    for (const { raft } of cluster.store('s1').replicas.values()) assert.notEqual(raft.role, 'follower')
    await poll('it serves', WAIT_MS, async () => (await cluster.client.get('key')) !== undefined)
  })
})
