/** Sortable tables. On narrow screens, each row becomes a card labelled with the column names. */
import type { Place } from '../app/route.ts'
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import type { Pager } from './pager.ts'

export interface Column<Row> {
  readonly name: string
  readonly cell: (row: Row) => Child
  /** The sort key. If absent, the column is not sortable. */
  readonly sort?: (row: Row) => number | string
  readonly isNumber?: boolean
  /** Hides the column on narrow screens. */
  readonly isMinor?: boolean
}

/** The order of a table, which the link holds. */
export class Sorting {
  readonly #place: Place
  readonly #initial: string

  /** `initial` names the column to sort by, ascending, until the user chooses one. */
  constructor(place: Place, initial: string) {
    this.#place = place
    this.#initial = initial
  }

  get column(): string {
    return this.#place.get('sort') ?? this.#initial
  }

  get descending(): boolean {
    return this.#place.get('order') === 'descending'
  }

  choose(column: string, descending: boolean): void {
    this.#place.set({ sort: column, order: descending ? 'descending' : undefined })
  }
}

export interface TableOptions<Row> {
  readonly label: string
  readonly key: (row: Row) => string | number
  readonly sorting?: Sorting
  /** Returns a CSS class for a row. */
  readonly tone?: (row: Row) => string | undefined
  /** Returns text too long for a column, which gets a full-width line below the row. */
  readonly detail?: (row: Row) => Child
  readonly empty?: string
  /** If absent, all rows are shown. */
  readonly pager?: Pager
}

export function table<Row>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  options: TableOptions<Row>,
): VirtualNode {
  const { sorting, pager, detail } = options
  const ordered = sorting === undefined ? rows : sorted(columns, rows, sorting)
  const shown = pager === undefined ? ordered : pager.cut(ordered)
  return h(
    'div.table',
    h(
      'table',
      { 'aria-label': options.label },
      h(
        'thead',
        h(
          'tr',
          columns.map((column) => headCell(column, sorting)),
        ),
      ),
      h(
        'tbody',
        shown.map((row) => [
          h(
            'tr',
            { key: options.key(row), class: options.tone?.(row) },
            columns.map((column) =>
              h('td', { 'data-label': column.name, class: classOf(column) }, h('span', column.cell(row))),
            ),
          ),
          detail &&
            h(
              'tr.detail',
              { key: `${options.key(row)} detail` },
              h('td', { colspan: columns.length }, h('span', detail(row))),
            ),
        ]),
      ),
    ),
    rows.length === 0 && h('p.empty', options.empty ?? 'No entries.'),
    pager?.controls(rows.length),
  )
}

function classOf<Row>({ isNumber, isMinor }: Column<Row>): string {
  return `${isNumber ? 'number' : ''} ${isMinor ? 'minor' : ''}`.trim()
}

function headCell<Row>(column: Column<Row>, sorting: Sorting | undefined): VirtualNode {
  const className = classOf(column)
  if (sorting === undefined || column.sort === undefined)
    return h('th', { scope: 'col', class: className }, column.name)
  const isSorted = sorting.column === column.name
  const order = sorting.descending ? 'descending' : 'ascending'
  const arrow = h('span.arrow', { 'aria-hidden': 'true' }, isSorted ? (sorting.descending ? '↓' : '↑') : '')
  return h(
    'th',
    { scope: 'col', class: className, 'aria-sort': isSorted ? order : undefined },
    h(
      'button.quiet',
      {
        type: 'button',
        onclick: () => sorting.choose(column.name, isSorted ? !sorting.descending : column.isNumber === true),
      },
      // Put the arrow first in numeric columns, so that the heading stays right-aligned.
      column.isNumber === true ? [arrow, column.name] : [column.name, arrow],
    ),
  )
}

function sorted<Row>(columns: readonly Column<Row>[], rows: readonly Row[], sorting: Sorting): readonly Row[] {
  const { sort } = columns.find(({ name }) => name === sorting.column) ?? {}
  if (sort === undefined) return rows
  const sign = sorting.descending ? -1 : 1
  return [...rows].sort((a, b) => {
    const [first, second] = [sort(a), sort(b)]
    return first === second ? 0 : first < second ? -sign : sign
  })
}
