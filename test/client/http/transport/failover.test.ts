/** Failover between scripted gateways, in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { HttpClient } from '../../../../src/client/index.ts'
import { encodeResults, RESULTS_TYPE, STATUS_INTERRUPTED } from '../../../../src/protocol/calls/index.ts'
import { newClientWorld } from '../../../../src/system/adapters.ts'
import { withVirtualTime } from '../../../support/clocks/virtual-time.ts'
import { scriptedWire } from '../../../support/scripted-gateway.ts'

const NO_LEADER = { status: 503, code: 'NO_LEADER', outcome: 'none', retryable: true }

class Gateways {
  /** Isolated gateways report NOT_READY and hold all other requests. */
  readonly isolated = new Set<string>()
  /** Stopping gateways report NOT_READY too, but complete their requests. */
  readonly stopping = new Set<string>()
  /** Every request other than a probe, as `host METHOD` plus the last event id of a watch. */
  readonly requests: string[] = []
  probes = 0
  /** Overrides the responses of gateway `a`, except to probes. */
  a: (() => Response | Promise<Response>) | undefined
  readonly client = new HttpClient(['http://a', 'http://b'], {
    wire: scriptedWire((url, init) => this.#respond(new URL(url), init)),
    world: newClientWorld(),
  })

  async #respond({ host, pathname }: URL, { method, headers, signal }: RequestInit): Promise<Response> {
    if (pathname === '/readyz') {
      this.probes++
      if (this.stopping.has(host))
        return Response.json({ code: 'NOT_READY', causes: [{ code: 'not-running' }] }, { status: 503 })
      return this.isolated.has(host) ? Response.json({ code: 'NOT_READY' }, { status: 503 }) : Response.json({})
    }
    this.requests.push(`${host} ${method} ${new Headers(headers).get('last-event-id') ?? ''}`.trim())
    if (host === 'a' && this.a !== undefined) return await this.a()
    while (this.isolated.has(host)) await delay(100, undefined, { signal: signal ?? undefined })
    if (pathname === '/batch') return Response.json({ results: [{ ok: true, found: true }] })
    if (pathname.startsWith('/locks/')) return Response.json({ token: 7, waited: 0, held: true, released: true })
    if (pathname === '/kv') return Response.json({ items: [], next: null })
    if (pathname !== '/watch')
      return new Response(null, { status: 204, headers: { 'flotilla-revision': '7', 'flotilla-deleted': '1' } })
    const start = (stream: ReadableStreamDefaultController): void => {
      // Valid SSE that gateways do not emit themselves: CRLF, no space after the colon, and one byte per chunk.
      for (const byte of Buffer.from(`:hi\r\nid:${host}1\r\nevent:progress\r\ndata:{}\r\n\r\n`))
        stream.enqueue(Uint8Array.of(byte))
      signal?.addEventListener('abort', () => stream.error(signal.reason))
    }
    return new Response(new ReadableStream({ start }), { headers: { 'content-type': 'text/event-stream' } })
  }
}

/** Runs a test with a client that has just written to gateway `a`. */
function scenario(name: string, run: (gateways: Gateways, client: HttpClient) => Promise<void>): void {
  test(name, () =>
    withVirtualTime(1, async () => {
      const gateways = new Gateways()
      await gateways.client.put('k', 'v')
      assert.deepEqual(gateways.requests.splice(0), ['a PUT'])
      await run(gateways, gateways.client)
      await gateways.client.close()
    }),
  )
}

scenario('a write rejected with outcome none moves to the next gateway', async (gateways, client) => {
  gateways.a = () => Response.json(NO_LEADER, { status: 503 })
  await client.put('k', 'v')
  await client.put('k', 'v')
  assert.deepEqual(gateways.requests, ['a PUT', 'b PUT', 'b PUT'])
})

const results = (bytes: Uint8Array) => () =>
  new Response(new Uint8Array(bytes), { headers: { 'content-type': RESULTS_TYPE } })
const broken = (code: string) => () =>
  Promise.reject(new TypeError('fetch failed', { cause: { code, syscall: 'read' } }))
