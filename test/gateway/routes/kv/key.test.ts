/** The contract of the single-key routes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { failure } from '../../../support/gateway/fake-router.ts'
import { checkProblem, startHarness } from '../../../support/gateway/harness.ts'

test('PUT stores the body as it is and answers 204 with the revision as ETag', async (t) => {
  const h = await startHarness(t)
  const value = Buffer.from([0, 255, 10, 13, 0x80])
  const put = await h.ask('/kv/a', { method: 'PUT', body: value, headers: { 'content-type': 'text/html' } })
  assert.equal(put.status, 204)
  assert.equal(put.headers.etag, '"1"')
  assert.equal(put.headers['flotilla-revision'], '1')
  const get = await h.ask('/kv/a')
  assert.equal(get.status, 200)
  assert.deepEqual(get.body, value)
  assert.equal(get.headers['content-type'], 'application/octet-stream')
  assert.equal(get.headers.etag, '"1"')
  assert.equal(get.headers['content-length'], '5')
})

test('responses identify where they were served', async (t) => {
  const h = await startHarness(t)
  for (const answer of [
    await h.ask('/kv/a', { method: 'PUT', body: 'x' }),
    await h.ask('/kv/a'),
    await h.ask('/kv/a', { method: 'HEAD' }),
    await h.ask('/kv/absent'),
    await h.ask('/kv/a', { method: 'PUT', body: 'y', headers: { 'if-none-match': '*' } }),
    await h.ask('/kv/a', { method: 'DELETE' }),
  ]) {
    assert.equal(answer.headers['flotilla-shard'], '2')
    assert.equal(answer.headers['flotilla-epoch'], '3.2')
    assert.equal(answer.headers['flotilla-leader'], 's2')
    assert.equal(answer.headers['server-timing'], 'route;dur=0.125, raft;dur=1.5, apply;dur=0.25')
    assert.match(String(answer.headers['request-id']), /^[A-Za-z0-9._-]{1,128}$/)
  }
})

test('an absent key is 404 KEY_NOT_FOUND, for GET and HEAD', async (t) => {
  const h = await startHarness(t)
  const problem = await h.problem('/kv/a', {}, 404, 'KEY_NOT_FOUND')
  assert.equal(problem.shard, 2)
  assert.equal(problem.leader, 's2')
  const head = await h.ask('/kv/a', { method: 'HEAD' })
  assert.equal(head.status, 404)
  assert.equal(head.body.length, 0)
})

test('GET with Accept: application/json gives the value in JSON', async (t) => {
  const h = await startHarness(t)
  await h.ask('/kv/k%C3%A9', { method: 'PUT', body: 'h\u00e9' })
  await h.ask('/kv/%FF%00', { method: 'PUT', body: Buffer.from([0xff, 0x00]) })
  const text = await h.ask('/kv/k%C3%A9', { headers: { accept: 'application/json' } })
  assert.deepEqual(text.json(), { key: 'k\u00e9', value: 'h\u00e9', encoding: 'utf8', revision: 1 })
  assert.equal(text.headers['content-type'], 'application/json')
  const binary = await h.ask('/kv/%FF%00', { headers: { accept: 'application/json' } })
  assert.deepEqual(binary.json(), {
    key: '/wA=',
    keyEncoding: 'base64',
    value: '/wA=',
    encoding: 'base64',
    revision: 2,
  })
  const raw = await h.ask('/kv/%FF%00', { headers: { accept: 'text/html, */*' } })
  assert.equal(raw.headers['content-type'], 'application/octet-stream')
})

test('HEAD answers the headers of GET and no body', async (t) => {
  const h = await startHarness(t)
  await h.ask('/kv/a', { method: 'PUT', body: 'value' })
  const head = await h.ask('/kv/a', { method: 'HEAD' })
  assert.equal(head.status, 200)
  assert.equal(head.headers['content-length'], '5')
  assert.equal(head.headers.etag, '"1"')
  assert.equal(head.body.length, 0)
})

test('POST stores the text of {"value"} and answers key and revision', async (t) => {
  const h = await startHarness(t)
  const post = await h.ask('/kv/a/b', {
    method: 'POST',
    body: '{"value":"t\\u00e9xt"}',
    headers: { 'content-type': 'text/plain' },
  })
  assert.equal(post.status, 200)
  assert.deepEqual(post.json(), { key: 'a/b', revision: 1 })
  assert.equal(post.headers.etag, '"1"')
  assert.equal((await h.ask('/kv/a/b')).text, 't\u00e9xt')
  assert.equal((await h.ask('/kv/a', { method: 'POST', body: '{"value":""}' })).status, 200)
})

