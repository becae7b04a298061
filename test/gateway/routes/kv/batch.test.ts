/** POST /batch in JSON and MessagePack. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decode, encode } from '@msgpack/msgpack'
import * as fc from 'fast-check'
import { failure } from '../../../support/gateway/fake-router.ts'
import { checkProblem, type Harness, startHarness } from '../../../support/gateway/harness.ts'

const MSGPACK = 'application/vnd.msgpack'

function post(h: Harness, document: unknown, headers: Record<string, string> = {}) {
  return h.ask('/batch', {
    method: 'POST',
    body: typeof document === 'string' ? document : JSON.stringify(document),
    headers,
  })
}

test('a batch answers one result per operation, in order, and a get sees the puts before it', async (t) => {
  const h = await startHarness(t)
  const answer = await post(h, {
    ops: [
      { op: 'put', key: 'a', value: '1' },
      { op: 'get', key: 'a' },
      { op: 'put', key: '/w==', keyEncoding: 'base64', value: '/w==', encoding: 'base64' },
      { op: 'get', key: '/w==', keyEncoding: 'base64' },
      { op: 'delete', key: 'a' },
      { op: 'delete', key: 'a' },
      { op: 'get', key: 'a' },
      { op: 'put', key: 'z', value: '2', ifAbsent: true },
      { op: 'put', key: 'z', value: '3', ifAbsent: true },
      { op: 'put', key: 'z', value: '4', ifRevision: 5 },
      { op: 'delete', key: 'none', ifRevision: 9 },
    ],
  })
  assert.equal(answer.status, 200, answer.text)
  assert.equal(answer.headers['content-type'], 'application/json')
  const { results } = answer.json()
  assert.deepEqual(results.slice(0, 8), [
    { ok: true, revision: 1 },
    { ok: true, found: true, value: '1', encoding: 'utf8', revision: 1 },
    { ok: true, revision: 2 },
    { ok: true, found: true, value: '/w==', encoding: 'base64', revision: 2 },
    { ok: true, revision: 3, deleted: 1 },
    { ok: true, revision: 4, deleted: 0 },
    { ok: true, found: false },
    { ok: true, revision: 5 },
  ])
  assert.equal(results[8].ok, false)
  const { error } = results[8]
  assert.deepEqual([error.code, error.status, error.revision, error.outcome], ['PRECONDITION_FAILED', 412, 5, 'none'])
  assert.equal(error.requestId, answer.headers['request-id'])
  assert.deepEqual(results[9], { ok: true, revision: 6 })
  assert.equal(results[10].error.revision, null)
})

test('a MessagePack str keeps a leading U+FEFF at any length, and is rejected if it is not UTF-8', async (t) => {
  const h = await startHarness(t)
  const ask = (body: Uint8Array) => h.ask('/batch', { method: 'POST', body, headers: { 'content-type': MSGPACK } })
  for (const length of [0, 197, 198, 1000]) {
    const text = `\ufeff${'x'.repeat(length)}`
    assert.equal((await ask(encode({ ops: [{ op: 'put', key: text, value: text }] }))).status, 200)
    assert.deepEqual((await h.ask(`/kv/${encodeURIComponent(text)}`)).body, Buffer.from(text))
  }
  for (const field of ['key', 'value']) {
    const body = encode({ ops: [{ op: 'put', key: 'k', value: 'v', [field]: 'k?' }] })
    body[body.indexOf(0x3f)] = 0xe4
    checkProblem(await ask(body), 400, 'INVALID_ARGUMENT')
  }
})

test('MessagePack in, MessagePack out, with keys and values as bin or str', async (t) => {
  const h = await startHarness(t)
  const document = {
    ops: [
      { op: 'put', key: new Uint8Array([0xff, 0]), value: new Uint8Array([1, 2]) },
      { op: 'put', key: 'text', value: 'caf\u00e9' },
      { op: 'get', key: new Uint8Array([0xff, 0]) },
      { op: 'get', key: new TextEncoder().encode('text') },
    ],
  }
  const ask = (headers: Record<string, string>) => h.ask('/batch', { method: 'POST', body: encode(document), headers })
  const answer = await ask({ 'content-type': MSGPACK })
  assert.equal(answer.headers['content-type'], MSGPACK)
  assert.deepEqual(decode(new Uint8Array(answer.body)), {
    results: [
      { ok: true, revision: 1 },
      { ok: true, revision: 2 },
      { ok: true, found: true, value: new Uint8Array([1, 2]), revision: 1 },
      { ok: true, found: true, value: new TextEncoder().encode('caf\u00e9'), revision: 2 },
    ],
  })
  const json = await ask({ 'content-type': MSGPACK, accept: 'application/json' })
  assert.equal(json.json().results[2].value, Buffer.from([1, 2]).toString())
  const packed = await post(h, { ops: [] }, { accept: MSGPACK })
  assert.deepEqual(decode(new Uint8Array(packed.body)), { results: [] })
})

test('an empty batch returns no results without calling the router', async (t) => {
  const h = await startHarness(t)
  assert.deepEqual((await post(h, { ops: [], atomic: true })).json(), { results: [] })
  assert.deepEqual(h.router.calls, [])
})

test('an atomic batch applies all or nothing', async (t) => {
  const h = await startHarness(t)
  const ops = [
    { op: 'put', key: 'a', value: '1' },
    { op: 'put', key: 'b', value: '1', ifRevision: 3 },
  ]
  const failed = checkProblem(await post(h, { ops, atomic: true }), 412, 'PRECONDITION_FAILED')
  assert.equal(failed.index, 1)
  assert.equal(h.router.records.size, 0)
  const cross = [
    { op: 'put', key: 'a', value: '' },
    { op: 'put', key: 'z', value: '' },
  ]
  checkProblem(await post(h, { ops: cross, atomic: true }), 422, 'CROSS_SHARD')
  assert.equal((await post(h, { ops: cross })).status, 200)
})

test('a batch sets TTLs and touches existing keys', async (t) => {
  const h = await startHarness(t)
  const ops = [
    { op: 'put', key: 'a', value: 'x', ttl: 30 },
    { op: 'touch', key: 'a', ttl: 60 },
    { op: 'touch', key: 'absent', ttl: 60 },
    { op: 'touch', key: 'a', ttl: 90, ifRevision: 7 },
  ]
  const { results } = (await post(h, { ops })).json() as { results: { ok: boolean; error?: { code: string } }[] }
  assert.deepEqual(results.slice(0, 3), [
    { ok: true, revision: 1 },
    { ok: true, found: true, revision: 1 },
    { ok: true, found: false },
  ])
  assert.equal(results[3]?.error?.code, 'PRECONDITION_FAILED')
  assert.equal(h.router.records.get('a')?.expiresInSeconds, 60)
})

test('a read-only batch returns remaining TTLs on request', async (t) => {
  const h = await startHarness(t)
  await post(h, {
    ops: [
      { op: 'put', key: 'a', value: 'x', ttl: 30 },
      { op: 'put', key: 'z', value: 'y' },
    ],
  })
  const gets = ['a', 'b', 'z'].map((key) => ({ op: 'get', key }))
  const found = (await post(h, { ops: gets, lifetimes: true })).json()
  assert.deepEqual(found.results, [
    { ok: true, found: true, value: 'x', encoding: 'utf8', revision: 1, expiresIn: 30 },
    { ok: true, found: false },
    { ok: true, found: true, value: 'y', encoding: 'utf8', revision: 2 },
  ])
  assert.equal((await post(h, { ops: gets })).json().results[0].expiresIn, undefined)
  const { id } = (await h.ask('/snapshots', { method: 'POST' })).json()
  assert.deepEqual((await post(h, { ops: gets, lifetimes: true, snapshot: id })).json(), found)
  const mixed = [...gets, { op: 'delete', key: 'a' }]
  checkProblem(await post(h, { ops: mixed, lifetimes: true }), 400, 'INVALID_ARGUMENT')
  assert.equal(h.router.records.size, 2)
})

test('a malformed operation rejects the whole batch', async (t) => {
  const h = await startHarness(t)
  const good = { op: 'put', key: 'a', value: 'x' }
  const malformed: unknown[] = [
    null, 1, 'put', [], {}, { op: 'put' }, { op: 'put', key: 'a' }, { op: 'PUT', key: 'a', value: '' }, { op: 'incr', key: 'a' },
    { op: 'get' }, { op: 'get', key: '' }, { op: 'get', key: 1 }, { op: 'get', key: null }, { op: 'get', key: { 0: 1 } },
    { op: 'get', key: '\ud800' }, { op: 'put', key: 'a', value: '\udfff' }, { op: 'put', key: 'a', value: 5 },
    { op: 'put', key: 'a', value: 'x', encoding: 'hex' }, { op: 'put', key: 'a', value: '*', encoding: 'base64' },
    { op: 'get', key: 'a=', keyEncoding: 'base64' }, { op: 'get', key: '', keyEncoding: 'base64' }, { op: 'get', key: 'a', keyEncoding: 1 },
    { op: 'put', key: 'a', value: '', ifRevision: '1' }, { op: 'put', key: 'a', value: '', ifRevision: 1.5 },
    { op: 'put', key: 'a', value: '', ifRevision: -1 }, { op: 'put', key: 'a', value: '', ifRevision: null },
    { op: 'put', key: 'a', value: '', ifRevision: 2 ** 53 }, { op: 'put', key: 'a', value: '', ifAbsent: 1 },
    { op: 'put', key: 'a', value: '', ifAbsent: true, ifRevision: 1 }, { op: 'put', key: 'a', value: '', ttl: 0 },
    { op: 'put', key: 'a', value: '', ttl: 1.5 }, { op: 'put', key: 'a', value: '', ttl: '5' }, { op: 'put', key: 'a', value: '', ttl: 1e9 + 1 },
    { op: 'touch', key: 'a' }, { op: 'touch', key: 'a', ttl: null }, { op: 'touch', key: 'a', ttl: 5, value: '' }, { op: 'touch', key: 'a', ttl: 5, ifAbsent: true },
    { op: 'delete', key: 'a', ttl: 5 }, { op: 'get', key: 'a', ttl: 5 },
    { op: 'get', key: 'a', ifRevision: 1 }, { op: 'delete', key: 'a', value: '' }, { op: 'put', key: 'a', value: '', ifrevision: 1 },
  ] // biome-ignore format: one list
  for (const op of malformed) checkProblem(await post(h, { ops: [good, op] }), 400, 'INVALID_ARGUMENT')
  for (const op of [null, { op: 'get' }, { op: 'get', kye: 'a' }])
    assert.match(JSON.stringify(checkProblem(await post(h, { ops: [good, op] }), 400, 'INVALID_ARGUMENT')), /"ops\[1\]/)
  const documents: unknown[] = [
    '',
    '{',
    'null',
    '[]',
    '{}',
    { ops: {} },
    { ops: null },
    { ops: [good], atomic: 1 },
    { ops: [good], extra: 1 },
    { ops: [good], lifetimes: 'yes' },
    '{"__proto__":{"ops":[]}}',
  ]
  for (const document of documents) checkProblem(await post(h, document), 400, 'INVALID_ARGUMENT')
  assert.deepEqual(h.router.calls, [])
  assert.equal(h.router.records.size, 0)
})

test('exceeding a limit rejects the whole batch with 413', async (t) => {
  const h = await startHarness(t)
  const many = Array.from({ length: 1001 }, () => ({ op: 'get', key: 'a' }))
  checkProblem(await post(h, { ops: many }), 413, 'BATCH_TOO_LARGE')
  assert.equal((await post(h, { ops: many.slice(1) })).status, 200)
  checkProblem(await post(h, { ops: [{ op: 'get', key: 'k'.repeat(4097) }] }), 413, 'KEY_TOO_LARGE')
  checkProblem(
    await post(h, { ops: [{ op: 'put', key: 'a', value: 'x'.repeat((1 << 20) + 1) }] }),
    413,
    'VALUE_TOO_LARGE',
  )
  const mebibyte = Buffer.alloc((1 << 20) - 1, 1)
  const four = [1, 2, 3, 4].map((i) => ({ op: 'put', key: String(i), value: mebibyte }))
  const packed = (ops: unknown[]) =>
    h.ask('/batch', { method: 'POST', body: encode({ ops }), headers: { 'content-type': MSGPACK } })
  assert.equal((await packed(four)).status, 200)
  const text = four.map((op) => ({ ...op, value: '\x01'.repeat((1 << 20) - 1) }))
  assert.equal((await post(h, { ops: text })).status, 200, 'a legal batch of escaped characters fits')
  h.router.records.clear()
  checkProblem(await packed([...four, { op: 'get', key: '5' }]), 413, 'BATCH_TOO_LARGE')
  checkProblem(await h.ask('/batch', { method: 'POST', body: Buffer.alloc(40 << 20, 0x20) }), 413, 'BATCH_TOO_LARGE')
  assert.equal(h.router.records.size, 0)
})

test('a shard failure gives per-operation errors, and a total failure a problem response', async (t) => {
  const h = await startHarness(t)
  h.router.batch = async () => [
    { ok: true, result: { kind: 'put', revision: 1 } },
    { ok: false, error: { code: 'NO_LEADER', message: 'none', outcome: 'unknown', retryable: true, shard: 3 } },
  ]
  const ops = [
    { op: 'put', key: 'a', value: '' },
    { op: 'put', key: 'h', value: '' },
  ]
  const { results } = (await post(h, { ops })).json()
  assert.equal(results[1].error.code, 'NO_LEADER')
  assert.equal(results[1].error.status, 503)
  h.router.batch = async () => {
    throw failure({ code: 'OVERLOADED', message: 'too much', retryable: true })
  }
  checkProblem(await post(h, { ops }), 429, 'OVERLOADED')
})

test('arbitrary body bytes never crash the server', async (t) => {
  const h = await startHarness(t)
  const bombs: readonly (readonly [Uint8Array, string])[] = [
    [Buffer.alloc(1 << 20, '['), 'text/plain'],
    [Buffer.from(`{"ops":${'[[],'.repeat(200_000)}`), 'application/json'],
    [Buffer.alloc(1 << 20, 0x91), MSGPACK],
    [Buffer.from('dd7fffffff', 'hex'), MSGPACK],
    [Buffer.from('dfffffffff', 'hex'), MSGPACK],
    [Buffer.from('81a36f7073dc2710'.padEnd(4000, 'dc2710'), 'hex'), MSGPACK],
    [Buffer.from('c1', 'hex'), MSGPACK],
    [Buffer.from('8080', 'hex'), MSGPACK],
    [encode({ ops: [] }).subarray(0, 4), MSGPACK],
    [encode({ __proto_: 1 }), MSGPACK],
    [Buffer.concat([Buffer.from([0x81, 0xa9]), Buffer.from('__proto__'), Buffer.from([0x80])]), MSGPACK],
    [Buffer.from([0x81, 0xa3, 0xff, 0xfe, 0xfd, 0x90]), MSGPACK],
  ]
  for (const [body, type] of bombs) {
    checkProblem(
      await h.ask('/batch', { method: 'POST', body, headers: { 'content-type': type } }),
      400,
      'INVALID_ARGUMENT',
    )
  }
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 60 }), fc.constantFrom('application/json', MSGPACK), async (body, type) => {
      const answer = await h.ask('/batch', { method: 'POST', body, headers: { 'content-type': type } })
      checkProblem(answer, 400, 'INVALID_ARGUMENT')
    }),
    { numRuns: 150 },
  )
  assert.equal((await h.ask('/livez')).status, 200)
})

test('a batch rejects conditional headers', async (t) => {
  const h = await startHarness(t)
  for (const [name, value] of [
    ['if-match', '*'],
    ['if-none-match', '*'],
  ] as const) {
    const document = { ops: [{ op: 'put', key: 'a', value: '1' }] }
    checkProblem(await post(h, document, { [name]: value }), 400, 'INVALID_ARGUMENT')
  }
  assert.equal(h.router.records.size, 0)
})
