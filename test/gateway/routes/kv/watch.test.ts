/** `GET /watch` and the HTTP client's watch: events, resumption and backpressure. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import http from 'node:http'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { fetchWire } from '../../../../src/client/http/transport/index.ts'
import { HttpClient, RouterClient, type WatchEvent, type WatchOptions } from '../../../../src/client/index.ts'
import { FlotillaError } from '../../../../src/protocol/index.ts'
import type { WatchEvent as RoutedEvent } from '../../../../src/router/index.ts'
import { poll } from '../../../../tools/dev/cluster/poll.ts'
import { run } from '../../../support/cli/run.ts'
import { type Harness, startHarness } from '../../../support/gateway/harness.ts'
import type { ScriptedWatch } from '../../../support/gateway/scripted-watch.ts'

const WAIT_MS = 10_000
const PROGRESS: RoutedEvent = { type: 'progress', token: 't0' }
const EVENTS: readonly RoutedEvent[] = [
  PROGRESS,
  { type: 'put', key: 'a/1', value: Buffer.from('one\ntwo'), revision: 7, token: 't1' },
  { type: 'put', key: '\u00ff\0', value: Buffer.of(0, 255), revision: 8, previous: Buffer.from('x'), token: 't2' },
  { type: 'delete', key: 'a/1', revision: 9, expired: true, token: 't3' },
]

function failure(code: 'WATCH_COMPACTED' | 'NO_LEADER', retryable: boolean): FlotillaError {
  return new FlotillaError({ code, message: 'as the test says', outcome: 'none', retryable })
}

/** Reads until the server ends the answer, or `enough`. */
function read(h: Harness, path: string, enough: RegExp, headers: http.OutgoingHttpHeaders = {}): Promise<string> {
  return new Promise((resolve, reject) => {
    const request = http.get({ host: '127.0.0.1', port: h.gateway.port, path, headers, agent: false }, (response) => {
      assert.equal(response.headers['content-type'], 'text/event-stream')
      let text = ''
      response.setEncoding('utf8').on('data', (chunk: string) => {
        text += chunk
        if (!enough.test(text)) return
        resolve(text)
        request.destroy()
      })
      response.on('error', () => {})
      response.on('end', () => resolve(text))
    })
    request.on('error', reject)
  })
}

test('event ids are resume tokens, accepted in Last-Event-ID', async (t) => {
  const h = await startHarness(t)
  h.router.onWatch = (watch) => watch.say(...EVENTS)
  const text = await read(h, '/watch?prefix=a%2F&initial=true&from=old', /t3[\s\S]*\n\n/, { 'last-event-id': 'newer' })
  assert.equal(
    text,
    [
      'retry: 1000',
      'id: t0\nevent: progress\ndata: {}',
      'id: t1\nevent: put\ndata: {"key":"a/1","value":"one\\ntwo","encoding":"utf8","revision":7}',
      'id: t2\nevent: put\ndata: {"key":"/wA=","keyEncoding":"base64","value":"AP8=","encoding":"base64","revision":8,"previous":{"value":"x","encoding":"utf8"}}',
      'id: t3\nevent: delete\ndata: {"key":"a/1","revision":9,"expired":true}',
      '',
    ].join('\n\n'),
  )
  const names = await read(h, '/watch?keys_only=true', /t3[\s\S]*\n\n/)
  assert.match(names, /data: \{"key":"a\/1","revision":7\}/)
  assert.doesNotMatch(names, /value/)
  const [watch] = h.router.watches
  assert.deepEqual(watch?.request, { start: 'a/', end: 'a0', from: 'newer', initial: true, previous: false })
  await poll('the watch of a reader that left is closed', WAIT_MS, () => watch?.isClosed === true)
})

test('an initial error is a normal response, and a later one is the final event', async (t) => {
  const h = await startHarness(t)
  h.router.onWatch = (watch) => watch.fail(failure('WATCH_COMPACTED', false))
  await h.problem('/watch?key=a&from=t0', {}, 410, 'WATCH_COMPACTED')
  await h.problem('/watch?key=a&prefix=b', {}, 400, 'INVALID_ARGUMENT')
  await h.problem('/watch?start=b&end=a', {}, 400, 'INVALID_ARGUMENT')
  await h.problem('/watch?key=', {}, 400, 'INVALID_ARGUMENT')
  await h.problem('/watch?prefx=a', {}, 400, 'INVALID_ARGUMENT')
  await h.problem('/watch?keys_only=true&previous=true', {}, 400, 'INVALID_ARGUMENT')
  h.router.onWatch = (watch) => {
    watch.say(PROGRESS)
    watch.fail(failure('NO_LEADER', true))
  }
  assert.match(await read(h, '/watch', /never/), /event: progress[\s\S]*event: failed\ndata: .*"code":"NO_LEADER"/)
  assert.equal((await h.ask('/watch', { method: 'HEAD' })).status, 200)
})

