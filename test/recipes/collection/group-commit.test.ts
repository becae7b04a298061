/** The transactions and reads that the partitions of a shard share. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LIMITS, SeededRandom, sleep } from '../../../src/base/index.ts'
import { invalid, type RequestOptions } from '../../../src/client/index.ts'
import { encodeKvCommand } from '../../../src/machine/index.ts'
import { groupSlashesOf } from '../../../src/protocol/calls/index.ts'
import { FlotillaError } from '../../../src/protocol/index.ts'
import type { Commit } from '../../../src/recipes/collection/group-commit.ts'
import { Master } from '../../../src/recipes/collection/partitions.ts'
import { Collection } from '../../../src/recipes/index.ts'
import type { Router } from '../../../src/router/index.ts'
import { systemClock } from '../../../src/system/adapters.ts'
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

/** A process with replacements for some requests. */
function intercepted(router: Router, replaced: Partial<Router>): Process {
  const get = (target: Router, name: keyof Router): unknown => {
    const member = target[name]
    return replaced[name] ?? (typeof member === 'function' ? member.bind(target) : member)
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
    // A router's first write with an idempotency key takes another entry, from which it learns the cluster's time.
    await cluster.client.put('time', '', { idempotencyKey: 'first' })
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

test('the idempotency key of a group declares the prefixes of its partitions, so that a split can part them', () =>
  TestCluster.with({ stores: 1 }, async ({ router }) => {
    let prefixes = new Set<string>()
    const txn: Router['txn'] = (request, options) => {
      const slashes = groupSlashesOf(options?.idempotencyKey)
      prefixes = new Set(request.whenTrue.map(({ key }) => `${key.split('/', slashes).join('/')}/`))
      return router.txn(request, options)
    }
    const events = partitionedOf(intercepted(router, { txn }).db.namespace('app/eu/'))
    for (const round of ['a', 'b']) await events.createMany(batch(round))
    assert.deepEqual(prefixes, new Set(TENANTS.map((tenant) => `app/eu/${events.partition(tenant).prefix}`)))
  }))

test('a group is repeated after a lost reply, has an unknown outcome after two, and counts once', () =>
  TestCluster.with({ stores: 1 }, async ({ router }) => {
    let losses = 0
    const { db } = intercepted(router, {
      txn: async (...call) => {
        const response = await router.txn(...call)
        if (losses === 0) return response
        losses--
        throw new FlotillaError({ code: 'TIMEOUT', message: 'lost', outcome: 'unknown', retryable: false })
      },
    })
    const events = partitionedOf(db)
    await events.createMany(batch('a'))
    const outcomes = async (round: string) =>
      new Set(await outcomesOf(batch(round).map(([id, value]) => events.create(id, value))))
    losses = 1
    assert.deepEqual(await outcomes('b'), new Set(['ok']))
    losses = 2
    assert.deepEqual(await outcomes('c'), new Set(['TIMEOUT']))
    losses = 2
    await events.createMany(batch('d'))
    await assertExact(
      events,
      ['a', 'b', 'c', 'd'].flatMap((round) => batch(round).map(([, value]) => value)),
    )
  }))

test('a group that needs more than half of its time succeeds', () =>
  TestCluster.with({ stores: 1 }, async ({ router }) => {
    let answersAtMs = 0
    const { db } = intercepted(router, {
      txn: async (request, options) => {
        const response = await router.txn(request, options)
        const delayMs = Math.max(0, answersAtMs - systemClock.nowMs())
        const timeoutMs = options?.timeoutMs ?? assert.fail()
        await sleep(systemClock, Math.min(delayMs, timeoutMs))
        if (delayMs < timeoutMs) return response
        throw new FlotillaError({ code: 'TIMEOUT', message: 'slow', outcome: 'unknown', retryable: false })
      },
    })
    const events = partitionedOf(db)
    await events.createMany(batch('a', 2))
    answersAtMs = systemClock.nowMs() + 900
    const creates = batch('b', 2).map(([id, value]) => events.create(id, value, { timeout: 1_000 }))
    assert.deepEqual(await outcomesOf(creates), ['ok', 'ok'])
  }))

test('a locked partition fails no other, and stays out of later groups', () =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    await cluster.split((await cluster.router.locate('b')).id, 'b')
    const process = new Process(cluster.router, TEST_SEED)
    const events = partitionedOf(process.db)
    await events.createMany(batch('a'))
    await cluster.client.txn({ then: ['a', 'z'].map((key) => ({ op: 'put', key, value: '' })) })
    const prefix = `${events.partition('a').prefix}_ix/e/all`
    const [key = ''] = await Array.fromAsync(cluster.client.text().keys({ prefix }))
    const { id: shard, epoch } = await cluster.router.locate(key)
    const prepare = async (deadlineMs: number) => {
      const command = encodeKvCommand({
        kind: 'prepare',
        rangeEpoch: epoch.range,
        attempt: { id: 'dead'.padEnd(16), home: 'a', deadlineMs },
        part: 0,
        proposedMs: 0,
        transaction: { checks: [], ranges: [], operations: [{ kind: 'delete', key, condition: { kind: 'none' } }] },
      })
      const reply = await cluster.ask('s1', { kind: 'write', shard, rangeEpoch: epoch.range, command })
      return reply.kind === 'write' && reply.result.kind === 'late' ? Math.round(reply.result.clockMs) : 0
    }
    await prepare((await prepare(1)) + 9_000)
    const round = async (name: string) =>
      assert.deepEqual(
        await outcomesOf(batch(name, 3).map(([id, value]) => events.create(id, value, { timeout: 200 }))),
        ['NOT_READY', 'ok', 'ok'],
      )
    assert.equal(await process.roundTrips(() => round('b')), 4)
    assert.equal(await process.roundTrips(() => round('c')), 2)
  }))

