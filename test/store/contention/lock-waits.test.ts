/** Requests that overlapping locks would starve, beside cross-shard writers in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../../src/index.ts'
import { encodeKvCommand } from '../../../src/machine/index.ts'
import { onlyShard } from '../../support/cluster/admin.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

const WRITERS = 40
const PHASE_MS = 1_500
const QUICK = { timeout: 2_000 }

const putsOf = (keys: readonly string[]) => keys.map((key) => ({ op: 'put', key, value: '' }) as const)

function withShards(splitKeys: readonly string[], body: (cluster: TestCluster) => Promise<void>): Promise<void> {
  return TestCluster.with({ placement: { schedulers: [] } }, async (cluster) => {
    await cluster.settle((await cluster.split(await onlyShard(cluster), ...splitKeys)).length)
    await body(cluster)
  })
}

/** Each write has its primary key in the first shard. In the second, it reads `shared/absent`, appends, and overwrites a key. */
async function beside(request: (db: Client) => Promise<unknown>, writerCount = WRITERS): Promise<void> {
  await withShards(['b'], async (cluster) => {
    cluster.hub.faults = { delayMsMin: 5, delayMsMax: 15 }
    const db = cluster.client
    let isStopped = false
    let started = 0
    const writers = Array.from({ length: writerCount }, async (_, writer) => {
      while (!isStopped) {
        const keys = [`a/${writer}`, `log/${String(started++).padStart(6, '0')}`, `own/${writer}`]
        const result = await db.txn(
          { if: [{ key: 'shared/absent', revision: 0 }], then: putsOf(keys) },
          { revisions: false },
        )
        assert.equal(result.succeeded, true)
      }
    })
    const failed = Promise.all(writers)
    const measure = async (): Promise<void> => {
      await sleep(PHASE_MS)
      const alone = started
      const untilMs = performance.now() + PHASE_MS
      let requests = 0
      for (; performance.now() < untilMs; requests++) await request(db)
      assert.ok(requests >= 3, `${requests} requests`)
      assert.ok(started - alone >= alone / 2, `${started - alone} writes beside them, and ${alone} alone`)
    }
    await Promise.race([measure(), failed]).finally(() => {
      isStopped = true
    })
    await failed
  })
}

test('the newest page of a range is read while transactions append to it', () =>
  beside(async (db) => {
    let items = 0
    for await (const _ of db.scan({ prefix: 'log/', reverse: true, limit: 20, ...QUICK })) items++
    assert.equal(items, 20)
  }))

test('many keys are read at once while transactions keep overwriting them', () =>
  beside(async (db) => {
    const keys = Array.from({ length: WRITERS }, (_, writer) => `own/${writer}`)
    assert.equal((await db.getMany(keys, QUICK)).filter(Boolean).length, WRITERS)
  }))

test('a key is written while transactions keep reading it', () =>
  beside(async (db) => assert.equal(await db.del('shared/absent', QUICK), false)))

for (const writers of [1, 3])
  for (const [name, request] of Object.entries<(db: Client) => Promise<unknown>>({
    'a get': async (db) => assert.equal(await db.text().get('own/0', QUICK), ''),
    'a scan': (db) =>
      db
        .scan({ prefix: 'log/', reverse: true, ...QUICK })
        [Symbol.asyncIterator]()
        .next(),
    'a put': (db) => db.put('own/0', '', QUICK),
    'a write of all their keys': (db) => db.txn({ then: putsOf(['own/0', 'own/1', 'own/2']) }, QUICK),
    'a delete of a key that they read': async (db) => assert.equal(await db.del('shared/absent', QUICK), false),
  }))
    test(`${name} succeeds while transactions follow each other without a gap, ${writers} at a time`, () =>
      beside(request, writers))

test('a transaction over many shards commits while each of them has rounds', () => {
  const prefixes = Array.from({ length: 40 }, (_, shard) => `k${shard + 10}`)
  return withShards(prefixes, async ({ hub, random, client: db }) => {
    hub.faults = { delayMsMin: 5, delayMsMax: 15 }
    let isStopped = false
    const loop = async (request: () => Promise<unknown>): Promise<void> => {
      // The pauses keep the shards' rounds from coinciding.
      while (!isStopped) await request().then(() => sleep(30 + random.below(60)))
    }
    const loops = prefixes.flatMap((prefix) => [
      loop(() => db.txn({ then: putsOf([`a/${prefix}`, `${prefix}/hot`]) }, { revisions: false })),
      loop(() => db.scan({ prefix })[Symbol.asyncIterator]().next()),
    ])
    const measure = async (): Promise<void> => {
      await sleep(500)
      const wide = putsOf(['a', ...prefixes.map((prefix) => `${prefix}/cold`)])
      const startedMs = performance.now()
      for (let i = 0; i < 10; i++) assert.equal((await db.txn({ then: wide })).succeeded, true)
      // Three attempts and the commit take about 260 ms.
      const meanMs = (performance.now() - startedMs) / 10
      assert.ok(meanMs < 350, `${meanMs} ms`)
    }
    await Promise.race([measure(), ...loops]).finally(() => {
      isStopped = true
    })
    await Promise.all(loops)
  })
})

test('a get succeeds beside a writer whose locks last for over 200 ms', () =>
  withShards(['b'], async ({ hub, client: db }) => {
    hub.faults = { delayMsMin: 25, delayMsMax: 45 }
    let isStopped = false
    const writer = (async () => {
      while (!isStopped) await db.txn({ then: putsOf(['a', 'own']) }, { revisions: false })
    })()
    try {
      await sleep(1_000)
      for (let i = 0; i < 20; i++) assert.equal(await db.text().get('own', { timeout: 6_000 }), '')
    } finally {
      isStopped = true
      await writer
    }
  }))

/** Locks `stuck` in the second shard, for a coordinator that never decides. */
function withOrphan(body: (db: Client) => Promise<void>): Promise<void> {
  return withShards(['b'], async (cluster) => {
    const { id: shard, epoch } = cluster.store('s1').map.map.shards[1] ?? assert.fail()
    await cluster.client.txn({ then: putsOf(['a', 'b']) })
    const prepare = async (deadlineMs: number) => {
      const operations = [{ kind: 'delete', key: 'stuck', condition: { kind: 'none' } } as const]
      const command = encodeKvCommand({
        kind: 'prepare',
        rangeEpoch: epoch.range,
        attempt: { id: 'dead'.padEnd(16), home: 'a', deadlineMs },
        part: 0,
        proposedMs: 0,
        transaction: { checks: [], ranges: [], operations },
      })
      const request = { kind: 'write', shard, rangeEpoch: epoch.range, command } as const
      const reply = await cluster.ask(await cluster.leaderStore(shard), request)
      return reply.kind === 'write' ? reply.result : assert.fail(reply.kind)
    }
    const late = await prepare(1)
    assert.equal(late.kind === 'late' && (await prepare(Math.round(late.clockMs) + 9_000)).kind, 'prepared')
    await body(cluster.client)
  })
}

test('a blocked write with a short timeout has a definite outcome', () =>
  withOrphan((db) => assert.rejects(db.put('stuck', '', { timeout: 100 }), { outcome: 'none' })))

test("the wait at the leader counts towards an orphan's grace period", () =>
  withOrphan(async (db) => assert.equal(await db.get('stuck', { timeout: 680 }), undefined)))
