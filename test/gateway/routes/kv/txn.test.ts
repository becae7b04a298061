/** `POST /txn` and `transact`, through a gateway and a router, against models and real stores. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decode, encode } from '@msgpack/msgpack'
import * as fc from 'fast-check'
import { type Client, HttpClient, RouterClient } from '../../../../src/client/index.ts'
import type { WriteCallOptions } from '../../../../src/router/index.ts'
import { newClientWorld } from '../../../../src/system/adapters.ts'
import { text } from '../../../support/bytes.ts'
import { TestCluster } from '../../../support/cluster/test-cluster.ts'
import { FakeRouter } from '../../../support/gateway/fake-router.ts'
import { checkProblem, type Harness, startHarness } from '../../../support/gateway/harness.ts'
import { scaled } from '../../../support/scale.ts'

const MSGPACK = 'application/vnd.msgpack'
const post = (h: Harness, document: unknown) => h.ask('/txn', { method: 'POST', body: JSON.stringify(document) })
const clientOf = (router: FakeRouter): Client => new RouterClient(router, async () => {}, undefined, newClientWorld())

test('runs one branch and reports which', async (t) => {
  const h = await startHarness(t)
  const create = {
    if: [
      { key: 'a', exists: false },
      { prefix: 'b/', holds: [] },
    ],
    then: [
      { op: 'put', key: 'a', value: '1', ttl: 30 },
      { op: 'get', key: 'a' },
    ],
    else: [
      { op: 'get', key: 'a' },
      { op: 'delete', key: 'b' },
    ],
  }
  const results = [
    { ok: true, revision: 1 },
    { ok: true, found: true, value: '1', encoding: 'utf8', revision: 1 },
  ]
  assert.deepEqual((await post(h, create)).json(), { succeeded: true, results })
  const again = (await post(h, create)).json()
  assert.deepEqual([again.succeeded, again.results[0].value, again.results[1].deleted], [false, '1', 0])
  for (const [condition, holds] of [
    [{ key: 'a', revision: 1 }, true],
    [{ key: 'a', revision: 0 }, false],
    [{ key: 'x', revision: 0 }, true],
    [{ key: 'a', exists: true }, true],
    [{ key: 'a', value: '1' }, true],
    [{ key: 'a', value: 'MQ==', encoding: 'base64' }, true],
    [{ key: 'YQ==', keyEncoding: 'base64', value: '2' }, false],
    [{ key: 'x', value: '' }, false],
    [{ prefix: 'a', holds: [{ key: 'a', revision: 1 }] }, true],
    [{ start: 'a', end: 'c', holds: [{ key: 'a', revision: 2 }] }, false],
    [{ start: 'Yg==', keyEncoding: 'base64', holds: [] }, true],
  ] as const) {
    for (const then of [[], [{ op: 'put', key: 'a2', value: '' }], [{ op: 'get', key: 'a' }]]) {
      const answer = await post(h, { if: [condition], then })
      assert.equal(answer.json().succeeded, holds, `${JSON.stringify(condition)}: ${answer.text}`)
      h.router.records.delete('a2')
    }
  }
})

test('MessagePack in and out, with bytes as they are', async (t) => {
  const h = await startHarness(t)
  const key = new Uint8Array([0xff, 0])
  const document = {
    if: [{ key, revision: 0 }],
    then: [
      { op: 'put', key, value: key },
      { op: 'get', key },
    ],
  }
  const headers = { 'content-type': MSGPACK }
  const answer = await h.ask('/txn', { method: 'POST', body: encode(document), headers })
  assert.equal(answer.headers['content-type'], MSGPACK)
  const results = [
    { ok: true, revision: 1 },
    { ok: true, found: true, value: key, revision: 1 },
  ]
  assert.deepEqual(decode(new Uint8Array(answer.body)), { succeeded: true, results })
})

test('a malformed transaction is rejected as a whole', async (t) => {
  const h = await startHarness(t)
  const put = { op: 'put', key: 'a', value: 'x' }
  const condition = { key: 'a', exists: true }
  for (const [document, says] of [
    [{}, /^then .* a list/],
    [{ then: [put], iff: [condition] }, /^the transaction has an unknown field: "iff"$/],
    [{ then: [put], if: condition }, /^if .* a list/],
    [{ then: [put], if: [{ key: 'a' }] }, /if\[0\] must have one of/],
    [
      { then: [put], if: [{ key: 'a', exists: true, revision: 1 }] },
      /^if\[0\] .* not allowed in a condition on revision: "exists"$/,
    ],
    [{ then: [put], if: [{ key: 'a', revision: -1 }] }, /revision/],
    [{ then: [put], if: [condition, { key: '', exists: true }] }, /if\[1\]\.key/],
    [
      { then: [put], if: [{ prefix: 'a', holds: [{ key: 'b', revision: 1 }] }] },
      /holds\[0\]\.key must be within the range/,
    ],
    [{ then: [put], if: [{ start: 'b', end: 'a', holds: [] }] }, /start .* less than end/],
    [{ then: [put], else: [{ op: 'put', key: 'a' }] }, /else\[0\]/],
    [{ then: [put, { op: 'cas', key: 'a' }] }, /then\[1\]\.op/],
  ] as const)
    assert.match(String(checkProblem(await post(h, document), 400, 'INVALID_ARGUMENT').detail), says)
  const many = Array.from({ length: 1_001 }, () => put)
  checkProblem(await post(h, { then: many }), 413, 'BATCH_TOO_LARGE')
  checkProblem(await post(h, { then: [], if: Array.from({ length: 1_101 }, () => condition) }), 413, 'BATCH_TOO_LARGE')
  assert.deepEqual(h.router.calls, [])
  const failed = checkProblem(
    await post(h, {
      then: [
        { op: 'get', key: 'a' },
        { ...put, ifRevision: 7 },
      ],
    }),
    412,
    'PRECONDITION_FAILED',
  )
  assert.equal(failed.index, 1)
  checkProblem(await post(h, { then: [put, { ...put, key: 'z' }] }), 422, 'CROSS_SHARD')
  assert.equal(h.router.records.size, 0)
})

test('revisions are omitted only for `transact` or on request', async (t) => {
  const h = await startHarness(t)
  const wanted: unknown[] = []
  const commit = h.router.commit.bind(h.router)
  h.router.commit = (request, options) => {
    wanted.push((options as WriteCallOptions).revisions !== false)
    return commit(request, options)
  }
  const then = [{ op: 'put', key: 'a', value: 'x' }] as const
  const overHttp = new HttpClient(`http://${h.gateway.address}`, { world: newClientWorld() })
  for (const client of [overHttp, clientOf(h.router)]) {
    await client.txn({ then })
    await client.txn({ then }, { revisions: false })
    await client.transact(async (tx) => tx.put('a', 'y'))
    await client.close()
    assert.deepEqual(wanted.splice(0), [true, false, false])
  }
  const unclear = await h.ask('/txn', {
    method: 'POST',
    body: JSON.stringify({ then }),
    headers: { 'flotilla-revisions': 'no' },
  })
  assert.match(String(checkProblem(unclear, 400, 'INVALID_ARGUMENT').detail), /true or false/)
  assert.deepEqual(wanted, [])
})

test('repeated conflicts fail the transaction without writing', async (t) => {
  const h = await startHarness(t)
  h.router.records.set('a', { value: Buffer.from('1'), revision: 100 })
  h.router.before = (call) => {
    const { revision } = h.router.records.get('a') ?? assert.fail('it is gone')
    if (call === 'commit') h.router.records.set('a', { value: Buffer.from('1'), revision: revision + 1 })
  }
  const problem = checkProblem(
    await post(h, { if: [{ key: 'a', value: '1' }], then: [{ op: 'delete', key: 'a' }] }),
    409,
    'TRANSACTION_CONFLICT',
  )
  assert.deepEqual([problem.outcome, problem.retryable, h.router.records.size], ['none', true, 1])
})

/** Compares a transaction's range reads and read set with a model. */
test('scans see earlier writes and depend only on the part that they consumed', async () => {
  const keys = ['a', 'b', 'c', 'd', 'e', 'f']
  const key = fc.constantFrom(...keys)
  const options = fc.record({ start: key, end: key, reverse: fc.boolean(), limit: fc.nat(4) }, { requiredKeys: [] })
  const some = fc.uniqueArray(key)
  let conflicts = 0
  await fc.assert(
    fc.property(
      some,
      some,
      some,
      options,
      fc.integer({ min: 1, max: 6 }),
      key,
      async (there, puts, dels, options, take, disturbed) => {
        const router = new FakeRouter([])
        // Pages end anywhere.
        router.pageItemsMax = 2
        const client = clientOf(router)
        for (const each of there) await client.put(each, 'old')
        const { start = '', end, reverse = false, limit = Number.POSITIVE_INFINITY } = options
        const isInside = (each: string): boolean => each >= start && (end === undefined || each < end)
        const written = new Map<string, string | undefined>(there.map((each) => [each, 'old']))
        for (const each of puts) written.set(each, 'new')
        for (const each of dels) written.set(each, undefined)
        const visible = keys.filter((each) => isInside(each) && written.get(each) !== undefined)
        if (reverse) visible.reverse()
        const expected = visible.slice(0, Math.min(limit, take)).map((each) => [each, written.get(each)])
        const isWhole = visible.length < Math.min(limit, take)
        const last = expected.at(-1)?.[0] ?? ''
        const isPassed = isWhole || (expected.length > 0 && (reverse ? disturbed >= last : disturbed <= last))
        const isNoticed = isInside(disturbed) && isPassed
        const transaction = client.transact(
          async (tx) => {
            for (const each of puts) tx.put(each, 'new')
            for (const each of dels) tx.del(each)
            const seen: unknown[] = []
            for await (const entry of tx.scan(options)) {
              seen.push([text(entry.key), text(entry.value)])
              if (seen.length === take) break
            }
            assert.deepEqual(seen, expected)
            await client.put(disturbed, 'disturbed')
          },
          { attempts: 1 },
        )
        if (isNoticed) await assert.rejects(transaction, { code: 'TRANSACTION_CONFLICT', outcome: 'none' })
        else await transaction
        if (isNoticed) conflicts++
        const now = text(router.records.get(disturbed)?.value)
        const mine = puts.includes(disturbed) || dels.includes(disturbed)
        assert.equal(now, isNoticed || !mine ? 'disturbed' : written.get(disturbed))
      },
    ),
    { numRuns: 300 },
  )
  assert.ok(conflicts > 20, `${conflicts} conflicts`)
})

