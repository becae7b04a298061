/** Which POST requests of a browser the gateway accepts, on each way in. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { describeApi } from '../../../src/features/index.ts'
import { checkProblem, startHarness } from '../../support/gateway/harness.ts'

const HOST = 'db.example:8080'
const CONFIGURED = 'https://app.example'
const NEIGHBOUR = 'http://db.example:3000'
const BODY = '{"value":"x"}'

const ACCEPTED: readonly Record<string, string>[] = [
  {},
  { 'sec-fetch-site': 'none' },
  { 'sec-fetch-site': 'same-origin', origin: 'https://proxy.example' },
  { 'sec-fetch-site': 'same-site', origin: CONFIGURED },
  { 'sec-fetch-site': 'cross-site', origin: CONFIGURED },
  { origin: CONFIGURED },
  { origin: `http://${HOST}` },
  { origin: `https://${HOST}` },
  { origin: 'https://db.example', host: 'DB.example:443' },
  { origin: 'http://[::1]:8080', host: '[::1]:8080' },
]
const REJECTED: readonly Record<string, string>[] = [
  { 'sec-fetch-site': 'same-site', origin: NEIGHBOUR },
  { 'sec-fetch-site': 'same-site' },
  { 'sec-fetch-site': 'cross-site', origin: `http://${HOST}` },
  { 'sec-fetch-site': 'unknown' },
  { origin: NEIGHBOUR },
  { origin: 'http://db.example' },
  { origin: 'http://other.example:8080' },
  { origin: 'null' },
  { origin: NEIGHBOUR, authorization: 'Basic YTpi' },
  { 'sec-fetch-site': 'same-site', origin: NEIGHBOUR, authorization: 'Basic YTpi' },
]

for (const way of ['the fast path', 'Hono', 'a mounted gateway']) {
  test(`${way} accepts a POST only from its own origin and the configured ones`, async (t) => {
    const h = await startHarness(t, { fastPath: way !== 'Hono', allowAnonymous: true, cors: { origins: [CONFIGURED] } })
    let keys = 0
    const isWritten = async (headers: Record<string, string>): Promise<boolean> => {
      const [path, method] = [`/kv/${keys++}`, 'POST']
      const { status } =
        way === 'a mounted gateway'
          ? await h.gateway.fetch(new Request(`http://${HOST}${path}`, { method, body: BODY, headers }))
          : await h.ask(path, { method, body: BODY, headers: { host: HOST, ...headers } })
      const isStored = (await h.ask(path)).status === 200
      assert.equal(status === 403, !isStored)
      return isStored
    }
    for (const headers of ACCEPTED) assert.equal(await isWritten(headers), true, JSON.stringify(headers))
    for (const headers of REJECTED) assert.equal(await isWritten(headers), false, JSON.stringify(headers))
  })
}

test('every POST route rejects a page on another port', async (t) => {
  const h = await startHarness(t)
  const paths = Object.entries(describeApi('0').paths).flatMap(([path, item]) => ('post' in item ? [path] : []))
  assert.ok(['/batch', '/calls'].every((path) => paths.includes(path)))
  for (const path of paths) {
    const question = { method: 'POST', body: '{}', headers: { origin: NEIGHBOUR } }
    checkProblem(await h.ask(path.replace(/\{\w+\}/g, '2'), question), 403, 'PERMISSION_DENIED')
  }
})

test('a mounted gateway leaves the types that need a preflight to its application', async (t) => {
  const h = await startHarness(t, { allowAnonymous: true })
  const isRejected = async (type: string): Promise<boolean> => {
    const headers = { 'sec-fetch-site': 'same-site', origin: NEIGHBOUR, 'content-type': type }
    return (
      (await h.gateway.fetch(new Request(`http://${HOST}/kv/a`, { method: 'POST', body: BODY, headers }))).status ===
      403
    )
  }
  for (const type of ['application/json', 'application/json; charset=utf-8'])
    assert.equal(await isRejected(type), false)
  for (const type of ['text/plain', 'text/plain; application/json']) assert.equal(await isRejected(type), true)
})

test('a request with a token does not depend on the Host that a proxy sends', async (t) => {
  const digest = createHash('sha256').update('secret').digest()
  const h = await startHarness(t, { tokens: [{ name: 'app', role: 'write', prefixes: [], digest }] })
  await h.ask('/kv/a', { method: 'POST', body: BODY, headers: { origin: NEIGHBOUR, authorization: 'Bearer secret' } })
  assert.equal((await h.ask('/kv/a', { headers: { authorization: 'Bearer secret' } })).text, 'x')
})
