/**
 * The calls that a collection shares with its views in transactions and snapshots. A plain collection or a partition has
 * all of them. A whole partitioned collection routes a new record to its partition, runs some queries in each, and rejects the rest.
 */
import { bytesToLatin1, utf8Encode } from '../../base/index.ts'
import {
  invalidArgument,
  type RequestOptions,
  rejectUnknownFields,
  type Snapshot,
  snapshotScopeOf,
  toCallOptions,
  toList,
  txScopeOf,
} from '../../client/index.ts'
import { rejectArguments } from '../coordination.ts'
import type { Catalog } from './definition.ts'
import { type Copy, inLanes, Master, partsIn } from './partitions.ts'
import { count, find, list, QUERY_FIELDS, type Reader, scan, toLimit } from './queries.ts'
import { captured, type Query } from './query-range.ts'
import type { Records } from './records.ts'
import { type Source, snapshotSource } from './sources.ts'
import { groups, TOTAL_QUERY_FIELDS, total } from './total-queries.ts'
import type { RecordTtl, StoredRecord } from './types.ts'
import { enqueue, type TxSource, toTxSource, type Write, type Written, writeIn } from './writes.ts'

/** Runs a validated write, alone or in a transaction. */
export type Run = (write: Write) => Promise<Written>

type InTurn = <T>(call: () => Promise<T>) => Promise<T>

export class Calls<Value, Input> {
  readonly catalog: Catalog
  readonly records: Records<Value, Input>

  constructor(catalog: Catalog, records: Records<Value, Input>) {
    this.catalog = catalog
    this.records = records.in(catalog.layout)
  }

  get master(): Master {
    if (this.catalog instanceof Master) return this.catalog
    throw invalidArgument(`${this.catalog.layout.title} has no partitions`, 'declare partitionBy')
  }

  partition(value: unknown): Calls<Value, Input> {
    return new Calls(this.master.partition(value), this.records)
  }

  /** Rejects a call that needs one partition on a whole partitioned collection. */
  single(call: string): Catalog {
    if (!(this.catalog instanceof Master)) return this.catalog
    throw invalidArgument(
      `${call} requires one partition of ${this.catalog.layout.title}`,
      `call partition(${this.catalog.partitionBy}).${call}(...); scan, count and total cover all partitions`,
    )
  }

  reader(call: string, source: Source): Reader<Value> {
    return this.#readerOf(this.single(call), source)
  }

