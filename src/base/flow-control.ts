/** The traffic classes, and the limits of flow control that follow from `LIMITS`; see docs/internals/flow-control.md. */
import { assert } from './assert.ts'
import { LIMITS } from './limits.ts'

export type TrafficClass = 'control' | 'interactive' | 'bulk'

/** Whether a call that sends, reads or returns this many bytes is bulk traffic, whatever its operation. */
export function isBulk(bytes: number): boolean {
  return bytes > LIMITS.smallRequestBytes
}

export function trafficClassOf(bytes: number, isControl: boolean): TrafficClass {
  if (isBulk(bytes)) return 'bulk'
  return isControl ? 'control' : 'interactive'
}

export const FLOW = {
  /** A request of this size does not count for the memory budget. */
  exemptRequestBytes: 1024,
  /** A reply of this size is never rejected for lack of memory. The rejection would be about as long. */
  negligibleBytes: 256,
  /** The multiple of the limits on memory and waiting writes that each class may fill. */
  headroom: { control: 3, interactive: 2, bulk: 1 },
  /** The uncommitted bytes per shard at which large commands wait. The last admitted write may exceed a window. */
  shardWindowBytes: LIMITS.uncommittedBytesMax / 4,
  /** The uncommitted bytes of large commands that a shard admits although small writes fill its window. */
  bulkShareBytes: LIMITS.uncommittedBytesMax / 16,
  /** The large stored values that the writes in flight read, per store. */
  readWindowBytes: 8 * LIMITS.valueBytesMax,
  /** The cost of a shard's waiting writes. Each costs its command and the overhead. */
  waitingBytesMax: LIMITS.uncommittedBytesMax,
  writeOverheadBytes: 512,
  /** The time to save the pre-images of the unflushed writes, above which a flush starts and leaders pace writes. */
  pacedBacklogMs: 250,
  /** At this backlog, writes are admitted as fast as their pre-images are saved. */
  targetBacklogMs: 1_000,
  /** Above this backlog, the followers that add to it stop applying, because their leaders do not slow down. */
  followerBacklogMs: 2_000,
  /** Keeps the queue of replies to one caller short. */
  callerBacklogBytes: 1.5 * LIMITS.answerValuesBytesMax,
  /** Each caller may have this backlog of replies, however large the total is. */
  replyBytesUncounted: 4 * LIMITS.smallRequestBytes,
  /** The deferred requests that a router repeats at a time. */
  retryWindowBytes: LIMITS.answerValuesBytesMax,
  /** The part of each frame that bulk messages leave free. It fits any other message with its headers. */
  frameReserveShare: (2 * LIMITS.smallRequestBytes) / LIMITS.frameBytesMax,
} as const

/** Checks the relations that the derivations do not ensure. A store calls it when it starts. */
export function assertFlowLimits(): void {
  const proposedBytes = FLOW.shardWindowBytes + LIMITS.batchBytesMax
  const replyBytes = FLOW.headroom.interactive * FLOW.callerBacklogBytes + LIMITS.answerValuesBytesMax
  assert(proposedBytes <= LIMITS.uncommittedBytesMax, 'Raft must accept a full window and one more batch')
  assert(replyBytes <= LIMITS.destinationQueueBytesMax, 'the transport must hold a full backlog and one more reply')
  assert(FLOW.retryWindowBytes <= FLOW.callerBacklogBytes, "a router's retries must fit in its backlog at a store")
  assert(!isBulk(2 * LIMITS.keyBytesMax), 'the renewal of the longest key must not be bulk traffic')
}
