/** Revoked tokens on gateways that have missed the revocation, in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '@msgpack/msgpack'
import { REVOCATION_SETTING, SeededRandom } from '../../../src/base/index.ts'
import { CALLS_TYPE } from '../../../src/protocol/calls/index.ts'
import { decodeReply, decodeRequest } from '../../../src/protocol/index.ts'
import { FrameReader, readFrame } from '../../../src/transport/frame.ts'
import type { MemoryFrame } from '../../../src/transport/memory/memory-hub.ts'
import { delay, poll } from '../../../tools/dev/cluster/poll.ts'
import { type TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'
import { scaled } from '../../support/scale.ts'
import { TEST_SEED } from '../../support/seed.ts'
import { openGateway, openStorelessGateway, ROOT, type TokenGateway, withCluster } from './token-gateway.ts'

const SECRET = 'written-after-the-revocation'
const FOUNDERS = ['s1', 's2', 's3']

/** Returns the text that arrives until the response ends or breaks off. */
async function received(response: Response, onText: (text: string) => void = () => {}): Promise<string> {
  let text = ''
  try {
    for await (const chunk of response.body ?? []) {
      text += Buffer.from(chunk).toString('latin1')
      onText(text)
    }
  } catch {
    // The gateway aborts the streams of a revoked token.
  }
  return text
}

/** Sends every kind of request once. The keys and labels that they write are derived from `name`. */
function sendAll(gateway: TokenGateway, token: string, name: string): Promise<{ status: number; text: string }[]> {
  const post = (document: object) => ({ method: 'POST', body: JSON.stringify(document) })
  const [owner = ''] = name.split('-')
  const calls = [
    ['GET', '/kv/k', 10_000, null, null, 0],
    ['PUT', `/kv/${name}-call`, 10_000, null, Uint8Array.of(1), 0],
  ]
  const requests: [string, RequestInit?][] = [
    ['/kv/k'],
    ['/kv/k?consistency=stale'],
    ['/kv?prefix=k'],
    ['/batch', post({ ops: [{ op: 'get', key: 'k' }] })],
    [`/kv/${name}-put`, { method: 'PUT', body: 'v' }],
    [`/kv/${name}-once`, { method: 'PUT', body: 'v', headers: { 'idempotency-key': name } }],
    [`/kv?prefix=doomed-${owner}`, { method: 'DELETE' }],
    ['/batch', post({ ops: [{ op: 'put', key: `${name}-batch`, value: 'v' }] })],
    ['/txn', post({ if: [], then: [{ op: 'put', key: `${name}-txn`, value: 'v' }] })],
    ['/locks/acquire', post({ key: `${name}-lock`, ttl: 600, wait: 1_000 })],
    ['/queues/push', post({ queue: `${name}-queue`, value: 'job' })],
    ['/calls', { method: 'POST', body: encode({ calls }).slice(), headers: { 'content-type': CALLS_TYPE } }],
    ['/admin/stores/s1', { ...post({ labels: { [owner]: 'set' } }), method: 'PATCH' }],
  ]
  return Promise.all(
    requests.map(async ([path, init]) => {
      const response = await gateway.send(path, token, init)
      return { status: response.status, text: await received(response) }
    }),
  )
}

/** `victim` is a founder that leads nothing, `s4`, which has no replica, or a storeless gateway. */
async function prepare(cluster: TestCluster, kind: 'follower' | 's4' | 'gateway') {
  const leader = await cluster.leaderStore(1)
  const [second = '', follower = ''] = FOUNDERS.filter((id) => id !== leader)
  await cluster.router.admin.transferLeader(2, second)
  const victim = kind === 'follower' ? follower : kind
  const admin = await openGateway(cluster, leader)
  const revoked = await admin.create('revoked', 'admin')
  const valid = await admin.create('valid', 'admin')
  const gateway = await (kind === 'gateway' ? openStorelessGateway(cluster) : openGateway(cluster, victim))
  await poll('cluster time', WAIT_MS, () => cluster.client.put('doomed-revoked', 'v', { ttl: 3600 }))
  for (const { status, text } of await sendAll(gateway, valid, 'first')) assert(status < 300, text)
  const others = [...FOUNDERS, 's4'].filter((id) => id !== victim)
  const revoke = async (): Promise<void> => {
    assert.deepEqual(await admin.revoke('revoked'), kind === 'gateway' ? [] : [victim])
    await cluster.client.put('k', SECRET)
  }
  return { leader, second, victim, others, admin, gateway, revoked, valid, revoke }
}

