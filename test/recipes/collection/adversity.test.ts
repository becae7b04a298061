/** A collection beside an outage, mass expiry, a busy record and a replaced cluster, in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { clientScopeOf } from '../../../src/client/index.ts'
import { FlotillaError } from '../../../src/protocol/index.ts'
import { Collection } from '../../../src/recipes/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { onlyShard } from '../../support/cluster/admin.ts'
import { TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'
import {
  assertClean,
  collectionTest,
  EMAIL,
  idsOf,
  numbered,
  Process,
  putRaw,
  TAKEN,
  user,
  usersOf,
} from './fixture.ts'

test('a record whose expiry an outage has delayed cannot be renewed once its unique value is taken', () =>
  TestCluster.with({ stores: 5, placement: { schedulers: [] } }, async (cluster) => {
    const shards = await cluster.split(await onlyShard(cluster), 'users/id/m')
    await cluster.settle(2)
    const right = shards.find(({ start }) => start === 'users/id/m')?.id ?? assert.fail()
    const leader = await cluster.leaderStore(right)
    const followers = ['s1', 's2', 's3'].filter((id) => id !== leader)
    for (const [i, from] of followers.entries()) await cluster.move(right, from, `s${4 + i}`)
    await cluster.settle(2)
    const users = usersOf(cluster.client)
    await users.create('zoe', user('seat'), { ttl: 10 })
    await sleep(500)
    for (const id of ['s4', 's5']) await cluster.stop(id)
    await sleep(76_000)
    await users.create('ada', user('seat'))
    for (const id of ['s4', 's5']) await cluster.start(id)
    await poll('a leader', WAIT_MS, () => cluster.runningStores().some(({ replicas }) => replicas.get(right)?.isLeader))
    await assert.rejects(
      users.update('zoe', (old) => old, { ttl: 3_600 }),
      TAKEN,
    )
  }))

collectionTest('a small page behind many expired entries reads few records beyond it', async ({ db, users }) => {
  await Promise.all(numbered(520).map((id) => users.put(id, { team: 'a', age: 1 }, { ttl: 1 })))
  const note = 'x'.repeat(1_000_000)
  for (const [i, id] of numbered(600).entries())
    await users.put(`v${id}`, { team: 'b', age: 1, ...(i < 70 && { note }) })
  await sleep(5_000)
  const query = { index: 'team', limit: 1 } as const
  assert.deepEqual(idsOf(await users.list(query)), ['vu0000'])
  assert.deepEqual(idsOf(await db.transact((tx) => users.in(tx).list(query))), ['vu0000'])
})

test('a record that one writer keeps overwriting is checked, repaired, reported and cleared', () =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    const db = cluster.client
    cluster.hub.faults = { delayMsMin: 14, delayMsMax: 16 }
    const users = new Collection(db, 'users', { indexes: EMAIL })
    await users.build()
    await putRaw(db, [['busy', { email: 'x', team: 'red' }]])
    await users.put('idle', { email: 'y', team: 'red' })
    let isStopped = false
    const writing = (async () => {
      while (!isStopped) await users.put('busy', { email: 'x', team: 'red' })
    })()
    try {
      assert.equal((await users.check()).missing, 1)
      assert.equal((await users.rebuild()).missing, 1)
      assert.equal((await users.find('email', { email: 'x' }))?.id, 'busy')
      await assertClean(users)
      const teams = new Collection(db, 'users', { indexes: { team: { fields: ['team'], unique: true } } })
      await assert.rejects(teams.build(), TAKEN)
      await teams.dropIndex('team')
      assert.equal(await users.clear(), 2)
      assert.equal(await users.get('idle'), undefined)
    } finally {
      isStopped = true
      await writing
    }
  }))

test('the writers of a record cannot starve its check, repair or build, although they keep changing another index', () =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    const db = cluster.client
    const indexes = { team: { fields: ['team'] }, flag: { fields: ['flag'] } } as const
    const users = new Collection<{ team: string; flag?: boolean }, typeof indexes>(db, 'users', { indexes })
    await users.build()
    await putRaw(db, [
      ['busy', { team: 'red' }],
      ['idle', { team: 'red' }],
    ])
    cluster.hub.faults = { delayMsMin: 14, delayMsMax: 16 }
    let isStopped = false
    const writers = [1, 2, 3].map(async () => {
      while (!isStopped) await users.update('busy', (old) => ({ ...old, flag: !old.flag }))
    })
    try {
      const options = { timeout: 10_000 }
      assert.equal((await users.check(options)).missing, 2)
      assert.equal((await users.rebuild(options)).missing, 2)
      assert.deepEqual(idsOf(await users.list({ index: 'team' })), ['busy', 'idle'])
      await new Collection<unknown>(db, 'users', { indexes: { both: { fields: ['team', 'flag'] } } }).build(options)
      await assertClean(users)
    } finally {
      isStopped = true
      await Promise.all(writers)
    }
  }))

collectionTest('a build marks nothing ready after the client has moved to another cluster', async ({ db, spawn }) => {
  await putRaw(db, [['ada', user('ada')]])
  for (const next of ['scan', 'txn'] as const) {
    const process = spawn()
    const users = new Collection(process.db, 'users', { indexes: EMAIL })
    const replace = (): void => clientScopeOf(process.db)?.locks.clusterReplaced()
    await db.deleteRange({ prefix: 'users/_ix/' })
    // The third scan finds the end of the records. The third transaction would mark the index ready.
    const action = async (): Promise<void> => {
      replace()
      await db.put('users/_ix/definition', (await db.get('users/_ix/definition')) ?? assert.fail())
    }
    await assert.rejects(
      process.interleave(next, action, () => users.build(), 2),
      { reason: 'cluster-replaced' },
    )
    assert.deepEqual((await users.check()).unbuilt, ['email'])
  }
})

test('clear counts every record although replies are lost', () =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    const users = usersOf(cluster.client)
    for (let round = 0; round < 40; round++) {
      cluster.hub.faults = {}
      for (const id of numbered(5)) await users.put(id, user(id))
      cluster.hub.faults = { lostPerMille: 50 }
      assert.equal(await users.clear({ timeout: 60_000 }), 5)
    }
    cluster.hub.faults = {}
  }))

test('a check completes on a link that is too slow for many records at once', () =>
  TestCluster.with({ stores: 1 }, async ({ client, router }) => {
    const users = usersOf(client)
    for (const id of numbered(100)) await users.put(id, user(id))
    // Concurrent gets of records share the link, on which each takes 300 ms.
    let concurrent = 0
    const get: typeof router.get = async (key, options) => {
      if (!key.startsWith('users/id/')) return await router.get(key, options)
      concurrent++
      await sleep(1)
      const [neededMs, timeoutMs] = [300 * concurrent, options?.timeoutMs ?? 0]
      await sleep(Math.min(neededMs, timeoutMs))
      concurrent--
      if (neededMs <= timeoutMs) return await router.get(key, options)
      throw new FlotillaError({ code: 'TIMEOUT', message: 'the link is slow', outcome: 'none', retryable: true })
    }
    const slow = new Proxy(router, {
      get: (target, name: keyof typeof router) => (name === 'get' ? get : bound(target, target[name])),
    })
    await assertClean(new Process(slow, 1).users)
  }))

function bound(target: object, member: unknown): unknown {
  return typeof member === 'function' ? member.bind(target) : member
}
