/** How a gateway separates tenants: shares, the renewal flag and diagnostics. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { encode } from '@msgpack/msgpack'
import { MemoryPool } from '../../../src/base/index.ts'
import { rejection } from '../../../src/gateway/failures.ts'
import { FLAG_RENEWAL, ResultReader } from '../../../src/protocol/calls/index.ts'
import type { CallOptions } from '../../../src/router/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { realClock } from '../../support/clocks/real-clock.ts'
import { startStore } from '../../support/cluster/running-store.ts'
import { stall, startHarness } from '../../support/gateway/harness.ts'

const WAIT_MS = 60_000
const digestOf = (name: string) => createHash('sha256').update(name).digest()
const tokenOf = (name: string) => ({ name, digest: digestOf(name), role: 'write', prefixes: [] }) as const
const tokens = ['a', 'b'].map(tokenOf)
const as = (name: string) => ({ headers: { authorization: `Bearer ${name}` } })
const post = (body: object) => ({ ...as('a'), method: 'POST', body: JSON.stringify(body) })

test('a token leaves watches to others, and regains those that end', async (t) => {
  const h = await startHarness(t, { tokens, limits: { watchesMax: 5, drainIdleMs: 1 } })
  // As on a busy gateway, the streams get no turn to notice that their watches have ended.
  const listening: (() => void)[] = []
  h.router.onWatch = (watch) => {
    const { listen } = watch
    watch.listen = (listener) => void listening.push(() => listen.call(watch, listener))
    watch.say({ type: 'progress', token: 't' })
  }
  const responses: Response[] = []
  const open = async (name: string) => responses.push(await fetch(`http://127.0.0.1:${h.gateway.port}/watch`, as(name)))
  for (const name of 'aaaaabb') await open(name)
  await responses[0]?.body?.cancel()
  await poll('the watch is closed', WAIT_MS, () => h.router.watches[0]?.isClosed === true)
  await open('a')
  for (const listen of listening) listen()
  assert.deepEqual(
    responses.map(({ status }) => status),
    [200, 200, 200, 200, 429, 200, 429, 200],
  )
})

test('a token that has filled the memory pool does not block the uploads of another', async (t) => {
  const memory = new MemoryPool(2_000_000, realClock)
  const h = await startHarness(t, { tokens, memory })
  const put = (name: string, bytes: number) => h.ask('/kv/k', { ...as(name), method: 'PUT', body: Buffer.alloc(bytes) })
  const release = stall(h, 'put')
  const puts = Array.from({ length: 6 }, () => put('a', 500_000))
  await poll('the pool is full', WAIT_MS, () => memory.hasWaiters)
  assert.equal((await h.ask('/batch', { ...as('b'), method: 'POST', body: '{"ops":[]}'.padEnd(20_000) })).status, 200)
  assert(memory.hasWaiters)
  release()
  await Promise.all(puts)
})

test('the bodies of combined calls count towards the share of their token', async (t) => {
  const memory = new MemoryPool(8_000_000, realClock)
  const charge = t.mock.method(memory, 'charge')
  const h = await startHarness(t, { tokens, memory })
  const body = encode({ calls: [['PUT', '/kv/k', WAIT_MS, null, Buffer.alloc(250_000), 0]] })
  assert.equal((await h.ask('/calls', { ...as('a'), method: 'POST', body })).status, 200)
  const charged = charge.mock.calls.flatMap(({ arguments: [{ tokenName }, bytes] }) => (bytes > 0 ? [tokenName] : []))
  assert.deepEqual(new Set(charged), new Set(['a']))
})

test('a watch whose token is confirmed during shutdown does not open', async (t) => {
  let confirm: ((isRead: boolean) => void) | undefined
  const refreshSettings = () =>
    new Promise<boolean>((resolve) => {
      confirm = resolve
    })
  const h = await startHarness(t, { tokens, refreshSettings })
  h.router.onWatch = (watch) => watch.say({ type: 'progress', token: 't' })
  const secret = 'flotilla.x.secret'
  const response = h.ask('/watch', as(secret))
  await poll('the watch waits for the token list', WAIT_MS, () => confirm !== undefined)
  const earlier = await fetch(`http://127.0.0.1:${h.gateway.port}/watch`, as('a'))
  const closed = h.gateway.close()
  // It ends when draining begins.
  await earlier.text()
  const hash = digestOf(secret).toString('hex')
  const stored = { hash, role: 'read', prefixes: [], rate: null, createdAtMs: 1, createdBy: 'a', expiresAtMs: null }
  h.gateway.setClusterSettings(new Map([['tokens.x', stored]]), true)
  confirm?.(true)
  assert.equal((await response).status, 503)
  await closed
})

test('each route that holds resources of a store names its token', async (t) => {
  const h = await startHarness(t, { tokens })
  let names: unknown[] = []
  const record = async (...call: unknown[]) => {
    names.push((call.at(-1) as CallOptions).tokenName)
    throw rejection('INVALID_ARGUMENT', 'recorded')
  }
  Object.assign(h.router, { snapshot: record, position: record, execute: record, coordinate: record })
  for (const [path, body] of [
    ['/snapshots', {}],
    ['/changes/position', {}],
    ['/machines/m/k', {}],
    ['/queues/push', { queue: 'q', value: 'v' }],
    ['/locks/acquire', { key: 'k', ttl: 5 }],
    ['/locks/acquire', { key: 'k', ttl: 5, request: 'request-number-1' }],
  ] as const) {
    names = []
    await h.ask(path, post(body))
    assert.equal(names[0], 'a', path)
  }
})

test('each write names its token', async (t) => {
  const h = await startHarness(t, { tokens })
  const names: unknown[] = []
  const record = async (...call: unknown[]) => {
    names.push((call.at(-1) as CallOptions).tokenName)
    throw rejection('INVALID_ARGUMENT', 'recorded')
  }
  Object.assign(h.router, { put: record, delete: record, deleteRange: record, batch: record, txn: record })
  const ops = [{ op: 'delete', key: 'k' }]
  await h.ask('/kv/k', { ...post({}), method: 'PUT' })
  for (const path of ['/kv/k', '/kv?prefix=k']) await h.ask(path, { ...as('a'), method: 'DELETE' })
  await h.ask('/batch', post({ ops }))
  await h.ask('/txn', post({ if: [], then: ops }))
  assert.deepEqual(names, [...'aaaaa'])
})

test('the renewal flag exempts only a batch of one conditional touch from the rate', async (t) => {
  const h = await startHarness(t, { tokens: [{ ...tokenOf('a'), rate: 1 }] })
  await h.ask('/batch', post({ ops: Array(1000).fill({ op: 'get', key: 'k' }) }))
  const flagged = async (method: string, path: string, ops: unknown) => {
    const calls = [[method, path, WAIT_MS, null, Buffer.from(JSON.stringify({ ops })), FLAG_RENEWAL]]
    const { body } = await h.ask('/calls', { ...as('a'), method: 'POST', body: encode({ calls }) })
    return new ResultReader().feed(body)?.[0]?.status
  }
  const touch = { op: 'touch', key: 'k', ttl: 5, ifRevision: 1 }
  assert.equal(await flagged('PUT', '/kv/k', [touch]), 429)
  for (const ops of [[{ ...touch, op: 'put', value: 'v' }], [{ ...touch, ifRevision: undefined }], [touch, touch], 7])
    assert.equal(await flagged('POST', '/batch', ops), 429, JSON.stringify(ops))
  assert.equal(await flagged('POST', '/batch', [{ ...touch, key: '\u0001'.repeat(4096) }]), 200)
})

test("a token with prefixes sees neither the backup's location nor other ranges", async (t) => {
  const configured = [
    { name: 'a', role: 'write' },
    { name: 'b', role: 'read', prefixes: ['b/'] },
  ].map((token) => ({ ...token, hash: `sha256:${digestOf(token.name).toString('hex')}` }))
  const { base } = await startStore(t, { 'gateway.tokens': JSON.stringify(configured) })
  const read = async (path: string, name: string) => (await fetch(base + path, as(name))).text()
  await poll('the store has registered', WAIT_MS, async () => (await read('/identity', 'a')).includes('incarnations'))
  const cluster = JSON.parse(await read('/identity', 'a')).incarnations
  const hasDisks = async (name: string) => 'diskCapacities' in JSON.parse(await read('/identity?disks=true', name))
  assert.deepEqual([await hasDisks('a'), await hasDisks('b')], [true, false])
  const status = { location: 's3://hidden/",token="b', intervalSeconds: 1, lagSeconds: 999, cluster }
  await fetch(`${base}/kv/flotilla/backups/0`, { ...post(status), method: 'PUT' })
  for (const path of ['/health', '/metrics'])
    await poll(`${path} shows the backup`, WAIT_MS, async () => (await read(path, 'a')).includes('s3://hidden'))
  for (const path of ['/health', '/metrics', '/stats', '/readyz'])
    assert.doesNotMatch(await read(path, 'b'), /s3:..hidden|flotilla.backups|group=|token="a"/, path)
  assert.match(await read('/health', 'b'), /backup-stale/)
  const page = await read('/metrics', 'b')
  for (const kept of [/token="b"/, /^flotilla_reads_total /m, /route="/, /^nodejs_version_info/m])
    assert.match(page, kept)
})
