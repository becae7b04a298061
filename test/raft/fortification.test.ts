/** Leader fortification, one test per rule. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogRollbackError } from '../../src/raft/index.ts'
import {
  append,
  appendReply,
  ELECTION_TICKS,
  heartbeat,
  heartbeatReply,
  type TestNode as Node,
  ofType,
  only,
  TestNode,
  voteReply,
  voteRequest,
} from './harness/test-node.ts'

const OPTIONS = { options: { checkQuorum: true, preVote: true } }

/** A follower that fortifies replica 2 in term 1. */
function fortifyingFollower(): TestNode {
  const node = new TestNode({ ...OPTIONS, terms: [1] })
  node.step(heartbeat(2, 1, 1))
  node.drain()
  assert.equal(node.raft.fortify(2, 1, 1), true)
  node.drain()
  return node
}

/** The node's responses to vote requests for the next term and for a much later term. */
function votes(node: Node, ...terms: number[]): boolean[] {
  return terms.flatMap((term) => {
    node.step(voteRequest(3, 1, term, [5, 1]))
    return ofType(node.drain(), 'RequestVoteReply').map((reply) => reply.granted)
  })
}

test('a fortifying follower never campaigns or votes, even without leader messages', () => {
  const node = fortifyingFollower()
  node.tick(20 * ELECTION_TICKS)
  node.raft.campaign()
  assert.deepEqual(node.drain(), [])
  assert.deepEqual(votes(node, 2, 9), [])
  node.step(voteRequest(3, 1, 2, [5, 1], { type: 'PreVote' }))
  assert.deepEqual(node.drain(), [])
  assert.equal(node.term, 1)
})

test('a follower fortifies only its current leader and adopts the commit index', () => {
  const node = new TestNode({ ...OPTIONS, terms: [1, 1] })
  assert.equal(node.raft.fortify(2, 1, 1), false, 'no leader is known')
  node.step(heartbeat(2, 1, 1))
  node.drain()
  assert.equal(node.raft.fortify(3, 1, 1), false)
  assert.equal(node.raft.fortify(2, 2, 1), false)
  assert.equal(node.raft.isFortifying, false)
  assert.equal(node.raft.fortify(2, 1, 2), true)
  node.drain()
  assert.equal(node.raft.appliedIndex, 2)
  assert.throws(() => node.raft.fortify(2, 1, 3), LogRollbackError, 'acknowledged entries are missing')
})

test('a later term without a leader does not end fortification', () => {
  const node = fortifyingFollower()
  // A delayed response to an old request.
  node.step(voteReply(3, 1, 7, false))
  node.drain()
  assert.equal(node.term, 7)
  assert.deepEqual(votes(node, 7, 8), [], 'neither in that term nor in the next one')
})

test('a leader of a later term ends fortification', () => {
  const node = fortifyingFollower()
  node.step(heartbeat(3, 1, 4))
  node.drain()
  assert.equal(node.raft.isFortifying, false)
  node.tick(2 * ELECTION_TICKS)
  assert.deepEqual(votes(node, 5), [true])
})

test('a fortifying follower responds without a step only to a heartbeat of its leader that changes nothing', () => {
  const node = fortifyingFollower()
  assert.deepEqual(node.raft.quiescentReply(heartbeat(2, 1, 1, 1, 7)), heartbeatReply(1, 2, 1, 7))
  assert.equal(node.raft.quiescentReply(heartbeat(2, 1, 1, 2, 7)), undefined, 'a later commit index')
  assert.equal(node.raft.quiescentReply(heartbeat(2, 1, 2, 1, 7)), undefined, 'a later term')
  // The same replica leads again, so only the term tells the heartbeat of its deposed leadership apart.
  node.step(heartbeat(2, 1, 3))
  node.drain()
  assert.equal(node.raft.quiescentReply(heartbeat(2, 1, 3, 1, 8)), undefined, 'the election timer runs')
  assert.equal(node.raft.fortify(2, 3, 1), true)
  assert.equal(node.raft.quiescentReply(heartbeat(2, 1, 1, 1, 8)), undefined, 'an earlier term')
})

test('a leadership transfer overrides fortification', () => {
  const voter = fortifyingFollower()
  voter.step(voteRequest(3, 1, 2, [5, 1], { leadershipTransfer: true }))
  assert.equal(only(voter.drain(), 'RequestVoteReply').granted, true)
  assert.equal(voter.raft.isFortifying, false)
  const heir = fortifyingFollower()
  heir.step({ type: 'TimeoutNow', from: 2, to: 1, term: 1 })
  assert.equal(ofType(heir.drain(), 'RequestVote').length, 2)
})

test('after de-fortification a follower votes immediately and campaigns after the given delay', () => {
  const node = fortifyingFollower()
  node.raft.defortify(3)
  assert.deepEqual(votes(node, 2), [true])
  const other = fortifyingFollower()
  other.raft.defortify(3)
  other.tick(2)
  assert.deepEqual(other.drain(), [])
  other.tick(1)
  assert.equal(ofType(other.drain(), 'PreVote').length, 2)
})

