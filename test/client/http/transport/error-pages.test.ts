/** A proxy loses the response to an applied write, and returns an error page instead. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fetchWire } from '../../../../src/client/http/transport/index.ts'
import { openHttpClient } from '../../../../src/client/index.ts'
import { Client as ConsoleClient } from '../../../../src/console/api/client.ts'
import { Queue } from '../../../../src/recipes/index.ts'
import { startStore } from '../../../support/cluster/running-store.ts'

type Page = () => Response | Promise<Response>

const UNKNOWN = { outcome: 'unknown', retryable: false }
const LABEL = { 'flotilla-request': 'GET /error' }

function problem(status: number, code: string, headers: object = {}, sentStatus = status): Page {
  const init = {
    status: sentStatus,
    headers: { 'content-type': 'application/problem+json', 'request-id': 'r', ...headers },
  }
  return () => Response.json({ status, code, outcome: 'none' }, init)
}

function errorPages(base: string): [string, Page][] {
  return [
    ...[200, 401, 403, 404, 405, 413, 415, 429, 431].map((status): [string, Page] => [
      `proxy ${status}`,
      () => new Response('error', { status }),
    ]),
    ...['/50x.html', '/livez', '/batch'].map((path): [string, Page] => [`gateway ${path}`, () => fetch(base + path)]),
    ['gateway 429', problem(429, 'OVERLOADED', LABEL)],
    ['unlabelled 404', problem(404, 'ROUTE_NOT_FOUND')],
    ['unlabelled 401', problem(401, 'UNAUTHENTICATED', { server: 'nginx' })],
    ['unlabelled 429', problem(429, 'OVERLOADED', { via: '1.1 proxy' })],
    ['unlabelled 429 as 502', problem(429, 'OVERLOADED', {}, 502)],
    ['unlabelled 404 as 200', problem(404, 'ROUTE_NOT_FOUND', {}, 200)],
  ]
}

test('behind a proxy', async (t) => {
  const { base } = await startStore(t)
  let nextPage: Page | undefined
  /** Two addresses allow failover. The proxy does not forward the routes that match `missing`. */
  const open = (missing?: RegExp, bodyBytesMax = 2 ** 20) => {
    const wire = fetchWire(async (url, init) => {
      const { pathname, search } = new URL(url)
      if (missing?.test(pathname)) return await problem(404, 'ROUTE_NOT_FOUND', { server: 'nginx' })()
      const bytes = (init.body as Uint8Array | undefined)?.length ?? 0
      if (bytes > bodyBytesMax) return new Response(null, { status: 413 })
      const response = await fetch(base + pathname + search, init)
      const page = nextPage
      if (page === undefined || bytes === 0) return response
      nextPage = undefined
      await response.arrayBuffer()
      return await page()
    })
    return openHttpClient(['http://a', 'http://b'], {}, wire)
  }

  for (const missing of [undefined, /^\/calls/]) {
    await t.test(
      `no error page repeats a write or denies its effect, ${missing ? 'without' : 'with'} /calls`,
      async () => {
        for (const [name, page] of errorPages(base)) {
          await using db = open(missing)
          const key = `${missing} ${name}`
          nextPage = page
          await assert.rejects(db.put(key, '100', { ifAbsent: true }), UNKNOWN, name)
          nextPage = page
          await assert.rejects(db.increment(key, -30), UNKNOWN, name)
          const queue = new Queue(db, `jobs ${key}`)
          nextPage = page
          await assert.rejects(queue.push('job'), UNKNOWN, name)
          assert.deepEqual([await db.text().get(key), (await queue.counts()).waiting], ['70', 1], name)
        }
      },
    )
  }

  await t.test('a write with an idempotency key succeeds once', async () => {
    for (const [name, page] of errorPages(base).filter(([name]) => /404|413|50x/.test(name))) {
      await using db = open()
      nextPage = page
      assert.equal(await db.increment(name, -30, { idempotencyKey: name }), -30, name)
    }
  })

  await t.test('after an oversized put, the list size is probed again and calls are still combined', async (t) => {
    await using db = open(undefined, 100_000)
    const burst = () => Promise.all(['a', 'b'].map((key) => db.put(key, new Uint8Array(8_000))))
    await burst()
    await assert.rejects(db.put('list', new Uint8Array(150_000)), UNKNOWN)
    const { mock } = t.mock.method(globalThis, 'fetch')
    await burst()
    const posts = mock.calls.filter((call) => call.arguments[1]?.method === 'POST')
    assert.deepEqual(
      posts.map((call) => call.arguments[0]),
      [`${base}/calls`, `${base}/calls`],
    )
  })

  await t.test('concurrent writes pass a low body limit, and are applied once', async () => {
    for (const limit of [8_192, 65_536, 100_000]) {
      await using db = open(undefined, limit)
      for (const length of [1, 5, 40]) {
        const keys = Array.from({ length }, (_, i) => `burst/${limit}/${length}/${i}`)
        await Promise.all(keys.map((key) => db.put(key, new Uint8Array(3_000), { ifAbsent: true })))
      }
    }
  })

  await t.test('a list size is probed once, and a later 413 proves nothing', async (t) => {
    await using db = open()
    const burst = () => ['a', 'b'].map((key) => db.put(key, new Uint8Array(8_000)))
    await Promise.all(burst())
    const { mock } = t.mock.method(globalThis, 'fetch')
    nextPage = () => new Response(null, { status: 413 })
    await Promise.all(burst().map((put) => assert.rejects(put, UNKNOWN)))
    assert.equal(mock.calls.filter((call) => call.arguments[1]?.method === 'POST').length, 1)
  })

  await t.test('the largest value passes a body limit of 1 MiB', async () => {
    await using db = open()
    await db.put('large', new Uint8Array(2 ** 20))
    assert.equal((await db.get('large'))?.length, 2 ** 20)
  })
})

test('the console does not take an error page for the result of a change', async (t) => {
  const client = new ConsoleClient({ token: 'token', refused: () => {} })
  let page: Page
  t.mock.method(globalThis, 'fetch', async () => await page())
  for (page of [() => Response.json({}), () => Response.json({}, { headers: { ...LABEL, 'request-id': 'r' } })])
    await assert.rejects(client.json('kv/k', { method: 'PUT' }), { code: 'UNREACHABLE' })
  page = problem(412, 'PRECONDITION_FAILED', { 'flotilla-request': 'PUT /kv' })
  await assert.rejects(client.json('kv/k', { method: 'PUT' }), { code: 'PRECONDITION_FAILED' })
})
