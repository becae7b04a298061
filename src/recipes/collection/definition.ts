/**
 * The stored definition of a collection, and a client's copy of it. Every write is conditional on the definition, so all
 * writers maintain the same indexes, whichever their own code declares.
 *
 * | Field of the JSON document | Meaning                                                                     |
 * |----------------------------|-----------------------------------------------------------------------------|
 * | `format`                   | 3 with `types`, 2 with `multiEntry`, `ignoreCase` or `defaults`, or else 1  |
 * | `indexes`                  | `name`, `fields`, `unique`, those options, `generation` and `ready` of each |
 * | `dropped`                  | Names of dropped indexes. A declaration adds these again only in `build`    |
 *
 * Within a generation, an index changes only from building to ready, and is then dropped for good.
 */
import { bytesToLatin1, Cancellation, compareBytes, sleep } from '../../base/index.ts'
import {
  type Client,
  type ClientScope,
  clientScopeOf,
  type EntryOf,
  invalid,
  invalidArgument,
  type RequestOptions,
  rejectUnknownFields,
  type TxnCondition,
  type TxnOptions,
  type TxnRequest,
  throwIfAborted,
  toKey,
} from '../../client/index.ts'
import { clusterReplaced, FlotillaError } from '../../protocol/error-api/index.ts'
import { FIELD_TYPES } from './field-types.ts'
import { encodeTyped, type Index, Layout, type Scalar } from './layout.ts'
import { isJsonObject, mapFields, own, parseRecord } from './record-json.ts'
import type { FieldType } from './types.ts'

const FORMAT_MAX = 3
/** A write can touch two entries per index, and must fit in the 64 shards of a transaction. */
const INDEXES_MAX = 30
const FIELDS_MAX = 16
const DROPPED_MAX = 100
const INDEX_NAME = /^[\w.-]{1,64}$/

export interface Definition {
  readonly indexes: readonly Index[]
  readonly dropped: readonly string[]
}

export type Declaration = Omit<Index, 'generation' | 'ready'>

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

/** What the operations of one `Collection` share. */
export class Catalog {
  readonly client: Client
  readonly scope: ClientScope
  readonly layout: Layout
  readonly declared: readonly Declaration[]
  #bytes: Uint8Array | undefined
  #latest = UNDEFINED
  #forWrites: Version | undefined
  #binding: { readonly definition: Definition; readonly indexes: readonly Index[] } | undefined
  /** Aborts when the current call of `forWrites` has reloaded the definition, or has failed. */
  #reloaded: Cancellation | undefined

  constructor(client: Client, name: string, indexes: object) {
    const scope = typeof client?.txn === 'function' ? clientScopeOf(client) : undefined
    if (scope === undefined) throw invalidArgument('a collection must have a client or a namespace, not a view')
    if (typeof name !== 'string' || name === '' || name.includes('/'))
      throw invalidArgument('the name of a collection must be a string without a slash', 'use db.namespace(prefix)')
    this.client = client
    this.scope = scope
    this.layout = new Layout(name, scope.namespace.length)
    this.declared = toDeclarations(indexes)
    toKey(this.layout.definition)
  }

  /** Reads up to 1,000 records with their revisions and TTLs, in one request. */
  async readRecords(ids: readonly string[], request: RequestOptions): Promise<(Stored | undefined)[]> {
    const prefix = bytesToLatin1(this.scope.namespace)
    const keys = ids.map((id) => prefix + toKey(this.layout.records + id))
    return keys.length === 0 ? [] : await this.scope.getEntries(keys, request)
  }

  /** Whether a write can start without reading or storing the definition. */
  get isRegistered(): boolean {
    return this.#forWrites !== undefined && this.isInClusterOf(this.#forWrites)
  }

  /** Whether the index can reject the writes of this process. One that is neither ready nor declared must not. */
  isBinding({ name, ready }: Index): boolean {
    return ready || this.declarationOf(name) !== undefined
  }

