/** Support for a leader whose store is watched as a whole, one test per rule of `support.ts`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ForgottenEntriesError } from '../../src/raft/index.ts'
import {
  append,
  appendReply,
  ELECTION_TICKS,
  heartbeat,
  type TestNode as Node,
  ofType,
  only,
  TestNode,
  voteReply,
  voteRequest,
} from './harness/test-node.ts'

const OPTIONS = { options: { checkQuorum: true, preVote: true } }

/** A follower of replica 2 in term 1 that has promised it support. */
function pledged(): TestNode {
  const node = new TestNode({ ...OPTIONS, terms: [1] })
  node.step(heartbeat(2, 1, 1))
  node.drain()
  assert.equal(node.raft.pledge(2, 1, 1), true)
  node.drain()
  return node
}

/** What it answers to one who wants to lead the next term, and a much later one. */
function votes(node: Node, ...terms: number[]): boolean[] {
  return terms.flatMap((term) => {
    node.step(voteRequest(3, 1, term, [5, 1]))
    return ofType(node.drain(), 'RequestVoteReply').map((reply) => reply.granted)
  })
}

test('a pledged follower neither campaigns nor votes, however long it hears nothing', () => {
  const node = pledged()
  node.tick(20 * ELECTION_TICKS)
  node.raft.campaign()
  assert.deepEqual(node.drain(), [])
  assert.deepEqual(votes(node, 2, 9), [])
  node.step(voteRequest(3, 1, 2, [5, 1], { type: 'PreVote' }))
  assert.deepEqual(node.drain(), [])
  assert.equal(node.term, 1)
})

test('it supports only the leader that it follows, and learns from it what is committed', () => {
  const node = new TestNode({ ...OPTIONS, terms: [1, 1] })
  assert.equal(node.raft.pledge(2, 1, 1), false, 'nobody is known to lead')
  node.step(heartbeat(2, 1, 1))
  node.drain()
  assert.equal(node.raft.pledge(3, 1, 1), false)
  assert.equal(node.raft.pledge(2, 2, 1), false)
  assert.equal(node.raft.isPledged, false)
  assert.equal(node.raft.pledge(2, 1, 2), true)
  node.drain()
  assert.equal(node.raft.appliedIndex, 2)
  assert.throws(() => node.raft.pledge(2, 1, 3), ForgottenEntriesError, 'the leader knows of more than is stored here')
})

test('that another replica has come into a later term frees nobody', () => {
  const node = pledged()
  // An answer to something that this replica asked long ago.
  node.step(voteReply(3, 1, 7, false))
  node.drain()
  assert.equal(node.term, 7)
  assert.deepEqual(votes(node, 7, 8), [], 'neither in that term nor in the next one')
})

test('a later leader does: it was elected without this replica', () => {
  const node = pledged()
  node.step(heartbeat(3, 1, 4))
  node.drain()
  assert.equal(node.raft.isPledged, false)
  node.tick(2 * ELECTION_TICKS)
  assert.deepEqual(votes(node, 5), [true])
})

test('a leader that hands over gets what it wants', () => {
  const voter = pledged()
  voter.step(voteRequest(3, 1, 2, [5, 1], { leadershipTransfer: true }))
  assert.equal(only(voter.drain(), 'RequestVoteReply').granted, true)
  assert.equal(voter.raft.isPledged, false)
  const heir = pledged()
  heir.step({ type: 'TimeoutNow', from: 2, to: 1, term: 1 })
  assert.equal(ofType(heir.drain(), 'RequestVote').length, 2)
})

test('released, it votes at once and campaigns after the delay that it was given', () => {
  const node = pledged()
  node.raft.releasePledge(3)
  assert.deepEqual(votes(node, 2), [true])
  const other = pledged()
  other.raft.releasePledge(3)
  other.tick(2)
  assert.deepEqual(other.drain(), [])
  other.tick(1)
  assert.equal(ofType(other.drain(), 'PreVote').length, 2)
})

test('released, it still follows a leader that it hears', () => {
  const node = pledged()
  node.raft.releasePledge(3)
  node.step(heartbeat(2, 1, 1))
  node.tick(ELECTION_TICKS - 1)
  assert.deepEqual(ofType(node.drain(), 'PreVote'), [])
})

test('one that may have promised something before its start keeps still until it is released', () => {
  const { storage } = pledged()
  const node = new TestNode({ ...OPTIONS, isPledged: true }, storage)
  node.tick(3 * ELECTION_TICKS)
  assert.deepEqual(node.drain(), [])
  assert.deepEqual(votes(node, 5), [])
  // It follows whom it hears meanwhile.
  node.step(append(2, 1, 1, [1, 1], [1]))
  assert.equal(only(node.drain(), 'AppendEntriesReply').index, 2)
  assert.equal(node.raft.isPledged, true)
  // That may be the very leader it had promised support, in a term that it had no time to write down.
  node.step(heartbeat(3, 1, 2))
  node.drain()
  assert.equal(node.raft.isPledged, true)
  node.raft.releasePledge(1)
  assert.equal(node.raft.isPledged, false)
})

