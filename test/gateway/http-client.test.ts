/** The HTTP client matches the router client, and reports transport failures with the correct outcome. */
import assert from 'node:assert/strict'
import http from 'node:http'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import * as fc from 'fast-check'
import {
  type BatchOperation,
  type Client,
  HttpClient,
  RouterClient,
  type TxnCondition,
} from '../../src/client/index.ts'
import { FlotillaError } from '../../src/protocol/index.ts'
import { newClientWorld } from '../../src/system/adapters.ts'
import { startHarness } from '../support/gateway/harness.ts'
import { scaled } from '../support/scale.ts'

const KEYS = ['a', 'a/b', 'b', 'é', '\0', 'zz']

/** Returns a call's result or error in a comparable form. */
async function settled(run: () => Promise<unknown>): Promise<unknown> {
  try {
    return { result: plain(await run()) }
  } catch (error) {
    assert(error instanceof FlotillaError, String(error))
    return { code: error.code, outcome: error.outcome, revision: error.revision }
  }
}

function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString('latin1')
  if (Array.isArray(value)) return value.map(plain)
  if (value instanceof FlotillaError) return { code: value.code, revision: value.revision }
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, plain(field)]))
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = []
  for await (const item of items) found.push(item)
  return found
}

const key = fc.oneof(fc.constantFrom(...KEYS), fc.uint8Array({ maxLength: 3 }))
const value = fc.oneof(fc.string({ maxLength: 5 }), fc.uint8Array({ maxLength: 5 }))
const condition = fc.oneof(
  fc.constant({}),
  fc.constant({ ifAbsent: true }),
  fc.nat(12).map((ifRevision) => ({ ifRevision })),
)
const ttl = fc.constantFrom(1, 30, 1_000_000_000, 0, 1.5)
const operation: fc.Arbitrary<BatchOperation> = fc.oneof(
  fc.record({ op: fc.constant('put' as const), key, value }),
  fc.record({ op: fc.constant('put' as const), key, value, ttl }),
  fc.record({ op: fc.constant('touch' as const), key, ttl }),
  fc.record({ op: fc.constant('delete' as const), key }),
  fc.record({ op: fc.constant('get' as const), key }),
)
const limit = fc.oneof(fc.nat(9), fc.constantFrom(0.5, 2.5, -1, Number.NaN, Number.POSITIVE_INFINITY))
const scan = fc.record({ prefix: key, start: key, end: key, reverse: fc.boolean(), limit }, { requiredKeys: [] })
const operations = fc.array(operation, { maxLength: 3 })
const txnCondition: fc.Arbitrary<TxnCondition> = fc.oneof(
  fc.record({ key, revision: fc.nat(8) }),
  fc.record({ key, exists: fc.boolean() }),
  fc.record({ key, value }),
  fc.record({ prefix: key, holds: fc.constantFrom([], [{ key: 'a', revision: 1 }]) }),
)
const call: fc.Arbitrary<(client: Client) => Promise<unknown>> = fc.oneof(
  fc.tuple(key, value, condition).map(
    ([name, bytes, when]) =>
      (client: Client) =>
        client.put(name, bytes, when),
  ),
  fc.tuple(key, condition).map(
    ([name, when]) =>
      (client: Client) =>
        client.del(name, when),
  ),
  fc.tuple(key, value, condition, ttl).map(
    ([name, bytes, when, ttl]) =>
      (client: Client) =>
        client.put(name, bytes, { ...when, ttl }),
  ),
  fc.tuple(key, ttl, fc.constantFrom({}, { ifRevision: 1 }, { ifRevision: 3 })).map(
    ([name, ttl, when]) =>
      (client: Client) =>
        client.touch(name, { ttl, ...when }),
  ),
  key.map((name) => (client: Client) => client.getEntry(name)),
  fc.array(key, { maxLength: 4 }).map((names) => (client: Client) => client.getMany(names)),
  fc.array(operation, { maxLength: 5 }).map((operations) => (client: Client) => client.batch(operations)),
  scan.map((range) => (client: Client) => all(client.scan(range))),
  fc.tuple(fc.array(txnCondition, { maxLength: 2 }), operations, fc.option(operations, { nil: undefined })).map(
    ([conditions, then, otherwise]) =>
      (client: Client) =>
        client.txn({ if: conditions, then, ...(otherwise === undefined ? {} : { else: otherwise }) }),
  ),
  fc.tuple(key, key, scan, value).map(
    ([one, other, range, bytes]) =>
      (client: Client) =>
        client.transact(async (tx) => {
          const seen = [await tx.get(one), await all(tx.scan(range))]
          tx.put(other, bytes)
          return seen
        }),
  ),
)

test('both clients return the same results for random calls', async (context) => {
  // Closing a gateway takes a second, so they are awaited together at the end.
  const closing: Promise<void>[] = []
  await fc.assert(
    fc.property(fc.array(call, { maxLength: 12 }), async (calls) => {
      const [one, other] = [await startHarness(context), await startHarness(context)]
      const overHttp = new HttpClient(`http://${one.gateway.address}/`, { world: newClientWorld() })
      const overRouter = new RouterClient(other.router, async () => {}, undefined, newClientWorld())
      for (const each of calls)
        assert.deepEqual(await settled(() => each(overHttp)), await settled(() => each(overRouter)))
      closing.push(one.gateway.close(), other.gateway.close())
    }),
    { numRuns: scaled(4) },
  )
  await Promise.all(closing)
})

