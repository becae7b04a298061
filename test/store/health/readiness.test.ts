/**
 * The readiness rules of docs/operations/monitoring.md, tested on clusters and on a single store with a virtual clock.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_MAP, PLACEMENT_SHARD, type ShardMap } from '../../../shard-map/index.ts'
import { Readiness, type ReadinessOptions } from '../../../src/store/health/readiness.ts'
import type { Replica } from '../../../src/store/replica/replica.ts'
import type { Transport } from '../../../src/transport/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { manualClock } from '../../support/clocks/manual-clock.ts'
import { TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'

/** Longer than any store needs to notice that it is cut off. */
const NOTICED_MS = 7_000

function reasons(cluster: TestCluster): string[] {
  return cluster.runningStores().flatMap(({ id, readiness }) => readiness.reasons().map((reason) => `${id}: ${reason}`))
}

function ready(cluster: TestCluster): Promise<unknown> {
  return poll('everybody is ready', WAIT_MS, () => reasons(cluster).length === 0)
}

/** Polls every store and returns all reasons reported. */
async function watch(cluster: TestCluster, until: Promise<unknown>): Promise<string[]> {
  const said = new Set<string>()
  let isOver = false
  const over = until.finally(() => {
    isOver = true
  })
  while (!isOver) {
    for (const reason of reasons(cluster)) said.add(reason)
    await new Promise((resolve) => setImmediate(resolve))
  }
  await over
  return [...said]
}

const pause = (milliseconds: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, milliseconds))

/** Five stores; shard 2 is on s3, s4 and s5, the placement driver and shard 3 are on s1, s2 and s3. */
async function apart(test: (cluster: TestCluster, shard: number) => Promise<void>): Promise<void> {
  await TestCluster.with({ stores: 5, founders: 3, shards: 2 }, async (cluster) => {
    const [shard] = cluster.store('s1').map.map.shards
    assert(shard !== undefined)
    await cluster.move(shard.id, 's1', 's4')
    await cluster.move(shard.id, 's2', 's5')
    await cluster.mapped(shard.id)
    await ready(cluster)
    await test(cluster, shard.id)
  })
}

test('a shard without a quorum makes no store unready, including its members', async () => {
  await apart(async (cluster, shard) => {
    cluster.crash('s4')
    cluster.crash('s5')
    const isLeaderless = (): boolean => cluster.replica('s3', shard)?.leaderStore === undefined
    const said = await watch(
      cluster,
      poll('the shard has no leader', WAIT_MS, isLeaderless).then(() => pause(NOTICED_MS)),
    )
    assert.deepEqual(said, [])
    assert(isLeaderless())
  })
})

test('a placement group without a quorum does not make a connected store unready', async () => {
  await apart(async (cluster) => {
    cluster.crash('s1')
    cluster.crash('s2')
    const isLeaderless = (): boolean => cluster.replica('s3', PLACEMENT_SHARD)?.leaderStore === undefined
    const said = await watch(
      cluster,
      poll('the driver is gone', WAIT_MS, isLeaderless).then(() => pause(NOTICED_MS)),
    )
    assert.deepEqual(said, [])
    assert(cluster.store('s4').unansweredMs > 5_000, 'the driver answered: this proves nothing')
  })
})

test('leader transfers make no store unready', async () => {
  await TestCluster.with({ shards: 3, placement: { schedulers: [] } }, async (cluster) => {
    await ready(cluster)
    const shards = cluster.store('s1').map.map.shards.map(({ id }) => id)
    const handOver = async (): Promise<void> => {
      for (let round = 0; round < 8; round++) {
        for (const shard of [PLACEMENT_SHARD, ...shards]) {
          const from = await cluster.leaderStore(shard)
          const store = ['s1', 's2', 's3'].find((id) => id !== from) ?? 's1'
          await cluster.ask(from, { kind: 'transfer-leader', shard, store })
        }
      }
    }
    assert.deepEqual(await watch(cluster, handOver()), [])
  })
})