collectionTest('creates that cannot share a group do not read their records first', async ({ spawn }) => {
  const process = spawn()
  const events = partitionedOf(process.db)
  await events.createMany(batch('a'))
  await events.createMany(batch('a'))
  const create = ([id, value]: readonly [string, Usage]) =>
    events.create(id, value, { signal: new AbortController().signal })
  assert.equal(await process.roundTrips(() => Promise.all(batch('b').map(create))), 12)
})

collectionTest('a bulk put without indexes reads nothing, even after a repeated create', async ({ spawn }) => {
  const process = spawn()
  const events = new Collection(process.db, 'events', { partitionBy: 'tenant' })
  await events.putMany(batch('a'))
  assert.deepEqual(await outcomesOf(batch('a', 1).map(([id, value]) => events.create(id, value))), ['record-exists'])
  assert.equal(await process.roundTrips(() => events.putMany(batch('a'))), 1)
})

collectionTest('a run of one record leaves its old entries if they span too many shards', async ({ spawn }) => {
  const process = spawn()
  const indexes = { tags: { fields: ['tags'], multiEntry: true } } as const
  const posts = new Collection(process.db, 'posts', { partitionBy: 'tenant', indexes })
  await posts.put('1', { tenant: 'a', tags: ['old'] })
  await posts.createMany([['1', { tenant: 'a' }]])
  const refuse = (times: number) => () => {
    if (times > 1) process.before('txn', refuse(times - 1))
    throw invalid('BATCH_TOO_LARGE', 'a transaction over 71 shards')
  }
  await process.interleave('txn', refuse(2), () => posts.putMany([['1', { tenant: 'a', tags: ['new'] }]]))
  assert.deepEqual(await posts.partition('a').get('1'), { tenant: 'a', tags: ['new'] })
  assert.equal((await posts.check()).extra, 1)
})

test('only 16 partitions at a time hold their stored records, unless those have proved small', () =>
  TestCluster.with({ stores: 1 }, async ({ router }) => {
    let [held, heldMax, keysMax] = [0, 0, Number.POSITIVE_INFINITY]
    const { db } = intercepted(router, {
      getMany: async (keys, options) => {
        if (keys.length > keysMax) throw invalid('BATCH_TOO_LARGE', 'the values are too large')
        held += keys.length
        heldMax = Math.max(heldMax, held)
        return await router.getMany(keys, options)
      },
      txn: async (request, options) => {
        const response = await router.txn(request, options)
        if (response.succeeded) held -= request.whenTrue.filter(({ key }) => key.includes('/id/')).length
        return response
      },
    })
    const events = partitionedOf(db)
    const heldBy = async (qty: number): Promise<number> => {
      held = heldMax = 0
      await events.putMany(numbered(33).map((tenant) => ['1', usage(1, qty, tenant)]))
      return heldMax
    }
    assert.deepEqual([await heldBy(1), await heldBy(2), await heldBy(3)], [0, 16, 33])
    keysMax = 1
    assert.equal(await heldBy(4), 16)
    const stored = await Promise.all(numbered(33).map((tenant) => events.partition(tenant).get('1')))
    assert.deepEqual(new Set(stored.map((record) => record?.qty)), new Set([4]))
  }))

/** A partition whose requests a test composes itself. `sizes` receives the number of writes or keys of each request. */
async function lanesOf(router: Router) {
  const sizes: number[] = []
  const timeouts: (number | undefined)[] = []
  const { db } = intercepted(router, {
    txn: (request, options) => {
      sizes.push(request.whenTrue.length)
      timeouts.push(options?.timeoutMs)
      return router.txn(request, options)
    },
    getMany: (keys, options) => {
      sizes.push(keys.length)
      return router.getMany(keys, options)
    },
  })
  const master = new Master(db, 'events', { declared: [], partitionBy: 'tenant' })
  const catalog = master.partition('a')
  const version = await catalog.forWrites(() => ({}))
  const groups = master.groupCommit
  let keys = 0
  const puts = (count: number) =>
    Array.from({ length: count }, () => ({ op: 'put', key: catalog.layout.record(`${keys++}`), value: '' }) as const)
  const base = { catalog, version, conditions: [], increments: [], bytes: 0, request: () => ({}) }
  const commit = (...members: Partial<Commit>[]): Promise<boolean[]> => {
    sizes.length = timeouts.length = 0
    return Promise.all(members.map((member) => groups.commit({ ...base, operations: puts(1), ...member })))
  }
  return { db, catalog, version, groups, sizes, timeouts, puts, commit }
}

