/** Exact latency statistics. Commands take only thousands of samples, so no histogram is needed. */
import type { Column } from './index.ts'

export interface Latencies {
  readonly minMs: number | null
  readonly avgMs: number | null
  readonly p50Ms: number | null
  readonly p90Ms: number | null
  readonly p99Ms: number | null
  readonly maxMs: number | null
}

const NOTHING: Latencies = { minMs: null, avgMs: null, p50Ms: null, p90Ms: null, p99Ms: null, maxMs: null }

/** Uses nearest-rank percentiles. All fields are null if there are no samples. */
export function latenciesOf(samplesMs: readonly number[]): Latencies {
  const sorted = [...samplesMs].sort((left, right) => left - right)
  const [first] = sorted
  if (first === undefined) return NOTHING
  const rank = (fraction: number): number => rounded(sorted[Math.ceil(fraction * sorted.length) - 1] ?? first)
  return {
    minMs: rounded(first),
    avgMs: rounded(sorted.reduce((sum, sample) => sum + sample, 0) / sorted.length),
    p50Ms: rank(0.5),
    p90Ms: rank(0.9),
    p99Ms: rank(0.99),
    maxMs: rank(1),
  }
}

function rounded(ms: number): number {
  return Math.round(ms * 1000) / 1000
}

/** Returns a millisecond column for each of `names`. */
export function latencyColumns<Item extends Latencies>(names: readonly (keyof Latencies)[]): readonly Column<Item>[] {
  return names.map((name) => ({
    name,
    title: name.replace(/Ms$/, ' ms'),
    value: (item) => item[name],
    show: (item) => item[name]?.toFixed(2) ?? '-',
    align: 'right',
  }))
}
