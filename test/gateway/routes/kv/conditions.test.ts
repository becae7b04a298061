/** Conditional single-key requests. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkProblem, startHarness } from '../../../support/gateway/harness.ts'

test('conditions hold or the write is 412 with the current revision', async (t) => {
  const h = await startHarness(t)
  const put = (headers: Record<string, string | string[]>) => h.ask('/kv/a', { method: 'PUT', body: 'x', headers })
  const absent = checkProblem(await put({ 'if-match': '*' }), 412, 'PRECONDITION_FAILED')
  assert.equal(absent.revision, null)
  assert.equal((await put({ 'if-none-match': '*' })).status, 204)
  const exists = await put({ 'if-none-match': '*' })
  assert.equal(checkProblem(exists, 412, 'PRECONDITION_FAILED').revision, 1)
  assert.equal(exists.headers.etag, '"1"')
  assert.equal((await put({ 'if-match': '"1"' })).headers.etag, '"2"')
  checkProblem(await put({ 'if-match': '"1"' }), 412, 'PRECONDITION_FAILED')
  assert.equal((await put({ 'if-match': '*' })).status, 204)
  checkProblem(await h.ask('/kv/a', { method: 'DELETE', headers: { 'if-match': '"1"' } }), 412, 'PRECONDITION_FAILED')
  checkProblem(
    await h.ask('/kv/a', { method: 'POST', body: '{"value":"v"}', headers: { 'if-none-match': '*' } }),
    412,
    'PRECONDITION_FAILED',
  )
  assert.equal(
    (await h.ask('/kv/a', { method: 'DELETE', headers: { 'if-match': '"3"' } })).headers['flotilla-deleted'],
    '1',
  )
})

test('a write accepts an ETag with an encoding suffix, and rejects a weak one with a hint', async (t) => {
  const h = await startHarness(t)
  const put = (tag: string) => h.ask('/kv/a', { method: 'PUT', body: 'x', headers: { 'if-match': tag } })
  await h.ask('/kv/a', { method: 'PUT', body: 'x' })
  assert.equal((await put('"1-gzip"')).status, 204)
  checkProblem(await put('"1-gzip"'), 412, 'PRECONDITION_FAILED')
  assert.equal((await put('"2--gzip"')).status, 204)
  const { hint, detail } = checkProblem(await put('W/"3"'), 400, 'INVALID_ARGUMENT')
  assert.match(`${detail} ${hint}`, /weak ETag .* proxy .* Flotilla-Revision/)
  checkProblem(await put('W/"x"'), 400, 'INVALID_ARGUMENT')
})

test('responses with an ETag disable proxy transformations', async (t) => {
  const h = await startHarness(t)
  const written = await h.ask('/kv/a', { method: 'POST', body: '{"value":"x"}' })
  for (const answer of [
    written,
    await h.ask('/kv/a'),
    await h.ask('/kv/a', { headers: { accept: 'application/json' } }),
  ]) {
    const { etag, 'cache-control': caching, 'content-encoding': encoding } = answer.headers
    assert.deepEqual([etag, caching, encoding], ['"1"', 'no-store, no-transform', 'identity'])
  }
  // Lists may be compressed.
  const { 'cache-control': caching, 'content-encoding': encoding } = (await h.ask('/kv')).headers
  assert.deepEqual([caching, encoding], ['no-store', undefined])
})

test('no key has revision 0: If-Match: "0" never holds, and 0 in a batch means that the key does not exist', async (t) => {
  const h = await startHarness(t)
  const put = { op: 'put', key: 'a', value: 'x', ifRevision: 0 }
  const batch = async () => (await h.ask('/batch', { method: 'POST', body: JSON.stringify({ ops: [put] }) })).json()
  const headers = { 'if-match': '"0"' }
  checkProblem(await h.ask('/kv/a', { method: 'PUT', body: 'x', headers }), 412, 'PRECONDITION_FAILED')
  assert.equal((await batch()).results[0].revision, 1)
  assert.equal((await batch()).results[0].error.code, 'PRECONDITION_FAILED')
  checkProblem(await h.ask('/kv/a', { method: 'PUT', body: 'x', headers }), 412, 'PRECONDITION_FAILED')
})

test('rejects a write whose only condition is a date', async (t) => {
  const h = await startHarness(t)
  const headers = { 'if-unmodified-since': 'Wed, 21 Oct 2026 07:28:00 GMT' }
  const body = '{"value":"x"}'
  for (const method of ['PUT', 'POST', 'DELETE']) {
    await h.problem('/kv/a', { method, body, headers }, 400, 'INVALID_ARGUMENT')
    const answer = await h.ask('/kv/a', { method, body, headers: { ...headers, 'if-match': '"7"' } })
    checkProblem(answer, 412, 'PRECONDITION_FAILED')
  }
  await h.problem('/kv?prefix=a', { method: 'DELETE', headers }, 400, 'INVALID_ARGUMENT')
  await h.problem('/batch', { method: 'POST', body: '{"ops":[]}', headers }, 400, 'INVALID_ARGUMENT')
})

test('a malformed condition returns 400', async (t) => {
  const h = await startHarness(t)
  const malformed = [
    '',
    '1',
    '"',
    '""',
    '"x"',
    'W/"1"',
    '"1", "2"',
    '"1" ',
    "'1'",
    '"-1"',
    '"01"',
    '"1.0"',
    '"1e3"',
    '"9007199254740992"',
    '"99999999999999999999"',
    '**',
  ]
  for (const method of ['PUT', 'POST', 'DELETE']) {
    for (const value of malformed) {
      if (value === '"1" ') continue // HTTP removes blanks around values.
      const answer = await h.ask('/kv/a', { method, body: '{"value":"x"}', headers: { 'if-match': value } })
      checkProblem(answer, 400, 'INVALID_ARGUMENT')
    }
    for (const value of ['"1"', '', 'x']) {
      await h.problem(
        '/kv/a',
        { method, body: '{"value":"x"}', headers: { 'if-none-match': value } },
        400,
        'INVALID_ARGUMENT',
      )
    }
    await h.problem(
      '/kv/a',
      { method, body: '{"value":"x"}', headers: { 'if-match': '*', 'if-none-match': '*' } },
      400,
      'INVALID_ARGUMENT',
    )
    await h.problem(
      '/kv/a',
      { method, body: '{"value":"x"}', headers: { 'If-Match': ['"1"', '"1"'] } },
      400,
      'INVALID_ARGUMENT',
    )
  }
  assert.deepEqual(h.router.calls, [])
})

test('a null or unset condition returns 400', async (t) => {
  const h = await startHarness(t)
  const put = { op: 'put', key: 'a', value: 'x' }
  const refused = (path: string, document: object) => {
    const request = { method: 'POST', body: JSON.stringify(document), headers: { 'content-type': 'application/json' } }
    return h.problem(path, request, 400, 'INVALID_ARGUMENT')
  }
  await refused('/txn', { if: null, then: [put] })
  for (const name of ['revision', 'exists', 'value', 'holds'])
    await refused('/txn', { if: [{ key: 'a', [name]: null }], then: [put] })
  await refused('/batch', { ops: [{ ...put, ifAbsent: null }] })
  assert.match(String((await refused('/batch', { ops: [{ ...put, ifRevision: null }] })).hint), /ifAbsent/)
  for (const name of ['if-match', 'if-none-match'])
    for (const tag of ['', 'undefined', '"undefined"', 'null'])
      for (const method of ['PUT', 'DELETE'])
        await h.problem('/kv/a', { method, headers: { [name]: tag } }, 400, 'INVALID_ARGUMENT')
  assert.deepEqual(h.router.calls, [])
})

test('conditional reads return 304 or 412', async (t) => {
  const h = await startHarness(t)
  const { etag = '' } = (await h.ask('/kv/a', { method: 'PUT', body: 'v' })).headers
  const compressed = ['"1-gzip"', '"1-br"', '"1--gzip"', '"1-zstd"', '"77", "1-gzip"']
  const holding = [etag, `"77", ${etag}`, '*', ` ${etag} `, ...compressed]
  const weak = [`W/${etag}`, `"77", W/${etag}`, 'W/"1-gzip"']
  for (const method of ['GET', 'HEAD']) {
    for (const tags of holding) {
      const answer = await h.ask('/kv/a', { method, headers: { 'if-none-match': tags } })
      assert.equal(answer.status, 304, tags)
      assert.equal(answer.body.length, 0)
      assert.equal(answer.headers.etag, etag)
      assert.equal(answer.headers['content-type'], undefined)
      assert.ok(answer.headers['flotilla-shard'])
      assert.equal((await h.ask('/kv/a', { method, headers: { 'if-match': tags } })).status, 200)
    }
    for (const tags of weak) {
      // Weak comparison applies only to If-None-Match (RFC 9110 section 13.1).
      assert.equal((await h.ask('/kv/a', { method, headers: { 'if-none-match': tags } })).status, 304, tags)
      assert.equal((await h.ask('/kv/a', { method, headers: { 'if-match': tags } })).status, 412, tags)
    }
    for (const tags of ['"77"', '"1', '1', 'x', '', '"1-"', '"1-x"', '"-gzip"', '"77-gzip"']) {
      const answer = await h.ask('/kv/a', { method, headers: { 'if-none-match': tags } })
      assert.deepEqual([answer.status, answer.text], [200, method === 'GET' ? 'v' : ''], tags)
      const refused = await h.ask('/kv/a', { method, headers: { 'if-match': tags } })
      assert.deepEqual([refused.status, refused.headers.etag], [412, etag], tags)
    }
    assert.equal((await h.ask('/kv/none', { method, headers: { 'if-none-match': '*' } })).status, 404)
  }
  await h.ask('/kv/a', { method: 'PUT', body: 'w' })
  assert.equal((await h.ask('/kv/a', { headers: { 'if-none-match': etag } })).text, 'w')
})
