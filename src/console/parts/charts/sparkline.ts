/** A small chart of the last few minutes, which leaves the times without samples empty. */
import { GAP_MS, type Reading } from '../../app/readings.ts'
import { h, type VirtualNode } from '../../dom/node.ts'

const WIDTH = 160
const HEIGHT = 36
const SHOWN_MS_MAX = 5 * 60_000
/** A minimum time span, so that two early samples do not fill the whole width. */
const SHOWN_MS_MIN = 30_000

export function sparkline(readings: readonly Reading[], nowMs: number, label: string): VirtualNode {
  const recent = readings.filter(({ atMs }) => atMs >= nowMs - SHOWN_MS_MAX)
  const shownMs = Math.max(SHOWN_MS_MIN, nowMs - (recent[0]?.atMs ?? nowMs))
  const highest = Math.max(...recent.map(({ value }) => value), Number.MIN_VALUE)
  const runs: (readonly [x: string, y: string])[][] = []
  let lastMs = Number.NEGATIVE_INFINITY
  for (const { atMs, value } of recent) {
    if (atMs - lastMs > GAP_MS) runs.push([])
    lastMs = atMs
    const x = WIDTH * (1 - (nowMs - atMs) / shownMs)
    const y = HEIGHT - 2 - (HEIGHT - 6) * (value / highest)
    runs.at(-1)?.push([x.toFixed(1), y.toFixed(1)])
  }
  const areas = runs.map((run) => `M${run[0]?.[0]},${HEIGHT}L${run.join('L')}V${HEIGHT}Z`)
  return h(
    'svg.curve',
    { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': label },
    h('path.area', { d: areas.join('') }),
    // The last command makes a single sample visible.
    h('path.line', { d: runs.map((run) => `M${run.join('L')}h0.1`).join('') }),
  )
}
