/** One query of a collection or a partition, which reads its records, its groups or their total. */
import type { Client } from '../../api/client.ts'
import { sourcesOf } from '../kv/json-text.ts'
import { utf8Bytes } from '../kv/keys.ts'
import { previewOf } from '../kv/value-text.ts'
import { type Index, ownValue } from './definition.ts'
import type { CollectionName } from './names.ts'
import { queryBody, type RecordQuery, targetOf, withFieldTypes } from './requests.ts'

/** Each refresh reads the rows of the page. */
const PAGE_ROWS = 25
/** The groups of `null` sort first, and say nothing about the type of a field. */
const SAMPLE_GROUPS = 100

export interface RecordPage {
  readonly items: readonly { readonly id: string; readonly preview: string }[]
  /** The ids of the records that are not JSON. */
  readonly invalid: readonly string[]
  readonly next: string | null
  readonly valueChars: number
}

export interface Figures {
  readonly count: number
  readonly sum: Readonly<Record<string, number>>
}

export interface Group extends Figures {
  readonly group: Readonly<Record<string, unknown>>
}

interface Page<Item> {
  readonly items: readonly Item[]
  readonly next: string | null
}

export interface QueryOptions {
  readonly name: CollectionName
  readonly hasPartitions: boolean
  /** Undefined for a query by id, or by an index that the definition lacks. */
  readonly index: Index | undefined
  readonly query: RecordQuery
  readonly reverse: boolean
}

export class CollectionQuery {
  /** Identifies the query in the response cache. */
  readonly key: string
  readonly #client: Client
  readonly #options: QueryOptions
  /** Resolved once, because a cursor is valid only with the same values. */
  #typed: RecordQuery | undefined

  constructor(client: Client, options: QueryOptions) {
    this.#client = client
    this.#options = options
    this.key = JSON.stringify([targetOf(options.name), options.query, options.reverse])
  }

  async records(cursor: string | undefined): Promise<RecordPage> {
    const text = await this.#send('list', await this.#values(), { ...this.#paging(cursor), onInvalid: 'skip' })
    const response = sourcesOf(text)
    const items = [...sourcesOf(response.get('items') ?? '[]').values()].map(sourcesOf).map((item) => ({
      id: JSON.parse(item.get('id') ?? '""') as string,
      preview: previewOf(item.get('value') ?? ''),
    }))
    return {
      items,
      invalid: JSON.parse(response.get('invalid') ?? '[]') as string[],
      next: JSON.parse(response.get('cursor') ?? 'null') as string | null,
      valueChars: text.length,
    }
  }

  async groups(cursor: string | undefined): Promise<Page<Group>> {
    return pageOf(await this.#send('groups', await this.#values(), this.#paging(cursor)))
  }

  async total(): Promise<Figures> {
    return JSON.parse(await this.#send('total', await this.#values())) as Figures
  }

  async partitions(cursor: string | undefined): Promise<Page<string>> {
    const json = { ...targetOf(this.#options.name), limit: PAGE_ROWS, cursor }
    return pageOf(await this.#client.text('collections/partitions', { method: 'POST', json, isRead: true }))
  }

  #paging(cursor: string | undefined): object {
    return { limit: PAGE_ROWS, reverse: this.#options.reverse, cursor }
  }

  #send(route: string, values: RecordQuery, others: object = {}): Promise<string> {
    const { name, query } = this.#options
    const by = { [route === 'list' ? 'index' : 'total']: query.index || undefined }
    const bytes = utf8Bytes(queryBody(values, { ...targetOf(name), ...by, ...others }))
    return this.#client.text(`collections/${route}`, { method: 'POST', bytes, isRead: true })
  }

  async #values(): Promise<RecordQuery> {
    const { index, query } = this.#options
    if (index === undefined) return query
    this.#typed ??= await withFieldTypes(index, query, async (field, preceding) => {
      const values = (await this.#lowest(index, field, preceding)).filter((value) => value !== null)
      return values.length > 0 && values.every((value) => typeof value === 'string')
    })
    return this.#typed
  }

  /** The field's first values. Strings sort last, so if these are strings, all are. */
  async #lowest(index: Index, field: string, preceding: RecordQuery): Promise<unknown[]> {
    if (index.total === undefined) {
      const { items } = pageOf<{ value: unknown }>(await this.#send('list', preceding, { limit: 1, onInvalid: 'skip' }))
      return items.flatMap(({ value }) => fieldOf(value, field) ?? ownValue(index.defaults, field) ?? [])
    }
    const [partition] = this.#options.hasPartitions ? (await this.partitions(undefined)).items : []
    if (this.#options.hasPartitions && partition === undefined) return []
    const others = { limit: SAMPLE_GROUPS, ...(partition !== undefined && { partition }) }
    return pageOf<Group>(await this.#send('groups', preceding, others)).items.map(({ group }) => group[field])
  }
}

function pageOf<Item>(text: string): Page<Item> {
  const { items, cursor } = JSON.parse(text) as { items: Item[]; cursor?: string | null }
  return { items, next: cursor ?? null }
}

/** The name of a field is a path, such as `address.city`. */
function fieldOf(record: unknown, field: string): unknown {
  return field.split('.').reduce((value, name) => ownValue(value as Record<string, unknown> | undefined, name), record)
}
