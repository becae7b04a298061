/** Increments and `keepTtl` through the public client. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Client, FlotillaError } from '../../src/index.ts'
import { Counter } from '../../src/recipes/index.ts'
import { text } from '../support/bytes.ts'
import { testBothClients, times } from '../support/cluster/both-clients.ts'
import { TestCluster } from '../support/cluster/test-cluster.ts'

const OUT_OF_RANGE = { code: 'PRECONDITION_FAILED', reason: 'out-of-range', outcome: 'none' }

async function assertTtl(db: Client, key: string, seconds: number): Promise<void> {
  const left = (await db.getEntry(key))?.expiresIn ?? 0
  assert.ok(left > seconds / 2 && left <= seconds + 5, `${key} expires in ${left} s`)
}

testBothClients('increments', {
  async 'concurrent callers get distinct sums, and exactly the allowed number succeed'(db) {
    const sums = await Promise.all(times(200, () => db.increment('n', 1, { max: 150 }).catch(({ reason }) => reason)))
    assert.deepEqual(sums.sort(), times(200, (i) => (i < 150 ? i + 1 : 'out-of-range')).sort())
  },

  async 'invalid input changes nothing'(db) {
    for (const call of [
      () => db.increment('n', 0.5),
      () => db.increment('n', 2 ** 53),
      () => db.increment('n', 1, { min: 2, max: 1 }),
      () => db.put('n', '', { ttl: 1, keepTtl: true }),
    ])
      await assert.rejects(call, { code: 'INVALID_ARGUMENT' })
    assert.equal(await db.count(), 0)
    await db.put('n', 'text')
    await assert.rejects(db.increment('n'), { ...OUT_OF_RANGE, reason: 'not-an-integer' })
  },

  async 'every kind of request keeps the TTL'(db) {
    await db.increment('z', 1, { ttl: 600 })
    await db.increment('z', 1, { ttl: 6_000 })
    await db.put('z', '5', { keepTtl: true })
    assert.equal(await new Counter(db, 'z').add(), 6)
    await db.transact(async (tx) => {
      tx.put('0', 'a', { ttl: 60 })
      tx.put('0', 'b', { keepTtl: true })
      tx.put('z', 'c', { keepTtl: true })
    })
    await assertTtl(db, 'z', 600)
    await assertTtl(db, '0', 60)
  },

  async 'a retry with an idempotency key returns the original sums, and watches see one change'(db) {
    const watch = db.watch({ key: 'z' })
    await watch.next()
    for (let i = 0; i < 2; i++) {
      assert.equal(await db.increment('z', 5, { idempotencyKey: 'one' }), 5)
      const results = await db.batch(
        [
          { op: 'increment', key: '0' },
          { op: 'increment', key: 'z', delta: -7 },
        ],
        { atomic: true, idempotencyKey: 'two' },
      )
      assert.deepEqual(
        results.map((result) => result.ok && result.number),
        [1, -2],
      )
    }
    await assert.rejects(db.increment('z', 6, { idempotencyKey: 'one' }), { code: 'IDEMPOTENCY_KEY_REUSED' })
    await db.del('z')
    const seen = []
    for await (const event of watch) {
      if (event.type === 'delete') break
      if (event.type === 'put') seen.push(text(event.value))
    }
    assert.deepEqual(seen, ['5', '-2'])
  },

  async 'a cross-shard txn reads its increments, and writes nothing if one fails'(db) {
    const then = [
      { op: 'increment', key: '0' },
      { op: 'get', key: '0' },
      { op: 'increment', key: 'z', max: 1 },
    ] as const
    assert.deepEqual(
      (await db.txn({ then })).results.map(({ value }) => text(value)),
      ['1', '1', '1'],
    )
    await assert.rejects(db.txn({ then }), { ...OUT_OF_RANGE, index: 2 })
    assert.equal(text(await db.get('0')), '1')
  },

  async 'tx.increment causes no conflicts, even across shards'(db) {
    await Promise.all(
      times(50, (i) =>
        db.transact(
          async (tx) => {
            tx.put(`0/${i}`, '')
            tx.increment('z')
          },
          { attempts: 1 },
        ),
      ),
    )
    assert.equal(text(await db.get('z')), '50')
  },

  async 'reading an incremented key adds it to the read set'(db) {
    const seen: unknown[] = []
    await db.transact(async (tx) => {
      tx.increment('a', 2)
      tx.put('b', '4')
      tx.increment('b')
      if (seen.push(text(await tx.get('a'))) === 1) await db.put('a', '10')
      else for await (const { value } of tx.scan()) seen.push(text(value))
    })
    assert.deepEqual(seen, ['2', '12', '12', '5'])
    await assert.rejects(
      db.transact(async (tx) => {
        tx.increment('a', 1, { max: 12 })
        tx.del('a')
      }),
      OUT_OF_RANGE,
    )
  },

  async 'a Counter continues from a value with a trailing newline, keeps its TTL and loses no addition'(db) {
    await db.put('n', '5\n', { ttl: 600 })
    const sums = await Promise.all([1, 2, 3].map(() => new Counter(db, 'n').add()))
    assert.deepEqual(sums.sort(), [6, 7, 8])
    await assertTtl(db, 'n', 600)
  },
})

test('a Counter does not overwrite an addition that follows its read', (t) =>
  TestCluster.with({ stores: 1 }, async ({ client }) => {
    await client.put('n', '5\n')
    const getEntry = client.getEntry.bind(client)
    const overtaken = async (key: string) => {
      const entry = await getEntry(key)
      await new Counter(client, 'n').add()
      return entry
    }
    t.mock.method(client, 'getEntry', overtaken, { times: 1 })
    assert.equal(await new Counter(client, 'n').add(), 7)
  }))

test('the timeout of a Counter covers all retries, and an unknown outcome is not retried', async () => {
  const failing = (error: Partial<FlotillaError>) => () =>
    Promise.reject(new FlotillaError({ code: 'NOT_READY', message: '', outcome: 'none', retryable: false, ...error }))
  const counterAfter = (outcome: 'none' | 'unknown') => {
    const client: Partial<Client> = {
      increment: failing({ reason: 'not-an-integer', outcome }),
      getEntry: async () => ({ key: Uint8Array.of(1), value: Uint8Array.from(Buffer.from('5\n')), revision: 1 }),
      put: failing({ code: 'PRECONDITION_FAILED' }),
    }
    return new Counter(client as Client, 'n')
  }
  await assert.rejects(counterAfter('none').add(1, { timeout: 20 }), { code: 'TIMEOUT', outcome: 'none' })
  await assert.rejects(counterAfter('unknown').add(1, { timeout: 20 }), { outcome: 'unknown' })
})
