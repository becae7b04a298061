/**
 * JSON records with secondary indexes, maintained entirely by the client on top of serializable transactions.
 *
 * Life cycle of an index, as in F1 and FoundationDB's Record Layer:
 *
 * 1. The first write or `build` of a process that declares it adds it to the stored definition. Every write is
 *    conditional on the definition, so from then on all writers maintain the index (`definition.ts`, `writes.ts`).
 * 2. `build` fills in the entries of older records in small transactions (`backfill.ts`), and marks the index ready.
 *    An index of a collection without records is ready at once. Until then, a write that it cannot take drops it,
 *    unless the writer declares it.
 * 3. Queries use it (`queries.ts`).
 * 4. `dropIndex` removes it from the definition, and then deletes its entries (`maintenance.ts`).
 *
 * Invariants, as long as records are written only through a collection:
 *
 * - A ready index has an entry for each of its records, which expires later than the record.
 * - The record is the truth. Readers and writers ignore an entry that its record does not confirm, so extra entries are
 *   harmless. Expired records and raw writes leave such entries.
 * - The entry of a unique value has one key, so concurrent claims conflict. It is taken over only in a transaction that
 *   has read the record that it names, and a write deletes it only if it names that write's record.
 *
 * Totals (`totals.ts`) and partitions (`partitions.ts`) add their own invariants.
 *
 * Raw writes, imports and partial restores can break the first invariant. `check` detects that, and `rebuild` repairs it.
 * Maintaining indexes in the stores was rejected: it would need a new cluster format, and the same two-phase commits.
 */
import {
  type Client,
  invalidArgument,
  type ReadOptions,
  type RequestOptions,
  rejectUnknownFields,
  type Snapshot,
  type SnapshotView,
  type Tx,
  type TxView,
  toCallOptions,
} from '../../client/index.ts'
import { REQUEST_OPTIONS, rejectArguments } from '../coordination.ts'
import { migrate, writeMany } from './bulk.ts'
import { Calls, type Run } from './calls.ts'
import { toDeclared } from './declarations.ts'
import type { Catalog } from './definition.ts'
import { checkSelection, clear, DEL_WHERE_FIELDS, delWhere } from './deletes.ts'
import { build, check, dropIndex } from './maintenance.ts'
import { Copy, Master, newCatalog, sumOverParts } from './partitions.ts'
import { find, list, QUERY_FIELDS } from './queries.ts'
import { captured, type Query } from './query-range.ts'
import { Records } from './records.ts'
import { type Source, sourceOf, toRequest } from './sources.ts'
import { groups, TOTAL_QUERY_FIELDS, total } from './total-queries.ts'
import type {
  AnyIndexes,
  AnyTotals,
  CheckResult,
  CollectionOptions,
  CollectionReader,
  CollectionTx,
  CountQuery,
  CreateManyResult,
  DeleteQuery,
  GroupPage,
  GroupsQuery,
  IndexDefinitions,
  InPartition,
  ListQuery,
  MaintenanceOptions,
  NewRecords,
  Page,
  PartitionedReader,
  PartitionedTx,
  PartitionValue,
  RecordEvent,
  RecordTtl,
  RecordWatchOptions,
  RecordWriteOptions,
  ScanQuery,
  StoredRecord,
  Sums,
  TotalDefinitions,
  TotalQuery,
  UniqueFields,
  UniqueIndexName,
  Unpartitioned,
} from './types.ts'
import { watch } from './watch.ts'
import { writeAlone } from './writes.ts'

const WRITE_OPTIONS = ['ttl', 'ifHolding', ...REQUEST_OPTIONS]
const READ_FIELDS = { ...QUERY_FIELDS, ...TOTAL_QUERY_FIELDS, partitions: [] }

/** One partition of a collection. `build` and `dropIndex` of the whole collection change its indexes and totals. */
export type Partition<
  Value = unknown,
  Indexes extends AnyIndexes = IndexDefinitions<Value>,
  Input = Value,
  Totals extends AnyTotals = TotalDefinitions<Input>,
> = Omit<Collection<Value, Indexes, Input, Totals, undefined>, 'partition' | 'partitions' | 'build' | 'dropIndex'>

