/** The fence of revoked tokens across restarts, and for snapshots and administration. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { present } from '../../../src/base/index.ts'
import type { Authority } from '../../../src/router/index.ts'
import { delay, poll } from '../../../tools/dev/cluster/poll.ts'
import { type TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'
import { openGateway, openStorelessGateway, ROOT, withCluster } from './token-gateway.ts'

const FOUNDERS = ['s1', 's2', 's3']
const POST = { method: 'POST', body: '{}' }

/** Gives `s4` a data replica, but none of the placement group. */
async function prepare(cluster: TestCluster) {
  const leader = await cluster.leaderStore(2)
  await cluster.move(2, leader === 's1' ? 's2' : 's1', 's4')
  await cluster.mapped(2)
  const admin = await openGateway(cluster, await cluster.leaderStore(1))
  const [revoked, valid] = [await admin.create('revoked'), await admin.create('valid')]
  const gateway = await openStorelessGateway(cluster)
  assert.deepEqual(await gateway.statuses(revoked, valid), [200, 200])
  return { admin, gateway, revoked, valid }
}

function fileOf(cluster: TestCluster, id: string) {
  return present(cluster.store(id).options.revocationFile, 'the record')
}

/** Delays the writes of the record until the returned function is called. */
function stallWrite(cluster: TestCluster, id: string): () => void {
  let finish = (): void => {}
  const finished = new Promise<void>((resolve) => {
    finish = resolve
  })
  fileOf(cluster, id).write = () => finished
  return finish
}

for (const list of ['lacks', 'has'])
  test(`a restarted store without peers serves only valid tokens to a gateway that ${list} the revocation`, () =>
    withCluster(4, async (cluster) => {
      const { admin, gateway, revoked, valid } = await prepare(cluster)
      if (list === 'lacks') cluster.hub.partition(['gateway'], [...FOUNDERS, 's4'])
      assert.deepEqual(await admin.revoke('revoked'), [])
      if (list === 'has') assert.deepEqual(await gateway.statuses(revoked), [401])
      await cluster.client.put('k', 'secret')
      await cluster.agree(2)
      await delay(3_000)
      await cluster.stop('s4')
      cluster.hub.heal()
      cluster.hub.partition(['gateway', 's4'], FOUNDERS)
      await cluster.start('s4')
      await delay(1_000)
      assert.deepEqual(await gateway.statuses(revoked, valid, ROOT), [503, list === 'has' ? 200 : 503, 200])
      cluster.hub.heal()
      await poll(
        'the list is current',
        WAIT_MS,
        async () => (await gateway.statuses(revoked, valid)).join() === '401,200',
      )
    }))

test('a store neither confirms a revocation nor takes later data before it has saved the number', () =>
  withCluster(4, async (cluster) => {
    const { admin } = await prepare(cluster)
    const finishWrite = stallWrite(cluster, 's4')
    assert.deepEqual(await admin.revoke('revoked'), ['s4'])
    const replica = present(cluster.store('s4').replicas.get(2), 'the replica')
    const { lastIndex } = replica.raft
    await cluster.client.put('k', 'secret')
    await delay(200)
    assert.equal(replica.raft.lastIndex, lastIndex)
    finishWrite()
    await cluster.agree(2)
  }))

test('a leader delays writes until it has saved a revocation', () =>
  withCluster(1, async (cluster) => {
    const finishWrite = stallWrite(cluster, 's1')
    cluster.store('s1').revocations.hear('s2', 1)
    const put = cluster.client.put('k', 'later')
    await delay(500)
    assert.equal(await cluster.client.text().get('k'), 'v')
    finishWrite()
    await put
  }))

test('stores that cannot save a revocation are named, keep serving, and retry', (t) =>
  withCluster(4, async (cluster) => {
    const { admin } = await prepare(cluster)
    const ids = [await cluster.leaderStore(1), 's4']
    for (const id of ids) t.mock.method(fileOf(cluster, id), 'write', () => Promise.reject(new Error('full')))
    assert.deepEqual(await admin.revoke('revoked'), ids)
    await cluster.client.put('k', 'later')
    await cluster.agree(2)
    t.mock.restoreAll()
    const latest = String(admin.revocations.latest)
    await poll('the retries', WAIT_MS, () => ids.every((id) => fileOf(cluster, id).read() === latest))
  }))

