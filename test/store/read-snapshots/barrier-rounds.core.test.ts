/** Snapshots beside cross-shard transactions: shared rounds, and the share of time that barriers take. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { LIMITS } from '../../../src/base/index.ts'
import { errorValue, type Reply, type Request } from '../../../src/protocol/index.ts'
import type { CallAccount, CallOptions, Router, Snapshot } from '../../../src/router/index.ts'
import type { Replica } from '../../../src/store/index.ts'
import { furtherUsage, type ViewUsage } from '../../../src/store/read-snapshots/view-limits.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'

const ALL = { start: '', end: undefined }
const STORES = ['s1', 's2', 's3']
/** A key prefix in each shard. */
const PREFIXES = ['a', 'k', 't']
const WRITERS = 6
const DELAY_MS = 4
const PERIOD_MS = 2_000

interface Leader {
  readonly store: string
  readonly shards: readonly { readonly shard: number; readonly rangeEpoch: number }[]
}

/** Runs the test on shards whose neighbours are led by other stores. */
function withLeaders(
  run: (cluster: TestCluster, leaders: readonly Leader[]) => Promise<void>,
  splitKeys: readonly string[] = ['g', 'p'],
): Promise<void> {
  return TestCluster.with({ placement: { schedulers: [] } }, async (cluster) => {
    const shards = await cluster.split(cluster.store('s1').map.map.shards[0]?.id ?? assert.fail(), ...splitKeys)
    await cluster.settle(shards.length)
    const storeOf = (i: number): string => `s${(i % STORES.length) + 1}`
    for (const [i, { id }] of shards.entries()) await cluster.router.admin.transferLeader(id, storeOf(i))
    await write(cluster.router, 0, 0)
    cluster.hub.faults = { delayMsMin: DELAY_MS / 2, delayMsMax: DELAY_MS }
    await run(
      cluster,
      shards.map(({ id, epoch }, i) => ({ store: storeOf(i), shards: [{ shard: id, rangeEpoch: epoch.range }] })),
    )
  })
}

function keysOf(writer: number): string[] {
  return PREFIXES.map((_, i) => `${PREFIXES[(writer + i) % PREFIXES.length]}/${writer}`)
}

/** Writes the count to the writer's key in each shard, atomically. */
function write(router: Router, writer: number, count: number, timeoutMs = 10_000): Promise<unknown> {
  return putAll(router, keysOf(writer), count, { timeoutMs })
}

function putAll(router: Router, keys: readonly string[], count: number, options: CallOptions = {}): Promise<unknown> {
  const value = Buffer.from(String(count))
  const operations = keys.map((key) => ({ kind: 'put', key, value, condition: { kind: 'none' } }) as const)
  return router.commit({ checks: [], ranges: [], operations }, options)
}

async function countIn(snapshot: Snapshot, writer: number): Promise<number> {
  const found = await snapshot.getMany(keysOf(writer), {})
  const counts = new Set(found.map((record) => Number(Buffer.from(record?.value ?? []).toString())))
  assert.equal(counts.size, 1, `part of a transaction: ${[...counts]}`)
  return [...counts][0] as number
}

type Reader = (acknowledged: readonly number[]) => Promise<void>

function readerOf(router: Router, writer: number): Reader {
  return async (acknowledged) => {
    const before = acknowledged[writer] ?? 0
    const snapshot = await router.snapshot(ALL, {})
    assert.ok((await countIn(snapshot, writer)) >= before, 'the snapshot is older than its call')
    await snapshot.close()
  }
}

/** Repeats the transactions and the readers for a period. Returns the commits, and the fewest snapshots of a reader. */
async function repeat(
  { router }: TestCluster,
  readers: readonly Reader[],
  periodMs = PERIOD_MS,
): Promise<{ commits: number; snapshotsMin: number }> {
  const untilMs = performance.now() + periodMs
  const acknowledged: number[] = Array(WRITERS).fill(0)
  const writing = acknowledged.map(async (_, writer) => {
    for (let count = 1; performance.now() < untilMs; count++) {
      await write(router, writer, count)
      acknowledged[writer] = count
    }
  })
  const reading = readers.map(async (read, i) => {
    await sleep(i % 50)
    let count = 0
    for (; performance.now() < untilMs; count++) await read(acknowledged)
    return count
  })
  const [snapshots] = await Promise.all([Promise.all(reading), Promise.all(writing)])
  return { commits: acknowledged.reduce((sum, count) => sum + count), snapshotsMin: Math.min(...snapshots) }
}

