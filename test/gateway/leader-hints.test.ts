/** The leader hints of `POST /calls` on the wire. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { encode } from '@msgpack/msgpack'
import { FLAG_HINT, ResultReader } from '../../src/protocol/calls/index.ts'
import { FakeRouter } from './fake-router.ts'
import { type Harness, startHarness } from './harness.ts'

const headers = { authorization: 'Bearer secret' }
const digest = createHash('sha256').update('secret').digest()
const tokens = [{ name: 'a', digest, role: 'read', prefixes: ['h', 'k', 't'] }] as const

async function hintOf(h: Harness, path: string, flags = FLAG_HINT, document?: object): Promise<unknown> {
  const call = document
    ? ['POST', path, 5000, { 'content-type': 'application/json' }, Buffer.from(JSON.stringify(document)), flags]
    : ['GET', path, 5000, null, null, flags]
  const { body } = await h.ask('/calls', { method: 'POST', headers, body: encode({ calls: [call] }) })
  const result = new ResultReader().feed(body)?.at(-1)
  assert(result !== undefined)
  return result.headers
}

test('a hint is sent on request, with any bytes in its bounds and at most 256 of them', async (t) => {
  const binary = 'g\0\r\n"\xff'
  const long = 'n'.repeat(4_000)
  const h = await startHarness(t, {}, new FakeRouter([binary, long, `${long}z`]))
  assert.deepEqual(await hintOf(h, '/kv/h'), { store: 's1', leader: 's3', start: binary, end: long.slice(0, 256) })
  assert.deepEqual(await hintOf(h, '/kv?prefix=x'), { store: 's1', leader: 's2', start: long.slice(0, 256) })
  assert.equal(await hintOf(h, `/kv/${long}a`), undefined)
  assert.equal(await hintOf(h, '/kv/h', 0), undefined)
})

test('a hint reveals no key outside the prefixes of the token', async (t) => {
  const h = await startHarness(t, { tokens }, new FakeRouter(['g-secret', 'n-secret', 't5']))
  assert.deepEqual(await hintOf(h, '/kv/k1'), { store: 's1', leader: 's3', start: 'k', end: 'l' })
  assert.deepEqual(await hintOf(h, '/kv/t7'), { store: 's1', leader: 's2', start: 't5', end: 'u' })
  for (const path of ['/kv/j', '/kv?start=j&end=j']) assert.equal(await hintOf(h, path), undefined)
  assert.equal(await hintOf(h, '/batch', FLAG_HINT, { ops: [{ op: 'get', key: 'j' }] }), undefined)
})

test('a probe names the store only if it is ready and accepts the token, also across origins', async (t) => {
  let ready = true
  const h = await startHarness(t, { tokens, cors: { origins: ['*'] }, readiness: () => ({ ready, reasons: [] }) })
  const probe = async (own: object) => (await h.ask('/calls', { method: 'POST', headers: { ...own } })).headers
  const named = await probe({ ...headers, origin: 'http://page.example' })
  assert.equal(named['flotilla-store'], 's1')
  assert.match(String(named['access-control-expose-headers']), /Flotilla-Store,/)
  assert.equal((await probe({}))['flotilla-store'], undefined)
  ready = false
  assert.equal((await probe(headers))['flotilla-store'], undefined)
})
