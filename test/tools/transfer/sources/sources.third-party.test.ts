/** Behaviour that is specific to one source of a transfer, tested on the real servers. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { temporaryAuthority } from '../../../../tools/dev/cluster/certificate-files.ts'
import { poll } from '../../../../tools/dev/cluster/poll.ts'
import { freePort } from '../../../../tools/dev/cluster/ports.ts'
import {
  SKIP,
  startEtcd,
  startFlotilla,
  startJetStream,
  startRedis,
  startRedisNodes,
  startValkeyCluster,
  WAIT_MS,
} from '../../../support/cli/databases.ts'
import type { Ran } from '../../../support/cli/run.ts'
import { assertExit, resultOf, startTarget } from '../../../support/cli/transfer-target.ts'
import { startRelay } from '../relay.ts'

function assertFailure(ran: Ran, exitCode: number, fragment: string): void {
  assert.deepEqual([ran.exitCode, ran.stdout], [exitCode, ''], ran.stderr)
  assert.ok(ran.stderr.includes(fragment), ran.stderr)
  assert.doesNotMatch(ran.stderr, /secret|\n\s+at /)
}

describe('etcd', { skip: SKIP.etcd }, () => {
  it('a key on a renewed lease never disappears, and keep-alives do not prevent --until-quiet', async (t) => {
    const [source, target] = await Promise.all([startEtcd(t), startTarget(t)])
    const { ID } = await source.call('lease/grant', { TTL: 4 })
    const renewal = setInterval(() => void source.call('lease/keepalive', { ID }).catch(() => {}), 300)
    t.after(() => clearInterval(renewal))
    await source.call('kv/put', { key: btoa('alive'), value: btoa('yes'), lease: ID })
    const exited = target.transfer(source, '--until-quiet', '12s')
    const { revision } = await poll('the key is copied', WAIT_MS, () => target.client.getEntry('alive'))
    assertExit(await exited, 0)
    assert.equal((await target.client.getEntry('alive'))?.revision, revision)
  })

  it('a key whose lease is in its last second expires', async (t) => {
    const [source, target] = await Promise.all([startEtcd(t), startTarget(t)])
    await source.put('leaving', 'x', 2)
    await delay(1_100)
    assertExit(await target.copy(source), 0)
    await target.until({})
  })

  it('the watch recovers after a compaction', async (t) => {
    const [source, target] = await Promise.all([startEtcd(t), startTarget(t)])
    const relay = await startRelay(t, source.url)
    for (const key of ['a', 'b', 'c']) await source.put(key, '1')
    const running = target.follow({ ...source, url: relay.url })
    await running.copied()
    await relay.whileCut(async () => {
      await source.delete('a')
      await source.put('b', '2')
      const { revision } = (await source.call('kv/range', { key: 'AA==' })).header
      await source.call('kv/compaction', { revision, physical: true })
    })
    await target.until({ b: '2', c: '1' })
    await source.put('c', '2')
    await target.until({ b: '2', c: '2' })
    assertExit(await running.finish(), 0)
  })

  it('authentication works together with a client certificate', async (t) => {
    const authority = await temporaryAuthority(t)
    const named = await authority.sign('root', '127.0.0.1')
    const url = `https://127.0.0.1:${await freePort()}`
    const args = [
      '--cert-file',
      named.certFile,
      '--key-file',
      named.keyFile,
      '--client-cert-auth',
      '--trusted-ca-file',
      authority.caFile,
    ]
    const [source, target] = await Promise.all([startEtcd(t, { url, args }), startTarget(t)])
    await source.put('a', '1')
    await source.call('auth/user/add', { name: 'root', password: 'secret' })
    await source.call('auth/user/grant', { user: 'root', role: 'root' })
    await source.call('auth/enable', {})
    const secured = { ...source, url: url.replace('//', '//root:secret@') }
    const flags = ({ certFile, keyFile }: typeof named) => [
      '--source-ca',
      authority.caFile,
      '--source-cert',
      certFile,
      '--source-key',
      keyFile,
    ]
    assertFailure(await target.copy(secured, ...flags(named)), 1, 'UNAUTHENTICATED')
    const running = target.follow(secured, ...flags(await authority.sign(undefined, '127.0.0.1')))
    assertExit(await running.finish(), 0)
    assert.deepEqual(await target.contents(), { a: '1' })
  })
})

describe('JetStream KV', { skip: SKIP.jetstream }, () => {
  it('copies and follows a mirror bucket, without expiry markers', async (t) => {
    const [source, target] = await Promise.all([startJetStream(t), startTarget(t)])
    const lastSequence = async (stream: string) => (await source.manager.streams.info(stream)).state.last_seq
    await source.put('app.a', '1')
    await source.put('expired', 'x', 1)
    await poll('the marker is written', WAIT_MS, async () => (await lastSequence('KV_orders')) === 3)
    await source.jetstream.views.kv('replica', { mirror: { name: 'orders' } })
    await poll('the mirror is current', WAIT_MS, async () => (await lastSequence('KV_replica')) === 3)
    const running = target.follow({ ...source, url: `${source.server.url}/replica` })
    await running.copied()
    await source.put('app.b', '2')
    await target.until({ 'app.a': '1', 'app.b': '2' })
    assert.equal(resultOf(await running.finish()).keys, 2)
  })

  it("applies the bucket's TTL, counts keys with history once, and reports a missing bucket", async (t) => {
    const [source, target] = await Promise.all([startJetStream(t), startTarget(t)])
    const bucket = await source.jetstream.views.kv('limited', { ttl: 600_000, history: 5 })
    for (const key of ['a', 'a', 'gone']) await bucket.put(key, 'x')
    await bucket.delete('gone')
    assertFailure(await target.copy({ ...source, url: `${source.server.url}/absent` }), 5, 'absent')
    assert.equal(resultOf(await target.copy({ ...source, url: `${source.server.url}/limited` })).keys, 1)
    assert.deepEqual(await target.contents(), { a: 'x' })
    await target.assertTtl('a', 600)
  })

  it('survives a restart of the server, and treats a purged stream as a mass deletion', async (t) => {
    const [source, target] = await Promise.all([startJetStream(t), startTarget(t)])
    const bucket = await source.jetstream.views.kv('plain')
    await bucket.put('a', '1')
    const running = target.follow({ ...source, url: `${source.server.url}/plain` })
    await running.copied()
    await source.server.restart()
    await poll('the server accepts writes', WAIT_MS, () => bucket.put('b', '1'))
    await target.until({ a: '1', b: '1' })
    await source.manager.streams.purge('KV_plain')
    assertFailure(await running.finish(), 4, '--allow-mass-delete')
    assert.deepEqual(await target.contents(), { a: '1', b: '1' })
  })
})

describe('Redis', { skip: SKIP.redis }, () => {
  it('never copies another database than the requested one, and reports missing permissions', async (t) => {
    const [source, target] = await Promise.all([startRedis(t), startTarget(t)])
    const at = (user: string, database: number) => ({
      ...source,
      url: `redis://${user}@127.0.0.1:${source.port}/${database}`,
    })
    await source.put('zero', 'x')
    await source.client.select(3)
    await source.put('three', 'x')
    await source.client.acl('SETUSER', 'reader', 'on', '>secret%zb', '~*', '+@read')
    assertFailure(await target.copy(at(':secret', 16)), 1, 'SELECT')
    assertFailure(await target.copy(at('reader:secret%25zb', 3)), 1, 'PERMISSION_DENIED')
    assertFailure(await target.transfer(at('reader:secret%25zb', 0)), 1, 'PSUBSCRIBE')
    assertFailure(await target.copy(at('reader:secret%zb', 0)), 2, '%25')
    assertFailure(await target.copy(at(':wrong', 0)), 5, 'WRONGPASS')
    await source.client.config('SET', 'notify-keyspace-events', '')
    assertFailure(await target.transfer(source), 1, 'notify-keyspace-events')
    assertExit(await target.copy(at(':secret', 3)), 0)
    assert.deepEqual(await target.contents(), { three: 'x' })
  })

  it('finds PERSIST and EXPIRE without notifications, and FLUSHDB without INFO', async (t) => {
    const [source, target] = await Promise.all([startRedis(t, '--notify-keyspace-events', ''), startTarget(t)])
    await source.client.acl('SETUSER', 'managed', 'on', '>secret', '~*', '&*', '+@read', '+psubscribe')
    const managed = { ...source, url: source.url.replace('//', '//managed') }
    await Promise.all([source.put('a', '1', 600), source.put('b', '1'), source.put('c', '1', 9_000)])
    const running = target.follow(managed)
    await running.copied()
    await Promise.all([source.client.persist('a'), source.client.expire('b', 600), source.client.expire('c', 600)])
    assertExit(await running.finish(), 0)
    await Promise.all([target.assertTtl('a', undefined), target.assertTtl('b', 600), target.assertTtl('c', 600)])

    const again = target.follow(managed, '--overwrite')
    await again.copied()
    await source.client.flushdb()
    assertFailure(await again.finish(), 4, '--allow-mass-delete')
    assert.deepEqual(await target.contents(), { a: '1', b: '1', c: '1' })
  })

  it('continues after a flush of another database, and stops after a flush of its own', async (t) => {
    const [source, target] = await Promise.all([startRedis(t), startTarget(t)])
    for (const key of ['a', 'b', 'c']) await source.put(key, '1')
    const running = target.follow(source)
    await running.copied()
    await source.client.multi().select(1).flushdb().select(0).set('a', '2').exec()
    await target.until({ a: '2', b: '1', c: '1' })
    await source.client.multi().flushdb().mset('a', 'reset', 'b', 'reset').exec()
    assertFailure(await running.exited, 4, '--allow-mass-delete')
    assert.deepEqual(await target.contents(), { a: '2', b: '1', c: '1' })
  })

  for (const flag of ['--resume', '--overwrite']) {
    it(`an outage ends with exit code 5, and ${flag} then keeps the writes of moved clients`, async (t) => {
      const [source, target] = await Promise.all([startRedis(t), startTarget(t)])
      const relay = await startRelay(t, source.url)
      const relayed = { ...source, url: relay.url }
      for (const key of ['a', 'b', 'c']) await source.put(key, '1')
      const running = target.follow(relayed, '--timeout', '5s')
      await running.copied()
      assertFailure(await target.copy(relayed, flag), 4, 'PRECONDITION_FAILED')
      await relay.whileCut(async () => assertFailure(await running.exited, 5, '--resume'))
      await Promise.all([target.put('a', 'moved'), target.delete('b'), source.put('c', '2')])
      assertExit(await target.copy(relayed, flag), 0)
      assert.deepEqual(await target.contents(), { a: 'moved', c: '2' })
    })
  }

  it('reports unsupported types and sizes, and --overwrite deletes nothing', async (t) => {
    const [source, target] = await Promise.all([startRedis(t), startTarget(t)])
    const longest = 'k'.repeat(4096)
    await source.client.hset('h', 'field', 'value')
    await Promise.all([
      source.put('s', 'text'),
      source.put(longest, 'x'),
      source.put('large', Buffer.alloc(2 ** 20 + 1)),
    ])
    await Promise.all([target.put('s', 'old', 600), target.put('mine', 'x')])
    const { leftOut, others } = resultOf(await target.copy(source, '--overwrite'), 1)
    assert.deepEqual(
      { leftOut, others },
      { leftOut: { 'hash keys': 1, 'values of more than 1048576 bytes (large)': 1 }, others: 1 },
    )
    assert.deepEqual(await target.contents(), { s: 'text', mine: 'x', [longest]: 'x' })
  })
})

describe('Flotilla', () => {
  it('a touch is copied while following, and on resume through another address', async (t) => {
    const [source, target] = await Promise.all([startFlotilla(t), startTarget(t)])
    await Promise.all([source.put('a', '1'), source.put('b', '1'), source.put('c', '1', 9_000)])
    const running = target.follow(source)
    await running.copied()
    await source.client.touch('a', { ttl: 600 })
    await poll('the TTL is copied', WAIT_MS, () => target.assertTtl('a', 600).then(() => true))
    assertExit(await running.finish(), 0)
    for (const key of ['b', 'c']) await source.client.touch(key, { ttl: 600 })
    assertExit(await target.copy({ ...source, url: (await startRelay(t, source.url)).url }), 0)
    for (const key of ['b', 'c']) await target.assertTtl(key, 600)
  })
})

it('invalid arguments and unreachable servers are reported without secrets or stack traces', async (t) => {
  const target = await startTarget(t)
  const closed = `127.0.0.1:${await freePort()}`
  for (const [kind, url, exitCode, fragment] of [
    ['oracle' as 'etcd', `http://${closed}`, 2, 'etcd, jetstream-kv, redis'],
    ['etcd', `redis://:secret@${closed}`, 2, ':PASSWORD@'],
    ['jetstream-kv', `nats://${closed}`, 2, '/BUCKET'],
    ['redis', `redis://${closed}/first`, 2, '/first'],
    ['etcd', `http://${closed}`, 5, closed],
    ['redis', closed, 5, closed],
    ['jetstream-kv', `nats://${closed}/b`, 5, closed],
    ['etcd', target.url, 1, 'etcd 3.4'],
  ] as const)
    assertFailure(await target.transfer({ kind, url }), exitCode, fragment)
})

describe('Valkey', { skip: SKIP.valkey }, () => {
  it('a numbered database of a cluster is copied and followed, unless a primary cannot select it', async (t) => {
    const [[first, second], target] = await Promise.all([startValkeyCluster(t), startTarget(t)])
    const database = (number: number) => ({ kind: first.kind, url: first.url.replace(/0$/, String(number)) })
    for (const number of [0, 3]) {
      for (const { client } of [first, second]) await client.select(number)
      await first.put('b', `in ${number}`)
      await second.put(`{a}${number}`, `in ${number}`)
    }
    assertFailure(await target.copy(database(4)), 1, 'SELECT')
    await second.client.acl('SETUSER', 'default', '-select')
    assertFailure(await target.copy(database(3)), 1, 'SELECT')
    await second.client.acl('SETUSER', 'default', '+select')
    const following = target.follow(database(3))
    await following.copied()
    await second.put('a', 'later')
    await target.until({ a: 'later', b: 'in 3', '{a}3': 'in 3' })
    assertExit(await following.finish(), 0)
  })
})

describe('Redis Cluster', { skip: SKIP.redis }, () => {
  it('a lone node is copied once it serves all slots, although it announces no host', async (t) => {
    const source = await startRedis(t, '--cluster-enabled', 'yes', '--cluster-port', `${await freePort()}`)
    const target = await startTarget(t)
    assertFailure(await target.copy(source), 5, 'no assigned hash slots')
    await source.client.call('CLUSTER', 'ADDSLOTSRANGE', 0, 16383)
    await poll('the cluster is up', WAIT_MS, () => source.client.set('a', '1'))
    assertExit(await target.copy(source), 0)
    await target.until({ a: '1' })
    await source.client.call('CLUSTER', 'DELSLOTS', 0)
    assertFailure(await target.copy(source, '--overwrite', '--timeout', '2s'), 5, 'CLUSTERDOWN')
  })

  it('keys are read from their primaries if no node announces a host', async (t) => {
    const nodes = await startRedisNodes(t, '--cluster-preferred-endpoint-type', 'unknown-endpoint')
    const target = await startTarget(t)
    const keys = [...'abcdefgä'].flatMap((k) => [k, `x{${k}}y`, `{}{${k}}`, `}{${k}`, `{{${k}}}`, `}{${k}}{z}`])
    for (const key of keys) await Promise.any(nodes.map(({ client }) => client.set(key, 'v')))
    assert.equal(resultOf(await target.copy(nodes[0])).keys, keys.length)
    await nodes[0].client.config('SET', 'cluster-preferred-endpoint-type', 'hostname')
    assertFailure(await target.copy(nodes[0]), 5, 'must announce its own address')
  })

  it('a slot that is left migrating is read from both of its nodes', async (t) => {
    const [[from, to], target] = await Promise.all([startRedisNodes(t), startTarget(t)])
    for (const key of ['b', '{b}1', '{b}2']) await from.put(key, key)
    const slot = await from.client.cluster('KEYSLOT', 'b')
    await to.client.call('CLUSTER', 'SETSLOT', slot, 'IMPORTING', String(await from.client.cluster('MYID')))
    await from.client.call('CLUSTER', 'SETSLOT', slot, 'MIGRATING', String(await to.client.cluster('MYID')))
    await from.client.call('MIGRATE', '127.0.0.1', to.port, '', 0, WAIT_MS, 'AUTH', 'secret', 'KEYS', '{b}1', '{b}2')
    assertExit(await target.copy(from), 0)
    await target.until({ b: 'b', '{b}1': '{b}1', '{b}2': '{b}2' })
  })

  it('--timeout ends the wait for a node that hangs', async (t) => {
    const [nodes, target] = await Promise.all([startRedisNodes(t), startTarget(t)])
    const following = target.follow(nodes[0], '--timeout', '2s')
    await following.copied()
    await nodes[1].client.call('CLIENT', 'PAUSE', 60_000)
    assertFailure(await following.finish(), 5, 'within 2000 ms')
    assertFailure(await target.copy(nodes[0], '--timeout', '1s'), 5, 'within 1000 ms')
  })
})
