/** A deferrable write is held until another write arrives, a request depends on it, or a timeout expires. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KeyMap } from '../../../src/base/index.ts'
import { NO_ACCESS } from '../../../src/machine/index.ts'
import { newLockSet } from '../../../src/machine/kv/txn/lock-set.ts'
import { LockTable } from '../../../src/machine/kv/txn/lock-table.ts'
import { type Call, LocalCall } from '../../../src/store/replica/call.ts'
import type { Replica } from '../../../src/store/replica/replica.ts'
import { WaitingWrites } from '../../../src/store/replica/waiting-writes.ts'
import { WriteBarrier } from '../../../src/store/replica/write-barrier.ts'
import { VirtualClock } from '../../support/clocks/virtual-clock.ts'
import { bareLoop, stubReplica } from '../bare-loop.ts'

const HOLDER = { id: 'somebody        ', home: 'a', deadlineMs: 10_000, part: 1, number: 7 }

function setUp() {
  const clock = new VirtualClock()
  const loop = bareLoop({ clock })
  const replica = (): Replica => Object.assign(stubReplica({}), { writes: new WaitingWrites(), machine: {} })
  const call = (isDeferrable?: true): Call =>
    new LocalCall(
      { kind: 'write', shard: 7, rangeEpoch: 1, command: Uint8Array.of(), isDeferrable },
      0,
      5_000,
      () => {},
    )
  const write = (to: Replica, isDeferrable?: true): Call => {
    const made = call(isDeferrable)
    loop.submitWrite(to, made)
    return made
  }
  return { clock, loop, one: replica(), other: replica(), call, write }
}

/** Compares calls by identity. */
function assertQueued({ writes }: Replica, calls: readonly Call[]): void {
  assert.deepEqual(
    writes.takeQueued().map((call) => calls.indexOf(call)),
    calls.map((_, position) => position),
  )
}

test('deferred writes are queued ahead of the next write to any shard', () => {
  const { one, other, write } = setUp()
  const deferred = [write(one, true), write(one, true)]
  const elsewhere = write(other, true)
  assert.deepEqual([one.writes.hasQueued, one.dirty, other.writes.hasQueued], [false, false, false])
  assertQueued(one, [...deferred, write(one)])
  assertQueued(other, [elsewhere])
  assert.equal(other.dirty, true)
})

test('deferred writes are released 15 ms after the first one', () => {
  const { clock, one, other, write } = setUp()
  for (let round = 0; round < 2; round++) {
    const first = write(one, true)
    clock.advance(14)
    const second = write(other, true)
    assertQueued(one, [])
    clock.advance(1)
    assertQueued(one, [first])
    assertQueued(other, [second])
  }
})

test('a write is not deferred if its shard has queued writes', () => {
  const { one, write } = setUp()
  assertQueued(one, [write(one), write(one, true)])
})

test('a lock wait releases deferred writes and prevents new deferrals', () => {
  const { loop, one, call, write } = setUp()
  const before = write(one, true)
  Object.assign(one.machine, { locks: new LockTable([newLockSet(HOLDER, new KeyMap([['x', 'write']]), [])]) })
  loop.contention.waitToRead(one, call(), { ...NO_ACCESS, reads: new Set(['x']) }, () => {})
  assertQueued(one, [before])
  assertQueued(one, [write(one, true)])
})

test('a write barrier releases deferred writes and prevents new deferrals', () => {
  const { clock, loop, one, write } = setUp()
  const before = write(one, true)
  one.barrier = new WriteBarrier()
  loop.wake(one)
  clock.advance(1)
  assertQueued(one, [before])
  assertQueued(one, [write(one, true)])
})

test('a deferred write counts as pending, and is not proposed after its removal', () => {
  const { clock, one, write } = setUp()
  const [refused, kept] = [write(one, true), write(one, true)]
  assert.equal(one.writes.size, 2)
  const [removed, ...more] = one.writes.remove((call) => call === refused)
  assert.deepEqual([removed?.call === refused, removed?.proposed, more], [true, false, []])
  clock.advance(15)
  assertQueued(one, [kept])
})
