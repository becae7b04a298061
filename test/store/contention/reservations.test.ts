/** The rules of a leader's reservations, on a replica that consists of a lock table. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KeyMap } from '../../../src/base/index.ts'
import { accessOf, encodeKvCommand, type KvCommand, KvMachine, NO_ACCESS } from '../../../src/machine/index.ts'
import { newLockSet } from '../../../src/machine/kv/txn/lock-set.ts'
import { LockTable } from '../../../src/machine/kv/txn/lock-table.ts'
import type { Reply, RequestOf, Ticket } from '../../../src/protocol/index.ts'
import { Reservations } from '../../../src/store/contention/reservations.ts'
import { type Call, LocalCall } from '../../../src/store/replica/call.ts'
import { draining } from '../../../src/store/replica/errors.ts'
import type { Replica } from '../../../src/store/replica/replica.ts'
import { WaitingWrites } from '../../../src/store/replica/waiting-writes.ts'
import { VirtualClock } from '../../support/clocks/virtual-clock.ts'

const holder = (id: string) => ({ id: id.padEnd(16), home: 'a', deadlineMs: 10_000, part: 0, number: 1 })
const remove = (key: string) => ({ kind: 'delete', key, condition: { kind: 'none' } }) as const

/** Each character of `reads` and `writes` is a key. */
function sets(reads: string, writes: string) {
  return { checks: [...reads].map((key) => ({ key, revision: 1 })), ranges: [], operations: [...writes].map(remove) }
}
const commit = (reads: string, writes: string): KvCommand => ({
  kind: 'transaction',
  rangeEpoch: 1,
  ...sets(reads, writes),
})
const prepare = (reads: string, writes: string): KvCommand => ({
  kind: 'prepare',
  rangeEpoch: 1,
  attempt: holder('new'),
  part: 0,
  proposedMs: 0,
  transaction: sets(reads, writes),
})

class Leader {
  readonly clock = new VirtualClock()
  readonly locks = new LockTable()
  readonly resumed: string[] = []
  readonly resolved: string[] = []
  readonly replies: Reply[] = []
  readonly replica: Replica
  readonly reservations = new Reservations({
    storeId: 's1',
    clock: this.clock,
    wake: () => this.clock.soon(() => this.reservations.advance(this.replica)),
    onBlocked() {},
    resolve: ({ key }) => this.resolved.push(key),
  })

  constructor() {
    const { transactionStep, comparison } = new KvMachine({ start: '', end: undefined, epoch: { range: 1 } })
    const machine = { locks: this.locks, transactionStep, comparison }
    this.replica = { group: 7, machine, writes: new WaitingWrites() } as unknown as Replica
  }

  ticket(id: number, ageMs = 0, fields: Partial<Ticket> = {}): Ticket {
    const startedMs = this.clock.wallMs() - ageMs
    return { id, isReturning: true, startedMs, ageMs, remainingMs: 10_000, workMs: 100, ...fields }
  }

  write(command: KvCommand, fields: Partial<RequestOf<'write'>> = {}, timeoutMs = 10_000): Call {
    const request = { kind: 'write', shard: 7, rangeEpoch: 1, command: encodeKvCommand(command), ...fields } as const
    return new LocalCall(request, this.clock.nowMs(), timeoutMs, (reply) => this.replies.push(reply))
  }

  admits(...write: Parameters<Leader['write']>): boolean {
    return this.reservations.admits(this.replica, this.write(...write))
  }

  /** Releases the locks of `released` and takes those of `taken` in one batch. Each holder locks the key `k<id>`. */
  apply(released: string, taken: string): void {
    for (const id of released) this.locks.release(holder(id))
    for (const id of taken) this.locks.add(newLockSet(holder(id), new KeyMap([[`k${id}`, 'write']]), []))
    this.reservations.advance(this.replica)
  }

  scan(name: string): void {
    const call = new LocalCall({ kind: 'locks', shard: 7, rangeEpoch: 1 }, this.clock.nowMs(), 10_000, () => {})
    const access = { ...NO_ACCESS, scanned: [{ start: 'k', end: 'l' }] }
    this.reservations.waitForLock(this.replica, { call, access, resume: () => this.resumed.push(name) }, false)
  }

