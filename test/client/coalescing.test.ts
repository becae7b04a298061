/** The bounded pool and the coalescing of queued operations, against a real gateway. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { fetchWire } from '../../src/client/http/transport/index.ts'
import { HttpClient } from '../../src/client/index.ts'
import { type Client, connect, type FlotillaError } from '../../src/index.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { failure } from '../gateway/fake-router.ts'
import { type Harness, startHarness } from '../gateway/harness.ts'

const outcomeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'ok',
    ({ code, outcome }: FlotillaError) => `${code} ${outcome}`,
  )

/** With one connection, every concurrent call after the first is queued. */
async function narrowClient(t: TestContext, h: Harness, options: object = {}): Promise<Client> {
  const client = await connect(`http://${h.gateway.address}`, { maxConnections: 1, ...options })
  t.after(() => client.close())
  return client
}

test('20,000 concurrent calls get their own results from few requests', async (t) => {
  const h = await startHarness(t)
  let [requests, open, mostOpen] = [0, 0, 0]
  const wire = fetchWire((url, init) => {
    requests++
    mostOpen = Math.max(mostOpen, ++open)
    return fetch(url, init).finally(() => open--)
  })
  const client = new HttpClient(`http://${h.gateway.address}`, { wire })
  const keys = Array.from({ length: 20_000 }, (_, i) => `k${i}`)
  const options = { timeout: 60_000, signal: new AbortController().signal }
  const written = await Promise.all(keys.map((key) => client.put(key, key, options)))
  assert.deepEqual(
    written,
    keys.map((key) => ({ revision: h.router.records.get(key)?.revision })),
  )
  const values = await Promise.all(keys.map((key) => client.get(key, options)))
  assert.deepEqual(
    values.map((value) => new TextDecoder().decode(value)),
    keys,
  )
  assert(requests < 200, `${requests} requests`)
  await Promise.all(keys.slice(0, 200).map((key) => client.getEntry(key, options)))
  assert.equal(mostOpen, 64)
})

test('a failed condition or a denied key fails only its own operation', async (t) => {
  const token = 'a-token-that-is-long-enough'
  const digest = createHash('sha256').update(token).digest()
  const h = await startHarness(t, { tokens: [{ name: 'app', role: 'write', prefixes: ['a'], digest }] })
  const client = await narrowClient(t, h, { token })
  const calls = ['a0', 'a1', 'a0', 'b', 'a2'].map((key) => outcomeOf(client.put(key, 'v', { ifAbsent: true })))
  assert.deepEqual(await Promise.all(calls), ['ok', 'ok', 'PRECONDITION_FAILED none', 'PERMISSION_DENIED none', 'ok'])
  assert.deepEqual(await Promise.all(['a0', 'a1', 'a9'].map((key) => client.del(key))), [true, true, false])
})

test('a batch with an unknown outcome is not resent', async (t) => {
  const h = await startHarness(t)
  const client = await narrowClient(t, h)
  h.router.before = (call) => {
    if (call === 'batch') throw failure({ code: 'BATCH_TOO_LARGE', message: 'lost', outcome: 'unknown' })
  }
  const calls = ['a', 'b', 'c'].map((key) => outcomeOf(client.put(key, 'v')))
  assert.deepEqual(await Promise.all(calls), ['ok', 'BATCH_TOO_LARGE unknown', 'BATCH_TOO_LARGE unknown'])
})

test('a write cancelled in the queue is never sent, and one cancelled in a batch has an unknown outcome', async (t) => {
  const h = await startHarness(t)
  const client = await narrowClient(t, h)
  const held: (() => void)[] = []
  h.router.before = () => new Promise((resolve) => held.push(resolve))
  const [early, late] = [new AbortController(), new AbortController()]
  const put = (key: string, options = {}): Promise<string> => outcomeOf(client.put(key, 'v', options))
  const kept = [put('first'), put('kept')]
  const sent = put('sent', { signal: late.signal })
  const queued = [{}, { idempotencyKey: 'i' }].flatMap((key) => [
    put('x', { ...key, signal: early.signal }),
    put('y', { ...key, timeout: 1 }),
  ])
  early.abort()
  assert.deepEqual(await Promise.all(queued), ['ABORTED none', 'TIMEOUT none', 'ABORTED none', 'TIMEOUT none'])
  const releaseFirst = await poll('the first put', 10_000, () => held[0])
  releaseFirst()
  const releaseBatch = await poll('the batch', 10_000, () => held[1])
  late.abort()
  assert.equal(await sent, 'ABORTED unknown')
  releaseBatch()
  assert.deepEqual(await Promise.all(kept), ['ok', 'ok'])
  assert.deepEqual([...h.router.records.keys()], ['first', 'kept', 'sent'])
})

test('maxConnections must be a positive integer', async () => {
  for (const maxConnections of [0, 1.5, Number.NaN])
    await assert.rejects(connect('http://a', { maxConnections }), { code: 'INVALID_ARGUMENT' })
})
