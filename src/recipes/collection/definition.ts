/**
 * The stored definition of a collection, and a client's copy of it. Every write is conditional on the definition, so all
 * writers maintain the same indexes, whichever their own code declares.
 *
 * | Field of the JSON document | Meaning                                                                     |
 * |----------------------------|-----------------------------------------------------------------------------|
 * | `format`                   | 3 with `types`, `total` or `partitionBy`, 2 with other options, or else 1   |
 * | `partitionBy`              | In a master and its copies, the field that names a record's partition       |
 * | `indexes`                  | Each index and total, with its options, `generation` and `ready`            |
 * | `dropped`                  | Names of dropped indexes. A declaration adds these again only in `build`    |
 * | `dropping`                 | In a master, the dropped indexes that some partitions may still have        |
 *
 * Within a generation, an index changes only from building to ready, and is then dropped for good.
 */
import { bytesToLatin1, Cancellation, compareBytes, latin1ToBytes, sleep } from '../../base/index.ts'
import {
  type Client,
  type ClientScope,
  clientScopeOf,
  type EntryOf,
  invalid,
  invalidArgument,
  type RequestOptions,
  type TxnCondition,
  type TxnOptions,
  type TxnRequest,
  throwIfAborted,
  toKey,
} from '../../client/index.ts'
import { clusterReplaced, FlotillaError } from '../../protocol/error-api/index.ts'
import {
  type Declaration,
  type Declared,
  describe,
  fieldIndexesOf,
  INDEXES_MAX,
  isIndex,
  isSameIndex,
  isStrings,
  tooManyIndexes,
} from './declarations.ts'
import { type Index, Layout, titleOf } from './layout.ts'
import { partitionOfKey } from './partition-names.ts'
import { own, parseRecord } from './record-json.ts'

const FORMAT_MAX = 3
const DROPPED_MAX = 100

export interface Definition {
  readonly partitionBy?: string
  /** Includes the totals. */
  readonly indexes: readonly Index[]
  readonly dropped: readonly string[]
  readonly dropping?: readonly Generation[]
}

type Generation = Pick<Index, 'name' | 'generation'>

/** A key that exists, with its revision and TTL. */
export type Stored = Omit<EntryOf, 'key'>

/** A definition with the revision on which writes depend, which is 0 if none is stored. */
export interface Version {
  readonly definition: Definition
  readonly revision: number
  /** A revision has a meaning only in one cluster. This counts the clusters that the client had left. */
  readonly replacements: number
}

const UNDEFINED: Definition = { indexes: [], dropped: [] }

/** What the operations of one collection or partition share. */
export class Catalog implements Declared {
  readonly client: Client
  readonly scope: ClientScope
  readonly layout: Layout
  readonly declared: readonly Declaration[]
  readonly partitionBy: string | undefined
  /** By index, the key of an entry that a probe has found; see `untyped-fields.ts`. */
  readonly witnesses = new Map<string, string>()
  #bytes: Uint8Array | undefined
  #latest = UNDEFINED
  #forWrites: Version | undefined
  #binding: { readonly definition: Definition; readonly indexes: readonly Index[] } | undefined
  /** Aborts when the current call of `forWrites` has reloaded the definition, or has failed. */
  #reloaded: Cancellation | undefined

  constructor(client: Client, name: string, { declared, partitionBy }: Declared, partition?: string) {
    const scope = typeof client?.txn === 'function' ? clientScopeOf(client) : undefined
    if (scope === undefined) throw invalidArgument('a collection must have a client or a namespace, not a view')
    if (typeof name !== 'string' || name === '' || name.includes('/'))
      throw invalidArgument('the name of a collection must be a string without a slash', 'use db.namespace(prefix)')
    this.client = client
    this.scope = scope
    this.layout = new Layout(name, scope.namespace.length, partition)
    this.declared = declared
    this.partitionBy = partitionBy
    toKey(this.layout.definition)
  }