test('a merge that is not yet in the shard map does not delay readiness', async () => {
  await TestCluster.with({}, async (cluster) => {
    const [only] = cluster.store('s1').map.map.shards
    assert(only !== undefined)
    const [left, right] = await cluster.split(only.id, 'k')
    assert(left !== undefined && right !== undefined)
    await cluster.settle(2)
    await ready(cluster)
    const lagging = (): boolean =>
      cluster.runningStores().some(({ map, replicas }) => map.map.shards.some(({ id }) => !replicas.has(id)))
    await cluster.commitMerge(await cluster.prepareMerge(left.id, right.id))
    await poll('a store has merged what its map still lists', WAIT_MS, lagging)
    assert.deepEqual(reasons(cluster), [])
  })
})

test('a store that can receive but not send is not ready', async () => {
  await TestCluster.with({}, async (cluster) => {
    const leader = cluster.store('s1').replicas.get(PLACEMENT_SHARD)?.leaderStore
    const cut = ['s1', 's2', 's3'].find((id) => id !== leader) ?? 's1'
    await ready(cluster)
    for (const other of ['s1', 's2', 's3']) if (other !== cut) cluster.hub.cut(cut, other)
    const isUnheard = (): boolean =>
      cluster
        .store(cut)
        .readiness.reasons()
        .some((reason) => /^no other store has answered for \d+ s/.test(reason))
    await poll('it notices', WAIT_MS, isUnheard)
    assert.deepEqual(
      reasons(cluster).filter((reason) => !reason.startsWith(cut)),
      [],
      'those who are heard stay ready',
    )
    cluster.hub.heal()
    await ready(cluster)
  })
})

test('a restarted store becomes ready only after all its replicas have caught up', async () => {
  await TestCluster.with({ shards: 3 }, async (cluster) => {
    await ready(cluster)
    const shards = cluster.store('s1').map.map.shards.map(({ id }) => id)
    await cluster.stop('s3')
    const load = cluster.load(
      'while it is away',
      Array.from({ length: 200 }, (_, i) => `${i}`),
      64,
      0,
    )
    await load.succeed(3_000)
    await load.stop()
    const committed = new Map<number, number>()
    for (const shard of shards) committed.set(shard, (await cluster.leader(shard)).raft.commitIndex)
    await cluster.start('s3')
    assert.notDeepEqual(cluster.store('s3').readiness.reasons(), [], 'nothing is known yet')
    while (cluster.store('s3').readiness.reasons().length > 0) await new Promise((resolve) => setImmediate(resolve))
    for (const [shard, index] of committed) {
      const { appliedIndex = 0 } = cluster.replica('s3', shard) ?? {}
      assert(appliedIndex >= index, `shard ${shard}: ready with ${appliedIndex} of ${index} applied`)
    }
    await cluster.stop('s3')
  })
})

test('a store that is stopping or has a corrupt replica is not ready', async () => {
  await TestCluster.with({}, async (cluster) => {
    await ready(cluster)
    const store = cluster.store('s2')
    await cluster.stop('s2')
    assert.match(store.readiness.reasons()[0] ?? '', /^the store is stopped/)
  })
  const { readiness } = alone({ damaged: new Map([[7, 'a torn record']]) })
  assert.deepEqual(readiness.reasons(), ['shard 7 is damaged on this store: a torn record'])
  const damaged = new Map([[7, 'a torn record']])
  const lonely = alone({ damaged, map: () => EMPTY_MAP, initialMembers: ['s1'] }).readiness.reasons()[0]
  assert.match(
    lonely ?? '',
    /^shard 7 .* a torn record; unless other stores have joined, none has a copy, .* restore a backup/,
  )
})

const FOLLOWS = { leaderStore: 's2' as string | undefined, isLeader: false, asOfMs: 1 }

