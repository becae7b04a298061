/**
 * Flow control of Raft snapshots: bandwidth and concurrency limits, and cancellation. Uses the real sender and receiver
 * with a manual clock and manual message delivery.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Shard } from '../../../shard-map/index.ts'
import { type EventRecord, type EventSink, LIMITS } from '../../../src/base/index.ts'
import { createMachine } from '../../../src/node/machines.ts'
import { decodeSnapshotItem, encodeSnapshotItem, type SnapshotItem } from '../../../src/protocol/index.ts'
import type { DataStore } from '../../../src/storage/index.ts'
import { ByteBudget } from '../../../src/store/raft-snapshots/byte-budget.ts'
import { SnapshotReceiver } from '../../../src/store/raft-snapshots/snapshot-receiver.ts'
import { SnapshotSender } from '../../../src/store/raft-snapshots/snapshot-sender.ts'
import type { Replica } from '../../../src/store/replica/replica.ts'
import { encodeDescriptor, encodeStateRecord } from '../../../src/store/replica/state-record.ts'
import type { Transport } from '../../../src/transport/index.ts'
import { bootstrapped } from '../../support/builders/map-arbitraries.ts'
import { VirtualClock } from '../../support/clocks/virtual-clock.ts'
import { tableOf } from '../table.ts'

const CHUNK = LIMITS.snapshotChunkBytesMax
const membership = { voters: [1, 2, 3], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }

/** Runs all pending promise callbacks. */
async function quiet(clock: VirtualClock): Promise<void> {
  for (let i = 0; i < 50; i++) {
    clock.settle()
    await Promise.resolve()
  }
}

/** Advances time in small steps, running promise callbacks in between. */
async function pass(clock: VirtualClock, ms: number, stepMs = 10): Promise<void> {
  for (let passed = 0; passed < ms; passed += stepMs) {
    clock.advance(stepMs)
    await quiet(clock)
  }
}

function shardAt(group: number): Shard {
  const shard = bootstrapped(3, 6).shards[group]
  assert(shard !== undefined)
  return shard
}

function stateOf(shard: Shard): Uint8Array {
  return encodeStateRecord(
    50,
    2,
    encodeDescriptor({ replica: 1, shard, membership, merging: undefined, absorbed: [] }),
    new Uint8Array(0),
  )
}

/** A replica stub with the fields that transfers use. */
function replicaOf(group: number): Replica & { members: Map<number, string>; reports: boolean[] } {
  const shard = shardAt(group)
  const members = new Map([1, 2, 3, 4].map((id) => [id, `s${id}`]))
  const reports: boolean[] = []
  return {
    group: shard.id,
    id: 2,
    shard,
    members,
    reports,
    installing: false,
    storeOf: (id: number) => members.get(id),
    raft: { term: 1, commitIndex: 0, reportSnapshot: (_: number, ok: boolean) => reports.push(ok) },
  } as unknown as Replica & { members: Map<number, string>; reports: boolean[] }
}

interface Sent {
  readonly atMs: number
  readonly to: string
  readonly item: SnapshotItem
}

class Wire {
  readonly clock = new VirtualClock()
  readonly sent: Sent[] = []
  readonly events: EventRecord[] = []
  readonly sink: EventSink = { emit: (event) => this.events.push(event as EventRecord), wants: () => false }
  onSend: (to: string, item: SnapshotItem) => void = () => {}

  readonly transport = {
    send: (to: string, _: string, bytes: Uint8Array) => {
      const item = decodeSnapshotItem(bytes)
      assert(item !== undefined)
      this.sent.push({ atMs: this.clock.nowMs(), to, item })
      this.onSend(to, item)
      return true
    },
    flush: () => {},
  } as unknown as Transport

  chunks(): Sent[] {
    return this.sent.filter(({ item }) => item.kind === 'chunk')
  }
}

function exporting(chunks: number): { data: DataStore; cancelled: () => number } {
  let cancelled = 0
  const data = {
    exportSnapshot: (group: number) => {
      let left = chunks
      const shard = [0, 1, 2, 3, 4].map(shardAt).find(({ id }) => id === group)
      assert(shard !== undefined)
      return {
        state: Promise.resolve(stateOf(shard)),
        next: () => Promise.resolve(left-- > 0 ? new Uint8Array(CHUNK) : undefined),
        cancel: () => cancelled++,
      }
    },
  } as unknown as DataStore
  return { data, cancelled: () => cancelled }
}

