/** The transactions and reads that the partitions of a shard share. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SeededRandom } from '../../../src/base/index.ts'
import { FlotillaError } from '../../../src/protocol/index.ts'
import { Collection } from '../../../src/recipes/index.ts'
import type { Router } from '../../../src/router/index.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'
import { TEST_SEED } from '../../support/seed.ts'
import { collectionTest, findingsOf, NO_FINDINGS, numbered, Process } from './fixture.ts'
import { partitionedOf, REF, sumOf, TIME, TOTALS, type Usage, usage } from './metering.ts'

const TENANTS = ['a', 'b', 'c', 'd']

function batch(round: string, count = 12): (readonly [string, Usage])[] {
  return numbered(count).map((id, i) => [round + id, usage(1, 1 + i, TENANTS[i % TENANTS.length])])
}

/** The `reason` or `code` of each call that failed, or `ok`. */
async function outcomesOf(calls: readonly Promise<unknown>[]): Promise<string[]> {
  const results = await Promise.allSettled(calls)
  return results.map((each) => (each.status === 'fulfilled' ? 'ok' : (each.reason.reason ?? each.reason.code)))
}

async function assertExact(events: ReturnType<typeof partitionedOf>, values: Iterable<Usage>) {
  assert.deepEqual(await events.total('all'), sumOf(values))
  assert.deepEqual(findingsOf(await events.check()), NO_FINDINGS)
}

/** A process whose transactions pass through `send`. */
function intercepted(router: Router, send: (...call: Parameters<Router['txn']>) => ReturnType<Router['txn']>): Process {
  const get = (target: Router, name: keyof Router): unknown => {
    const member = target[name]
    return name === 'txn' ? send : typeof member === 'function' ? member.bind(target) : member
  }
  return new Process(new Proxy(router, { get }), TEST_SEED)
}

test('a batch takes one log entry per shard, and one read per shard once records repeat', () =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    const process = new Process(cluster.router, TEST_SEED)
    const events = partitionedOf(process.db)
    const [, , middle = ''] = TENANTS.map((tenant) => events.partition(tenant).prefix).sort()
    const shards = await cluster.split((await cluster.router.locate(middle)).id, middle)
    await events.createMany(batch('a'))
    const leaders = await Promise.all(shards.map(({ id }) => cluster.leader(id)))
    const entries = () => leaders.reduce((sum, { raft }) => sum + raft.commitIndex, 0)
    const costOf = async (records: ReturnType<typeof batch>, created: number) => {
      const before = entries()
      const requests = await process.roundTrips(async () =>
        assert.deepEqual(await events.createMany(records), { created, existing: records.length - created }),
      )
      return { requests, entries: entries() - before }
    }
    await events.total('all')
    assert.deepEqual(await costOf(batch('b'), 12), { requests: 2, entries: 2 })
    await events.createMany(batch('b'))
    assert.deepEqual(await costOf([...batch('b', 3), ...batch('c')], 12), { requests: 4, entries: 2 })
    assert.deepEqual(await costOf(batch('c'), 0), { requests: 2, entries: 0 })
    await assertExact(
      events,
      ['a', 'b', 'c'].flatMap((round) => batch(round).map(([, value]) => value)),
    )
  }))

collectionTest('concurrent creates share a transaction, and a repeat then needs none', async ({ spawn }) => {
  const process = spawn()
  const events = partitionedOf(process.db)
  await events.createMany(batch('a'))
  const tripsOf = (records: ReturnType<typeof batch>, repeats: number) =>
    process.roundTrips(async () =>
      assert.deepEqual(
        await outcomesOf(records.map(([id, value]) => events.create(id, value))),
        records.map((_, i) => (i < repeats ? 'record-exists' : 'ok')),
      ),
    )
  assert.equal(await tripsOf(batch('b'), 0), 1)
  assert.equal(await tripsOf(batch('a', 1), 1), 2)
  assert.equal(await tripsOf(batch('c', 1), 0), 1)
  assert.equal(await tripsOf([...batch('a', 2), ...batch('d')], 2), 2)
})

