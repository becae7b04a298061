/**
 * The data browser. It lists a prefix as raw keys, as a collection or as a queue, beside a panel for one key.
 *
 * The link holds the prefix, the kind of list, its query and page, and the selected key. Each change of it is an entry in
 * the browser's history. A panel closes when the list leaves its prefix, except that the draft of an existing key stays
 * beside a warning. Everything that closes a panel asks first if it has a draft.
 */
import type { OpenSnapshots } from '../api/shapes.ts'
import { Loaded } from '../app/loaded.ts'
import type { Context, Page } from '../app/page.ts'
import { mayList, mayWrite } from '../app/rights.ts'
import { link, type Route } from '../app/route.ts'
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import { CollectionView } from '../parts/collection/collection-view.ts'
import {
  badge,
  button,
  card,
  choices,
  heading,
  keyNode,
  missingNotice,
  shown,
  storeLink,
  textOf,
} from '../parts/components.ts'
import { span } from '../parts/format.ts'
import { LiveChanges } from '../parts/kv/changes.ts'
import { KeyList } from '../parts/kv/key-list.ts'
import { boundText, compareKeys, percentBytes, percentText, utf8Bytes } from '../parts/kv/keys.ts'
import type { Host, LinkQuery, Listing } from '../parts/kv/listing.ts'
import { NewPanel } from '../parts/kv/new-panel.ts'
import { mayDrop, type Panel } from '../parts/kv/panel.ts'
import { PrefixBrowser } from '../parts/kv/prefix-browser.ts'
import { identify, isNamed, PrefixMarks } from '../parts/kv/prefix-kinds.ts'
import { ValuePanel } from '../parts/kv/value-panel.ts'
import { Pager } from '../parts/pager.ts'
import { QueueView } from '../parts/queue/queue-view.ts'
import { SelectedRow } from '../parts/scrolling.ts'
import { type Column, table } from '../parts/table.ts'

const KINDS = {
  collection: { label: 'Collection', open: (host: Host): Listing => new CollectionView(host) },
  queue: { label: 'Queue', open: (host: Host): Listing => new QueueView(host) },
  keys: { label: 'Raw keys', open: (host: Host): Listing => new KeyList(host) },
} as const

type Kind = keyof typeof KINDS

const COLUMNS: readonly Column<OpenSnapshots['snapshots'][number]>[] = [
  { name: 'Store', cell: ({ store }) => storeLink(store) },
  { name: 'From', cell: ({ start }) => h('code', boundText(start, 'lowest')) },
  { name: 'To', cell: ({ end }) => h('code', boundText(end, 'highest')) },
  { name: 'Age', cell: ({ ageSeconds }) => span(ageSeconds), isNumber: true },
  { name: 'Idle', cell: ({ idleSeconds }) => span(idleSeconds), isNumber: true },
]

export function openData(context: Context, route: Route): Page {
  return new DataPage(context, route)
}

/** What the page shows of one prefix. It is replaced as a whole, so a late response cannot reach another prefix. */
interface Scope {
  readonly prefix: string
  readonly browser: PrefixBrowser
  readonly marks: PrefixMarks
  /** The parameters for the first listing. */
  readonly query: URLSearchParams
  /** The ways to list the prefix, of which the first is the default. */
  kinds: readonly Kind[]
  /** False until both questions about the prefix have been answered. */
  isKnown: boolean
  open?: { readonly kind: Kind; readonly listing: Listing }
}

class DataPage implements Page {
  readonly title = 'Data'
  readonly #context: Context
  readonly #changes
  readonly #snapshots
  /** The content of the input field, which may differ from the prefix of the list. */
  #typed: string
  #isReversed: boolean
  #scope: Scope
  #panel: Panel | undefined
  readonly #selectedRow = new SelectedRow()
  #isClosed = false

