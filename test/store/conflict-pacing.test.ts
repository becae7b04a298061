/** The timing of conflict responses for a hot key or range. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KeySpan } from '../../src/protocol/index.ts'
import { ConflictPacing } from '../../src/store/contention/conflict-pacing.ts'
import { type Call, LocalCall } from '../../src/store/replica/call.ts'
import type { Replica } from '../../src/store/replica/replica.ts'
import { VirtualClock } from '../transport/clocks.ts'

const REPLICA = { group: 2 } as Replica

function race() {
  const clock = new VirtualClock()
  let record = new Uint8Array(8)
  const proposed: string[] = []
  const submitters = new Map<Call, () => void>()
  const pacing = new ConflictPacing(clock, { peek: () => record }, (_, call) => submitters.get(call)?.())
  const responded: number[] = []
  let losers = 0
  const lose = (count: number, key: string | KeySpan = 'a', timeoutMs = 10_000): void => {
    for (let i = 0; i < count; i++) {
      const loser = losers++
      const call = { deadlineMs: clock.nowMs() + timeoutMs, respond: () => responded.push(loser) } as unknown as Call
      pacing.reject(key, call, { kind: 'done' })
    }
  }
  const write = (): void => {
    record = new Uint8Array(8)
    pacing.releaseWritten()
  }
  const propose = (who: string, key = 'a', timeoutMs = 10_000): void => {
    const writer = { ranges: [], written: [key] }
    const call = new LocalCall({ kind: 'identify', store: who }, clock.nowMs(), timeoutMs, (reply) => {
      if (reply.kind === 'error') proposed.push(`${who} ${reply.error.code} ${reply.error.outcome}`)
    })
    const submit = (): void => {
      if (!pacing.defers(writer, REPLICA, call)) proposed.push(who)
    }
    submitters.set(call, submit)
    submit()
  }
  const commit = (key: string, ranges: KeySpan[] = [], timeoutMs = 10_000): void =>
    pacing.committed({ ranges, written: [key] }, { deadlineMs: clock.nowMs() + timeoutMs } as Call)
  return { clock, pacing, responded, proposed, lose, propose, commit, write }
}

test('the first conflict is returned immediately, then one per write in FIFO order', () => {
  const { pacing, responded, lose, write } = race()
  lose(4)
  pacing.releaseWritten()
  assert.deepEqual(responded, [0])
  write()
  pacing.releaseWritten()
  assert.deepEqual(responded, [0, 1])
  lose(1, 'another key')
  write()
  assert.deepEqual(responded, [0, 1, 4, 2])
  pacing.close()
  assert.deepEqual(responded, [0, 1, 4, 2, 3])
})

test('without further writes, all responses are released quickly and the key is dropped', () => {
  const { clock, pacing, responded, lose } = race()
  lose(1_000)
  clock.advance(55)
  assert.equal(new Set(responded).size, 1_000)
  clock.advance(50)
  assert.equal(pacing.isEmpty, true)
  lose(1)
  assert.equal(responded.length, 1_001)
})

test('the loser with the earliest deadline is released first', () => {
  const { responded, lose, write } = race()
  for (const timeoutMs of [9_000, 8_000, 6_000, 7_000]) lose(1, 'a', timeoutMs)
  for (let i = 0; i < 3; i++) write()
  assert.deepEqual(responded, [0, 2, 3, 1])
})

test('a transaction waits only while a recent loser on its key is much closer to its deadline', () => {
  const { clock, proposed, lose, propose } = race()
  lose(1, 'a', 5_000)
  propose('young')
  propose('as old', 'a', 5_400)
  propose('elsewhere', 'b')
  clock.advance(15)
  assert.deepEqual(proposed.splice(0), ['as old', 'elsewhere'])
  clock.advance(10)
  assert.deepEqual(proposed.splice(0), ['young'])
  clock.advance(80)
  propose('later')
  assert.deepEqual(proposed, ['later'])
})

test('a loser that retries keeps the turn until it commits, but delays a transaction by at most 100 ms', () => {
  const { clock, proposed, lose, propose, commit } = race()
  lose(1, 'a', 5_000)
  clock.advance(60)
  lose(1, 'a', 4_940)
  propose('first')
  clock.advance(60)
  lose(1, 'a', 4_880)
  propose('second')
  assert.equal(proposed.length, 0)
  clock.advance(40)
  assert.deepEqual(proposed, ['first'])
  commit('a', [], 4_840)
  clock.advance(5)
  assert.deepEqual(proposed, ['first', 'second'])
})

test('separate calls with a short timeout do not count as retries', () => {
  const { clock, proposed, lose, propose } = race()
  lose(1, 'a', 5_000)
  clock.advance(20)
  lose(1, 'a', 5_000)
  propose('young')
  clock.advance(25)
  assert.deepEqual(proposed, ['young'])
})

test('a waiting transaction is rejected, and never proposed, when its replica is removed or the store stops', () => {
  const { clock, pacing, proposed, lose, propose } = race()
  lose(1, 'a', 5_000)
  propose('removed')
  pacing.replicaRemoved(REPLICA)
  clock.advance(30)
  propose('stopped')
  pacing.close()
  clock.advance(200)
  assert.deepEqual(proposed, ['removed NOT_LEADER none', 'stopped DRAINING none'])
})

test('range conflicts are released one per commit in the range, even if the scans stop at different keys', () => {
  const { responded, lose, commit } = race()
  for (const end of ['p/2', 'p/2', 'p/3', 'p/4']) lose(1, { start: 'p/', end })
  lose(1, { start: 'q/', end: 'q0' })
  commit('p/2')
  commit('a', [{ start: 'p/', end: 'p/2' }])
  assert.deepEqual(responded, [0, 4])
  commit('p/1')
  assert.deepEqual(responded, [0, 4, 1])
  commit('p/5', [{ start: 'p/', end: 'p/6' }])
  assert.deepEqual(responded, [0, 4, 1, 2])
})

test('no response is held for more than 100 ms', () => {
  const { clock, responded, lose, write } = race()
  lose(500)
  for (let ms = 0; ms < 100; ms += 2) {
    assert.ok(responded.length <= 50)
    write()
    clock.advance(2)
  }
  assert.equal(responded.length, 500)
})

test('responses near their deadline or beyond the limits are not held', () => {
  const { responded, lose } = race()
  lose(2)
  lose(1, 'a', 150)
  assert.deepEqual(responded, [0, 2])
  lose(1_000)
  assert.deepEqual(responded, [0, 2, 1_002])
  for (let key = 1; key < 64; key++) lose(1, String(key))
  const before = responded.length
  lose(3, 'one key too many')
  assert.equal(responded.length - before, 3)
})
