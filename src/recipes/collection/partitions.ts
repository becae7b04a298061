/**
 * A partitioned collection keeps each record under the partition that one of its fields names. A partition has the layout
 * of a collection, with its own copy of the definition, so all other code treats it as one. Its writes depend on no key
 * outside its prefix, and commit in one shard unless it is split. The model is FoundationDB's Record Layer.
 *
 * Life cycle of a partition:
 *
 * 1. Its first write creates the copy from the master, in a transaction that checks the master's revision. The indexes and
 *    totals of the copy are ready only if that transaction finds the partition empty.
 * 2. `build` and `dropIndex` change the master, then visit each partition, and record their completion in the master last
 *    (`partition-passes.ts`).
 * 3. `clear` deletes the copy, in a transaction that requires the partition to be empty otherwise.
 *
 * Invariants:
 *
 * - Copies come only from the master, never from declarations. Each change of a copy's set of indexes is conditional on the
 *   master's revision. A partition is thus either created with a change of the master, or found by the pass that follows
 *   it, and a slow pass cannot revive a dropped index.
 * - Each index of a copy has its own generation, so a partition that is created again inherits no entries or sums.
 * - A record's partition cannot change (`writes.ts`).
 */
import { LIMITS, present } from '../../base/index.ts'
import { type Bytes, type Client, invalidArgument, type RequestOptions, type TxnCondition } from '../../client/index.ts'
import { retrying } from './batches.ts'
import { type Declaration, type Declared, isSameIndex } from './declarations.ts'
import { Catalog, type Definition, definitionText, type Version } from './definition.ts'
import { GroupCommit } from './group-commit.ts'
import type { Index } from './layout.ts'
import { PARTITION_VALUES, partitionOfKey, partitionPath, toPartitionName } from './partition-names.ts'
import { fieldOf, parseText } from './record-json.ts'
import { type Source, toRequest } from './sources.ts'
import type { MaintenanceOptions } from './types.ts'

/** A write to a partition that is not among these reads its copy again. Each takes a few kilobytes. */
const CACHED_MAX = 5_000
/** The partitions that one call works on at a time. */
export const LANES = 16
/** Reading these keys costs about as much as a request, so smaller partitions are listed in pages. */
const LIST_KEYS_MIN = 64

/** The version of the master that a pass applies. Any of its lanes replaces one that is outdated. */
export interface Pass {
  master: Version
}

export function newCatalog(client: Client, name: string, declared: Declared): Catalog {
  return declared.partitionBy === undefined ? new Catalog(client, name, declared) : new Master(client, name, declared)
}

/** A whole partitioned collection. It has no records of its own. */
export class Master extends Catalog {
  readonly groupCommit = new GroupCommit()
  /** The least recently used is first. */
  readonly #cached = new Map<string, Copy>()
  #isVerified = false