test('a function that throws writes nothing, and is retried if its reads were inconsistent', async () => {
  const router = new FakeRouter([])
  const client = clientOf(router)
  await client.batch([
    { op: 'put', key: 'a', value: '1' },
    { op: 'put', key: 'b', value: '1' },
  ])
  let runs = 0
  const sum = client.transact(async (tx) => {
    runs++
    const a = text(await tx.get('a'))
    if (runs === 1)
      await client.batch([
        { op: 'put', key: 'a', value: '2' },
        { op: 'put', key: 'b', value: '2' },
      ])
    const b = text(await tx.get('b'))
    if (a !== b) throw new Error('never')
    tx.put('c', 'x')
    return a
  })
  assert.deepEqual([await sum, runs], ['2', 2])
  const own = client.transact(async (tx) => {
    tx.put('d', text(await tx.get('a')) ?? '')
    throw new RangeError('mine')
  })
  await assert.rejects(own, RangeError)
  assert.equal(router.records.has('d'), false)
  // A failed read is not an inconsistent read.
  router.before = (call) => {
    if (call === 'batch') throw new Error('lost')
  }
  router.calls.length = 0
  await assert.rejects(
    client.transact((tx) => tx.get('a')),
    /lost/,
  )
  assert.deepEqual(router.calls, ['batch'])
})