  lose(name: string, command: KvCommand, ticket?: Ticket, timeoutMs?: number): void {
    const call = this.write(command, { ticket }, timeoutMs)
    const wait = { call, access: this.reservations.accessOf(call), resume: () => this.resumed.push(name) }
    const turn = { takesLocks: command.kind === 'prepare', isOptional: true, isLost: () => true }
    this.reservations.waitForTurn(this.replica, { ...wait, ...turn }, ticket)
    this.clock.advance(1)
  }

  win(command: KvCommand, ticket?: Ticket): void {
    const call = this.write(command, { ticket })
    assert.equal(this.reservations.admits(this.replica, call), true)
    this.reservations.applied(this.replica, call, { kind: 'operations', results: [] })
    this.reservations.advance(this.replica)
  }
}

test('a drain starts once a request is overtaken, rejects only conflicting prepares, and is followed by a gap', () => {
  const leader = new Leader()
  const admits = (reads: string, writes: string) => leader.admits(prepare(reads, writes), { ticket: leader.ticket(1) })
  leader.apply('', '1')
  leader.scan('first')
  leader.clock.advance(10)
  assert.equal(admits('', 'k'), true)
  leader.apply('1', '2')
  leader.clock.advance(10)
  assert.deepEqual([admits('', 'k'), admits('k', 'l'), leader.admits(commit('k', 'k'))], [false, true, true])
  assert.equal(leader.admits(prepare('', 'k'), { ticket: leader.ticket(1, 20) }), true, 'an older transaction')
  assert.deepEqual(
    [undefined, true as const].map((isOverdue) => leader.admits(prepare('', 'k'), { isOverdue })),
    [false, true],
  )
  leader.apply('2', '')
  assert.deepEqual(leader.resumed, ['first'])
  leader.apply('', '3')
  leader.scan('second')
  leader.apply('3', '4')
  leader.clock.advance(60)
  assert.equal(admits('', 'k'), true)
  leader.clock.advance(25)
  assert.equal(admits('', 'k'), false)
})

test('a stuck lock is resolved once, and the requests behind it hold nothing back', () => {
  const leader = new Leader()
  const admits = (key: string) => leader.admits(prepare('', key), { ticket: leader.ticket(9) })
  leader.apply('', '1')
  leader.scan('scan')
  leader.apply('1', '2')
  leader.lose('turn', { ...commit('x', 'x'), operations: [remove('k2')] } as KvCommand, leader.ticket(1))
  leader.clock.advance(480)
  assert.deepEqual([leader.resolved, admits('k'), admits('x')], [[], false, false])
  leader.clock.advance(540)
  assert.deepEqual([leader.resolved, admits('k'), admits('x')], [['k2'], true, true])
  leader.scan('later scan')
  leader.clock.advance(600)
  assert.equal(admits('k'), true)
  leader.apply('2', '')
  assert.deepEqual(leader.resumed.sort(), ['later scan', 'scan', 'turn'])
})

test('a blocked write waits for a prepare in the log, and then keeps its keys until it is proposed', () => {
  const leader = new Leader()
  const { reservations, replica } = leader
  replica.writes.proposed(1, 1, leader.write(prepare('k', '')))
  const call = leader.write({ kind: 'operations', rangeEpoch: 1, atomic: false, operations: [remove('k')] })
  const resume = () => leader.resumed.push('write')
  reservations.waitForLock(replica, { call, access: reservations.accessOf(call), resume }, false)
  leader.clock.advance(20)
  assert.deepEqual(leader.resumed, [])
  replica.writes.applied(1, 1, assert.fail as () => void)
  leader.clock.advance(100)
  assert.deepEqual([leader.resumed, leader.admits(prepare('k', ''))], [['write'], false])
  assert.equal(reservations.admits(replica, call), true)
  assert.equal(leader.admits(prepare('k', '')), true)
})