/** Returns a client of a server with a fixed handler. */
async function clientOf(context: TestContext, answer: http.RequestListener): Promise<HttpClient> {
  const server = http.createServer(answer)
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve)
  })
  context.after(() => {
    server.closeAllConnections()
    server.close()
  })
  return new HttpClient(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
}

test('getMany rejects too many keys at either consistency level', async (context) => {
  const harness = await startHarness(context)
  const keys = Array.from({ length: 1_001 }, (_, each) => `k${each}`)
  const overRouter = new RouterClient(harness.router, async () => {})
  for (const client of [new HttpClient(`http://${harness.gateway.address}`), overRouter]) {
    for (const consistency of ['linearizable', 'stale'] as const) {
      const refused = { code: 'BATCH_TOO_LARGE', outcome: 'none', revision: undefined }
      assert.deepEqual(await settled(() => client.getMany(keys, { consistency })), refused)
    }
  }
})

test('writes carry a given or generated idempotency key, and reads carry none', async (context) => {
  const harness = await startHarness(context)
  const named: string[] = []
  harness.router.before = (call, options) => {
    named.push(`${call} ${(options as { idempotencyKey?: string } | undefined)?.idempotencyKey}`)
  }
  let made = 0
  const newKey = (): string => `made ${++made}`
  const clients = [
    new HttpClient(`http://${harness.gateway.address}`, { newKey }),
    new RouterClient(harness.router, async () => {}, undefined, undefined, newKey),
  ]
  for (const client of clients) {
    made = 0
    named.length = 0
    await client.put('a', 'x', { idempotencyKey: 'mine' })
    await client.put('a', 'x')
    await client.del('a', { idempotencyKey: 'mine' })
    await client.batch([{ op: 'put', key: 'a', value: 'x' }])
    await client.get('a')
    await client.txn({ if: [{ key: 'a', exists: false }], then: [{ op: 'put', key: 'b', value: 'x' }] })
    await client.txn({ then: [{ op: 'get', key: 'b' }] })
    assert.deepEqual(
      named.filter((each) => !each.startsWith('getMany')),
      ['put mine', 'put made 1', 'delete mine', 'batch made 2', 'get undefined', 'commit made 3'],
    )
    for (const idempotencyKey of ['', ' a', 'a\n', 'caf\u00e9', 'x'.repeat(257)])
      await assert.rejects(client.put('a', 'x', { idempotencyKey }), { code: 'INVALID_ARGUMENT', outcome: 'none' })
    await assert.rejects(client.get('a', { idempotencyKey: 'k' } as object), {
      code: 'INVALID_ARGUMENT',
      message: /idempotencyKey/,
    })
  }
})

test('a truncated response fails a read, and leaves the outcome of a write unknown', async (context) => {
  const client = await clientOf(context, (_, response) => {
    response.writeHead(200, { 'content-length': '100', etag: '"1"' })
    response.write('half')
    setTimeout(() => response.destroy(), 20)
  })
  const lost = { code: 'UNAVAILABLE', outcome: 'none', revision: undefined }
  assert.deepEqual(await settled(() => client.get('key')), lost)
  assert.deepEqual(await settled(() => all(client.scan())), lost)
  assert.deepEqual(await settled(() => client.getMany(['key', 'other'])), lost)
  assert.deepEqual(await settled(() => client.batch([{ op: 'put', key: 'key', value: 'v' }])), {
    ...lost,
    outcome: 'unknown',
  })
})

test('the signal and the timeout apply while the body is being read', async (context) => {
  const client = await clientOf(context, (_, response) => {
    response.writeHead(200, { 'content-length': '100', etag: '"1"' })
    response.write('half')
  })
  const signal = AbortSignal.timeout(50)
  assert.deepEqual(await settled(() => client.get('key', { signal })), {
    code: 'ABORTED',
    outcome: 'none',
    revision: undefined,
  })
  assert.deepEqual(await settled(() => client.get('key', { timeout: 1 })), {
    code: 'TIMEOUT',
    outcome: 'none',
    revision: undefined,
  })
})

test('a response from a captive portal is rejected', async (context) => {
  const client = await clientOf(context, (_, response) => {
    response.writeHead(200, { 'content-type': 'text/html' })
    response.end('<html>welcome to the hotel</html>')
  })
  const strange = { code: 'UNAVAILABLE', outcome: 'none', revision: undefined }
  assert.deepEqual(await settled(() => client.get('key')), strange)
  assert.deepEqual(await settled(() => all(client.scan())), strange)
  assert.deepEqual(await settled(() => client.put('key', 'v')), { ...strange, outcome: 'unknown' })
  assert.deepEqual(await settled(() => client.batch([{ op: 'get', key: 'key' }])), strange)
  assert.deepEqual(await settled(() => client.getMany(['key'])), strange)
})