  /** Reads up to 1,000 records with their revisions and TTLs, in one request. */
  async readRecords(ids: readonly string[], request: RequestOptions): Promise<(Stored | undefined)[]> {
    return ids.length === 0 ? [] : await this.scope.getEntries(this.absoluteKeys(ids), request)
  }

  /** The keys of records, with the namespace, and one character per byte. */
  absoluteKeys(ids: readonly string[]): string[] {
    const prefix = bytesToLatin1(this.scope.namespace)
    return ids.map((id) => prefix + toKey(this.layout.records + id))
  }

  /** Whether a write can start without reading or storing the definition. */
  get isRegistered(): boolean {
    return this.#forWrites !== undefined && this.isInClusterOf(this.#forWrites)
  }

  /** Whether the index can reject the writes of this process. One that was never ready and is not declared must not. */
  isBinding({ name, ready, wasReady }: Index): boolean {
    return ready || wasReady === true || this.declarationOf(name) !== undefined
  }

  /** The indexes whose fields a schema must store as it reads them. Equal definitions yield the same array. */
  bindingOf(definition: Definition): readonly Index[] {
    if (this.#binding?.definition !== definition) {
      const binding = definition.indexes.filter((index) => this.isBinding(index))
      this.#binding = { definition, indexes: [...binding.flatMap(fieldIndexesOf), ...this.partitionFields] }
    }
    return this.#binding.indexes
  }

  /** For a schema, the field that names the partition counts as indexed. */
  get partitionFields(): Index[] {
    const { partitionBy } = this
    if (partitionBy === undefined) return []
    return [{ name: 'partitionBy', fields: [partitionBy], unique: false, generation: '', ready: true }]
  }

  /** Whether a definition was stored at the last read. */
  get isStored(): boolean {
    return this.#latest !== UNDEFINED
  }

  /** Rejects if the stored collection is not partitioned as declared. */
  async verify(_options: RequestOptions): Promise<void> {}

  /** The index that an absent partition would receive. */
  async inherited(_name: string, _options: RequestOptions): Promise<Declaration | undefined> {
    return undefined
  }

  /** The definition that was read last. It only predicts the keys to read. */
  get latest(): Definition {
    return this.#latest
  }

