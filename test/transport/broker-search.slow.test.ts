/** How a broker is found among addresses at which nobody answers, or somebody who says nothing, and left when it stops answering. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { type TestContext, test } from 'node:test'
import { connect as connectNats } from 'nats'
import { silentLogger } from '../../src/base/index.ts'
import { startBroker } from '../../src/broker/index.ts'
import { openNatsTransport, TransportError } from '../../src/transport/index.ts'
import { connectClient } from '../../src/transport/nats/client-connection.ts'
import { toConnectionOptions } from '../../src/transport/nats/nats-options.ts'
import { NatsWire } from '../../src/transport/nats/nats-wire.ts'
import { openSocket } from '../../src/transport/nats/open-socket.ts'
import { findNatsServer, NATS_SERVER_ABSENT, type NatsServer } from '../../tools/dev/cluster/nats-server.ts'
import { greeting, MockBroker } from '../support/mock-broker.ts'
import { startNatsCluster } from '../support/nats-cluster.ts'
import { inlineProgram } from '../support/places.ts'
import { VirtualClock } from './clocks.ts'
import { natsOptions } from './nats-fixture.ts'
import { until } from './support.ts'

const realServer = { skip: findNatsServer() === undefined ? NATS_SERVER_ABSENT : false }
if (realServer.skip !== false) console.log(NATS_SERVER_ABSENT)

const STEP_MS = 10
/** Far less than the five seconds after which an address is given up. */
const SHORT_MS = 1_000

/** A wire whose time passes only as the test lets it, over real connections. */
async function wireTo(t: TestContext, ...servers: readonly string[]) {
  const alive = setInterval(() => {}, 1_000)
  const clock = new VirtualClock()
  const connection = await toConnectionOptions({ servers }, 'test')
  const wire = new NatsWire({ connection, servers: servers.join(), clock, logger: silentLogger })
  t.after(async () => {
    let isClosed = false
    void wire.close().then(() => {
      isClosed = true
    })
    // Its last words to a broker that has gone by now are waited for, and nobody else lets time pass.
    await until('it is closed', () => {
      clock.advance(STEP_MS)
      return isClosed
    })
    clearInterval(alive)
  })
  /** Lets time pass until `holds`, at most `budgetMs` of it, however long the real world takes for what happens meanwhile. */
  const passUntil = async (holds: () => boolean, budgetMs = Number.POSITIVE_INFINITY): Promise<void> => {
    const endMs = clock.nowMs() + budgetMs
    const step = (): boolean => {
      if (clock.nowMs() + STEP_MS <= endMs) clock.advance(STEP_MS)
      return holds()
    }
    await until(`it happens within ${budgetMs} ms`, step)
  }
  return { wire, passUntil }
}

test('a broker that accepts and says nothing is given up with its connection, again and again', async (t) => {
  const silent = await MockBroker.start(t)
  const { wire, passUntil } = await wireTo(t, silent.address)
  void wire.connect()
  let mostOpen = 0
  await passUntil(() => {
    mostOpen = Math.max(mostOpen, silent.open.size)
    return silent.accepted === 6
  })
  // The end of one may be noticed after the next has come.
  assert.ok(mostOpen <= 2, `${mostOpen} connections at once`)
  await wire.close()
  await until('nothing is left', () => silent.open.size === 0)
  assert.equal(silent.heard, '')
})

test('a program that gave up on a silent broker ends', async (t) => {
  const silent = await MockBroker.start(t)
  const program = `
    import { connect } from './src/index.ts'
    await connect('nats://${silent.address}').catch((error) => process.stdout.write(error.code + ' ' + error.message))`
  const child = spawn(process.execPath, inlineProgram(program))
  t.after(() => child.kill('SIGKILL'))
  let output = ''
  child.stdout.on('data', (text: Buffer) => {
    output += text.toString()
  })
  await until('it ends', () => child.exitCode !== null)
  assert.match(output, /^UNAVAILABLE no NATS server answers at .*: it does not answer in time/)
})

