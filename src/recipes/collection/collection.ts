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
 * Raw writes, imports and partial restores can break the first invariant. `check` detects that, and `rebuild` repairs it.
 * Maintaining indexes in the stores was rejected: it would need a new cluster format, and the same two-phase commits.
 */
import { bytesToLatin1, utf8Encode } from '../../base/index.ts'
import {
  type Client,
  invalidArgument,
  keyText,
  mapIterator,
  type ReadOptions,
  type RequestOptions,
  rejectUnknownFields,
  type Snapshot,
  type SnapshotView,
  snapshotScopeOf,
  type Tx,
  type TxView,
  toCallOptions,
  toList,
  txScopeOf,
  type WatchEvent,
} from '../../client/index.ts'
import { REQUEST_OPTIONS, rejectArguments } from '../coordination.ts'
import { migrate, putMany } from './bulk.ts'
import { Catalog } from './definition.ts'
import { build, check, clear, dropIndex } from './maintenance.ts'
import { count, find, list, QUERY_FIELDS, type Reader, scan, skipsInvalid } from './queries.ts'
import type { Query } from './query-range.ts'
import { isUnreadable, Records } from './records.ts'
import { type Source, snapshotSource, sourceOf } from './sources.ts'
import type {
  AnyIndexes,
  CheckResult,
  CollectionOptions,
  CollectionReader,
  CollectionTx,
  CountQuery,
  IndexDefinitions,
  ListQuery,
  MaintenanceOptions,
  Page,
  RecordEvent,
  RecordTtl,
  RecordWatchOptions,
  RecordWriteOptions,
  ScanQuery,
  StoredRecord,
  UniqueFields,
  UniqueIndexName,
} from './types.ts'
import { enqueue, type TxSource, toTxSource, type Write, type Written, writeAlone, writeIn } from './writes.ts'

const WRITE_OPTIONS = ['ttl', 'ifHolding', ...REQUEST_OPTIONS]

/** Validates the options of a write, and runs it alone or in a transaction. */
type Run = (options: RecordTtl, write: Omit<Write, 'ttl' | 'keepsTtl'>) => Promise<Written>

/**
 * JSON records with maintained, optionally unique indexes. The collection owns the keys under `<name>/id/` and
 * `<name>/_ix/`.
 * @example
 * const orders = new Collection(db, 'orders', {
 *   schema: Order,
 *   indexes: { customer: { fields: ['customerId', 'placedAt'] }, number: { fields: ['number'], unique: true } },
 * })
 * await orders.build()
 * await orders.create(id, order)
 * const { items, cursor } = await orders.list({ index: 'customer', where: { customerId }, reverse: true, limit: 20 })
 */
export class Collection<Value = unknown, const Indexes extends AnyIndexes = IndexDefinitions<Value>, Input = Value> {
  readonly #catalog: Catalog
  readonly #records: Records<Value, Input>

  /** Sends no request. `client` is a client or a namespace, and `name` must not contain a slash. */
  constructor(client: Client, name: string, options: CollectionOptions<Value, Indexes, Input> = {}) {
    rejectUnknownFields(options, 'a collection', ['schema', 'indexes'])
    const { schema, indexes = {} } = options
    this.#catalog = new Catalog(client, name, indexes)
    this.#records = new Records(this.#catalog.layout, schema)
  }