/** Drops the frames that would give `victim` the list of tokens, apart from Raft's. */
function withholdsList(victim: string): (frame: MemoryFrame) => number[] | undefined {
  return ({ to, bytes }) => {
    const hasList = readFrame(bytes)?.some(({ kind, body }) => {
      const message = kind === 'reply' ? decodeReply(body) : kind === 'request' ? decodeRequest(body) : undefined
      return message?.ok === true && Buffer.from(body).includes(REVOCATION_SETTING)
    })
    return to === victim && hasList === true ? [] : undefined
  }
}

for (const kind of ['follower', 's4', 'gateway'] as const)
  for (const link of ['returns', 'returns except to the placement leader', 'only sends at first'] as const)
    for (let seed = TEST_SEED; seed < TEST_SEED + scaled(1); seed++)
      test(`a revoked token has no effect and reads nothing new through ${kind}, whose link ${link} (${seed - TEST_SEED})`, () =>
        withCluster(4, async (cluster) => {
          const { hub } = cluster
          const random = new SeededRandom(seed)
          const { leader, victim, others, gateway, revoked, valid, revoke } = await prepare(cluster, kind)
          const leaked = received(await gateway.send('/watch?key=k', revoked))
          let watched = ''
          void received(await gateway.send('/watch?key=k', valid), (text) => {
            watched = text
          })
          if (link === 'only sends at first') for (const id of others) hub.cut(id, victim)
          else hub.partition([victim], others)
          await revoke()
          const rounds: ReturnType<typeof sendAll>[] = []
          const sendFor = async (count: number): Promise<void> => {
            for (let i = 0; i < count; i++) {
              rounds.push(sendAll(gateway, revoked, `revoked-${rounds.length}`))
              await delay(random.below(400))
            }
          }
          await sendFor(4)
          hub.heal()
          hub.faults = { delayMsMax: 30 }
          if (link === 'returns except to the placement leader') hub.partition([victim], [leader])
          await sendFor(4)
          for (const { text } of (await Promise.all(rounds)).flat()) assert(!text.includes(SECRET), text)
          assert(!(await leaked).includes(SECRET))
          await poll('the valid watch delivers the change', WAIT_MS, () => watched.includes(SECRET))
          assert.equal(await (await gateway.send('/kv/k', valid)).text(), SECRET)
          for (const { status } of await sendAll(gateway, revoked, 'revoked-last')) assert([401, 503].includes(status))
          assert.equal(await (await gateway.send('/kv?prefix=revoked&keys_only=true', ROOT)).text().then(keysIn), 0)
          assert.notEqual(await cluster.client.get('doomed-revoked'), undefined)
          const labels = (await cluster.router.admin.map()).stores.find(({ id }) => id === 's1')?.labels
          assert.deepEqual(labels, { first: 'set' })
        }))

function keysIn(page: string): number {
  return (JSON.parse(page) as { items: unknown[] }).items.length
}

test('a gateway that cannot get the list withholds all output for stored tokens, and passes the revocation on', () =>
  withCluster(4, async (cluster) => {
    const { gateway, revoked, valid, revoke } = await prepare(cluster, 's4')
    const further = await openStorelessGateway(cluster)
    assert.deepEqual(await further.statuses(revoked), [200])
    const leaked = received(await gateway.send('/watch?key=k', revoked))
    cluster.hub.partition(['s4', 'gateway'], FOUNDERS)
    await revoke()
    const pending = gateway.send('/kv/k', revoked)
    cluster.hub.policy = withholdsList('s4')
    cluster.hub.heal()
    cluster.hub.partition(['gateway'], FOUNDERS)
    const response = await pending
    assert.deepEqual([response.status, response.headers.get('etag')], [503, null])
    assert(!(await leaked).includes(SECRET))
    assert.deepEqual(await gateway.statuses(revoked, valid, ROOT), [503, 503, 200])
    assert.equal((await gateway.send('/admin/stores/s4/compact', revoked, { method: 'POST' })).status, 503)
    await further.send('/debug/raft/2?store=s4', ROOT)
    await further.send('/admin/status', ROOT)
    assert(further.revocations.isBehind)
  }))