test('streams are chunked by byte length on a reusable connection, and unchunked for HTTP/1.0', async (t) => {
  const h = await startHarness(t)
  h.router.onWatch = (watch) => {
    watch.say({ type: 'put', key: 'a', value: Buffer.from('größer, 10 €'), revision: 1, token: 't1' })
    watch.fail(failure('NO_LEADER', true))
  }
  const ask = async (text: string): Promise<{ head: string; body: Buffer }> => {
    const socket = await h.connect()
    socket.write(text)
    const parts: Buffer[] = []
    for await (const part of socket) parts.push(part as Buffer)
    const all = Buffer.concat(parts)
    const end = all.indexOf('\r\n\r\n') + 4
    return { head: all.toString('latin1', 0, end), body: all.subarray(end) }
  }
  const last = 'GET /livez HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n'
  const { head, body } = await ask(`GET /watch HTTP/1.1\r\nHost: a\r\n\r\n${last}`)
  assert.match(head, /^HTTP\/1\.1 200 [\s\S]*transfer-encoding: chunked\r\n/i)
  let [text, at] = ['', 0]
  for (let bytes = -1; bytes !== 0;) {
    const start = body.indexOf('\r\n', at) + 2
    bytes = Number.parseInt(body.toString('latin1', at, start), 16)
    text += body.toString('utf8', start, start + bytes)
    at = start + bytes + 2
    assert.equal(body.toString('latin1', at - 2, at), '\r\n')
  }
  assert.match(text, /^retry: 1000\n\nid: t1\nevent: put\ndata: .*"größer, 10 €".*\n\nevent: failed\ndata: .*\n\n$/)
  assert.match(body.toString('latin1', at), /^HTTP\/1\.1 200 /)
  const old = await ask('GET /watch HTTP/1.0\r\n\r\n')
  assert.doesNotMatch(old.head, /transfer-encoding/i)
  assert.match(old.body.toString(), /^retry: 1000\n\nid: t1\n[\s\S]*"größer, 10 €"[\s\S]*event: failed\n.*\n\n$/)
})

test('rejects watches above the limit and still serves other requests', async (t) => {
  const h = await startHarness(t, { limits: { watchesMax: 2 } })
  h.router.onWatch = (watch) => watch.say(PROGRESS)
  const held = [1, 2].map(() => http.get({ host: '127.0.0.1', port: h.gateway.port, path: '/watch', agent: false }))
  for (const request of held) request.on('error', () => {})
  await poll('two watches are open', WAIT_MS, () => h.router.watches.length === 2)
  await h.problem('/watch', {}, 429, 'OVERLOADED')
  assert.equal((await h.ask('/livez')).status, 200)
  held[0]?.destroy()
  await poll('the watch of a reader that left is closed', WAIT_MS, () => h.router.watches[0]?.isClosed === true)
  await read(h, '/watch', /t0[\s\S]*\n\n/)
  held[1]?.destroy()
})

test('a token that is confined to prefixes watches within them', async (t) => {
  const digest = createHash('sha256').update('shop').digest()
  const h = await startHarness(t, { tokens: [{ name: 'shop', digest, role: 'read', prefixes: ['shop/'] }] })
  const headers = { authorization: 'Bearer shop' }
  h.router.onWatch = (watch) => watch.say(PROGRESS)
  for (const path of ['/watch', '/watch?prefix=sho', '/watch?key=cart', '/watch?start=shop%2F'])
    await h.problem(path, { headers }, 403, 'PERMISSION_DENIED')
  assert.equal(h.router.watches.length, 0)
  assert.match(await read(h, '/watch?prefix=shop%2Fa', /progress/, headers), /progress/)
})

test('a stalled reader causes backpressure, and shutdown ends all streams', async (t) => {
  const h = await startHarness(t)
  const socket = await h.connect()
  let watch: ScriptedWatch | undefined
  h.router.onWatch = (begun) => {
    watch = begun
    begun.say(PROGRESS)
  }
  socket.pause()
  socket.write('GET /watch HTTP/1.1\r\nHost: x\r\n\r\n')
  await poll('it watches', WAIT_MS, () => watch?.isHeard)
  const value = Buffer.alloc(1 << 20, 'x')
  let said = 0
  // Until the socket buffers are full.
  while (watch?.isHeard === true && said < 50) {
    watch.say({ type: 'put', key: 'a', value, revision: ++said, token: `t${said}` })
    await delay(20)
  }
  assert.ok(said > 1 && said < 50, `${said} MiB were taken for somebody who reads nothing`)
  socket.destroy()
  await poll('its watch is closed', WAIT_MS, () => watch?.isClosed)
  const reading = read(h, '/watch', /never/)
  await poll('another one watches', WAIT_MS, () => h.router.watchers === 1)
  await h.gateway.close()
  assert.match(await reading, /progress/)
})