  /** Decodes the value of the definition's key. Equal bytes yield the same object. */
  decode(bytes: Uint8Array | undefined): Definition {
    if (bytes === undefined ? this.#bytes === undefined : this.#bytes && compareBytes(bytes, this.#bytes) === 0)
      return this.#latest
    const definition = bytes === undefined ? UNDEFINED : parseDefinition(bytes, this.layout.path)
    if (bytes !== undefined && definition.partitionBy !== this.partitionBy) throw this.#otherPartitions(definition)
    this.#latest = definition
    // The bytes can be a part of a whole response.
    this.#bytes = bytes && new Uint8Array(bytes)
    this.#forWrites = undefined
    return this.#latest
  }

  async load(request: RequestOptions): Promise<Version> {
    const { replacements } = this.scope.locks
    const entry = await this.client.getEntry(this.layout.definition, request)
    return { definition: this.decode(entry?.value), revision: entry?.revision ?? 0, replacements }
  }

  /** Returns a version that includes the declared indexes, and is probably current. Concurrent calls share a request. */
  async forWrites(request: () => RequestOptions): Promise<Version> {
    for (;;) {
      if (this.#forWrites !== undefined && this.isInClusterOf(this.#forWrites)) return this.#forWrites
      if (this.#reloaded === undefined) break
      const { signal, timeout = 0 } = request()
      await sleep(this.scope.world.awaited, timeout, signal, this.#reloaded)
      throwIfAborted(signal)
    }
    const reloaded = new Cancellation()
    this.#reloaded = reloaded
    try {
      return await this.register(request)
    } finally {
      this.#reloaded = undefined
      reloaded.abort()
    }
  }

  /** Whether the client is still in the cluster from which it read this version. */
  isInClusterOf({ replacements }: Version): boolean {
    return replacements === this.scope.locks.replacements
  }

  /** Ends a long operation whose earlier steps ran in a cluster that has since been replaced. */
  requireClusterOf(since: Version): void {
    if (!this.isInClusterOf(since)) throw new FlotillaError(clusterReplaced())
  }

  /** Discards a version that may be outdated, unless another call has already replaced it. */
  forget(version: Version): void {
    if (this.#forWrites === version) this.#forWrites = undefined
  }

  /** Whether a writer may use this definition. Throws if it contradicts a declaration. */
  isComplete(definition: Definition): boolean {
    return definition !== UNDEFINED && this.#missing(definition, false).length === 0
  }

  /** Stores what a writer needs, and returns that version. */
  async register(request: () => RequestOptions, isExplicit = false): Promise<Version> {
    this.#forWrites = await this.establish(request, isExplicit)
    return this.#forWrites
  }

  /** For `register`. Adds the declared indexes to the stored definition. They are ready at once only if there are no records. */
  establish(request: () => RequestOptions, isExplicit: boolean): Promise<Version> {
    const { layout, partitionBy } = this
    return this.#change(request, async (definition) => {
      const missing = this.#missing(definition, isExplicit)
      if (missing.length === 0 && definition !== UNDEFINED) return undefined
      if (definition.indexes.length + missing.length > INDEXES_MAX) throw tooManyIndexes()
      const isNewMaster = partitionBy !== undefined && definition === UNDEFINED
      if (isNewMaster) await this.rejectPlainRecords(request())
      const records = partitionBy === undefined ? layout.allRecords : { prefix: layout.partitions }
      const ready = await this.isEmpty(records, request())
      const added = missing.map((declaration) => ({ ...declaration, generation: this.randomName(), ready }))
      const dropped = definition.dropped.filter((name) => !missing.some((each) => each.name === name))
      const next = {
        ...(isNewMaster && { partitionBy }),
        ...definition,
        indexes: [...definition.indexes, ...added],
        dropped,
      }
      const empty = [...(ready ? [records] : []), ...(isNewMaster ? [layout.allRecords] : [])]
      return { next, if: empty.map((range) => ({ ...range, holds: [] })) }
    })
  }

  async isEmpty(range: { readonly prefix: string }, request: RequestOptions): Promise<boolean> {
    for await (const _ of this.client.keys({ ...request, ...range, limit: 1 })) return false
    return true
  }

  async rejectPlainRecords(request: RequestOptions): Promise<void> {
    if (!(await this.isEmpty(this.layout.allRecords, request))) throw this.#otherPartitions(UNDEFINED)
  }

  #otherPartitions({ partitionBy: stored }: Definition): FlotillaError {
    const shown = (field: string | undefined): string =>
      field === undefined ? 'no partitions' : `partitionBy ${field}`
    return invalidArgument(
      `the collection ${this.layout.name} is stored with ${shown(stored)}, but declared with ${shown(this.partitionBy)}`,
      'declare it as it is stored; to partition records differently, copy them to a collection with another name',
    )
  }

  /** Does nothing if the index is ready or has been dropped. */
  async markReady(index: Index, since: Version, request: () => RequestOptions): Promise<void> {
    await this.#change(request, (definition) => {
      this.requireClusterOf(since)
      if (currentOf(definition, index)?.ready !== false) return undefined
      return { next: withIndex(definition, { ...index, ready: true }) }
    })
    await this.client.del(this.layout.progressOf(index), request())
  }