test('turns go to the oldest transaction, and hold back only younger ones that would invalidate it', () => {
  const leader = new Leader()
  const tickets = [10, 30, 20].map((ageMs, id) => leader.ticket(id, ageMs))
  leader.lose('holder', commit('k', 'kc'), leader.ticket(7, 50))
  for (const ticket of tickets) leader.lose(String(ticket.id), commit('k', 'k'), ticket)
  const admits = (command: KvCommand) => leader.admits(command, { ticket: leader.ticket(9) })
  assert.deepEqual([commit('k', 'k'), prepare('', 'k'), prepare('', 'c')].map(admits), [false, false, false])
  assert.deepEqual([commit('k', 'x'), commit('x', 'c'), prepare('kc', 'y')].map(admits), [true, true, true])
  assert.equal(leader.admits({ kind: 'delete-range', rangeEpoch: 1, start: 'j', end: 'l', keysMax: 10 }), false)
  const blind: KvCommand = { kind: 'operations', rangeEpoch: 1, atomic: true, operations: [remove('k')] }
  assert.deepEqual(
    [{}, { isControl: true }, { isOverdue: true as const }].map((fields) => leader.admits(blind, fields)),
    [false, true, true],
  )
  assert.equal(leader.admits(prepare('k', 'k'), { ticket: leader.ticket(9), isOverdue: true }), true)
  leader.win(commit('k', 'kc'), leader.ticket(7, 50))
  leader.win(commit('k', 'k'), tickets[1])
  assert.deepEqual(leader.resumed, ['holder', '1', '2'])
})

test('all runs of a transaction have the same rank, whatever their delay', () => {
  const leader = new Leader()
  const [older, younger] = [leader.ticket(1, 1, { startedMs: 1e12 }), leader.ticket(2, 0, { startedMs: 1e12 + 1 })]
  leader.lose('younger', commit('k', 'k'), younger)
  leader.clock.advance(100)
  assert.equal(leader.admits(commit('k', 'k'), { ticket: older }), true)
})

test('a wrong clock neither gains nor loses a place', () => {
  const leader = new Leader()
  const skewed = (id: number, byMs: number) => leader.ticket(id, 0, { startedMs: leader.clock.wallMs() + byMs })
  for (const [id, byMs] of [0, 60_000, 0, -60_000].entries())
    leader.lose(String(id), commit('k', 'k'), skewed(id, byMs))
  for (const id of [0, 1, 2]) leader.win(commit('k', 'k'), leader.ticket(id))
  assert.deepEqual(leader.resumed, ['0', '1', '2', '3'])
})

test('a turn lasts twice its work, and each lapse lets two more go', () => {
  const leader = new Leader()
  for (let id = 0; id < 15; id++) leader.lose(String(id), commit('k', 'k'), leader.ticket(id))
  const counts = [195, 30, 230, 230].map((ms) => {
    leader.clock.advance(ms)
    return leader.resumed.length
  })
  assert.deepEqual(counts, [1, 3, 7, 15])
  leader.clock.advance(300)
  const { fired } = leader.clock
  leader.clock.advance(10_000)
  assert.equal(leader.clock.fired, fired, 'the timer has stopped')
})

test('a turn that is asked for again does not get shorter', () => {
  const leader = new Leader()
  for (const workMs of [500, 0]) leader.lose('holder', commit('k', 'k'), leader.ticket(1, 0, { workMs }))
  leader.clock.advance(900)
  assert.equal(leader.admits(commit('k', 'k'), { ticket: leader.ticket(2) }), false)
})

test('a turn that is asked for again ends by the deadline of its transaction', () => {
  const leader = new Leader()
  leader.lose('holder', commit('k', 'k'), leader.ticket(1, 0, { workMs: 500 }))
  leader.lose('holder', commit('k', 'k'), leader.ticket(1, 0, { remainingMs: 300 }))
  const admitsAfter = (ms: number) => {
    leader.clock.advance(ms)
    return leader.admits(commit('k', 'k'), { ticket: leader.ticket(2) })
  }
  assert.deepEqual([admitsAfter(250), admitsAfter(100)], [false, true])
})

test('a turn that is granted late ends by the deadline of its transaction', () => {
  const leader = new Leader()
  leader.lose('first', commit('k', 'k'), leader.ticket(1, 0, { workMs: 2_000 }))
  leader.lose('late', commit('k', 'k'), leader.ticket(2, 0, { workMs: 5_000 }))
  const admitsAfter = (ms: number) => {
    leader.clock.advance(ms)
    return leader.admits(commit('k', 'k'), { ticket: leader.ticket(3) })
  }
  assert.deepEqual([admitsAfter(9_900), admitsAfter(200)], [false, true])
})

