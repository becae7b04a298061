/** Traces and observes the calls of an embedded client, as the gateway does HTTP requests. */
import type { Key } from '../../shard-map/index.ts'
import { type Clock, isError, parseTraceParent, type TraceContext, type Tracer } from '../base/index.ts'
import type { CallWitness } from '../router/index.ts'

const SAMPLED = 1

export interface ClientTracing {
  readonly tracer: Tracer
  readonly clock: Clock
  /** Absent if the store has no diagnostics. */
  readonly observer?: CallObserver | undefined
}

export interface CallObserver {
  /** `key` is that of a get, put or delete. */
  begin(operation: string, key: Key | undefined): ObservedCall
}

export interface ObservedCall extends CallWitness {
  trace: TraceContext | undefined
  /** `isFound` is false for the get of an absent key. */
  ended(isFound: boolean): void
  failed(error: unknown): void
}

/** Runs `call` with its span's context, or undefined if it is not sampled. Spans never contain keys or values. */
export async function tracedCall<T>(
  { tracer, clock }: ClientTracing,
  operation: string,
  traceparent: string | undefined,
  call: (trace: TraceContext | undefined) => Promise<T>,
): Promise<T> {
  const caller = traceparent === undefined ? undefined : parseTraceParent(traceparent)
  const isSampled = caller !== undefined && (Number.parseInt(caller.flags, 16) & SAMPLED) !== 0
  const context = tracer.begin(caller === undefined ? undefined : { traceId: caller.traceId, isSampled })
  if (context === undefined) return call(undefined)
  const startMs = clock.nowMs()
  let failure: string | undefined = 'INTERNAL'
  try {
    const result = await call(context)
    failure = undefined
    return result
  } catch (error) {
    // Only the error code is recorded.
    if (isError(error) && 'code' in error) failure = String(error.code)
    throw error
  } finally {
    tracer.record({
      name: 'request',
      kind: 'internal',
      context,
      parentSpanId: caller?.spanId,
      startMs,
      endMs: clock.nowMs(),
      attributes: { 'flotilla.operation': operation },
      error: failure,
    })
  }
}
