/** A collection whose records are JSON text that passes through unchanged, for the gateway and the CLI. */
import { type Client, invalidArgument, type ReadOptions, type RequestOptions } from '../../client/index.ts'
import { writeMany } from './bulk.ts'
import { toDeclared } from './declarations.ts'
import { Catalog } from './definition.ts'
import { count, find, list, type Reader, scan } from './queries.ts'
import type { Query } from './query-range.ts'
import { checkDepth, fieldOf, parseRecord, recordText } from './record-json.ts'
import { type Decode, Records } from './records.ts'
import { sourceOf } from './sources.ts'
import type { MaintenanceOptions, Page, RecordTtl, StoredRecord } from './types.ts'
import { type Write, writeAlone } from './writes.ts'

export interface TextWriteOptions extends RequestOptions, RecordTtl {
  readonly keepTtl?: boolean
  /** 0 requires the record to be absent. */
  readonly ifRevision?: number
}

/** It has no schema, and uses the stored indexes. See `Collection` for the methods. */
export class TextCollection {
  readonly #catalog: Catalog
  readonly #decode: Decode<string>
  /** Whether a definition without partitions was found, so that an absent record costs no further request. */
  #isPlain = false

  constructor(client: Client, name: string) {
    this.#catalog = new Catalog(client, name, toDeclared({}))
    const { decode } = new Records(this.#catalog.layout)
    this.#decode = (id, bytes, json) => {
      // Throws unless the record is JSON.
      decode(id, bytes, json)
      return recordText(bytes) ?? ''
    }
  }

  async get(
    id: string,
    options?: ReadOptions,
  ): Promise<{ readonly text: string; readonly revision: number; readonly expiresIn?: number } | undefined> {
    const entry = await this.#catalog.client.getEntry(this.#catalog.layout.record(id), options)
    if (entry === undefined) {
      if (!this.#isPlain) await this.#rejectPartitioned(options)
      return undefined
    }
    const { value, revision, expiresIn } = entry
    return { text: await this.#decode(id, value), revision, ...(expiresIn !== undefined && { expiresIn }) }
  }

  async create(id: string, text: string, options: RequestOptions & RecordTtl = {}): Promise<void> {
    await this.#write('create', id, encode(text).next, options)
  }

  async put(id: string, text: string, options: TextWriteOptions = {}): Promise<void> {
    await this.#write('put', id, encode(text).next, options)
  }

  async del(id: string, options: Omit<TextWriteOptions, 'ttl' | 'keepTtl'> = {}): Promise<boolean> {
    const existed = await this.#write('del', id, () => undefined, options)
    if (!existed && !this.#isPlain) await this.#rejectPartitioned(options)
    return existed
  }

  async putMany(
    records: Iterable<readonly [string, string]> | AsyncIterable<readonly [string, string]>,
    options: MaintenanceOptions & RecordTtl = {},
  ): Promise<number> {
    return (await writeMany(this.#catalog, 'putMany', records, encode, options)).written
  }

  async find(index: string, fields: unknown, options: ReadOptions = {}): Promise<StoredRecord<string> | undefined> {
    return await find(this.#reader(options), index, fields)
  }

  async list(query: Query & ReadOptions): Promise<Page<string>> {
    const page = await list(this.#reader(query), query)
    if (page.items.length === 0 && query.index === undefined) await this.#rejectPartitioned(query)
    return page
  }

  async *scan(query: Omit<Query, 'cursor'> & ReadOptions): AsyncIterable<StoredRecord<string>> {
    yield* scan(this.#reader(query), query)
  }

  async count(query: Omit<Query, 'cursor' | 'limit'> & ReadOptions): Promise<number> {
    const found = await count(this.#reader(query), query)
    if (found === 0 && query.index === undefined) await this.#rejectPartitioned(query)
    return found
  }

  /** A read by id does not meet the definition, and would find a partitioned collection empty. */
  async #rejectPartitioned(options: ReadOptions = {}): Promise<void> {
    const { layout } = this.#catalog
    const [definition] = await sourceOf(this.#catalog, options).getMany([layout.definition])
    const isPartitioned = fieldOf(parseRecord(definition), 'partitionBy') !== undefined
    this.#isPlain = definition !== undefined && !isPartitioned
    if (isPartitioned)
      throw invalidArgument(`${layout.title} is partitioned`, 'use a Collection that declares partitionBy')
  }

  #reader(options: ReadOptions): Reader<string> {
    const catalog = this.#catalog
    return { catalog, source: sourceOf(catalog, options), decode: this.#decode, hasSchema: false, isText: true }
  }

  async #write(kind: Write['kind'], id: string, next: Write['next'], options: TextWriteOptions): Promise<boolean> {
    const { ttl, keepTtl = false, ifRevision, ...request } = options
    if (keepTtl && ttl !== undefined) throw invalidArgument('ttl and keepTtl cannot be combined')
    this.#catalog.layout.record(id)
    return (await writeAlone(this.#catalog, { kind, id, next, ttl, keepsTtl: keepTtl, ifRevision }, request)).existed
  }
}

function encode(text: string): { readonly next: Write['next']; readonly chars: number } {
  checkDepth(text)
  try {
    JSON.parse(text)
  } catch {
    throw invalidArgument('a record must be valid JSON')
  }
  return { next: () => text, chars: text.length }
}