/** One of three stores, with one replica. The test simulates its peers. */
function alone(given: Partial<ReadinessOptions> = {}, first: Partial<typeof FOLLOWS> = {}) {
  const clock = manualClock()
  const support = { respondedMs: Number.NEGATIVE_INFINITY }
  const asked: string[] = []
  const transport = { state: 'open' as Transport['state'], request: (to: string) => asked.push(to), flush: () => {} }
  const replica = { ...FOLLOWS, ...first }
  const seen = {
    group: 7,
    get leaderStore() {
      return replica.leaderStore
    },
    get isLeader() {
      return replica.isLeader
    },
    get freshness() {
      return { asOfMs: replica.asOfMs }
    },
    membership: { voters: [1, 2, 3] },
  }
  const members = ['s1', 's2', 's3'].map((store, i) => ({ id: i + 1, store, role: 'voter' }))
  const stores = members.map(({ store }) => ({ id: store, state: 'up', incarnation: `of-${store}` }))
  const shards = [{ id: 7, start: '', end: undefined, replicas: members }]
  const readiness = new Readiness({
    stall: () => undefined,
    storeId: 's1',
    info: { id: 's1', incarnation: 'of-s1' },
    clock,
    transport: transport as unknown as Transport,
    state: () => 'running',
    map: () => ({ ...EMPTY_MAP, version: 3, stores, shards }) as unknown as ShardMap,
    replicas: new Map([[7, seen as unknown as Replica]]),
    damaged: new Map(),
    initialMembers: ['s1', 's2', 's3'],
    mergedInto: () => undefined,
    refresh: () => {},
    onCaughtUp: () => {},
    supportedMs: () => support.respondedMs,
    checkQuorum: true,
    ...given,
  })
  readiness.start()
  /** Advances time, with or without responses from peers. */
  const pass = (seconds: number, isHeard: boolean): string[] => {
    for (let step = 0; step < seconds * 20; step++) {
      if (isHeard) readiness.recordResponse()
      clock.advance(50)
    }
    return readiness.reasons()
  }
  return { readiness, replica, transport, pass, clock, support, asked }
}

const NEVER = Number.NEGATIVE_INFINITY

test('a starting store waits for a leaderless shard for a limited time, counted while peers respond', () => {
  const { replica, pass } = alone({}, { leaderStore: undefined, asOfMs: NEVER })
  assert.deepEqual(pass(25, true), ['shard 7 has no leader yet'])
  assert.deepEqual(pass(60, false), ['no other store has answered for 60 s', 'shard 7 has no leader yet'])
  assert.deepEqual(pass(25, true), ['shard 7 has no leader yet'])
  assert.deepEqual(pass(10, true), [])
  replica.leaderStore = 's2'
  assert.deepEqual(pass(1, true), [], 'being ready does not end because a shard comes back')
})

test('a starting store waits without limit to catch up with an existing leader', () => {
  const { replica, pass } = alone({}, { asOfMs: NEVER })
  assert.deepEqual(pass(300, true), ['shard 7 has not caught up here yet'])
  replica.asOfMs = 1
  assert.deepEqual(pass(1, true), [])
  replica.asOfMs = NEVER
  replica.leaderStore = undefined
  assert.deepEqual(pass(300, true), [])
  const { pass: passWithout } = alone({ replicas: new Map() })
  assert.deepEqual(passWithout(20, true), ['shard 7 has no replica here yet'])
  assert.deepEqual(passWithout(20, true), [], 'a leader would have called it by now')
  assert.match(alone({ map: () => EMPTY_MAP }).pass(300, true)[0] ?? '', /^no shard map yet/)
  // The map lists an earlier incarnation of this store.
  assert.deepEqual(alone({ info: { id: 's1', incarnation: 'new' } }).pass(300, true), [
    'the placement driver has not registered this store yet',
  ])
})

test('a lasting broker outage makes a store unready unless it still leads', () => {
  const { replica, transport, pass } = alone()
  assert.deepEqual(pass(1, true), [])
  transport.state = 'reconnecting'
  assert.deepEqual(pass(2, false), [])
  assert.match(pass(2, false).join(), /^there has been no connection to the broker for [34] s$/)
  replica.isLeader = true
  assert.deepEqual(pass(10, false), [], 'a leader is heard by a quorum')
  replica.isLeader = false
  transport.state = 'open'
  assert.deepEqual(pass(1, true), [])
})

test('an isolated leader measures silence from the last response, not from stepping down', () => {
  const { replica, pass, clock, support, asked } = alone({}, { isLeader: true })
  for (let second = 0; second < 10; second++) {
    pass(1, false)
    support.respondedMs = clock.nowMs()
  }
  assert.deepEqual(asked, [], 'a store that is supported need not ask who hears it')
  assert.deepEqual(pass(2, false), [])
  replica.isLeader = false
  assert.deepEqual(pass(1, false), [], 'that it no longer leads is no reason by itself')
  assert.deepEqual(pass(0.05, false), ['no other store has answered for 3 s'])
})