  /** Replaces the generation of a total with one that is not ready. Does nothing if that has already happened. */
  async renew(total: Index, since: Version, request: () => RequestOptions): Promise<void> {
    await this.#change(request, (definition) => {
      this.requireClusterOf(since)
      if (currentOf(definition, total) === undefined) return undefined
      return { next: withIndex(definition, withGeneration(total, this.randomName())) }
    })
  }

  /** Calls `onFound` if the index exists, before a write whose reply may be lost. */
  drop(name: string, request: () => RequestOptions, onFound: () => void): Promise<Version> {
    return this.#change(request, (definition) => {
      const index = definition.indexes.find((each) => each.name === name)
      if (index === undefined) return undefined
      onFound()
      const dropping = [...(definition.dropping ?? []), { name, generation: index.generation }]
      return { next: { ...withoutIndexes(definition, [name]), ...(this.partitionBy !== undefined && { dropping }) } }
    })
  }

  /** Records that no partition has the indexes that were being dropped at this version. */
  async markDropped(since: Version, request: () => RequestOptions): Promise<void> {
    const done = new Set(since.definition.dropping?.map(({ generation }) => generation))
    await this.#change(request, ({ dropping = [], ...definition }) => {
      this.requireClusterOf(since)
      const left = dropping.filter(({ generation }) => !done.has(generation))
      if (left.length === dropping.length) return undefined
      return { next: { ...definition, ...(left.length > 0 && { dropping: left }) } }
    })
  }

  /** Applies `edit` by compare-and-set until it has nothing left to change, and returns that version. */
  async #change(
    request: () => RequestOptions,
    edit: (definition: Definition) => Edit | undefined | Promise<Edit | undefined>,
  ): Promise<Version> {
    for (;;) {
      const version = await this.load(request())
      const change = await edit(version.definition)
      if (change === undefined) return version
      const value = definitionText(change.next)
      await this.commit(version, change.if ?? [], [{ op: 'put', key: this.layout.definition, value }], request())
    }
  }

  /** Applies the writes if the definition still has this version and the conditions hold. Returns false on a conflict. */
  async commit(
    version: Version,
    conditions: readonly TxnCondition[],
    writes: TxnRequest['then'],
    request: Omit<TxnOptions, 'revisions'>,
  ): Promise<boolean> {
    if (!this.isInClusterOf(version)) return false
    const txn = { if: [...conditions, { key: this.layout.definition, revision: version.revision }], then: writes }
    try {
      return (await this.client.txn(txn, { ...request, revisions: false })).succeeded
    } catch (error) {
      if (!(error instanceof FlotillaError) || error.outcome !== 'none') throw error
      const isConflict = error.code === 'TRANSACTION_CONFLICT' || error.code === 'PRECONDITION_FAILED'
      if (isConflict || !this.isInClusterOf(version)) return false
      throw error
    }
  }

  /** Returns a function that gives the options with the remaining time, and throws TIMEOUT once there is none. */
  deadline(options: RequestOptions, defaultMs: number): () => RequestOptions {
    const { clock } = this.scope.world
    const { signal, traceparent, timeout = defaultMs } = options
    const deadlineMs = clock.nowMs() + timeout
    return () => {
      const leftMs = deadlineMs - clock.nowMs()
      if (leftMs > 0) return { signal, traceparent, timeout: Math.max(1, Math.min(timeout, leftMs)) } as RequestOptions
      const message = `an operation on ${this.layout.title} did not complete within ${timeout} ms`
      throw new FlotillaError({ code: 'TIMEOUT', message, outcome: 'none', retryable: true })
    }
  }

  pause(delayMs: number, { signal }: RequestOptions): Promise<void> {
    return sleep(this.scope.world.awaited, delayMs, signal)
  }

  declarationOf(name: string): Declaration | undefined {
    return this.declared.find((each) => each.name === name)
  }

  /** Throws if the stored index differs from the declaration of the same name. */
  checkDeclaration(stored: Index): void {
    const declared = this.declarationOf(stored.name)
    if (declared === undefined || isSameIndex(declared, stored)) return
    throw invalidArgument(
      `${titleOf(stored)} of ${this.layout.title} is stored as ${describe(stored)}, but declared as ` +
        `${describe(declared)}; declare the new index under another name, call build(), and call ` +
        `dropIndex('${stored.name}') once no process uses the old one`,
    )
  }

  /** A write neither revives a dropped index, nor raises the format of a stored definition, nor changes a master. */
  #missing(definition: Definition, isExplicit: boolean): Declaration[] {
    const { indexes, dropped } = definition
    for (const index of indexes) this.checkDeclaration(index)
    if (definition.partitionBy !== undefined && !isExplicit) return []
    const formatMax = definition === UNDEFINED ? FORMAT_MAX : formatOf(indexes)
    return this.declared.filter(
      (declared) =>
        !indexes.some(({ name }) => name === declared.name) &&
        (isExplicit || (!dropped.includes(declared.name) && formatOf([declared]) <= formatMax)),
    )
  }

  /** Unlike a counter, a random generation does not recur after the definition was deleted or restored. */
  randomName(): string {
    const half = (): string =>
      this.scope.world.random
        .below(36 ** 4)
        .toString(36)
        .padStart(4, '0')
    return half() + half()
  }
}

