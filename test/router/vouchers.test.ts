/** Vouchers: the local replica's term, which a router sends with forwarded linearizable reads. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeRequest, encodeReply, type Reply, type Request } from '../../src/protocol/index.ts'
import { Channel } from '../../src/router/channel.ts'
import type { Transport } from '../../src/transport/index.ts'

const GET: Request = { kind: 'get', shard: 5, rangeEpoch: 1, consistency: 'linearizable', keys: ['k'] }

class Bench {
  readonly sent: Request[] = []
  term = 7
  readonly channel: Channel

  constructor() {
    const transport = {
      isAbsent: () => false,
      request: (_to: string, body: Uint8Array, _timeoutMs: number, done: (answer: Uint8Array) => void) => {
        const decoded = decodeRequest(body)
        assert(decoded.ok)
        this.sent.push(decoded.value)
        done(encodeReply({ kind: 'done' }))
      },
    } as unknown as Transport
    const local = {
      id: 's1',
      request: (request: Request, _timeoutMs: number, done: (reply: Reply) => void) => {
        this.sent.push(request)
        done({ kind: 'done' })
      },
      leaderTarget: () => undefined,
      readTarget: () => undefined,
      vouch: (shard: number) => (shard === 5 ? { replica: 3, term: this.term } : undefined),
    }
    this.channel = new Channel(transport, local, () => 's1')
  }

  ask(store: string, request: Request): Request[] {
    this.sent.length = 0
    this.channel.request(store, request, 1_000, () => {})
    return [...this.sent]
  }
}

test('a forwarded linearizable read carries the local replica’s current term', () => {
  const bench = new Bench()
  assert.deepEqual(bench.ask('s2', GET), [{ ...GET, voucher: { replica: 3, term: 7 } }])
  bench.term = 8
  assert.deepEqual(bench.ask('s2', GET), [{ ...GET, voucher: { replica: 3, term: 8 } }])
})

test('stale reads, writes, shards without a replica here and our own store get none', () => {
  const bench = new Bench()
  const others: Request[] = [
    { ...GET, consistency: 'stale' },
    { ...GET, shard: 6 },
    { kind: 'write', shard: 5, rangeEpoch: 1, command: Uint8Array.of(1) },
    { kind: 'read-shard', shard: 5 },
  ]
  for (const request of others) {
    const [sent] = bench.ask('s2', request)
    assert.equal(sent?.kind, request.kind)
    assert(!('voucher' in sent), request.kind)
  }
  assert.deepEqual(bench.ask('s1', GET), [GET])
})
