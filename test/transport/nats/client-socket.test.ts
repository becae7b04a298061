/** The socket's fast path, with arbitrary chunk boundaries and interleaved protocol commands. */
import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import * as fc from 'fast-check'
import { silentLogger } from '../../../src/base/index.ts'
import { toConnectionOptions } from '../../../src/transport/nats/nats-options.ts'
import { NatsWire } from '../../../src/transport/nats/nats-wire.ts'
import { realClock } from '../../support/clocks/real-clock.ts'
import { greeting, MockBroker } from '../../support/mock-broker.ts'
import { scaled } from '../../support/scale.ts'
import { until } from '../support.ts'

/** A server that accepts any login and responds to pings. `sockets` lists its connections in order. */
async function startServer(t: TestContext): Promise<{ readonly server: MockBroker; readonly sockets: Socket[] }> {
  const sockets: Socket[] = []
  const server = await MockBroker.start(t, (socket) => {
    socket.setNoDelay(true)
    socket.write(greeting())
    socket.on('data', (bytes) => {
      for (const _ of bytes.toString('latin1').matchAll(/PING\r\n/g)) socket.write('PONG\r\n')
    })
    sockets.push(socket)
  })
  return { server, sockets }
}

async function openWire(t: TestContext, { address }: MockBroker): Promise<NatsWire> {
  const connection = await toConnectionOptions({ servers: [address] }, 'test')
  const wire = new NatsWire({ connection, servers: address, clock: realClock, logger: silentLogger })
  // Clock timers do not keep the process alive.
  const alive = setInterval(() => {}, 1_000)
  t.after(async () => {
    await wire.close()
    clearInterval(alive)
  })
  return wire
}

const MESSAGE = fc.record({
  /** Some payloads resemble protocol lines. */
  payload: fc.oneof(fc.uint8Array({ maxLength: 40 }), fc.constant(Buffer.from('MSG a 1 2\r\nno\r\n'))),
  /** Valid spellings of the MSG line. */
  line: fc.constantFrom(
    'MSG a 1 #',
    'MSG a.b 1 #',
    'msg a 1 #',
    'MSG\ta\t1\t#',
    'MSG a 1 answers.here #',
    'MSG a  1 #',
  ),
  /** Commands that precede the MSG line. */
  before: fc.constantFrom('', '', 'PING\r\n', '+OK\r\n', 'MSG other 99 3\r\nabc\r\n'),
})

type Message = typeof MESSAGE extends fc.Arbitrary<infer T> ? T : never

test('messages arrive whole, once and in order for any chunking', async (t) => {
  const { server, sockets } = await startServer(t)
  const wire = await openWire(t, server)
  let received: string[] = []
  wire.subscribe('a', (bytes) => received.push(Buffer.from(bytes).toString('hex')))
  assert.equal(await wire.connect(), undefined)
  const [socket] = sockets
  assert.ok(socket !== undefined)
  const run = async (messages: readonly Message[], cuts: number[]) => {
    received = []
    const stream = Buffer.concat(
      messages.flatMap(({ payload, line, before }) => [
        Buffer.from(`${before}${line.replace('#', String(payload.length))}\r\n`),
        payload,
        Buffer.from('\r\n'),
      ]),
    )
    let from = 0
    for (const cut of cuts) {
      socket.write(stream.subarray(from, from + cut))
      from += cut
      await new Promise((resolve) => setImmediate(resolve))
    }
    socket.write(stream.subarray(from))
    await until('all are here', () => received.length >= messages.length)
    assert.deepEqual(
      received,
      messages.map(({ payload }) => Buffer.from(payload).toString('hex')),
    )
  }
  const property = fc.property(
    fc.array(MESSAGE, { minLength: 1, maxLength: 8 }),
    fc.array(fc.integer({ min: 1, max: 60 }), { maxLength: 12 }),
    run,
  )
  await fc.assert(property, { numRuns: scaled(20) })
})

test('the wire reconnects after a protocol error', async (t) => {
  const { server, sockets } = await startServer(t)
  const wire = await openWire(t, server)
  const received: string[] = []
  wire.subscribe('a', (bytes) => received.push(Buffer.from(bytes).toString()))
  assert.equal(await wire.connect(), undefined)
  sockets[0]?.write('MSG a 1 3\r\none\r\nnonsense\r\nMSG a 1 3\r\ntwo\r\n')
  await until('it has connected again', () => server.accepted === 2 && wire.isOpen)
  sockets[1]?.write('MSG a 1 5\r\nthree\r\n')
  await until('messages come again', () => received.length === 2)
  assert.deepEqual(received, ['one', 'three'])
  assert.ok(wire.publish('b', Buffer.from('hello')))
  await until('the server has heard it', () => server.heard.includes('PUB b 5\r\nhello\r\n'))
})