test('a group has the conditions of each member, also on another revision or cluster', () =>
  TestCluster.with({ stores: 1 }, async ({ router }) => {
    const { db, catalog, version, commit } = await lanesOf(router)
    const key = `${catalog.layout.prefix}position`
    const { revision } = await db.put(key, '')
    const outdated = { version: { ...version, revision: version.revision - 1 } }
    assert.deepEqual(await commit({}, outdated), [true, false])
    assert.deepEqual(await commit({ conditions: [{ key, revision }] }, { conditions: [{ key, revision: 0 }] }), [
      true,
      false,
    ])
    assert.deepEqual(await commit({}, { version: { ...version, replacements: -1 } }), [true, false])
    assert.equal(await db.count({ prefix: catalog.layout.records }), 3)
  }))

test('a group is limited in bytes, writes, conditions and reads', () =>
  TestCluster.with({ stores: 1 }, async ({ router }) => {
    const { catalog, groups, sizes, puts, commit } = await lanesOf(router)
    await commit({ bytes: 512 * 1024 - 1 }, { bytes: 1 }, { bytes: 1 })
    assert.deepEqual(sizes, [2, 1])
    await commit({ operations: puts(LIMITS.batchOpsMax - 1) }, {}, {})
    assert.deepEqual(sizes, [LIMITS.batchOpsMax, 1])
    const absent = (count: number) => ({ conditions: puts(count).map(({ key }) => ({ key, revision: 0 })) })
    await commit(absent(LIMITS.batchOpsMax - 2), {}, absent(2))
    assert.deepEqual(sizes, [2, 1])
    sizes.length = 0
    await Promise.all([LIMITS.batchOpsMax - 1, 1, 1].map((count) => groups.read(catalog, numbered(count), () => ({}))))
    assert.deepEqual(sizes, [LIMITS.batchOpsMax, 1])
  }))

test('a group has half the time of its earliest member, one trace, and similar timeouts', () =>
  TestCluster.with({ stores: 1 }, async ({ router }) => {
    const { catalog, groups, sizes, timeouts, commit } = await lanesOf(router)
    const send = (...all: RequestOptions[]) => commit(...all.map((options) => ({ request: () => options })))
    await send({ timeout: 1_050 }, { timeout: 1_000 }, { timeout: 1_100 })
    assert.deepEqual([sizes, timeouts], [[3], [500]])
    await send({ timeout: 1_000 }, { timeout: 2_000 })
    assert.deepEqual(timeouts, [1_000, 2_000])
    await send(...['1', '2', '1'].map((digit) => ({ traceparent: `00-${digit.repeat(32)}-${digit.repeat(16)}-01` })))
    assert.deepEqual(sizes, [2, 1])
    const create = groups.beginCreate(catalog, {})
    const requests = Promise.all([send({}), groups.read(catalog, ['1'], () => ({}))])
    assert.equal(groups.size, 3)
    await requests
    create.end()
    assert.equal(groups.size, 0)
  }))

test('a create is not held up by stalled groups, nor aborted by the signal of another', () =>
  TestCluster.with({ stores: 1 }, async ({ router }) => {
    const resumed = Promise.withResolvers<void>()
    let onStalled: (() => void) | undefined
    const { db } = intercepted(router, {
      txn: async (...call) => {
        const stalled = onStalled
        onStalled = undefined
        stalled?.()
        if (stalled !== undefined) await resumed.promise
        return await router.txn(...call)
      },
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

collectionTest(
  'ids that repeat within a batch take no further request, and keep their first value',
  async ({ spawn }) => {
    const process = spawn()
    const events = partitionedOf(process.db)
    await events.createMany(batch('a'))
    const twice = batch('b').flatMap(([id, value]) => [
      [id, value] as const,
      [id, usage(2, 1_000, value.tenant)] as const,
    ])
    const requests = await process.roundTrips(async () =>
      assert.deepEqual(await events.createMany(twice), { created: 12, existing: 12 }),
    )
    assert.equal(requests, 1)
    assert.equal(await process.roundTrips(() => events.createMany(batch('c'))), 1)
    await assertExact(
      events,
      [...batch('a'), ...batch('b'), ...batch('c')].map(([, value]) => value),
    )
  },
)

collectionTest('small partitions are listed in pages', async ({ spawn }) => {
  const process = spawn()
  const events = partitionedOf(process.db)
  await events.createMany(numbered(200).map((id, i) => [id, usage(1, 1, `tenant ${i % 20}`)] as const))
  const requests = await process.roundTrips(async () =>
    assert.equal((await Array.fromAsync(events.partitions())).length, 20),
  )
  assert.ok(requests <= 4, `${requests} requests`)
})