for (const [name, respond] of Object.entries({
  'a gateway timeout': () => Response.json({ code: 'TIMEOUT', outcome: 'unknown' }, { status: 504 }),
  'a proxy error': () => new Response('<h1>Bad gateway</h1>', { status: 502 }),
  'an error of a middleware': () => Response.json({ code: 'X' }, { status: 502 }),
  'an incomplete list of results': results(new Uint8Array(3)),
  'a malformed result': results(new Uint8Array(20).fill(255)),
  'a connection reset': broken('ECONNRESET'),
  'a host that became unreachable': broken('EHOSTUNREACH'),
})) {
  scenario(`after ${name}, a write is not resent and the next one avoids the gateway`, async (gateways, client) => {
    gateways.a = respond
    await assert.rejects(client.put('k', 'v'), { outcome: 'unknown' })
    await client.del('k')
    assert.deepEqual(gateways.requests, ['a PUT', 'b DELETE'])
  })
}

scenario('a batch is resent if none of its operations had an effect', async (gateways, client) => {
  gateways.a = () => Response.json({ results: [{ ok: false, error: NO_LEADER }] })
  assert.equal(await client.touch('k', { ttl: 5 }), true)
  assert.deepEqual(gateways.requests, ['a POST', 'b POST'])
})

scenario('a partially applied batch is not resent', async (gateways, client) => {
  gateways.a = () => Response.json({ results: [{ ok: true }, { ok: false, error: NO_LEADER }] })
  const results = await client.batch(['x', 'y'].map((key) => ({ op: 'delete', key })))
  assert.deepEqual([results.map(({ ok }) => ok), gateways.requests], [[true, false], ['a POST']])
})

scenario('a write held by an isolated gateway ends before its timeout and is not resent', async (gateways, client) => {
  gateways.isolated.add('a')
  await assert.rejects(client.put('k', 'v', { timeout: 2_000 }), { code: 'UNAVAILABLE', outcome: 'unknown' })
  await client.del('k')
  assert.deepEqual(gateways.requests, ['a PUT', 'b DELETE'])
})

scenario('a write waits for a stopping gateway, and the next one avoids it', async (gateways, client) => {
  gateways.stopping.add('a')
  gateways.a = () => delay(4_000, new Response(null, { status: 204, headers: { 'flotilla-revision': '9' } }))
  assert.equal((await client.put('k', 'v')).revision, 9)
  await client.del('k')
  assert.deepEqual(gateways.requests, ['a PUT', 'b DELETE'])
})

scenario('an idempotent write held by an isolated gateway completes on another', async (gateways, client) => {
  gateways.isolated.add('a')
  assert.deepEqual(await client.put('k', 'v', { idempotencyKey: 'i', timeout: 2_000 }), { revision: 7 })
})

scenario('a write keeps waiting if no gateway is ready', async (gateways, client) => {
  gateways.isolated.add('a').add('b')
  setTimeout(() => gateways.isolated.clear(), 5_500)
  await client.put('k', 'v')
  assert.deepEqual(gateways.requests, ['a PUT'])
})

scenario('a lock is renewed through another gateway', async (gateways, client) => {
  const lock = await client.lock('l', { ttl: 6 })
  gateways.isolated.add('a')
  await delay(40_000)
  assert.equal(lock.isHeld, true)
})

scenario('watches share probes, and resume on another gateway after their last event', async (gateways, client) => {
  const watches = Array.from({ length: 50 }, () => client.watch())
  const tokens = async (): Promise<Set<string>> =>
    new Set(await Promise.all(watches.map(async (watch) => (await watch.next()).value.token)))
  assert.deepEqual(await tokens(), new Set(['a1']))
  gateways.isolated.add('a')
  gateways.probes = 0
  assert.deepEqual(await Promise.race([tokens(), delay(2_000)]), new Set(['b1']))
  assert.deepEqual([new Set(gateways.requests), gateways.probes], [new Set(['a GET', 'b GET a1']), 2])
})

scenario('a failed condition after an interruption leaves the outcome unknown', async (gateways, client) => {
  const interrupted = { position: 0, status: STATUS_INTERRUPTED, revision: 0, headers: {}, body: new Uint8Array() }
  gateways.a = () => {
    gateways.a = () => Response.json({ code: 'PRECONDITION_FAILED', outcome: 'none' }, { status: 412 })
    return results(encodeResults([interrupted]))()
  }
  await assert.rejects(client.put('k', 'v', { ifAbsent: true, idempotencyKey: 'i' }), { outcome: 'unknown' })
  assert.deepEqual(gateways.requests, ['a PUT', 'a PUT'])
})