test('a transaction sees its own writes, and invalid input throws at the call site', async () => {
  const router = new FakeRouter([])
  const client = clientOf(router)
  let late: (() => unknown) | undefined
  const answer = await client.transact(async (tx) => {
    const buffer = Buffer.from('first')
    tx.put('a', buffer, { ttl: 30 })
    buffer.write('spoil')
    const seen = await tx.get('a')
    seen?.fill(0)
    tx.put('b', 'x')
    tx.del('b')
    late = () => tx.put('c', 'late')
    return (await tx.getMany(['a', 'b', 'c'])).map(text)
  })
  assert.deepEqual(answer, ['first', undefined, undefined])
  assert.equal(router.records.get('a')?.expiresInSeconds, 30)
  assert.throws(() => late?.(), { code: 'INVALID_ARGUMENT' })
  const refused = { code: 'INVALID_ARGUMENT', outcome: 'none' }
  await assert.rejects(client.transact('x' as never), refused)
  await assert.rejects(
    client.transact(async () => {}, { attempts: 0 }),
    refused,
  )
  await assert.rejects(
    client.transact(async () => {}, { idempotencyKey: 'k' } as object),
    { code: 'INVALID_ARGUMENT', message: /^idempotencyKey / },
  )
  await assert.rejects(
    client.transact(async (tx) => tx.put('a', 'x', { ifAbsent: true } as object)),
    { code: 'INVALID_ARGUMENT', message: /^ifAbsent / },
  )
  await assert.rejects(
    client.transact(async (tx) => tx.put('', 'x')),
    refused,
  )
  await assert.rejects(client.txn({ if: [{ key: 'a', exist: true } as never], then: [] }), {
    code: 'INVALID_ARGUMENT',
    message: /^exist /,
  })
  const many = Array.from({ length: 1_001 }, (_, i) => `k${i}`)
  await assert.rejects(
    client.transact(async (tx) => many.map((key) => tx.put(key, ''))),
    { code: 'BATCH_TOO_LARGE' },
  )
  const read = client.transact(async (tx) => [await tx.getMany(many.slice(1)), await tx.get('other')])
  await assert.rejects(read, { code: 'BATCH_TOO_LARGE', message: /1000/ })
  for (const key of many) router.records.set(key, { value: Buffer.alloc(0), revision: 1 })
  const scan = client.transact(async (tx) => {
    for await (const _ of tx.scan({ prefix: 'k' }));
  })
  await assert.rejects(scan, { code: 'BATCH_TOO_LARGE', message: /1000/ })
  const all = async (client: Client): Promise<number> =>
    await client.transact(async (tx) => {
      let count = 0
      for await (const _ of tx.scan({ start: 'k', end: 'k999' })) count++
      return count
    })
  assert.equal(await all(client), 1_000)
})