collectionTest('a rejected create fails no other, and two of one id or value are not both applied', async ({ db }) => {
  const indexes = { ...TIME, ...REF }
  const events = new Collection<Usage, typeof indexes, Usage, typeof TOTALS, 'tenant'>(db, 'events', {
    partitionBy: 'tenant',
    indexes,
    totals: TOTALS,
  })
  await events.createMany([...batch('a', 3), ['full', usage(1, Number.MAX_SAFE_INTEGER, 'd')]])
  const outcomes = await outcomesOf([
    events.create('1', usage(1, 10, 'a')),
    events.create('1', usage(1, 10, 'a')),
    events.create('2', { ...usage(1, 30, 'b'), ref: 'r' }),
    events.create('3', { ...usage(1, 30, 'b'), ref: 'r' }),
  ])
  assert.deepEqual(outcomes.sort(), ['ok', 'ok', 'record-exists', 'unique-violation'])
  const overflow = ['a', 'd', 'c'].map((tenant) => events.create('4', usage(1, 100, tenant)))
  assert.deepEqual(await outcomesOf(overflow), ['ok', 'out-of-range', 'ok'])
  const sums = await Promise.all(TENANTS.map(async (tenant) => (await events.partition(tenant).total('all')).sum.qty))
  assert.deepEqual(sums, [111, 32, 103, Number.MAX_SAFE_INTEGER])
})

collectionTest('a group depends on the copy of each of its partitions', async ({ db, spawn }) => {
  const events = partitionedOf(spawn().db)
  await events.createMany(batch('a'))
  await partitionedOf(db).partition('c').clear()
  await events.createMany(batch('b'))
  const kept = [...batch('a').filter(([, { tenant }]) => tenant !== 'c'), ...batch('b')]
  await assertExact(
    events,
    kept.map(([, value]) => value),
  )
})

test('after a lost reply, each create of the group has an unknown outcome, and a batch counts once', () =>
  TestCluster.with({ stores: 1 }, async ({ router }) => {
    let losses = 0
    const { db } = intercepted(router, async (...call) => {
      const response = await router.txn(...call)
      if (losses === 0) return response
      losses--
      throw new FlotillaError({ code: 'TIMEOUT', message: 'lost', outcome: 'unknown', retryable: false })
    })
    const events = partitionedOf(db)
    await events.createMany(batch('a'))
    losses = 1
    const creates = batch('b').map(([id, value]) => events.create(id, value))
    assert.deepEqual(new Set(await outcomesOf(creates)), new Set(['TIMEOUT']))
    losses = 1
    await events.createMany(batch('c'))
    await assertExact(
      events,
      ['a', 'b', 'c'].flatMap((round) => batch(round).map(([, value]) => value)),
    )
  }))

test('a create is not held up by stalled groups, nor aborted by the signal of another', () =>
  TestCluster.with({ stores: 1 }, async ({ router }) => {
    const resumed = Promise.withResolvers<void>()
    let onStalled: (() => void) | undefined
    const { db } = intercepted(router, async (...call) => {
      const stalled = onStalled
      onStalled = undefined
      stalled?.()
      if (stalled !== undefined) await resumed.promise
      return await router.txn(...call)
    })
    const events = partitionedOf(db)
    await events.createMany(batch('a'))
    const controller = new AbortController()
    const calls: Promise<void>[] = []
    const stall = (start: () => Promise<void>[]) =>
      new Promise<void>((resolve) => {
        onStalled = resolve
        calls.push(...start())
      })
    for (const id of ['1', '2', '3']) await stall(() => [events.create(id, usage(1, 1, 'a'))])
    await events.create('4', usage(1, 1, 'b'))
    await stall(() => [
      events.create('5', usage(1, 1, 'a'), { signal: controller.signal }),
      events.create('6', usage(1, 1, 'b')),
    ])
    controller.abort()
    resumed.resolve()
    assert.deepEqual(await outcomesOf(calls), ['ok', 'ok', 'ok', 'ABORTED', 'ok'])
  }))

test('concurrent senders with repeats leave exact totals, also across a split', () =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    const random = new SeededRandom(TEST_SEED)
    const records = batch('', 60)
    const processes = [1, 2].map((i) => partitionedOf(new Process(cluster.router, TEST_SEED + i).db))
    const sent = new Map<string, Usage>()
    let created = 0
    const send = async (events: (typeof processes)[number], count: number): Promise<void> => {
      const chosen = Array.from({ length: count }, () => random.pick(records) ?? assert.fail())
      for (const [id, value] of chosen) sent.set(id, value)
      const [id, value] = chosen[0] ?? assert.fail()
      const [outcome] = count === 1 ? await outcomesOf([events.create(id, value)]) : []
      assert(outcome === undefined || outcome === 'ok' || outcome === 'record-exists', outcome)
      const added = count === 1 ? Number(outcome === 'ok') : (await events.createMany(chosen)).created
      created += added
    }
    const round = () => processes.flatMap((events) => [8, ...Array(8).fill(1)].map((count) => send(events, count)))
    const events = partitionedOf(cluster.client)
    const middle = events.partition('b').prefix
    await Promise.all(round())
    await Promise.all([cluster.split((await cluster.router.locate(middle)).id, middle), ...round()])
    await Promise.all(round())
    assert.equal(created, sent.size)
    await assertExact(events, sent.values())
  }))
