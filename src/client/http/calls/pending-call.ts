/** The state of one call, from when it is queued until it has a response. */
import { GRACE_MS, type HttpRequest, type HttpResponse } from '../transport/index.ts'

export interface CallRequest extends HttpRequest {
  /** The call is fastest at the gateway of this key's leader. */
  readonly routingKey?: string | undefined
  /** A lease renewal never waits for other calls. */
  readonly isRenewal?: boolean | undefined
  /** A long poll for a lock or job, which its caller repeats after any interruption. */
  readonly isPoll?: boolean | undefined
  /** Set if an earlier attempt has an unknown outcome. */
  readonly wasLost?: boolean | undefined
}

/**
 * Calls share a request only within a lane. There is one for each traffic class, and one for long polls. A request fails
 * over as a whole, which divides the interactive class: reads are hedged, writes with an idempotency key may leave an
 * unresponsive gateway, and other writes may do neither. Large calls, and calls that have stalled once, are bulk.
 */
export type LaneName = 'control' | `interactive-${'read' | 'keyed' | 'write'}` | 'bulk' | 'poll'

const LARGE_BYTES = 64 * 1024

export class PendingCall {
  readonly request: CallRequest
  readonly deadlineMs: number
  readonly bytes: number
  readonly isRepeatable: boolean
  readonly resolve: (response: HttpResponse | Promise<HttpResponse>) => void
  readonly reject: (error: unknown) => void
  /** The request that the call belongs to. Undefined while it is queued, and once it has settled. */
  batch: { readonly endpoints: readonly string[]; cancelled(): void } | undefined = undefined
  /** When a call that is backing off is queued again. */
  retryAtMs: number | undefined = undefined
  /** The last response after which the call was retried. */
  rejection: HttpResponse | undefined = undefined
  rejections = 0
  lane: LaneName
  wantsHint = false
  isSettled = false
  unsubscribe: (() => void) | undefined = undefined

  constructor(request: CallRequest, nowMs: number, resolve: PendingCall['resolve'], reject: PendingCall['reject']) {
    this.request = request
    this.deadlineMs = nowMs + request.timeoutMs
    this.bytes = request.path.length + (request.body?.length ?? 0)
    this.isRepeatable =
      !request.isWrite || request.isPoll === true || request.headers?.['idempotency-key'] !== undefined
    this.lane = laneOf(this)
    this.resolve = resolve
    this.reject = reject
  }

  /** When the call next needs attention. */
  get dueMs(): number {
    return this.retryAtMs ?? this.deadlineMs + (this.batch === undefined ? 0 : GRACE_MS)
  }
}

function laneOf({ request, bytes, isRepeatable }: PendingCall): LaneName {
  if (request.isRenewal) return 'control'
  if (request.isPoll) return 'poll'
  if (bytes > LARGE_BYTES || request.wasLost) return 'bulk'
  if (!request.isWrite) return 'interactive-read'
  return isRepeatable ? 'interactive-keyed' : 'interactive-write'
}
