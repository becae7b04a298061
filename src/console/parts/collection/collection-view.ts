/**
 * A collection or a partition on the Data page: its indexes and totals, and its records or groups. A partitioned
 * collection as a whole lists its partitions instead, each of which has a prefix of its own.
 */
import { Loaded } from '../../app/loaded.ts'
import { type Child, h, type VirtualNode } from '../../dom/node.ts'
import { button, card, keyNode, shown, textOf } from '../components.ts'
import { utf8Bytes, visible } from '../kv/keys.ts'
import type { Host, LinkQuery, Listing } from '../kv/listing.ts'
import { type Definition, type Index, loadDefinition, typeOf } from './definition.ts'
import { collectionNode, definitionTables } from './descriptions.ts'
import { type CollectionName, nameOf, prefixOf } from './names.ts'
import { CollectionQuery } from './query.ts'
import { BOUNDS, boundedField, queryOf, type RecordQuery, whereName } from './requests.ts'
import { groupRows, partitionRows, type Rows, recordRows, withTotal } from './rows.ts'

const BOUND_LABELS = { startsWith: 'starts with', from: 'from', to: 'before' } as const
const PARTITION_BYTES_MAX = 512

export class CollectionView implements Listing {
  readonly #host: Host
  readonly #name: CollectionName
  readonly #definition: Loaded<Definition>
  /** The content of the form, which may differ from the query of the displayed rows. */
  #typed: RecordQuery
  #typedPartition = ''
  #query: RecordQuery
  /** Undefined until the definition has shown what to list. */
  #rows: Rows | undefined

  constructor(host: Host) {
    const { context, prefix, query } = host
    const path = prefix.slice(0, -1)
    this.#host = host
    this.#name = nameOf(utf8Bytes(path))
    this.#definition = new Loaded(context, `definition ${prefix}`, () => loadDefinition(context.client, path))
    this.#query = queryOf(query)
    this.#typed = this.#query
  }

