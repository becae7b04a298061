/** Callers of `transact` contend for a few keys or a range. With default options, none fails or starves. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LIMITS, present, SeededRandom } from '../../src/base/index.ts'
import type { Tx } from '../../src/client/index.ts'
import { RouterClient } from '../../src/client/router-client.ts'
import { createRouter } from '../../src/router/index.ts'
import { newClientWorld, systemClock } from '../../src/system/adapters.ts'
import { openMemoryTransport } from '../../src/transport/index.ts'
import { TestCluster } from '../support/cluster/test-cluster.ts'

const CALLERS = 50
const ACCOUNTS = ['a', 'b', 'c', 'd']
/** Longer than the timeout, so that the load does not end in time for a starving call. */
const LOAD_MS = LIMITS.requestTimeoutMsDefault + 1_000
const WAIT_MS_MAX = 0.7 * LIMITS.requestTimeoutMsDefault

function addLatency(cluster: TestCluster): void {
  cluster.hub.faults = { delayMsMin: 1, delayMsMax: 2 }
  for (const files of cluster.files.values()) files.syncDelayMs = 2
}

/** Each caller has its own client on one of three routers. `deltasOf` gives the amounts that it adds to keys. */
async function contend(cluster: TestCluster, deltasOf: (caller: number) => [string, number][]): Promise<void> {
  const { hub, random } = cluster
  addLatency(cluster)
  const routers = ['r0', 'r1', 'r2'].map((address) => {
    const options = { clock: systemClock, random }
    const transport = openMemoryTransport(hub, { ...options, clusterId: 'test', address, incarnation: '' })
    return createRouter({ ...options, transport, anyStore: () => 's1', close: () => transport.close() })
  })
  const expected = new Map<string, number>()
  const failures: unknown[] = []
  let longestMs = 0
  const untilMs = systemClock.nowMs() + LOAD_MS
  const call = async (_: unknown, caller: number): Promise<void> => {
    const world = { ...newClientWorld(), random: new SeededRandom(caller + 1) }
    const db = new RouterClient(present(routers[caller % 3], 'a router'), async () => {}, undefined, world)
    const deltas = deltasOf(caller)
    while (systemClock.nowMs() < untilMs) {
      const startedMs = systemClock.nowMs()
      try {
        await db.json<number>().transact(async (tx) => {
          const values = await tx.getMany(deltas.map(([key]) => key))
          for (const [i, [key, delta]] of deltas.entries()) tx.put(key, (values[i] ?? 0) + delta)
        })
        for (const [key, delta] of deltas) expected.set(key, (expected.get(key) ?? 0) + delta)
      } catch (error) {
        failures.push(String(error))
      }
      longestMs = Math.max(longestMs, systemClock.nowMs() - startedMs)
    }
  }
  await Promise.all(Array.from({ length: CALLERS }, call))
  assert.deepEqual(failures, [])
  assert.ok(longestMs < WAIT_MS_MAX, `a call took ${longestMs} ms of virtual time`)
  assert.deepEqual(await cluster.client.json<number>().getMany([...expected.keys()]), [...expected.values()])
  for (const router of routers) await router.close()
}

test('no caller on one key starves, although a third of them are closer to the leader', async () => {
  await TestCluster.with({}, async (cluster) => {
    cluster.hub.policy = ({ from, to }) => (from === 'r0' || to === 'r0' ? [0] : undefined)
    await contend(cluster, () => [['a', 1]])
  })
})

test('no transfer among four accounts in different shards starves', async () => {
  await TestCluster.with({}, async (cluster) => {
    await cluster.split(present(cluster.store('s1').map.map.shards[0], 'a shard').id, ...ACCOUNTS.slice(1))
    await cluster.settle(ACCOUNTS.length)
    const account = (index: number): string => present(ACCOUNTS[index % ACCOUNTS.length], 'an account')
    await contend(cluster, (caller) => [
      [account(caller), -1],
      [account(caller + 1 + ((caller >> 2) % 3)), 1],
    ])
  })
})

test('close interrupts the backoff of a function that overwrites its own read', async () => {
  await TestCluster.with({}, async (cluster) => {
    addLatency(cluster)
    const options = { clock: systemClock, random: cluster.random }
    const transport = openMemoryTransport(cluster.hub, { ...options, clusterId: 'test', address: 'r', incarnation: '' })
    const router = createRouter({ ...options, transport, anyStore: () => 's1', close: () => transport.close() })
    // A long pause ends only if it is interrupted.
    const after: typeof systemClock.after = (delayMs, wake) =>
      delayMs < 500 ? systemClock.after(delayMs, wake) : systemClock.after(1, () => void db.close())
    const world = { ...newClientWorld(), random: new SeededRandom(1), awaited: { after } }
    const db = new RouterClient(router, () => router.close(), undefined, world)
    const call = db.transact(async (tx) => {
      tx.put('a', (await tx.get('a')) ?? '')
      await db.put('a', '1')
    })
    await assert.rejects(call, { code: 'CLOSED' })
    await db.close()
  })
})

test('transactions that scan a prefix and add a key need fewer than three runs each', async () => {
  await TestCluster.with({}, async (cluster) => {
    addLatency(cluster)
    let runs = 0
    const append = async (tx: Tx): Promise<void> => {
      runs++
      let count = 0
      for await (const _ of tx.scan({ prefix: 'p/' })) count++
      tx.put(`p/${count}`, '')
    }
    await Promise.all(Array.from({ length: 60 }, () => cluster.client.transact(append)))
    assert.equal(await cluster.client.count({ prefix: 'p/' }), 60)
    assert.ok(runs < 180, `${runs} runs`)
  })
})

test('transactions that only read a range receive their conflicts together', async () => {
  await TestCluster.with({}, async (cluster) => {
    addLatency(cluster)
    const lose = async (_: unknown, i: number): Promise<number> => {
      const request = { if: [{ prefix: 'p/', holds: [] }], then: [{ op: 'put', key: `q/${i}`, value: '' }] } as const
      assert.equal((await cluster.client.txn(request)).succeeded, false)
      return systemClock.nowMs()
    }
    await cluster.client.put('p/0', '')
    await lose(undefined, 0)
    const virtualMs = await Promise.all(Array.from({ length: 20 }, lose))
    assert.ok(Math.max(...virtualMs) - Math.min(...virtualMs) < 20, String(virtualMs))
  })
})
