/**
 * Enforces the response size limit before encoding. A request of a few kilobytes can name one large value a thousand
 * times. Every `Call` passes its response through this check.
 */
import { LIMITS, type MemoryBudget } from '../../base/index.ts'
import { memoryExhausted, type Reply, storedBytesOf } from '../../protocol/index.ts'
import type { IncomingRequest } from '../../transport/index.ts'
import { deferredForMemory, responseTooLarge } from './errors.ts'

/** A rejection would be about as long as a reply of this size. */
const NEGLIGIBLE_BYTES = 256
/** Keeps the queue to one caller short, because its small replies wait behind the large ones. */
const CALLER_BACKLOG_BYTES = 12 * 1024 * 1024
/** Small replies, and those that cannot be produced again, may exceed the limits by this factor. */
const HEADROOM_FACTOR = 2

/** Replaces an oversized reply with an error. Scan pages are already bounded when they are read. */
export function withinLimits(reply: Reply): Reply {
  if (reply.kind !== 'get' && reply.kind !== 'write') return reply
  const bytes = storedBytesOf(reply)
  if (bytes <= LIMITS.answerValuesBytesMax) return reply
  return { kind: 'error', error: responseTooLarge(reply.kind === 'get' ? 'none' : 'applied', bytes) }
}

/** Whether a read should wait. The limits are lower than for replies, which leaves room for the running reads. */
export function isBacklogged(bytes: number, incoming: IncomingRequest, memory: MemoryBudget): boolean {
  return !incoming.hasRoom(bytes, CALLER_BACKLOG_BYTES / 3, memory.replyBytesMax / 2)
}

/** Replaces a reply with an error if too many bytes already wait for the transport. */
export function withinBacklog(reply: Reply, incoming: IncomingRequest, memory: MemoryBudget): Reply {
  const bytes =
    reply.kind === 'execute' && reply.outcome.kind === 'result' ? reply.outcome.json.length : storedBytesOf(reply)
  if (bytes <= NEGLIGIBLE_BYTES) return reply
  const isWrite = reply.kind === 'execute' || reply.kind === 'write'
  const factor = isWrite || bytes <= LIMITS.smallRequestBytes ? HEADROOM_FACTOR : 1
  if (incoming.hasRoom(bytes, factor * CALLER_BACKLOG_BYTES, factor * memory.replyBytesMax)) return reply
  memory.deferrals++
  return { kind: 'error', error: isWrite ? memoryExhausted('unknown') : deferredForMemory(bytes) }
}
