/**
 * The heat map of load by key range and time. Dragging zooms in, and a selected cell can be used as a split
 * point. The window and selection are stored in the link.
 */
import { asFailure } from '../api/client.ts'
import type { Heatmap, Shard } from '../api/shapes.ts'
import { Loaded } from '../app/loaded.ts'
import type { Context, Page } from '../app/page.ts'
import { link, type Route } from '../app/route.ts'
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import { act } from '../parts/actions/action.ts'
import { splitAction } from '../parts/actions/shard-actions.ts'
import {
  between,
  type Cell,
  clamped,
  closer,
  type Heat,
  HeatGrid,
  intensity,
  type Window,
} from '../parts/charts/heat.ts'
import { cellOf, cellQuery, windowOf, windowQuery } from '../parts/charts/heat-link.ts'
import { timeAxis } from '../parts/charts/time-axis.ts'
import { known } from '../parts/cluster/known.ts'
import { button, card, choices, facts, heading, shown } from '../parts/components.ts'
import { clockSecond, count, rate } from '../parts/format.ts'
import { boundText } from '../parts/kv/keys.ts'

const ROW_LABELS = 8
const LABEL_END_CHARS = 6

const STOPS = 5

export function openHeatmap(context: Context, route: Route): Page {
  return new HeatmapPage(context, route)
}

class HeatmapPage implements Page {
  readonly title = 'Heat map'
  readonly #context: Context
  readonly #grid
  #heat: Heat
  /** If undefined, the whole map is shown as it grows. */
  #window: Window | undefined
  /** The link's selection, kept until the map has loaded. */
  #named: URLSearchParams | undefined
  /** The link's window is no longer in the map. */
  #isWindowExpired = false
  #chosen: Cell | undefined
  #dragFrom: Cell | undefined
  #dragTo: Cell | undefined
  /** The cell under the pointer. */
  #pointed: Cell | undefined
  #isLookingUp = false