test('DELETE is 204 whether or not the key existed, and says which', async (t) => {
  const h = await startHarness(t)
  await h.ask('/kv/a', { method: 'PUT', body: 'x' })
  const first = await h.ask('/kv/a', { method: 'DELETE' })
  assert.equal(first.status, 204)
  assert.equal(first.headers['flotilla-deleted'], '1')
  const second = await h.ask('/kv/a', { method: 'DELETE' })
  assert.equal(second.status, 204)
  assert.equal(second.headers['flotilla-deleted'], '0')
})

test('the path is not normalised', async (t) => {
  const h = await startHarness(t)
  const keys: readonly (readonly [string, string])[] = [
    ['/kv/../admin/status', '../admin/status'],
    ['/kv/%2e%2e/%2E%2E/livez', '../../livez'],
    ['/kv/a//b', 'a//b'],
    ['/kv/.', '.'],
    ['/kv//', '/'],
    ['/kv/a+b', 'a+b'],
    ['/kv/%FF%00', '\xff\0'],
    ['/kv/a%2Fb%3Fc%23', 'a/b?c#'],
    ['/kv/a?', 'a'],
    ['/kv/%2525', '%25'],
    ['/kv/kv64/YQ', 'kv64/YQ'],
    ['/kv64/Li4vLi4', '../..'],
    ['/kv64/_wA', '\xff\0'],
    ['/kv64/_wA=', '\xff\0'],
  ]
  for (const [path, key] of keys) {
    const put = await h.ask(path, { method: 'PUT', body: path })
    assert.equal(put.status, 204, path)
    assert.ok(h.router.records.has(key), path)
    assert.equal((await h.ask(path)).text, h.router.records.get(key)?.value.toString() && path)
  }
})

test('every key survives the round trip through /kv and /kv64', async (t) => {
  const h = await startHarness(t)
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 1, maxLength: 40 }), async (bytes) => {
      const escaped = [...bytes].map((byte) => `%${byte.toString(16).padStart(2, '0')}`).join('')
      const put = await h.ask(`/kv/${escaped}`, { method: 'PUT', body: bytes })
      assert.equal(put.status, 204)
      const get = await h.ask(`/kv64/${Buffer.from(bytes).toString('base64url')}`)
      assert.deepEqual(new Uint8Array(get.body), bytes)
    }),
    { numRuns: 100 },
  )
})

test('malformed encodings and the empty key are 400', async (t) => {
  const h = await startHarness(t)
  for (const path of [
    '/kv/',
    '/kv64/',
    '/kv/%',
    '/kv/a%2',
    '/kv/%zz',
    '/kv/%2',
    '/kv64/a',
    '/kv64/a+b=',
    '/kv64/YR',
    '/kv64/Y Q'.replace(' ', '%20'),
    '/kv64/YQ=',
    '/kv64/a/b/',
  ]) {
    for (const method of ['GET', 'PUT', 'POST', 'DELETE'])
      await h.problem(path, { method, body: '{"value":"x"}' }, 400, 'INVALID_ARGUMENT')
  }
  assert.deepEqual(h.router.calls, [])
})

test('keys have at most 4096 bytes and values at most 1 MiB', async (t) => {
  const h = await startHarness(t)
  assert.equal((await h.ask(`/kv/${'%00'.repeat(4096)}`, { method: 'PUT', body: Buffer.alloc(1 << 20) })).status, 204)
  assert.equal((await h.ask(`/kv/${'%00'.repeat(4096)}`)).body.length, 1 << 20)
  await h.problem(`/kv/${'a'.repeat(4097)}`, {}, 413, 'KEY_TOO_LARGE')
  await h.problem('/kv/a', { method: 'PUT', body: Buffer.alloc((1 << 20) + 1) }, 413, 'VALUE_TOO_LARGE')
  await h.problem(
    '/kv/a',
    { method: 'POST', body: JSON.stringify({ value: 'x'.repeat((1 << 20) + 1) }) },
    413,
    'VALUE_TOO_LARGE',
  )
  assert.equal(
    (await h.ask('/kv/a', { method: 'POST', body: JSON.stringify({ value: '\x01'.repeat(1 << 20) }) })).status,
    200,
  )
  assert.equal((await h.ask('/kv/empty', { method: 'PUT' })).status, 204)
  assert.equal((await h.ask('/kv/empty')).body.length, 0)
})

test('rejects partial writes', async (t) => {
  const h = await startHarness(t)
  const headers = { 'content-range': 'bytes 0-0/5' }
  await h.problem('/kv/a', { method: 'PUT', body: 'v', headers }, 400, 'INVALID_ARGUMENT')
  assert.equal(h.router.records.size, 0)
})

test('stale reads carry their staleness; other consistencies are 400', async (t) => {
  const h = await startHarness(t)
  await h.ask('/kv/a', { method: 'PUT', body: 'x' })
  h.router.stalenessMs = 12.4
  const stale = await h.ask('/kv/a?consistency=stale')
  assert.equal(stale.headers['flotilla-staleness-ms'], '13')
  assert.equal((await h.ask('/kv/a?consistency=stale', { method: 'HEAD' })).headers['flotilla-staleness-ms'], '13')
  assert.equal((await h.ask('/kv/a?consistency=linearizable')).headers['flotilla-staleness-ms'], undefined)
  for (const query of [
    'consistency=',
    'consistency=weak',
    'consistency=Stale',
    'consistency=stale&consistency=stale',
    'consistency=%',
  ]) {
    await h.problem(`/kv/a?${query}`, {}, 400, 'INVALID_ARGUMENT')
  }
})