  /** Throws INVALID_ARGUMENT unless the value can name a partition. */
  partition(value: unknown, subject = 'a partition'): Copy {
    const name = toPartitionName(value)
    if (name === undefined) throw invalidArgument(`${subject} must be ${PARTITION_VALUES}`)
    const copy = this.#copyOf(name)
    this.#cached.delete(name)
    this.#cached.set(name, copy)
    if (this.#cached.size > CACHED_MAX) this.#cached.delete(present(this.#cached.keys().next().value, 'a partition'))
    return copy
  }

  /** The partition of a new record, by the field as it will be stored. */
  async partitionOf({ next }: NewRecord): Promise<Copy> {
    const record = parseText(await next(undefined, this.partitionFields))
    const field = String(this.partitionBy)
    return this.partition(fieldOf(record, field), `the field ${field}, which names the partition of a record,`)
  }

  /** A read by id does not meet the definition. A copy suffices, so that a token for one partition needs no other key. */
  override async verify(options: RequestOptions, copy?: Copy): Promise<void> {
    if (this.#isVerified) return
    const request = toRequest(options)
    for (const catalog of copy === undefined ? [this] : [copy, this]) {
      if ((await catalog.load(request)).revision === 0) continue
      this.#isVerified = true
      return
    }
    await this.rejectPlainRecords(request)
  }

  /** Yields the partitions that have any key, in key order. It skips over large ones, and reads many small ones at once. */
  async *list(read: (range: KeyRange) => Promise<Uint8Array[]>, keysMax: number, after?: string): AsyncIterable<Copy> {
    const { name, partitions: prefix } = this.layout
    let start: Bytes = after === undefined ? prefix : `${partitionPath(name, after)}0`
    for (let limit = Math.min(keysMax, LIST_KEYS_MIN); ;) {
      const keys = await read({ prefix, start, limit })
      const names = keys.map((key) => partitionOfKey(name, key))
      for (const each of new Set(names)) if (each !== undefined) yield this.#copyOf(each)
      const [last, lastName] = [keys[limit - 1], names[limit - 1]]
      if (last === undefined) return
      start = lastName === undefined ? Uint8Array.of(...last, 0) : `${partitionPath(name, lastName)}0`
      limit = Math.min(keysMax, lastName !== undefined && lastName === names[0] ? LIST_KEYS_MIN : 4 * limit)
    }
  }

  /** Transactions and snapshots cannot read keys without their values, so they read one key of each partition. */
  listIn(source: Source, after?: string): AsyncIterable<Copy> {
    const { options } = source
    if (options === undefined)
      return this.list((range) => Array.fromAsync(source.scan(range), ({ key }) => key), 1, after)
    return this.list(
      (range) => Array.fromAsync(this.client.keys({ ...options, ...range })),
      LIMITS.scanPageItemsMax,
      after,
    )
  }

  /** As `list`, but through short outages. */
  listPatiently(options: RequestOptions): AsyncIterable<Copy> {
    const read = (range: KeyRange): Promise<Uint8Array[]> =>
      retrying(this, options, (request) => Array.fromAsync(this.client.keys({ ...request(), ...range })))
    return this.list(read, LIMITS.scanPageItemsMax)
  }

  /** Runs a step of a maintenance operation in every partition. */
  async each({ onProgress, ...options }: MaintenanceOptions, work: (copy: Copy) => Promise<unknown>): Promise<void> {
    await retrying(this, options, (request) => this.verify(request()))
    let [done, total] = [0, 0]
    if (onProgress !== undefined) for await (const _ of this.listPatiently(options)) total++
    await inLanes(this.listPatiently(options), async (copy) => {
      await work(copy)
      onProgress?.({ phase: 'partitions', done: ++done, total: Math.max(total, done) })
    })
  }

  /** A pass must not displace the partitions that are in use. */
  #copyOf(name: string): Copy {
    return this.#cached.get(name) ?? new Copy(this, name)
  }
}

/** A write that needs no stored record. */
interface NewRecord {
  readonly next: (old: undefined, indexes: readonly Index[]) => Promise<string | undefined> | string | undefined
}

interface KeyRange {
  readonly prefix: string
  readonly start: Bytes
  readonly limit: number
}

/** Returns undefined unless the catalog is a partition. */
export function groupCommitOf(catalog: Catalog): GroupCommit | undefined {
  return catalog instanceof Copy ? catalog.master.groupCommit : undefined
}

/** One partition. */
export class Copy extends Catalog {
  readonly master: Master
  readonly name: string

  constructor(master: Master, name: string) {
    super(master.client, master.layout.name, master, name)
    this.master = master
    this.name = name
  }

  override verify(options: RequestOptions): Promise<void> {
    return this.master.verify(options, this)
  }

  override async inherited(name: string, options: RequestOptions): Promise<Declaration | undefined> {
    if (this.isStored) return undefined
    return (await this.master.load(options)).definition.indexes.find((each) => each.name === name)
  }

