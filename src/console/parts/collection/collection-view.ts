/** A collection on the Data page: its indexes with their state, and its records by id or by an index. */
import { type Client, Failure } from '../../api/client.ts'
import type { Entry } from '../../api/shapes.ts'
import { Loaded } from '../../app/loaded.ts'
import { type Child, h, type VirtualNode } from '../../dom/node.ts'
import { badge, button, card, shown, textOf } from '../components.ts'
import { plural } from '../format.ts'
import { jsonProblem, sourcesOf } from '../kv/json-text.ts'
import { keyText, percentText, utf8Bytes, visible } from '../kv/keys.ts'
import { CursorPages, type Host, keyRows, type LinkQuery, type Listing } from '../kv/listing.ts'
import { fetchDefinition } from '../kv/owner.ts'
import { previewOf } from '../kv/value-text.ts'
import { type Column, table } from '../table.ts'
import { BOUNDS, listBody, queryOf, type RecordQuery, whereName } from './requests.ts'

/** Each refresh reads the records of the page. */
const PAGE_RECORDS = 25

const BOUND_LABELS = { startsWith: 'starts with', from: 'from', to: 'before' } as const

/** An index of the stored definition. */
interface Index {
  readonly name: string
  readonly fields: readonly string[]
  readonly unique: boolean
  readonly multiEntry?: true
  readonly ignoreCase?: true
  readonly defaults?: object
  readonly types?: object
  /** A total is stored among the indexes, but cannot list records. */
  readonly total?: object
  readonly generation: string
  readonly ready: boolean
  /** The number of records that a build has passed. */
  readonly done?: number | undefined
}

interface RecordPage {
  readonly items: readonly { readonly id: string; readonly preview: string }[]
  /** The ids of the records that are not JSON. */
  readonly invalid: readonly string[]
  readonly next: string | null
}

const COLUMNS: readonly Column<Index>[] = [
  { name: 'Index', cell: ({ name }) => h('code', visible(name)) },
  { name: 'Fields', cell: ({ fields }) => h('code', visible(fields.join(', '))) },
  { name: 'Options', cell: optionsText },
  {
    name: 'State',
    cell: ({ ready, done }) => [
      ready ? badge('ready', 'good') : badge('not ready', 'warn'),
      !ready && h('span.muted', done === undefined ? ' needs a build' : ` ${plural(done, 'record')} indexed`),
    ],
  },
]

export class CollectionView implements Listing {
  readonly #host: Host
  readonly #name: string
  readonly #indexes: Loaded<readonly Index[]>
  /** The content of the form, which may differ from the query of the displayed records. */
  #typed: RecordQuery
  #query: RecordQuery
  #pages: CursorPages<RecordPage>

  constructor(host: Host) {
    const { context, prefix, query } = host
    this.#host = host
    this.#name = prefix.slice(0, -1)
    this.#indexes = new Loaded(context, `indexes ${prefix}`, () => readIndexes(context.client, this.#name))
    this.#query = queryOf(query)
    this.#typed = this.#query
    this.#pages = this.#pagesAt(query.get('pages'))
  }

  get place(): LinkQuery {
    return { ...this.#query, pages: this.#pages.trail }
  }

  async refresh(isAfterWrite?: boolean): Promise<void> {
    await Promise.all([this.#indexes.load(), this.#pages.refresh(isAfterWrite)])
  }

  summary(): Child {
    return card(
      'Indexes',
      shown(this.#indexes, (indexes) =>
        table(COLUMNS, indexes, { label: 'Indexes', key: ({ name }) => name, empty: 'The collection has no indexes.' }),
      ),
      this.#form(this.#indexes.value ?? []),
    )
  }

  render(): Child {
    const row = (id: string, preview: Child) => ({
      key: utf8Bytes(`${this.#name}/id/${id}`),
      name: keyText(utf8Bytes(id)),
      preview,
    })
    return this.#pages.render(({ items, invalid }) => [
      items.length + invalid.length === 0 && h('p.empty', 'No matching records.'),
      keyRows(this.#host, [
        ...items.map(({ id, preview }) => row(id, preview)),
        ...invalid.map((id) => row(id, badge('not JSON', 'bad'))),
      ]),
    ])
  }

