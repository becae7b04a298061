/** A horizontal time axis whose labels stay inside the chart and fit on a phone. */
import { h, type VirtualNode } from '../../dom/node.ts'
import { type Span, ticksOf } from './time-shape.ts'

/** Hidden from screen readers, because the content above it has its own timestamps. */
export function timeAxis(span: Span): VirtualNode {
  return h(
    'div.time-axis',
    { 'aria-hidden': 'true' },
    ticksOf(span).map(({ atMs, percent, label }) => [
      h('i', { key: atMs, style: { left: `${percent}%` } }),
      h('span', { key: atMs, style: { left: `${percent}%`, transform: `translateX(-${percent}%)` } }, label),
    ]),
  )
}