test('PUT and POST set a TTL, and responses report the remainder', async (t) => {
  const h = await startHarness(t)
  const put = await h.ask('/kv/a?ttl=30', { method: 'PUT', body: 'x' })
  assert.deepEqual([put.status, put.headers['flotilla-expires-in']], [204, '30'])
  const get = await h.ask('/kv/a')
  assert.deepEqual([get.status, get.headers['flotilla-expires-in']], [200, '30'])
  assert.equal((await h.ask('/kv/a', { method: 'HEAD' })).headers['flotilla-expires-in'], '30')
  const json = await h.ask('/kv/a', { headers: { accept: 'application/json' } })
  assert.deepEqual(json.json(), { key: 'a', value: 'x', encoding: 'utf8', revision: 1, expiresIn: 30 })
  const post = await h.ask('/kv/b?ttl=1000000000', { method: 'POST', body: '{"value":"x"}' })
  assert.equal(post.headers['flotilla-expires-in'], '1000000000')
  assert.deepEqual(post.json(), { key: 'b', revision: 2, expiresIn: 1_000_000_000 })
  // A write without a TTL clears it.
  assert.equal((await h.ask('/kv/a', { method: 'PUT', body: 'y' })).headers['flotilla-expires-in'], undefined)
  assert.equal((await h.ask('/kv/a')).headers['flotilla-expires-in'], undefined)
})

test('rejects an invalid TTL without writing', async (t) => {
  const h = await startHarness(t)
  for (const ttl of ['', '0', '-1', '1.5', '1e3', '30s', '1000000001', '99999999999', '%00'])
    for (const method of ['PUT', 'POST'])
      await h.problem(`/kv/a?ttl=${ttl}`, { method, body: '{"value":"x"}' }, 400, 'INVALID_ARGUMENT')
  assert.deepEqual(h.router.calls, [])
})

test('rejects unsupported features', async (t) => {
  const h = await startHarness(t)
  await h.problem('/leases', { method: 'POST', body: '{}' }, 404, 'ROUTE_NOT_FOUND')
  assert.deepEqual(h.router.calls, [])
})

test('POST refuses what is not {"value": text}', async (t) => {
  const h = await startHarness(t)
  const bodies: (string | Uint8Array)[] = [
    '',
    '{',
    'null',
    '[]',
    '"x"',
    '1',
    '{}',
    '{"value":1}',
    '{"value":null}',
    '{"value":"x","ttl":1}',
    '{"value":"\\ud800"}',
    '{"__proto__":{"value":"x"}}',
    '{"value":"x"}{',
    '{"value":"!","encoding":"base64"}',
    '{"value":"x","encoding":"latin1"}',
    Buffer.from([0x7b, 0xff, 0x7d]),
    `${'['.repeat(5000)}`,
    `${'{"a":'.repeat(2000)}1${'}'.repeat(2000)}`,
  ]
  for (const body of bodies) await h.problem('/kv/a', { method: 'POST', body }, 400, 'INVALID_ARGUMENT')
  assert.deepEqual(h.router.calls, [])
})

test('router errors become problem documents with their details', async (t) => {
  const h = await startHarness(t)
  h.router.before = () => {
    throw failure({
      code: 'NO_LEADER',
      message: 'no leader',
      retryable: true,
      shard: 2,
      hint: 'wait',
      outcome: 'unknown',
      leader: 's3',
    })
  }
  const answer = await h.ask('/kv/a', { method: 'PUT', body: 'x' })
  const problem = checkProblem(answer, 503, 'NO_LEADER')
  assert.deepEqual(
    [problem.shard, problem.leader, problem.hint, problem.outcome, problem.retryable],
    [2, 's3', 'wait', 'unknown', true],
  )
  assert.equal(answer.headers['flotilla-shard'], '2')
})

test('an unexpected exception is 500 INTERNAL without a stack; the log has it', async (t) => {
  const h = await startHarness(t)
  h.router.before = () => {
    throw new TypeError('secret detail')
  }
  const write = await h.ask('/kv/a', { method: 'PUT', body: 'x' })
  assert.equal(checkProblem(write, 500, 'INTERNAL').outcome, 'unknown')
  assert.equal((await h.problem('/kv/a', {}, 500, 'INTERNAL')).outcome, 'none')
  assert.doesNotMatch(write.text, /secret/)
  assert.match(h.logged.join('\n'), new RegExp(`secret detail.*|${write.headers['request-id']}`))
})
