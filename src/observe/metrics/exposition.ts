/**
 * Has `prom-client` render a reading. Its `Histogram` cannot take counts that were recorded elsewhere, so the reading is
 * passed in the JSON form in which the library aggregates the metrics of other processes. A page of 1,500 lines takes
 * about 8 ms. Its length does not grow with the number of shards (see `busiest`).
 */
import { AggregatorRegistry } from 'prom-client'
import type { Histogram } from '../../base/index.ts'
import { METRICS, type MetricDefinition, type MetricName } from './catalogue.ts'

type Catalogue = typeof METRICS

/** One series of a labelled metric. Label values follow the order in the catalogue. */
export interface Sample {
  readonly labels: readonly string[]
  readonly value: number
}

export interface HistogramSample {
  readonly labels: readonly string[]
  readonly histogram: Histogram
}

type ReadingOf<Name extends MetricName> = Catalogue[Name]['type'] extends 'histogram'
  ? Iterable<HistogramSample>
  : Catalogue[Name]['labels'] extends readonly []
    ? number
    : Iterable<Sample>

/** The current values of all metrics. A storeless gateway supplies only a subset. */
export type MetricsReading = { readonly [Name in MetricName]: ReadingOf<Name> }

export function exposition(reading: Partial<MetricsReading>): Promise<string> {
  const metrics = Object.entries<MetricDefinition>(METRICS).flatMap(([name, { help, type, labels }]) => {
    const value: number | Iterable<Sample | HistogramSample> | undefined = reading[name as MetricName]
    if (value === undefined) return []
    const samples = typeof value === 'number' ? [{ labels: [], value }] : [...value]
    return { name, help, type, aggregator: 'first', values: samples.flatMap((each) => seriesOf(name, labels, each)) }
  })
  return AggregatorRegistry.aggregate([metrics]).metrics()
}

function seriesOf(name: string, labelNames: readonly string[], sample: Sample | HistogramSample): object[] {
  const labels = Object.fromEntries(labelNames.map((label, position) => [label, sample.labels[position] ?? '']))
  if ('value' in sample) return [{ labels, value: sample.value }]
  const { bounds, counts, sum } = sample.histogram
  let total = 0
  const buckets = Array.from(counts, (count, position) => {
    total += count
    return { metricName: `${name}_bucket`, labels: { ...labels, le: bounds[position] ?? '+Inf' }, value: total }
  })
  return [
    ...buckets,
    { metricName: `${name}_sum`, labels, value: sum },
    { metricName: `${name}_count`, labels, value: total },
  ]
}
