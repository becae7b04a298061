/** Expiries, writes and slow transactions beside busy transactions, in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client, Tx } from '../../../src/client/index.ts'
import { Collection } from '../../../src/recipes/index.ts'
import { beside, durationOf, newClient, withShards } from './busy-cluster.ts'

for (const stores of [1, 3]) {
  for (const callers of [1, 32])
    test(`a key expires in time while ${callers} callers check it, on ${stores} stores`, () =>
      withShards(stores, ['m'], async ({ client: db }) => {
        const { revision } = await db.put('sale/open', 'yes', { ttl: 2 })
        const dueMs = performance.now() + 2_000
        let lastSaleMs = 0
        const buy = async (caller: number): Promise<void> => {
          const then = [{ op: 'put', key: `cart/${caller}`, value: '' }] as const
          const { succeeded } = await db.txn({ if: [{ key: 'sale/open', revision }], then }, { revisions: false })
          if (succeeded) lastSaleMs = performance.now()
        }
        await beside(callers, buy, () => sleep(5_000))
        assert.equal(await db.get('sale/open'), undefined)
        assert.ok(lastSaleMs > dueMs && lastSaleMs < dueMs + 2_000, `${lastSaleMs - dueMs} ms late`)
      }))

  test(`a record is written while 32 transactions read it, on ${stores} stores`, () =>
    withShards(stores, ['m', 'products/id/'], async ({ client: db, random }) => {
      const products = new Collection<{ stock: number }>(db, 'products', { indexes: { stock: { fields: ['stock'] } } })
      await products.create('p', { stock: 0 })
      let reads = 0
      const read = async (caller: number): Promise<void> => {
        await db.transact(async (tx) => tx.json().put(`cart/${caller}`, await products.in(tx).get('p')))
        reads++
        await sleep(random.below(30))
      }
      const touch = (key: string) => ({ op: 'put', key, value: '{"stock":0}' }) as const
      const writes = [
        () => products.update('p', ({ stock }) => ({ stock: stock + 1 })),
        () => db.batch([touch('audit'), touch('products/id/p')], { atomic: true }),
      ]
      await beside(32, read, async () => {
        for (const write of writes)
          for (let i = 0; i < 5; i++) {
            const before = reads
            await sleep(150)
            assert.ok(reads > before + 32, `${reads - before} reads`)
            const startedMs = performance.now()
            await write()
            assert.ok(performance.now() - startedMs < 2_000, `${performance.now() - startedMs} ms`)
          }
      })
    }))
}

for (const [runMs, timeout] of [
  [0, 10_000],
  [50, 10_000],
  [700, 60_000],
] as const)
  for (const [how, keys, isExactlyOnce] of [
    ['in one shard', ['number'], false],
    ['exactly once', ['number'], true],
    ['in two shards', ['number', 'a'], false],
    ['in two shards, the other key first', ['a', 'number'], false],
  ] as const)
    test(`30 processes that draw numbers ${how} in ${runMs} ms need at most four runs per commit`, () =>
      withShards(3, ['m'], async (cluster) => {
        let [runs, left] = [0, 100]
        const draw = async (tx: Tx): Promise<void> => {
          runs++
          const next = String(((await tx.json<number>().get('number')) ?? 0) + 1)
          await sleep(runMs)
          for (const key of keys) tx.put(key === 'number' ? key : `${key}/${next}`, next)
        }
        await Promise.all(
          Array.from({ length: 30 }, async (_, caller) => {
            const db = newClient(cluster, caller + 1, isExactlyOnce)
            while (left-- > 0) await db.transact(draw, { timeout })
          }),
        )
        assert.equal(await cluster.client.json().get('number'), 100)
        assert.ok(runs <= 400, `${runs} runs`)
      }))

for (const [how, gapMs, untilMs] of [
  ['a burst of single writes', 100, 2_400],
  ['single writes that defeat half of their turns', 400, Number.POSITIVE_INFINITY],
] as const)
  test(`slow cross-shard transactions keep taking turns beside ${how}`, () =>
    withShards(1, ['m'], async (cluster) => {
      let [runs, left] = [0, 100]
      const draw = async (tx: Tx): Promise<void> => {
        runs++
        const [last = 0] = await tx.json<number>().getMany(['number', 'z'])
        await sleep(200)
        for (const key of ['number', `a/${last}`]) tx.put(key, String(last + 1))
      }
      const caller = async (_: unknown, i: number): Promise<void> => {
        const db = newClient(cluster, i + 1, false)
        while (left-- > 0) await db.transact(draw, { timeout: 60_000 })
      }
      const startedMs = performance.now()
      const overwrite = async (): Promise<void> => {
        await sleep(gapMs)
        if (performance.now() - startedMs < untilMs) await cluster.client.put('z', '0')
      }
      await beside(1, overwrite, async () => void (await Promise.all(Array.from({ length: 30 }, caller))))
      assert.equal(await cluster.client.json().get('number'), 100)
      assert.ok(runs <= (Number.isFinite(untilMs) ? 300 : 400), `${runs} runs`)
    }))

test('callers that give up after a conflict do not wait for each other in turn', () =>
  withShards(3, [], async ({ client: db }) => {
    await db.put('seats', '3')
    const startedMs = performance.now()
    const book = (): Promise<boolean> =>
      db.json<number>().transact(async (tx) => {
        const seats = (await tx.get('seats')) ?? 0
        await sleep(20)
        if (seats > 0) tx.put('seats', seats - 1)
        return seats > 0
      })
    assert.equal((await Promise.all(Array.from({ length: 500 }, book))).filter(Boolean).length, 3)
    assert.ok(performance.now() - startedMs < 1_500, `${performance.now() - startedMs} ms`)
  }))

const increment = (db: Client, options = {}) =>
  db.json<number>().transact(async (tx) => tx.put('x', ((await tx.get('x')) ?? 0) + 1), options)

for (const keys of [['x'], ['a', 'x']]) {
  for (const attempts of [1, 2])
    test(`a slow call on ${keys} that ends after ${attempts} runs without a commit leaves no turn`, () =>
      withShards(3, ['m'], async ({ client: db }) => {
        await db.put('x', '0')
        const slow = async (tx: Tx): Promise<void> => {
          if ((await tx.json().get('x')) !== 0) return
          await increment(db)
          await sleep(1_000)
          for (const key of keys) tx.put(key, '5')
        }
        const outcome = await db.transact(slow, { attempts }).catch((error) => error.code)
        assert.equal(outcome, attempts === 1 ? 'TRANSACTION_CONFLICT' : undefined)
        const tookMs = await durationOf(increment(db))
        assert.ok(tookMs < 100, `${tookMs} ms`)
      }))

  test(`a loop of failing commits on ${keys} does not keep the key`, () =>
    withShards(3, ['m'], async ({ client: db }) => {
      const { revision } = await db.put('x', '0')
      await increment(db)
      const then = keys.map((key) => ({ op: 'put', key, value: '5' }) as const)
      await beside(
        1,
        () => db.txn({ if: [{ key: 'x', revision }], then }).then(() => sleep(5)),
        async () => {
          await sleep(500)
          const tookMs = await durationOf(increment(db))
          assert.ok(tookMs < 200, `${tookMs} ms`)
        },
      )
    }))

  test(`a slow call on ${keys} that keeps overwriting its own read leaves most of the time to others`, () =>
    withShards(3, ['m'], async ({ client: db }) => {
      await db.put('x', '0')
      const hopeless = async (tx: Tx): Promise<void> => {
        await tx.getMany(['x', 'z'])
        await Promise.all([sleep(500), db.put('z', '', { timeout: 200 })])
        for (const key of keys) tx.put(key, '0')
      }
      const waitsMs: number[] = []
      await beside(
        1,
        async () => waitsMs.push(await durationOf(increment(db))),
        () => assert.rejects(db.transact(hopeless), { code: 'TRANSACTION_CONFLICT' }),
      )
      const blockedMs = waitsMs.filter((ms) => ms > 100).reduce((sum, ms) => sum + ms, 0)
      assert.ok(Math.max(...waitsMs) < 1_300 && blockedMs < 3_500, `${Math.max(...waitsMs)} ms, ${blockedMs} ms in all`)
    }))
}

function slowly(runMs: number, written: string): (tx: Tx) => Promise<void> {
  return async (tx) => {
    await tx.getMany(['x', 'z'])
    await sleep(runMs)
    tx.put(written, '0')
  }
}

test('a slow call gets a turn again once single writes have stopped overtaking it', () =>
  withShards(3, [], async ({ client: db }) => {
    const untilMs = performance.now() + 1_600
    const puts = (async () => {
      while (performance.now() < untilMs) await db.put('z', '').then(() => sleep(100))
    })()
    await beside(
      1,
      () => increment(db).then(() => sleep(30)),
      async () => {
        const tookMs = await durationOf(db.transact(slowly(300, 'x')))
        assert.ok(tookMs < 4_500, `${tookMs} ms`)
      },
    )
    await puts
  }))

test('a slow call gets its turn on each of its contended keys', () =>
  withShards(1, ['m'], async (cluster) => {
    const { client: db } = cluster
    const other = newClient(cluster, 1, false)
    const bump = (key: string) => other.transact((tx) => tx.get(key).then(() => tx.put(key, '')))
    const run = (during: () => Promise<unknown>) => async (tx: Tx) => {
      await tx.getMany(['a', 'x'])
      await during()
      for (const key of ['a', 'x']) tx.put(key, '')
    }
    for (const key of ['a', 'x'])
      await assert.rejects(
        db.transact(
          run(() => db.put(key, '')),
          { attempts: 1 },
        ),
        { code: 'TRANSACTION_CONFLICT' },
      )
    await beside(
      2,
      (i) => bump(i === 0 ? 'a' : 'x'),
      () =>
        db.transact(
          run(() => sleep(200)),
          { attempts: 2 },
        ),
    )
  }))

test('calls with a single attempt respect the turn of a slow one', () =>
  withShards(3, [], ({ client: db }) =>
    beside(
      1,
      () => increment(db, { attempts: 1 }).catch(() => {}),
      () => db.transact(slowly(200, 'x'), { attempts: 2 }),
    ),
  ))

test('a call that loses its last run leaves no turn in any shard', () =>
  withShards(3, ['m'], async ({ client: db }) => {
    const run = slowly(1_000, 'a')
    const overtaken = (tx: Tx) => run(tx).then(() => db.put('z', ''))
    await assert.rejects(db.transact(overtaken, { attempts: 2 }), { code: 'TRANSACTION_CONFLICT' })
    const tookMs = await durationOf(increment(db))
    assert.ok(tookMs < 100, `${tookMs} ms`)
  }))

test('a burst of calls on two hot keys in different shards commits without idle turns', () =>
  withShards(1, ['m'], async ({ client: db }) => {
    const addToBoth = async (tx: Tx): Promise<void> => {
      for (const key of ['h', 'z']) tx.put(key, String(((await tx.json<number>().get(key)) ?? 0) + 1))
    }
    const calls = Array.from({ length: 100 }, () => db.transact(addToBoth))
    const tookMs = await durationOf(Promise.all(calls))
    assert.deepEqual(await db.json().getMany(['h', 'z']), [100, 100])
    assert.ok(tookMs < 5_500, `${tookMs} ms`)
  }))

test('a cross-shard transaction that only reads a hot key does not wait for the queue of its writers', () =>
  withShards(3, ['m'], ({ client: db }) =>
    beside(
      10,
      () => db.transact(slowly(200, 'x')),
      async () => {
        await sleep(500)
        for (const written of [[], ['a']]) {
          const read = (tx: Tx) => tx.getMany(['b', 'x']).then(() => written.map((key) => tx.put(key, '')))
          const tookMs = await durationOf(db.transact(read))
          assert.ok(tookMs < 200, `${tookMs} ms`)
        }
      },
    ),
  ))

test('a slow transaction that only reads a hot key gets a turn behind a long queue of its writers', () =>
  withShards(3, ['m'], ({ client: db }) =>
    beside(
      15,
      () => db.transact(slowly(200, 'x')),
      () => sleep(500).then(() => db.transact(slowly(1_000, 'a'), { attempts: 3 })),
    ),
  ))

for (const keys of [['n'], ['n', 'a']])
  test(`plain compare-and-set loops on ${keys} take turns`, () =>
    withShards(3, ['m'], async ({ client: db }) => {
      await db.put('n', '0')
      let [attempts, left] = [0, 200]
      const add = async (): Promise<boolean> => {
        attempts++
        const { value, revision } = (await db.json<number>().getEntry('n')) ?? assert.fail()
        const then = keys.map((key) => ({ op: 'put', key, value: String(value + 1) }) as const)
        return (await db.txn({ if: [{ key: 'n', revision }], then })).succeeded
      }
      const callers = Array.from({ length: 8 }, async () => {
        while (left-- > 0) while (!(await add()));
      })
      await Promise.all(callers)
      assert.equal(await db.json().get('n'), 200)
      assert.ok(attempts < 3 * 200, `${attempts} attempts`)
    }))

for (const keys of [['n'], ['n', 'a']])
  for (const [runMs, thinkMs] of [
    [20, 0],
    [200, 50],
  ] as const)
    test(`compare-and-set loops on ${keys} alternate with transactions of ${runMs} ms`, () =>
      withShards(1, ['m'], async (cluster) => {
        let [runs, left, swaps] = [0, 60, 0]
        const run = async (tx: Tx): Promise<void> => {
          runs++
          await tx.get('n')
          await sleep(runMs)
          for (const key of keys) tx.put(key, '')
        }
        const caller = async (_: unknown, i: number): Promise<void> => {
          const db = newClient(cluster, i + 1, false)
          while (left-- > 0) await db.transact(run, { timeout: 60_000 })
        }
        const db = newClient(cluster, 100, false)
        const swap = async (): Promise<void> => {
          const revision = (await db.getEntry('n'))?.revision ?? 0
          await sleep(thinkMs)
          const then = keys.map((key) => ({ op: 'put', key, value: '' }) as const)
          if (!(await db.txn({ if: [{ key: 'n', revision }], then })).succeeded) return
          if (runs > 30 && left > 0) swaps++
          await sleep(2.5 * runMs)
        }
        await beside(4, swap, async () => void (await Promise.all(Array.from({ length: 30 }, caller))))
        assert.ok(runs <= 240 && swaps >= 5, `${runs} runs, ${swaps} swaps`)
      }))

test('failed compare-and-sets that are never retried cost slow transactions little', () =>
  withShards(1, [], async ({ client: db }) => {
    const { revision } = await db.put('x', '0')
    await increment(db)
    const fail = () => db.txn({ if: [{ key: 'x', revision }], then: [{ op: 'put', key: 'x', value: '5' }] })
    const caller = async (): Promise<void> => {
      for (let i = 0; i < 5; i++) await db.transact(slowly(200, 'x'))
    }
    await beside(
      4,
      () => fail().then(() => sleep(50)),
      async () => {
        const tookMs = await durationOf(Promise.all(Array.from({ length: 8 }, caller)))
        assert.ok(tookMs < 40 * 200 * 1.7, `${tookMs} ms`)
      },
    )
  }))

test('writes that a lock fences do not starve a slow transaction', () =>
  withShards(1, [], async ({ client: db }) => {
    const { revision } = await db.put('lock', '')
    const write = () => db.txn({ if: [{ key: 'lock', revision }], then: [{ op: 'put', key: 'x', value: '' }] })
    await beside(
      1,
      () => write().then(() => sleep(50)),
      () => db.transact(slowly(300, 'x'), { attempts: 2 }),
    )
  }))

test('snapshots that a stalled store has outwaited all succeed, and leave no view', () =>
  withShards(1, ['m'], async (cluster) => {
    await cluster.client.put('a', '1')
    const resumeMs = performance.now() + 4_500
    cluster.hub.policy = ({ to }) => [to === 's1' ? Math.max(1, resumeMs - performance.now()) : 1]
    const snapshots = await Promise.all(Array.from({ length: 300 }, () => cluster.client.snapshot()))
    await Promise.all(snapshots.map((snapshot) => snapshot.close()))
    await sleep(10)
    assert.equal(cluster.store('s1').views.size, 0)
  }))
