/**
 * A collection whose records are JSON text that passes through unchanged, for the gateway and the CLI. It declares nothing,
 * and adopts the stored `partitionBy`. What it remembers of that is a prediction: a call that is rejected, or that would
 * find nothing because of it, reads the definition, and runs again if that differs. Only a `get` or `del` that lacks the
 * partition of a collection that was plain until recently can report an absent record, instead of being rejected.
 */
import { present } from '../../base/index.ts'
import {
  type Client,
  invalidArgument,
  type ReadOptions,
  type RequestOptions,
  type Tx,
  txScopeOf,
} from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { writeMany } from './bulk.ts'
import { countAll, writeInTurn } from './calls.ts'
import { toDeclared } from './declarations.ts'
import { Catalog, type Version } from './definition.ts'
import type { Layout } from './layout.ts'
import { toPartitionName } from './partition-names.ts'
import { Master } from './partitions.ts'
import { find, LIMIT_DEFAULT, list, type Reader, toLimit } from './queries.ts'
import type { Query } from './query-range.ts'
import { checkDepth, fieldOf, parseRecord, recordText } from './record-json.ts'
import { Records } from './records.ts'
import { sourceOf, toRequest } from './sources.ts'
import { groups, total } from './total-queries.ts'
import type {
  CreateManyResult,
  GroupPage,
  MaintenanceOptions,
  Page,
  PartitionValue,
  RecordTtl,
  StoredRecord,
  Sums,
} from './types.ts'
import { toTxSource, type Write, writeAlone } from './writes.ts'

interface Placed {
  readonly partition?: PartitionValue
}

interface Conditions extends RecordTtl {
  readonly keepTtl?: boolean
  /** 0 requires the record to be absent. */
  readonly ifRevision?: number
}

/** One write of a record. Only `del` has no `value`. */
export interface TextWrite extends Placed, Conditions {
  readonly op: 'create' | 'put' | 'del'
  readonly id: string
  readonly value?: string
}

type Pairs = readonly (readonly [id: string, text: string])[]
type Reading = Placed & ReadOptions

/** It has no schema, and uses the stored indexes and totals. See `Collection` for the methods. */
export class TextCollection {
  #whole: Catalog
  /** Whether a definition without partitions was found, so that an absent record costs no further request. */
  #isPlain = false

  constructor(client: Client, name: string) {
    this.#whole = new Catalog(client, name, toDeclared({}))
  }

