/** The traffic classes, and the limits of flow control that follow from `LIMITS`; see docs/internals/flow-control.md. */
import { assert } from './assert.ts'
import { LIMITS } from './limits.ts'

/** In the order of service. */
export const TRAFFIC_CLASSES = ['control', 'interactive', 'bulk'] as const
export type TrafficClass = (typeof TRAFFIC_CLASSES)[number]

/** Whether a call that sends, reads or returns this many bytes is bulk traffic, whatever its operation. */
export function isBulk(bytes: number): boolean {
  return bytes > LIMITS.smallRequestBytes
}

export function trafficClassOf(bytes: number, isControl: boolean): TrafficClass {
  if (isBulk(bytes)) return 'bulk'
  return isControl ? 'control' : 'interactive'
}

const SHARD_WINDOW_BYTES = LIMITS.uncommittedBytesMax / 4

export const FLOW = {
  /** A request or reply of this size is never rejected for lack of memory. The rejection would be about as long. */
  negligibleBytes: 256,
  /** The multiple of a store's limits on memory and waiting writes that each class may fill. */
  headroom: { control: 3, interactive: 2, bulk: 1 },
  /** Added to the cost of each write, for the work that does not depend on its size. */
  writeOverheadBytes: LIMITS.smallRequestBytes / 8,
  /** The cost in flight per shard and class. The last admitted write may exceed a window. */
  shardWindowBytes: SHARD_WINDOW_BYTES,
  /** The interactive window of a shard that tenants share. It trades the size of batches for their latency. */
  sharedWindowBytes: SHARD_WINDOW_BYTES / 8,
  /** The cost of the bulk writes in flight per store. One stalled shard leaves room for the others. */
  bulkWindowBytes: 2 * SHARD_WINDOW_BYTES,
  /** Bounds the writes that are too small to count for the memory budget. */
  waitingWritesMax: 4 * LIMITS.inflightRequestsMax,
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
  const proposedBytes = TRAFFIC_CLASSES.length * FLOW.shardWindowBytes + LIMITS.batchBytesMax
  const replyBytes = FLOW.headroom.interactive * FLOW.callerBacklogBytes + LIMITS.answerValuesBytesMax
  assert(proposedBytes <= LIMITS.uncommittedBytesMax, 'Raft must accept the windows of all classes and one more batch')
  assert(replyBytes <= LIMITS.destinationQueueBytesMax, 'the transport must hold a full backlog and one more reply')
  assert(FLOW.retryWindowBytes <= FLOW.callerBacklogBytes, "a router's retries must fit in its backlog at a store")
  assert(FLOW.sharedWindowBytes <= LIMITS.applyBytesPerTurnMax, 'a shared window must be applied in one turn')
  assert(!isBulk(2 * LIMITS.keyBytesMax), 'the renewal of the longest key must not be bulk traffic')
}
