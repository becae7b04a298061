/** Requests that have waited for a paused gateway. Its clock jumps while their bytes are in the kernel's buffers. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { connect as connectClient } from '../../../src/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { realClock } from '../../support/clocks/real-clock.ts'
import { type Harness, startHarness } from '../../support/gateway/harness.ts'

const WAIT_MS = 20_000

async function start(t: TestContext, options: Parameters<typeof startHarness>[1] = {}) {
  let skippedMs = 0
  const clock = { ...realClock, nowMs: () => realClock.nowMs() + skippedMs }
  const h = await startHarness(t, { ...options, clock })
  const pause = (durationMs: number): void => {
    skippedMs += durationMs
  }
  return { h, pause }
}

function request(method: string, key: string, timeoutMs: number): string {
  const body = method === 'GET' ? '\r\n' : 'Content-Length: 1\r\n\r\nx'
  return `${method} /kv/${key} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nFlotilla-Timeout-Ms: ${timeoutMs}\r\n${body}`
}

async function send(socket: Socket, bytes: string): Promise<number> {
  socket.write(bytes)
  return Number((await text(socket)).split(' ')[1])
}

for (const fastPath of [true, false]) {
  test(`a pause counts against the writes that waited for it, with fastPath ${fastPath}`, async (t) => {
    const { h, pause } = await start(t, { fastPath })
    const timeouts: number[] = []
    h.router.before = (call, options) => void (call === 'put' && timeouts.push(options?.timeoutMs ?? 0))
    const [expired, patient, read] = [await h.connect(), await h.connect(), await h.connect()]
    const statuses = [
      send(expired, request('PUT', 'expired', 20_000)),
      send(patient, request('PUT', 'patient', 60_000)),
      send(read, request('GET', 'absent', 20_000)),
    ]
    pause(30_000)
    assert.deepEqual(await Promise.all(statuses), [429, 204, 404])
    assert.deepEqual([...h.router.records.keys()], ['patient'])
    assert(timeouts.length === 1 && Math.max(...timeouts) < 31_000, `the router had ${timeouts} ms`)
    assert.equal(await send(await h.connect(), request('PUT', 'later', 20_000)), 204)
  })

  test(`a write whose caller left during a pause is dropped, with fastPath ${fastPath}`, async (t) => {
    const { h, pause } = await start(t, { fastPath })
    const socket = await h.connect()
    socket.write(request('PUT', 'k', 60_000))
    socket.destroy()
    pause(2_000)
    await poll('the request has ended', WAIT_MS, () => h.observed.length > 0)
    assert.deepEqual(h.router.calls, [])
  })
}

for (const isMounted of [false, true])
  test(`a pause counts for the whole accept backlog of ${isMounted ? "an application's" : 'its own'} server`, async (t) => {
    const { h, pause } = await start(t, { allowAnonymous: true })
    const server = createServer(h.gateway.handler).listen(0, '127.0.0.1')
    t.after(() => server.close())
    await once(server, 'listening')
    const port = isMounted ? (server.address() as AddressInfo).port : h.gateway.port
    assert.equal(await send(connect(port, '127.0.0.1'), request('GET', 'absent', 20_000)), 404)
    const sockets = Array.from({ length: 40 }, () => connect(port, '127.0.0.1'))
    const statuses = sockets.map((socket, i) => send(socket, request('PUT', `k${i}`, 20_000)))
    pause(30_000)
    assert.deepEqual(new Set(await Promise.all(statuses)), new Set([429]))
  })

/** Mounts the gateway behind middleware that calls `during` and then waits. */
async function mount(t: TestContext, { gateway }: Harness, during: (incoming: IncomingMessage) => void = () => {}) {
  const server = createServer((incoming, outgoing) => {
    during(incoming)
    void delay(400).then(() => gateway.handler(incoming, outgoing))
  })
  t.after(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { server, open: () => connect((server.address() as AddressInfo).port, '127.0.0.1') }
}

for (const isBefore of [true, false])
  test(`a pause ${isBefore ? 'before' : 'in'} an application's middleware counts after the backlog`, async (t) => {
    const { h, pause } = await start(t, { allowAnonymous: true })
    const { server, open } = await mount(t, h, ({ method }) => pause(method === 'PUT' && !isBefore ? 30_000 : 0))
    assert.equal(await send(open(), request('GET', 'absent', 20_000)), 404)
    const status = send(open(), request('PUT', 'k', 20_000))
    if (isBefore) pause(30_000)
    assert.equal(await status, 429)
    assert.equal(await send(open(), request('DELETE', 'absent', 20_000)), 204)
    await h.gateway.close()
    assert.equal(server.listenerCount('request'), 1)
  })

test("a write whose connection has closed in an application's middleware is dropped", async (t) => {
  const { h } = await start(t, { allowAnonymous: true })
  const { open } = await mount(t, h, () => socket.destroy())
  const socket = open()
  socket.write('DELETE /kv/k HTTP/1.1\r\nHost: x\r\n\r\n')
  await poll('the request has ended', WAIT_MS, () => h.observed.length > 0)
  assert.deepEqual(h.router.calls, [])
})

for (const timeout of [20_000, 40_000])
  test(`a call with a timeout of ${timeout} ms is rejected once after a pause of 30 s, and succeeds`, async (t) => {
    const { h, pause } = await start(t)
    await using db = await connectClient(`http://${h.gateway.address}`)
    await db.put('first', 'x')
    h.observed.length = 0
    const written = db.put('k', 'x', { timeout })
    pause(30_000)
    await written
    assert.deepEqual(
      h.observed.map((line) => / 429\b/.test(line)),
      [true, false],
    )
  })

test('a write whose deadline passes in the gateway reaches the router without time', async (t) => {
  const { h, pause } = await start(t, { allowAnonymous: true })
  const timeouts: unknown[] = []
  h.router.before = (_, options) => void timeouts.push(options?.timeoutMs)
  const body = new ReadableStream(
    {
      pull: (stream) => {
        pause(30_000)
        stream.enqueue(Uint8Array.of(1))
        stream.close()
      },
    },
    { highWaterMark: 0 },
  )
  await h.gateway.fetch(new Request('http://x/kv/k', { method: 'PUT', body, duplex: 'half' } as RequestInit))
  assert.deepEqual(timeouts, [0])
})

test('a range delete does not continue after a pause that outlasted its timeout', async (t) => {
  const { h, pause } = await start(t)
  h.router.deleteRange = async (_start, _end, { shouldContinue }) => {
    assert.equal(shouldContinue?.(), true)
    pause(30_000)
    shouldContinue?.()
    return { deleted: 2 }
  }
  await h.problem('/kv?prefix=a', { method: 'DELETE' }, 504, 'TIMEOUT')
})