test('an address at which nobody answers does not keep us from the next, nor from one that comes back', async (t) => {
  const silent = await MockBroker.start(t)
  const first = await startBroker({ host: '127.0.0.1', port: 0 })
  const { wire, passUntil } = await wireTo(t, silent.address, `127.0.0.1:${first.port}`)
  void wire.connect()
  await passUntil(() => wire.isOpen, SHORT_MS)
  await first.stop()
  await passUntil(() => !wire.isOpen && silent.accepted >= 2)
  const again = await startBroker({ host: '127.0.0.1', port: first.port })
  t.after(() => again.stop())
  await passUntil(() => wire.isOpen, SHORT_MS)
})

test('a server that only its cluster believes in does not delay the return of ours', realServer, async (t) => {
  const silent = await MockBroker.start(t)
  const [first] = (await startNatsCluster(t, [{}, { advertised: silent.address }])) as [NatsServer]
  const { wire, passUntil } = await wireTo(t, `127.0.0.1:${first.port}`)
  void wire.connect()
  await passUntil(() => wire.isOpen)
  await first.kill()
  await passUntil(() => silent.accepted > 0)
  await first.restart()
  await passUntil(() => wire.isOpen, SHORT_MS)
  await until('the other one is let go', () => silent.open.size === 0)
})

test('with the only server that we know gone, one of its cluster takes over', realServer, async (t) => {
  const [first, second] = (await startNatsCluster(t, [{}, {}])) as [NatsServer, NatsServer]
  const { wire, passUntil } = await wireTo(t, `127.0.0.1:${first.port}`)
  void wire.connect()
  await passUntil(() => wire.isOpen)
  await first.kill()
  await passUntil(() => !wire.isOpen)
  await passUntil(() => wire.isOpen)
  assert.ok(second.pid !== undefined)
})

test('a broker that stops in the middle of much is left', async (t) => {
  const stopped = await MockBroker.start(t, (socket) => {
    socket.write(greeting())
    // It lets us in, answers nothing more and reads nothing.
    socket.once('data', () => socket.write('PONG\r\n', () => socket.pause()))
  })
  const { signal } = new AbortController()
  const server = { host: '127.0.0.1', port: stopped.port, isEncrypted: false }
  const options = { name: 'test', authenticator: undefined, pingIntervalMs: 50, pingsOutMax: 2, timeoutMs: 20_000 }
  const { connection } = await connectClient(await openSocket(server, undefined, undefined, signal), options)
  let isClosed = false
  void connection.closed().then(() => {
    isClosed = true
  })
  for (let i = 0; i < 64; i++) connection.publish('much', new Uint8Array(1024 * 1024))
  await until('it is given up', () => isClosed)
})

test('tls:// says nothing to a broker without encryption', async (t) => {
  const plain = await MockBroker.start(t, (socket) => socket.write(greeting()))
  const opening = openNatsTransport(natsOptions(`tls://user:hush@${plain.address}`))
  await assert.rejects(
    opening,
    (error) => error instanceof TransportError && error.code === 'TLS_FAILED' && /tls:\/\/ insists/.test(error.message),
  )
  const refusing = openNatsTransport(natsOptions(`tls://${plain.address}`, { tls: null }))
  await assert.rejects(refusing, (error) => error instanceof TransportError && error.code === 'BAD_OPTIONS')
  assert.equal(plain.heard, '')
})

test('what answers and is no NATS server is named so', async (t) => {
  const other = await MockBroker.start(t, (socket) => socket.write('220 mail.example ESMTP\r\n'))
  const { wire, passUntil } = await wireTo(t, other.address)
  void wire.connect()
  await passUntil(() => other.accepted === 2)
  assert.equal(wire.isOpen, false)
  assert.equal(other.heard, '')
})

test('a program that uses the same NATS client goes on undisturbed', async (t) => {
  const broker = await startBroker({ host: '127.0.0.1', port: 0 })
  const options = { servers: `127.0.0.1:${broker.port}`, reconnectTimeWait: 20, maxReconnectAttempts: -1 }
  const own = await connectNats(options)
  t.after(() => own.close())
  const ours = await openNatsTransport(natsOptions(broker.url))
  t.after(() => ours.close())
  const heard: string[] = []
  own.subscribe('word', { callback: (_, message) => heard.push(message.string()) })
  await broker.stop()
  const again = await startBroker({ host: '127.0.0.1', port: broker.port })
  t.after(() => again.stop())
  await until('both are back', () => again.stats().connections === 3 && ours.state === 'open')
  await own.flush()
  own.publish('word', 'still here')
  await until('it is heard', () => heard.includes('still here'))
})
