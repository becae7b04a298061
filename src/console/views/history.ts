/** Charts of the stores' two-week metric history, annotated with events. */
import type { History } from '../api/shapes.ts'
import { Loaded } from '../app/loaded.ts'
import type { Context, Page } from '../app/page.ts'
import { Place, type Route } from '../app/route.ts'
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import { CHART_HEIGHT as HEIGHT, niceTop, pathOf, CHART_WIDTH as WIDTH } from '../parts/charts/chart-shape.ts'
import { Palette } from '../parts/charts/palette.ts'
import { timeAxis } from '../parts/charts/time-axis.ts'
import type { Span } from '../parts/charts/time-shape.ts'
import { card, choices, heading, missingNotice, shown, timeOfDay } from '../parts/components.ts'
import { bytes, clockSecond, count, rate, seconds } from '../parts/format.ts'
import { visible } from '../parts/kv/keys.ts'
import { Pager } from '../parts/pager.ts'

/** Ordered from symptoms to causes. */
const CHARTS: readonly (readonly [figure: string, title: string, meaning: string])[] = [
  ['requests', 'Requests', 'data requests per gateway'],
  ['read_p99', 'Reads, p99', '99th percentile latency'],
  ['write_p99', 'Writes, p99', '99th percentile latency'],
  ['failures', 'Failures', 'server errors (5xx)'],
  ['refusals', 'Rejections', 'requests rejected because of overload (429)'],
  ['sync_p99', 'Log writes, p99', 'disk sync latency'],
  ['syncs', 'Log writes', 'syncs per second'],
  ['loop_delay_p99', 'Event loop delay, p99', 'how late timers fired'],
  ['loop_busy', 'Event loop', 'utilisation'],
  ['gc_pause_max', 'Longest garbage collection', 'maximum pause'],
  ['cpu', 'CPU', 'fraction of one core'],
  ['memory', 'Memory', 'resident memory'],
  ['disk_free', 'Disk free', 'on the data disk'],
  ['unflushed', 'Not yet flushed', 'applied writes not yet in the storage engine'],
  ['snapshots', 'Snapshots', 'outgoing Raft snapshots'],
  ['received_bytes', 'Received', 'bytes from the broker'],
  ['leaders', 'Leaders', 'shards led by each store'],
  ['leaderless', 'Without a leader', 'replicas without a known leader'],
]

const RANGES = [
  { value: '15m', label: '15 min' },
  { value: '1h', label: '1 h' },
  { value: '6h', label: '6 h' },
  { value: '24h', label: '1 day' },
  { value: '336h', label: '2 weeks' },
] as const
type Range = (typeof RANGES)[number]['value']

const POINTS = '300'
/** The stores' sampling interval. */
const REFRESH_MS = 10_000

export function openHistory(context: Context, route: Route): Page {
  return new HistoryPage(context, route)
}

class HistoryPage implements Page {
  readonly title = 'History'
  readonly #context: Context
  readonly #history
  readonly #place: Place
  readonly #pager: Pager
  #range: Range
  #pointed: number | undefined
  #loadedMs = 0

  constructor(context: Context, route: Route) {
    this.#context = context
    this.#place = new Place(route, context)
    this.#pager = new Pager(this.#place)
    const requested = this.#place.get('since')
    this.#range = RANGES.find(({ value }) => value === requested)?.value ?? '1h'
    const figures = CHARTS.map(([figure]) => figure).join(',')
    this.#history = new Loaded(
      context,
      () => `history ${this.#range}`,
      () =>
        context.client.json<History>(
          `admin/history?${new URLSearchParams({ figures, since: this.#range, points: POINTS })}`,
        ),
    )
  }

  async refresh(): Promise<void> {
    const nowMs = this.#context.world.nowMs()
    if (this.#history.failure === undefined && nowMs - this.#loadedMs < REFRESH_MS) return
    this.#loadedMs = nowMs
    await this.#history.load()
  }

  render(): Child {
    return [
      heading(
        'History',
        choices<Range>('Time', RANGES, this.#range, (range) => {
          this.#range = range
          this.#place.go({ since: range })
          this.#pager.reset()
          void this.#history.load()
        }),
      ),
      shown(this.#history, (history) => this.#charts(history)),
    ]
  }

  #charts(history: History): Child {
    const palette = new Palette([...history.stores, ...history.missing].map(({ store }) => store))
    const fromMs = Date.parse(history.from)
    const stepMs = history.stepSeconds * 1000
    const toMs = Date.parse(history.to)
    const last = Math.round((toMs - fromMs) / stepMs) - 1
    const stepOf = (ts: string): number => Math.min(last, Math.floor((Date.parse(ts) - fromMs) / stepMs))
    const marks = [...new Set(history.marks.map(({ ts }) => stepOf(ts)))]
    const clock = (atMs: number): string => clockSecond(atMs, this.#context.world.nowMs())
    const step = this.#pointed
    const events = history.marks.filter(({ ts }) => stepOf(ts) === step).map(({ text }) => visible(text))
    const pointed =
      step === undefined ? undefined : { step, time: clock(fromMs + step * stepMs), events: events.join('\n') }
    return [
      missingNotice(history.missing),
      h(
        'div.under',
        palette.legend(),
        h(
          'span.muted',
          `${clock(fromMs)} to ${clock(toMs)}. Ticks below a chart mark events. Hover to see values and events.`,
        ),
      ),
      h(
        'div.charts',
        CHARTS.map(([figure, title, meaning]) =>
          chart({
            title,
            meaning,
            span: { fromMs, toMs },
            marks,
            lines: history.stores.map(({ store, figures }) => ({
              store,
              tone: palette.of(store),
              values: figures[figure] ?? [],
            })),
            pointed,
            show: formatterOf(history.units[figure]),
            isBinary: history.units[figure]?.startsWith('bytes') === true,
            point: (step) => {
              this.#pointed = step
            },
          }),
        ),
      ),
      card('Annotations', this.#markList(history)),
    ]
  }

  #markList({ marks }: History): Child {
    if (marks.length === 0)
      return h('p.empty', 'No elections, losses of quorum, operators, restarts or changed settings.')
    const nowMs = this.#context.world.nowMs()
    const latest = this.#pager.cut(marks.toReversed())
    return [
      h(
        'ul.rows.marks',
        latest.map(({ ts, text }) => h('li', timeOfDay(ts, nowMs), h('span.what', visible(text)))),
      ),
      this.#pager.controls(marks.length),
    ]
  }
}

function formatterOf(unit: string | undefined): (value: number) => string {
  switch (unit) {
    case 'seconds':
      return seconds
    case 'bytes':
      return bytes
    case 'bytes/s':
      return (value) => `${bytes(value)}/s`
    case '/s':
      return rate
    case 'share':
      return (value) => `${count(value * 100)} %`
    default:
      return count
  }
}

interface ChartLine {
  readonly store: string
  /** The CSS class of the store's colour. */
  readonly tone: string
  /** One value per step, or null if unknown. */
  readonly values: readonly (number | null)[]
}

interface Chart {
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

/** A time-series chart with one line per store, event markers in a lane below the plot, and the values at the pointer. */
function chart(options: Chart): VirtualNode {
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

/** The last step may not be sampled yet. An older value would pass for the present one. */
function lastOf(values: readonly (number | null)[]): number | null {
  return values.at(-1) ?? values.at(-2) ?? null
}

function stepAt(event: PointerEvent, steps: number): number {
  const { left, width } = (event.currentTarget as Element).getBoundingClientRect()
  return Math.max(0, Math.min(steps - 1, Math.floor(((event.clientX - left) / width) * steps)))
}