  /** Equal definitions yield the same array. */
  bindingOf(definition: Definition): readonly Index[] {
    if (this.#binding?.definition !== definition)
      this.#binding = { definition, indexes: definition.indexes.filter((index) => this.isBinding(index)) }
    return this.#binding.indexes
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

  /** Adds the declared indexes to the stored definition. They are ready at once only if there are no records. */
  async register(request: () => RequestOptions, isExplicit = false): Promise<Version> {
    const { client, layout } = this
    this.#forWrites = await this.#change(request, async (definition) => {
      const missing = this.#missing(definition, isExplicit)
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
      if (!definition.indexes.some((each) => each.name === name)) return undefined
      onFound()
      return { next: withoutIndexes(definition, [name]) }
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

  /** A write neither revives a dropped index, nor raises the format of a stored definition. */
  #missing(definition: Definition, isExplicit: boolean): Declaration[] {
    const { indexes, dropped } = definition
    for (const index of indexes) this.checkDeclaration(index)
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

export function withoutIndexes({ indexes, dropped }: Definition, names: readonly string[]): Definition {
  return {
    indexes: indexes.filter(({ name }) => !names.includes(name)),
    dropped: [...dropped, ...names].slice(-DROPPED_MAX),
  }
}

export function definitionText(definition: Definition): string {
  return JSON.stringify({ format: formatOf(definition.indexes), ...definition })
}

function formatOf(indexes: readonly Declaration[]): number {
  if (indexes.some(({ types }) => types)) return 3
  return indexes.some(({ multiEntry, ignoreCase, defaults }) => multiEntry || ignoreCase || defaults) ? 2 : 1
}

/** Throws INVALID_VALUE unless the bytes are a definition that this release can maintain. */
export function parseDefinition(bytes: Uint8Array, collection: string): Definition {
  const { format, indexes, dropped } = (parseRecord(bytes) ?? {}) as Record<string, unknown>
  const isKnown = format === 1 || format === 2 || format === FORMAT_MAX
  if (isKnown && Array.isArray(indexes) && indexes.every(isIndex) && isStrings(dropped)) return { indexes, dropped }
  const subject = `the definition of the collection ${collection}`
  if (typeof format === 'number' && format > FORMAT_MAX)
    throw invalid('INVALID_VALUE', `${subject} has format ${format}, which requires a newer release of the client`)
  throw invalid('INVALID_VALUE', `${subject} is malformed`, 'delete its key, and call build() and rebuild()')
}

function isIndex(value: unknown): value is Index {
  const {
    name,
    fields,
    unique,
    multiEntry = true,
    ignoreCase = true,
    defaults = {},
    types = {},
    generation,
    ready,
  } = (value ?? {}) as Record<string, unknown>
  if (multiEntry !== true || ignoreCase !== true || !isDefaults(defaults) || !isTypes(types)) return false
  const isNamed = [name, generation].every((each) => typeof each === 'string' && INDEX_NAME.test(each))
  return isNamed && isStrings(fields) && fields.length > 0 && typeof unique === 'boolean' && typeof ready === 'boolean'
}

function isDefaults(value: unknown): value is Record<string, Scalar> {
  const isScalar = (each: unknown): boolean =>
    typeof each === 'string' || typeof each === 'boolean' || Number.isFinite(each)
  return isJsonObject(value) && Object.values(value).every(isScalar)
}

function isTypes(value: unknown): value is Record<string, FieldType> {
  const isType = (each: unknown): boolean => typeof each === 'string' && Object.hasOwn(FIELD_TYPES, each)
  return isJsonObject(value) && Object.values(value).every(isType)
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
    rejectUnknownFields(options, `the index ${name}`, [
      'fields',
      'unique',
      'multiEntry',
      'ignoreCase',
      'defaults',
      'types',
    ])
    const {
      fields,
      unique = false,
      multiEntry = false,
      ignoreCase = false,
      defaults = {},
      types = {},
    } = options as Record<string, unknown>
    for (const [flag, value] of Object.entries({ unique, multiEntry, ignoreCase }))
      if (typeof value !== 'boolean') throw invalidArgument(`${flag} of the index ${name} must be true or false`)
    const isList = isStrings(fields) && fields.length > 0 && fields.length <= FIELDS_MAX
    if (!isList || new Set(fields).size < fields.length || fields.some((path) => path.split('.').includes('')))
      throw invalidArgument(`fields of the index ${name} must be an array of 1 to ${FIELDS_MAX} distinct dotted paths`)
    if (!isDefaults(defaults) || Object.keys(defaults).some((field) => !fields.includes(field)))
      throw invalidArgument(
        `defaults of the index ${name} must give some of its fields a string, a number or a boolean`,
      )
    if (!isTypes(types) || Object.keys(types).some((field) => !fields.includes(field)))
      throw invalidArgument(
        `types of the index ${name} must give some of its fields the type time, number, string or boolean`,
      )
    for (const [field, type] of Object.entries(types))
      if (Object.hasOwn(defaults, field) && encodeTyped(defaults[field], type, {}) === undefined)
        throw invalidArgument(`the default of the field ${field} of the index ${name} must be ${FIELD_TYPES[type]}`)
    const defaulted = fields.filter((field) => Object.hasOwn(defaults, field))
    const typed = fields.filter((field) => Object.hasOwn(types, field))
    return {
      name,
      fields: [...fields],
      unique: unique === true,
      ...(multiEntry === true && { multiEntry }),
      ...(ignoreCase === true && { ignoreCase }),
      ...(defaulted.length > 0 && { defaults: mapFields(defaulted, (field) => defaults[field]) as typeof defaults }),
      ...(typed.length > 0 && { types: mapFields(typed, (field) => types[field]) as typeof types }),
    }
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
  if (a.unique !== b.unique || a.multiEntry !== b.multiEntry || a.ignoreCase !== b.ignoreCase) return false
  const isSameField = (field: string, i: number): boolean =>
    field === b.fields[i] &&
    own(a.defaults, field) === own(b.defaults, field) &&
    own(a.types, field) === own(b.types, field)
  return a.fields.length === b.fields.length && a.fields.every(isSameField)
}

function describe({ fields, unique, multiEntry, ignoreCase, defaults, types }: Declaration): string {
  const flags = Object.entries({ unique, multiEntry, ignoreCase }).map(([flag, isSet]) => (isSet ? `${flag} ` : ''))
  const maps = Object.entries({ defaults, types }).map(([name, map]) =>
    map ? ` with the ${name} ${JSON.stringify(map)}` : '',
  )
  return `${flags.join('')}(${fields.join(', ')})${maps.join('')}`
}