/** Measures the second half of the period, because the moving average of the barriers starts at zero. */
async function barrierShare(replica: Replica, periodMs: number): Promise<number> {
  const halfMs = periodMs / 2
  await sleep(halfMs)
  let barrierMs = 0
  for (let ms = 0; ms < halfMs; ms++) {
    await sleep(1)
    if (replica.barrier !== undefined) barrierMs++
  }
  return barrierMs / halfMs
}

async function assertKeepsRate(cluster: TestCluster, readers: readonly Reader[]): Promise<void> {
  const replica = await cluster.leader(cluster.store('s1').map.map.shards[1]?.id ?? assert.fail())
  const [beside, share] = await Promise.all([repeat(cluster, readers), barrierShare(replica, PERIOD_MS)])
  // A period of a few barriers only approximates the long-run share of an eighth.
  assert.ok(share > 0 && share < 0.2, `barriers took ${share} of the time`)
  const alone = await repeat(cluster, [])
  const figures = JSON.stringify({ beside, alone: alone.commits })
  assert.ok(beside.commits >= (2 / 3) * alone.commits && beside.snapshotsMin >= 3, figures)
}

/** Lets `intercept` see, and possibly answer, the requests that reach the stores. */
function onRequest(cluster: TestCluster, intercept: (request: Request, store: string) => Reply | undefined): void {
  for (const store of cluster.runningStores()) {
    const submit = store.submit.bind(store)
    store.submit = (call) => {
      const reply = intercept(call.request, store.id)
      if (reply === undefined) submit(call)
      else call.respond(reply)
    }
  }
}

for (const [routers, callers] of [
  [1, 25],
  [20, 40],
  [3, 500],
] as const)
  test(`transactions keep two thirds of their rate beside ${callers} snapshot readers on ${routers} routers`, () =>
    withLeaders(async (cluster) => {
      const own = Array.from({ length: routers }, () => cluster.addRouter())
      for (const router of own) await (await router.snapshot(ALL, {})).close()
      const readers = Array.from({ length: callers }, (_, i) => readerOf(own[i % routers] as Router, i % WRITERS))
      await assertKeepsRate(cluster, readers)
      await poll('all views are closed', WAIT_MS, () => cluster.runningStores().every(({ views }) => views.size === 0))
    }))

test('transactions keep two thirds of their rate beside readers of overlapping ranges', () => {
  const starts = [...'abcdefghijkl']
  return withLeaders(async (cluster, leaders) => {
    const commitsBeside = async (readers: number): Promise<number> => {
      const untilMs = performance.now() + 2 * PERIOD_MS
      const router = cluster.addRouter()
      let commits = 0
      const writing = Array.from({ length: WRITERS }, async (_, writer) => {
        for (; performance.now() < untilMs; commits++) {
          const first = cluster.random.below(starts.length)
          const keys = [0, 4, 8].map((offset) => `${starts[(first + offset) % starts.length]}/${writer}`)
          await putAll(cluster.router, keys, commits)
        }
      })
      const reading = Array.from({ length: readers }, async (_, i) => {
        const pair = { start: starts[i] ?? assert.fail(), end: starts[i + 2] }
        await sleep(3 * i)
        while (performance.now() < untilMs) await (await router.snapshot(pair, {})).close()
      })
      await Promise.all([...writing, ...reading])
      return commits
    }
    const alone = await commitsBeside(0)
    const replica = await cluster.leader(leaders[5]?.shards[0]?.shard ?? assert.fail())
    const [beside, share] = await Promise.all([commitsBeside(starts.length - 1), barrierShare(replica, 2 * PERIOD_MS)])
    assert.ok(beside >= (2 / 3) * alone && share > 0 && share < 0.25, JSON.stringify({ alone, beside, share }))
  }, starts.slice(1))
})

test('concurrent calls share one round, and closing or discarding one snapshot leaves the others intact', () =>
  withLeaders(async (cluster) => {
    const { router } = cluster
    let pins = 0
    onRequest(cluster, (request) => {
      if (request.kind === 'pin') pins++
      return undefined
    })
    const take = (): Promise<Snapshot> => router.snapshot(ALL, { isBackup: true })
    const [closed, discarded, kept] = await Promise.all([take(), take(), take()])
    assert.equal(pins, STORES.length)
    await closed.close()
    await discarded.discard(ALL, {})
    await write(router, 0, 1)
    for (const store of cluster.runningStores()) await store.options.data.flush()
    await assert.rejects(countIn(discarded, 0), { reason: 'range-discarded' })
    await discarded.close()
    assert.equal(await countIn(await cluster.addRouter().findSnapshot(kept.id, {}), 0), 0)
  }))

