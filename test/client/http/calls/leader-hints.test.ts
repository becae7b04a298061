/** Calls reach the gateways of their leaders, and hints affect only speed. Scripted gateways, in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { decode } from '@msgpack/msgpack'
import { fetchWire } from '../../../../src/client/http/transport/index.ts'
import type { Client } from '../../../../src/client/index.ts'
import { openHttpClient } from '../../../../src/client/index.ts'
import { encodeResults, FLAG_HINT, RESULTS_TYPE, type WireCall } from '../../../../src/protocol/calls/index.ts'
import { pauseProcess, withVirtualTime } from '../../../support/clocks/virtual-time.ts'

const HOSTS = ['a', 'b', 'c']
const REJECTED = Buffer.from(JSON.stringify({ status: 503, code: 'DRAINING', outcome: 'none', retryable: true }))
const TOUCHED = Buffer.from(JSON.stringify({ results: [{ ok: true, found: true }], token: 1, ok: true }))

type Fault = 'refused' | 'reset' | 'hung' | 'draining' | 'hintless'

/** Each host is named after its store, which at first leads the keys that start with that name. */
class Gateways {
  shards = HOSTS.map((leader) => ({ start: leader, leader }))
  readonly faults = new Map<string, Fault>()
  storeAt = (host: string): string => host
  /** Delays each response of a host. */
  latency: ((host: string, isProbe: boolean) => Promise<void>) | undefined
  /** The host and the number of calls of each request other than a probe. */
  requests: string[] = []
  forwarded = 0
  hints = 0
  probes = 0

  connect(hosts = HOSTS, maxConnections?: number): Client {
    const wire = fetchWire((url, init) => this.#respond(new URL(url).host, init))
    const urls = hosts.map((host) => `http://${host}`)
    return openHttpClient(urls, maxConnections === undefined ? {} : { maxConnections }, wire)
  }

  /** Lets the client learn the leaders of the keys, and then their endpoints. */
  async warmUp(client: Client, keys = HOSTS): Promise<void> {
    for (const key of [...keys, ...keys]) await client.put(key, 'v')
    await delay(10)
    Object.assign(this, { requests: [], forwarded: 0, hints: 0, probes: 0 })
  }

  async #respond(host: string, { body, signal }: RequestInit): Promise<Response> {
    const fault = this.faults.get(host)
    const store = this.storeAt(host)
    const { calls } = (body instanceof Uint8Array && body[0] ? decode(body) : {}) as { calls?: WireCall[] }
    if (calls === undefined) this.probes++
    else this.requests.push(host + calls.length)
    if (this.latency !== undefined) await this.latency(host, calls === undefined)
    signal?.throwIfAborted()
    if (fault === 'hung') await delay(60_000, undefined, { signal: signal ?? undefined })
    if (fault === 'refused' || fault === 'reset')
      throw new TypeError('fetch failed', { cause: { code: `ECONN${fault.toUpperCase()}` } })
    if (calls === undefined) {
      const headers = { 'request-id': 'probe', ...(fault === undefined && { 'flotilla-store': store }) }
      return new Response(null, { status: 204, headers })
    }
    const results = calls.map(([, path, , , , flags], position) => {
      const result = { position, status: 200, revision: 1, headers: undefined, body: TOUCHED }
      if (fault === 'draining') return { ...result, status: 503, body: REJECTED }
      const key = Buffer.from(path.split(/[/?]/)[2] ?? '', 'base64url').toString('latin1')
      const index = this.shards.findLastIndex(({ start }) => start <= key)
      if (this.shards[index]?.leader !== store) this.forwarded++
      if ((flags & FLAG_HINT) === 0 || fault === 'hintless') return result
      this.hints++
      return { ...result, headers: { store, ...this.shards[index], end: this.shards[index + 1]?.start } }
    })
    return new Response(new Uint8Array(encodeResults(results)), { headers: { 'content-type': RESULTS_TYPE } })
  }
}

function scenario(name: string, run: (gateways: Gateways, client: Client) => Promise<void>): void {
  test(name, () =>
    withVirtualTime(1, async () => {
      const gateways = new Gateways()
      const client = gateways.connect()
      await gateways.warmUp(client)
      await run(gateways, client)
      await client.close()
    }),
  )
}

/** Each character is a key. */
const putAll = (client: Client, keys: string) => Promise.all([...keys].map((key) => client.put(key, 'v')))

