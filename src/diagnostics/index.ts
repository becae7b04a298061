/** What a process records and reports about itself: events, metrics, history, slow requests and traces. */

export { Certificates, renewalProblem } from './certificates.ts'
export { type CreateEventsOptions, createEvents } from './create-events.ts'
export { EmbeddedCalls } from './embedded-calls.ts'
export {
  checkTracingOptions,
  type EmbeddedTracer,
  openEmbeddedTracer,
  type TracingOptions,
} from './embedded-tracing.ts'
export { EventFeeds } from './event-feeds.ts'
export { withSpans } from './event-spans.ts'
export { eventsPort, logFormat, openProcessEvents, type ProcessEvents, ReadinessEvents } from './events.ts'
export { HistoryRecorder } from './history-recorder.ts'
export { LoopDelay } from './loop-delay.ts'
export { MetricSampler, ProcessSampler } from './metric-sampler.ts'
export { readGatewayMetrics, readMetrics, readStore, type StoreReading, tokenMetrics } from './read-metrics.ts'
export { DiagnosticsRegistry } from './registry.ts'
export { SwitchedRpcLog } from './rpc-log.ts'
export { SlowRequests } from './slow-requests.ts'
export { StatsWindow } from './stats-window.ts'
export type { Latency, StoreStats } from './store-stats.ts'
export { makeBundle } from './support-bundle.ts'
export { Tracing } from './tracing.ts'
