/** Extracts single values from a Prometheus page. `api/latency.ts` handles histograms. */

/** Returns the value of an unlabelled series, if it is present. */
export function metricValue(page: string, name: string): number | undefined {
  const line = page.split('\n').find((each) => each.startsWith(`${name} `))
  return line === undefined ? undefined : Number(line.slice(name.length + 1))
}
