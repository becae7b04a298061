/** A slow reader stays below the broker's `max_pending`, on a model of nats-server's accounting in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LIMITS, SeededRandom } from '../../src/base/index.ts'
import { CHANNELS, RAFT } from '../../src/transport/channels.ts'
import { GrantGate } from '../../src/transport/grant-gate.ts'
import { FrameTransport, type Transport, type Wire } from '../../src/transport/index.ts'
import { MemoryWire } from '../../src/transport/memory/memory-wire.ts'
import type { Stream } from '../../src/transport/peer.ts'
import { Peers } from '../../src/transport/peers.ts'
import { world } from './memory-world.ts'

const MiB = 1024 * 1024
const MESSAGE = new Uint8Array(LIMITS.frameBytesMax / 2 - 1_024)
const IDENTITY = { address: 'a', incarnation: '', session: 1 }

interface Output {
  readonly bytes: number
  readonly deliver: () => void
}

/** The broker writes all queued output at once, and subtracts it only when the last of it has been read. */
class BufferedWire extends MemoryWire {
  peakBytes = 0
  answersFlushes = true
  #pendingBytes = 0
  #queued: Output[] = []
  #write = { outputs: [] as Output[], bytes: 0 }
  readonly #flushes = new Set<(isFlushed: boolean) => void>()