  override async establish(request: () => RequestOptions): Promise<Version> {
    for (;;) {
      const version = await this.load(request())
      if (this.isComplete(version.definition)) return version
      const master = await this.master.forWrites(request)
      if (!(await this.#copy(master, version, await this.#contents(request), request))) this.master.forget(master)
    }
  }

  /** Gives the copy the indexes of the master, and returns it. A partition that has no keys stays absent. */
  async synchronise(pass: Pass, request: () => RequestOptions): Promise<Version> {
    for (;;) {
      const version = await this.load(request())
      const { master } = pass
      this.requireClusterOf(master)
      if (master.revision === 0) return version
      const contents = version.revision === 0 ? await this.#contents(request) : undefined
      const isDone = contents
        ? 'holds' in contents
        : haveSameIndexes(version.definition.indexes, master.definition.indexes)
      if (isDone) return version
      if (await this.#copy(master, version, contents, request)) continue
      const current = await this.master.load(request())
      this.requireClusterOf(master)
      pass.master = current
    }
  }

  /** For a partition without a copy, the condition that it is still empty, or that it still is not. */
  async #contents(request: () => RequestOptions): Promise<TxnCondition> {
    const { prefix } = this.layout
    const [key] = await Array.fromAsync(this.client.keys({ ...request(), prefix, limit: 1 }))
    return key === undefined ? { prefix, holds: [] } : { key, exists: true }
  }

  #copy(
    master: Version,
    version: Version,
    contents: TxnCondition | undefined,
    request: () => RequestOptions,
  ): Promise<boolean> {
    const isEmpty = contents !== undefined && 'holds' in contents
    const { indexes } = version.definition
    const copyOf = (index: Index): Index =>
      indexes.find((own) => isCopyOf(own, index)) ?? { ...index, generation: this.randomName(), ready: isEmpty }
    const next: Definition = {
      partitionBy: String(this.partitionBy),
      indexes: master.definition.indexes.map(copyOf),
      dropped: [],
    }
    const conditions = [
      { key: this.master.layout.definition, revision: master.revision },
      ...(contents ? [contents] : []),
    ]
    const put = { op: 'put', key: this.layout.definition, value: definitionText(next) } as const
    return this.isInClusterOf(master) ? this.commit(version, conditions, [put], request()) : Promise.resolve(false)
  }
}

export function isCopyOf(own: Index, index: Index): boolean {
  return own.name === index.name && isSameIndex(own, index)
}

function haveSameIndexes(own: readonly Index[], master: readonly Index[]): boolean {
  return own.length === master.length && own.every((each) => master.some((index) => isCopyOf(each, index)))
}

/** The catalogs that hold the records of a query. Without any, one absent partition still validates the query. */
export async function* partsIn(catalog: Catalog, source: Source): AsyncIterable<Catalog> {
  let isEmpty = true
  if (catalog instanceof Master)
    for await (const copy of catalog.listIn(source)) {
      isEmpty = false
      yield copy
    }
  if (isEmpty) yield catalog instanceof Master ? catalog.partition(0) : catalog
}

/** Runs a maintenance operation on each catalog that holds records, and adds up its results. */
export async function sumOverParts(
  catalog: Catalog,
  options: MaintenanceOptions,
  work: (part: Catalog, options: MaintenanceOptions) => Promise<number>,
): Promise<number> {
  const { onProgress: _, ...request } = options
  if (!(catalog instanceof Master)) {
    if (catalog instanceof Copy) await retrying(catalog, request, (next) => catalog.verify(next()))
    return await work(catalog, options)
  }
  let sum = 0
  await catalog.each(options, async (copy) => {
    const result = await work(copy, request)
    sum += result
  })
  return sum
}

/** Starts the items in order, several at a time. Rejects with the first error, but only after all lanes have stopped. */
export async function inLanes<Item>(
  items: AsyncIterable<Item> | Iterable<Item>,
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const running = new Set<Promise<unknown>>()
  const errors: unknown[] = []
  let wake = (): void => {}
  try {
    for await (const item of items) {
      if (errors.length > 0) break
      const lane: Promise<unknown> = work(item)
        .catch((error: unknown) => errors.push(error))
        .then(() => {
          running.delete(lane)
          wake()
        })
      running.add(lane)
      if (running.size === LANES)
        await new Promise<void>((resolve) => {
          wake = resolve
        })
    }
  } finally {
    await Promise.all(running)
  }
  if (errors.length > 0) throw errors[0]
}