function install(to: number) {
  return {
    type: 'InstallSnapshot',
    from: 1,
    to,
    term: 1,
    snapshot: { index: 50, term: 2, membership },
  } as Parameters<SnapshotSender['send']>[1]
}

function senderOn(wire: Wire, data: DataStore, bytesPerSecond: number): SnapshotSender {
  const budget = new ByteBudget(wire.clock)
  budget.bytesPerSecond = bytesPerSecond
  const options = { data, transport: wire.transport, clock: wire.clock, events: wire.sink }
  return new SnapshotSender(
    options,
    () => {},
    () => assert.fail(),
    budget,
    7,
  )
}

test('a budget serves reservations in order and does not accumulate unused time', () => {
  const clock = new VirtualClock()
  const budget = new ByteBudget(clock)
  assert.deepEqual([budget.reserve(1 << 30), budget.reserve(1 << 30)], [0, 0], 'an unlimited budget causes no delay')
  budget.bytesPerSecond = 1000
  assert.deepEqual([budget.reserve(500), budget.reserve(500), budget.reserve(1)], [0, 500, 1000])
  clock.advance(10_000)
  assert.deepEqual([budget.reserve(2000), budget.reserve(1)], [0, 2000])
  budget.bytesPerSecond = 1_000_000
  clock.advance(2001)
  assert.deepEqual([budget.reserve(1000), budget.reserve(1)], [0, 1])
})

test('transfers share the bandwidth limit of the sender and respect their credit', async () => {
  const wire = new Wire()
  const { data } = exporting(20)
  const sender = senderOn(wire, data, 4 * CHUNK)
  wire.onSend = (to, item) => {
    if (item.kind === 'chunk') wire.clock.after(5, () => sender.acknowledged(to, item.transfer, item.sequence))
  }
  for (const group of [0, 1]) sender.send(replicaOf(group), install(2))
  await pass(wire.clock, 5_000)
  const count = wire.chunks().length
  assert.ok(count >= 19 && count <= 22, `${count} chunks in 5 s at 4 a second`)
  for (let second = 0; second < 5; second++) {
    const within = wire.chunks().filter(({ atMs }) => atMs > second * 1000 && atMs <= (second + 1) * 1000)
    assert.ok(within.length <= 5, `${within.length} chunks in second ${second}`)
  }
  const perTransfer = new Set(wire.chunks().map(({ item }) => ('transfer' in item ? item.transfer : 0)))
  assert.equal(perTransfer.size, 2, 'both make progress')
})

test('a transfer times out without credit, but not because of a low bandwidth limit', async () => {
  const wire = new Wire()
  const { data, cancelled } = exporting(6)
  const sender = senderOn(wire, data, 64 * 1024)
  const replica = replicaOf(0)
  wire.onSend = (to, item) => {
    if (item.kind === 'chunk') sender.acknowledged(to, item.transfer, item.sequence)
  }
  sender.send(replica, install(2))
  await pass(wire.clock, 45_000, 100)
  assert.equal(wire.chunks().length, 6)
  assert.equal(cancelled(), 0)
  wire.onSend = () => {}
  await pass(wire.clock, 300_000, 1_000)
  assert.equal(cancelled(), 1)
  assert.deepEqual(replica.reports, [false])
})

test('a transfer to a removed member is aborted, and the receiver is notified', async () => {
  const wire = new Wire()
  const { data, cancelled } = exporting(1_000)
  const sender = senderOn(wire, data, 8 * CHUNK)
  const replica = replicaOf(0)
  wire.onSend = (to, item) => {
    if (item.kind === 'chunk') sender.acknowledged(to, item.transfer, item.sequence)
  }
  sender.send(replica, install(4))
  await pass(wire.clock, 2_000)
  assert.ok(wire.chunks().length > 5)
  sender.membersChanged(replica)
  assert.equal(sender.active, 1, 'it is still a member')
  replica.members.delete(4)
  sender.membersChanged(replica)
  assert.deepEqual([sender.active, cancelled()], [0, 1])
  const before = wire.chunks().length
  await pass(wire.clock, 5_000)
  assert.equal(wire.chunks().length, before)
  const last = wire.sent.at(-1)
  assert.ok(last?.item.kind === 'aborted' && last.to === 's4')
  assert.match(last.item.reason, /has left the group/)
  assert.deepEqual(replica.reports, [false])
})