  constructor(context: Context, route: Route) {
    this.#context = context
    const heat = route.query.get('of')
    this.#heat = heat === 'reads' || heat === 'writes' ? heat : 'both'
    this.#named = route.query
    this.#grid = new Loaded(context, 'heat map', async () => {
      return new HeatGrid(await context.client.json<Heatmap>('admin/heatmap'))
    })
  }

  /** Resolves the link's selection. If the map came from the cache, it is resolved again for the fresh one. */
  #find(grid: HeatGrid | undefined): void {
    if (this.#named === undefined || grid === undefined || grid.isEmpty) return
    const window = windowOf(grid, this.#named)
    this.#chosen = cellOf(grid, this.#named)
    if (this.#grid.isOwn) this.#named = undefined
    this.#isWindowExpired = window === 'gone'
    this.#window = window === 'gone' ? undefined : window
  }

  /** Stores the current selection in the link. */
  #rename(change = this.#context.rename): void {
    this.#named = undefined
    const grid = this.#grid.value
    const query = grid === undefined ? {} : { ...windowQuery(grid, this.#window), ...cellQuery(grid, this.#chosen) }
    change(link('heatmap', '', { of: this.#heat === 'both' ? undefined : this.#heat, ...query }))
  }

  #showWindow(window: Window | undefined): void {
    this.#window = window
    this.#isWindowExpired = false
    this.#rename(this.#context.advance)
  }

  #choose(cell: Cell): void {
    this.#chosen = cell
    this.#rename()
  }

  refresh(): Promise<void> {
    // Pause updates while zoomed in, so that the cells do not shift.
    return this.#window === undefined || !this.#grid.isOwn ? this.#grid.load() : Promise.resolve()
  }

  render(): Child {
    this.#find(this.#grid.value)
    return [
      heading(
        'Heat map',
        choices<Heat>(
          'Requests',
          [
            { value: 'both', label: 'Both' },
            { value: 'reads', label: 'Reads' },
            { value: 'writes', label: 'Writes' },
          ],
          this.#heat,
          (heat) => {
            this.#heat = heat
            this.#rename()
          },
        ),
        this.#window !== undefined &&
          button('Show all', () => {
            this.#showWindow(undefined)
            void this.#grid.load()
          }),
      ),
      shown(this.#grid, (grid) =>
        grid.isEmpty
          ? card(undefined, h('p.empty', 'No data yet. The first sample takes 15 seconds.'))
          : [
              this.#isWindowExpired &&
                h('p.notice.warn', 'The linked range is no longer available. Showing the whole map.'),
              card('Operations per second by key range and time (UTC)', this.#map(grid)),
              this.#detail(grid),
            ],
      ),
    ]
  }

  get #nowMs(): number {
    return this.#context.world.nowMs()
  }

  #map(grid: HeatGrid): Child {
    const window = clamped(this.#window ?? grid.whole, grid.whole)
    const highest = grid.highest(this.#heat, window)
    return [
      h(
        'div.heat',
        h('div.rows-axis', { 'aria-hidden': 'true' }, this.#rowLabels(grid, window)),
        h(
          'div.field-of-heat',
          {
            tabindex: '0',
            role: 'application',
            'aria-label': 'Heat map: arrow keys select a cell, Enter zooms in, Escape shows all',
            onpointerdown: (event: Event) => this.#press(event as PointerEvent, window),
            onpointermove: (event: Event) => this.#drag(event as PointerEvent, window),
            onpointerup: () => this.#release(grid),
            onpointerleave: () => {
              this.#pointed = undefined
            },
            onkeydown: (event: Event) => this.#key(event as KeyboardEvent, grid, window),
          },
          h('canvas', { drawn: (element) => paintHeat(element as HTMLCanvasElement, grid, window, this.#heat) }),
          this.#dragFrom !== undefined &&
            this.#dragTo !== undefined &&
            frame('drag', between(this.#dragFrom, this.#dragTo), window),
          this.#chosen !== undefined && frame('chosen', between(this.#chosen, this.#chosen), window),
        ),
        timeAxis({ fromMs: grid.stepMs(window.fromStep), toMs: grid.stepMs(window.toStep) }),
      ),
      h(
        'div.under',
        h('p.muted.pointed', this.#hoverText(grid)),
        h('p.muted.scale', '0 ', h('i.ramp', { 'aria-hidden': 'true' }), ` ${count(highest)} per second`),
      ),
    ]
  }

  #rowLabels(grid: HeatGrid, window: Window): VirtualNode[] {
    const rows = window.toRow - window.fromRow
    const every = Math.max(1, Math.ceil(rows / ROW_LABELS))
    return Array.from({ length: Math.ceil(rows / every) }, (_, position) => {
      const row = window.fromRow + position * every
      const text = boundText(grid.start(row), 'lowest')
      // Adjacent keys differ at the end, so truncate the middle of the label.
      return h(
        'span',
        { key: position, title: text, style: { top: `${(100 * position * every) / rows}%` } },
        h('i', text.slice(0, -LABEL_END_CHARS)),
        text.slice(-LABEL_END_CHARS),
      )
    })
  }

  #cellAt(event: PointerEvent, window: Window): Cell {
    const box = (event.currentTarget as HTMLElement).getBoundingClientRect()
    const part = (value: number): number => Math.max(0, Math.min(0.999_999, value))
    const x = part((event.clientX - box.left) / box.width)
    const y = part((event.clientY - box.top) / box.height)
    return {
      step: window.fromStep + Math.floor(x * (window.toStep - window.fromStep)),
      row: window.fromRow + Math.floor(y * (window.toRow - window.fromRow)),
    }
  }

  #press(event: PointerEvent, window: Window): void {
    ;(event.currentTarget as HTMLElement).setPointerCapture(event.pointerId)
    this.#dragFrom = this.#cellAt(event, window)
    this.#dragTo = this.#dragFrom
  }

  #drag(event: PointerEvent, window: Window): void {
    this.#pointed = this.#cellAt(event, window)
    if (this.#dragFrom !== undefined) this.#dragTo = this.#pointed
  }

  #hoverText(grid: HeatGrid): Child {
    const cell = this.#pointed
    if (cell === undefined || cell.row >= grid.rows || cell.step >= grid.steps)
      return 'Drag to zoom in, or click to select a cell.'
    return [
      h('b', known(grid.value(this.#heat, cell), rate)),
      ` at ${clockSecond(grid.stepMs(cell.step), this.#nowMs)}, keys from `,
      h('code', boundText(grid.start(cell.row), 'lowest')),
      ' to ',
      h('code', boundText(grid.end(cell.row), 'highest')),
    ]
  }

  #release(grid: HeatGrid): void {
    const [from, to] = [this.#dragFrom, this.#dragTo]
    this.#dragFrom = undefined
    this.#dragTo = undefined
    if (from === undefined || to === undefined) return
    if (from.step === to.step && from.row === to.row) this.#choose(from)
    else this.#showWindow(clamped(between(from, to), grid.whole))
  }

  #key(event: KeyboardEvent, grid: HeatGrid, window: Window): void {
    const cell = this.#chosen ?? { step: window.fromStep, row: window.fromRow }
    const move = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] }[event.key]
    if (move !== undefined) {
      const [steps = 0, rows = 0] = move
      this.#choose({
        step: Math.max(window.fromStep, Math.min(window.toStep - 1, cell.step + steps)),
        row: Math.max(window.fromRow, Math.min(window.toRow - 1, cell.row + rows)),
      })
    } else if (event.key === 'Enter') this.#showWindow(closer(window, cell, grid.whole))
    else if (event.key === 'Escape') this.#showWindow(undefined)
    else return
    event.preventDefault()
  }

  #detail(grid: HeatGrid): Child {
    const cell = this.#chosen
    if (cell === undefined) return null
    const start = grid.start(cell.row)
    return card(
      'Selected cell',
      facts(
        ['Keys from', h('code', boundText(start, 'lowest'))],
        ['Up to', h('code', boundText(grid.end(cell.row), 'highest'))],
        ['At', clockSecond(grid.stepMs(cell.step), this.#nowMs)],
        ['Reads', known(grid.value('reads', cell), rate)],
        ['Writes', known(grid.value('writes', cell), rate)],
      ),
      h(
        'div.row.under-facts',
        button('Zoom in', () => {
          this.#showWindow(closer(clamped(this.#window ?? grid.whole, grid.whole), cell, grid.whole))
        }),
        button('Split here …', () => void this.#split(start), { disabled: start === '' || this.#isLookingUp }),
      ),
    )
  }

  /** Opens the split dialog for the shard that contains this key. */
  async #split(start: string): Promise<void> {
    if (this.#isLookingUp) return
    this.#isLookingUp = true
    try {
      const { shard } = await this.#context.client.json<{ shard: Shard }>(`admin/shards/lookup?key=${start}`)
      act(this.#context, splitAction(shard, start))
    } catch (error) {
      this.#context.showToast(asFailure(error).message)
    }
    this.#isLookingUp = false
  }
}

function frame(name: string, part: Window, window: Window): VirtualNode {
  const steps = window.toStep - window.fromStep
  const rows = window.toRow - window.fromRow
  return h(`i.frame-of-heat.${name}`, {
    key: name,
    style: {
      left: `${(100 * (part.fromStep - window.fromStep)) / steps}%`,
      width: `${(100 * (part.toStep - part.fromStep)) / steps}%`,
      top: `${(100 * (part.fromRow - window.fromRow)) / rows}%`,
      height: `${(100 * (part.toRow - part.fromRow)) / rows}%`,
    },
  })
}

/**
 * Paints the heat map with one pixel per cell, which the browser scales. Colours come from CSS and follow the theme.
 */
function paintHeat(canvas: HTMLCanvasElement, grid: HeatGrid, window: Window, heat: Heat): void {
  const width = window.toStep - window.fromStep
  const height = window.toRow - window.fromRow
  const context = canvas.getContext('2d')
  if (width < 1 || height < 1 || context === null) return
  if (canvas.width !== width) canvas.width = width
  if (canvas.height !== height) canvas.height = height
  const stops = colourStops(canvas)
  const highest = grid.highest(heat, window)
  const image = context.createImageData(width, height)
  for (let y = 0; y < height; y++) {
    for (let x = 0; x < width; x++) {
      const value = grid.value(heat, { step: window.fromStep + x, row: window.fromRow + y })
      // Cells without data stay transparent.
      if (value !== null) image.data.set(colourAt(stops, intensity(value, highest)), (y * width + x) * 4)
    }
  }
  context.putImageData(image, 0, 0)
}

type Colour = readonly [red: number, green: number, blue: number]

/** Resolves `--heat-0` to `--heat-4` for the current theme. */
function colourStops(canvas: HTMLCanvasElement): Colour[] {
  const probe = document.createElement('i')
  canvas.parentElement?.append(probe)
  const stops = Array.from({ length: STOPS }, (_, position): Colour => {
    probe.style.setProperty('color', `var(--heat-${position})`)
    const [red = 0, green = 0, blue = 0] = (getComputedStyle(probe).color.match(/[\d.]+/g) ?? []).map(Number)
    return [red, green, blue]
  })
  probe.remove()
  return stops
}

function colourAt(stops: readonly Colour[], part: number): readonly number[] {
  const position = part * (stops.length - 1)
  const lower = Math.min(Math.floor(position), stops.length - 2)
  const [from, to] = [stops[lower] ?? [0, 0, 0], stops[lower + 1] ?? [0, 0, 0]]
  const mix = (index: 0 | 1 | 2): number => Math.round(from[index] + (to[index] - from[index]) * (position - lower))
  return [mix(0), mix(1), mix(2), 255]
}
