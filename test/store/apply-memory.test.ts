/** Small commands that refer to large stored values are applied in bounded memory, with the right results. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FORMAT_EXTENDED } from '../../src/base/index.ts'
import { errorValue } from '../../src/protocol/index.ts'
import { TestCluster } from './cluster.ts'

const MiB = 1024 * 1024
const KEYS = Array.from({ length: 70 }, (_, i) => `k${i}`)
const PATIENT = { timeout: 60_000 }
const ATOMIC = { ...PATIENT, atomic: true }
const TOO_LARGE = { code: 'BATCH_TOO_LARGE', outcome: 'none' }
const touches = (keys: readonly string[]) => keys.map((key, i) => ({ op: 'touch', key, ttl: 1000 + i }) as const)

async function fill(cluster: TestCluster, keys = KEYS): Promise<void> {
  for (const key of keys) await cluster.client.put(key, Buffer.alloc(MiB, key), PATIENT)
  await cluster.ask('s1', { kind: 'upkeep', compact: undefined })
}

/** Returns the number of keys with a TTL, after checking their values. */
async function countTouched({ client }: TestCluster, keys = KEYS): Promise<number> {
  let touched = 0
  for (const key of keys) {
    const entry = (await client.getEntry(key, PATIENT)) ?? assert.fail(key)
    assert(Buffer.alloc(MiB, key).equals(entry.value), key)
    if (entry.expiresIn !== undefined) touched++
  }
  return touched
}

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

test('beyond the read limit, an atomic batch is rejected and another is divided', () =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    const { client } = cluster
    const early = await client.batch(touches(KEYS), { ...ATOMIC, idempotencyKey: 'early' })
    await fill(cluster)
    assert.deepEqual(await client.batch(touches(KEYS), { ...ATOMIC, idempotencyKey: 'early' }), early)
    await assert.rejects(client.batch(touches(KEYS), ATOMIC), TOO_LARGE)
    await assert.rejects(client.batch(touches(KEYS), { ...ATOMIC, idempotencyKey: 'late' }), TOO_LARGE)
    const absent = Array.from({ length: 200 }, (_, i) => `x${i}`)
    await assert.rejects(
      client.txn({ if: [{ key: 'z', revision: 0 }], then: touches([...KEYS, ...absent]) }, PATIENT),
      TOO_LARGE,
    )
    await client.batch(touches([...KEYS.slice(0, 64), 'k0']), ATOMIC)
    assert.equal(await countTouched(cluster), 64)
    const divided = await client.batch(touches(KEYS), { ...PATIENT, idempotencyKey: 'divided' })
    assert(divided.every(({ ok }) => ok))
    assert.deepEqual(await client.batch(touches(KEYS), { ...PATIENT, idempotencyKey: 'divided' }), divided)
    assert.equal(await countTouched(cluster), KEYS.length)
  }))

test('an oversized share of a cross-shard batch aborts it and leaves no locks', () =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    const { client } = cluster
    await cluster.split((await cluster.router.locate('j')).id, 'j')
    await fill(cluster)
    const other = { op: 'put', key: 'a', value: 'x' } as const
    await assert.rejects(client.batch([other, ...touches(KEYS)], ATOMIC), TOO_LARGE)
    await assert.rejects(client.batch([...touches(KEYS), other], ATOMIC), TOO_LARGE)
    assert.equal(await client.get('a'), undefined)
    assert.equal(await countTouched(cluster), 0)
  }))

test('before format 9, a command of any size is applied', () =>
  TestCluster.with({ stores: 1, formatRead: () => FORMAT_EXTENDED }, async (cluster) => {
    await fill(cluster)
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

for (const op of ['touch', 'put'] as const)
  test(`a renewal overtakes a backlog of large values: ${op}`, () =>
    TestCluster.with({ stores: 1 }, async (cluster) => {
      const { client } = cluster
      await client.put('lease', 'holder', { ttl: 1000 })
      await fill(cluster)
      let completed = 0
      const options = { ...PATIENT, ttl: 1000 }
      const write = (key: string) =>
        op === 'put' ? client.put(key, Buffer.alloc(MiB, key), options) : client.touch(key, options)
      const backlog = KEYS.map((key) => write(key).then(() => completed++))
      assert.equal(await client.touch('lease', { ...PATIENT, ttl: 1000 }), true)
      const ahead = completed
      await Promise.all(backlog)
      assert(ahead < 30, `${ahead} large writes completed first`)
      assert.equal(await countTouched(cluster), KEYS.length)
    }))
