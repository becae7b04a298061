/** Heartbeat-based lease reads, one test per rule (Thesis §6.4.1). */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { askedId, ELECTION_TICKS, heartbeatReply, ofType, TestNode, voteRequest } from './harness/test-node.ts'

const LEASE = { options: { checkQuorum: true, readMode: 'lease' as const } }

/** A leader whose heartbeat round was just confirmed. */
function leaderWithLease(): TestNode {
  const node = new TestNode(LEASE).lead(2, 3)
  node.tick(1)
  answerHeartbeats(node, 2)
  return node
}

function answerHeartbeats(node: TestNode, ...from: number[]): void {
  const readId = ofType(node.drain(), 'Heartbeat')[0]?.readId ?? 0
  node.step(...from.map((one) => heartbeatReply(one, 1, node.term, readId)))
  node.drain()
}

test('a leader with a lease confirms a read immediately (Thesis §6.4.1)', () => {
  const node = leaderWithLease()
  const readId = askedId(node)
  assert.deepEqual(ofType(node.drain(), 'Heartbeat'), [])
  assert.deepEqual(node.reads, [{ readId, index: 1 }])
})

test('before the first confirmed round, a read falls back to ReadIndex', () => {
  const node = new TestNode(LEASE).lead(2, 3)
  const readId = askedId(node)
  assert.equal(ofType(node.drain(), 'Heartbeat').length, 2)
  assert.deepEqual(node.reads, [])
  node.step(heartbeatReply(2, 1, 1, readId))
  node.drain()
  assert.equal(node.reads.length, 1)
})

test('a lease expires before the voters can elect another leader (Thesis §6.4.1)', () => {
  const node = leaderWithLease()
  // A replica that received the same heartbeat can vote from tick E. The margin is one tick on each side.
  node.tick(ELECTION_TICKS - 2)
  askedId(node)
  node.drain()
  assert.equal(node.reads.length, 1)
  node.tick(1)
  node.drain()
  askedId(node)
  node.drain()
  assert.equal(node.reads.length, 1)
  assert.equal(node.raft.role, 'leader')
})

test('a minority cannot renew the lease', () => {
  const node = new TestNode({ voters: [1, 2, 3, 4, 5], ...LEASE }).lead(2, 3)
  node.tick(1)
  answerHeartbeats(node, 2)
  askedId(node)
  node.drain()
  assert.deepEqual(node.reads, [])
})

test('sending TimeoutNow disables the lease for the rest of the term (Thesis §6.4.1)', () => {
  const node = leaderWithLease()
  node.raft.transferLeader(2)
  node.drain()
  askedId(node)
  node.drain()
  assert.deepEqual(node.reads, [])
  // The message may still be in transit long after the transfer is aborted.
  for (let i = 0; i < 3 * ELECTION_TICKS; i++) {
    node.tick(1)
    answerHeartbeats(node, 2, 3)
  }
  assert.equal(node.raft.status().transferee, 0)
  const before = node.reads.length
  askedId(node)
  node.drain()
  assert.equal(node.reads.length, before)
})

test('a lease ends when the leader steps down', () => {
  const node = leaderWithLease()
  node.step(voteRequest(2, 1, 5, [9, 1], { leadershipTransfer: true }))
  node.drain()
  node.elect(2)
  node.acknowledge(node.raft.lastIndex, 2)
  askedId(node)
  node.drain()
  assert.deepEqual(node.reads, [])
})

test('lease reads require CheckQuorum', () => {
  assert.throws(() => new TestNode({ options: { readMode: 'lease' } }), /lease reads require checkQuorum/)
})
