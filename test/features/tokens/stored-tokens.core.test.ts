/** Stored tokens from creation to revocation, with their rates and metrics. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { request } from 'node:http'
import { type TestContext, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { connect } from '../../../src/index.ts'
import { ClusterAdmin } from '../../../src/router/cluster-admin.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { run } from '../../support/cli/run.ts'
import { startStore } from '../../support/cluster/running-store.ts'

const ROOT = 'root-token-0123456789abcdef'
const DENIED = { code: 'UNAUTHENTICATED', reason: 'token-revoked' }
const hashOf = (token: string): string => createHash('sha256').update(token).digest('hex')

async function start(t: TestContext) {
  const { base } = await startStore(t, {
    'gateway.tokens': `[{ name: root, role: admin, hash: "sha256:${hashOf(ROOT)}" }]`,
  })
  const cli = (...words: string[]) => run(['token', ...words, '-e', base, '--token', ROOT, '--timeout', '60s'])
  const create = async (name: string, ...flags: string[]): Promise<string> =>
    JSON.parse((await cli('create', name, '--role', 'write', ...flags)).stdout).token
  const send = (path: string, token = ROOT, body?: object) =>
    fetch(base + path, {
      headers: { authorization: `Bearer ${token}` },
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    })
  return { base, cli, create, send }
}

test('a stored token has only its rights, and revocation ends its watches and waits', async (t) => {
  const { base, cli, create, send } = await start(t)
  const token = await create('acme', '--prefix', 'a/')
  await using db = await connect(base, { token })
  await db.lock('a/lock', { ttl: 3600 })
  await assert.rejects(db.get('b/1'), { code: 'PERMISSION_DENIED' })
  assert.deepEqual(
    [(await send('/admin/tokens', token)).status, (await send('/kv/a/lock', `${token}x`)).status],
    [403, 401],
  )
  const watch = db.watch({ prefix: 'a/' })
  await watch.next()
  const waiting = send('/locks/acquire', token, { key: 'a/lock', ttl: 5, wait: 3_600_000 })
  for (const name of ['acme', 'root']) assert.equal((await cli('create', name, '--role', 'read')).exitCode, 4)
  assert.deepEqual([(await cli('revoke', 'acme')).exitCode, (await cli('revoke', 'acme')).exitCode], [0, 3])
  await assert.rejects(db.get('a/1'), DENIED)
  await assert.rejects(async () => {
    for await (const { type } of watch) assert.equal(type, 'progress')
  }, DENIED)
  assert.partialDeepStrictEqual(await (await waiting).json(), DENIED)
})

test('only the exact secret learns that its token has expired or was revoked', async (t) => {
  const { base, cli, create, send } = await start(t)
  const revoked = await create('acme')
  await cli('revoke', 'acme')
  const successor = await create('acme')
  const expired = await create('brief', '--expires', '2s')
  await send('/locks/acquire', ROOT, { key: 'lock', ttl: 3600 })
  const waiting = send('/locks/acquire', expired, { key: 'lock', ttl: 5, wait: 3_600_000 })
  await using db = await connect(base, { token: expired })
  const expiry = { code: 'UNAUTHENTICATED', reason: 'token-expired' }
  await assert.rejects(async () => {
    for await (const { type } of db.watch({ prefix: 'a/' })) assert.equal(type, 'progress')
  }, expiry)
  await assert.rejects(db.put('k', 'v'), expiry)
  assert.partialDeepStrictEqual(await (await waiting).json(), expiry)
  const problemOf = async (token: string) => ({ ...Object(await (await send('/kv/k', token)).json()), requestId: '' })
  assert.partialDeepStrictEqual(await problemOf(revoked), DENIED)
  assert.equal((await problemOf(successor)).code, 'KEY_NOT_FOUND')
  const unknown = await problemOf('flotilla.never.secret')
  assert.deepEqual([unknown.code, unknown.reason], ['UNAUTHENTICATED', undefined])
  for (const guess of [`${revoked}x`, revoked.slice(0, -1), `${expired}x`, hashOf(revoked)])
    assert.deepEqual(await problemOf(guess), unknown)
  assert.match((await run(['get', 'k', '-e', base, '--token', revoked])).stderr, /was revoked/)
  assert.match((await run(['get', 'k', '-e', base, '--token', expired])).stderr, /expired at \d{4}-/)
})

test('concurrent creations all succeed, tokens expire, and no page shows a hash', async (t) => {
  const { cli, create, send } = await start(t)
  const tokens = await Promise.all(Array.from({ length: 10 }, (_, i) => create(`t${i}`, '--expires', i ? '90d' : '1s')))
  await poll('the token expires', 60_000, async () => (await send('/kv/k', tokens[0])).status === 401)
  assert.equal((await send('/kv/k', tokens[1])).status, 404)
  assert.equal(JSON.parse((await cli('ls')).stdout).tokens.length, 11)
  await cli('revoke', 't2')
  for (const path of [
    '/admin/tokens',
    '/admin/config',
    '/admin/config/history',
    '/events',
    '/debug/raft/1',
    '/debug/bundle',
  ]) {
    const response = await send(path)
    const bytes = Buffer.from(await response.arrayBuffer())
    const page = path.endsWith('bundle') ? gunzipSync(bytes) : bytes
    assert.deepEqual(
      [response.status, tokens.some((each) => page.includes(hashOf(each)) || page.includes(each))],
      [200, false],
      path,
    )
  }
})

test('an invalid field of a new token is rejected with its rule', async (t) => {
  const { send } = await start(t)
  for (const [field, value, rule] of [
    ['rate', 1.5, /whole number of operations per second/],
    ['expiresIn', '90d', /seconds from 1 to 1000000000/],
    ['expiresIn', -1, /seconds from 1 to 1000000000/],
    ['expiresIn', 1e18, /seconds from 1 to 1000000000/],
    ['name', '-a', /starting with a letter or digit/],
    ['role', 'root', /"read" or "write" or "admin"/],
    ['prefixes', [''], /1 to 4096 bytes/],
    ['rate', 0, /at least 1/],
  ] as const) {
    const response = await send('/admin/tokens', ROOT, { name: 'a', role: 'read', [field]: value })
    const { code, detail } = (await response.json()) as { code: string; detail: string }
    assert.equal(code, 'INVALID_ARGUMENT')
    assert.match(detail, new RegExp(`^${field}\\b.*${rule.source}`))
  }
})

test('a rate counts each operation of a batch, spares renewals, and shows in the metrics', async (t) => {
  const { create, send } = await start(t)
  const token = await create('slow', '--rate', '1')
  const ops = Array.from({ length: 1000 }, () => ({ op: 'get', key: 'k' }))
  assert.equal((await send('/batch', token, { ops })).status, 200)
  assert.equal(Object(await (await send('/kv/k', token)).json()).reason, 'rate-limit')
  assert.equal((await send('/locks/renew', token, { key: 'k', token: 1 })).status, 200)
  const page = await (await send('/metrics')).text()
  const metric = (name: string) =>
    Number(new RegExp(`^flotilla_token_${name}_total{token="slow"} (.*)`, 'm').exec(page)?.[1])
  assert.deepEqual([metric('operations'), metric('errors')], [1001, 1])
  assert(Number((await send('/kv/k', token)).headers.get('retry-after')) > 400)
  const tenantPage = await (await send('/metrics', await create('tenant', '--prefix', 't/'))).text()
  assert.deepEqual([...new Set(tenantPage.match(/token="\w+"/g))], ['token="tenant"'])
  assert(metric('received_bytes') > 20_000 && metric('sent_bytes') > 20_000)
})

test('a gateway without authentication creates no token', async (t) => {
  const { base } = await startStore(t)
  assert.equal((await run(['token', 'create', 'a', '--role', 'admin', '-e', base])).exitCode, 4)
})

test('a change that reaches the driver twice succeeds, and stays out of the settings history', async (t) => {
  const { cli, create, send } = await start(t)
  const { operate } = ClusterAdmin.prototype
  let history: unknown
  t.mock.method(
    ClusterAdmin.prototype,
    'operate',
    async function (this: ClusterAdmin, ...call: Parameters<typeof operate>) {
      if (call[0].what === 'configure') await operate.apply(this, call)
      history = await operate.call(this, { what: 'settings-history' }, {})
      return await operate.apply(this, call)
    },
  )
  const token = await create('acme')
  assert.equal((await send('/kv/k', token)).status, 404)
  assert.equal((await cli('revoke', 'acme')).exitCode, 0)
  assert.equal((await send('/kv/k', token)).status, 401)
  assert.doesNotMatch(JSON.stringify(history), /acme/)
})

test('revocation ends an upload', async (t) => {
  const { base, cli, create, send } = await start(t)
  const headers = { authorization: `Bearer ${await create('acme')}`, 'content-length': 2, expect: '100-continue' }
  const upload = request(`${base}/kv/late`, { method: 'PUT', headers }).on('error', () => {})
  t.after(() => upload.destroy())
  await once(upload, 'continue')
  upload.write('a')
  const [[response]] = await Promise.all([once(upload, 'response'), cli('revoke', 'acme')])
  await new Promise((resolve) => upload.end('b', () => resolve(undefined)).on('close', resolve))
  assert.deepEqual([response.statusCode, (await send('/kv/late')).status], [401, 404])
})

test('conditions count towards the rate, and a throttled worker can complete its job', async (t) => {
  const { create, send } = await start(t)
  const token = await create('acme', '--rate', '1')
  await send('/queues/push', ROOT, { queue: 'q', value: 'job' })
  const { jobs } = (await (await send('/queues/take', ROOT, { queue: 'q', ttl: 600 })).json()) as {
    jobs: [{ receipt: string }]
  }
  await send('/txn', token, { if: Array.from({ length: 500 }, (_, i) => ({ key: `k${i}`, exists: false })), then: [] })
  assert.match(await (await send('/metrics')).text(), /token_operations_total\{token="acme"\} 500$/m)
  assert.equal((await send('/kv/k', token)).status, 429)
  assert.deepEqual(await (await send('/queues/done', token, { queue: 'q', receipt: jobs[0].receipt })).json(), {
    ok: true,
  })
  const stale = { queue: 'q', receipt: jobs[0].receipt }
  const flood = await Promise.all(Array.from({ length: 50 }, () => send('/queues/done', token, stale)))
  assert.equal(flood.find(({ status }) => status === 429)?.headers.get('retry-after'), '1')
  assert.equal((await send('/queues/renew', token, stale)).status, 200)
})
