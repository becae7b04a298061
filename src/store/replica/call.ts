import { FLOW, LIMITS, type MemoryBudget, trafficClassOf } from '../../base/index.ts'
import {
  decodeRequest,
  type ErrorValue,
  encodeReply,
  memoryExhausted,
  type Reply,
  type Request,
  storedBytesOf,
  timeout,
} from '../../protocol/index.ts'
import type { IncomingRequest } from '../../transport/index.ts'
import { deferredForMemory, responseTooLarge } from './errors.ts'

/** Initialises every field, so that a call keeps its shape. Times use the store's monotonic clock. */
class CallState {
  readonly request: Request
  readonly arrivedMs: number
  readonly deadlineMs: number
  /** The log write that contains its entry; set when the entry is proposed. */
  logWrite?: LogWrite | undefined = undefined
  observer?: AdmissionObserver | undefined = undefined
  /** The number of stored values that a write reads. Set when it is offered to the admission queue. */
  valueReads?: number | undefined = undefined
  charge?: Charge | undefined = undefined
  /** Receives the reply of an audited call. */
  onReply?: ((reply: Reply) => void) | undefined = undefined

  constructor(request: Request, arrivedMs: number, timeoutMs: number) {
    this.request = request
    this.arrivedMs = arrivedMs
    this.deadlineMs = arrivedMs + timeoutMs
  }
}

/** An accepted local or remote request, which must receive exactly one response. */
export interface Call extends CallState {
  /** The transport address of a remote caller. */
  readonly caller?: string
  /** The encoded size of a remote request. */
  readonly wireBytes?: number
  /** Whether a reply of about this size would find the transport congested. */
  isBacklogged?(bytes: number): boolean
  respond(reply: Reply): void
}

export interface Usage {
  amount: number
  /** If set, a charge ends when its write is proposed, and is passed here with the log index. */
  onProposed?(index: number, amount: number): void
}

/** A list of the amounts that a write holds in admission windows. */
interface Charge {
  readonly usage: Usage
  amount: number
  readonly next: Charge | undefined
}

export interface AdmissionObserver {
  onProposed(call: Call, index: number): void
  onResponse(call: Call, reply: Reply): void
  /** Called before a write waits for another transaction, so that it does not keep other writes out of the log. */
  release(call: Call): void
}

/** Timing of one write to the shared log, which contains all entries proposed since the previous write. */
export interface LogWrite {
  /** Both times use the store's clock, and are undefined until they are reached. */
  startedMs: number | undefined
  durableMs: number | undefined
}

/** A call from this process, which needs no encoding. */
export class LocalCall extends CallState implements Call {
  readonly #done: (reply: Reply) => void

  constructor(request: Request, arrivedMs: number, timeoutMs: number, done: (reply: Reply) => void) {
    super(request, arrivedMs, timeoutMs)
    this.#done = done
  }

  respond(reply: Reply): void {
    this.observer?.onResponse(this, reply)
    this.onReply?.(reply)
    this.#done(withinLimits(reply))
  }
}

/** A call from another process. The response is sent in the next frame to that process. */
export class RemoteCall extends CallState implements Call {
  readonly #incoming: IncomingRequest
  readonly #memory: MemoryBudget

  constructor(request: Request, incoming: IncomingRequest, arrivedMs: number, timeoutMs: number, memory: MemoryBudget) {
    super(request, arrivedMs, timeoutMs)
    this.#incoming = incoming
    this.#memory = memory
  }

  get caller(): string {
    return this.#incoming.from
  }

  /** The limits are lower than for replies, which leaves room for the running reads. */
  isBacklogged(bytes: number): boolean {
    return !this.#incoming.hasRoom(bytes, FLOW.callerBacklogBytes / 3, this.#memory.replyBytesMax / 2)
  }

  get wireBytes(): number {
    return this.#incoming.body.length
  }

  respond(reply: Reply): void {
    this.observer?.onResponse(this, reply)
    this.onReply?.(reply)
    this.#incoming.reply(encodeReply(withinBacklog(withinLimits(reply), this.#incoming, this.#memory)))
  }
}

/** The requests that change data or settings. The others are harmless when they are late. */
const CHANGES: ReadonlySet<Request['kind']> = new Set(['write', 'execute', 'operate'])

/**
 * Decodes an incoming request, or responds with an error and returns undefined. The request may have waited for a pause
 * of `pausedMs`. If that leaves a change at most half of its timeout, it is rejected, and a router that is still waiting
 * repeats it with the time that it really has.
 */
export function acceptRemoteCall(
  incoming: IncomingRequest,
  nowMs: number,
  pausedMs: number,
  memory: MemoryBudget,
): RemoteCall | undefined {
  const request = decodeRequest(incoming.body)
  if (!request.ok) {
    const { message, reason } = request.error
    const error = { code: 'INVALID_ARGUMENT', message: `the request cannot be read: ${message}` } as const
    return reject(incoming, { ...error, ...(reason && { reason }), outcome: 'none', retryable: false })
  }
  const isChange = CHANGES.has(request.value.kind)
  const timeoutMs = incoming.timeoutMs - (isChange ? pausedMs : 0)
  if (isChange && timeoutMs <= pausedMs)
    return reject(incoming, timeout('the request reached the store too late', 'none'))
  return new RemoteCall(request.value, incoming, nowMs, timeoutMs, memory)
}

function reject(incoming: IncomingRequest, error: ErrorValue): undefined {
  incoming.reply(encodeReply({ kind: 'error', error }))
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

/** Replaces a reply with an error if too many bytes already wait for the transport. */
function withinBacklog(reply: Reply, incoming: IncomingRequest, memory: MemoryBudget): Reply {
  const bytes =
    reply.kind === 'execute' && reply.outcome.kind === 'result' ? reply.outcome.json.length : storedBytesOf(reply)
  if (bytes <= FLOW.negligibleBytes) return reply
  const isWrite = reply.kind === 'execute' || reply.kind === 'write'
  // The reply to a write cannot be produced again, so it has headroom at any size.
  const factor = FLOW.headroom[isWrite ? 'interactive' : trafficClassOf(bytes, false)]
  if (incoming.hasRoom(bytes, factor * FLOW.callerBacklogBytes, factor * memory.replyBytesMax)) return reply
  memory.deferrals++
  return { kind: 'error', error: isWrite ? memoryExhausted('unknown') : deferredForMemory(bytes) }
}
