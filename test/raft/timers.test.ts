/** Election and heartbeat timers (Raft §5.2, Thesis §4.2.3). The random source always picks the minimum timeout. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  append,
  ELECTION_TICKS,
  heartbeat,
  ofType,
  only,
  TestNode,
  voteReply,
  voteRequest,
} from './harness/test-node.ts'

/** Runs an action one tick before the timeout, then ticks as long again. No campaign means that the timer was reset. */
function windsTimer(node: TestNode, happen: () => void): boolean {
  node.tick(ELECTION_TICKS - 1)
  assert.equal(node.raft.role, 'follower')
  happen()
  node.drain()
  node.tick(ELECTION_TICKS - 1)
  return node.raft.role === 'follower'
}

test('a follower without leader messages campaigns exactly at its timeout (Raft §5.2)', () => {
  const node = new TestNode()
  node.tick(ELECTION_TICKS - 2)
  assert.equal(node.raft.isAboutToCampaign, false)
  node.tick(1)
  assert.deepEqual([node.raft.role, node.raft.isAboutToCampaign], ['follower', true])
  node.tick(1)
  assert.deepEqual([node.raft.role, node.raft.isAboutToCampaign], ['candidate', false])
})

test('the timeout is randomized for each election, between one and two times electionTicks (Raft §5.2)', () => {
  const draws: number[] = []
  const random = {
    below: (bound: number) => {
      draws.push(bound)
      return bound - 1
    },
  }
  const node = new TestNode({ options: { random } })
  node.tick(2 * ELECTION_TICKS - 2)
  assert.equal(node.raft.role, 'follower')
  const before = draws.length
  node.tick(1)
  assert.equal(node.raft.role, 'candidate')
  assert.ok(draws.length > before)
  assert.ok(draws.every((bound) => bound === ELECTION_TICKS))
})

test('a candidate starts a new election after a timeout (Raft §5.2)', () => {
  const node = new TestNode()
  node.tick(ELECTION_TICKS)
  node.tick(ELECTION_TICKS)
  assert.deepEqual([node.raft.role, node.term], ['candidate', 2])
})

test('a heartbeat resets the election timer (Raft §5.2)', () => {
  const node = new TestNode()
  node.step(heartbeat(2, 1, 1))
  assert.equal(
    windsTimer(node, () => node.step(heartbeat(2, 1, 1))),
    true,
  )
})

test('AppendEntries resets the election timer even if it is rejected (Raft §5.2)', () => {
  const node = new TestNode()
  node.step(heartbeat(2, 1, 1))
  assert.equal(
    windsTimer(node, () => node.step(append(2, 1, 1, [0, 0], [1]))),
    true,
  )
  const other = new TestNode()
  other.step(heartbeat(2, 1, 1))
  assert.equal(
    windsTimer(other, () => other.step(append(2, 1, 1, [9, 1], [1]))),
    true,
  )
})

test('a message from a stale leader does not reset the election timer (Raft §5.2)', () => {
  const node = new TestNode({ hardState: { term: 5 } })
  assert.equal(
    windsTimer(node, () => node.step(heartbeat(2, 1, 4))),
    false,
  )
})

test('granting a vote resets the election timer (Raft §5.2)', () => {
  const node = new TestNode({ hardState: { term: 5 } })
  // Use the current term, so that only the grant can reset the timer.
  assert.equal(
    windsTimer(node, () => node.step(voteRequest(2, 1, 5, [0, 0]))),
    true,
  )
})

test('rejecting a vote does not reset the election timer (Raft §5.2)', () => {
  const node = new TestNode({ hardState: { term: 5 }, terms: [1] })
  assert.equal(
    windsTimer(node, () => node.step(voteRequest(2, 1, 5, [0, 0]))),
    false,
  )
})

test('granting a PreVote does not reset the election timer (Thesis §9.6)', () => {
  const node = new TestNode({ hardState: { term: 5 } })
  assert.equal(
    windsTimer(node, () => node.step(voteRequest(2, 1, 6, [0, 0], { type: 'PreVote' }))),
    false,
  )
})

test('forgetLeader does not reset the election timer', () => {
  const node = new TestNode()
  node.step(heartbeat(2, 1, 1))
  assert.equal(
    windsTimer(node, () => node.raft.forgetLeader()),
    false,
  )
})

test('vote requests are ignored for exactly electionTicks after a leader message (Thesis §4.2.3)', () => {
  const node = new TestNode({ options: { checkQuorum: true, random: { below: (bound) => bound - 1 } } })
  node.step(heartbeat(2, 1, 1))
  node.drain()
  node.tick(ELECTION_TICKS - 1)
  node.step(voteRequest(3, 1, 2, [9, 1]))
  assert.deepEqual(node.drain(), [])
  assert.equal(node.term, 1)
  node.tick(1)
  node.step(voteRequest(3, 1, 2, [9, 1]))
  assert.equal(only(node.drain(), 'RequestVoteReply').granted, true)
})

test('a leader with an active quorum ignores vote requests (Thesis §4.2.3)', () => {
  const node = new TestNode({ options: { checkQuorum: true } }).lead(2)
  node.step(voteRequest(3, 1, 9, [9, 1]))
  assert.deepEqual(node.drain(), [])
  assert.equal(node.raft.role, 'leader')
})

test('a follower can vote immediately after forgetLeader', () => {
  const node = new TestNode({ options: { checkQuorum: true } })
  node.step(heartbeat(2, 1, 1))
  node.drain()
  node.raft.forgetLeader()
  node.step(voteRequest(3, 1, 2, [9, 1]))
  assert.equal(only(node.drain(), 'RequestVoteReply').granted, true)
})

test('forgetLeader has no effect in lease mode', () => {
  const node = new TestNode({ options: { checkQuorum: true, readMode: 'lease' } })
  node.step(heartbeat(2, 1, 1))
  node.raft.forgetLeader()
  assert.equal(node.raft.leader, 2)
})

test('a leader sends heartbeats to all voters and learners every interval, in id order (Raft §5.2)', () => {
  const node = new TestNode({ voters: [1, 2, 10], membership: { learners: [9, 33] }, options: { heartbeatTicks: 3 } })
  node.elect(10)
  node.tick(2)
  assert.deepEqual(node.drain(), [])
  node.tick(1)
  assert.deepEqual(
    ofType(node.drain(), 'Heartbeat').map((message) => message.to),
    [2, 9, 10, 33],
  )
})

test('a leader never campaigns', () => {
  const node = new TestNode().lead(2)
  node.tick(10 * ELECTION_TICKS)
  node.raft.campaign()
  assert.deepEqual([node.raft.role, node.term], ['leader', 1])
})

test('ticks of an idle follower produce no work', () => {
  const node = new TestNode()
  node.step(heartbeat(2, 1, 1))
  node.drain()
  node.tick(ELECTION_TICKS - 1)
  assert.equal(node.raft.hasReady(), false)
  node.step(voteReply(2, 1, 1, true))
  assert.equal(node.raft.hasReady(), false)
})