for (const shards of [1, 2])
  for (const [method, suffix] of [['POST'], ['DELETE', ''], ['DELETE', '/range?start=k&end=l']] as const)
    test(`${method} /snapshots${suffix ?? ''} has an effect only for a valid token, with ${shards} leaders`, () =>
      withCluster(
        3,
        async (cluster) => {
          for (let i = 0; i < shards; i++) await cluster.router.admin.transferLeader(2 + i, `s${1 + i}`)
          const admin = await openGateway(cluster, await cluster.leaderStore(1))
          const [revoked, valid] = [await admin.create('revoked'), await admin.create('valid')]
          await admin.create('other')
          const gateway = await openStorelessGateway(cluster)
          const { id } = (await (await gateway.send('/snapshots', valid, POST)).json()) as { id: string }
          const sendAfterMissing = async (name: string, token: string): Promise<number> => {
            cluster.hub.partition(['gateway'], FOUNDERS)
            await admin.revoke(name)
            cluster.hub.heal()
            const path = suffix === undefined ? '/snapshots' : `/snapshots/${id}${suffix}`
            return (await gateway.send(path, token, method === 'POST' ? POST : { method })).status
          }
          let pins = 0
          for (const { views } of FOUNDERS.map((each) => cluster.store(each))) {
            const { pin } = views
            views.pin = (...call) => {
              pins++
              pin.apply(views, call)
            }
          }
          assert.equal(await sendAfterMissing('revoked', revoked), 401)
          await delay(100)
          assert.equal(pins, 0)
          assert.equal((await gateway.send(`/kv?prefix=k&snapshot=${id}`, valid)).status, 200)
          assert.equal(await sendAfterMissing('other', valid), method === 'POST' ? 201 : 204)
          assert.equal(cluster.store('s1').views.size, method === 'POST' ? 2 : suffix === '' ? 0 : 1)
        },
        shards,
      ))

test('a snapshot whose token is revoked while it is taken is closed', () =>
  withCluster(1, async (cluster) => {
    const gateway = await openGateway(cluster, 's1')
    const token = await gateway.create('acme')
    const { views } = cluster.store('s1')
    const { pin } = views
    views.pin = (...call) => void gateway.revoke('acme').then(() => pin.apply(views, call))
    assert.equal((await gateway.send('/snapshots', token, POST)).status, 401)
    await delay(100)
    assert.equal(views.size, 0)
  }))

test('compaction, recovery and rebuilds check the token before their effect', () =>
  withCluster(3, async (cluster) => {
    const { admin } = cluster.router
    const revoked = { authority: { state: 'revoked', revocation: 0 } } as const
    await assert.rejects(admin.compactStore('s1', true, revoked), { code: 'UNAUTHENTICATED' })
    await assert.rejects(admin.recover({ lost: [], beginEmpty: false }, revoked), { code: 'UNAUTHENTICATED' })

    await admin.rebuild({ shard: 2, keep: 's1' })
    const authority: { state: Authority['state']; revocation: number } = { state: 'valid', revocation: 0 }
    const store = cluster.store('s2')
    const { submit } = store
    store.submit = (call) => {
      if (call.request.kind === 'rebuild') authority.state = 'revoked'
      submit.call(store, call)
    }
    const rebuilt = admin.rebuild({ shard: 2, keep: 's1', target: 's2' }, { authority })
    await assert.rejects(rebuilt, { code: 'UNAUTHENTICATED' })

    store.revocations.hear('s1', 1)
    const outdated = { authority: { state: 'valid', revocation: 0 } } as const
    await assert.rejects(admin.compactStore('s2', true, outdated), { code: 'NOT_READY' })
  }))
