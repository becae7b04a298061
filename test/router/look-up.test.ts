/** Lookups on three stores: what they return, and which of their reads need no confirmation of their own. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { bytesToLatin1, LIMITS } from '../../src/base/index.ts'
import type { Request } from '../../src/protocol/index.ts'
import type { LookupRequest } from '../../src/router/index.ts'
import { TestCluster } from '../support/cluster/test-cluster.ts'

const PAGE = { start: 'e/', end: 'e0', reverse: false, itemsMax: 10, targets: 'r/', guard: 'd' }
const ROWS = { d: 'guard', 'e/1': 'x', 'e/2': 'gone', 'e/3': 'x', 'e/4': '', 'r/': 'no name', 'r/x': 'record' }

async function fill({ client, router }: TestCluster): Promise<number> {
  for (const [key, value] of Object.entries(ROWS)) await client.put(key, value)
  return (await router.locate('d')).id
}

/** Returns the keys of each get that a lookup sends, with a star if it relies on an earlier confirmation. */
async function getsOf(t: TestContext, cluster: TestCluster, request: LookupRequest): Promise<string[]> {
  const lookUp = () => cluster.router.lookUp(request, { consistency: 'linearizable' })
  await lookUp()
  const spies = cluster.runningStores().map(({ loop }) => t.mock.method(loop, 'submitRead'))
  await lookUp()
  const requests = spies.flatMap(({ mock }) => mock.calls.map((call) => call.arguments[1].request))
  t.mock.restoreAll()
  return requests.flatMap((each) => (each.kind === 'get' ? each.keys + (each.confirmedBy ? '*' : '') : [])).sort()
}

test('a lookup returns each entry with its target, which it reads once', () =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    await fill(cluster)
    await cluster.client.put('e/5', 'x'.repeat(LIMITS.keyBytesMax - 1))
    const admitted: (readonly string[])[] = []
    const request = { ...PAGE, admit: (keys: readonly string[]) => void admitted.push(keys) }
    const { entries, guard, next } = await cluster.router.lookUp(request, { consistency: 'linearizable' })
    assert.deepEqual(
      entries.map(({ key, name, target }) => [key, name, target && bytesToLatin1(target)]),
      [
        ['e/1', 'x', 'record'],
        ['e/2', 'gone', undefined],
        ['e/3', 'x', 'record'],
        ['e/4', '', undefined],
        ['e/5', '', undefined],
      ],
    )
    assert.deepEqual([guard && bytesToLatin1(guard.value), next], ['guard', undefined])
    assert.deepEqual(admitted, [['d', 'r/x', 'r/gone']])
  }))

test('only the one shard that holds all entries is spared a second confirmation', (t) =>
  TestCluster.with({ stores: 3 }, async (cluster) => {
    const shard = await fill(cluster)
    assert.deepEqual(await getsOf(t, cluster, PAGE), ['d,r/x,r/gone*'])
    assert.deepEqual(await getsOf(t, cluster, { ...PAGE, start: 'e/1', end: 'e/1\0' }), ['d,r/x*', 'e/1'])
    await cluster.split(shard, 'r/')
    assert.deepEqual(await getsOf(t, cluster, PAGE), ['d*', 'r/x,r/gone'])
    await cluster.split((await cluster.router.locate('d')).id, 'e/3')
    assert.deepEqual(await getsOf(t, cluster, PAGE), ['d', 'r/x,r/gone'])
  }))

test('a leader without a quorum serves a get only if it has confirmed the earlier read itself', () =>
  TestCluster.with({ stores: 3 }, async (cluster) => {
    const shard = await fill(cluster)
    const leader = await cluster.leaderStore(shard)
    const rangeEpoch = (await cluster.leader(shard)).shard.epoch.range
    const others = ['s1', 's2', 's3'].filter((id) => id !== leader)
    for (const id of others) cluster.crash(id)
    const get: Request = { kind: 'get', shard, rangeEpoch, consistency: 'linearizable', keys: ['d'] }
    const replies = await Promise.all([leader, others[0]].map((id) => cluster.ask(leader, { ...get, confirmedBy: id })))
    assert.deepEqual(
      replies.map(({ kind }) => kind),
      ['get', 'error'],
    )
  }))

test('a leader that may lack the data of the earlier read confirms the get as any other', (t) =>
  TestCluster.with({ stores: 3 }, async (cluster) => {
    const shard = await fill(cluster)
    const leader = await cluster.leaderStore(shard)
    const replica = await cluster.leader(shard)
    for (const id of ['s1', 's2', 's3']) if (id !== leader) cluster.crash(id)
    // As after a restart and an election, before the log has been applied again.
    t.mock.getter(replica, 'appliedTerm', () => replica.raft.term - 1)
    const rangeEpoch = replica.shard.epoch.range
    const get: Request = { kind: 'get', shard, rangeEpoch, consistency: 'linearizable', keys: ['d'] }
    assert.equal((await cluster.ask(leader, { ...get, confirmedBy: leader })).kind, 'error')
  }))
