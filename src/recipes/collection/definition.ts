/**
 * The stored definition of a collection, and a client's copy of it. Every write is conditional on the definition, so all
 * writers maintain the same indexes, whichever their own code declares.
 *
 * | Field of the JSON document | Meaning                                                                     |
 * |----------------------------|-----------------------------------------------------------------------------|
 * | `format`                   | 1                                                                           |
 * | `indexes`                  | `name`, `fields`, `unique`, `generation` and `ready` of each index          |
 * | `dropped`                  | Names of dropped indexes. A declaration adds these again only in `build`    |
 *
 * Within a generation, an index changes only from building to ready, and is then dropped for good.
 */
import { Cancellation, compareBytes, sleep } from '../../base/index.ts'
import {
  type Client,
  type ClientScope,
  invalid,
  invalidArgument,
  type RequestOptions,
  rejectUnknownFields,
  type TxnCondition,
  type TxnOptions,
  type TxnRequest,
  throwIfAborted,
} from '../../client/index.ts'
import { clusterReplaced, FlotillaError } from '../../protocol/error-api/index.ts'
import { type Index, Layout, parseRecord } from './layout.ts'

const FORMAT = 1
/** A write can touch two entries per index, and must fit in the 64 shards of a transaction. */
const INDEXES_MAX = 30
const FIELDS_MAX = 16
const DROPPED_MAX = 100
const INDEX_NAME = /^[\w.-]{1,64}$/

export interface Definition {
  readonly indexes: readonly Index[]
  readonly dropped: readonly string[]
}

export type Declaration = Pick<Index, 'name' | 'fields' | 'unique'>

/** A definition with the revision on which writes depend, which is 0 if none is stored. */
export interface Version {
  readonly definition: Definition
  readonly revision: number
  /** A revision has a meaning only in one cluster. This counts the clusters that the client had left. */
  readonly replacements: number
}

const UNDEFINED: Definition = { indexes: [], dropped: [] }

/** What the operations of one `Collection` share. */
export class Catalog {
  readonly client: Client
  readonly scope: ClientScope
  readonly layout: Layout
  readonly declared: readonly Declaration[]
  #bytes: Uint8Array | undefined
  #latest = UNDEFINED
  #forWrites: Version | undefined
  /** Aborts when the current call of `forWrites` has reloaded the definition, or has failed. */
  #reloaded: Cancellation | undefined

  constructor(client: Client, scope: ClientScope, name: string, indexes: object) {
    this.client = client
    this.scope = scope
    this.layout = new Layout(name, scope.namespace.length)
    this.declared = toDeclarations(indexes)
  }

  /** The definition that was read last. It only predicts the keys to read. */
  get latest(): Definition {
    return this.#latest
  }

  /** Decodes the value of the definition's key. Equal bytes yield the same object. */
  decode(bytes: Uint8Array | undefined): Definition {
    if (bytes === undefined ? this.#bytes === undefined : this.#bytes && compareBytes(bytes, this.#bytes) === 0)
      return this.#latest
    this.#latest = bytes === undefined ? UNDEFINED : parseDefinition(bytes, this.layout.name)
    this.#bytes = bytes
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

  /** Adds the declared indexes to the stored definition. They are ready at once only if there are no records. */
  async register(request: () => RequestOptions, addsDropped = false): Promise<Version> {
    const { client, layout } = this
    this.#forWrites = await this.#change(request, async (definition) => {
      const missing = this.#missing(definition, addsDropped)
      if (missing.length === 0 && definition !== UNDEFINED) return undefined
      if (definition.indexes.length + missing.length > INDEXES_MAX) throw tooManyIndexes()
      let ready = true
      for await (const _ of client.keys({ ...request(), ...layout.allRecords, limit: 1 })) ready = false
      const added = missing.map((declaration) => ({ ...declaration, generation: this.randomName(), ready }))
      const dropped = definition.dropped.filter((name) => !missing.some((each) => each.name === name))
      const next = { indexes: [...definition.indexes, ...added], dropped }
      return { next, if: ready ? [{ ...layout.allRecords, holds: [] }] : [] }
    })
    return this.#forWrites
  }

