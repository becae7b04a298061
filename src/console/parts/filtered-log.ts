/** The state that the events, the RPC log and the slow requests share: filters, the page, and whether updates pause. */
import { Loaded } from '../app/loaded.ts'
import type { Context } from '../app/page.ts'
import { link, Place, type Route } from '../app/route.ts'
import type { VirtualNode } from '../dom/node.ts'
import { button } from './components.ts'
import { type Filter, Filters } from './filters.ts'
import { Pager } from './pager.ts'

export class FilteredLog<Value> {
  readonly place: Place
  readonly filters: Filters
  readonly pager: Pager
  readonly loaded: Loaded<Value>

  constructor(
    context: Context,
    route: Route,
    filters: readonly Filter[],
    fetch: (query: Readonly<Record<string, string>>) => Promise<Value>,
  ) {
    this.place = new Place(route, context)
    this.pager = new Pager(this.place, true)
    this.filters = new Filters(filters, this.place, context.world.nowMs, () => {
      this.pager.reset()
      void this.loaded.load()
    })
    this.loaded = new Loaded(
      context,
      () => link(route.view, '', this.filters.query),
      () => fetch(this.filters.query),
    )
  }

  get #isPaused(): boolean {
    return this.place.get('paused') === 'true'
  }

  /** A log that does not update still needs one response. */
  async refresh(): Promise<void> {
    const isLive = !this.#isPaused && this.pager.isAtStart
    if (isLive || this.loaded.value === undefined || this.loaded.ageSeconds !== undefined) await this.loaded.load()
  }

  pauseButton(): VirtualNode {
    return button(this.#isPaused ? 'Resume' : 'Pause', () => {
      this.place.set({ paused: this.#isPaused ? undefined : 'true' })
      void this.refresh()
    })
  }
}