  constructor(context: Context, { query }: Route) {
    this.#context = context
    this.#changes = new LiveChanges(context)
    this.#snapshots = new OpenSnapshotList(context)
    this.#typed = query.get('prefix') ?? ''
    this.#isReversed = query.get('reverse') === 'true'
    this.#scope = this.#scopeOf(this.#typed, query)
    const key = percentBytes(query.get('key') ?? '')
    if (key !== undefined && key.length > 0) this.#panel = this.#panelOf(key)
    addEventListener('beforeunload', this.#beforeUnload)
  }

  readonly #beforeUnload = (event: Event): void => {
    if (this.#panel?.hasDraft === true) event.preventDefault()
  }

  mayClose(): boolean {
    return mayDrop(this.#panel)
  }

  close(): void {
    removeEventListener('beforeunload', this.#beforeUnload)
    this.#changes.close()
    this.#closeScope()
    this.#isClosed = true
  }

  #closeScope(): void {
    this.#scope.browser.close()
    this.#scope.marks.close()
  }

  async refresh(): Promise<void> {
    await Promise.all([this.#refreshList(), this.#panel?.refresh(), this.#snapshots.refresh()])
  }

  async #refreshList(): Promise<void> {
    const scope = this.#scope
    if (!mayList(this.#context.access, scope.prefix)) return
    // A count can take many seconds, and paces itself.
    void scope.browser.refresh().then(() => scope.marks.refresh())
    if (scope.open !== undefined) {
      await Promise.all([scope.open.listing.refresh(), this.#identify(scope)])
      return
    }
    await this.#identify(scope)
    const asked = scope.query.get('as')
    // If the kind of the prefix is unknown, the link's kind is still tried, so that its place is not lost.
    const possible = scope.isKnown ? scope.kinds : (Object.keys(KINDS) as Kind[])
    const kind = possible.find((each) => each === asked) ?? scope.kinds[0] ?? 'keys'
    scope.open ??= this.#listingOf(scope, kind, asked === null || asked === kind ? scope.query : new URLSearchParams())
    this.#context.redraw()
    void scope.marks.refresh()
    await scope.open.listing.refresh()
  }

  async #identify(scope: Scope): Promise<void> {
    if (scope.isKnown) return
    const { structures, isKnown } = await identify(this.#context.client, scope.prefix)
    // The raw keys are available even without an answer.
    scope.kinds = [...structures.map((each) => (each === 'partition' ? 'collection' : each)), 'keys']
    scope.isKnown = isKnown
  }

  #scopeOf(prefix: string, query = new URLSearchParams()): Scope {
    const browser = new PrefixBrowser(this.#context, prefix, (chosen) => this.#browse(chosen))
    const marks = new PrefixMarks(this.#context, () =>
      scope.open?.kind === 'keys' ? [`${prefix}/`, ...browser.children] : [],
    )
    const scope: Scope = { prefix, browser, marks, query, kinds: ['keys'], isKnown: !isNamed(prefix) }
    return scope
  }

  #listingOf({ prefix }: Scope, kind: Kind, query: URLSearchParams): NonNullable<Scope['open']> {
    const listing = KINDS[kind].open({
      context: this.#context,
      prefix,
      isReversed: this.#isReversed,
      query,
      selected: () => this.#panel?.key,
      select: (key) => this.#select(key),
      selectedRow: this.#selectedRow,
      browse: (other, place) => this.#browse(other, place),
      moved: () => this.#advance(),
      written: () => this.#written(),
    })
    return { kind, listing }
  }

  #panelOf(key: Uint8Array): Panel {
    return new ValuePanel(this.#context, key, () => this.#written())
  }

  #written(): void {
    void this.#scope.browser.recount()
    void this.#scope.open?.listing.refresh(true)
    void this.#panel?.refresh()
  }

  #advance(): void {
    // A write can end after the user has left the page.
    if (this.#isClosed) return
    const { prefix, open, query } = this.#scope
    const list = open === undefined ? Object.fromEntries(query) : { as: open.kind, ...open.listing.place }
    const key = this.#panel?.key && percentText(this.#panel.key)
    this.#context.advance(link('data', '', { prefix, ...list, reverse: this.#isReversed ? 'true' : '', key }))
  }

  #browse(prefix: string, query: LinkQuery = {}): void {
    const key = this.#panel?.key
    if (prefix !== this.#scope.prefix && key === undefined) {
      // The form of a new key or record belongs to the prefix that it was opened in.
      if (!this.mayClose()) {
        this.#typed = this.#scope.prefix
        return
      }
      this.#panel = undefined
    }
    if (key !== undefined && !isWithin(key, prefix) && this.#panel?.hasDraft !== true) this.#panel = undefined
    this.#typed = prefix
    this.#closeScope()
    this.#scope = this.#scopeOf(prefix, new URLSearchParams(query))
    this.#changes.turnTo(prefix)
    this.#advance()
    void this.#refreshList()
  }

  #list(kind: Kind, query = new URLSearchParams()): void {
    this.#scope.open = this.#listingOf(this.#scope, kind, query)
    this.#advance()
    void this.#refreshList()
  }

  #reverse(): void {
    this.#isReversed = !this.#isReversed
    const { open, query } = this.#scope
    query.delete('pages')
    if (open === undefined) this.#advance()
    else this.#list(open.kind, new URLSearchParams({ ...open.listing.place, pages: '' }))
  }

  #select(key: Uint8Array): void {
    const selected = this.#panel?.key
    if ((selected === undefined || compareKeys(selected, key) !== 0) && this.mayClose()) this.#show(this.#panelOf(key))
  }

  #create(isRecord: boolean): void {
    if (!this.mayClose()) return
    const panel: Panel = new NewPanel(this.#context, {
      prefix: this.#scope.prefix,
      isRecord,
      created: (key) => {
        if (this.#panel === panel) this.#show(this.#panelOf(key))
        this.#written()
      },
      cancelled: () => this.#show(undefined),
    })
    this.#show(panel)
  }

  #show(panel: Panel | undefined): void {
    this.#panel = panel
    this.#advance()
    void panel?.refresh()
  }

