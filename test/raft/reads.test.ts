/** ReadIndex and vouchers, one test per rule (Thesis §6.4). See also `lease-reads.test.ts`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_BYTES } from '../../src/base/index.ts'
import type { Entry, Message } from '../../src/raft/index.ts'
import { askedId, change, heartbeat, heartbeatReply, ofType, only, TestNode } from './harness/test-node.ts'

test('a confirmed read uses the commit index at the time of its request (Thesis §6.4)', () => {
  const node = new TestNode().lead(2, 3)
  const readId = askedId(node)
  const round = ofType(node.drain(), 'Heartbeat')
  assert.deepEqual(
    round.map((message) => [message.to, message.readId]),
    [
      [2, readId],
      [3, readId],
    ],
  )
  assert.deepEqual(node.reads, [])
  // The read does not wait for entries that commit later.
  node.propose('a')
  node.drain()
  node.acknowledge(2, 2)
  node.step(heartbeatReply(3, 1, 1, readId))
  node.drain()
  assert.deepEqual(node.reads, [{ readId, index: 1 }])
})

test('a round goes to the chosen voters, and to all once it is widened or shared', () => {
  const node = new TestNode().lead(2, 3)
  const recipients = (): number[] => ofType(node.drain(), 'Heartbeat').map(({ to }) => to)
  const round = node.raft.readIndex([3])
  assert.ok(round.ok)
  assert.deepEqual(recipients(), [3])
  assert.equal(node.raft.widenReadRound(round.readId), true)
  assert.deepEqual(recipients(), [2, 3])
  node.step(heartbeatReply(2, 1, 1, round.readId))
  assert.equal(node.raft.widenReadRound(round.readId), false)
  node.raft.readIndex()
  node.raft.readIndex([3])
  assert.deepEqual(recipients(), [2, 3])
})

test('each request has a new id, which a response to an older id does not confirm', () => {
  const node = new TestNode().lead(2, 3)
  const first = askedId(node)
  node.drain()
  const second = askedId(node)
  node.drain()
  assert.ok(second > first)
  node.step(heartbeatReply(2, 1, 1, first))
  node.drain()
  assert.deepEqual(
    node.reads.map((read) => read.readId),
    [first],
  )
})

test('requests in one turn share a round, and a round confirms all earlier requests', () => {
  const node = new TestNode().lead(2, 3)
  const ids = [askedId(node), askedId(node), askedId(node)]
  const round = ofType(node.drain(), 'Heartbeat')
  assert.equal(round.length, 2)
  assert.ok(round.every((message) => message.readId === ids[2]))
  node.step(heartbeatReply(2, 1, 1, ids[2]))
  node.drain()
  assert.deepEqual(
    node.reads.map((read) => read.readId),
    ids,
  )
})

test('one response does not confirm a read in a group of five', () => {
  const node = new TestNode({ voters: [1, 2, 3, 4, 5] }).lead(2, 3)
  const readId = askedId(node)
  node.drain()
  node.step(heartbeatReply(2, 1, 1, readId), heartbeatReply(2, 1, 1, readId))
  node.drain()
  assert.deepEqual(node.reads, [])
  node.step(heartbeatReply(4, 1, 1, readId))
  node.drain()
  assert.equal(node.reads.length, 1)
})

test('learners take no part in confirming reads (Thesis §4.2.1)', () => {
  const node = new TestNode({ membership: { learners: [4, 5] } }).lead(2, 3)
  const readId = askedId(node)
  assert.deepEqual(
    ofType(node.drain(), 'Heartbeat').map((message) => message.to),
    [2, 3],
  )
  node.step(heartbeatReply(4, 1, 1, readId), heartbeatReply(5, 1, 1, readId))
  node.drain()
  assert.deepEqual(node.reads, [])
})

test('in a joint membership both majorities confirm (Raft §6)', () => {
  const node = new TestNode({ voters: [1, 4, 5], membership: { votersOutgoing: [1, 2, 3] } }).lead(2, 4)
  const readId = askedId(node)
  node.drain()
  node.step(heartbeatReply(4, 1, 1, readId), heartbeatReply(5, 1, 1, readId))
  node.drain()
  assert.deepEqual(node.reads, [])
  node.step(heartbeatReply(3, 1, 1, readId))
  node.drain()
  assert.equal(node.reads.length, 1)
})

test('responses to heartbeats without a read id confirm no read', () => {
  const node = new TestNode().lead(2, 3)
  askedId(node)
  node.drain()
  node.step(heartbeatReply(2, 1, 1), heartbeatReply(3, 1, 1))
  node.drain()
  assert.deepEqual(node.reads, [])
})

test('a lost round is repeated by the next heartbeats', () => {
  const node = new TestNode().lead(2, 3)
  const readId = askedId(node)
  node.drain()
  node.tick(1)
  const again = ofType(node.drain(), 'Heartbeat')
  assert.ok(again.length === 2 && again.every((message) => message.readId === readId))
  node.step(heartbeatReply(2, 1, 1, readId))
  node.drain()
  assert.equal(node.reads.length, 1)
  node.tick(1)
  assert.ok(ofType(node.drain(), 'Heartbeat').every((message) => message.readId === 0))
})

test('a batched round goes to all voters, and the periodic heartbeat repeats it', () => {
  const node = new TestNode({ options: { batchAppends: true } }).lead(2, 3)
  node.step(heartbeatReply(3, 1, 1, 0))
  const readId = askedId(node)
  const sent = (): number[][] => ofType(node.drain(), 'Heartbeat').map((message) => [message.to, message.readId])
  const round = [
    [2, readId],
    [3, readId],
  ]
  assert.deepEqual(sent(), round)
  node.tick(1)
  assert.deepEqual(sent(), round)
  node.step(heartbeatReply(2, 1, 1, readId))
  node.drain()
  assert.deepEqual(
    node.reads.map((read) => read.readId),
    [readId],
  )
})

test('in a joint configuration a read round goes to all voters', () => {
  const node = new TestNode({ options: { batchAppends: true } }).lead(2, 3)
  const operations = [
    { kind: 'add-voter', replica: 4 },
    { kind: 'remove', replica: 3 },
  ] as const
  node.raft.applyMembership(change(operations, 'joint-explicit'))
  node.drain()
  askedId(node)
  assert.deepEqual(
    ofType(node.drain(), 'Heartbeat').map((message) => message.to),
    [2, 3, 4],
  )
})

test('reads are rejected before the first commit of the term (Raft §8)', () => {
  const node = new TestNode({ terms: [1], hardState: { term: 1, commitIndex: 1 }, appliedIndex: 1 })
  node.elect(2)
  assert.deepEqual(node.raft.readIndex(), { ok: false, reason: 'no-commit-in-term', leader: 1 })
  node.acknowledge(2, 2)
  assert.equal(node.raft.readIndex().ok, true)
})

test('a non-leader rejects a read and returns the leader', () => {
  const node = new TestNode()
  assert.deepEqual(node.raft.readIndex(), { ok: false, reason: 'not-leader', leader: 0 })
  node.step(heartbeat(2, 1, 1))
  assert.deepEqual(node.raft.readIndex(), { ok: false, reason: 'not-leader', leader: 2 })
  node.raft.campaign()
  assert.deepEqual(node.raft.readIndex(), { ok: false, reason: 'not-leader', leader: 0 })
})

test('a sole voter confirms a read immediately', () => {
  const node = new TestNode({ voters: [1], membership: { learners: [2] } })
  node.elect()
  const readId = askedId(node)
  assert.deepEqual(ofType(node.drain(), 'Heartbeat'), [])
  assert.deepEqual(node.reads, [{ readId, index: 1 }])
})

test('a single voter has to commit in its term first, like any leader', () => {
  const node = new TestNode({ voters: [1], options: { asyncStorage: true } })
  node.raft.campaign()
  const vote = node.takeReady().append
  assert.ok(vote)
  node.finishWrite(vote)
  assert.deepEqual(node.raft.readIndex(), { ok: false, reason: 'no-commit-in-term', leader: 1 })
})

test('a deposed leader drops pending reads and reports the role change', () => {
  const node = new TestNode().lead(2, 3)
  const readId = askedId(node)
  node.drain()
  node.step(heartbeat(2, 1, 2))
  node.drain()
  assert.ok(node.readies.some((ready) => ready.softState?.role === 'follower'))
  node.lead(2, 3)
  node.step(heartbeatReply(2, 1, node.term, readId), heartbeatReply(3, 1, node.term, readId))
  node.drain()
  assert.deepEqual(node.reads, [])
})

test('read ids keep increasing across terms, so old confirmations do not match', () => {
  const node = new TestNode().lead(2, 3)
  const first = askedId(node)
  node.drain()
  node.step(heartbeat(2, 1, 2))
  node.drain()
  node.lead(2, 3)
  const second = askedId(node)
  node.drain()
  assert.ok(second > first)
  node.step(heartbeatReply(2, 1, 1, second))
  node.drain()
  assert.deepEqual(node.reads, [])
})

test('a follower echoes the read id immediately', () => {
  const node = new TestNode({ options: { asyncStorage: true } })
  node.step(heartbeat(2, 1, 1, 0, 42))
  assert.equal(only([...node.takeReady().messages], 'HeartbeatReply').readId, 42)
})

test('shrinking the quorum confirms pending reads', () => {
  const node = new TestNode({ voters: [1, 2], options: { asyncStorage: true } }).lead(2)
  node.raft.proposeMembership(change([{ kind: 'remove', replica: 2 }]))
  node.drain()
  node.acknowledge(2, 2)
  const { append: work, apply } = node.takeReady()
  assert.ok(work && apply)
  node.finishWrite(work)
  const readId = askedId(node)
  node.takeReady()
  assert.deepEqual(node.reads, [])
  node.finishApplying(apply.entries)
  node.takeReady()
  assert.deepEqual(node.reads, [{ readId, index: 2 }])
})

// ---- Forwarding ----

const FORWARDING = { options: { forwardReads: true } }

test('a follower forwards ReadIndex with forwardReads', () => {
  const node = new TestNode({ id: 2, ...FORWARDING })
  node.step(heartbeat(1, 2, 1))
  node.drain()
  const readId = askedId(node)
  const request = only(node.drain(), 'ReadIndex')
  assert.deepEqual([request.to, request.readId], [1, readId])

  const leader = new TestNode().lead(2, 3)
  leader.step(request)
  const round = ofType(leader.drain(), 'Heartbeat')
  assert.equal(round.length, 2)
  leader.step(heartbeatReply(3, 1, 1, round[0]?.readId ?? 0))
  const reply = only(leader.drain(), 'ReadIndexReply')
  assert.deepEqual([reply.to, reply.readId, reply.index], [2, readId, 1])
  assert.deepEqual(leader.reads, [])
  node.step(reply)
  node.drain()
  assert.deepEqual(node.reads, [{ readId, index: 1 }])
})

const VOUCHING = { options: { forwardReads: true, vouchedReads: true } }

test('a forwarded ReadIndex with a voucher needs no round in a group of three', () => {
  const node = new TestNode({ id: 2, ...VOUCHING })
  node.step(heartbeat(1, 2, 1))
  node.drain()
  const readId = askedId(node)
  const request = only(node.drain(), 'ReadIndex')
  assert.deepEqual([request.term, request.senderTerm], [0, 1])

  const leader = new TestNode().lead(2, 3)
  leader.step(request)
  const answer = only(leader.drain(), 'ReadIndexReply')
  assert.deepEqual([answer.to, answer.readId, answer.index], [2, readId, 1])

  // A voucher is insufficient if it has another term, comes from one of five voters, or comes from a learner.
  const [five, learned] = [new TestNode({ voters: [1, 2, 3, 4, 5] }), new TestNode({ membership: { learners: [4] } })]
  for (const [asked, message] of [
    [leader, { ...request, senderTerm: leader.term + 1 }],
    [leader, { ...request, senderTerm: leader.term - 1 }],
    [five.lead(2, 3), { ...request, senderTerm: five.term }],
    [learned.lead(2, 3), { ...request, from: 4, senderTerm: learned.term }],
  ] as const) {
    asked.step(message)
    const sent = asked.drain()
    assert.deepEqual(ofType(sent, 'ReadIndexReply'), [])
    assert.ok(ofType(sent, 'Heartbeat').length > 0, 'a round')
  }
})

test('a ReadIndex response advances the commit index only where the log is known to match the leader', () => {
  const entry = (index: number, term: number): Entry => ({ index, term, type: 'normal', data: EMPTY_BYTES })
  const asked = (terms: readonly number[], options = VOUCHING.options): TestNode => {
    const node = new TestNode({ id: 2, options })
    const entries = terms.map((term, i) => entry(i + 1, term))
    const prev = { prevLogIndex: 0, prevLogTerm: 0, leaderCommit: 0 }
    node.step({ type: 'AppendEntries', from: 1, to: 2, term: 3, ...prev, entries })
    node.drain()
    return node
  }
  const answer = (index: number): Message => ({ type: 'ReadIndexReply', from: 1, to: 2, term: 3, readId: 9, index })
  const commitOf = (node: TestNode, index: number): number => {
    node.step(answer(index))
    return node.raft.commitIndex
  }
  assert.equal(commitOf(asked([2, 3, 3]), 2), 2)
  assert.equal(commitOf(asked([2, 3]), 7), 2, 'the commit index is capped at the last local entry')
  assert.equal(commitOf(asked([2, 2]), 2), 0, 'the log tail may conflict with the leader')
  assert.equal(commitOf(asked([2, 3], { forwardReads: true, vouchedReads: false }), 2), 0)
})

test('a leader postpones forwarded reads until the first commit of its term (Raft §8)', () => {
  const node = new TestNode()
  node.elect(2)
  node.step({ type: 'ReadIndex', from: 2, to: 1, term: 0, readId: 5, senderTerm: 1 })
  assert.deepEqual(node.drain(), [])
  node.acknowledge(1, 2)
  const { to, readId, index } = only(node.drain(), 'ReadIndexReply')
  assert.deepEqual({ to, readId, index }, { to: 2, readId: 5, index: 1 })
})

test('ids of forwarded reads differ across restarts', () => {
  let next = 0
  const random = { below: (bound: number) => (next = (next + 7919) % bound) }
  const lives = [1, 2].map(() => {
    const node = new TestNode({ id: 2, options: { forwardReads: true, random } })
    node.step(heartbeat(1, 2, 1))
    return askedId(node)
  })
  assert.notEqual(lives[0], lives[1])
})

test('a response from the leader of an older term is ignored', () => {
  const node = new TestNode({ id: 2, ...FORWARDING, hardState: { term: 3 } })
  node.step({ type: 'ReadIndexReply', from: 1, to: 2, term: 2, readId: 5, index: 9 })
  node.drain()
  assert.deepEqual(node.reads, [])
})

// ---- Vouchers ----

test('a voucher for the current term replaces the heartbeat round in a group of three', () => {
  const node = new TestNode().lead(2, 3)
  assert.equal(node.raft.vouchedReadIndex(2, node.term), 1)
  node.propose('a')
  node.drain()
  assert.equal(node.raft.vouchedReadIndex(3, node.term), 1, 'not committed yet')
  node.acknowledge(2, 2)
  node.drain()
  assert.equal(node.raft.vouchedReadIndex(3, node.term), 2)
  assert.deepEqual(ofType(node.drain(), 'Heartbeat'), [], 'no heartbeat round is sent')
})

test('a voucher is rejected if its term differs or the two replicas are not a quorum', () => {
  const node = new TestNode().lead(2, 3)
  for (const term of [node.term - 1, node.term + 1]) assert.equal(node.raft.vouchedReadIndex(2, term), undefined)
  assert.equal(node.raft.vouchedReadIndex(1, node.term), undefined, 'the leader counts only once')
  assert.equal(node.raft.vouchedReadIndex(9, node.term), undefined, 'a non-member')
  const five = new TestNode({ voters: [1, 2, 3, 4, 5] }).lead(2, 3)
  assert.equal(five.raft.vouchedReadIndex(2, five.term), undefined)
  const learners = new TestNode({ membership: { learners: [4] } }).lead(2, 3)
  assert.equal(learners.raft.vouchedReadIndex(4, learners.term), undefined)
  const joint = new TestNode({ voters: [1, 2, 4], membership: { votersOutgoing: [1, 2, 3] } }).lead(2, 3)
  assert.equal(joint.raft.vouchedReadIndex(4, joint.term), undefined, 'a quorum of one half only')
  assert.equal(joint.raft.vouchedReadIndex(3, joint.term), undefined, 'a quorum of the other half only')
  assert.equal(joint.raft.vouchedReadIndex(2, joint.term), 1)
})

test('vouchers are rejected by non-leaders and before the first commit of the term (Raft §8)', () => {
  const follower = new TestNode()
  follower.step(heartbeat(2, 1, 1))
  assert.equal(follower.raft.vouchedReadIndex(2, follower.term), undefined)
  const node = new TestNode()
  node.raft.campaign()
  node.drain()
  node.step({ type: 'RequestVoteReply', from: 2, to: 1, term: node.term, granted: true, commitIndex: 0, commitTerm: 0 })
  node.drain()
  assert(node.raft.isLeader)
  assert.equal(node.raft.vouchedReadIndex(2, node.term), undefined)
  node.acknowledge(1, 2)
  node.drain()
  assert.equal(node.raft.vouchedReadIndex(2, node.term), 1)
  node.step(heartbeat(3, 1, node.term + 1))
  assert.equal(node.raft.vouchedReadIndex(2, node.term), undefined, 'deposed')
})