test('a lost fetch of the list is repeated before a request of a valid token fails', () =>
  withCluster(4, async (cluster) => {
    const { hub } = cluster
    const { victim, others, second, gateway, valid, revoke } = await prepare(cluster, 'follower')
    hub.partition([victim], others)
    await revoke()
    let fetches = 0
    hub.policy = ({ bytes }) => {
      const requests = readFrame(bytes)?.flatMap(({ kind, body }) => (kind === 'request' ? [decodeRequest(body)] : []))
      const isFetch = requests?.some((request) => request.ok && request.value.kind === 'cached-settings') === true
      return isFetch && ++fetches === 1 ? [] : undefined
    }
    hub.heal()
    hub.partition(
      [victim],
      others.filter((id) => id !== second),
    )
    while (fetches === 0) await delay(1)
    assert.deepEqual([await gateway.statuses(valid), fetches], [[200], 2])
  }))

test('an open watch delivers no change that follows the revocation', () =>
  withCluster(1, async (cluster) => {
    const gateway = await openGateway(cluster, 's1')
    const watched = received(await gateway.send('/watch?key=k', await gateway.create('acme')))
    await gateway.revoke('acme')
    await cluster.client.put('k', SECRET)
    assert(!(await watched).includes(SECRET))
  }))

test('no handler runs for a stored token while the list is behind', () =>
  withCluster(1, async (cluster) => {
    const gateway = await openGateway(cluster, 's1')
    const token = await gateway.create('acme')
    assert.deepEqual(await gateway.statuses(token), [200])
    const store = cluster.store('s1')
    const { submit } = store
    let reads = 0
    store.submit = (call) => {
      if (call.request.kind === 'get') reads++
      if (call.request.kind !== 'operate') submit.call(store, call)
    }
    store.revocations.hear('s2', 1)
    assert.deepEqual([await gateway.statuses(token), reads], [[503], 0])
  }))

test('a gateway gets the list from a peer after the placement group is lost', () =>
  withCluster(4, async (cluster) => {
    const { leader, victim, others, second, gateway, revoked, valid, revoke } = await prepare(cluster, 'gateway')
    cluster.hub.partition([victim], others)
    await revoke()
    await cluster.agree(2)
    for (const id of FOUNDERS) if (id !== second) cluster.crash(id)
    assert(!cluster.isRunning(leader))
    cluster.hub.heal()
    assert.deepEqual(await gateway.statuses(revoked, valid), [401, 200])
  }))

test('creating and revoking tokens fails no request of another token, and only a revocation adds a watermark', () =>
  withCluster(4, async (cluster) => {
    const { admin, gateway, valid } = await prepare(cluster, 'gateway')
    const reader = new FrameReader()
    let watermark = 0
    cluster.hub.faults = { delayMsMax: 5 }
    cluster.hub.policy = ({ bytes }) => {
      reader.readAt(bytes, 0)
      watermark = Math.max(watermark, reader.watermark)
      return undefined
    }
    for (const change of [admin.create, admin.revoke])
      for (let i = 0; i < 3; i++) {
        if (change === admin.create || i === 0) assert.equal(watermark, 0)
        const changed = change(`other-${i}`)
        for (let round = 0; round < 2; round++)
          for (const { status, text } of await sendAll(gateway, valid, `valid-${change.name}-${i}-${round}`))
            assert(status < 300 && !text.includes('NOT_READY'), text)
        await changed
      }
    assert(watermark > 0)
  }))

test('a revocation of a lost history locks out no token, although a peer repeats it', () =>
  withCluster(4, async (cluster) => {
    const { admin, gateway, revoked, valid, second } = await prepare(cluster, 'follower')
    // This store has no gateway, so it never finds out.
    cluster.store('s4').revocations.hear('s1', 2 ** 50)
    await poll('the number has spread', WAIT_MS, () => cluster.store(second).revocations.latest === 2 ** 50)
    await openGateway(cluster, second)
    await delay(3_000)
    for (let i = 0; i < 20; i++) {
      assert.equal(gateway.revocations.latest, 0)
      assert.equal((await gateway.send('/kv/k', valid, { method: 'PUT', body: 'v' })).ok, true)
      await delay(100)
    }
    await admin.revoke('revoked')
    assert.deepEqual(await gateway.statuses(revoked, valid), [401, 200])
  }))

test('a token that revokes itself receives the response', () =>
  withCluster(1, async (cluster) => {
    const gateway = await openGateway(cluster, 's1')
    const token = await gateway.create('acme', 'admin')
    assert.equal((await gateway.send('/admin/tokens/acme', token, { method: 'DELETE' })).status, 200)
    assert.deepEqual(await gateway.statuses(token), [401])
  }))
