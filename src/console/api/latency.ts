/** Derives recent request latency from the difference between two scrapes of the gateway's cumulative histograms. */

const SERIES = /^flotilla_(?:http_request|embedded_call)_duration_seconds_bucket\{(.*)\} ([0-9.e+-]+)/gm
const DATA_ROUTES = /route="\/(?:kv|kv64|batch|txn|machines)\b/

/** Maps ascending upper bounds, in seconds, to cumulative counts. */
export type Histogram = ReadonlyMap<number, number>

/** Sums the histograms of all data routes, including an application's own calls. Returns undefined if there are none. */
export function requestHistogram(metrics: string): Histogram | undefined {
  const counts = new Map<number, number>()
  for (const [, labels = '', value] of metrics.matchAll(SERIES)) {
    const bound = /le="([^"]+)"/.exec(labels)?.[1]
    if (bound === undefined || !DATA_ROUTES.test(labels)) continue
    const upper = bound === '+Inf' ? Number.POSITIVE_INFINITY : Number(bound)
    counts.set(upper, (counts.get(upper) ?? 0) + Number(value))
  }
  return counts.size === 0 ? undefined : new Map([...counts].sort(([a], [b]) => a - b))
}

export function histogramSince(before: Histogram | undefined, after: Histogram): Histogram {
  const difference = new Map<number, number>()
  for (const [bound, value] of after) difference.set(bound, Math.max(0, value - (before?.get(bound) ?? 0)))
  return difference
}

/** Returns seconds, interpolated within a bucket, or undefined for an empty histogram. */
export function quantile(histogram: Histogram, part: number): number | undefined {
  const total = histogram.get(Number.POSITIVE_INFINITY) ?? 0
  if (total === 0) return undefined
  const wanted = part * total
  let lower = 0
  let below = 0
  for (const [upper, upTo] of histogram) {
    if (upTo >= wanted) {
      if (upper === Number.POSITIVE_INFINITY) return lower
      return upTo === below ? upper : lower + ((upper - lower) * (wanted - below)) / (upTo - below)
    }
    lower = upper
    below = upTo
  }
  return lower
}
