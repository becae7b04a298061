/** The gRPC client, against Node's HTTP/2 server. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { EtcdGrpcTarget, encodeMessage, etcdKv, GrpcChannel, Message } from '../../../bench/grpc/index.ts'
import { createDataSet, preload } from '../../../bench/run/index.ts'
import { systemClock } from '../../../bench/system-clock.ts'

function respond(stream: ServerHttp2Stream, body: Buffer, status: string | undefined): void {
  stream.respond({ ':status': 200 }, { waitForTrailers: status !== undefined })
  // Unique messages make the server evict entries from its header table.
  const trailers = { 'grpc-status': status, 'grpc-message': randomBytes(100).toString('hex') }
  stream.on('wantTrailers', () => stream.sendTrailers(trailers))
  stream.end(body)
}

const METHODS: Record<string, (stream: ServerHttp2Stream, body: Buffer) => void> = {
  '/echo': (stream, body) => respond(stream, body, '0'),
  '/error-after-message': (stream, body) => respond(stream, body, '14'),
  '/trailers-only': (stream) => stream.respond({ ':status': 200, 'grpc-status': '8' }, { endStream: true }),
  '/no-status': (stream, body) => respond(stream, body, undefined),
  '/truncated': (stream, body) => respond(stream, body.subarray(0, -1), '0'),
  '/reset': (stream) => stream.close(2),
  '/silent': () => {},
}

async function serve(t: TestContext, methods = METHODS) {
  const server = createServer().on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
    const chunks: Buffer[] = []
    stream.on('error', () => {})
    stream.on('data', (chunk: Buffer) => chunks.push(chunk))
    stream.on('end', () => methods[headers[':path'] ?? '']?.(stream, Buffer.concat(chunks)))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const endpoint = { host: '127.0.0.1', port: (server.address() as AddressInfo).port }
  const channel = new GrpcChannel(endpoint)
  t.after(() => {
    channel.close()
    server.close()
  })
  return { channel, endpoint, server }
}

test('protobuf encodes varints, strings and nested messages, and rejects truncation', () => {
  const bytes = encodeMessage([
    [1, 150],
    [2, 'é'],
    [3, [[1, 150]]],
    [3, []],
  ])
  assert.equal(bytes.toString('hex'), '0896011202c3a91a030896011a00')
  assert.deepEqual(
    new Message(bytes).messages(3).map((nested) => nested.integer(1)),
    [150, 0],
  )
  for (const value of [0, 127, 128, 16_383, 16_384, 2 ** 32, Number.MAX_SAFE_INTEGER])
    assert.equal(new Message(encodeMessage([[16, value]])).integer(16), value)
  for (const end of [2, 6]) assert.throws(() => new Message(bytes, 0, end).bytes(2), RangeError)
})

test('concurrent calls larger than the flow-control windows receive their own responses', async (t) => {
  const { channel } = await serve(t)
  const values = Array.from({ length: 50 }, (_, index) => randomBytes(index * 3001))
  const responses = await Promise.all(values.map((value) => channel.call('/echo', [[1, value]])))
  assert.deepEqual(
    responses.map((response) => response.bytes(1)),
    values,
  )
})

test('only a complete message with status 0 is a success', async (t) => {
  const { channel } = await serve(t)
  const failures = {
    '/error-after-message': 'GRPC_14',
    '/trailers-only': 'GRPC_8',
    '/no-status': 'MALFORMED_RESPONSE',
    '/truncated': 'MALFORMED_RESPONSE',
    '/reset': 'STREAM_RESET',
  }
  for (let round = 0; round < 30; round++)
    for (const [path, code] of Object.entries(failures)) {
      await assert.rejects(channel.call(path, [[1, round]]), { code })
      assert.equal((await channel.call('/echo', [[1, round]])).integer(1), round)
    }
})

test('the channel recovers from a timeout and from a lost connection', async (t) => {
  const { channel, server } = await serve(t)
  const [[socket]] = await Promise.all([once(server, 'connection'), channel.open()])
  await assert.rejects(channel.call('/silent', [], 20), { code: 'TIMEOUT' })
  const pending = [channel.call('/silent', []), channel.call('/silent', [])]
  socket.destroy()
  await Promise.all(pending.map((call) => assert.rejects(call, { code: /CONNECTION_CLOSED|ECONNRESET|EPIPE/ })))
  assert.equal((await channel.call('/echo', [[1, 7]])).integer(1), 7)
})

test('etcd responses without a revision are errors, not fast operations', async (t) => {
  const empty = (stream: ServerHttp2Stream): void => respond(stream, Buffer.alloc(5), '0')
  const { endpoint } = await serve(t, { [etcdKv.PUT]: empty })
  const data = createDataSet(10, 'bench', 'spread', 64, 1)
  const { operations, errors } = await preload(new EtcdGrpcTarget([endpoint]), data, 60_000, systemClock)
  assert.deepEqual([operations, errors], [0, { MALFORMED_RESPONSE: 10 }])
})