/**
 * JSON records with maintained indexes and totals. The collection owns the keys under `<name>/id/` and `<name>/_ix/`, and
 * with `partitionBy`, those under `<name>/p/`. Its reads by id, `find`, `list`, `groups`, `update` and `del` then require a
 * `partition`.
 * @example
 * const orders = new Collection(db, 'orders', {
 *   schema: Order,
 *   indexes: { customer: { fields: ['customerId', 'placedAt'] }, number: { fields: ['number'], unique: true } },
 * })
 * await orders.build()
 * await orders.create(id, order)
 * const { items, cursor } = await orders.list({ index: 'customer', where: { customerId }, reverse: true, limit: 20 })
 */
export class Collection<
  Value = unknown,
  const Indexes extends AnyIndexes = IndexDefinitions<Value>,
  Input = Value,
  const Totals extends AnyTotals = TotalDefinitions<Input>,
  const PartitionBy extends string | undefined = string | undefined,
> {
  readonly #calls: Calls<Value, Input>
  readonly #catalog: Catalog
  readonly #records: Records<Value, Input>

  /** Sends no request. `client` is a client or a namespace, and `name` must not contain a slash. */
  constructor(
    client: Client,
    name: string,
    options: CollectionOptions<Value, Indexes, Input, Totals, PartitionBy> = {},
  ) {
    if (options instanceof Calls) this.#calls = options
    else {
      rejectUnknownFields(options, 'a collection', ['schema', 'indexes', 'totals', 'partitionBy'])
      const catalog = newCatalog(client, name, toDeclared(options))
      this.#calls = new Calls(catalog, new Records(catalog.layout, options.schema))
    }
    this.#catalog = this.#calls.catalog
    this.#records = this.#calls.records
  }

  /** The prefix of all keys of the collection or partition, relative to its client. */
  get prefix(): string {
    return this.#catalog.layout.prefix
  }

  /**
   * Returns one partition, without a request. It reads as empty until its first write.
   * @example
   * const { items } = await events.partition('acme').list({ index: 'time', reverse: true })
   */
  partition(value: PartitionValue): Partition<Value, Indexes, Input, Totals> {
    return collectionOf<Value, Indexes, Input, Totals>(this.#calls.partition(value))
  }

  /** Yields the name of each partition that has been written and not cleared, in an order that has no meaning. */
  async *partitions(options: ReadOptions = {}): AsyncIterable<string> {
    yield* this.#calls.partitions((await this.#open('partitions', options, [])).source)
  }

  /** Returns the record, or undefined if it does not exist. */
  get(this: Unpartitioned<PartitionBy>, id: string, options?: ReadOptions): Promise<Value | undefined>
  async get(id: string, options: ReadOptions = {}): Promise<Value | undefined> {
    const { client, layout, partitionBy } = this.#calls.single('get')
    if (partitionBy !== undefined) await this.#catalog.verify(options)
    const bytes = await client.get(layout.record(id), options)
    return bytes && (await this.#records.decode(id, bytes))
  }

  /** Returns up to 1,000 records, in the order of `ids`. */
  getMany(
    this: Unpartitioned<PartitionBy>,
    ids: readonly string[],
    options?: ReadOptions,
  ): Promise<(Value | undefined)[]>
  async getMany(ids: readonly string[], options: ReadOptions = {}): Promise<(Value | undefined)[]> {
    return await this.#calls.getMany('getMany', ids, async (keys) => {
      await this.#catalog.verify(options)
      return await this.#catalog.client.getMany(keys, options)
    })
  }

  /** Returns the record with these values in a unique index, or undefined if there is none. */
  find<Name extends UniqueIndexName<Indexes>>(
    this: Unpartitioned<PartitionBy>,
    index: Name,
    fields: UniqueFields<Input, Indexes[Name]['fields']>,
    options?: ReadOptions,
  ): Promise<StoredRecord<Value> | undefined>
  async find(index: string, fields: unknown, options: ReadOptions = {}): Promise<StoredRecord<Value> | undefined> {
    toCallOptions('get', options)
    const reader = this.#calls.reader('find', sourceOf(this.#catalog, options))
    const { where } = captured({ where: fields })
    await this.#catalog.verify(options)
    return await find(reader, index, where)
  }

  /**
   * Returns one page of records, in the order of an index or of their ids. Paging neither misses nor repeats a record that
   * does not change meanwhile. In a transaction or a snapshot, the result is exact. `timeout` applies to each request.
   */
  list(this: Unpartitioned<PartitionBy>, query?: ListQuery<Input, Indexes> & ReadOptions): Promise<Page<Value>>
  async list(given: ReadOptions = {}, ...extra: never[]): Promise<Page<Value>> {
    const { source, query } = await this.#open('list', given, extra)
    return await list(this.#calls.reader('list', source), query)
  }

  /**
   * Yields all records that a query selects, or the first `limit`, and reads pages as it goes. In a partitioned
   * collection, they are ordered only within each partition.
   * @example
   * for await (const { id, value } of orders.scan({ index: 'customer', where: { customerId } })) console.log(id, value)
   */
  async *scan(
    query: ScanQuery<Input, Indexes> & ReadOptions = {},
    ...extra: never[]
  ): AsyncIterable<StoredRecord<Value> & InPartition<PartitionBy>> {
    const { source, query: own } = await this.#open('scan', query, extra)
    yield* this.#calls.scan(source, own) as AsyncIterable<StoredRecord<Value> & InPartition<PartitionBy>>
  }

  /** Returns the number of records that `scan` would yield. Its cost grows with that number, unlike that of `total`. */
  async count(query: CountQuery<Input, Indexes> & ReadOptions = {}, ...extra: never[]): Promise<number> {
    const { source, query: own } = await this.#open('count', query, extra)
    return await this.#calls.count(source, own)
  }

  /**
   * Returns one page of the groups of a total. The count and the sums of each group are from one instant.
   * @example
   * const { items } = await acme.groups('daily', { from: new Date('2027-01-01'), to: new Date('2027-02-01') })
   */
  groups<Name extends keyof Totals & string>(
    this: Unpartitioned<PartitionBy>,
    name: Name,
    query?: GroupsQuery<Input, Totals[Name]> & ReadOptions,
  ): Promise<GroupPage<Input, Totals[Name]>>
  async groups(name: string, given: ReadOptions = {}, ...extra: never[]): Promise<unknown> {
    const { source, query } = await this.#open('groups', given, extra)
    return await groups(this.#calls.reader('groups', source), name, query)
  }

  /**
   * Adds up the matching groups of a total, at one instant. Several partitions are read at one instant only in a snapshot or
   * a transaction. Rejects with PRECONDITION_FAILED and the `reason` `out-of-range` unless each sum is a safe integer.
   */
  total<Name extends keyof Totals & string>(
    name: Name,
    query?: TotalQuery<Input, Totals[Name]> & ReadOptions,
  ): Promise<Sums<Totals[Name]>>
  async total(name: string, given: ReadOptions = {}, ...extra: never[]): Promise<unknown> {
    const { source, query } = await this.#open('total', given, extra)
    return await total({ catalog: this.#catalog, source }, name, query)
  }

  /** Adds a record. Rejects with PRECONDITION_FAILED and the `reason` `record-exists` or `unique-violation`. */
  create(id: string, value: Input, options: RecordWriteOptions & RecordTtl = {}): Promise<void> {
    return this.#calls.put(this.#runAlone(options), 'create', id, value, options)
  }

  /** Adds or replaces a record. Rejects with PRECONDITION_FAILED and the `reason` `unique-violation`. */
  put(id: string, value: Input, options: RecordWriteOptions & RecordTtl = {}): Promise<void> {
    return this.#calls.put(this.#runAlone(options), 'put', id, value, options)
  }

  /**
   * Atomically replaces a record with the result of `change`, and returns the new record. Returns undefined if it does
   * not exist. `change` must be synchronous and free of side effects, because it runs again after a conflict. Only
   * what it changes is replaced, so long numbers keep their digits, and fields that the schema does not know remain. Rejects
   * with INVALID_ARGUMENT if they cannot, or if the schema would change its own output again.
   * @example
   * await orders.update(id, (order) => ({ ...order, status: 'paid' }))
   */
  update(
    this: Unpartitioned<PartitionBy>,
    id: string,
    change: (old: Value) => Input,
    options?: RecordWriteOptions & RecordTtl,
  ): Promise<Value | undefined>
  update(id: string, change: (old: Value) => Input, options = {}): Promise<Value | undefined> {
    return this.#calls.update(this.#runAlone(options), id, change, options)
  }

  /** Deletes a record, and returns whether it existed. */
  del(this: Unpartitioned<PartitionBy>, id: string, options?: RecordWriteOptions): Promise<boolean>
  del(id: string, options = {}): Promise<boolean> {
    return this.#calls.del(this.#runAlone(options), id, options)
  }

  /**
   * Puts records in order and in batches, and returns their number. Each is atomic, but the whole is not: after an error,
   * those before the first of `details.ids` are written, and in other partitions, later ones may be.
   * @example
   * await orders.putMany([['1', first], ['2', second]])
   */
  async putMany(records: NewRecords<Input>, options: MaintenanceOptions & RecordTtl = {}): Promise<number> {
    return (await this.#writeMany('putMany', records, options)).written
  }

  /**
   * As `putMany`, but leaves a record alone if its id exists, so it can be repeated safely. After a lost reply, the records
   * that it had created count as `existing`.
   * @example
   * const { created, existing } = await events.createMany(batch.map((event) => [event.id, event]))
   */
  async createMany(
    records: NewRecords<Input>,
    options: MaintenanceOptions & RecordTtl = {},
  ): Promise<CreateManyResult> {
    const { done, written } = await this.#writeMany('createMany', records, options)
    return { created: written, existing: done - written }
  }

  /**
   * Deletes the records that a query selects, and returns their number. Each deletion is atomic, and applies only to a
   * record that still matches.
   * @example
   * await events.delWhere({ index: 'time', to: new Date(Date.now() - 90 * 86_400_000) })
   */
  async delWhere(query: DeleteQuery<Input, Indexes> & RequestOptions, ...extra: never[]): Promise<number> {
    rejectArguments('delWhere', extra)
    rejectUnknownFields(query, 'delWhere', [...DEL_WHERE_FIELDS, ...REQUEST_OPTIONS])
    const selection = checkSelection(query as Query)
    toCallOptions('get', toRequest(query))
    return await sumOverParts(this.#catalog, toRequest(query), (part, options) => delWhere(part, selection, options))
  }

  /**
   * Passes each record to `change` as stored JSON, writes the results as `update` does, and returns the number of changed
   * records. `change` returns undefined to leave a record alone, and must not change its own result again, because an
   * interrupted migration is simply repeated. Without it, the indexed fields are stored as the schema reads them.
   * @example
   * await orders.migrate((stored) => ({ ...stored, currency: stored.currency ?? 'EUR' }))
   */
  // biome-ignore lint/suspicious/noExplicitAny: stored records can have the shape of any earlier schema.
  async migrate<Stored = Record<string, any>>(
    change?: (stored: Stored, id: string) => unknown,
    options: MaintenanceOptions = {},
  ): Promise<number> {
    if (change !== undefined && typeof change !== 'function')
      throw invalidArgument('the first argument of migrate must be a function, or undefined')
    return await sumOverParts(this.#catalog, checkMaintenance('migrate', options), (part, own) => {
      const records = this.#records.in(part.layout)
      return migrate(part, (id) => records.migrate(id, change), own)
    })
  }

  /**
   * Returns this collection in a transaction or a snapshot of the same client. The source can be in any namespace that
   * encloses the collection. Calls on one transaction run in turn.
   * @example
   * await db.transact(async (tx) => {
   *   await orders.in(tx).put(id, paid)
   *   invoices.pushIn(tx, id)
   * })
   */
  in(
    source: Tx | TxView<unknown, never>,
  ): [PartitionBy] extends [string]
    ? PartitionedTx<Value, Indexes, Input, Totals>
    : CollectionTx<Value, Indexes, Input, Totals>
  in(
    source: Tx | TxView<unknown, never> | Snapshot | SnapshotView<unknown>,
  ): [PartitionBy] extends [string]
    ? PartitionedReader<Value, Indexes, Input, Totals>
    : CollectionReader<Value, Indexes, Input, Totals>
  in(source: object): object {
    return this.#calls.in(source)
  }

  /** Delivers the changes of the records. See `Client.watch`. */
  watch(options: RecordWatchOptions = {}): AsyncIterableIterator<RecordEvent<Value, PartitionBy>> {
    return watch(this.#catalog, this.#records, options) as AsyncIterableIterator<RecordEvent<Value, PartitionBy>>
  }

  /**
   * Builds the declared indexes and totals that are not ready, beside any writers. It resumes after an interruption, and several
   * processes can call it at once. Rejects with PRECONDITION_FAILED if records are duplicates, cannot be indexed, or are not
   * stored as the schema reads them; `details.ids` lists them, and the collection remains usable. It reads the records of a ready
   * index once more when the schema has begun to normalise one of its fields.
   */
  async build(options: MaintenanceOptions = {}): Promise<void> {
    await build(this.#whole('build'), this.#records, checkMaintenance('build', options))
  }

  /** Compares the records with the stored indexes, the totals and the schema. It changes nothing, and can run beside writers. */
  async check(options: MaintenanceOptions = {}): Promise<CheckResult> {
    return await check(this.#catalog, false, this.#records.newJudge(), checkMaintenance('check', options))
  }

  /**
   * Repairs the entries of all stored indexes, for example after raw writes, and returns what it found. It corrects the
   * `missing` and `extra` entries, but changes no record, so `duplicates` and `invalid` records remain. A total that is
   * wrong is counted again, and is not ready meanwhile.
   */
  async rebuild(options: MaintenanceOptions = {}): Promise<CheckResult> {
    return await check(this.#catalog, true, this.#records.newJudge(), checkMaintenance('rebuild', options))
  }

  /** Removes an index or a total from the stored definition, deletes its keys, and returns whether it existed. */
  async dropIndex(name: string, options: RequestOptions = {}): Promise<boolean> {
    toCallOptions('get', options)
    return await dropIndex(this.#whole('dropIndex'), name, options)
  }

  /**
   * Deletes all records with their entries, and returns their number. It keeps the indexes and totals, but no
   * partition, and is not atomic.
   */
  async clear(options: RequestOptions = {}): Promise<number> {
    rejectUnknownFields(options, 'clear', REQUEST_OPTIONS)
    toCallOptions('get', options)
    return await sumOverParts(this.#catalog, options, clear)
  }

  #runAlone(options: RecordWriteOptions): Run {
    const catalog = this.#catalog
    return async (write) => {
      rejectUnknownFields(options, write.kind, write.kind === 'del' ? WRITE_OPTIONS.slice(1) : WRITE_OPTIONS)
      if (catalog instanceof Copy) await catalog.verify(options)
      return await writeAlone(catalog instanceof Master ? await catalog.partitionOf(write) : catalog, write, options)
    }
  }

  #writeMany(call: 'putMany' | 'createMany', records: NewRecords<Input>, options: MaintenanceOptions & RecordTtl) {
    rejectUnknownFields(options, call, ['ttl', 'onProgress', ...REQUEST_OPTIONS])
    const { ttl, ...rest } = options
    checkMaintenance(call, rest)
    toCallOptions('put', { ttl } as RequestOptions)
    return writeMany(this.#catalog, call, records, this.#records.put, options)
  }

  async #open(
    call: keyof typeof READ_FIELDS,
    given: ReadOptions,
    extra: readonly unknown[],
  ): Promise<{ readonly source: Source; readonly query: Query }> {
    rejectArguments(call, extra)
    rejectUnknownFields(given, call, [...READ_FIELDS[call], ...REQUEST_OPTIONS])
    // A stale definition could vouch for the keys of a total that has been dropped.
    const source = sourceOf(
      this.#catalog,
      call in TOTAL_QUERY_FIELDS ? { ...toRequest(given), consistency: 'linearizable' } : given,
    )
    const query = captured(given as Query)
    await this.#catalog.verify(given)
    return { source, query }
  }

  #whole(call: string): Catalog {
    if (!(this.#catalog instanceof Copy)) return this.#catalog
    throw invalidArgument(`${call} applies to all partitions`, 'call it on the whole collection')
  }
}

/** It is outside the class, because the bundler renames a class that refers to itself. */
function collectionOf<Value, Indexes extends AnyIndexes, Input, Totals extends AnyTotals>(calls: Calls<Value, Input>) {
  const { client, layout } = calls.catalog
  return new Collection<Value, Indexes, Input, Totals, undefined>(client, layout.name, calls as object)
}

function checkMaintenance(call: string, options: MaintenanceOptions): MaintenanceOptions {
  rejectUnknownFields(options, call, ['onProgress', ...REQUEST_OPTIONS])
  const { onProgress, ...request } = options
  toCallOptions('get', request)
  if (onProgress === undefined || typeof onProgress === 'function') return options
  throw invalidArgument('onProgress must be a function')
}
