/** Backfills the overview's sparklines from the metric history. */
import type { Context } from '../app/page.ts'
import type { Reading } from '../app/readings.ts'
import type { History } from './shapes.ts'

const SINCE = '10m'

/** If no history is available, the sparklines start empty. */
export async function backfillCurves({ client, readings, redraw }: Context): Promise<void> {
  readings.isBackfillRequested = true
  const fetchHistory = (query: string): Promise<History> =>
    client.json<History>(`admin/history?since=${SINCE}&${query}`)
  try {
    const { store } = await client.json<{ readonly store: string }>('version')
    const [all, own] = await Promise.all([
      fetchHistory('figures=reads,proposals'),
      fetchHistory(`figures=read_p99,write_p99&store=${encodeURIComponent(store)}`),
    ])
    readings.begin('reads', joined(all, ['reads'], sum))
    readings.begin('writes', joined(all, ['proposals'], sum))
    readings.begin('p99', joined(own, ['read_p99', 'write_p99'], highest))
    redraw()
  } catch {
    // The gateway is an older release, or the token lacks access.
  }
}

function joined(
  { from, stepSeconds, stores }: History,
  names: readonly string[],
  join: (values: readonly number[]) => number,
): Reading[] {
  const columns = stores.flatMap(({ figures }) => names.map((name) => figures[name] ?? []))
  const steps = Math.max(0, ...columns.map(({ length }) => length))
  return Array.from({ length: steps }, (_, step) => step).flatMap((step) => {
    const values = columns.map((column) => column[step]).filter((value) => value !== null && value !== undefined)
    return values.length === 0
      ? []
      : [{ atMs: Date.parse(from) + (step + 1) * stepSeconds * 1000, value: join(values) }]
  })
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

function highest(values: readonly number[]): number {
  return Math.max(...values)
}