  override subscribe(subject: string, deliver: (bytes: Uint8Array) => void): void {
    super.subscribe(subject, (bytes) => this.#enqueue({ bytes: bytes.length, deliver: () => deliver(bytes) }))
  }

  flush(): Promise<boolean> {
    return new Promise((resolve) => {
      this.#flushes.add(resolve)
      if (this.answersFlushes) this.#enqueue({ bytes: 0, deliver: () => resolve(true) })
    })
  }

  override onHubChange(): void {
    this.#queued = []
    this.#write = { outputs: [], bytes: 0 }
    this.#pendingBytes = 0
    for (const settle of this.#flushes) settle(false)
    super.onHubChange()
  }

  /** Delivers one message. Returns false if there is none. */
  read(): boolean {
    if (this.#write.outputs.length === 0) this.#write = { outputs: this.#queued.splice(0), bytes: this.#pendingBytes }
    const output = this.#write.outputs.shift()
    if (this.#write.outputs.length === 0) this.#pendingBytes -= this.#write.bytes
    output?.deliver()
    return output !== undefined
  }

  #enqueue(output: Output): void {
    this.#queued.push(output)
    this.#pendingBytes += output.bytes
    this.peakBytes = Math.max(this.peakBytes, this.#pendingBytes)
  }
}

interface Cluster {
  readonly stores: number
  readonly clients?: number
  readonly clusterKey?: string
}

/** Time stands still, so no probe can recover a grant that was never sent. */
class SlowReader {
  readonly world = world()
  readonly wire = new BufferedWire(this.world.hub, 'reader')
  readonly stores: Transport[]
  readonly clients: Transport[]
  items = 0
  answers = 0

  constructor({ stores, clients = 0, ...keys }: Cluster) {
    const { clock, hub } = this.world
    const options = { clusterId: 'c', incarnation: '', clock, random: new SeededRandom(1), ...keys }
    const open = (address: string, wire: Wire = new MemoryWire(hub, address)): Transport =>
      new FrameTransport(
        { ...options, address },
        CHANNELS.map(() => wire),
      )
    open('reader', this.wire).start({
      onItems: (_from, _lane, items) => {
        this.items += items.length
      },
      onRequest: (request) => request.reply(new Uint8Array(1)),
      onState() {},
    })
    this.stores = Array.from({ length: stores }, (_, i) => open(`store-${i}`))
    this.clients = Array.from({ length: clients }, (_, i) => open(`client-${i}`))
  }

  /** Peers that connect one after another get the most credit. */
  static async connect(cluster: Cluster): Promise<SlowReader> {
    const reader = new SlowReader(cluster)
    for (const peer of [...reader.stores, ...reader.clients]) {
      reader.send(1, [peer])
      await reader.read()
    }
    return Object.assign(reader, { items: 0, answers: 0 })
  }

  /** Each peer sends this many requests, and each store as many Raft items. */
  send(count: number, peers = [...this.stores, ...this.clients]): void {
    for (const peer of peers) {
      for (let i = 0; i < count; i++) {
        if (this.stores.includes(peer)) peer.send('reader', 'raft', MESSAGE)
        peer.request('reader', MESSAGE, 60_000, (answer) => {
          if (answer instanceof Uint8Array) this.answers++
        })
      }
    }
    this.world.clock.settle()
  }

  /** The peers react to each message before the next one is read. */
  async read(isDone = (): boolean => false): Promise<void> {
    while (!isDone() && this.wire.read()) {
      await new Promise(setImmediate)
      this.world.clock.settle()
    }
  }
}

for (const [cluster, maxPendingMiB] of [
  [{ stores: 12 }, 64],
  [{ stores: 20 }, 64],
  [{ stores: 20, clusterKey: 'k'.repeat(32) }, 64],
  [{ stores: 5, clients: 15 }, 64],
  [{ stores: 25, clients: 5 }, 64 + 2 * 5 + 5],
] as [Cluster, number][]) {
  const peers = `${cluster.stores} ${cluster.clusterKey ? 'authenticated ' : ''}stores and ${cluster.clients ?? 0} clients`
  test(`the backlog from ${peers} stays below ${maxPendingMiB} MiB, and is delivered whole`, async () => {
    const reader = await SlowReader.connect(cluster)
    reader.send(24)
    await reader.read()
    assert.ok(reader.wire.peakBytes < maxPendingMiB * MiB, `${reader.wire.peakBytes / MiB} MiB`)
    assert.equal(reader.items, 24 * reader.stores.length)
    assert.equal(reader.answers, 24 * (reader.stores.length + reader.clients.length))
  })
}

test('Raft streams that start during a backlog of requests keep it below 64 MiB', async () => {
  const reader = new SlowReader({ stores: 19 })
  const request = (store: Transport): void => store.request('reader', MESSAGE, 60_000, () => reader.answers++)
  for (const store of reader.stores) {
    request(store)
    reader.world.clock.settle()
    await reader.read()
  }
  for (const store of reader.stores) for (let i = 0; i < 24; i++) request(store)
  reader.world.clock.settle()
  await reader.read(() => reader.answers >= 19 + 105)
  reader.send(8)
  await reader.read()
  assert.ok(reader.wire.peakBytes < 64 * MiB, `${reader.wire.peakBytes / MiB} MiB`)
})

/** The credit of the gate's thirty streams exceeds Raft's budget. */
function crowdedGate() {
  const flushes: ((isFlushed: boolean) => void)[] = []
  const due: Stream[] = []
  const wire = Object.assign(new MemoryWire(world().hub, 'a'), {
    flush: () => new Promise<boolean>((resolve) => flushes.push(resolve)),
  })
  const peers = new Peers('c', IDENTITY)
  const [stream] = Array.from({ length: 30 }, (_, i) => peers.streamFrom(`store-${i}`, RAFT, 0))
  assert.ok(stream !== undefined)
  stream.receive(1, 1, MiB, 0)
  const settle = async (index: number, isFlushed: boolean): Promise<void> => {
    flushes[index]?.(isFlushed)
    await new Promise(setImmediate)
  }
  return { gate: new GrantGate([wire, wire], peers, (each) => due.push(each)), stream, flushes, due, settle }
}

test('idle peers do not defer the grants of one that uses its whole window', () => {
  const { gate, stream } = crowdedGate()
  gate.recordReceived(RAFT, 1.5 * MiB)
  assert.equal(gate.nextGrant(stream), 1 + MiB)
})

for (const isFlushed of [true, false]) {
  const flush = isFlushed ? 'a flush' : 'a failed flush'

  test(`${flush} confirms only the bytes that were read before it`, async () => {
    const { gate, stream, settle } = crowdedGate()
    gate.recordReceived(RAFT, MiB)
    gate.recordReceived(RAFT, 3 * MiB)
    await settle(0, isFlushed)
    assert.equal(gate.nextGrant(stream), 1)
    await settle(1, isFlushed)
    assert.equal(gate.nextGrant(stream), 1 + MiB)
  })

  test(`${flush} releases its deferred grant, and further frames start no other`, async () => {
    const { gate, stream, flushes, due, settle } = crowdedGate()
    gate.recordReceived(RAFT, 3 * MiB)
    assert.deepEqual([gate.nextGrant(stream), gate.nextGrant(stream), flushes.length], [1, 1, 2])
    await settle(1, isFlushed)
    assert.deepEqual([due.length, gate.nextGrant(stream)], [1, 1 + MiB])
  })
}

for (const [name, cluster, answers] of [
  ['Raft and requests in a small cluster need', { stores: 3, clients: 2 }, 3 * 24],
  ['Raft beside many clients needs', { stores: 2, clients: 60 }, undefined],
] as const) {
  test(`${name} no confirmation from the broker`, async () => {
    const reader = await SlowReader.connect(cluster)
    reader.wire.answersFlushes = false
    reader.send(24, reader.stores)
    await reader.read()
    assert.equal(reader.items, 24 * cluster.stores)
    if (answers !== undefined) assert.equal(reader.answers, answers)
  })
}

test('a stream gets credit while the backlog of other streams persists', async () => {
  const reader = await SlowReader.connect({ stores: 25 })
  // The last store has the smallest window, so its items need several grants.
  const [busy, ...others] = reader.stores.toReversed()
  for (let i = 0; i < 16; i++) busy?.send('reader', 'raft', MESSAGE)
  let requests = 0
  // Their small requests take long to use up their credit.
  const loop = (peer: Transport): void =>
    peer.request('reader', MESSAGE.subarray(0, 100_000), 60_000, () => {
      if (++requests < 1_000) loop(peer)
    })
  for (const peer of others) loop(peer)
  reader.world.clock.settle()
  await reader.read(() => reader.items === 16)
  // Each of three grants waits for two passes through the backlog: one for the flush, and one for the items.
  assert.ok(requests < 8 * others.length, `${requests} requests were answered first`)
})

test('credit is granted again after the connection is lost during a backlog', async () => {
  const reader = await SlowReader.connect({ stores: 20 })
  reader.send(8)
  await reader.read(() => reader.items >= 20)
  const { hub, clock } = reader.world
  hub.stop()
  hub.start()
  clock.settle()
  reader.items = 0
  reader.send(8)
  // A probe tells the reader that the frames in flight were lost.
  clock.advance(250)
  await reader.read()
  assert.equal(reader.items, 8 * 20)
})

test('a grant that was deferred for an earlier instance of a peer is not released', () => {
  const stream = new Peers('c', IDENTITY).streamFrom('b', RAFT, 0)
  assert.ok(stream !== undefined)
  stream.receive(50 * MiB, 1, MiB, 0)
  assert.equal(stream.deferGrant(MiB), 51 * MiB)
  stream.restart()
  stream.receive(1, 1, MiB, 0)
  assert.equal(stream.releaseGrant(51 * MiB), false)
  assert.equal(stream.nextGrant(MiB), 1 + MiB)
})