  #form(indexes: readonly Index[]): VirtualNode {
    const chosen = this.#typed.index ?? ''
    const fields = indexes.find(({ name }) => name === chosen)?.fields ?? []
    const bounded = chosen === '' ? 'id' : this.#boundedField(fields)
    const select = h(
      'select',
      { value: chosen, 'aria-label': 'Query by', onchange: (event: Event) => this.#run({ index: textOf(event) }) },
      h('option', { value: '' }, 'id'),
      indexes.map(({ name, ready }) => h('option', { key: name, value: name, disabled: !ready }, `index ${name}`)),
    )
    const onsubmit = (event: Event): void => {
      event.preventDefault()
      // The input may have changed since this frame.
      const isFixed = fields.length > 0 && this.#boundedField(fields) === undefined
      this.#run(isFixed ? { ...this.#typed, startsWith: '', from: '', to: '' } : this.#typed)
    }
    return h(
      'form.query',
      { onsubmit, 'aria-label': 'Query' },
      h('label.field', h('span', 'Query by'), select),
      fields.map((field) => this.#input(whereName(field), `${field} equals`)),
      bounded !== undefined && BOUNDS.map((bound) => this.#input(bound, `${bounded} ${BOUND_LABELS[bound]}`)),
      h(
        'div.row',
        h('button', { type: 'submit' }, 'Find'),
        button('Clear', () => this.#run({ index: chosen })),
      ),
      chosen !== '' && h('p.muted', '42 is a number and true is a boolean. For such a string, type "42".'),
    )
  }

  /** Bounds apply to the first field without a value. */
  #boundedField(fields: readonly string[]): string | undefined {
    return fields.find((field) => !this.#typed[whereName(field)])
  }

  #input(name: string, label: string): VirtualNode {
    return h(
      'label.field',
      { key: name },
      h('span', visible(label)),
      h('input', {
        type: 'text',
        autocomplete: 'off',
        spellcheck: 'false',
        value: this.#typed[name] ?? '',
        oninput: (event: Event) => {
          this.#typed = { ...this.#typed, [name]: textOf(event) }
        },
      }),
    )
  }

  #run(query: RecordQuery): void {
    this.#typed = query
    this.#query = query
    this.#pages = this.#pagesAt(null)
    this.#host.moved()
    void this.#pages.refresh()
  }

  #pagesAt(trail: string | null): CursorPages<RecordPage> {
    const { context, isReversed: reverse } = this.#host
    const query = this.#query
    const bodyOf = (cursor?: string): string =>
      listBody(query, { collection: this.#name, limit: PAGE_RECORDS, onInvalid: 'skip', reverse, cursor })
    const read = (cursor?: string) => readRecords(context.client, bodyOf(cursor))
    return new CursorPages(this.#host, { name: bodyOf(), read }, trail)
  }
}

async function readRecords(client: Client, body: string): Promise<RecordPage> {
  const response = sourcesOf(
    await client.text('collections/list', { method: 'POST', bytes: utf8Bytes(body), isRead: true }),
  )
  const items = [...sourcesOf(response.get('items') ?? '[]').values()].map(sourcesOf).map((item) => ({
    id: JSON.parse(item.get('id') ?? '""') as string,
    preview: previewOf(item.get('value') ?? ''),
  }))
  return {
    items,
    invalid: JSON.parse(response.get('invalid') ?? '[]') as string[],
    next: JSON.parse(response.get('cursor') ?? 'null') as string | null,
  }
}

async function readIndexes(client: Client, collection: string): Promise<readonly Index[]> {
  const definition = await fetchDefinition(client, utf8Bytes(collection))
  const stored = definition === undefined ? [] : memberOf(definition, 'indexes')
  if (!Array.isArray(stored) || !stored.every(isIndex))
    throw new Failure('the definition of the collection is malformed', 'INVALID_VALUE', 412)
  const indexes = stored.filter(({ total }) => total === undefined)
  if (indexes.every(({ ready }) => ready)) return indexes
  const builds = `${collection}/_ix/build/`
  const { items } = await client.json<{ items: Entry[] }>(`kv?prefix=${percentText(utf8Bytes(builds))}`)
  return indexes.map((index) => {
    const done = memberOf(items.find(({ key }) => key === `${builds}${index.name}/${index.generation}`)?.value, 'done')
    return { ...index, done: typeof done === 'number' ? done : undefined }
  })
}

/** Any client can overwrite the stored documents. */
function memberOf(json = '', name: string): unknown {
  return jsonProblem(json) === undefined ? (JSON.parse(json) as Record<string, unknown> | null)?.[name] : undefined
}

function isIndex(value: Partial<Index> | null): value is Index {
  return (
    typeof value?.name === 'string' && Array.isArray(value.fields) && value.fields.every((f) => typeof f === 'string')
  )
}

function optionsText({ unique, multiEntry, ignoreCase, defaults, types }: Index): string {
  const options = [
    unique && 'unique',
    multiEntry && 'multi-entry',
    ignoreCase && 'ignores case',
    defaults && `defaults ${JSON.stringify(defaults)}`,
    types && `types ${JSON.stringify(types)}`,
  ]
  return visible(options.filter(Boolean).join(', '))
}
