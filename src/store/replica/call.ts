import { LIMITS, type MemoryBudget } from '../../base/index.ts'
import {
  decodeRequest,
  type ErrorValue,
  encodeReply,
  memoryExhausted,
  type Reply,
  type Request,
  storedBytesOf,
} from '../../protocol/index.ts'
import type { IncomingRequest } from '../../transport/index.ts'
import { deferredForMemory, responseTooLarge } from './errors.ts'

/** A rejection would be about as long as a reply of this size. */
const NEGLIGIBLE_BYTES = 256
/** Keeps the queue to one caller short, because its small replies wait behind the large ones. */
const CALLER_BACKLOG_BYTES = 12 * 1024 * 1024
/** Small replies, and those that cannot be produced again, may exceed the limits by this factor. */
const HEADROOM_FACTOR = 2

/**
 * An accepted local or remote request, which must receive exactly one response. Times use the store's monotonic clock.
 */
export interface Call {
  readonly request: Request
  readonly arrivedMs: number
  readonly deadlineMs: number
  /** The transport address of a remote caller. */
  readonly caller?: string
  /** The encoded size of a remote request. */
  readonly wireBytes?: number
  /** The log write that contains its entry; set when the entry is proposed. */
  logWrite?: LogWrite | undefined
  observer?: CallObserver | undefined
  /** The number of stored values that a write reads. Set when it is first offered to the value window. */
  valueReads?: number | undefined
  /** Receives the reply of an audited call. */
  onReply?: ((reply: Reply) => void) | undefined
  /** Whether a reply of about this size would find the transport congested. */
  isBacklogged?(bytes: number): boolean
  respond(reply: Reply): void
}

/** Measures the latency of calls. */
export interface CallObserver {
  onResponse(call: Call): void
}

/** Timing of one write to the shared log, which contains all entries proposed since the previous write. */
export interface LogWrite {
  /** Both times use the store's clock, and are undefined until they are reached. */
  startedMs: number | undefined
  durableMs: number | undefined
}

/** A call from this process, which needs no encoding. */
export class LocalCall implements Call {
  readonly request: Request
  readonly arrivedMs: number
  readonly deadlineMs: number
  logWrite: LogWrite | undefined = undefined
  observer: CallObserver | undefined = undefined
  valueReads: number | undefined = undefined
  onReply: Call['onReply'] = undefined
  readonly #done: (reply: Reply) => void

  constructor(request: Request, arrivedMs: number, timeoutMs: number, done: (reply: Reply) => void) {
    this.request = request
    this.arrivedMs = arrivedMs
    this.deadlineMs = arrivedMs + timeoutMs
    this.#done = done
  }

  respond(reply: Reply): void {
    this.observer?.onResponse(this)
    this.onReply?.(reply)
    this.#done(withinLimits(reply))
  }
}

/** A call from another process. The response is sent in the next frame to that process. */
export class RemoteCall implements Call {
  readonly request: Request
  readonly arrivedMs: number
  readonly deadlineMs: number
  logWrite: LogWrite | undefined = undefined
  observer: CallObserver | undefined = undefined
  valueReads: number | undefined = undefined
  onReply: Call['onReply'] = undefined
  readonly #incoming: IncomingRequest
  readonly #memory: MemoryBudget

  constructor(request: Request, incoming: IncomingRequest, arrivedMs: number, memory: MemoryBudget) {
    this.request = request
    this.arrivedMs = arrivedMs
    this.deadlineMs = arrivedMs + incoming.timeoutMs
    this.#incoming = incoming
    this.#memory = memory
  }

  get caller(): string {
    return this.#incoming.from
  }

  isBacklogged(bytes: number): boolean {
    return isBacklogged(bytes, this.#incoming, this.#memory)
  }

  get wireBytes(): number {
    return this.#incoming.body.length
  }

  respond(reply: Reply): void {
    this.observer?.onResponse(this)
    this.onReply?.(reply)
    this.#incoming.reply(encodeReply(withinBacklog(withinLimits(reply), this.#incoming, this.#memory)))
  }
}

/** Decodes an incoming request. If it is malformed, responds with an error and returns undefined. */
export function acceptRemoteCall(
  incoming: IncomingRequest,
  nowMs: number,
  memory: MemoryBudget,
): RemoteCall | undefined {
  const request = decodeRequest(incoming.body)
  if (request.ok) return new RemoteCall(request.value, incoming, nowMs, memory)
  incoming.reply(
    encodeReply({
      kind: 'error',
      error: {
        code: 'INVALID_ARGUMENT',
        message: `the request cannot be read: ${request.error.message}`,
        ...(request.error.reason === undefined ? {} : { reason: request.error.reason }),
        outcome: 'none',
        retryable: false,
      },
    }),
  )
  return undefined
}

export function respondWithError(call: Call, error: ErrorValue): void {
  call.respond({ kind: 'error', error })
}

/**
 * Enforces the response size limit before encoding. A request of a few kilobytes can name one large value a thousand
 * times. Every `Call` passes its response through this check.
 *
 * Replaces an oversized reply with an error. Scan pages are already bounded when they are read.
 */
function withinLimits(reply: Reply): Reply {
  if (reply.kind !== 'get' && reply.kind !== 'write') return reply
  const bytes = storedBytesOf(reply)
  if (bytes <= LIMITS.answerValuesBytesMax) return reply
  return { kind: 'error', error: responseTooLarge(reply.kind === 'get' ? 'none' : 'applied', bytes) }
}

/** Whether a read should wait. The limits are lower than for replies, which leaves room for the running reads. */
function isBacklogged(bytes: number, incoming: IncomingRequest, memory: MemoryBudget): boolean {
  return !incoming.hasRoom(bytes, CALLER_BACKLOG_BYTES / 3, memory.replyBytesMax / 2)
}

/** Replaces a reply with an error if too many bytes already wait for the transport. */
function withinBacklog(reply: Reply, incoming: IncomingRequest, memory: MemoryBudget): Reply {
  const bytes =
    reply.kind === 'execute' && reply.outcome.kind === 'result' ? reply.outcome.json.length : storedBytesOf(reply)
  if (bytes <= NEGLIGIBLE_BYTES) return reply
  const isWrite = reply.kind === 'execute' || reply.kind === 'write'
  const factor = isWrite || bytes <= LIMITS.smallRequestBytes ? HEADROOM_FACTOR : 1
  if (incoming.hasRoom(bytes, factor * CALLER_BACKLOG_BYTES, factor * memory.replyBytesMax)) return reply
  memory.deferrals++
  return { kind: 'error', error: isWrite ? memoryExhausted('unknown') : deferredForMemory(bytes) }
}
