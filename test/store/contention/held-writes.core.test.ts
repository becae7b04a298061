/** A turn holds back every form of write, for a bounded time, and also if its holder is dead. In virtual time. */
import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client, Tx } from '../../../src/client/index.ts'
import { Collection } from '../../../src/recipes/index.ts'
import { beside, durationOf, newClient, withShards } from './busy-cluster.ts'

const put = (key: string) => ({ op: 'put', key, value: '0' }) as const

/** Commits a slow transaction, and returns the number of its runs. */
async function runsOf(db: Client, reads: string[], runMs: number, written: string, timeout = 10_000): Promise<number> {
  let runs = 0
  const run = async (tx: Tx): Promise<void> => {
    runs++
    await tx.getMany(reads)
    await sleep(runMs)
    tx.put(written, '{"n":0}')
  }
  await db.transact(run, { timeout })
  return runs
}

async function swap(db: Client, key: string, thinkMs = 0): Promise<boolean> {
  const ifRevision = (await db.getEntry(key))?.revision ?? assert.fail()
  await sleep(thinkMs)
  return await db.put(key, '0', { ifRevision }).then(
    () => true,
    (error) => (error.code === 'PRECONDITION_FAILED' ? false : assert.fail(error)),
  )
}

const WRITES = {
  put: (db) => db.put('x', '0'),
  'conditional put': (db) => swap(db, 'x'),
  increment: (db) => db.increment('x'),
  'atomic batch': (db) => db.batch([put('w'), put('x')], { atomic: true }),
  'cross-shard batch': (db) => db.batch([put('a'), put('x')], { atomic: true }),
  'range delete': (db) => db.put('x', '0').then(() => db.deleteRange({ prefix: 'x' })),
} satisfies Record<string, (db: Client) => Promise<unknown>>

for (const [name, write] of Object.entries(WRITES))
  for (const isExactlyOnce of [false, true])
    test(`a slow transaction soon commits beside a loop of ${name}${isExactlyOnce ? ', exactly once' : ''}`, () =>
      withShards(isExactlyOnce ? 1 : 3, ['m'], async (cluster) => {
        const [db, writer] = [cluster.client, newClient(cluster, 1, isExactlyOnce)]
        await db.put('x', '0')
        await beside(
          4,
          () => write(writer),
          async () => {
            // Older cross-shard batches have turns of their own, which can spoil the first one.
            const runsMax = name === 'cross-shard batch' ? 3 : 2
            for (const written of ['y', 'b']) assert.ok((await runsOf(db, ['x'], 100, written)) <= runsMax)
          },
        )
      }))

for (const [runMs, runs] of [
  [500, 2],
  [2_500, 3],
  [4_000, 2],
] as const)
  for (const isExactlyOnce of [false, true])
    test(`a run of ${runMs} ms commits beside updates of its record${isExactlyOnce ? ', exactly once' : ''}`, () =>
      withShards(1, [], async (cluster) => {
        const records = new Collection<{ n: number }>(newClient(cluster, 1, isExactlyOnce), 'c')
        await records.create('r', { n: 0 })
        await beside(
          1,
          () => records.update('r', ({ n }) => ({ n: n + 1 })).then(() => sleep(50)),
          async () => assert.equal(await runsOf(cluster.client, ['c/id/r'], runMs, 'c/id/r'), runs),
        )
      }))

test('a slow call that has time for many runs gets a longer second turn', () =>
  withShards(1, [], async (cluster) => {
    const writer = newClient(cluster, 1, false)
    await beside(
      1,
      () => writer.increment('x').then(() => sleep(50)),
      async () => assert.equal(await runsOf(cluster.client, ['x'], 2_500, 'y', 60_000), 3),
    )
  }))