test('a replaced transfer is not reported to the core, and the log is retained from the requested index', async () => {
  const wire = new Wire()
  const { data, cancelled } = exporting(3)
  const sender = senderOn(wire, data, 64 * CHUNK)
  const replica = replicaOf(0)
  const { snapshot, ...rest } = install(4)
  const earlier = { ...rest, snapshot: { ...snapshot, index: 20 } }
  sender.send(replica, earlier)
  await quiet(wire.clock)
  const begun = (): SnapshotItem[] => wire.sent.flatMap(({ item }) => (item.kind === 'begin' ? [item] : []))
  const [first] = begun()
  assert.ok(first?.kind === 'begin' && first.index === 50, 'the exported state is newer than the requested index')
  assert.equal(sender.retainIndex(replica), 20)
  sender.send(replica, install(4))
  await pass(wire.clock, 1_000)
  assert.deepEqual([sender.active, cancelled(), replica.reports], [1, 1, []])
  const second = begun()[1]
  assert(second?.kind === 'begin')
  for (let sequence = 0; sequence <= 3; sequence++) {
    sender.acknowledged('s4', second.transfer, sequence)
    await pass(wire.clock, 1_000)
  }
  assert.deepEqual([sender.active, replica.reports], [0, [true]])
})

test('at most two transfers run, and the sender backs off after a rejection', async () => {
  const wire = new Wire()
  const { data } = exporting(1_000)
  const sender = senderOn(wire, data, CHUNK)
  const replicas = [0, 1, 2].map(replicaOf)
  for (const replica of replicas) sender.send(replica, install(2))
  await quiet(wire.clock)
  assert.equal(sender.active, 2)
  assert.deepEqual(
    replicas.map(({ reports }) => reports),
    [[], [], [false]],
  )
  const begun = wire.sent.flatMap(({ item }) => (item.kind === 'begin' ? [item.transfer] : []))
  sender.aborted('s2', begun[0] ?? 0, 'no slot', true)
  assert.equal(sender.active, 1)
  const [, , third] = replicas
  assert(third !== undefined)
  sender.send(third, install(2))
  assert.equal(sender.active, 1, 'not yet')
  sender.send(third, install(3))
  assert.equal(sender.active, 2, 'another receiver')
  sender.cancel(third)
  await pass(wire.clock, 600)
  sender.send(third, install(2))
  assert.equal(sender.active, 2)
  sender.stop()
})