async function take(watch: AsyncIterable<WatchEvent>, count: number): Promise<unknown[]> {
  const taken: unknown[] = []
  for await (const event of watch) {
    const bytes = Object.entries(event).map(([name, value]) => [name, value instanceof Uint8Array ? [...value] : value])
    taken.push(Object.fromEntries(bytes))
    if (taken.length === count) break
  }
  return taken
}

test('both clients receive the same events and close their watches', async (t) => {
  const h = await startHarness(t)
  h.router.onWatch = (watch) => watch.say(...EVENTS)
  const options: WatchOptions = { start: 'a', end: 'b', from: 't', initial: true, previous: true }
  const clients = [new HttpClient(`http://${h.gateway.address}`), new RouterClient(h.router, async () => {})]
  const heard = []
  for (const client of clients) heard.push(await take(client.watch(options), EVENTS.length))
  assert.deepEqual(heard[0], heard[1])
  assert.equal(heard[0]?.length, EVENTS.length)
  assert.deepEqual(h.router.watches[0]?.request, h.router.watches[1]?.request)
  await poll('both are closed', WAIT_MS, () => h.router.watchers === 0)
  for (const client of clients) {
    for (const wrong of [{ key: 'a', prefix: 'b' }, { start: 'b', end: 'a' }, { limit: 3 }, { from: 3 }]) {
      const refused = take(client.watch(wrong as WatchOptions), 1)
      await assert.rejects(refused, { code: 'INVALID_ARGUMENT' })
    }
  }
})

test('an HTTP watch resumes after a disconnect, and fails if its history is gone', async (t) => {
  const h = await startHarness(t)
  const asked: (string | undefined)[] = []
  h.router.onWatch = (watch) => {
    asked.push(watch.request.from)
    const place = EVENTS.findIndex(({ token }) => token === watch.request.from) + 1
    const event = EVENTS[place]
    if (event !== undefined) watch.say(event)
    watch.fail(event === undefined ? failure('WATCH_COMPACTED', false) : failure('NO_LEADER', true))
  }
  const client = new HttpClient(`http://${h.gateway.address}`)
  const heard: string[] = []
  const listening = (async () => {
    for await (const { token } of client.watch()) heard.push(token)
  })()
  await assert.rejects(listening, { code: 'WATCH_COMPACTED' })
  assert.deepEqual(heard, ['t0', 't1', 't2', 't3'])
  assert.deepEqual(asked, [undefined, 't0', 't1', 't2', 't3'])
  await client.close()
})

test('the CLI prints changes, resumes and stops at its limit', async (t) => {
  const h = await startHarness(t)
  h.router.onWatch = (watch) => {
    const place = EVENTS.findIndex(({ token }) => token === watch.request.from) + 1
    watch.say(...EVENTS.slice(place, place + 2))
    watch.fail(failure('NO_LEADER', true))
  }
  const flotilla = (words: readonly string[], isTerminal = false) =>
    run(['-e', `http://${h.gateway.address}`, 'watch', ...words], { isTerminal })
  const people = await flotilla(['a/', '--initial', '--limit', '3'], true)
  assert.equal(people.exitCode, 0, people.stderr)
  assert.deepEqual(people.stdout.split('\n'), [
    'put     a/1 = one\\x0atwo',
    'put     \\xff\\x00 = \\x00\\xff (before: x)',
    'delete  a/1 (expired)',
    '',
  ])
  assert.deepEqual(h.router.watches[0]?.request.start, 'a/')
  const lines = await flotilla(['--only', 'a/1', '--from', 't0', '--limit', '1'])
  assert.equal(lines.exitCode, 0, lines.stderr)
  assert.deepEqual(JSON.parse(lines.stdout), {
    type: 'put',
    key: 'a/1',
    value: 'one\ntwo',
    encoding: 'utf8',
    revision: 7,
    token: 't1',
  })
  for (const wrong of [
    ['x', '--only', 'y'],
    ['--limit', '0'],
    ['-o', 'csv'],
  ])
    assert.equal((await flotilla(wrong)).exitCode, 2, wrong.join(' '))
  h.router.onWatch = (watch) => watch.fail(failure('WATCH_COMPACTED', false))
  const old = await flotilla(['--from', 't'])
  assert.deepEqual([old.exitCode, old.stdout], [1, ''])
  assert.match(old.stderr, /WATCH_COMPACTED/)
})

test('the client does not retry forever on unexpected responses', async () => {
  let asked = 0
  const fetch = async (): Promise<Response> => {
    // Prevents the test from looping forever.
    if (++asked > 100) throw new Error('it asks again and again')
    return new Response('<p>Welcome to our network!</p>', { headers: { 'content-type': 'text/html' } })
  }
  const client = new HttpClient('http://portal', { wire: fetchWire(fetch) })
  await assert.rejects(client.watch().next(), { code: 'UNAVAILABLE' })
  assert.equal(asked, 1)
  await client.close()
})
