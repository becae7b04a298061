/**
 * Emits the `request` span and propagates `traceparent`. A valid incoming trace is continued in the response even if
 * tracing is off.
 */
import { parseTraceParent, type SpanRecord, type TraceContext } from '../../base/index.ts'
import type { Services } from '../services.ts'

const SAMPLED = 1
const SERVER_ERROR = 500

export interface RequestSpan {
  readonly context: TraceContext
  readonly parentSpanId: string | undefined
}

/** Adds the response header. Returns undefined if the request is not traced. */
export function beginRequestSpan(
  { tracer, nextSpanId }: Services,
  header: string | string[] | undefined,
  responseHeaders: string[],
): RequestSpan | undefined {
  const caller = typeof header === 'string' ? parseTraceParent(header) : undefined
  const isSampled = caller !== undefined && (Number.parseInt(caller.flags, 16) & SAMPLED) !== 0
  const context = tracer.begin(caller === undefined ? undefined : { traceId: caller.traceId, isSampled })
  if (context !== undefined) {
    responseHeaders.push('traceparent', `00-${context.traceId}-${context.spanId}-${caller?.flags ?? '01'}`)
    return { context, parentSpanId: caller?.spanId }
  }
  if (caller !== undefined) responseHeaders.push('traceparent', `00-${caller.traceId}-${nextSpanId()}-${caller.flags}`)
  return undefined
}

/** Attributes follow OpenTelemetry's HTTP conventions. User keys are omitted. */
export function endRequestSpan(
  { tracer, clock }: Services,
  { context, parentSpanId }: RequestSpan,
  request: { readonly method: string; readonly route: string; readonly requestId: string; readonly startedMs: number },
  status: number,
): void {
  const span: SpanRecord = {
    name: 'request',
    kind: 'server',
    context,
    parentSpanId,
    startMs: request.startedMs,
    endMs: clock.nowMs(),
    attributes: {
      'http.request.method': request.method,
      'http.route': request.route,
      'http.response.status_code': status,
      'flotilla.request_id': request.requestId,
    },
    error: status >= SERVER_ERROR ? `status ${status}` : undefined,
  }
  tracer.record(span)
}