interface Edit {
  readonly next: Definition
  readonly if?: readonly TxnCondition[]
}

/** Returns the index as this definition has it, unless it has been dropped. */
export function currentOf({ indexes }: Definition, { name, generation }: Index): Index | undefined {
  return indexes.find((each) => each.name === name && each.generation === generation)
}

/** The total with a new generation that is not ready. */
export function withGeneration<Total extends { readonly ready?: unknown }>(total: Total, generation: string): Total {
  return { ...total, ...(total.ready === true && { wasReady: true }), generation, ready: false }
}

/** Replaces the index with the same name. */
export function withIndex(definition: Definition, index: Index): Definition {
  return { ...definition, indexes: definition.indexes.map((each) => (each.name === index.name ? index : each)) }
}

export function withoutIndexes(definition: Definition, names: readonly string[]): Definition {
  return {
    ...definition,
    indexes: definition.indexes.filter(({ name }) => !names.includes(name)),
    dropped: [...definition.dropped, ...names].slice(-DROPPED_MAX),
  }
}

export function definitionText(definition: Definition): string {
  const format = definition.partitionBy === undefined ? formatOf(definition.indexes) : 3
  return JSON.stringify({ format, ...definition })
}

function formatOf(indexes: readonly Declaration[]): number {
  if (indexes.some(({ types, total }) => types || total)) return 3
  return indexes.some(({ multiEntry, ignoreCase, defaults }) => multiEntry || ignoreCase || defaults) ? 2 : 1
}

/** Returns undefined unless a full name, with one character per byte, has the form and the hash of a partition's. */
export function splitPartitionName(fullName: string): { collection: string; partition: string } | undefined {
  const path = /\/p\/[\da-f]{4}\/[^/]+$/.exec(fullName)
  const partition = path?.index ? partitionOfKey('', latin1ToBytes(`${path[0]}/`)) : undefined
  return partition === undefined ? undefined : { collection: fullName.slice(0, path?.index), partition }
}

/** Throws INVALID_VALUE unless the bytes are a definition that this release can maintain. */
export function parseDefinition(bytes: Uint8Array, collection: string): Definition {
  const { format, partitionBy, indexes, dropped, dropping } = (parseRecord(bytes) ?? {}) as Record<string, unknown>
  const isKnown = format === 1 || format === 2 || format === FORMAT_MAX
  const isGeneration = (each: unknown): boolean => isStrings([own(each, 'name'), own(each, 'generation')])
  if (isKnown && Array.isArray(indexes) && indexes.every(isIndex) && isStrings(dropped)) {
    if (partitionBy === undefined) return { indexes, dropped }
    if (typeof partitionBy === 'string' && dropping === undefined) return { partitionBy, indexes, dropped }
    if (typeof partitionBy === 'string' && Array.isArray(dropping) && dropping.every(isGeneration))
      return { partitionBy, indexes, dropped, dropping }
  }
  const subject = `the definition of the collection ${collection}`
  if (typeof format === 'number' && format > FORMAT_MAX)
    throw invalid('INVALID_VALUE', `${subject} has format ${format}, which requires a newer release of the client`)
  throw invalid('INVALID_VALUE', `${subject} is malformed`, 'delete its key, and call build() and rebuild()')
}
