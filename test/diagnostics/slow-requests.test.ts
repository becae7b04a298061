/** The slow-request log with injected disk latency: attribution, cluster-wide queries and unreachable stores. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Histogram, silentEvents, silentLogger, silentTracer } from '../../src/base/index.ts'
import { RouterClient } from '../../src/client/index.ts'
import { EmbeddedCalls } from '../../src/diagnostics/embedded-calls.ts'
import { DiagnosticsRegistry } from '../../src/diagnostics/registry.ts'
import { SlowRequests } from '../../src/diagnostics/slow-requests.ts'
import { startGateway } from '../../src/features/index.ts'
import type { SlowRequestDocument } from '../../src/gateway/documents/index.ts'
import type { Gateway } from '../../src/gateway/index.ts'
import { composeNode, type Node } from '../../src/node/index.ts'
import { MemoryDisk, MemoryFormatMark, MemoryLog } from '../../src/storage/index.ts'
import { RAFT_SETTINGS_DEFAULT } from '../../src/store/index.ts'
import { newClientWorld, systemClock, systemRandom } from '../../src/system/adapters.ts'
import { createMemoryHub, openMemoryTransport } from '../../src/transport/index.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { withVirtualTime } from '../support/clocks/virtual-time.ts'
import { TEST_SEED } from '../support/seed.ts'

const AFTER_MS = 100
const STORES = ['s1', 's2', 's3']

class SlowLog extends MemoryLog {
  /** The injected latency per write. */
  delayMs = 0

  override sync(done: Parameters<MemoryLog['sync']>[0]): void {
    super.sync((error) => void setTimeout(() => done(error), this.delayMs))
  }
}

interface Member {
  readonly id: string
  readonly node: Node
  readonly log: SlowLog
  readonly gateway: Gateway
  readonly slow: SlowRequests
}

async function openMember(id: string, hub: ReturnType<typeof createMemoryHub>): Promise<Member> {
  const log = new SlowLog((run) => systemClock.soon(run))
  const recollection = new DiagnosticsRegistry()
  const world = { clock: systemClock, random: systemRandom }
  const node = await composeNode(
    {
      id,
      address: '',
      labels: {},
      overlayBytes: 1024 * 1024,
      bootstrap: { stores: STORES, replicas: 3, shards: 1 },
      raft: RAFT_SETTINGS_DEFAULT,
      ...world,
      logger: silentLogger,
      events: silentEvents,
      queryDiagnostics: recollection.query,
      openTransport: async (incarnation) =>
        openMemoryTransport(hub, { clusterId: 'slow', address: id, incarnation, ...world }),
    },
    {
      incarnation: id,
      openLog: () => log,
      engine: { kind: 'memory', disk: new MemoryDisk() },
      formatMark: new MemoryFormatMark(),
      release: async () => {},
    },
  )
  const slow = await SlowRequests.open(id, undefined, systemClock, node.router)
  slow.afterMs = AFTER_MS
  node.store.loop.slow.afterMs = AFTER_MS / 4
  recollection.add('slow', slow.query)
  const gateway = await startGateway({
    listen: undefined,
    allowAnonymous: true,
    router: node.router,
    storeId: id,
    version: '0',
    readiness: () => ({ ready: true, reasons: [] }),
    ...world,
    logger: silentLogger,
    slow,
    recall: recollection.query,
  })
  return { id, node, log, gateway, slow }
}

async function close({ gateway, slow, node }: Member): Promise<void> {
  await gateway.close()
  await slow.close()
  await node.close()
}

/** Runs in virtual time, so that the reported durations contain only the injected latency. */
function testCluster(name: string, body: (members: Member[], t: TestContext) => Promise<void>): void {
  test(name, (t) =>
    withVirtualTime(TEST_SEED, async () => {
      const hub = createMemoryHub({ clock: systemClock })
      const members = await Promise.all(STORES.map((id) => openMember(id, hub)))
      await poll('the cluster is ready', 10_000, () => members.every(({ node }) => node.notReady().length === 0))
      await body(members, t)
    }),
  )
}

interface Answer {
  readonly requests: readonly SlowRequestDocument[]
  readonly missing: readonly { readonly store: string; readonly reason: string }[]
}

async function askSlow({ gateway }: Member, query = ''): Promise<Answer> {
  const answer = await gateway.fetch(new Request(`http://localhost/admin/slow${query}`))
  assert.equal(answer.status, 200)
  return (await answer.json()) as Answer
}

async function put({ gateway }: Member, key: string): Promise<void> {
  const answer = await gateway.fetch(new Request(`http://localhost/kv/${key}`, { method: 'PUT', body: 'x' }))
  assert.equal(answer.status, 204)
}

