/** Flow control: the probe, replicate and snapshot states, and the message and byte limits. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_MEMBERSHIP, type ProgressStatus } from '../../src/raft/index.ts'
import { appendReply, ELECTION_TICKS, heartbeatReply, ofType, only, rejection, TestNode } from './harness/test-node.ts'

function progressOf(node: TestNode, id: number): ProgressStatus {
  const progress = node.raft.status().progress.get(id)
  assert.ok(progress, `progress of ${id}`)
  return progress
}

test('a probed peer receives one message with entries at a time', () => {
  const node = new TestNode()
  node.elect(2)
  assert.deepEqual([progressOf(node, 3).state, progressOf(node, 3).isPaused], ['probe', true])
  node.propose('a')
  assert.deepEqual(node.drain(), [])
})

test('entries are pipelined to a peer in the replicate state', () => {
  const node = new TestNode().lead(2, 3)
  node.propose('a')
  node.propose('b')
  node.drain()
  const { state, matchIndex, nextIndex, inflightMessages } = progressOf(node, 2)
  assert.deepEqual([state, matchIndex, nextIndex, inflightMessages], ['replicate', 1, 4, 2])
})

test('a full in-flight window pauses sending until an acknowledgement arrives', () => {
  const node = new TestNode({ voters: [1, 2], options: { maxInflightMessages: 2 } }).lead(2)
  for (const text of ['a', 'b', 'c']) node.propose(text)
  assert.equal(ofType(node.drain(), 'AppendEntries').length, 2)
  assert.equal(progressOf(node, 2).isPaused, true)
  node.acknowledge(2, 2)
  const next = ofType(node.drain(), 'AppendEntries').filter((message) => message.entries.length > 0)
  assert.deepEqual(
    next.map((message) => message.entries.map((entry) => entry.index)),
    [[4]],
  )
})

test('an acknowledgement frees only the messages that it covers', () => {
  const node = new TestNode({ voters: [1, 2] }).lead(2)
  for (const text of ['a', 'b', 'c', 'd']) node.propose(text)
  node.drain()
  assert.equal(progressOf(node, 2).inflightMessages, 4)
  node.acknowledge(3, 2)
  assert.equal(progressOf(node, 2).inflightMessages, 2)
  // Reordered and duplicate acknowledgements free nothing.
  node.acknowledge(2, 2)
  node.acknowledge(3, 2)
  assert.equal(progressOf(node, 2).inflightMessages, 2)
  node.acknowledge(5, 2)
  assert.equal(progressOf(node, 2).inflightMessages, 0)
})

test('the in-flight window has a byte limit', () => {
  const node = new TestNode({ voters: [1, 2], options: { maxInflightBytes: 100 } }).lead(2)
  for (let i = 0; i < 5; i++) node.propose('x'.repeat(50))
  // The message that crosses the limit is sent, and the next one waits.
  assert.equal(ofType(node.drain(), 'AppendEntries').length, 2)
  assert.equal(progressOf(node, 2).isWindowFull, true)
  assert.ok(progressOf(node, 2).inflightBytes >= 100)
  node.acknowledge(2, 2)
  assert.equal(ofType(node.drain(), 'AppendEntries').filter((message) => message.entries.length > 0).length, 1)
})

test('a heartbeat response resumes a paused peer, with an empty append if the window is full', () => {
  const node = new TestNode({ voters: [1, 2], options: { maxInflightMessages: 1 } }).lead(2)
  node.propose('a')
  node.propose('b')
  node.drain()
  node.step(heartbeatReply(2, 1, 1))
  const probe = only(node.drain(), 'AppendEntries')
  assert.deepEqual([probe.prevLogIndex, probe.entries.length], [2, 0])
})

test('a message respects the size limit but contains at least one entry', () => {
  const node = new TestNode({ voters: [1, 2], options: { maxMessageBytes: 100 } })
  node.elect(2)
  node.propose('a'.repeat(30), 'b'.repeat(30), 'c'.repeat(500), 'd')
  node.drain()
  node.acknowledge(1, 2)
  const sizes = ofType(node.drain(), 'AppendEntries')
    .filter((message) => message.entries.length > 0)
    .map((message) => message.entries.map((entry) => entry.data.length))
  assert.deepEqual(sizes, [[30, 30], [500], [1]])
})

test('a stale rejection is ignored in the replicate state', () => {
  const node = new TestNode({ voters: [1, 2] }).lead(2)
  node.propose('a')
  node.drain()
  node.step(rejection(2, 1, 1, 1, [0, 0]))
  assert.deepEqual(node.drain(), [])
  assert.equal(progressOf(node, 2).state, 'replicate')
})

test('a rejection above matchIndex starts probing at matchIndex + 1', () => {
  const node = new TestNode({ voters: [1, 2] }).lead(2)
  node.propose('a')
  node.propose('b')
  node.drain()
  node.step(rejection(2, 1, 1, 2, [1, 1]))
  const probe = only(node.drain(), 'AppendEntries')
  assert.deepEqual([probe.prevLogIndex, probe.entries.length], [1, 2])
  assert.equal(progressOf(node, 2).state, 'probe')
})

test('a rejection that does not match the current probe is ignored', () => {
  const node = new TestNode({ terms: [1, 1, 1], hardState: { term: 1 } })
  node.elect(2)
  assert.equal(progressOf(node, 3).nextIndex, 4)
  node.step(rejection(3, 1, node.term, 2, [0, 0]))
  assert.deepEqual(node.drain(), [])
  assert.equal(progressOf(node, 3).nextIndex, 4)
  node.step(rejection(3, 1, node.term, 3, [1, 1]))
  assert.equal(only(node.drain(), 'AppendEntries').prevLogIndex, 1)
})

test('an acknowledgement never lowers matchIndex', () => {
  const node = new TestNode({ voters: [1, 2] }).lead(2)
  node.propose('a', 'b')
  node.drain()
  node.acknowledge(3, 2)
  node.acknowledge(2, 2)
  assert.equal(progressOf(node, 2).matchIndex, 3)
})

test('an unreachable peer is probed again from matchIndex', () => {
  const node = new TestNode({ voters: [1, 2] }).lead(2)
  node.propose('a')
  node.drain()
  node.raft.reportUnreachable(2)
  const { state, nextIndex, inflightMessages } = progressOf(node, 2)
  assert.deepEqual([state, nextIndex, inflightMessages], ['probe', 2, 0])
})

test('a withheld peer receives only heartbeats until it is resumed or the term ends', () => {
  const node = new TestNode().lead(2, 3)
  node.propose('a')
  node.drain()
  node.acknowledge(2, 2)
  node.acknowledge(2, 3)
  node.drain()
  node.raft.withhold(3, true)
  node.propose('b')
  assert.deepEqual(new Set(node.drain().map((message) => message.to)), new Set([2]))
  node.acknowledge(3, 2)
  assert.equal(node.raft.commitIndex, 3, 'the others are a quorum')
  node.tick(1)
  node.step(heartbeatReply(3, 1, node.term))
  const toThree = node.drain().filter((message) => message.to === 3)
  assert.deepEqual([...new Set(toThree.map(({ type }) => type))], ['Heartbeat'])
  node.raft.withhold(3, false)
  const sent = node.drain().filter((message) => message.to === 3)
  assert.equal(only(sent, 'AppendEntries').entries.length, 1)
})

// ---- Snapshots ----

/** A leader whose log begins at 6, so that an empty peer 3 needs a snapshot. */
function leaderWithCompactedLog(): TestNode {
  const node = new TestNode({ terms: [1, 1, 1, 1, 1], hardState: { term: 1, commitIndex: 5 } })
  node.lead(2)
  node.storage.offer = () => ({ index: 6, term: 2, membership: { ...EMPTY_MEMBERSHIP, voters: [1, 2, 3] } })
  node.storage.compact(6)
  return node
}