test('a receiver limits its bandwidth and concurrency, and drops aborted transfers', async () => {
  const wire = new Wire()
  const cancelled: number[] = []
  const data = {
    importSnapshot: (group: number) => ({
      write: () => Promise.resolve(),
      finish: () => Promise.resolve(new Uint8Array(0)),
      cancel: () => {
        cancelled.push(group)
        return Promise.resolve()
      },
    }),
  } as unknown as DataStore
  const budget = new ByteBudget(wire.clock)
  budget.bytesPerSecond = 2 * CHUNK
  const receiver = new SnapshotReceiver({
    data,
    transport: wire.transport,
    clock: wire.clock,
    events: wire.sink,
    createMachine,
    table: tableOf([0, 1, 2, 3, 4].map(replicaOf)),
    budget,
    received: () => {},
    receive: () => {},
    rebuild: () => assert.fail('no rebuild was requested'),
    displace: () => Promise.resolve(() => {}),
  })
  const begin = (at: number, store: string, transfer: number): void =>
    receiver.handle(store, {
      kind: 'begin',
      transfer,
      group: shardAt(at).id,
      from: 1,
      to: 2,
      term: 1,
      index: 50,
      indexTerm: 2,
      state: stateOf(shardAt(at)),
    })
  begin(0, 's1', 1)
  begin(1, 's3', 2)
  begin(3, 's4', 5)
  begin(4, 's4', 6)
  begin(2, 's1', 3)
  const [refusal] = wire.sent
  assert.ok(refusal?.item.kind === 'aborted' && refusal.item.transfer === 3 && refusal.to === 's1')
  assert.deepEqual([refusal.item.isBusy, wire.events], [true, []])
  for (const transfer of [5, 6]) receiver.handle('s4', { kind: 'aborted', transfer, reason: 'cancelled' })
  await quiet(wire.clock)
  cancelled.length = 0
  for (let sequence = 0; sequence < 4; sequence++) {
    receiver.handle('s1', { kind: 'chunk', transfer: 1, sequence, bytes: new Uint8Array(CHUNK) })
    receiver.handle('s3', { kind: 'chunk', transfer: 2, sequence, bytes: new Uint8Array(CHUNK) })
  }
  await quiet(wire.clock)
  const credits = (): number[] =>
    wire.sent.flatMap(({ item, atMs }) => (item.kind === 'acknowledged' ? [Math.round(atMs)] : []))
  assert.deepEqual(credits(), [0])
  await pass(wire.clock, 1_600)
  assert.deepEqual(credits(), [0, 500, 1000, 1500])
  receiver.handle('s1', { kind: 'aborted', transfer: 1, reason: 'replica 2 has left the group' })
  await quiet(wire.clock)
  assert.deepEqual(cancelled, [shardAt(0).id])
  assert.equal(receiver.active, 1)
  const before = wire.sent.length
  await pass(wire.clock, 5_000)
  // Only the remaining transfer receives further credit.
  const late = wire.sent.slice(before)
  assert.ok(late.length > 0 && late.every(({ to, item }) => to === 's3' && item.kind === 'acknowledged'))
  begin(2, 's1', 4)
  assert.equal(receiver.active, 2)
  // Store s3 dies, while s1 keeps sending.
  for (let sequence = 0; sequence < 10; sequence++) {
    receiver.handle('s1', { kind: 'chunk', transfer: 4, sequence, bytes: new Uint8Array(1) })
    await quiet(wire.clock)
    wire.clock.advance(10_000)
    receiver.sweep(wire.clock.nowMs())
  }
  assert.deepEqual([receiver.active, cancelled], [1, [shardAt(0).id, shardAt(1).id]])
  receiver.stop()
})

test('waiting for a slot of the receiver is not a failure', async () => {
  const rejections = [
    [{ reason: 'no slot', isBusy: true }, 'snapshot_deferred'],
    [{ reason: 'the disk is full' }, 'snapshot_failed'],
  ] as const
  for (const [rejection, type] of rejections) {
    const wire = new Wire()
    const { data, cancelled } = exporting(1_000)
    const sender = senderOn(wire, data, CHUNK)
    const replica = replicaOf(0)
    sender.send(replica, install(2))
    await quiet(wire.clock)
    const transfer = wire.sent[0]?.item.transfer ?? assert.fail()
    const item = decodeSnapshotItem(encodeSnapshotItem({ kind: 'aborted', transfer, ...rejection }))
    assert(item?.kind === 'aborted')
    sender.aborted('s2', transfer, item.reason, item.isBusy)
    await quiet(wire.clock)
    const types = wire.events.map((event) => event.type)
    assert.deepEqual(types, ['snapshot_created', 'snapshot_sending', type])
    assert.deepEqual([sender.active, cancelled(), replica.reports], [0, 1, [false]])
  }
})

test('the next export overlaps an installation, up to four transfers in all', async () => {
  const wire = new Wire()
  const sender = senderOn(wire, exporting(1).data, 64 * CHUNK)
  for (const group of [0, 1, 2, 3, 4]) {
    sender.send(replicaOf(group), install(2))
    await pass(wire.clock, 100)
  }
  assert.deepEqual([sender.active, wire.sent.filter(({ item }) => item.kind === 'end').length], [4, 4])
  assert.equal(sender.exports, 0)
  sender.stop()
})