test('a call does not join a round whose pins have been sent', () =>
  withLeaders(async (cluster) => {
    // The round is still running after its barriers have been lifted, because one reply is slow.
    const store = cluster.store('s3')
    const submit = store.submit.bind(store)
    let isHeld = false
    store.submit = (call) => {
      const { request } = call
      if (isHeld || request.kind !== 'view' || request.step !== 'release') return submit(call)
      isHeld = true
      submit({ ...call, respond: (reply) => void setTimeout(() => call.respond(reply), 300) })
    }
    const early = cluster.router.snapshot(ALL, {})
    await poll('the release', WAIT_MS, () => isHeld)
    await write(cluster.router, 0, 1)
    const late = await cluster.router.snapshot(ALL, {})
    assert.deepEqual([await countIn(await early, 0), await countIn(late, 0)], [0, 1])
  }))

test('a call with a short timeout fails alone', () =>
  withLeaders(async ({ router }) => {
    const calls = [1, 10_000].map((timeoutMs) => router.snapshot(ALL, { timeoutMs }))
    const results = await Promise.allSettled(calls)
    assert.deepEqual(
      results.map(({ status }) => status),
      ['rejected', 'fulfilled'],
    )
  }))

test('a round takes the views that the limit leaves, and rejects the other calls', () =>
  withLeaders(async (cluster) => {
    const takeMany = async (count: number): Promise<string[]> => {
      const results = await Promise.allSettled(Array.from({ length: count }, () => cluster.router.snapshot(ALL, {})))
      return results.map((result) => (result.status === 'fulfilled' ? 'taken' : result.reason.code))
    }
    await cluster.router.snapshot({ start: 'a', end: 'b' }, {})
    const taken = LIMITS.pinnedViewsMax - 1
    assert.deepEqual(await takeMany(taken + 3), [...Array(taken).fill('taken'), ...Array(3).fill('OVERLOADED')])
    await sleep(100)
    assert.deepEqual(
      cluster.runningStores().map(({ views }) => views.size),
      [taken + 1, taken, taken],
    )
  }))

test("the further views of a pin count for a token's share, but retain no more memory", () => {
  const usage: ViewUsage = { tokenName: 'a', isBackup: false, overlayBytes: 1 << 20 }
  assert.equal(furtherUsage(usage, 2_000, [], [], 4 << 20).length, 819)
  assert.equal(furtherUsage(usage, 5, [], [], 4 << 20).length, 5)
})

test('a drain waits for a prepare that is still in the log, and lasts until the pin of its own round', () =>
  withLeaders(async (cluster, leaders) => {
    const { store, shards } = leaders[1] ?? assert.fail()
    const replica = await cluster.leader(shards[0]?.shard ?? assert.fail())
    const writing = write(cluster.router, 0, 1)
    while (replica.raft.lastIndex === replica.appliedIndex) await sleep(1)
    await Promise.all([1, 2].map((round) => cluster.ask(store, { kind: 'drain', shards, round })))
    assert.deepEqual([replica.machine.locks, replica.appliedIndex], [undefined, replica.raft.lastIndex])
    await writing
    const pinAndClose = async (round: number): Promise<void> => {
      const reply = await cluster.ask(store, { kind: 'pin', shards, ...ALL, restMs: 100, round })
      await cluster.ask(store, { kind: 'view', view: reply.kind === 'pinned' ? reply.view : 0, step: 'close' })
    }
    await pinAndClose(1)
    assert.notEqual(replica.barrier, undefined)
    await pinAndClose(2)
    assert.equal(replica.barrier, undefined)
  }))

test('a snapshot succeeds beside transactions that take longer than the first drain allows', () =>
  withLeaders(async (cluster) => {
    cluster.hub.faults = { delayMsMin: 30, delayMsMax: 50 }
    const { snapshotsMin } = await repeat(cluster, [readerOf(cluster.addRouter(), 0)], 5 * PERIOD_MS)
    assert.ok(snapshotsMin >= 2)
  }))

test('a call in the process of a store does not wait for a barrier beyond its deadline', () =>
  withLeaders(async (cluster, leaders) => {
    const { store, shards } = leaders[1] ?? assert.fail()
    const router = cluster.routerOf(store)
    await write(router, 0, 1)
    await cluster.ask(store, { kind: 'drain', shards, round: 1 })
    await assert.rejects(write(router, 0, 2, 100), { outcome: 'none' })
    assert.notEqual((await cluster.leader(shards[0]?.shard ?? assert.fail())).barrier, undefined)
  }))

