/** The state of one call, from when it is queued until it has a response. */
import { GRACE_MS, type HttpRequest, type HttpResponse } from '../transport/index.ts'

export interface CallRequest extends HttpRequest {
  /** A lease renewal never waits for other calls. */
  readonly isRenewal?: boolean | undefined
  /** A long poll for a lock or job, which its caller repeats after any interruption. */
  readonly isPoll?: boolean | undefined
  /** The number of earlier attempts with an unknown outcome. */
  readonly lostAttempts?: number | undefined
}

/**
 * Calls share a request only within a lane. Reads are hedged, `keyed` writes may leave an unresponsive gateway, and
 * other writes may do neither. `slow` holds the calls that have stalled once.
 */
export type LaneName = 'renewal' | 'poll' | 'read' | 'keyed' | 'write' | 'large' | 'slow'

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
  interruptions: number
  isSettled = false
  unsubscribe: (() => void) | undefined = undefined

  constructor(request: CallRequest, nowMs: number, resolve: PendingCall['resolve'], reject: PendingCall['reject']) {
    this.request = request
    this.deadlineMs = nowMs + request.timeoutMs
    this.bytes = request.path.length + (request.body?.length ?? 0)
    this.isRepeatable =
      !request.isWrite || request.isPoll === true || request.headers?.['idempotency-key'] !== undefined
    this.interruptions = request.lostAttempts ?? 0
    this.resolve = resolve
    this.reject = reject
  }

  get lane(): LaneName {
    if (this.request.isRenewal === true) return 'renewal'
    if (this.request.isPoll === true) return 'poll'
    if (this.bytes > LARGE_BYTES) return 'large'
    if (this.interruptions > 0) return 'slow'
    if (!this.request.isWrite) return 'read'
    return this.isRepeatable ? 'keyed' : 'write'
  }

  /** When the call next needs attention. */
  get dueMs(): number {
    return this.retryAtMs ?? this.deadlineMs + (this.batch === undefined ? 0 : GRACE_MS)
  }
}