/** Makes peer 3 report an empty log. */
function askForSnapshot(node: TestNode): void {
  node.step(rejection(3, 1, node.term, 5, [0, 0]))
}

test('a peer that needs compacted entries receives a snapshot and no entries while it is pending (Raft §7)', () => {
  const node = leaderWithCompactedLog()
  askForSnapshot(node)
  assert.equal(only(node.drain(), 'InstallSnapshot').snapshot.index, 6)
  const { state, pendingSnapshotIndex, nextIndex, isPaused } = progressOf(node, 3)
  assert.deepEqual([state, pendingSnapshotIndex, nextIndex, isPaused], ['snapshot', 6, 7, true])
  node.propose('a')
  node.step(heartbeatReply(3, 1, node.term))
  assert.ok(node.drain().every((message) => message.to !== 3))
})

test('no snapshot is sent to an inactive peer', () => {
  const node = new TestNode({ options: { checkQuorum: true } }).lead(2, 3)
  node.propose('a', 'b', 'c')
  node.drain()
  node.acknowledge(4, 2)
  node.tick(ELECTION_TICKS)
  node.drain()
  assert.equal(progressOf(node, 3).recentlyActive, false)
  node.storage.compact(4)
  node.storage.offer = () => ({ index: 4, term: 1, membership: { ...EMPTY_MEMBERSHIP, voters: [1, 2, 3] } })
  node.raft.reportUnreachable(3)
  node.propose('d')
  assert.deepEqual(ofType(node.drain(), 'InstallSnapshot'), [])
  assert.deepEqual([progressOf(node, 3).state, progressOf(node, 3).nextIndex], ['probe', 2])
  // The peer's first response triggers the snapshot.
  node.step(heartbeatReply(3, 1, 1))
  assert.equal(ofType(node.drain(), 'InstallSnapshot').length, 1)
})

test('a peer counts as responsive for one full quorum-check interval after its last response', () => {
  const node = new TestNode({ options: { checkQuorum: true } }).lead(2, 3)
  for (const id of [2, 3]) node.step(heartbeatReply(id, 1, node.term))
  node.tick(ELECTION_TICKS)
  const heard = (): boolean[] => [2, 3].map((id) => progressOf(node, id).heardLately)
  assert.equal(progressOf(node, 2).recentlyActive, false)
  assert.deepEqual(heard(), [true, true])
  node.step(heartbeatReply(2, 1, node.term))
  node.tick(ELECTION_TICKS)
  assert.deepEqual(heard(), [true, false])
})