  /** Does nothing if the index is ready or has been dropped. */
  async markReady(index: Index, since: Version, request: () => RequestOptions): Promise<void> {
    await this.#change(request, (definition) => {
      this.requireClusterOf(since)
      if (currentOf(definition, index)?.ready !== false) return undefined
      const indexes = definition.indexes.map((each) => (each.name === index.name ? { ...each, ready: true } : each))
      return { next: { ...definition, indexes } }
    })
    await this.client.del(this.layout.progressOf(index), request())
  }

  /** Calls `onFound` if the index exists, before a write whose reply may be lost. */
  async drop(name: string, request: () => RequestOptions, onFound: () => void): Promise<void> {
    await this.#change(request, (definition) => {
      const index = definition.indexes.find((each) => each.name === name)
      if (index === undefined) return undefined
      onFound()
      const indexes = definition.indexes.filter((each) => each !== index)
      return { next: { indexes, dropped: [...definition.dropped, name].slice(-DROPPED_MAX) } }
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
      const value = JSON.stringify({ format: FORMAT, ...change.next })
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
      if (error.code === 'TRANSACTION_CONFLICT' || !this.isInClusterOf(version)) return false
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
      const message = `an operation on the collection ${this.layout.name} did not complete within ${timeout} ms`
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
      `the index ${stored.name} of the collection ${this.layout.name} is stored as ${describe(stored)}, but declared as ` +
        `${describe(declared)}; declare the new index under another name, call build(), and call ` +
        `dropIndex('${stored.name}') once no process uses the old one`,
    )
  }

  #missing({ indexes, dropped }: Definition, addsDropped: boolean): Declaration[] {
    for (const index of indexes) this.checkDeclaration(index)
    return this.declared.filter(
      ({ name }) => !indexes.some((each) => each.name === name) && (addsDropped || !dropped.includes(name)),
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

/** Throws INVALID_VALUE unless the bytes are a definition that this release can maintain. */
export function parseDefinition(bytes: Uint8Array, collection: string): Definition {
  const { format, indexes, dropped } = (parseRecord(bytes) ?? {}) as Record<string, unknown>
  if (format === FORMAT && Array.isArray(indexes) && indexes.every(isIndex) && isStrings(dropped))
    return { indexes, dropped }
  const subject = `the definition of the collection ${collection}`
  if (typeof format === 'number' && format > FORMAT)
    throw invalid('INVALID_VALUE', `${subject} has format ${format}, which requires a newer release of the client`)
  throw invalid('INVALID_VALUE', `${subject} is malformed`, 'delete its key, and call build() and rebuild()')
}

function isIndex(value: unknown): value is Index {
  const { name, fields, unique, generation, ready } = (value ?? {}) as Record<string, unknown>
  const isNamed = [name, generation].every((each) => typeof each === 'string' && INDEX_NAME.test(each))
  return isNamed && isStrings(fields) && fields.length > 0 && typeof unique === 'boolean' && typeof ready === 'boolean'
}

function isStrings(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((each) => typeof each === 'string')
}

function toDeclarations(indexes: object): Declaration[] {
  if (typeof indexes !== 'object' || indexes === null || Array.isArray(indexes))
    throw invalidArgument("indexes must be an object, such as { customer: { fields: ['customerId'] } }")
  const entries = Object.entries(indexes)
  if (entries.length > INDEXES_MAX) throw tooManyIndexes()
  return entries.map(([name, options]) => {
    checkIndexName(name)
    if (Array.isArray(options)) throw invalidArgument(`the index ${name} must be an object, such as { fields: [...] }`)
    rejectUnknownFields(options, `the index ${name}`, ['fields', 'unique'])
    const { fields, unique = false } = options as Record<string, unknown>
    if (typeof unique !== 'boolean') throw invalidArgument(`unique of the index ${name} must be true or false`)
    const isList = isStrings(fields) && fields.length > 0 && fields.length <= FIELDS_MAX
    if (isList && new Set(fields).size === fields.length && !fields.some((path) => path.split('.').includes('')))
      return { name, fields: [...fields], unique }
    throw invalidArgument(`fields of the index ${name} must be an array of 1 to ${FIELDS_MAX} distinct dotted paths`)
  })
}

export function checkIndexName(name: unknown): void {
  if (typeof name !== 'string' || !INDEX_NAME.test(name))
    throw invalidArgument('the name of an index must have 1 to 64 ASCII letters, digits, dots, hyphens or underscores')
}

function tooManyIndexes(): FlotillaError {
  return invalidArgument(`a collection must have at most ${INDEXES_MAX} indexes, including those of other processes`)
}

export function isSameIndex(a: Declaration, b: Declaration): boolean {
  return a.unique === b.unique && a.fields.length === b.fields.length && a.fields.every((it, i) => it === b.fields[i])
}

function describe({ fields, unique }: Declaration): string {
  return `${unique ? 'unique ' : ''}(${fields.join(', ')})`
}