  get place(): LinkQuery {
    return { ...this.#query, pages: this.#rows?.trail() ?? this.#host.query.get('pages') ?? '' }
  }

  get hasPartitions(): boolean {
    return this.#definition.value?.hasPartitions === true
  }

  async refresh(isAfterWrite?: boolean): Promise<void> {
    await Promise.all([this.#definition.load(), this.#rows?.refresh(isAfterWrite)])
    if (this.#rows === undefined) await this.#list(this.#host.query.get('pages'))
  }

  summary(): Child {
    const definition = this.#definition.value
    return card(
      definition?.indexes.some(({ total }) => total !== undefined) ? 'Indexes and totals' : 'Indexes',
      definition?.partitionBy !== undefined && this.#partitioning(definition.partitionBy),
      shown(this.#definition, definitionTables),
      definition !== undefined && this.#form(definition),
    )
  }

  render(): Child {
    if (this.#rows !== undefined) return this.#rows.render()
    return this.#definition.failure && h('p.empty', 'The records cannot be listed without the definition.')
  }

  #partitioning(partitionBy: string): VirtualNode {
    const about = ['partitioned by ', keyNode(partitionBy), '.']
    if (!this.hasPartitions) {
      const all = button('All partitions', () => this.#open(undefined))
      return h('div.row.titled', h('p.told', 'This is ', collectionNode(this.#name), ', which is ', about), all)
    }
    const isValid = (): boolean => utf8Bytes(this.#typedPartition).length <= PARTITION_BYTES_MAX
    const onsubmit = (event: Event): void => {
      event.preventDefault()
      if (this.#typedPartition !== '' && isValid()) this.#open(this.#typedPartition)
    }
    const oninput = (event: Event): void => {
      this.#typedPartition = textOf(event)
    }
    return h(
      'div.row.titled',
      h('p.told', 'The collection is ', about),
      h(
        'form.search',
        { onsubmit },
        h('input', {
          type: 'text',
          placeholder: 'Partition …',
          'aria-label': 'Partition',
          value: this.#typedPartition,
          oninput,
        }),
        h('button', { type: 'submit' }, 'Open'),
        !isValid() && h('span.muted', `A name must be at most ${PARTITION_BYTES_MAX} bytes.`),
      ),
    )
  }

  /** Goes to a partition, or to all of them. A query of a total applies to both. */
  #open(partition: string | undefined): void {
    const query = this.#indexOf(this.#query)?.total === undefined ? {} : this.#query
    this.#host.browse(prefixOf({ collection: this.#name.collection, partition }) ?? '', query)
  }

  #indexOf({ index }: RecordQuery): Index | undefined {
    return this.#definition.value?.indexes.find(({ name }) => name === index)
  }

  #form({ indexes, hasPartitions }: Definition): Child {
    // There is no order across partitions.
    const offered = indexes.filter(({ total }) => !hasPartitions || total !== undefined)
    if (hasPartitions && offered.length === 0) return null
    const chosen = this.#typed.index ?? ''
    const index = this.#indexOf(this.#typed)
    const bounded = index ? boundedField(index, this.#typed) : hasPartitions ? undefined : 'id'
    const select = h(
      'select',
      { value: chosen, 'aria-label': 'Query by', onchange: (event: Event) => this.#run({ index: textOf(event) }) },
      h('option', { value: '' }, hasPartitions ? 'no total' : 'id'),
      offered.map(({ name, ready, total }) =>
        h('option', { key: name, value: name, disabled: !ready }, `${total ? 'total' : 'index'} ${visible(name)}`),
      ),
    )
    const onsubmit = (event: Event): void => {
      event.preventDefault()
      // The input may have changed since this frame.
      const isFixed = index !== undefined && boundedField(index, this.#typed) === undefined
      this.#run(isFixed ? { ...this.#typed, startsWith: '', from: '', to: '' } : this.#typed)
    }
    const isTime = (field = ''): boolean => index !== undefined && typeOf(index, field) === 'time'
    const bounds = BOUNDS.filter((bound) => bound !== 'startsWith' || !isTime(bounded))
    const fields = index?.fields ?? []
    return h(
      'form.query',
      { onsubmit, 'aria-label': 'Query' },
      h('label.field', h('span', 'Query by'), select),
      fields.map((field) => this.#input(whereName(field), `${field} equals`)),
      bounded !== undefined && bounds.map((bound) => this.#input(bound, `${bounded} ${BOUND_LABELS[bound]}`)),
      (fields.length > 0 || bounded !== undefined) &&
        h(
          'div.row',
          h('button', { type: 'submit' }, 'Find'),
          button('Clear', () => this.#run({ index: chosen })),
        ),
      fields.some((field) => isTime(field)) && h('p.muted', 'Enter a time as in 2027-01-31T00:00:00Z.'),
      index?.fields.some((field) => typeOf(index, field) === undefined) &&
        h(
          'p.muted',
          'The type of a field decides how 42 or true is read. If it has several, type "42" for the string.',
        ),
    )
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
    void this.#list(null)
    this.#host.moved()
  }

  async #list(trail: string | null): Promise<void> {
    if (this.#definition.value === undefined) return
    this.#rows = this.#rowsAt(trail)
    await this.#rows.refresh()
  }

  #rowsAt(trail: string | null): Rows {
    const [host, hasPartitions, index] = [this.#host, this.hasPartitions, this.#indexOf(this.#query)]
    const options = { name: this.#name, hasPartitions, index, query: this.#query, reverse: host.isReversed }
    const source = { host, query: new CollectionQuery(host.context.client, options), trail }
    const partitions = () => partitionRows(source, (partition) => this.#open(partition))
    if (index?.total === undefined) return hasPartitions ? partitions() : recordRows(source)
    if (hasPartitions) return withTotal(source, index, 'Total of all partitions', partitions())
    return withTotal(source, index, 'Total of the matching groups', groupRows(source, index))
  }
}