test('an unavailable snapshot is retried later', () => {
  const node = leaderWithCompactedLog()
  const offer = node.storage.offer
  node.storage.offer = () => ({ index: 0, term: 0, membership: EMPTY_MEMBERSHIP })
  askForSnapshot(node)
  assert.deepEqual(ofType(node.drain(), 'InstallSnapshot'), [])
  node.storage.offer = offer
  node.step(heartbeatReply(3, 1, node.term))
  assert.equal(ofType(node.drain(), 'InstallSnapshot').length, 1)
})

test('replication resumes when a peer acknowledges an index that the log covers', () => {
  const node = leaderWithCompactedLog()
  askForSnapshot(node)
  node.propose('a')
  node.drain()
  node.step(appendReply(3, 1, node.term, 6))
  assert.equal(progressOf(node, 3).state, 'replicate')
  assert.deepEqual(
    only(node.drain(), 'AppendEntries').entries.map((entry) => entry.index),
    [7],
  )
})

test('acknowledging a compacted index leaves the snapshot pending', () => {
  const node = leaderWithCompactedLog()
  askForSnapshot(node)
  node.drain()
  node.step(appendReply(3, 1, node.term, 3))
  assert.deepEqual(node.drain(), [])
  assert.deepEqual([progressOf(node, 3).state, progressOf(node, 3).pendingSnapshotIndex], ['snapshot', 6])
})

test('after a successful snapshot, the next response starts probing after the snapshot index', () => {
  const node = leaderWithCompactedLog()
  askForSnapshot(node)
  node.drain()
  node.raft.reportSnapshot(3, true)
  const { state, nextIndex, isPaused } = progressOf(node, 3)
  assert.deepEqual([state, nextIndex, isPaused], ['probe', 7, true])
  node.step(heartbeatReply(3, 1, node.term))
  assert.equal(only(node.drain(), 'AppendEntries').prevLogIndex, 6)
})

test('a failed snapshot is resent after the next response', () => {
  const node = leaderWithCompactedLog()
  askForSnapshot(node)
  node.drain()
  node.raft.reportSnapshot(3, false)
  const { state, nextIndex, isPaused } = progressOf(node, 3)
  assert.deepEqual([state, nextIndex, isPaused], ['probe', 1, true])
  node.step(heartbeatReply(3, 1, node.term))
  assert.equal(ofType(node.drain(), 'InstallSnapshot').length, 1)
})

test('reportSnapshot is ignored if no snapshot is pending', () => {
  const node = leaderWithCompactedLog()
  const before = progressOf(node, 2)
  node.raft.reportSnapshot(2, false)
  node.raft.reportSnapshot(99, true)
  assert.deepEqual(progressOf(node, 2), before)
})

// ---- Uncommitted bytes ----

test('proposals above the uncommitted-bytes limit are rejected as overloaded until entries commit', () => {
  const node = new TestNode({ voters: [1, 2], options: { maxUncommittedBytes: 200 } }).lead(2)
  assert.equal(node.propose('x'.repeat(80)).ok, true)
  assert.equal(node.propose('x'.repeat(80)).ok, true)
  const { lastIndex } = node.raft
  assert.deepEqual(node.propose('x'.repeat(80)), { ok: false, reason: 'overloaded', leader: 1 })
  assert.equal(node.raft.lastIndex, lastIndex)
  node.drain()
  node.acknowledge(2, 2)
  node.drain()
  assert.equal(node.propose('x'.repeat(80)).ok, true)
})

test('an oversized proposal is accepted if nothing else is uncommitted', () => {
  const node = new TestNode({ voters: [1, 2], options: { maxUncommittedBytes: 50 } }).lead(2)
  assert.equal(node.raft.status().uncommittedBytes, 0)
  assert.equal(node.propose('x'.repeat(1000)).ok, true)
  assert.equal(node.propose('').ok, false)
})

test('the uncommitted-bytes count is reset on re-election', () => {
  const node = new TestNode({ voters: [1, 2], options: { maxUncommittedBytes: 100 } }).lead(2)
  node.propose('x'.repeat(90))
  node.drain()
  node.step({ type: 'Heartbeat', from: 2, to: 1, term: 2, commitIndex: 0, readId: 0 })
  node.drain()
  node.elect(2)
  node.acknowledge(3, 2)
  node.drain()
  assert.equal(node.raft.status().uncommittedBytes, 0)
})

test('the proposals of one call are accepted or rejected together', () => {
  const node = new TestNode({ voters: [1, 2], options: { maxUncommittedBytes: 100 } }).lead(2)
  node.propose('a')
  const { lastIndex } = node.raft
  assert.equal(node.propose('b', 'x'.repeat(100)).ok, false)
  assert.equal(node.raft.lastIndex, lastIndex)
})