test('members that watch get no heartbeats, and count as heard', () => {
  const node = new TestNode(OPTIONS).lead(2, 3)
  node.raft.setWatching(2, true)
  node.tick(1)
  assert.deepEqual(
    ofType(node.drain(), 'Heartbeat').map(({ to }) => to),
    [3],
  )
  node.tick(5 * ELECTION_TICKS)
  node.drain()
  assert.equal(node.raft.role, 'leader')
  node.raft.setWatching(2, false)
  node.tick(1)
  assert.deepEqual(
    ofType(node.drain(), 'Heartbeat').map(({ to }) => to),
    [2, 3],
    'at once, without waiting for the next time',
  )
  node.tick(3 * ELECTION_TICKS)
  assert.equal(node.raft.isLeader, false, 'no quorum is heard')
})

test('one that watches and lacks entries is sent heartbeats, which find that out', () => {
  const node = new TestNode(OPTIONS).lead(2, 3)
  node.raft.setWatching(2, true)
  node.raft.setWatching(3, true)
  node.propose('one')
  node.drain()
  node.acknowledge(2, 3)
  node.drain()
  node.tick(1)
  assert.deepEqual(
    ofType(node.drain(), 'Heartbeat').map(({ to }) => to),
    [2],
  )
})

test('a leader is settled when every member has everything, a quorum watches and nothing is under way', () => {
  const node = new TestNode(OPTIONS).lead(2)
  node.raft.setWatching(2, true)
  assert.equal(node.raft.isSettled(), false, 'replica 3 has said nothing')
  assert.equal(node.raft.isSettled([3]), true, 'and cannot be reached')
  node.acknowledge(1, 3)
  node.drain()
  assert.equal(node.raft.isSettled(), true)
  node.propose('one')
  assert.equal(node.raft.isSettled(), false)
  node.drain()
  node.step(appendReply(2, 1, 1, 2), appendReply(3, 1, 1, 2))
  assert.equal(node.raft.isSettled(), false, 'not applied yet')
  node.drain()
  assert.equal(node.raft.isSettled(), true)
  node.raft.setWatching(2, false)
  assert.equal(node.raft.isSettled(), false, 'it has to find out whether it is still heard')
  node.raft.setWatching(3, true)
  assert.equal(node.raft.isSettled(), true)
  node.raft.transferLeader(2)
  assert.equal(node.raft.isSettled(), false)
})

test('a leader that a quorum supports may answer reads, in both halves of a joint membership', () => {
  const node = new TestNode(OPTIONS).lead(2, 3)
  assert.equal(
    node.raft.supportedReadIndex(() => false),
    undefined,
  )
  assert.equal(
    node.raft.supportedReadIndex((member) => member === 3),
    1,
  )
  const joint = new TestNode({ membership: { voters: [1, 4, 5], votersOutgoing: [1, 2, 3] }, ...OPTIONS }).lead(2, 4)
  assert.equal(
    joint.raft.supportedReadIndex((member) => member >= 4),
    undefined,
  )
  assert.equal(
    joint.raft.supportedReadIndex((member) => member === 2 || member === 4),
    1,
  )
})

test('support says nothing before an entry of the term is committed, nor once an election was handed over', () => {
  const node = new TestNode(OPTIONS)
  node.elect(2, 3)
  const all = (): boolean => true
  assert.equal(node.raft.supportedReadIndex(all), undefined)
  node.acknowledge(1, 2, 3)
  node.drain()
  assert.equal(node.raft.supportedReadIndex(all), 1)
  for (const member of [2, 3]) node.raft.setWatching(member, true)
  node.raft.transferLeader(2)
  node.drain()
  node.tick(3 * ELECTION_TICKS)
  assert.equal(node.raft.isLeader, true)
  assert.equal(node.raft.status().transferee, 0)
  assert.equal(node.raft.supportedReadIndex(all), undefined, 'the message may still be on its way')
})

test('a leader whose members watch steps down when none of them acknowledges what it has written', () => {
  const node = new TestNode(OPTIONS).lead(2, 3)
  for (const member of [2, 3]) node.raft.setWatching(member, true)
  node.propose('one')
  node.drain()
  node.tick(3 * ELECTION_TICKS)
  assert.equal(node.raft.isLeader, false)
})

/** A leader that has served only reads for a while, so that its members had nothing to answer; `ticks` into an election timeout. */
function quietLeader(ticks: number): TestNode {
  const node = new TestNode(OPTIONS).lead(2, 3)
  node.raft.setWatching(2, true)
  node.raft.setWatching(3, true)
  node.tick(3 * ELECTION_TICKS + ticks)
  node.drain()
  return node
}

test('a write that is on its way when the quorum is checked does not depose a quiet leader', () => {
  for (let ticks = 0; ticks < ELECTION_TICKS; ticks++) {
    const node = quietLeader(ticks)
    node.propose('one')
    node.drain()
    node.tick(ELECTION_TICKS)
    assert.equal(node.raft.role, 'leader', `members get a whole election timeout to answer, from tick ${ticks} too`)
    node.tick(ELECTION_TICKS)
    assert.equal(node.raft.isLeader, false, 'but no more than two')
  }
})