test('HTTP and router clients increment the same counters on real stores', async (t) => {
  await TestCluster.with({ realTime: true }, async ({ router, client }) => {
    const h = await startHarness(t, { router })
    const overHttp = new HttpClient(`http://${h.gateway.address}`, {
      world: newClientWorld(),
      newKey: () => `k${Math.random()}`,
    })
    const rounds = 1 + scaled(1)
    const add = async (client: Client): Promise<void> => {
      for (let i = 0; i < rounds; i++)
        await client.transact(
          async (tx) => {
            let sum = 0
            for await (const { value } of tx.scan({ prefix: 'n/' })) sum += Number(text(value))
            tx.put('total', String(Number(text(await tx.get('total')) ?? 0) + 1))
            tx.put(`n/${sum}`, '1')
          },
          { attempts: 1_000, timeout: 60_000 },
        )
    }
    await Promise.all([add(client), add(overHttp), add(client), add(overHttp)])
    assert.equal(text(await overHttp.get('total')), String(4 * rounds))
    const keys: string[] = []
    for await (const { key } of client.scan({ prefix: 'n/' })) keys.push(text(key) ?? '')
    assert.deepEqual(keys.sort(), Array.from({ length: 4 * rounds }, (_, i) => `n/${i}`).sort())
    await overHttp.close()
  })
})