/** The holder's turn lapses at 1,120 ms. The waits of two turns behind it have timed out, and two more are waiting. */
function withTurnsAway(): Leader {
  const leader = new Leader()
  leader.lose('holder', commit('k', 'k'), leader.ticket(1, 0, { workMs: 550 }))
  for (const id of [2, 3]) {
    const call = leader.write(commit('k', 'k'), {}, 2_000)
    const wait = { call, access: leader.reservations.accessOf(call), resume() {} }
    const turn = { takesLocks: false, isOptional: false, isLost: () => true }
    leader.reservations.waitForTurn(leader.replica, { ...wait, ...turn }, leader.ticket(id, 0, { workMs: 2_000 }))
    leader.clock.advance(1)
  }
  for (const id of [4, 5]) leader.lose(`t${id}`, commit('k', 'k'), leader.ticket(id))
  leader.clock.advance(1_050)
  assert.equal(leader.replies.length, 2)
  return leader
}

test('a turn whose wait has timed out keeps its place for a moment', () => {
  const leader = withTurnsAway()
  leader.win(commit('k', 'k'), leader.ticket(1, 1_055))
  assert.deepEqual(leader.resumed, ['holder'])
  leader.clock.advance(500)
  assert.deepEqual(leader.resumed, ['holder', 't4'])
})

test('a turn that is away neither causes a lapse, nor takes its benefit, nor grows into a full turn', () => {
  const lapsed = withTurnsAway()
  lapsed.reservations.release(lapsed.replica, lapsed.write(commit('k', 'k')), lapsed.ticket(2))
  lapsed.clock.advance(20)
  assert.deepEqual(lapsed.resumed, ['holder'])
  lapsed.clock.advance(100)
  assert.deepEqual(lapsed.resumed, ['holder', 't4', 't5'])
  const leader = withTurnsAway()
  leader.win(commit('k', 'k'), leader.ticket(1, 1_055))
  const call = leader.write(commit('k', 'k'), { ticket: leader.ticket(2, 1_054) })
  assert.equal(leader.reservations.admits(leader.replica, call), true)
  leader.reservations.applied(leader.replica, call, { kind: 'conflict', index: 0 })
  leader.clock.advance(500)
  assert.deepEqual(leader.resumed, ['holder', 't4'])
})

test('a transaction that takes an open turn does not inherit its length', () => {
  const leader = new Leader()
  leader.lose('slow', prepare('k', 'k'), leader.ticket(1, 0, { isReturning: false, workMs: 1_000 }))
  const call = leader.write(prepare('k', 'k'))
  const wait = { call, access: leader.reservations.accessOf(call), resume() {} }
  const turn = { takesLocks: true, isOptional: true, isLost: () => false }
  leader.reservations.waitForTurn(
    leader.replica,
    { ...wait, ...turn },
    leader.ticket(2, 0, { isReturning: false, workMs: 40 }),
  )
  const admitsAfter = (ms: number) => {
    leader.clock.advance(ms)
    return leader.admits(commit('k', 'k'), { ticket: leader.ticket(3) })
  }
  assert.deepEqual([admitsAfter(50), admitsAfter(100)], [false, true])
})

test('an open turn goes to a caller without a ticket that is not much further from its deadline', () => {
  const leader = new Leader()
  for (const name of ['a', 'b']) leader.lose(name, commit('k', 'k'), undefined, 5_000)
  assert.deepEqual(
    [5_400, 5_600].map((timeoutMs) => leader.admits(commit('k', 'k'), {}, timeoutMs)),
    [true, false],
  )
  assert.equal(leader.admits(commit('k', 'k'), { ticket: leader.ticket(1, 0, { remainingMs: 100 }) }), false)
})

