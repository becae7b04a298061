/** Keeps the rows that the user has asked for on the screen. */

/** Below this width, a panel lies above its list, and is shown instead of its row. See `narrow.css`. */
const SIDE_BY_SIDE = '(width >= 860px)'

/** Scrolls to the top of the list whose control was pressed, because the controls are at its bottom. */
export function scrollToTopOfList({ currentTarget }: Event): void {
  const list = (currentTarget as Element).closest('.card, main')
  if (list === null) return
  const coveredPixels = Number.parseFloat(getComputedStyle(list).scrollMarginTop)
  if (list.getBoundingClientRect().top < coveredPixels) list.scrollIntoView()
}

/** For the `mounted` property of an element that may appear off the screen. */
export function scrollIntoSight(element: object): undefined {
  ;(element as Element).scrollIntoView({ block: 'nearest' })
}

/** Shows a selected row when it appears, and again if content that loads above it pushes it off the screen. */
export class SelectedRow {
  #last: { readonly row: Element; readonly top: number; readonly scrollY: number } | undefined

  /** For the row's `drawn` property. */
  readonly drawn = (element: object): void => {
    const row = element as Element
    const last = this.#last
    const { top, bottom, height } = row.getBoundingClientRect()
    const isPushed = last?.scrollY === scrollY && last.top !== top && last.top >= 0 && last.top + height <= innerHeight
    const isHidden = top < 0 || bottom > innerHeight
    if (isHidden && (last?.row !== row || isPushed) && matchMedia(SIDE_BY_SIDE).matches)
      row.scrollIntoView({ block: 'center' })
    this.#last = { row, top: row.getBoundingClientRect().top, scrollY }
  }
}
