/** Small commands that refer to large stored values are applied in bounded memory, with the right results. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FLAG_READ_LIMIT } from '../../../src/machine/kv/extended-commands.ts'
import { errorValue } from '../../../src/protocol/index.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'
import { ATOMIC, countTouched, fill, KEYS, MiB, PATIENT, touches } from './apply-memory-fixture.ts'

test('repeated touches share one value, and an aborted touch does not modify it', (t) =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    const { client } = cluster
    await fill(cluster, ['a'])
    const put = t.mock.method(cluster.store('s1').options.data, 'put')
    await client.batch(touches(new Array(300).fill('a')), ATOMIC)
    assert.equal(new Set(put.mock.calls.map((call) => call.arguments[2]).filter(({ length }) => length > MiB)).size, 1)
    assert.equal(await countTouched(cluster, ['a']), 1)
    assert(((await client.getEntry('a'))?.expiresIn ?? 0) > 1200)

    await client.put('b', 'value')
    await client.touch('b', { ttl: 5000 })
    await assert.rejects(client.batch([...touches(['b']), { op: 'delete', key: 'c', ifRevision: 1 }], ATOMIC), {
      code: 'PRECONDITION_FAILED',
    })
    assert(((await client.getEntry('b'))?.expiresIn ?? 0) > 4000)
  }))

test('a logged command without the read limit is applied, whatever its size', (t) =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    await fill(cluster)
    const { raft } = await cluster.leader((await cluster.router.locate('k')).id)
    const propose = raft.propose.bind(raft)
    const unflagged = (command: Uint8Array) => Buffer.from(command.with(1, (command[1] as number) & ~FLAG_READ_LIMIT))
    t.mock.method(raft, 'propose', (commands: readonly Uint8Array[]) => propose(commands.map(unflagged)))
    await cluster.client.batch(touches([...KEYS, ...KEYS.map((key) => `${key}/absent`)]), ATOMIC)
    assert.equal(await countTouched(cluster), KEYS.length)
  }))

test('concurrent commands read a few large values at a time', (t) =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    const { client } = cluster
    await cluster.split((await cluster.router.locate('k4')).id, 'k4')
    await fill(cluster)
    const getMany = t.mock.method(cluster.store('s1').options.data, 'getMany')
    await Promise.all(KEYS.map((key) => client.touch(key, { ...PATIENT, ttl: 1000 })))
    assert.equal(await countTouched(cluster), KEYS.length)
    await client.batch(touches(KEYS), PATIENT)
    await client.batch(
      KEYS.map((key) => ({ op: 'delete', key })),
      ATOMIC,
    )
    const largest = Math.max(
      ...(await Promise.all(
        getMany.mock.calls.map(
          async ({ result }) => (await result)?.filter((value) => (value?.length ?? 0) > MiB).length ?? 0,
        ),
      )),
    )
    assert(largest > 1 && largest < KEYS.length, `${largest} values were read at once`)
    assert.equal(await client.count({ prefix: 'k' }), 0)
  }))

test('a divided batch ends at a piece whose outcome is unknown', (t) =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    await cluster.client.put('a', 'x', { ttl: 1000 })
    const { loop } = cluster.store('s1')
    const submit = loop.submitWrite.bind(loop)
    const errors = [errorValue('BATCH_TOO_LARGE', ''), errorValue('TIMEOUT', '', { outcome: 'unknown' })]
    t.mock.method(loop, 'submitWrite', (...[replica, call]: Parameters<typeof submit>) => {
      const error = replica.group === 1 ? undefined : errors.shift()
      return error === undefined ? submit(replica, call) : call.respond({ kind: 'error', error })
    })
    const results = await cluster.client.batch([...touches(['a']), { op: 'delete', key: 'a' }])
    assert.deepEqual(
      results.map(({ ok }) => ok),
      [false, false],
    )
    assert.equal(await cluster.client.text().get('a'), 'x')
  }))
