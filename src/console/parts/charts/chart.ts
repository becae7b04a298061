/** A time-series chart with one line per store, event markers in a lane below the plot, and the values at the pointer. */
import { h, type VirtualNode } from '../../dom/node.ts'
import { CHART_HEIGHT as HEIGHT, niceTop, pathOf, CHART_WIDTH as WIDTH } from './chart-shape.ts'
import { timeAxis } from './time-axis.ts'
import type { Span } from './time-shape.ts'

export interface ChartLine {
  readonly store: string
  /** The CSS class of the store's colour. */
  readonly tone: string
  /** One value per step, or null if unknown. */
  readonly values: readonly (number | null)[]
}

export interface Chart {
  readonly title: string
  readonly meaning: string
  readonly span: Span
  readonly lines: readonly ChartLine[]
  /** The steps that have an event marker. */
  readonly marks: readonly number[]
  /** The step under the pointer, with its time and events as text. If undefined, the latest values are shown. */
  readonly pointed: { readonly step: number; readonly time: string; readonly events: string } | undefined
  readonly show: (value: number) => string
  /** Scales the axis in powers of 1,024. */
  readonly isBinary?: boolean
  readonly point: (step: number | undefined) => void
}

export function chart(options: Chart): VirtualNode {
  const { title, meaning, span, lines, marks, pointed, show, isBinary = false, point } = options
  const steps = Math.max(1, ...lines.map(({ values }) => values.length))
  const top = niceTop(Math.max(0, ...lines.flatMap(({ values }) => values.map((value) => value ?? 0))), isBinary)
  const x = (step: number): number => (WIDTH * (step + 0.5)) / steps
  return h(
    'section.card.chart',
    { key: title },
    h('h2', { title: meaning }, title),
    h(
      'p.now',
      lines.map(({ store, tone, values }) => {
        const value = pointed === undefined ? lastOf(values) : values[pointed.step]
        return h(
          'span',
          { key: store, title: store },
          h('i.swatch', { class: tone }),
          value === null || value === undefined ? '–' : show(value),
        )
      }),
    ),
    h(
      'div.plot',
      {
        title: pointed?.events,
        onpointermove: (event: PointerEvent) => point(stepAt(event, steps)),
        onpointerleave: () => point(undefined),
      },
      h('span.top', show(top)),
      pointed !== undefined && h('span.at', pointed.time),
      h(
        'svg',
        {
          viewBox: `0 0 ${WIDTH} ${HEIGHT}`,
          preserveAspectRatio: 'none',
          role: 'img',
          'aria-label': `${title}: ${meaning}`,
        },
        pointed !== undefined && h('line.pointed', { x1: x(pointed.step), x2: x(pointed.step), y1: 0, y2: HEIGHT }),
        lines.map(({ store, tone, values }) => h('path', { key: store, class: tone, d: pathOf(values, top, x) })),
      ),
      h(
        'svg.event-lane',
        { viewBox: `0 0 ${WIDTH} 1`, preserveAspectRatio: 'none', 'aria-hidden': 'true' },
        h('path', { d: marks.map((step) => `M${x(step).toFixed(1)},0v1`).join('') }),
      ),
    ),
    timeAxis(span),
  )
}

function lastOf(values: readonly (number | null)[]): number | null {
  return [...values].reverse().find((value) => value !== null) ?? null
}

function stepAt(event: PointerEvent, steps: number): number {
  const { left, width } = (event.currentTarget as Element).getBoundingClientRect()
  return Math.max(0, Math.min(steps - 1, Math.floor(((event.clientX - left) / width) * steps)))
}