  #readerOf(catalog: Catalog, source: Source): Reader<Value> {
    const { decode, hasSchema } = this.records.in(catalog.layout)
    return { catalog, source, decode, hasSchema }
  }

  async getMany(call: string, ids: readonly string[], read: Source['getMany']): Promise<(Value | undefined)[]> {
    const { layout } = this.single(call)
    const list = [...toList(ids, 'ids', Number.POSITIVE_INFINITY)]
    const stored = await read(list.map((id) => layout.record(id)))
    return await Promise.all(stored.map(async (bytes, i) => bytes && this.records.decode(String(list[i]), bytes)))
  }

  scan(source: Source, query: Query): AsyncIterable<StoredRecord<Value>> {
    return this.catalog instanceof Master ? this.#scanAll(source, query) : scan(this.reader('scan', source), query)
  }

  async *#scanAll(source: Source, query: Query): AsyncIterable<StoredRecord<Value> & { readonly partition: string }> {
    let limit = toLimit(query.limit, Number.MAX_SAFE_INTEGER)
    for await (const part of partsIn(this.catalog, source))
      for await (const record of scan(this.#readerOf(part, source), { ...query, limit })) {
        yield { partition: String(part.layout.partition), ...record }
        if (--limit === 0) return
      }
  }

  count(source: Source, query: Query): Promise<number> {
    return countAll(this.catalog, source, query, (part) => this.#readerOf(part, source))
  }

  async *partitions(source: Source): AsyncIterable<string> {
    for await (const { name } of this.master.listIn(source)) yield name
  }

  async put(run: Run, kind: 'create' | 'put', id: string, value: Input, options: RecordTtl): Promise<void> {
    await run(this.#checked(options, { kind, id, next: this.records.put(value).next }))
  }

  async update(run: Run, id: string, change: (old: Value) => Input, options: RecordTtl): Promise<Value | undefined> {
    this.single('update')
    if (typeof change !== 'function') throw invalidArgument('the second argument of update must be a function')
    const { text } = await run(this.#checked(options, { kind: 'update', id, next: this.records.update(id, change) }))
    return text === undefined ? undefined : await this.records.decode(id, utf8Encode(text))
  }

  async del(run: Run, id: string, options: object): Promise<boolean> {
    this.single('del')
    return (await run(this.#checked(options, { kind: 'del', id, next: () => undefined }))).existed
  }

  #checked(options: RecordTtl, write: Omit<Write, 'ttl' | 'keepsTtl'>): Write {
    toCallOptions('put', options as RequestOptions)
    this.catalog.layout.record(write.id)
    return { ...write, ttl: options.ttl, keepsTtl: write.kind === 'update' && options.ttl === undefined }
  }

  /** See `Collection.in`. */
  in(source: object): object {
    const { scope, layout } = this.catalog
    const tx = txScopeOf(source)
    const snapshot = snapshotScopeOf(source)
    const namespace = (tx ?? snapshot)?.namespace
    if (namespace === undefined || (tx?.hooks ?? snapshot)?.owner !== scope.world)
      throw invalidArgument("the argument of in must be a transaction or a snapshot of the collection's own client")
    const base = bytesToLatin1(scope.namespace) + bytesToLatin1(utf8Encode(layout.prefix))
    if (!base.startsWith(bytesToLatin1(namespace)))
      throw invalidArgument('the collection must lie within the namespace of the transaction or snapshot')
    const view =
      tx?.hooks === undefined
        ? this.#reading(snapshotSource(this.catalog, snapshot?.root as Snapshot), async (call) => {
            await this.catalog.verify({})
            return await call()
          })
        : this.#inTransaction(toTxSource(this.catalog, tx.hooks))
    return { ...view, partition: (value: unknown) => this.partition(value).in(source) }
  }

  #inTransaction(source: TxSource): object {
    const { catalog } = this
    const runWith =
      (options: object): Run =>
      (write) => {
        rejectUnknownFields(options, `${write.kind} in a transaction`, write.kind === 'del' ? [] : ['ttl'])
        return writeInTurn(catalog, source, write)
      }
    return {
      ...this.#reading(source.tx, (call) => inTurnOf(source, () => verified(catalog, source, call))),
      create: (id: string, value: Input, options = {}) => this.put(runWith(options), 'create', id, value, options),
      put: (id: string, value: Input, options = {}) => this.put(runWith(options), 'put', id, value, options),
      update: (id: string, change: (old: Value) => Input, options = {}) =>
        this.update(runWith(options), id, change, options),
      del: (id: string, options = {}) => this.del(runWith(options), id, options),
    }
  }

  #reading(source: Source, inTurn: InTurn): object {
    const fields = { ...QUERY_FIELDS, ...TOTAL_QUERY_FIELDS }
    const checked = (call: keyof typeof fields, query: Query): Query => {
      rejectUnknownFields(query, `${call} in a transaction or snapshot`, fields[call])
      return captured(query)
    }
    const getMany = async (call: string, ids: readonly string[], extra: unknown[]): Promise<(Value | undefined)[]> => {
      rejectArguments('a read in a transaction or snapshot', extra)
      return await this.getMany(call, ids, (keys) => inTurn(() => source.getMany(keys)))
    }
    /** The body of the caller's loop needs turns too. */
    async function* stepwise<Item>(open: () => AsyncIterable<Item>): AsyncIterable<Item> {
      const items = open()[Symbol.asyncIterator]()
      for (let step = await inTurn(() => items.next()); !step.done; step = await inTurn(() => items.next()))
        yield step.value
    }
    return {
      get: async (id: string, ...extra: unknown[]) => (await getMany('get', [id], extra))[0],
      getMany: (ids: readonly string[], ...extra: unknown[]) => getMany('getMany', ids, extra),
      find: (index: string, values: unknown) => inTurn(() => find(this.reader('find', source), index, values)),
      list: (query = {}) => inTurn(() => list(this.reader('list', source), checked('list', query))),
      count: (query = {}) => inTurn(() => this.count(source, checked('count', query))),
      scan: (query = {}) => stepwise(() => this.scan(source, checked('scan', query))),
      groups: (name: string, query = {}) =>
        inTurn(() => groups(this.reader('groups', source), name, checked('groups', query))),
      total: (name: string, query = {}) =>
        inTurn(() => total({ catalog: this.catalog, source }, name, checked('total', query))),
      partitions: () => stepwise(() => this.partitions(source)),
    }
  }
}

/** Counts the matching records of a collection, or of all its partitions. */
export async function countAll(
  catalog: Catalog,
  source: Source,
  query: Query,
  readerOf: (part: Catalog) => Reader<unknown>,
): Promise<number> {
  let sum = 0
  await inLanes(partsIn(catalog, source), async (part) => {
    const records = await count(readerOf(part), query)
    sum += records
  })
  return sum
}

/** Buffers a write after the earlier calls of its transaction. Writes that are waiting share their reads. */
export function writeInTurn(catalog: Catalog, source: TxSource, write: Write): Promise<Written> {
  const announce = <Part extends Catalog>(part: Part): Part => {
    enqueue(part, source, write)
    return part
  }
  const routed: Promise<Copy> | undefined =
    catalog instanceof Master ? catalog.partitionOf(write).then(announce) : undefined
  // It is awaited only in its turn.
  routed?.catch(() => {})
  const written = inTurnOf(source, async () => {
    const part = routed ? await routed : catalog
    return await verified(part, source, () => writeIn(part, source, write))
  })
  if (routed === undefined) announce(catalog)
  return written
}

async function inTurnOf<T>({ hooks, state }: TxSource, call: () => Promise<T>): Promise<T> {
  const previous = state.turn
  let release = (): void => {}
  const turn = new Promise<void>((resolve) => {
    release = resolve
  })
  // The commit waits for a call that was not awaited.
  hooks.defer(turn)
  state.turn = turn
  await previous
  return await Promise.try(call).finally(release)
}

async function verified<T>(part: Catalog, { hooks }: TxSource, call: () => Promise<T>): Promise<T> {
  if (part.partitionBy !== undefined) await part.verify(hooks.requestOptions())
  return await call()
}