  /** Returns the record, or undefined if it does not exist. */
  async get(id: string, options?: ReadOptions): Promise<Value | undefined> {
    const bytes = await this.#catalog.client.get(this.#catalog.layout.record(id), options)
    return bytes && (await this.#records.decode(id, bytes))
  }

  /** Returns up to 1,000 records, in the order of `ids`. */
  async getMany(ids: readonly string[], options?: ReadOptions): Promise<(Value | undefined)[]> {
    return await this.#decodeAll(ids, (keys) => this.#catalog.client.getMany(keys, options))
  }

  /** Returns the record with these values in a unique index, or undefined if there is none. */
  async find<Name extends UniqueIndexName<Indexes>>(
    index: Name,
    fields: UniqueFields<Input, Indexes[Name]['fields']>,
    options: ReadOptions = {},
  ): Promise<StoredRecord<Value> | undefined> {
    toCallOptions('get', options)
    return await find(this.#reader(sourceOf(this.#catalog, options)), index, fields)
  }

  /**
   * Returns one page of records, in the order of an index or of their ids. Paging neither misses nor repeats a record that
   * does not change meanwhile. In a transaction or a snapshot, the result is exact. `timeout` applies to each request.
   */
  async list(query: ListQuery<Input, Indexes> & ReadOptions = {}, ...extra: never[]): Promise<Page<Value>> {
    return await list(this.#readerFor('list', query, extra), query as Query)
  }

  /**
   * Yields all records that a query selects, or the first `limit`, and reads pages as it goes.
   * @example
   * for await (const { id, value } of orders.scan({ index: 'customer', where: { customerId } })) console.log(id, value)
   */
  async *scan(
    query: ScanQuery<Input, Indexes> & ReadOptions = {},
    ...extra: never[]
  ): AsyncIterable<StoredRecord<Value>> {
    yield* scan(this.#readerFor('scan', query, extra), query as Query)
  }

  /** Returns the number of records that `scan` would yield. Its cost grows with that number, so keep totals with `increment`. */
  async count(query: CountQuery<Input, Indexes> & ReadOptions = {}, ...extra: never[]): Promise<number> {
    return await count(this.#readerFor('count', query, extra), query as Query)
  }

  /** Adds a record. Rejects with PRECONDITION_FAILED and the `reason` `record-exists` or `unique-violation`. */
  create(id: string, value: Input, options: RecordWriteOptions & RecordTtl = {}): Promise<void> {
    return this.#put(this.#runAlone, 'create', id, value, options)
  }

  /** Adds or replaces a record. Rejects with PRECONDITION_FAILED and the `reason` `unique-violation`. */
  put(id: string, value: Input, options: RecordWriteOptions & RecordTtl = {}): Promise<void> {
    return this.#put(this.#runAlone, 'put', id, value, options)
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
    id: string,
    change: (old: Value) => Input,
    options: RecordWriteOptions & RecordTtl = {},
  ): Promise<Value | undefined> {
    return this.#update(this.#runAlone, id, change, options)
  }

  /** Deletes a record, and returns whether it existed. */
  del(id: string, options: RecordWriteOptions = {}): Promise<boolean> {
    return this.#del(this.#runAlone, id, options)
  }

  /**
   * Puts records in order and in batches, and returns their number. Each is atomic, but the whole is not: after an error,
   * those before the first of `details.ids` are written.
   * @example
   * await orders.putMany([['1', first], ['2', second]])
   */
  async putMany(
    records: Iterable<readonly [id: string, value: Input]> | AsyncIterable<readonly [id: string, value: Input]>,
    options: MaintenanceOptions & RecordTtl = {},
  ): Promise<number> {
    rejectUnknownFields(options, 'putMany', ['ttl', 'onProgress', ...REQUEST_OPTIONS])
    const { ttl, ...rest } = options
    checkMaintenance('putMany', rest)
    toCallOptions('put', { ttl } as RequestOptions)
    return await putMany(this.#catalog, records, this.#records.put, options)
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
    return await migrate(this.#catalog, (id) => this.#records.migrate(id, change), checkMaintenance('migrate', options))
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
  in(source: Tx | TxView<unknown, never>): CollectionTx<Value, Indexes, Input>
  in(source: Tx | TxView<unknown, never> | Snapshot | SnapshotView<unknown>): CollectionReader<Value, Indexes, Input>
  in(source: object): CollectionReader<Value, Indexes, Input> {
    const { scope, layout } = this.#catalog
    const tx = txScopeOf(source)
    const snapshot = snapshotScopeOf(source)
    const namespace = (tx ?? snapshot)?.namespace
    if (namespace === undefined || (tx?.hooks ?? snapshot)?.owner !== scope.world)
      throw invalidArgument("the argument of in must be a transaction or a snapshot of the collection's own client")
    const base = bytesToLatin1(scope.namespace) + bytesToLatin1(utf8Encode(`${layout.name}/`))
    if (!base.startsWith(bytesToLatin1(namespace)))
      throw invalidArgument('the collection must lie within the namespace of the transaction or snapshot')
    if (tx?.hooks !== undefined) return this.#inTransaction(toTxSource(this.#catalog, tx.hooks))
    return this.#reading(snapshotSource(this.#catalog, snapshot?.root as Snapshot), (call) => call())
  }

  /** Delivers the changes of the records. See `Client.watch`. */
  watch(options: RecordWatchOptions = {}): AsyncIterableIterator<RecordEvent<Value>> {
    const { client, layout } = this.#catalog
    const open = (): AsyncIterator<WatchEvent> => {
      rejectUnknownFields(options, 'watch', ['id', 'from', 'initial', 'previous', 'onInvalid', ...REQUEST_OPTIONS])
      const { id, onInvalid: _, ...rest } = options
      skipsInvalid(options)
      return client.watch({ ...rest, ...(id === undefined ? layout.allRecords : { key: layout.record(id) }) })
    }
    /** Returns undefined for a record that is skipped. */
    const decode = async (id: string, bytes: Uint8Array): Promise<{ readonly value: Value } | undefined> => {
      try {
        return { value: await this.#records.decode(id, bytes) }
      } catch (error) {
        if (skipsInvalid(options) && isUnreadable(error)) return undefined
        throw error
      }
    }
    const toEvent = async (event: WatchEvent): Promise<RecordEvent<Value> | undefined> => {
      if (event.type !== 'put' && event.type !== 'delete') return event
      const { key, previous, ...rest } = event
      const id = keyText(key).slice(layout.records.length)
      const before = previous && (await decode(id, previous))
      const change = { id, ...(before && { previous: before.value }) }
      if (rest.type === 'delete') return { ...rest, ...change }
      const after = await decode(id, rest.value)
      return after && { ...rest, ...after, ...change }
    }
    return mapIterator(
      () => mapIterator(open, toEvent),
      (event) => event as RecordEvent<Value>,
      (event) => event === undefined,
    )
  }

  /**
   * Builds the declared indexes that are not ready, beside any writers. It resumes after an interruption, and several
   * processes can call it at once. Rejects with PRECONDITION_FAILED if records are duplicates, cannot be indexed, or are not
   * stored as the schema reads them; `details.ids` lists them, and the collection remains usable. It reads the records of a ready
   * index once more when the schema has begun to normalise one of its fields.
   */
  async build(options: MaintenanceOptions = {}): Promise<void> {
    await build(this.#catalog, this.#records, checkMaintenance('build', options))
  }

  /** Compares the records with the stored indexes and the schema. It changes nothing, and can run beside writers. */
  async check(options: MaintenanceOptions = {}): Promise<CheckResult> {
    return await check(this.#catalog, false, this.#records.newJudge(), checkMaintenance('check', options))
  }

  /**
   * Repairs the entries of all stored indexes, for example after raw writes, and returns what it found. It corrects the
   * `missing` and `extra` entries, but changes no record, so `duplicates` and `invalid` records remain.
   */
  async rebuild(options: MaintenanceOptions = {}): Promise<CheckResult> {
    return await check(this.#catalog, true, this.#records.newJudge(), checkMaintenance('rebuild', options))
  }

  /** Removes an index from the stored definition, deletes its entries, and returns whether it existed. */
  async dropIndex(name: string, options: RequestOptions = {}): Promise<boolean> {
    toCallOptions('get', options)
    return await dropIndex(this.#catalog, name, options)
  }

  /** Deletes all records with their entries, and returns their number. It keeps the indexes, and is not atomic. */
  async clear(options: RequestOptions = {}): Promise<number> {
    rejectUnknownFields(options, 'clear', REQUEST_OPTIONS)
    toCallOptions('get', options)
    return await clear(this.#catalog, options)
  }

  readonly #runAlone: Run = (options, write) => {
    rejectUnknownFields(options, write.kind, write.kind === 'del' ? WRITE_OPTIONS.slice(1) : WRITE_OPTIONS)
    return writeAlone(this.#catalog, this.#checked(options, write), options as RecordWriteOptions)
  }

  #inTransaction(source: TxSource): CollectionTx<Value, Indexes, Input> {
    const { hooks, state } = source
    const inTurn = async <T>(call: () => Promise<T>): Promise<T> => {
      const previous = state.turn
      let release = (): void => {}
      const turn = new Promise<void>((resolve) => {
        release = resolve
      })
      // The commit waits for a call that was not awaited.
      hooks.defer(turn)
      state.turn = turn
      await previous
      return await call().finally(release)
    }
    const run: Run = (options, write) => {
      rejectUnknownFields(options, `${write.kind} in a transaction`, write.kind === 'del' ? [] : ['ttl'])
      const checked = this.#checked(options, write)
      const written = inTurn(() => writeIn(this.#catalog, source, checked))
      enqueue(this.#catalog, source, checked)
      return written
    }
    return {
      ...this.#reading(source.tx, inTurn),
      create: (id, value, options = {}) => this.#put(run, 'create', id, value, options),
      put: (id, value, options = {}) => this.#put(run, 'put', id, value, options),
      update: (id, change, options = {}) => this.#update(run, id, change, options),
      del: (id, options = {}) => this.#del(run, id, options),
    }
  }

  #reading(source: Source, inTurn: <T>(call: () => Promise<T>) => Promise<T>): CollectionReader<Value, Indexes, Input> {
    const reader = this.#reader(source)
    const getMany = async (ids: readonly string[], ...extra: unknown[]): Promise<(Value | undefined)[]> => {
      rejectArguments('a read in a transaction or snapshot', extra)
      return await this.#decodeAll(ids, (keys) => inTurn(() => source.getMany(keys)))
    }
    return {
      get: async (id, ...extra: unknown[]) => (await getMany([id], ...extra))[0],
      getMany,
      find: (index, fields) => inTurn(() => find(reader, index, fields)),
      list: async (query = {}) => {
        rejectUnknownFields(query, 'a list in a transaction or snapshot', QUERY_FIELDS.list)
        return await inTurn(() => list(reader, query as Query))
      },
      count: async (query = {}) => {
        rejectUnknownFields(query, 'a count in a transaction or snapshot', QUERY_FIELDS.count)
        return await inTurn(() => count(reader, query as Query))
      },
      async *scan(query = {}) {
        rejectUnknownFields(query, 'a scan in a transaction or snapshot', QUERY_FIELDS.scan)
        // The body of the caller's loop needs turns too.
        const records = scan(reader, query as Query)[Symbol.asyncIterator]()
        for (let step = await inTurn(() => records.next()); !step.done; step = await inTurn(() => records.next()))
          yield step.value
      },
    }
  }

  #reader(source: Source): Reader<Value> {
    const { decode, hasSchema } = this.#records
    return { catalog: this.#catalog, source, decode, hasSchema }
  }

  #readerFor(call: keyof typeof QUERY_FIELDS, query: ReadOptions, extra: readonly unknown[]): Reader<Value> {
    rejectArguments(call, extra)
    rejectUnknownFields(query, call, [...QUERY_FIELDS[call], ...REQUEST_OPTIONS])
    return this.#reader(sourceOf(this.#catalog, query))
  }

  async #decodeAll(ids: readonly string[], getMany: Source['getMany']): Promise<(Value | undefined)[]> {
    const list = [...toList(ids, 'ids', Number.POSITIVE_INFINITY)]
    const stored = await getMany(list.map((id) => this.#catalog.layout.record(id)))
    return await Promise.all(stored.map(async (bytes, i) => bytes && this.#records.decode(String(list[i]), bytes)))
  }

  async #put(run: Run, kind: 'create' | 'put', id: string, value: Input, options: RecordTtl): Promise<void> {
    await run(options, { kind, id, next: this.#records.put(value).next })
  }

  async #update(run: Run, id: string, change: (old: Value) => Input, options: RecordTtl): Promise<Value | undefined> {
    if (typeof change !== 'function') throw invalidArgument('the second argument of update must be a function')
    const { text } = await run(options, { kind: 'update', id, next: this.#records.update(id, change) })
    return text === undefined ? undefined : await this.#records.decode(id, utf8Encode(text))
  }

  async #del(run: Run, id: string, options: object): Promise<boolean> {
    return (await run(options, { kind: 'del', id, next: () => undefined })).existed
  }

  #checked(options: RecordTtl, write: Parameters<Run>[1]): Write {
    toCallOptions('put', options as RequestOptions)
    this.#catalog.layout.record(write.id)
    return { ...write, ttl: options.ttl, keepsTtl: write.kind === 'update' && options.ttl === undefined }
  }
}

function checkMaintenance(call: string, options: MaintenanceOptions): MaintenanceOptions {
  rejectUnknownFields(options, call, ['onProgress', ...REQUEST_OPTIONS])
  const { onProgress, ...request } = options
  toCallOptions('get', request)
  if (onProgress === undefined || typeof onProgress === 'function') return options
  throw invalidArgument('onProgress must be a function')
}
