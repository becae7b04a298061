/**
 * A list on the Data page: keys, records or jobs, read page by page with cursors.
 *
 * Invariants:
 * - Each page of each query has its own loading state, so a late response or a refusal cannot leave the rows of one under
 *   the label of another.
 * - The link holds the cursors of all pages up to the current one, because the routes page in one direction only.
 */
import { Loaded } from '../../app/loaded.ts'
import type { Context } from '../../app/page.ts'
import { type Child, h, type VirtualNode } from '../../dom/node.ts'
import { button, shown } from '../components.ts'
import { bytes } from '../format.ts'
import { type SelectedRow, scrollToTopOfList } from '../scrolling.ts'
import { percentText } from './keys.ts'

/** A page with more than this is read again only after a write, or on request. */
const POLLED_CHARS_MAX = 1024 * 1024

/** Parameters of the page's link. */
export type LinkQuery = Readonly<Record<string, string>>

export interface Listing {
  readonly place: LinkQuery
  /** True while it lists partitions, which have no order and are created by their first record. */
  readonly hasPartitions?: boolean
  /** With `isAfterWrite`, the result is that of a request that started after the call. */
  refresh(isAfterWrite?: boolean): Promise<void>
  /** The cards above the list. */
  summary?(): Child
  render(): Child
}

/** What a listing needs from the page. */
export interface Host {
  readonly context: Context
  readonly prefix: string
  readonly isReversed: boolean
  /** The parameters with which the listing starts. */
  readonly query: URLSearchParams
  selected(): Uint8Array | undefined
  select(key: Uint8Array): void
  readonly selectedRow: SelectedRow
  /** Lists another prefix. */
  browse(prefix: string, query: LinkQuery): void
  /** Reports a change of `place`. */
  moved(): void
  /** Reports that the user has changed data. */
  written(): void
}

export interface PageSource<Page> {
  /** Identifies the query in the response cache. */
  readonly name: string
  read(cursor: string | undefined): Promise<Page>
}

interface Listed {
  readonly next: string | null
  /** The length of the values that each read of the page transfers. */
  readonly valueChars?: number
}

interface Position<Page> {
  readonly cursors: readonly string[]
  readonly loaded: Loaded<Page>
}

export class CursorPages<Page extends Listed> {
  readonly #host: Host
  readonly #source: PageSource<Page>
  #wanted: Position<Page>
  /** The page that stays on display until the wanted one has a result. */
  #left: Position<Page> | undefined

  /** `trail` is an earlier value of that property. */
  constructor(host: Host, source: PageSource<Page>, trail?: string | null) {
    this.#host = host
    this.#source = source
    this.#wanted = this.#positionAt(trail ? trail.split(' ') : [])
  }

  get trail(): string {
    return this.#wanted.cursors.join(' ')
  }

  refresh(isAfterWrite = false): Promise<void> {
    const { loaded } = this.#wanted
    return isLarge(loaded) && !isAfterWrite ? Promise.resolve() : reload(loaded, isAfterWrite)
  }

  render(rows: (page: Page) => Child): Child {
    const { value, failure } = this.#wanted.loaded
    const position = value === undefined && failure === undefined ? (this.#left ?? this.#wanted) : this.#wanted
    const { cursors, loaded } = position
    const next = loaded.value?.next ?? null
    const turn = (to: readonly string[]) => (event: Event) => {
      this.#turn(position, to)
      scrollToTopOfList(event)
    }
    return [
      isLarge(loaded) &&
        h(
          'div.row.titled',
          h(
            'p.muted',
            `This page has ${bytes(loaded.value?.valueChars ?? 0)} of values, so it is not updated by itself.`,
          ),
          button('Refresh', () => void loaded.load()),
        ),
      shown(loaded, rows),
      (cursors.length > 0 || next !== null) &&
        h(
          'footer.pages',
          button('Previous', turn(cursors.slice(0, -1)), { disabled: cursors.length === 0 }),
          h(
            'span.muted',
            { role: 'status' },
            `page ${cursors.length + 1}`,
            position !== this.#wanted && `, loading page ${this.#wanted.cursors.length + 1} …`,
          ),
          button('Next', turn(next === null ? cursors : [...cursors, next]), { disabled: next === null }),
        ),
    ]
  }

  #turn(from: Position<Page>, cursors: readonly string[]): void {
    if (cursors.join(' ') === this.trail) return
    this.#left = from
    this.#wanted = this.#positionAt(cursors)
    this.#host.moved()
    void this.refresh()
  }

  #positionAt(cursors: readonly string[]): Position<Page> {
    const cursor = cursors.at(-1)
    const name = `${this.#source.name} ${cursor}`
    return { cursors, loaded: new Loaded(this.#host.context, name, () => this.#source.read(cursor)) }
  }
}

function isLarge<Page extends Listed>({ value, isOwn, failure }: Loaded<Page>): boolean {
  return isOwn && failure === undefined && (value?.valueChars ?? 0) > POLLED_CHARS_MAX
}

/** After a write, a pending request may have read too early. */
export function reload(loaded: Loaded<unknown>, isAfterWrite: boolean): Promise<void> {
  return isAfterWrite ? loaded.reload() : loaded.load()
}

export interface Row {
  readonly key: Uint8Array
  readonly name: string
  readonly preview: Child
  readonly title?: string
}

/** Rows that open their key in the panel. */
export function keyRows(host: Host, rows: readonly Row[]): VirtualNode {
  const selected = percentText(host.selected() ?? new Uint8Array())
  return h(
    'ul.keylist',
    rows.map(({ key, name, preview, title }) => {
      const id = percentText(key)
      const content = [h('code', name), h('span.muted.preview', preview)]
      return h(
        'li',
        { key: id, ...(id === selected && { drawn: host.selectedRow.drawn }) },
        button(content, () => host.select(key), { title, 'aria-pressed': String(id === selected) }),
      )
    }),
  )
}