testCluster('attributes a slow write to the right disk through any gateway', async (members, t) => {
  const [shard] = (await (members[0] as Member).node.router.admin.map()).shards
  assert.ok(shard !== undefined)
  const leader = members.find(({ node }) => node.store.replicas.get(shard.id)?.isLeader) as Member
  const [follower, other] = members.filter((member) => member !== leader) as [Member, Member]
  // The first writes may wait for an election.
  for (const { slow } of members) slow.afterMs = 30_000
  await put(leader, 'fast')
  await put(follower, 'fast')
  assert.deepEqual(await askSlow(leader), { requests: [], missing: [] })
  for (const { slow } of members) slow.afterMs = AFTER_MS

  const slowDisks = async (at: Member, slow: readonly Member[], key: string): Promise<SlowRequestDocument> => {
    for (const { log } of slow) log.delayMs = 300
    await put(at, key)
    for (const { log } of slow) log.delayMs = 0
    const { requests } = await askSlow(other, `?store=${at.id}&limit=1`)
    return requests[0] as SlowRequestDocument
  }
  // The quorum needs two disks, including the leader's.
  const atDisk = await slowDisks(follower, [leader, other, follower], 'a')
  assert.ok((atDisk.parts.logMs ?? 0) > 250, JSON.stringify(atDisk))
  assert.match(atDisk.sentence, new RegExp(`^\\d+ ms of \\d+ ms: log write on store ${leader.id}`))
  assert.deepEqual(
    [atDisk.store, atDisk.servedBy, atDisk.shard, atDisk.method, atDisk.route, atDisk.status, atDisk.key],
    [follower.id, leader.id, shard.id, 'PUT', '/kv/{key}', 204, undefined],
  )
  const elsewhere = await slowDisks(leader, [follower, other], 'b')
  assert.ok((elsewhere.parts.replicateMs ?? 0) > 250 && (elsewhere.parts.logMs ?? 0) < 50, JSON.stringify(elsewhere))
  assert.match(elsewhere.sentence, /replication to a quorum of shard \d+/)

  // The second write queues behind the first.
  leader.slow.keepsKeys = true
  for (const { log } of members) log.delayMs = 300
  const first = put(leader, 'c')
  await new Promise((resolve) => setTimeout(resolve, 50))
  await Promise.all([first, put(leader, 'd%20e')])
  for (const { log } of members) log.delayMs = 0
  const [queued] = (await askSlow(follower, `?store=${leader.id}`)).requests
  assert.ok((queued?.parts.waitMs ?? 0) > 150, JSON.stringify(queued))
  assert.equal(queued?.key, 'd e')
  const sum = Object.values(queued?.parts ?? {}).reduce((total, ms) => total + ms, 0)
  assert.ok(Math.abs(sum - (queued?.tookMs ?? 0)) < 2, 'the parts are the whole')

  const all = await askSlow(other)
  assert.deepEqual(all.requests.length, 4)
  assert.deepEqual(all.missing, [])
  assert.deepEqual((await askSlow(other, `?shard=${shard.id + 100}`)).requests, [])
  await close(follower)
  const query = t.mock.method(other.node.router.admin, 'queryDiagnostics')
  const without = await askSlow(other)
  const toStopped = query.mock.calls.filter((call) => call.arguments[0] === follower.id)
  assert.deepEqual(
    toStopped.map((call) => call.arguments[3]),
    [{ timeoutMs: 1_000 }],
    'a stopped store gets one short attempt',
  )
  assert.deepEqual(
    [without.requests.map(({ store }) => store), without.missing.map(({ store }) => store)],
    [[leader.id, leader.id, leader.id], [follower.id]],
  )
})

testCluster('samples a burst of slow requests and counts the rest', async (members) => {
  const [member] = members as [Member]
  for (const { log } of members) log.delayMs = 150
  await Promise.all(Array.from({ length: 60 }, (_, i) => put(member, `k${i}`)))
  await new Promise((resolve) => setTimeout(resolve, 1_000))
  await put(member, 'last')
  for (const { log } of members) log.delayMs = 0
  const { requests } = await askSlow(member, `?store=${member.id}`)
  const untold = requests.reduce((total, { untold = 0 }) => total + untold, 0)
  assert.equal(requests.length + untold, 61)
  assert.ok(requests.length < 61)
})

testCluster('attributes slow transactions, locks and queue operations to the store', async (members) => {
  const [member] = members as [Member]
  const post = async (route: string, body: object): Promise<void> => {
    const request = { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) }
    const response = await member.gateway.fetch(new Request(`http://localhost${route}`, request))
    assert.equal(response.status, 200, await response.text())
  }
  // The first operation waits until the new cluster has raised its format.
  await post('/queues/push', { queue: 'first', value: 'x' })
  const bodies = {
    '/txn': { then: [{ op: 'put', key: 'a', value: 'x' }] },
    '/locks/acquire': { key: 'lock', ttl: 10 },
    '/queues/push': { queue: 'jobs', value: 'x' },
  }
  for (const { log } of members) log.delayMs = 300
  for (const [route, body] of Object.entries(bodies)) {
    await post(route, body)
    const [slow] = (await askSlow(member, '?limit=1')).requests
    assert.equal(slow?.route, route)
    assert.match(slow.sentence, route === '/txn' ? /log write on store/ : /commit in shard/)
  }
  await Promise.all(members.map(close))
})