  get(
    id: string,
    { partition, ...options }: Reading = {},
  ): Promise<{ readonly text: string; readonly revision: number; readonly expiresIn?: number } | undefined> {
    return this.#in(partition, options, async (catalog) => {
      const { decode } = readerOf(single(catalog), options)
      const entry = await catalog.client.getEntry(catalog.layout.record(id), options)
      if (entry === undefined) return this.#isPlain ? undefined : await this.#confirmed(catalog, options, undefined)
      const { value, revision, expiresIn } = entry
      return { text: await decode(id, value), revision, ...(expiresIn !== undefined && { expiresIn }) }
    })
  }

  async create(id: string, value: string, options: Placed & RequestOptions & RecordTtl = {}): Promise<void> {
    await this.#write({ ...options, op: 'create', id, value })
  }

  async put(id: string, value: string, options: Placed & RequestOptions & Conditions = {}): Promise<void> {
    await this.#write({ ...options, op: 'put', id, value })
  }

  del(id: string, options: Placed & RequestOptions & Pick<Conditions, 'ifRevision'> = {}): Promise<boolean> {
    return this.#write({ ...options, op: 'del', id })
  }

  /**
   * Buffers a write in a transaction of the same client, and returns whether the record existed. It cannot run again in its
   * place, so after INVALID_ARGUMENT, call `adopt` and repeat the transaction.
   */
  async writeIn(tx: Tx, write: TextWrite): Promise<boolean> {
    const catalog = placeIn(this.#whole, write.partition)
    const source = toTxSource(catalog, present(txScopeOf(tx)?.hooks, 'a transaction'))
    return (await writeInTurn(catalog, source, toWrite(catalog, write))).existed
  }

  async putMany(records: Pairs, options: Placed & MaintenanceOptions & RecordTtl = {}): Promise<number> {
    return (await this.#writeMany('putMany', records, options)).written
  }

  async createMany(records: Pairs, options: Placed & MaintenanceOptions & RecordTtl = {}): Promise<CreateManyResult> {
    const { done, written } = await this.#writeMany('createMany', records, options)
    return { created: written, existing: done - written }
  }

  find(index: string, fields: unknown, options: Reading = {}): Promise<StoredRecord<string> | undefined> {
    return this.#in(options.partition, options, (catalog) => find(readerOf(single(catalog), options), index, fields))
  }

  list(query: Query & Reading): Promise<Page<string>> {
    return this.#in(query.partition, query, async (catalog) => {
      const page = await list(readerOf(single(catalog), query), query)
      return page.items.length === 0 && query.index === undefined ? await this.#confirmed(catalog, query, page) : page
    })
  }

  /** Calls `onPartition` before it reads each partition of a whole collection, as `total` does. */
  count(query: Omit<Query, 'cursor' | 'limit'> & Reading, onPartition?: () => void): Promise<number> {
    return this.#in(query.partition, query, async (catalog) => {
      const found = await countAll(catalog, sourceOf(catalog, query), query, (part) => {
        if (part !== catalog) onPartition?.()
        return readerOf(part, query)
      })
      return found === 0 ? await this.#confirmed(catalog, query, 0) : found
    })
  }

  groups(name: string, query: Query & Placed & RequestOptions): Promise<GroupPage> {
    const options = toRequest(query)
    return this.#in(query.partition, options, (catalog) => groups(readerOf(single(catalog), options), name, query))
  }

  total(name: string, query: Query & Placed & RequestOptions, onPartition?: () => void): Promise<Sums> {
    const options = toRequest(query)
    return this.#in(query.partition, options, (catalog) => total(readerOf(catalog, options), name, query, onPartition))
  }

  /** Returns one page of the names of the partitions. */
  partitions(
    query: Pick<Query, 'limit' | 'cursor'> & RequestOptions,
  ): Promise<{ readonly items: string[]; readonly cursor?: string }> {
    const limit = toLimit(query.limit, LIMIT_DEFAULT)
    const after = query.cursor ?? undefined
    if (after !== undefined && toPartitionName(after) === undefined)
      throw invalidArgument('cursor must come from a page of partitions')
    return this.#in(undefined, query, async (catalog) => {
      const items: string[] = []
      for await (const { name } of masterOf(catalog).listIn(sourceOf(catalog, query), after)) {
        if (items.length === limit) return { items, cursor: present(items.at(-1), 'a partition') }
        items.push(name)
      }
      return items.length === 0 ? await this.#confirmed(catalog, query, { items }) : { items }
    })
  }

  /** Reads the stored `partitionBy`. A partition's own copy suffices, so that a token for it needs no other key. */
  async adopt(partition: PartitionValue | undefined, options: ReadOptions): Promise<void> {
    const { client, layout } = this.#whole
    const name = toPartitionName(partition)
    const partitionBy =
      (name === undefined ? undefined : await this.#storedField(layout.of(name), options)) ??
      (await this.#storedField(layout, options))
    if (partitionBy === this.#whole.partitionBy) return
    this.#isPlain = false
    const declared = { declared: [], partitionBy }
    this.#whole = new (partitionBy === undefined ? Catalog : StoredMaster)(client, layout.name, declared)
  }

  async #in<Result>(
    partition: PartitionValue | undefined,
    options: ReadOptions,
    work: (catalog: Catalog) => Promise<Result>,
  ): Promise<Result> {
    const predicted = this.#whole
    try {
      return await work(placeIn(predicted, partition))
    } catch (error) {
      if (!(error instanceof FlotillaError) || error.code !== 'INVALID_ARGUMENT') throw error
      await this.adopt(partition, options)
      if (this.#whole.partitionBy === predicted.partitionBy) throw error
      return await work(placeIn(this.#whole, partition))
    }
  }

  /** A read by id does not meet the definition, and finds nothing if it looks in the wrong place. */
  async #confirmed<Empty>({ layout, partitionBy }: Catalog, options: ReadOptions, result: Empty): Promise<Empty> {
    if (layout.partition !== undefined || (await this.#storedField(layout, options)) === partitionBy) return result
    throw invalidArgument(`${layout.title} was replaced during the request`)
  }

  async #storedField(layout: Layout, options: ReadOptions): Promise<string | undefined> {
    const [definition] = await sourceOf(this.#whole, options).getMany([layout.definition])
    const field = fieldOf(parseRecord(definition), 'partitionBy')
    this.#isPlain = definition !== undefined && field === undefined
    return typeof field === 'string' ? field : undefined
  }

  #write(given: TextWrite & RequestOptions): Promise<boolean> {
    const options = toRequest(given)
    return this.#in(given.partition, options, async (catalog) => {
      const write = toWrite(catalog, given)
      const place = catalog instanceof Master ? await catalog.partitionOf(write) : catalog
      return (await writeAlone(place, write, options)).existed
    })
  }

  #writeMany(call: 'putMany' | 'createMany', records: Pairs, all: Placed & MaintenanceOptions & RecordTtl) {
    const { partition, ...options } = all
    return this.#in(partition, options, (catalog) => writeMany(catalog, call, records, encode, options))
  }
}

/** Never stores a master, because its `partitionBy` is only what a collection of this name once had. */
class StoredMaster extends Master {
  override async establish(request: () => RequestOptions): Promise<Version> {
    const version = await this.load(request())
    if (version.revision > 0) return version
    throw notPartitioned(this)
  }
}

function placeIn(whole: Catalog, partition: PartitionValue | undefined): Catalog {
  return partition === undefined ? whole : masterOf(whole).partition(partition, 'partition')
}

function masterOf(catalog: Catalog): Master {
  if (catalog instanceof Master) return catalog
  throw notPartitioned(catalog)
}

function notPartitioned({ layout }: Catalog): FlotillaError {
  return invalidArgument(
    `${layout.title} is not stored with partitions`,
    'omit partition, or first declare the collection with flotilla collection create --partition-by',
  )
}

function single(catalog: Catalog): Catalog {
  if (!(catalog instanceof Master)) return catalog
  throw invalidArgument(`${catalog.layout.title} is partitioned by ${catalog.partitionBy}, so partition is required`)
}

function readerOf(catalog: Catalog, options: ReadOptions): Reader<string> {
  const records = new Records(catalog.layout)
  const decode: Reader<string>['decode'] = (id, bytes, json) => {
    // Throws unless the record is JSON.
    records.decode(id, bytes, json)
    return recordText(bytes) ?? ''
  }
  return { catalog, source: sourceOf(catalog, options), decode, hasSchema: false, isText: true }
}

function toWrite(catalog: Catalog, { op, id, value, ttl, keepTtl = false, ifRevision }: TextWrite): Write {
  if (keepTtl && ttl !== undefined) throw invalidArgument('ttl and keepTtl cannot be combined')
  const { layout } = op === 'del' ? single(catalog) : catalog
  layout.record(id)
  const next = value === undefined ? () => undefined : encode(value).next
  return { kind: op, id, next, ttl, keepsTtl: keepTtl, ifRevision }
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