test('a transaction waits for half of its timeout, or for 100 ms without a ticket', () => {
  const leader = new Leader()
  const call = leader.write(commit('k', 'k'))
  const holder = { call, access: leader.reservations.accessOf(call), resume: () => leader.resumed.push('holder') }
  leader.reservations.waitForTurn(
    leader.replica,
    { ...holder, takesLocks: false, isOptional: true, isLost: () => false },
    leader.ticket(1, 0, { isReturning: false, workMs: 4_000 }),
  )
  leader.clock.advance(1)
  leader.lose('ticketed', commit('k', 'k'), leader.ticket(2), 1_000)
  leader.lose('plain', commit('k', 'k'))
  const late = leader.write(commit('k', 'k'))
  const seen = [90, 20, 370, 30].map((ms) => {
    leader.clock.advance(ms)
    return [leader.resumed.length, leader.reservations.admits(leader.replica, late)]
  })
  assert.deepEqual(seen, [
    [1, false],
    [2, true],
    [2, true],
    [3, true],
  ])
})

test('a transaction without a ticket follows the rerun that is under way, for at most half of its timeout', () => {
  const leader = new Leader()
  const [first, second] = [leader.ticket(1, 10, { workMs: 400 }), leader.ticket(2, 5)]
  leader.lose('first', commit('k', 'k'), first)
  leader.lose('second', commit('k', 'k'), second)
  leader.lose('plain', commit('k', 'k'))
  leader.lose('hurried', commit('k', 'k'), undefined, 400)
  const late = [10_000, 400].map((timeoutMs) => leader.write(commit('k', 'k'), {}, timeoutMs))
  leader.clock.advance(400)
  assert.deepEqual(
    late.map((call) => leader.reservations.admits(leader.replica, call)),
    [false, true],
  )
  assert.deepEqual(leader.resumed.splice(0), ['first', 'hurried'])
  leader.win(commit('k', 'k'), first)
  leader.clock.advance(300)
  assert.deepEqual(leader.resumed.splice(0), ['plain'])
  leader.win(commit('k', 'k'))
  assert.deepEqual(leader.resumed, ['second'])
})

test('each waiting call gets one response when the leader goes, or when its transaction asks again', () => {
  const leader = new Leader()
  for (const id of [1, 2, 3, 3]) leader.lose(String(id), commit('k', 'k'), leader.ticket(id))
  leader.reservations.close(draining('none'))
  const codes = leader.replies.map((reply) => reply.kind === 'error' && reply.error.code)
  assert.deepEqual([leader.resumed, codes], [['1'], ['NOT_READY', 'DRAINING', 'DRAINING']])
})

test('the access of a command has all that it reads and writes', () => {
  const listed = (command: KvCommand) => {
    const { reads, writes, scanned, deleted } = accessOf(encodeKvCommand(command))
    return [[...reads], [...writes], scanned, deleted]
  }
  const span = { start: 'm', end: 'n' }
  const transaction = {
    kind: 'transaction',
    rangeEpoch: 1,
    ...sets('rw', 'w'),
    ranges: [{ ...span, found: [] }],
  } as const
  assert.deepEqual(listed(transaction), [['r', 'w'], ['w'], [span], []])
  const operations = [{ kind: 'get', key: 'r' }, remove('w')] as const
  const command = { kind: 'operations', rangeEpoch: 1, atomic: true, operations } as const
  const once = { key: 'k', fingerprint: 1, askedMs: 1, positions: [] }
  assert.deepEqual(listed({ kind: 'once', rangeEpoch: 1, once, proposedMs: 1, command }), [['r'], ['w'], [], []])
  assert.deepEqual(listed({ kind: 'delete-range', rangeEpoch: 1, ...span, keysMax: 10 }), [[], [], [], [span]])
  const block = {
    keys: ['i', 'j'],
    values: Uint8Array.of(1, 2),
    valueEnds: Uint32Array.of(1, 2),
    ttlSeconds: undefined,
  }
  assert.deepEqual(listed({ kind: 'ingest', rangeEpoch: 1, block }), [[], ['i', 'j'], [], []])
  assert.deepEqual(listed({ kind: 'expire', rangeEpoch: 1, clockMs: 2, rows: [{ key: 'e', dueMs: 1 }] }), [
    [],
    ['e'],
    [],
    [],
  ])
})
