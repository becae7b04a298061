/** Client-side pagination, which keeps long tables usable on small screens. */
import type { Place } from '../app/route.ts'
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import { scrollToTopOfList } from './scrolling.ts'

const PAGE_ROWS = 25

export class Pager {
  readonly #isHeld: boolean
  readonly #place: Place | undefined
  #page: number

  /**
   * The link holds the page, if `place` is given. With `isHeld`, updates pause beyond the first page, so that new rows do
   * not shift the ones being read.
   */
  constructor(place?: Place, isHeld = false) {
    this.#isHeld = isHeld
    this.#place = place
    this.#page = Math.max(0, (Number.parseInt(place?.get('page') ?? '', 10) || 1) - 1)
  }

  get isAtStart(): boolean {
    return this.#page === 0
  }

  reset(): void {
    this.#page = 0
    this.#place?.set({ page: undefined })
  }

  /** Returns the rows of the current page. */
  cut<Row>(rows: readonly Row[]): readonly Row[] {
    this.#page = Math.max(0, Math.min(this.#page, Math.ceil(rows.length / PAGE_ROWS) - 1))
    return rows.slice(this.#page * PAGE_ROWS, (this.#page + 1) * PAGE_ROWS)
  }

  /** Renders the page controls, unless there is only one page. */
  controls(rows: number): Child {
    if (rows <= PAGE_ROWS) return null
    const first = this.#page * PAGE_ROWS
    const end = Math.min(rows, first + PAGE_ROWS)
    return h(
      'footer.pages',
      this.#pageButton('Previous', -1, first === 0),
      h(
        'span.muted',
        { role: 'status' },
        `${first + 1} to ${end} of ${rows}`,
        this.#isHeld && !this.isAtStart && ', updates paused',
      ),
      this.#pageButton('Next', 1, end === rows),
    )
  }

  #pageButton(text: string, pages: number, isEnd: boolean): VirtualNode {
    return h(
      'button',
      {
        type: 'button',
        disabled: isEnd,
        onclick: (event: Event) => {
          this.#page += pages
          this.#place?.go({ page: this.#page > 0 ? String(this.#page + 1) : undefined })
          scrollToTopOfList(event)
        },
      },
      text,
    )
  }
}
