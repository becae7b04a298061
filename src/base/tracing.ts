/**
 * The tracing port (W3C Trace Context and OpenTelemetry). Only sampled requests have a context, so other requests
 * allocate nothing. Spans are recorded when they end, with times from the local monotonic clock.
 */
export interface TraceContext {
  /** 32 hex digits. */
  readonly traceId: string
  /** 16 hex digits. This span is the parent of subsequent work. */
  readonly spanId: string
}

/**
 * - `request`: handling by the gateway.
 * - `route`: one attempt by the router.
 * - `propose`: until the leader proposes the write.
 * - `append`: until the entry is durable in a store's log.
 * - `replicate`: until a follower acknowledges it.
 * - `read_index`: until a quorum confirms the leader.
 * - `apply` and `read`: execution against the state machine.
 * - `election`, `raft_snapshot` and `operator`: background work, each in a trace of its own.
 */
export type SpanName =
  | 'request'
  | 'route'
  | 'propose'
  | 'append'
  | 'replicate'
  | 'apply'
  | 'read_index'
  | 'read'
  | 'election'
  | 'raft_snapshot'
  | 'operator'

export interface SpanRecord {
  readonly name: SpanName
  readonly kind: 'server' | 'client' | 'internal'
  /** The span's own context. */
  readonly context: TraceContext
  readonly parentSpanId: string | undefined
  readonly startMs: number
  readonly endMs: number
  readonly attributes: Readonly<Record<string, string | number>>
  /** Absent on success. */
  readonly error?: string | undefined
}

export interface Tracer {
  /** Whether tracing is currently enabled. */
  readonly isOn: boolean
  /** Returns a context if an incoming request is sampled. `caller` is the request's trace parent. */
  begin(caller: { readonly traceId: string; readonly isSampled: boolean } | undefined): TraceContext | undefined
  /** Creates the context of a child span. */
  child(parent: TraceContext): TraceContext
  record(span: SpanRecord): void
}

export const silentTracer: Tracer = {
  isOn: false,
  begin: () => undefined,
  child: (parent) => parent,
  record() {},
}
