/** Traces one attempt of a call: propagates the context in the request and records the result in a `route` span. */
import type { StoreId } from '../../shard-map/index.ts'
import type { TraceContext } from '../base/index.ts'
import { type Reply, type Request, withTrace } from '../protocol/index.ts'
import type { RequestFailure } from '../transport/index.ts'
import type { RoutingContext } from './routing-context.ts'

interface TracedRequest {
  readonly store: StoreId
  readonly request: Request
  readonly timeoutMs: number
  readonly remainingMs: number
  readonly trace: TraceContext
  /** Starts at 1. */
  readonly attempt: number
}

export function requestTraced(
  { channel, clock, tracer }: Pick<RoutingContext, 'channel' | 'clock' | 'tracer'>,
  { store, request, timeoutMs, remainingMs, trace, attempt }: TracedRequest,
  done: (reply: Reply | RequestFailure) => void,
): void {
  const context = tracer.child(trace)
  const startMs = clock.nowMs()
  const onReply = (reply: Reply | RequestFailure): void => {
    tracer.record({
      name: 'route',
      kind: 'client',
      context,
      parentSpanId: trace.spanId,
      startMs,
      endMs: clock.nowMs(),
      attributes: { 'flotilla.to': store, 'flotilla.attempt': attempt, 'flotilla.request': request.kind },
      error: errorOf(reply),
    })
    done(reply)
  }
  channel.request(store, withTrace(request, context), timeoutMs, onReply, remainingMs)
}

function errorOf(reply: Reply | RequestFailure): string | undefined {
  if (typeof reply === 'string') return reply
  return reply.kind === 'error' ? reply.error.code : undefined
}
