/** Replication lag bars. All use one logarithmic scale, so that both small and very large lags are visible. */
import type { Shard } from '../../api/shapes.ts'
import { h, type VirtualNode } from '../../dom/node.ts'
import { count, plural } from '../format.ts'

/** Evenly spaced ticks. No lag is an empty bar, and lag beyond the last tick is a full bar. */
const MARKS: readonly number[] = [1, 10, 100, 1_000, 10_000, 100_000]

/** Returns the bar width as a percentage. */
export function lagPercent(entries: number): number {
  return entries < 1 ? 0 : Math.min(100, (100 * (1 + Math.log10(entries))) / MARKS.length)
}

/** Returns a replica's lag behind the commit index, or undefined if it is unknown. */
export function entriesBehind({ replicas, commitIndex }: Shard, store: string): number | undefined {
  const matchIndex = replicas.find((replica) => replica.store === store)?.matchIndex ?? null
  return matchIndex === null || commitIndex === null ? undefined : Math.max(0, commitIndex - matchIndex)
}

/** Hidden from screen readers, because the number is shown next to it. */
export function lagBar(entries: number): VirtualNode {
  return h('span.bar.lag', { 'aria-hidden': 'true' }, h('i', { style: { width: `${lagPercent(entries)}%` } }))
}

export function lagCell(entries: number | undefined): VirtualNode {
  if (entries === undefined) return h('span.muted', 'unknown')
  return h('span.lag-cell', { title: SCALE_CAPTION }, lagBar(entries), plural(entries, 'entry', 'entries'))
}

/** The axis, to be placed below bars of the same width. */
export function lagScale(): VirtualNode {
  return h(
    'span.lag-scale',
    { 'aria-hidden': 'true' },
    MARKS.map((entries) => h('span', { key: entries }, count(entries))),
  )
}

export const SCALE_CAPTION = 'The scale is logarithmic: each tick is ten times the previous one.'