test('after de-fortification a follower still follows a live leader', () => {
  const node = fortifyingFollower()
  node.raft.defortify(3)
  node.step(heartbeat(2, 1, 1))
  node.tick(ELECTION_TICKS - 1)
  assert.deepEqual(ofType(node.drain(), 'PreVote'), [])
})

test('a restarted replica that may have fortified a leader neither campaigns nor votes until released', () => {
  const { storage } = fortifyingFollower()
  const node = new TestNode({ ...OPTIONS, isFortifying: true }, storage)
  node.tick(3 * ELECTION_TICKS)
  assert.deepEqual(node.drain(), [])
  assert.deepEqual(votes(node, 5), [])
  // It still accepts messages from a leader.
  node.step(append(2, 1, 1, [1, 1], [1]))
  assert.equal(only(node.drain(), 'AppendEntriesReply').index, 2)
  assert.equal(node.raft.isFortifying, true)
  // This may be the leader that it fortified, in a term that it had not yet persisted.
  node.step(heartbeat(3, 1, 2))
  node.drain()
  assert.equal(node.raft.isFortifying, true)
  node.raft.defortify(1)
  assert.equal(node.raft.isFortifying, false)
})

test('fortifying members receive no heartbeats and count as active', () => {
  const node = new TestNode(OPTIONS).lead(2, 3)
  node.raft.setFortifiedBy(2, true)
  node.tick(1)
  assert.deepEqual(
    ofType(node.drain(), 'Heartbeat').map(({ to }) => to),
    [3],
  )
  node.tick(5 * ELECTION_TICKS)
  node.drain()
  assert.equal(node.raft.role, 'leader')
  node.raft.setFortifiedBy(2, false)
  node.tick(1)
  assert.deepEqual(
    ofType(node.drain(), 'Heartbeat').map(({ to }) => to),
    [2, 3],
    'heartbeats resume on the next tick',
  )
  node.tick(3 * ELECTION_TICKS)
  assert.equal(node.raft.isLeader, false, 'no quorum is active')
})

test('a fortifying member that lags receives heartbeats, which trigger retransmission', () => {
  const node = new TestNode(OPTIONS).lead(2, 3)
  node.raft.setFortifiedBy(2, true)
  node.raft.setFortifiedBy(3, true)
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

test('a leader can quiesce when all members are caught up, a quorum fortifies it and no work is pending', () => {
  const node = new TestNode(OPTIONS).lead(2)
  node.raft.setFortifiedBy(2, true)
  assert.equal(node.raft.canQuiesce(), false, 'replica 3 has not responded')
  assert.equal(node.raft.canQuiesce([3]), true, 'an unreachable replica may lag')
  node.acknowledge(1, 3)
  node.drain()
  assert.equal(node.raft.canQuiesce(), true)
  node.propose('one')
  assert.equal(node.raft.canQuiesce(), false)
  node.drain()
  node.step(appendReply(2, 1, 1, 2), appendReply(3, 1, 1, 2))
  assert.equal(node.raft.canQuiesce(), false, 'not applied yet')
  node.drain()
  assert.equal(node.raft.canQuiesce(), true)
  node.raft.setFortifiedBy(2, false)
  assert.equal(node.raft.canQuiesce(), false, 'the leader needs ticks for CheckQuorum')
  node.raft.setFortifiedBy(3, true)
  assert.equal(node.raft.canQuiesce(), true)
  node.raft.transferLeader(2)
  assert.equal(node.raft.canQuiesce(), false)
})

test('a lease read requires support from a quorum, in both halves of a joint configuration', () => {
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

test('there is no lease before the first commit of the term or after TimeoutNow', () => {
  const node = new TestNode(OPTIONS)
  node.elect(2, 3)
  const all = (): boolean => true
  assert.equal(node.raft.supportedReadIndex(all), undefined)
  node.acknowledge(1, 2, 3)
  node.drain()
  assert.equal(node.raft.supportedReadIndex(all), 1)
  for (const member of [2, 3]) node.raft.setFortifiedBy(member, true)
  node.raft.transferLeader(2)
  node.drain()
  node.tick(3 * ELECTION_TICKS)
  assert.equal(node.raft.isLeader, true)
  assert.equal(node.raft.status().transferee, 0)
  assert.equal(node.raft.supportedReadIndex(all), undefined, 'TimeoutNow may still be in transit')
})

test('a fortified leader steps down if no member acknowledges its entries', () => {
  const node = new TestNode(OPTIONS).lead(2, 3)
  for (const member of [2, 3]) node.raft.setFortifiedBy(member, true)
  node.propose('one')
  node.drain()
  node.tick(3 * ELECTION_TICKS)
  assert.equal(node.raft.isLeader, false)
})

/** A leader that has received no responses because it served only reads, `ticks` into an election timeout. */
function quietLeader(ticks: number): TestNode {
  const node = new TestNode(OPTIONS).lead(2, 3)
  node.raft.setFortifiedBy(2, true)
  node.raft.setFortifiedBy(3, true)
  node.tick(3 * ELECTION_TICKS + ticks)
  node.drain()
  return node
}

test('a write in flight during CheckQuorum does not depose a previously idle leader', () => {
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