for (const [callers, written] of [
  [6, 'invoice'],
  [6, 'total/0'],
] as const)
  test(`increments keep a share of the time beside transactions that read them and write ${written}`, () =>
    withShards(1, [], async ({ client: db, random }) => {
      const totals = ['total/1', 'total/2', 'total/3']
      const waitsMs: number[] = []
      const increment = async () => waitsMs.push(await durationOf(db.increment(random.pick(totals) ?? '')))
      const invoice = async (_: unknown, caller: number): Promise<void> => {
        await sleep(37 * caller)
        for (let i = 0; i < 3; i++) assert.ok((await runsOf(db, ['total/0', ...totals], 200, written)) <= 3)
      }
      await beside(2, increment, async () => void (await Promise.all(Array.from({ length: callers }, invoice))))
      const sum = (list: number[]) => list.reduce((total, ms) => total + ms, 0)
      const heldShare = sum(waitsMs.filter((ms) => ms > 30)) / sum(waitsMs)
      assert.ok(heldShare < 0.65 && Math.max(...waitsMs) < 600, `${heldShare}, ${Math.max(...waitsMs)} ms`)
    }))

test('calls whose runs outlast a first turn need at most four runs per commit', () =>
  withShards(1, [], async ({ client: db }) => {
    const runs = await Promise.all(Array.from({ length: 8 }, () => runsOf(db, ['x'], 3_000, 'x', 60_000)))
    assert.ok(runs.reduce((sum, each) => sum + each) <= 4 * 8, String(runs))
  }))

test('a put waits for only one of the cross-shard transactions in a queue, on a slow network', () =>
  withShards(3, ['m'], async (cluster) => {
    cluster.hub.faults = { delayMsMin: 60, delayMsMax: 75 }
    const clients = [1, 2, 3].map((seed) => newClient(cluster, seed, false))
    const transfer = (tx: Tx) => tx.getMany(['a', 'x']).then(() => ['a', 'x'].map((key) => tx.put(key, '0')))
    await beside(
      3,
      (caller) => clients[caller]?.transact(transfer) ?? assert.fail(),
      async () => {
        await sleep(1_500)
        const tookMs = await durationOf(cluster.client.put('x', '0'))
        assert.ok(tookMs < 3_000, `${tookMs} ms`)
      },
    )
  }))

test('a loop of conditional puts succeeds beside a queue of transactions', () =>
  withShards(1, [], async ({ client: db }) => {
    await db.put('x', '0')
    await beside(
      8,
      () => runsOf(db, ['x'], 200, 'x'),
      async () => {
        await sleep(500)
        for (let i = 0, failures = 0; i < 5; i++) while (!(await swap(db, 'x', 50))) assert.ok(++failures <= 10)
      },
    )
  }))

/** Starts a call of 8 s per run that loses `losses` times, and returns when it hangs in the next run. */
function hangAfter(db: Client, losses: number, written = ['a/stock']): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  const run = async (tx: Tx): Promise<void> => {
    await tx.get('a/stock')
    if (losses-- === 0) await new Promise(() => resolve())
    await Promise.all([sleep(8_000), db.put('a/stock', '0')])
    for (const key of written) tx.put(key, '0')
  }
  void db.transact(run, { timeout: 60_000 })
  return promise
}

const WAITERS = {
  put: (db) => db.put('a/stock', '0'),
  transaction: (db) => runsOf(db, ['a/stock'], 0, 'a/stock'),
  'cross-shard transaction': (db) =>
    db.transact((tx) => tx.get('a/stock').then(() => ['a/stock', 'z/order'].map((key) => tx.put(key, '0')))),
} satisfies Record<string, (db: Client) => Promise<unknown>>

for (const [name, write] of Object.entries(WAITERS))
  for (const [losses, holders, limitMs] of [
    [1, 1, 2_000],
    [1, 8, 2_000],
    [2, 1, 7_000],
  ] as const)
    test(`a ${name} passes ${holders} holders that hang after ${losses} losses`, () =>
      withShards(1, ['m'], async (cluster) => {
        const db = newClient(cluster, 1, false)
        await Promise.all(Array.from({ length: holders }, () => hangAfter(db, losses)))
        const tookMs = await durationOf(write(cluster.client))
        assert.ok(tookMs < limitMs, `${tookMs} ms`)
      }))