async function putForSeconds(client: Client, seconds: number, keys: readonly string[]): Promise<void> {
  for (let i = 0; i < 5 * seconds; i++) {
    await delay(200)
    for (const key of keys) await client.put(key, 'v')
  }
}

scenario('lone calls go to their leaders, with one hint per range and second', async (gateways, client) => {
  await client.get('b1')
  await client.namespace('c').put('a', 'v')
  await client.get('a1')
  assert.deepEqual(gateways.requests, ['b1', 'c1', 'a1'])
  await putForSeconds(client, 3, HOSTS)
  assert.deepEqual([gateways.forwarded, gateways.hints, gateways.probes], [0, 9, 0])
})

scenario('stale reads and renewals stay at the preferred gateway', async (gateways, client) => {
  await client.touch('b', { ttl: 5 })
  await client.get('b', { consistency: 'stale' })
  await client.touch('b', { ttl: 5, ifRevision: 1 })
  assert.deepEqual(gateways.requests, ['b1', 'a1', 'a1'])
})

scenario('concurrent calls are divided only into large groups', async (gateways, client) => {
  await putAll(client, 'abc'.repeat(20))
  assert.deepEqual([gateways.requests.splice(0).sort(), gateways.forwarded], [['a20', 'b20', 'c20'], 0])
  for (const keys of ['abcabc', 'bb', 'abcccccccc']) await putAll(client, keys)
  assert.deepEqual(gateways.requests, ['a6', 'b2', 'c8', 'a2'])
})

scenario('dividing calls does not exceed maxConnections', async (gateways) => {
  const client = gateways.connect(HOSTS, 1)
  await gateways.warmUp(client)
  for (const keys of ['abc'.repeat(20), 'b']) await putAll(client, keys)
  assert.deepEqual(gateways.requests, ['a60', 'b1'])
})

scenario('calls follow splits into 1,000 shards, and their merge', async (gateways, client) => {
  const keys = Array.from({ length: 1_000 }, (_, i) => `b${1_000 + i}`)
  const split = keys.map((start, i) => ({ start, leader: HOSTS[i % 3] as string }))
  for (const shards of [split, [{ start: '', leader: 'c' }]]) {
    gateways.shards = shards
    for (let round = 0; round < 10; round++) {
      await delay(500)
      gateways.forwarded = 0
      await Promise.all(keys.map((_, i) => client.get(keys[(i * 7) % keys.length] as string)))
    }
    assert.equal(gateways.forwarded, 0)
  }
})

for (const fault of ['refused', 'draining'] as const) {
  scenario(`writes avoid a leader's gateway while it is ${fault}`, async (gateways, client) => {
    gateways.faults.set('b', fault)
    await client.put('b', 'v')
    await putForSeconds(client, 4, ['b'])
    assert.deepEqual(gateways.requests, ['b1', ...new Array(21).fill('a1')])
    gateways.faults.clear()
    await putForSeconds(client, 3, ['b'])
    assert.equal(gateways.requests.at(-1), 'b1')
  })
}

scenario("a write that was lost at a leader's gateway is not resent", async (gateways, client) => {
  gateways.faults.set('b', 'reset')
  await assert.rejects(client.put('b', 'v'), { outcome: 'unknown' })
  await client.put('b', 'v')
  assert.deepEqual(gateways.requests, ['b1', 'a1'])
})

scenario('reads and idempotent writes leave a hung gateway, even beside another write', async (gateways, client) => {
  gateways.faults.set('b', 'hung')
  await Promise.all([
    client.get('b'),
    client.put('b', 'v', { idempotencyKey: 'i' }),
    assert.rejects(client.put('b', 'v'), { outcome: 'unknown' }),
  ])
  assert.deepEqual(gateways.requests, ['b1', 'b1', 'b1', 'a1', 'a1'])
})

scenario(
  'a write that was diverted to a hung gateway ends after two seconds, and is not resent',
  async (gateways, client) => {
    gateways.faults.set('b', 'hung')
    await assert.rejects(Promise.race([client.put('b', 'v'), delay(2_100)]), { outcome: 'unknown' })
    await client.put('b', 'v')
    assert.deepEqual(gateways.requests, ['b1', 'a1'])
  },
)