test('installations occupy the slots of a receiver until they end, and keep their senders waiting', async () => {
  const wire = new Wire()
  const installing: (() => void)[] = []
  const bulk = { installedBatches: 0 }
  const groups = [0, 1, 2, 3, 4]
  const importSnapshot = (group: number) => ({
    write: async () => {},
    finish: async () => stateOf(groups.map(shardAt).find(({ id }) => id === group) ?? assert.fail()),
    install: () => new Promise<void>((resolve) => installing.push(resolve)),
  })
  const receiver = new SnapshotReceiver({
    data: { importSnapshot, bulk } as unknown as DataStore,
    transport: wire.transport,
    clock: wire.clock,
    events: wire.sink,
    createMachine,
    table: tableOf(groups.map(replicaOf)),
    budget: new ByteBudget(wire.clock),
    received: (_, snapshot) => void snapshot.install(),
    receive: () => {},
    rebuild: () => assert.fail('no rebuild was requested'),
    displace: () => Promise.resolve(() => {}),
  })
  const send = async (transfer: number): Promise<void> => {
    const shard = shardAt(transfer)
    const position = { from: 1, to: 2, term: 1, index: 50, indexTerm: 2 }
    receiver.handle('s1', { kind: 'begin', transfer, group: shard.id, ...position, state: stateOf(shard) })
    receiver.handle('s1', { kind: 'chunk', transfer, sequence: 0, bytes: new Uint8Array(1) })
    receiver.handle('s1', { kind: 'end', transfer, chunks: 1 })
    await quiet(wire.clock)
  }
  for (const group of groups) await send(group)
  assert.equal(installing.length, 4)
  installing[0]?.()
  await quiet(wire.clock)
  await send(4)
  assert.equal(installing.length, 5)
  const keepalivesAfter = (ms: number): SnapshotItem[] => {
    wire.sent.length = 0
    receiver.sweep(wire.clock.nowMs() + ms)
    return wire.sent.map(({ item }) => item)
  }
  const expected = [1, 2, 3, 4].map((transfer) => ({ kind: 'acknowledged', transfer, sequence: 0 }))
  for (let minute = 1; minute <= 8; minute++) {
    bulk.installedBatches++
    assert.deepEqual(keepalivesAfter(minute * 60_000), expected)
  }
  assert.deepEqual(keepalivesAfter(9 * 60_000), expected)
  assert.deepEqual(keepalivesAfter(10 * 60_000), [], 'no batch was written for two minutes')
})

test('a free slot goes to the store that has waited longest, unless it stops retrying', async () => {
  const wire = new Wire()
  const sender = senderOn(wire, exporting(1_000).data, CHUNK)
  const [first, second, third] = [replicaOf(0), replicaOf(1), replicaOf(2)]
  for (const replica of [first, second]) sender.send(replica, install(2))
  sender.send(third, install(3))
  sender.cancel(first)
  sender.send(first, install(2))
  assert.equal(sender.active, 1)
  sender.send(third, install(3))
  assert.equal(sender.active, 2)
  sender.cancel(third)
  await pass(wire.clock, 3_100)
  sender.send(third, install(3))
  assert.equal(sender.active, 2)
  sender.stop()
})

test('a receiver that keeps rejecting is offered all groups in rotation', async () => {
  const wire = new Wire()
  const { data } = exporting(1)
  const sender = senderOn(wire, data, 64 * CHUNK)
  const replicas = [0, 1, 2].map(replicaOf)
  const offered: number[] = []
  wire.onSend = (to, item) => {
    if (item.kind !== 'begin') return
    offered.push(item.group)
    // Simulate a receiver on which a lagging shard overlaps this group.
    wire.clock.after(2, () => sender.aborted(to, item.transfer, 'another shard holds keys of this range here'))
  }
  // All groups retry on every heartbeat, always in the same order.
  for (let beat = 0; beat < 60; beat++) {
    for (const replica of replicas) sender.send(replica, install(2))
    await pass(wire.clock, 100)
  }
  const counts = replicas.map(({ group }) => offered.filter((each) => each === group).length)
  assert.ok(Math.min(...counts) >= 4, `offered ${counts.join(', ')} times`)
  assert.ok(Math.max(...counts) - Math.min(...counts) <= 2, `offered ${counts.join(', ')} times`)
  assert.ok(offered.length <= 2 * 12 + 2, `${offered.length} offers in 6 s: the sender does not back off`)
  sender.stop()
})
