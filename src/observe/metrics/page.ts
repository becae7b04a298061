/**
 * Serves `/metrics`: the catalogue plus the Node.js metrics from `prom-client`. Components keep plain counters that are
 * read only on a scrape, so metrics add almost nothing to the hot path. Per-group series are capped, but totals include
 * all groups.
 */
import { collectDefaultMetrics, Registry } from 'prom-client'
import { Histogram, SECONDS_BOUNDS } from '../../base/index.ts'
import { exposition, type HistogramSample, type MetricsReading } from './exposition.ts'
import { type LoopDelayStats, replaceLoopLag } from './loop-lag.ts'

/** The metrics supplied by the caller. The latency of requests is recorded here. */
export type PartReading = Omit<
  MetricsReading,
  | 'flotilla_http_request_duration_seconds'
  | 'flotilla_embedded_call_duration_seconds'
  | keyof ReturnType<typeof readHealth>
>

/** The result of the health model. */
interface Health {
  readonly findings?: readonly { readonly code: string; readonly severity: string; readonly subject: string }[]
  readonly backups?: readonly { readonly location: string; readonly ageSeconds: number }[]
  readonly tolerance?: { readonly stores: number }
}

export interface MetricsPage {
  readonly contentType: string
  metrics(health?: Health): Promise<string>
  /** Records a completed HTTP request. */
  observe(route: string, method: string, status: number, seconds: number): void
  /** Returns the histogram for the calls on an embedded store that are equivalent to this HTTP request. */
  callLatencies(route: string, method: string, status: number): Histogram
  /** Returns the latency histograms of both since startup, by route, method and status. */
  requests(): Iterable<HistogramSample>
}

/** Gauges that wrongly use the counter suffix. `nodejs_active_*` provides the same values. */
const MISNAMED = ['nodejs_active_handles_total', 'nodejs_active_requests_total', 'nodejs_active_resources_total']
/** The maximum timer delay, which effectively disables the event loop monitor of `prom-client`. */
const NEVER_MS = 2 ** 31 - 1
/** A guard against label cardinality bugs. Normal use creates far fewer series. */
const REQUEST_SERIES_MAX = 500

/** An embedded store passes no `delay` and omits the process metrics, whose collectors can never be stopped. */
export function createMetrics(read: () => Partial<PartReading>, delay: LoopDelayStats | undefined): MetricsPage {
  const registry = new Registry()
  if (delay !== undefined) {
    collectDefaultMetrics({ register: registry, eventLoopMonitoringPrecision: NEVER_MS })
    replaceLoopLag(registry, delay)
    for (const name of MISNAMED) registry.removeSingleMetric(name)
  }
  const requests = latencySeries()
  const calls = latencySeries()
  return {
    contentType: registry.contentType,
    async metrics(health) {
      const text = await exposition({
        ...read(),
        ...readHealth(health),
        flotilla_http_request_duration_seconds: requests.samples,
        flotilla_embedded_call_duration_seconds: calls.samples,
      })
      return text + (await registry.metrics())
    },
    requests: () => [...requests.samples, ...calls.samples],
    observe: (route, method, status, seconds) => requests.histogramOf(route, method, status).observe(seconds),
    callLatencies: calls.histogramOf,
  }
}

interface LatencySeries {
  readonly samples: readonly HistogramSample[]
  histogramOf(route: string, method: string, status: number): Histogram
}

function latencySeries(): LatencySeries {
  const unreported = new Histogram(SECONDS_BOUNDS)
  const samples: HistogramSample[] = []
  const byStatus: HistogramSample[][] = []
  return {
    samples,
    histogramOf(route, method, status) {
      // Avoid building a string key, because this runs for every request.
      let sample = byStatus[status]?.find(({ labels }) => labels[0] === route && labels[1] === method)
      if (sample === undefined) {
        if (samples.length >= REQUEST_SERIES_MAX) return unreported
        sample = { labels: [route, method, String(status)], histogram: new Histogram(SECONDS_BOUNDS) }
        samples.push(sample)
        byStatus[status] = [...(byStatus[status] ?? []), sample]
      }
      return sample.histogram
    },
  }
}

function readHealth({ findings = [], backups = [], tolerance }: Health = {}) {
  // A store can have several findings of one kind, but a series must be unique.
  const unique = new Map(findings.map((each) => [`${each.code} ${each.subject}`, each]))
  return {
    flotilla_health_finding: [...unique.values()].map(({ code, severity, subject }) => ({
      labels: [code, severity, subject] as const,
      value: 1,
    })),
    flotilla_backup_age_seconds: backups.map(({ location, ageSeconds }) => ({
      labels: [location] as const,
      value: ageSeconds,
    })),
    flotilla_tolerated_store_losses: tolerance?.stores ?? Number.NaN,
  }
}

const GROUPS_MAX = 50

/** Selects the groups that get their own series: those with the highest commit index. */
export function busiest<Group extends { readonly commitIndex: number }>(groups: readonly Group[]): readonly Group[] {
  if (groups.length <= GROUPS_MAX) return groups
  return [...groups].sort((left, right) => right.commitIndex - left.commitIndex).slice(0, GROUPS_MAX)
}