test('a transaction waits only once for a holder that hangs in both of its shards', () =>
  withShards(1, ['m'], async ({ client: db }) => {
    // A router that has seen the conflict waits in that shard first.
    await hangAfter(db, 1, ['a/stock', 'z/order'])
    const tookMs = await durationOf(WAITERS['cross-shard transaction'](db))
    assert.ok(tookMs < 2_000, `${tookMs} ms`)
  }))

for (const isExactlyOnce of [false, true])
  test(`only a write that changes a key ends the turn that it passes${isExactlyOnce ? ', exactly once' : ''}`, () =>
    withShards(1, [], async (cluster) => {
      const db = newClient(cluster, 1, isExactlyOnce)
      const options = { timeout: 400 }
      await hangAfter(cluster.client, 2)
      await assert.rejects(db.put('a/stock', '1', { ...options, ifAbsent: true }), { code: 'PRECONDITION_FAILED' })
      for (const isHeld of [true, false]) {
        const tookMs = await durationOf(db.put('a/stock', '1', options))
        assert.ok(isHeld ? tookMs >= 200 : tookMs < 50, `${tookMs} ms`)
      }
    }))

test('a range delete waits only once for a holder that hangs', () =>
  withShards(1, [], async ({ client: db }) => {
    for (let i = 0; i < 9; i++) await db.batch(Array.from({ length: 500 }, (_, j) => put(`a/${i}/${j}`)))
    await hangAfter(db, 2)
    const tookMs = await durationOf(db.deleteRange({ prefix: 'a/', timeout: 2_000 }))
    assert.ok(tookMs < 1_200, `${tookMs} ms`)
  }))

test('a turn delays neither a renewal, nor an expiry, nor a write beyond its timeout', () =>
  withShards(1, [], async (cluster) => {
    const { client: db } = cluster
    const { revision: ifRevision } = await db.put('lease', '', { ttl: 60 })
    await db.put('brief', '', { ttl: 5 })
    const slow = runsOf(db, ['lease', 'brief', 'x'], 4_000, 'y').catch((error) => error.outcome)
    await sleep(100)
    await db.put('x', '')
    await sleep(4_000)
    assert.ok((await durationOf(db.touch('lease', { ttl: 60, ifRevision }))) < 50)
    // A write that changes nothing leaves the turn in place for the expiry.
    for (const writer of [db, newClient(cluster, 1, true)]) {
      const write = writer.put('x', '', { ifAbsent: true, timeout: 200 })
      assert.ok((await durationOf(assert.rejects(write, { code: 'PRECONDITION_FAILED' }))) >= 100)
    }
    await sleep(3_000)
    assert.equal(await db.get('brief'), undefined)
    assert.equal(await slow, 'none')
  }))

for (const runMs of [0, 300])
  test(`a run of ${runMs} ms that overwrites its own read ends with a conflict, and its puts succeed`, () =>
    withShards(1, [], async ({ client: db }) => {
      const run = async (tx: Tx): Promise<void> => {
        await tx.get('x')
        await sleep(runMs)
        await db.put('x', '0')
        tx.put('x', '1')
      }
      await assert.rejects(db.transact(run), { code: 'TRANSACTION_CONFLICT' })
    }))

test('a build halves a batch whose unique values keep changing', () =>
  withShards(1, ['c/id/'], async (cluster) => {
    type User = { name: string }
    const before = new Collection<User>(cluster.client, 'c')
    await Promise.all(Array.from({ length: 200 }, (_, i) => before.create(String(i), { name: `u${i}` })))
    const builder = newClient(cluster, 1, false)
    const txn = mock.method(builder, 'txn')
    const after = new Collection<User>(builder, 'c', { indexes: { name: { fields: ['name'], unique: true } } })
    let names = 0
    const rename = () => before.update(String(cluster.random.below(200)), () => ({ name: `r${names++}` }))
    await beside(6, rename, async () => void (await after.build()))
    const conditions = txn.mock.calls.reduce((sum, call) => sum + (call.arguments[0].if?.length ?? 0), 0)
    assert.ok(conditions < 3_000, `${conditions} conditions`)
    assert.equal(await after.count({ index: 'name' }), 200)
  }))
