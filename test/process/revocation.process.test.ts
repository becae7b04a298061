/** A token that is revoked while a store and a storeless gateway are cut off from their broker. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { http, json } from '../../tools/dev/cluster/http.ts'
import { delay, poll } from '../../tools/dev/cluster/poll.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { ProcessCluster } from '../../tools/dev/cluster/process-cluster.ts'
import { TEST_TOKENS, TOKEN } from '../../tools/dev/cluster/test-token.ts'
import { startRelay } from '../support/tcp-relay.ts'

const WAIT_MS = 60_000
/** Long enough for the store's heartbeats and reconnects to back off. */
const CUT_MS = 25_000
const PAUSE_MS = 100
const ROUNDS_BEFORE_MENDING = 10
const SECRET = 'written-after-the-revocation'

test('a revoked token neither writes nor reads new data while the link to the broker returns', async (t) => {
  const relay = await startRelay(t, () => Number(new URL(cluster.broker.url).port))
  const relayUrl = `nats://127.0.0.1:${relay.port}`
  const cluster: ProcessCluster = await ProcessCluster.create({
    broker: ANY_BROKER,
    shards: 1,
    config: { gateway: { tokens: TEST_TOKENS } },
    brokerUrlOf: (id) => (id === 's3' ? relayUrl : cluster.broker.url),
  })
  t.after(() => cluster.cleanUp())
  await cluster.startAll()
  const storeless = await cluster.startGateway('gateway', {
    transport: { servers: [relayUrl], embedded: false },
    gateway: { listen: `127.0.0.1:${await freePort()}`, tokens: TEST_TOKENS },
  })
  const [s1, cutOff] = [cluster.address('s1'), [cluster.address('s3'), storeless.address]]
  const send = (address: string, token: string, method: string, path: string, body?: string) =>
    http(address, {
      method,
      path,
      headers: { authorization: `Bearer ${token}` },
      hangMs: WAIT_MS,
      ...(body && { body }),
    })
  const succeed = (address: string, token: string, method: string, path: string, body?: string) =>
    poll(`${method} ${path}`, WAIT_MS, async () => {
      const response = await send(address, token, method, path, body)
      assert(response.status < 300, String(response.body))
      return response
    })
  const create = async (name: string): Promise<string> =>
    Object(json(await succeed(s1, TOKEN, 'POST', '/admin/tokens', JSON.stringify({ name, role: 'write' })))).token
  const [revoked, valid] = [await create('revoked'), await create('valid')]
  for (const address of cutOff) await succeed(address, revoked, 'PUT', '/kv/secret', 'old')

  relay.cut()
  await delay(CUT_MS)
  assert.deepEqual(Object(json(await succeed(s1, TOKEN, 'DELETE', '/admin/tokens/revoked'))).unreached, ['s3'])
  await succeed(s1, TOKEN, 'PUT', '/kv/secret', SECRET)

  const outcomes: Promise<string>[] = []
  const rejecting = new Set<string>()
  const attempt = async (address: string, method: string, path: string, body?: string): Promise<string> => {
    const response = await send(address, revoked, method, path, body)
    if (response.status === 401) rejecting.add(address)
    const isOld = path.endsWith('stale') && String(response.body) === 'old'
    return isOld || [401, 503, 504].includes(response.status)
      ? ''
      : `${method} ${path}: ${response.status} ${response.body}`
  }
  for (let round = 0; rejecting.size < cutOff.length; round++) {
    assert(round * PAUSE_MS < WAIT_MS, 'both gateways learn of the revocation')
    if (round === ROUNDS_BEFORE_MENDING) relay.mend()
    for (const address of cutOff)
      outcomes.push(
        attempt(address, 'PUT', `/kv/written-${round}`, 'v'),
        attempt(address, 'GET', '/kv/secret'),
        attempt(address, 'GET', '/kv/secret?consistency=stale'),
      )
    await delay(PAUSE_MS)
  }
  assert.deepEqual((await Promise.all(outcomes)).filter(Boolean), [])
  assert.deepEqual(Object(json(await succeed(s1, TOKEN, 'GET', '/kv?prefix=written-'))).items, [])
  for (const address of cutOff) assert.equal(String((await succeed(address, valid, 'GET', '/kv/secret')).body), SECRET)
})
