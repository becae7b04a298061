/** PromQL builders for dashboards and alerts. Metric names are typed, so an unknown name fails to compile. */
import { METRICS, type MetricDefinition, type MetricName } from '../../../../src/observe/index.ts'

/** The `prom-client` default metrics that dashboards and alerts use. */
export type NodeMetricName =
  | 'process_cpu_seconds_total'
  | 'process_resident_memory_bytes'
  | 'process_open_fds'
  | 'process_max_fds'
  | 'nodejs_eventloop_lag_p50_seconds'
  | 'nodejs_eventloop_lag_p99_seconds'
  | 'nodejs_heap_size_used_bytes'
  | 'nodejs_heap_size_total_bytes'
  | 'nodejs_external_memory_bytes'
  | 'nodejs_gc_duration_seconds_sum'

export type AnyMetricName = MetricName | NodeMetricName

export interface Query {
  readonly expr: string
  readonly legend: string
}

export function definitionOf(name: MetricName): MetricDefinition {
  return METRICS[name]
}

/** Other programs in a shared Prometheus may export any name that lacks Flotilla's prefix. */
function ownTargets(name: AnyMetricName, expr: string): string {
  return name.startsWith('flotilla_') ? expr : `(${expr} and on (job, instance) flotilla_build_info)`
}

function selector(name: string, matcher: string): string {
  return matcher === '' ? name : `${name}{${matcher}}`
}

/** The series of Flotilla's processes, with an optional matcher such as `state="down"`. */
export function series(name: AnyMetricName, matcher = ''): string {
  return ownTargets(name, selector(name, matcher))
}

export function ratePerSecond(name: AnyMetricName, matcher = '', window = '$__rate_interval'): string {
  return ownTargets(name, `rate(${selector(name, matcher)}[${window}])`)
}

export function sumBy(labels: readonly string[], expr: string): string {
  return labels.length === 0 ? `sum(${expr})` : `sum by (${labels.join(', ')}) (${expr})`
}

/** A histogram quantile, grouped by `labels`. */
export function quantile(
  share: number,
  name: AnyMetricName,
  labels: readonly string[],
  matcher = '',
  window = '$__rate_interval',
): string {
  const buckets = ownTargets(name, `rate(${selector(`${name}_bucket`, matcher)}[${window}])`)
  return `histogram_quantile(${share}, ${sumBy(['le', ...labels], buckets)})`
}

/** Per-shard panels show only this many of the largest series. */
const LARGEST = 10
const SHARES = [0.5, 0.95, 0.99] as const

/**
 * The default queries: rates for counters, quantiles for histograms and values for gauges. They are grouped by store
 * unless `isCluster` is set.
 */
export function queriesOf(name: MetricName, matcher: string, isCluster: boolean): Query[] {
  const { type, labels } = definitionOf(name)
  const place = isCluster ? [] : ['instance']
  const placeLegend = isCluster ? '' : '{{instance}}'
  if (type === 'histogram') {
    return SHARES.map((share) => ({
      expr: quantile(share, name, place, matcher),
      legend: `p${share * 100} ${placeLegend}`.trim(),
    }))
  }
  const value = type === 'counter' ? ratePerSecond(name, matcher) : series(name, matcher)
  if (labels.includes('group')) {
    return [{ expr: `topk(${LARGEST}, max by (group) (${value}))`, legend: 'shard {{group}}' }]
  }
  const kept = [...place, ...labels]
  const legend = [placeLegend, ...labels.map((label) => `{{${label}}}`)].join(' ').trim()
  return [{ expr: sumBy(kept, value), legend: legend === '' ? name : legend }]
}

/** Returns the Grafana unit id. */
export function unitOf(name: MetricName): string {
  const { type, unit } = definitionOf(name)
  if (type === 'counter') return unit === 'bytes' ? 'Bps' : unit === 'seconds' ? 'percentunit' : 'cps'
  return unit === 'bytes' ? 'bytes' : unit === 'seconds' ? 's' : 'short'
}