/** An application's client on the member, and the statuses that it counts. */
function embed({ node, slow }: Member): { readonly db: RouterClient; readonly counted: string[] } {
  const counted: string[] = []
  const callLatencies = (route: string, method: string, status: number): Histogram =>
    Object.assign(new Histogram([]), { observe: () => counted.push(`${method} ${route} ${status}`) })
  const observer = new EmbeddedCalls(systemClock, slow, { callLatencies })
  const tracing = { tracer: silentTracer, clock: systemClock, observer }
  return { db: new RouterClient(node.router, async () => {}, tracing, newClientWorld()), counted }
}

testCluster("an application's slow calls are recorded as HTTP requests are, and each once", async (members) => {
  const [member] = members as [Member]
  const { db, counted } = embed(member)
  member.slow.afterMs = 30_000
  await db.put('first', '')
  member.slow.afterMs = AFTER_MS
  await db.put('fast', '')
  for (const { log } of members) log.delayMs = 300
  await db.put('secret', 'value')
  member.slow.keepsKeys = true
  await db.namespace('shown/').del('key')
  await db.batch([{ op: 'put', key: 'secret', value: 'value' }])
  await assert.rejects(db.put('late', '', { timeout: 200 }), { code: 'TIMEOUT' })
  await put(member, 'http')
  const requests = (await askSlow(member)).requests.toReversed()
  assert.deepEqual(
    requests.map(({ operation, method, route, status, key }) => [operation, `${method} ${route} ${status}`, key]),
    [
      ['put', 'PUT /kv/{key} 204', undefined],
      ['del', 'DELETE /kv/{key} 204', 'shown/key'],
      ['batch', 'POST /batch 200', undefined],
      ['put', 'PUT /kv/{key} 504', 'late'],
      [undefined, 'PUT /kv/{key} 204', 'http'],
    ],
  )
  assert.doesNotMatch(JSON.stringify(requests), /secret|value/)
  assert.ok((requests[0]?.parts.logMs ?? 0) > 250, JSON.stringify(requests[0]))
  assert.equal(counted.length, 6)
})

testCluster("an application's calls count with the statuses of HTTP, and a wait is not slow", async (members) => {
  const [member] = members as [Member]
  const { db, counted } = embed(member)
  member.slow.afterMs = 30_000
  await db.put('text', 'a')
  member.slow.afterMs = AFTER_MS
  await db.get('absent')
  await assert.rejects(db.put('text', '', { ifAbsent: true }))
  await assert.rejects(db.increment('text'))
  const controller = new AbortController()
  const cancelled = assert.rejects(db.put('key', '', { signal: controller.signal }))
  controller.abort()
  await cancelled
  await using snapshot = await db.snapshot()
  await snapshot.get('text')
  assert.deepEqual(counted, [
    'PUT /kv/{key} 204',
    'GET /kv/{key} 404',
    'PUT /kv/{key} 412',
    'POST /batch 412',
    'PUT /kv/{key} 499',
    'POST /snapshots 201',
    'POST /batch 200',
  ])
  await db.lock('lock', { ttl: 60, wait: 0 })
  await assert.rejects(db.lock('lock', { ttl: 60, wait: 2_000 }), { code: 'PRECONDITION_FAILED' })
  assert.equal(counted[7], 'POST /locks/acquire 200')
  assert.deepEqual((await askSlow(member)).requests, [])
})

test("an application's get is timed from its first request, and lists all of them", () => {
  let nowMs = 1_000
  const taken: { readonly tookMs: number; readonly calls: number }[] = []
  const slow = { afterMs: 100, keepsKeys: false, take: (request: (typeof taken)[number]) => void taken.push(request) }
  const latencies = new Histogram([])
  const clock = { ...systemClock, nowMs: () => nowMs }
  const call = new EmbeddedCalls(clock, slow, { callLatencies: () => latencies }).begin('get', 'key')
  for (; nowMs < 1_750; nowMs += 250)
    call.sent({
      startedMs: nowMs,
      sentMs: nowMs,
      repliedMs: nowMs + 1,
      shard: 2,
      store: 's1',
      isRead: true,
      detours: [],
    })
  call.ended(true)
  assert.deepEqual([latencies.sum, taken.map(({ tookMs, calls }) => [tookMs, calls])], [0.75, [[750, 3]]])
})

test("an application's get that has its reply is timed without the clock", () => {
  const slow = { afterMs: 100, keepsKeys: false, take: () => assert.fail() }
  const latencies = new Histogram([])
  const clock = { ...systemClock, nowMs: () => assert.fail() }
  const call = new EmbeddedCalls(clock, slow, { callLatencies: () => latencies }).begin('get', 'key')
  call.sent({ startedMs: 1_000, sentMs: 1_010, repliedMs: 1_050, shard: 2, store: 's1', isRead: true, detours: [] })
  call.ended(true)
  assert.equal(latencies.sum, 0.05)
})