for (const pausesMs of [[2_000], [800, 800, 800]])
  scenario(
    `a diverted write survives client pauses of ${pausesMs.join(', ')} ms in a probe`,
    async (gateways, client) => {
      const pauses = [...pausesMs]
      gateways.latency = async (host, isProbe) => {
        if (host !== 'b') return
        if (!isProbe) return await delay(4_000)
        // Connecting, sending and receiving each take a turn, in which the timers run first.
        for (const pauseMs of pauses.splice(0)) {
          await delay(1)
          pauseProcess(pauseMs)
          await delay(1)
        }
      }
      await client.put('b', 'v')
      assert.deepEqual([gateways.requests, pauses], [['b1'], []])
    },
  )

for (const [situation, key, faults] of [
  ['it was not diverted', 'a', {}],
  ['no other gateway is ready', 'b', { a: 'hung', c: 'hung' }],
  ['its gateway has only stopped listening', 'b', { b: 'refused' }],
] as const)
  scenario(`a write keeps its timeout if ${situation}`, async (gateways, client) => {
    gateways.faults.set(key, 'hung')
    const write = client.put(key, 'v')
    await delay(100)
    for (const [host, fault] of Object.entries(faults)) gateways.faults.set(host, fault)
    await assert.rejects(write, { code: 'TIMEOUT', outcome: 'unknown' })
  })

scenario('a gateway that has not responded for a second receives no write', async (gateways, client) => {
  gateways.faults.set('b', 'hung')
  await delay(1_000)
  await putForSeconds(client, 5, ['b'])
  assert.deepEqual(new Set(gateways.requests), new Set(['a1']))
})

scenario('an endpoint that responds as two stores is no longer taken for either', async (gateways, client) => {
  gateways.storeAt = (host) => (host === 'b' ? 'd' : host)
  await putForSeconds(client, 2, ['b'])
  gateways.storeAt = (host) => host
  gateways.requests = []
  await putForSeconds(client, 3, ['b', 'c'])
  assert.deepEqual(new Set(gateways.requests), new Set(['a1', 'c1']))
})

for (const noticed of ['a hint', 'a search']) {
  scenario(`a replaced store receives calls a few minutes after ${noticed} finds it`, async (gateways, client) => {
    gateways.storeAt = (host) => (host === 'b' ? 'd' : host)
    gateways.shards = [{ start: '', leader: 'd' }]
    if (noticed === 'a search') await delay(1_000)
    await putForSeconds(client, noticed === 'a search' ? 245 : 125, ['b'])
    assert.equal(gateways.requests.at(-1), 'b1')
  })
}

scenario("a read with a long timeout leaves its leader's hung gateway after a second", async (gateways, client) => {
  gateways.faults.set('b', 'hung')
  const read = client.get('b', { timeout: 30_000 })
  await delay(1_050)
  assert.deepEqual(gateways.requests, ['b1', 'a1'])
  await read
})

scenario('only the first hedge of a slow read is early', async (gateways, client) => {
  for (const host of ['a', 'b']) gateways.faults.set(host, 'hung')
  const read = client.get('b', { timeout: 30_000 })
  await delay(6_500)
  assert.deepEqual(gateways.requests, ['b1', 'a1'])
  await read
})

scenario('a sparse caller sends no probes', async (gateways, client) => {
  for (let i = 0; i < 5; i++) {
    await delay(2_100)
    await client.get('b')
  }
  assert.equal(gateways.probes, 0)
})

scenario("releases at a leader's hung gateway do not delay a renewal", async (gateways, client) => {
  const locks = await Promise.all(Array.from({ length: 800 }, (_, i) => client.lock(`b${i}`, { ttl: 60 })))
  gateways.faults.set('b', 'hung')
  gateways.requests = []
  const releases = Promise.allSettled(locks.map((lock) => lock.release()))
  await delay(100)
  await client.touch('b', { ttl: 5, ifRevision: 1, timeout: 5 })
  assert.deepEqual(gateways.requests, ['b256', 'b256', 'b256', 'a1'])
  await releases
})

scenario('a leader that is unlisted or whose gateway sends no hints is reached by forwarding', async (gateways) => {
  gateways.faults.set('b', 'hintless')
  const client = gateways.connect(['a', 'b'])
  await gateways.warmUp(client)
  await putForSeconds(client, 15, HOSTS)
  assert.deepEqual([new Set(gateways.requests), gateways.probes], [new Set(['a1']), 1])
})

scenario('a client with one endpoint requests hints too, for the bounds of the shards', async (gateways) => {
  await putAll(gateways.connect(['a']), 'abc')
  assert.equal(gateways.hints, 3)
})