test('a snapshot that is not admitted in time reports the other snapshots, and no outage', () =>
  withLeaders(async (cluster, [first]) => {
    await cluster.ask('s1', { kind: 'drain', shards: first?.shards ?? [], round: 1 })
    await assert.rejects(cluster.router.snapshot(ALL, { timeoutMs: 200 }), { code: 'NOT_READY', retryable: true })
  }))

test('a stuck transaction costs those of other shards one drain, and snapshots resume with its end', () =>
  withLeaders(async (cluster, leaders) => {
    const stuck = await cluster.leader(leaders[2]?.shards[0]?.shard ?? assert.fail())
    const store = cluster.store('s3')
    const submit = store.submit.bind(store)
    await poll('no locks', WAIT_MS, () => stuck.machine.locks === undefined)
    let drains = 0
    store.submit = (call) => {
      if (call.request.kind === 'drain') drains++
      if (call.request.kind !== 'write' || stuck.machine.locks === undefined) submit(call)
    }
    await write(cluster.router, 0, 1).catch(() => {})
    const taking = assert.rejects(cluster.router.snapshot(ALL, { timeoutMs: 3_000 }), /has unfinished transactions/)
    for (const untilMs = performance.now() + 3_000; performance.now() < untilMs;)
      await putAll(cluster.router, ['b', 'l'], 0, { timeoutMs: 1_000 })
    await taking
    assert.equal(drains, 1)
    store.submit = submit
    await poll('the locks are released', WAIT_MS, () => stuck.machine.locks === undefined)
    assert.ok((await repeat(cluster, [readerOf(cluster.router, 1)])).snapshotsMin >= 3)
  }))

test('a round that fails ends its drains on the other stores', () =>
  withLeaders(async (cluster, [first]) => {
    const replica = await cluster.leader(first?.shards[0]?.shard ?? assert.fail())
    const error = errorValue('OVERLOADED', 'too many requests')
    for (const step of ['drain', 'pin']) {
      // A rejection by the request handler leaves the store's own drain behind.
      const rejecting = step === 'drain' ? 's3' : 's1'
      let isRejecting = true
      onRequest(cluster, ({ kind }, store) =>
        kind === step && store === rejecting && isRejecting ? { kind: 'error', error } : undefined,
      )
      await assert.rejects(cluster.router.snapshot(ALL, {}), { code: 'OVERLOADED' })
      isRejecting = false
      await sleep(2 * DELAY_MS)
      assert.equal(replica.barrier, undefined, step)
    }
  }))

test('a drain that expires without a pin does not lengthen the next one', () =>
  withLeaders(async (cluster, [first]) => {
    const shards = first?.shards ?? assert.fail()
    const replica = await cluster.leader(shards[0]?.shard ?? assert.fail())
    for (const round of [1, 2]) {
      await cluster.ask('s1', { kind: 'drain', shards, round })
      await sleep(300)
      assert.equal(replica.barrier, undefined)
    }
  }))

test('an aborted call is rejected at once, and its views are closed without affecting its round', () =>
  withLeaders(async (cluster, [first]) => {
    const { router } = cluster
    await assert.rejects(router.snapshot(ALL, { signal: AbortSignal.abort() }), { code: 'ABORTED' })
    await cluster.ask('s1', { kind: 'drain', shards: first?.shards ?? [], round: 1 })
    const controller = new AbortController()
    const [aborted, kept] = [router.snapshot(ALL, { signal: controller.signal }), router.snapshot(ALL, {})]
    await sleep(20)
    controller.abort()
    await assert.rejects(Promise.race([aborted, sleep(1)]), { code: 'ABORTED', retryable: true })
    assert.equal(await countIn(await kept, 0), 0)
    await sleep(2 * DELAY_MS)
    assert.deepEqual(
      cluster.runningStores().map(({ views }) => views.size),
      [1, 1, 1],
    )
  }))

test('the wait for a barrier is not reported to the slow log as a read', () =>
  withLeaders(async (cluster, leaders) => {
    const { store, shards } = leaders[1] ?? assert.fail()
    let waits = 0
    onRequest(cluster, ({ kind }) => {
      if (kind === 'await-barrier') waits++
      return undefined
    })
    await cluster.ask(store, { kind: 'drain', shards, round: 1 })
    const calls: CallAccount[] = []
    await putAll(cluster.router, keysOf(0), 1, { witness: { sent: (call) => calls.push(call) } })
    assert.ok(waits > 0 && calls.length > 0)
    // The drain lasts 250 ms, and any other request a few round trips.
    assert.deepEqual(
      calls.filter(({ timing }) => (timing?.raftMs ?? 0) > 100),
      [],
    )
  }))