  render(): Child {
    const { prefix, browser, marks, kinds, open } = this.#scope
    const kind = open?.kind
    const all = (Object.keys(KINDS) as Kind[]).filter((each) => each === kind || kinds.includes(each))
    const options = all.map((value) => ({ value, label: KINDS[value].label }))
    const isRecord = kind === 'collection'
    const { access } = this.#context
    const list = mayList(access, prefix) ? open?.listing.render() : this.#allowedPrefixes()
    return [
      heading(
        'Data',
        this.#form(),
        this.#changes.toggle(prefix),
        this.#listsKeys &&
          mayWrite(access) &&
          button(isRecord ? 'New record' : 'New key', () => this.#create(isRecord), { disabled: !open }),
      ),
      browser.render(
        kind === 'keys',
        kind !== undefined && options.length > 1 && choices('Listed as', options, kind, (chosen) => this.#list(chosen)),
        (child) => marks.of(child).map((structure) => [badge(structure, 'busy'), ' ']),
      ),
      kind === 'keys' && this.#offers(),
      open?.listing.summary?.(),
      h(
        'div.split',
        { key: 'split', class: kind },
        card(undefined, list ?? h('p.loading', { role: 'status' }, 'Loading …')),
        this.#panel !== undefined && card(undefined, this.#elsewhereNotice(), this.#panel.render()),
      ),
      this.#changes.render(),
      kind === 'keys' && this.#snapshots.render(),
    ]
  }

  /** False for the jobs of a queue and for partitions, which can be neither reversed nor created here. */
  get #listsKeys(): boolean {
    const { open } = this.#scope
    return open?.kind !== 'queue' && open?.listing.hasPartitions !== true
  }

  /** The name of a collection or a queue, without its final slash, lists internal keys. */
  #offers(): Child {
    const { prefix, marks } = this.#scope
    return marks.of(`${prefix}/`).map((structure) =>
      h(
        'div.notice.row',
        { role: 'status' },
        h('p.told', keyNode(prefix), ` is a ${structure}. The list below has its raw keys.`),
        button(
          `Open the ${structure}`,
          () => this.#browse(`${prefix}/`, structure === 'queue' ? { as: 'queue' } : {}),
          {
            class: 'primary',
          },
        ),
      ),
    )
  }

  #elsewhereNotice(): Child {
    const key = this.#panel?.key
    const { prefix } = this.#scope
    if (key === undefined || isWithin(key, prefix)) return null
    return h('p.notice.warn.told', 'This key is not in the listed prefix ', keyNode(prefix), '.')
  }

  #allowedPrefixes(): Child {
    const links = this.#context.access.prefixes.map((prefix) =>
      button(keyNode(prefix), () => this.#browse(prefix), { class: 'prefix' }),
    )
    return [
      h('p', 'This token can list only these prefixes:'),
      h('div.row.prefixes', { role: 'group', 'aria-label': 'Allowed prefixes' }, links),
    ]
  }

  #form(): VirtualNode {
    return h(
      'form.search',
      {
        onsubmit: (event: Event) => {
          event.preventDefault()
          this.#browse(this.#typed)
        },
      },
      h('input', {
        type: 'search',
        placeholder: 'Key prefix …',
        'aria-label': 'Prefix',
        'data-search': true,
        value: this.#typed,
        oninput: (event: Event) => {
          this.#typed = textOf(event)
        },
      }),
      h('button', { type: 'submit' }, 'Show'),
      this.#listsKeys &&
        h(
          'label.check',
          h('input', { type: 'checkbox', checked: this.#isReversed, onchange: () => this.#reverse() }),
          'descending',
        ),
    )
  }
}

function isWithin(key: Uint8Array, prefix: string): boolean {
  const start = utf8Bytes(prefix)
  return compareKeys(key.subarray(0, start.length), start) === 0
}

/** The table of open snapshots, with one row for each store that holds a part. */
class OpenSnapshotList {
  readonly #context: Context
  readonly #loaded
  readonly #pager = new Pager()

  constructor(context: Context) {
    this.#context = context
    this.#loaded = new Loaded(context, 'open snapshots', () => context.client.json<OpenSnapshots>('admin/snapshots'))
  }

  /** A token without the admin role can browse data, but cannot list snapshots. */
  get #isDenied(): boolean {
    return this.#context.access.role !== 'admin'
  }

  async refresh(): Promise<void> {
    if (!this.#isDenied) await this.#loaded.load()
  }

  render(): Child {
    if (this.#isDenied) return undefined
    return card(
      'Open snapshots',
      shown(this.#loaded, ({ snapshots, missing }) => [
        missingNotice(missing),
        table(COLUMNS, snapshots, {
          label: 'Open snapshots',
          key: (row) => snapshots.indexOf(row),
          empty: 'No snapshots are open.',
          pager: this.#pager,
        }),
      ]),
    )
  }
}
