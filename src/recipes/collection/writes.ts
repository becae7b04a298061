/**
 * Writes a record together with its entries, and adds its difference to the totals (`totals.ts`).
 *
 * A write on its own first predicts that the definition is unchanged and that its new unique values are free, and makes
 * those predictions the conditions of one `txn`. If any is wrong, it runs again as an interactive transaction, which
 * reads whatever it needs, explains a violation, and takes its turn on a contended record. The predicted transactions of
 * creates and bulk writes in partitions can share a commit (`group-commit.ts`).
 *
 * An unchanged entry of a ready index is left alone unless the record has a TTL before or after the write, so its shard takes
 * no part in the commit. Only `rebuild` restores such an entry if it is missing.
 *
 * An index that is not ready rejects only the writes of code that declares it. Any other write that it cannot take drops
 * it in the same transaction, so only a new build, which then meets that record, can make it ready.
 */
import { bytesToLatin1, isPromise, LIMITS, present } from '../../base/index.ts'
import {
  type BatchOperation,
  type Client,
  type CommitHooks,
  invalidArgument,
  type RequestOptions,
  type TransactOptions,
  type Tx,
  toKey,
  toValue,
  txScopeOf,
} from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { isTooLarge } from './batches.ts'
import { type Catalog, definitionText, type Stored, type Version, withoutIndexes } from './definition.ts'
import { type Create, commitAlone, type GroupCommit, type RevisionCondition } from './group-commit.ts'
import { type Amount, amountsOf, hasPassed, hasTtl, Increments, sumsOf } from './groups.ts'
import { type Entries, entryTtl, type Index, type Layout } from './layout.ts'
import { toPartitionName } from './partition-names.ts'
import { groupCommitOf } from './partitions.ts'
import { fieldOf, isJsonObject, parseRecord, parseText, recordText, roundedIntegers } from './record-json.ts'

export interface Write {
  readonly id: string
  /** `create` requires the record to be absent. `update`, `migrate` and `del` do nothing if it is. */
  readonly kind: 'create' | 'put' | 'update' | 'migrate' | 'del'
  /** Returns the new JSON text, or undefined for `del` and for a `migrate` without a change. It can be called repeatedly. */
  readonly next: (
    old: Uint8Array | undefined,
    indexes: readonly Index[],
  ) => Promise<string | undefined> | string | undefined
  readonly ttl: number | undefined
  readonly keepsTtl: boolean
  readonly ifRevision?: number | undefined
  /** Whether to do nothing, given that the record exists with this value. */
  readonly skips?: (old: Uint8Array) => boolean
  /** Leaves the entries that the record no longer has, as extra ones. */
  readonly leavesEntries?: boolean
}

export interface Written {
  readonly existed: boolean
  readonly text: string | undefined
  readonly isApplied: boolean
}

/** A value of a unique index that the record has after the write. */
interface Claim {
  readonly index: Index
  readonly key: string
  readonly isUnchanged: boolean
}

/** The changes to a record's entries. Those of unique indexes depend on the id that each entry names. */
export interface EntryChanges {
  readonly puts: string[]
  readonly deletes: string[]
  readonly claims: Claim[]
  readonly releases: string[]
  /** For each total, the negated amounts of the old record, and those of the new one. */
  readonly differences: (readonly [total: Index, amounts: Amount[]])[]
  /** The indexes that cannot take the record, and must not reject it. */
  readonly abandoned: Index[]
}

/** The state of one attempt of a transaction, which all collections share. */
export interface TxState {
  /** Settles when the latest call has. */
  turn: Promise<unknown>
  /** The TTLs that the transaction has written or read ahead, by absolute key. */
  readonly ttls: Map<string, number | undefined>
  /** The writes that wait for their turn, and whose keys have not been read ahead. */
  readonly queued: Map<Catalog, Write[]>
  /** Whether a `create` has met a record. */
  hasCollided: boolean
}

/** A transaction, in the namespace of the collection's client. */
export interface TxSource {
  readonly tx: Tx
  readonly hooks: CommitHooks
  readonly state: TxState
}

const txStates = new WeakMap<CommitHooks, TxState>()
const NOTHING: Written = { existed: false, text: undefined, isApplied: false }
const UNCHANGED: Written = { existed: true, text: undefined, isApplied: false }

export function toTxSource({ scope: { namespace } }: Catalog, hooks: CommitHooks): TxSource {
  const state = txStates.get(hooks) ?? {
    turn: Promise.resolve(),
    ttls: new Map(),
    queued: new Map(),
    hasCollided: false,
  }
  txStates.set(hooks, state)
  return { tx: namespace.length === 0 ? hooks : hooks.namespace(namespace), hooks, state }
}

export async function writeAlone(catalog: Catalog, write: Write, options: TransactOptions): Promise<Written> {
  const request = catalog.deadline(options, LIMITS.requestTimeoutMsDefault)
  // Other writes can contend for their records, and would fail the rest of their group.
  const create = write.kind === 'create' ? groupCommitOf(catalog)?.beginCreate(catalog, options) : undefined
  try {
    return await writeOnce(catalog, write, request, options, create)
  } catch (error) {
    if (!isTooLarge(error) || !catalog.latest.indexes.some(({ multiEntry }) => multiEntry)) throw error
    // The old and the new entries lie in too many shards, but the new ones alone cannot.
    return await writeOnce(catalog, { ...write, leavesEntries: true }, request, options, create)
  } finally {
    create?.end()
  }
}

async function writeOnce(
  catalog: Catalog,
  write: Write,
  request: () => RequestOptions,
  { ifHolding }: TransactOptions,
  create: Create | undefined,
): Promise<Written> {
  const groups = create?.groups
  if (ifHolding === undefined) {
    const read = (): Promise<Stored | undefined> => catalog.client.getEntry(catalog.layout.record(write.id), request())
    // A call that changes nothing must not store the definition.
    const isReadFirst = needsRecord(write) || write.ifRevision !== undefined
    let old = isReadFirst ? await read() : undefined
    checkRevision(catalog.layout, write, old)
    if (old === undefined && needsRecord(write)) return await nothingIn(catalog, request)
    const version = await catalog.forWrites(request)
    if (!isReadFirst && write.kind === 'put' && !isBlind(write, version)) old = await read()
    const isCreate = write.kind === 'create'
    if (!isReadFirst && create?.readsFirst()) [old] = await create.groups.read(catalog, [write.id], request)
    const isTaken = isCreate && old !== undefined
    const results = isTaken ? undefined : await tryPredicted(catalog, version, [write], [old], request, { groups })
    // A repeated create is the most common conflict, and one read explains it.
    if (isCreate && !isReadFirst && !isTaken && results === undefined) old = await read()
    groups?.observe(old !== undefined)
    groups?.measure(old)
    if (isCreate && old !== undefined) {
      if (write.skips?.(old.value)) return UNCHANGED
      throw recordExists(catalog.layout, write.id)
    }
    if (results?.[0] !== undefined) return results[0]
    // The definition may have a new revision, even if its content is the same.
    catalog.forget(version)
  }
  return await catalog.client.transact(
    (tx) => writeIn(catalog, toTxSource(catalog, present(txScopeOf(tx)?.hooks, 'the transaction')), write),
    { ...request(), ...(ifHolding && { ifHolding }) },
  )
}

/** Code that omits `partitionBy` finds no record. It reads the definition once, so that it does not report one as absent. */
async function nothingIn(catalog: Catalog, request: () => RequestOptions): Promise<Written> {
  if (catalog.partitionBy === undefined && !catalog.isStored) await catalog.load(request())
  return NOTHING
}

function needsRecord({ kind }: Write): boolean {
  return kind !== 'create' && kind !== 'put'
}

/** Whether the write does not depend on the stored record. */
export function isBlind({ kind, ifRevision }: Write, { definition }: Version): boolean {
  return kind === 'put' && ifRevision === undefined && definition.indexes.length === 0
}

/** The part of a predicted transaction that belongs to one write. */
interface Prediction {
  readonly write: Write
  readonly written: Written
  readonly conditions: RevisionCondition[]
  readonly operations: BatchOperation[]
  readonly differences: EntryChanges['differences']
  /** The unique entries that should name the record, and must be read first. */
  readonly unread: readonly string[]
  /** Those of them that need no write if they exist. */
  readonly kept: readonly string[]
  /** The record and its unique entries, which no other write of the transaction may touch. */
  readonly keys: readonly string[]
  readonly bytes: number
}

/**
 * Commits as many of the first writes as one transaction can predict, which may be none. `olds` are their records. Returns
 * undefined, without any effect, if a prediction was wrong.
 */
export async function tryPredicted(
  catalog: Catalog,
  version: Version,
  writes: readonly Write[],
  olds: readonly (Stored | undefined)[],
  request: () => RequestOptions,
  { groups, idempotencyKey }: { readonly groups?: GroupCommit | undefined; readonly idempotencyKey?: string },
): Promise<Written[] | undefined> {
  const building = version.definition.indexes.filter(({ total, ready }) => total && !ready)
  const positions = building.map((total) => catalog.layout.progressOf(total))
  const counters = new Set<string>()
  const predictions: Prediction[] = []
  const touched = new Set<string>()
  const total = { conditions: 1 + positions.length, operations: 0, bytes: 0 }
  for (const [i, write] of writes.entries()) {
    let prediction: Prediction | undefined
    try {
      const old = olds[i]
      const isRepeat =
        write.kind === 'create' && write.skips !== undefined && touched.has(catalog.layout.record(write.id))
      const isIdle = isRepeat || (old === undefined ? needsRecord(write) : write.skips?.(old.value))
      const next = isIdle ? undefined : write.next(old?.value, catalog.bindingOf(version.definition))
      prediction = isIdle
        ? idle(write, old)
        : predict(catalog, version, write, old, isPromise(next) ? await next : next)
    } catch (error) {
      if (writes.length === 1) throw error
    }
    if (prediction === undefined || prediction.keys.some((key) => touched.has(key))) break
    total.conditions += prediction.conditions.length + prediction.unread.length
    total.operations += prediction.operations.length
    total.bytes += prediction.bytes
    for (const [, amounts] of prediction.differences)
      for (const [key] of amounts) {
        if (!counters.has(key)) total.bytes += 3 * key.length + catalog.scope.namespace.length
        counters.add(key)
      }
    if (
      i > 0 &&
      (Math.max(total.conditions, total.operations + counters.size) > LIMITS.batchOpsMax ||
        total.bytes > LIMITS.batchBytesMax)
    )
      break
    for (const key of prediction.keys) touched.add(key)
    predictions.push(prediction)
  }
  const entries = await readKeys(
    catalog.client,
    [...positions, ...predictions.flatMap(({ unread }) => unread)],
    request,
  )
  const conditions: RevisionCondition[] = positions.map((key) => ({ key, revision: entries.get(key)?.revision ?? 0 }))
  const increments = new Increments()
  const operations: BatchOperation[] = []
  const results: Written[] = []
  for (const prediction of predictions) {
    const reads = prediction.unread.map((key) => ({ key, ...present(entries.get(key), 'an entry') }))
    if (reads.some(({ value }) => value !== undefined && catalog.layout.idIn(value) !== prediction.write.id)) break
    conditions.push(...prediction.conditions, ...reads.map(({ key, revision }) => ({ key, revision })))
    const existing = prediction.kept.filter((key) => entries.get(key)?.value !== undefined)
    for (const operation of prediction.operations)
      if (!existing.includes(operation.key as string)) operations.push(operation)
    addDifferences(
      catalog.layout,
      increments,
      prediction.write.id,
      prediction.differences,
      (key) => entries.get(key)?.value,
    )
    results.push(prediction.written)
  }
  if (operations.length === 0) return results
  const commit = {
    catalog,
    version,
    conditions,
    increments: increments.list(),
    operations,
    bytes: total.bytes,
    request: idempotencyKey === undefined ? request : () => ({ ...request(), idempotencyKey }),
  }
  return (await (groups === undefined ? commitAlone(commit) : groups.commit(commit))) ? results : undefined
}

/** A total that is being built counts only the ids that its build has passed. `read` must be validated at the commit. */
function addDifferences(
  layout: Layout,
  increments: Increments,
  id: string,
  differences: EntryChanges['differences'],
  read: (position: string) => Uint8Array | undefined,
): void {
  for (const [total, amounts] of differences)
    if (total.ready || hasPassed(read(layout.progressOf(total)), id))
      for (const amount of amounts) increments.add(amount)
}

function idle(write: Write, old: Stored | undefined): Prediction {
  const written = old === undefined ? NOTHING : UNCHANGED
  return { write, written, conditions: [], operations: [], differences: [], unread: [], keys: [], kept: [], bytes: 0 }
}

/** Returns undefined if the write needs an interactive transaction. */
function predict(
  catalog: Catalog,
  version: Version,
  write: Write,
  old: Stored | undefined,
  text: string | undefined,
): Prediction | undefined {
  const { id, kind } = write
  const key = catalog.layout.record(id)
  if (text === undefined && kind !== 'del') return idle(write, old)
  const ttl = write.keepsTtl ? old?.expiresIn : write.ttl
  const isExpiring = ttl !== undefined || old?.expiresIn !== undefined
  let changes: EntryChanges
  try {
    changes = entryChanges(catalog, version.definition.indexes, write, old?.value, text, isExpiring)
  } catch {
    // The index that rejects the record may have been dropped.
    return undefined
  }
  const { puts, deletes, claims, releases, differences, abandoned } = changes
  if (abandoned.length > 0) return undefined
  const conditions: RevisionCondition[] = isBlind(write, version) ? [] : [{ key, revision: old?.revision ?? 0 }]
  const unread = [...releases]
  const kept: string[] = []
  for (const { key: entry, isUnchanged } of claims) {
    if (isUnchanged) unread.push(entry)
    else conditions.push({ key: entry, revision: 0 })
    if (isUnchanged && !isExpiring) kept.push(entry)
    puts.push(entry)
  }
  const value = text === undefined ? undefined : toValue(text)
  const operations: BatchOperation[] = [
    value === undefined ? { op: 'delete', key } : { op: 'put', key, value, ...ttlOptions(write) },
  ]
  const lifetime = entryTtl(ttl)
  for (const entry of [...deletes, ...releases]) operations.push({ op: 'delete', key: entry })
  for (const entry of puts) operations.push({ op: 'put', key: entry, value: id, ...lifetime })
  // A key can be both a condition and a write, and a character has up to three bytes.
  const chars = operations.reduce((sum, each) => sum + 2 * each.key.length + id.length, 0)
  const bytes = (value?.length ?? 0) + 3 * chars + 2 * operations.length * catalog.scope.namespace.length
  return {
    write,
    written: { existed: old !== undefined, text, isApplied: true },
    conditions,
    operations,
    differences,
    unread,
    kept,
    keys: [key, ...claims.map((each) => each.key), ...releases],
    bytes,
  }
}

/** Announces a write that will wait for its turn. */
export function enqueue(catalog: Catalog, { state }: TxSource, write: Write): void {
  const queue = state.queued.get(catalog) ?? []
  state.queued.set(catalog, queue)
  queue.push(write)
}

/**
 * Fills the transaction's cache with the keys that these writes will read, in three requests at most. A key that they turn
 * out not to need would count against the transaction's limits, so only a lone write guesses that it will go ahead.
 */
async function readAhead(catalog: Catalog, { tx, hooks, state }: TxSource, writes: readonly Write[]): Promise<void> {
  const { layout } = catalog
  const unique = catalog.latest.indexes.filter((index) => index.unique)
  const entriesOf = async (write: Write, old: Uint8Array | undefined): Promise<string[]> => {
    if (unique.length === 0 || (old !== undefined && write.kind === 'create')) return []
    // The write itself reports the error.
    const text = needsRecord(write)
      ? undefined
      : await Promise.try(write.next, old, catalog.bindingOf(catalog.latest)).catch(() => undefined)
    return [parseRecord(old), parseText(text)].flatMap((record) =>
      unique.flatMap((index) => layout.keysOf(index, write.id, record)),
    )
  }
  const keys = writes.map(({ id }) => layout.record(id))
  const [first] = writes
  if (writes.length === 1 && first !== undefined) {
    await tx.getMany([layout.definition, ...keys, ...(state.hasCollided ? [] : await entriesOf(first, undefined))])
    return
  }
  const [, ...olds] = await tx.getMany([layout.definition, ...keys])
  const entries = new Set<string>()
  for (const [i, write] of writes.entries()) for (const key of await entriesOf(write, olds[i])) entries.add(key)
  await tx.getMany([...entries].slice(0, LIMITS.batchOpsMax))
  const ids = writes.flatMap(({ id, keepsTtl }, i) =>
    keepsTtl && olds[i] !== undefined && !state.ttls.has(absoluteKey(catalog, id)) ? [id] : [],
  )
  const records = await catalog.readRecords(ids, hooks.requestOptions())
  for (const [i, id] of ids.entries()) state.ttls.set(absoluteKey(catalog, id), records[i]?.expiresIn)
}

function absoluteKey({ scope, layout }: Catalog, id: string): string {
  return bytesToLatin1(scope.namespace) + toKey(layout.record(id))
}

/** Buffers nothing unless the write succeeds. The caller must hold the transaction's turn. */
export async function writeIn(catalog: Catalog, source: TxSource, write: Write): Promise<Written> {
  const { tx, hooks, state } = source
  const { client, layout } = catalog
  const { id, kind } = write
  const key = layout.record(id)
  const queue = state.queued.get(catalog) ?? []
  const ahead = queue[0] === write ? queue.splice(0, LIMITS.batchOpsMax - 1) : []
  const isIdle = (record: Uint8Array | undefined): boolean =>
    record === undefined && needsRecord(write) && !write.ifRevision
  if (!catalog.isRegistered && needsRecord(write) && isIdle(await tx.get(key)))
    return await nothingIn(catalog, hooks.requestOptions)
  // Registration commits on its own, because an exclusive lock on the definition would block every writer.
  await catalog.forWrites(hooks.requestOptions)
  if (ahead.length > 0) await readAhead(catalog, source, ahead)
  const [stored, old] = await tx.getMany([layout.definition, key])
  // `Tx` reads no revision or TTL. A write since the transactional read would fail the commit, so these are that record's.
  const readAgain = (): Promise<Stored | undefined> => client.getEntry(key, hooks.requestOptions())
  if (write.ifRevision !== undefined) checkRevision(layout, write, await readAgain())
  if (old === undefined && needsRecord(write)) return NOTHING
  if (old !== undefined && write.skips?.(old)) return UNCHANGED
  const definition = catalog.decode(stored)
  if (!catalog.isComplete(definition)) {
    await catalog.register(hooks.requestOptions)
    // The transaction's read of the definition is now invalid, so `transact` discards this error and retries.
    const message = `the definition of ${layout.title} changed during the transaction`
    throw new FlotillaError({ code: 'TRANSACTION_CONFLICT', message, outcome: 'none', retryable: true })
  }
  if (old !== undefined && kind === 'create') {
    state.hasCollided = true
    throw recordExists(layout, id)
  }
  const text = await write.next(old, catalog.bindingOf(definition))
  if (text === undefined && kind !== 'del') return UNCHANGED
  const value = text === undefined ? undefined : toValue(text)
  const absolute = absoluteKey(catalog, id)
  const oldTtl = async (): Promise<number | undefined> =>
    state.ttls.has(absolute) ? state.ttls.get(absolute) : (await readAgain())?.expiresIn
  const ttl = write.keepsTtl && old !== undefined ? await oldTtl() : write.ttl
  // A `put` may remove a TTL, and would need another request to find out.
  const changes = entryChanges(catalog, definition.indexes, write, old, text, ttl !== undefined || !write.keepsTtl)
  await resolveUnique(catalog, tx, id, changes, oldTtl)
  const positions = changes.differences.flatMap(([total]) => (total.ready ? [] : layout.progressOf(total)))
  const progress = positions.length === 0 ? [] : await tx.getMany(positions)
  const increments = new Increments()
  addDifferences(layout, increments, id, changes.differences, (position) => progress[positions.indexOf(position)])
  try {
    for (const [counter, delta] of increments.list()) tx.increment(counter, delta)
    if (value === undefined) tx.del(key)
    else tx.put(key, value, ttlOptions(write))
    for (const entry of changes.deletes) tx.del(entry)
    for (const entry of changes.puts) tx.put(entry, id, entryTtl(ttl))
    const names = [...new Set(changes.abandoned.map(({ name }) => name))]
    if (names.length > 0) tx.put(layout.definition, definitionText(withoutIndexes(definition, names)))
    for (const index of changes.abandoned) tx.del(layout.progressOf(index))
  } catch (error) {
    // The transaction has exceeded a limit. It must not commit a part of this write, even if the caller goes on.
    hooks.defer(Promise.reject(error))
    throw error
  }
  state.ttls.set(absolute, ttl)
  return { existed: old !== undefined, text, isApplied: true }
}

/**
 * Turns claims and releases into puts and deletes. Throws if another record holds a claimed value, unless the value is
 * unchanged. An overdue record has no such right: an outage may have delayed its expiry beyond that of its entry.
 */
async function resolveUnique(
  catalog: Catalog,
  tx: Tx,
  id: string,
  changes: EntryChanges,
  oldTtl: () => Promise<number | undefined>,
): Promise<void> {
  const { layout } = catalog
  const { puts, deletes, claims, releases, abandoned } = changes
  if (claims.length + releases.length === 0) return
  const values = await tx.getMany([...claims.map(({ key }) => key), ...releases])
  const holders = values.map((value) => value && layout.idIn(value))
  deletes.push(...releases.filter((_, i) => holders[claims.length + i] === id))
  for (const [i, { index, key, isUnchanged }] of claims.entries()) {
    const holder = holders[i]
    const isHeld =
      holder !== undefined &&
      holder !== id &&
      layout.keysOf(index, holder, parseRecord(await tx.get(layout.record(holder)))).includes(key)
    if (!isHeld) puts.push(key)
    else if (!isUnchanged || (await oldTtl()) === 0) {
      if (catalog.isBinding(index)) throw valueTaken(layout, index, holder)
      abandoned.push(index)
    }
  }
}

/**
 * Throws if the new record cannot be indexed, unless the old one could not either, and has the same fields. `mayExpire` is
 * false only if neither record has a TTL.
 */
export function entryChanges(
  catalog: Catalog,
  indexes: readonly Index[],
  { id, ttl, leavesEntries }: Pick<Write, 'id' | 'leavesEntries'> & Partial<Pick<Write, 'ttl'>>,
  oldBytes: Uint8Array | undefined,
  newText: string | undefined,
  mayExpire = true,
): EntryChanges {
  const changes: EntryChanges = { puts: [], deletes: [], claims: [], releases: [], differences: [], abandoned: [] }
  if (indexes.length === 0 && catalog.partitionBy === undefined) return changes
  const oldText = recordText(oldBytes)
  const old = parseText(oldText)
  const next = parseText(newText)
  const { layout } = catalog
  const misplaced = newText === undefined ? undefined : wrongPartition(catalog, next)
  if (misplaced !== undefined) throw misplaced
  const befores = layout.entriesOf(indexes, id, old, oldText)
  const afters = layout.entriesOf(indexes, id, next, newText)
  // 0.7.0 indexed a long integer as the nearest double. Readers still use that entry, so it must follow its record.
  const keysOf = (entries: Entries = [], index: Index, record: unknown, text = ''): string[] =>
    Array.isArray(entries) ? entries : roundedIntegers(text).size > 0 ? layout.keysOf(index, id, record) : []
  for (const [i, index] of indexes.entries()) {
    const added = index.total && (ttl === undefined ? amountsOf(layout, index, next, newText) : hasTtl(index))
    const removed = index.total && amountsOf(layout, index, old, oldText)
    const [before, after] = [removed ?? befores[i], added ?? afters[i]]
    if (!Array.isArray(after) && (Array.isArray(before) || fieldsText(index, old) !== fieldsText(index, next))) {
      if (catalog.isBinding(index)) throw after
      changes.abandoned.push(index)
      continue
    }
    if (index.total) {
      const negated = Array.isArray(removed) ? removed.map(([key, delta]): Amount => [key, -delta]) : []
      changes.differences.push([index, Array.isArray(added) ? [...negated, ...added] : negated])
      continue
    }
    const had = keysOf(befores[i], index, old, oldText)
    const has = keysOf(afters[i], index, next, newText)
    for (const key of leavesEntries ? [] : had)
      if (!has.includes(key)) (index.unique ? changes.releases : changes.deletes).push(key)
    // A build may not have reached the old record, and writes no entry for one that it cannot index.
    const settled = index.ready && !mayExpire && Array.isArray(before) ? had : []
    for (const key of has.filter((each) => !settled.includes(each)))
      if (index.unique) changes.claims.push({ index, key, isUnchanged: had.includes(key) })
      else changes.puts.push(key)
  }
  return changes
}

/** Returns the error, if the record does not name the partition that holds it. */
export function wrongPartition({ layout, partitionBy }: Catalog, record: unknown): FlotillaError | undefined {
  if (partitionBy === undefined || toPartitionName(fieldOf(record, partitionBy)) === layout.partition) return undefined
  return invalidArgument(
    `the field ${partitionBy} of a record in ${layout.title} must name that partition`,
    'to move a record, delete it and create it in the other partition, in one transaction',
  )
}

export interface Read {
  readonly value: Uint8Array | undefined
  /** 0 for an absent key. */
  readonly revision: number
}

export async function readKeys(
  client: Client,
  keys: readonly string[],
  request: () => RequestOptions,
): Promise<Map<string, Read>> {
  if (keys.length === 0) return new Map()
  const results = await client.batch(
    keys.map((key) => ({ op: 'get', key })),
    request(),
  )
  return new Map(
    results.map((result, i) => {
      if (!result.ok) throw result.error
      return [present(keys[i], 'a key'), { value: result.value, revision: result.revision ?? 0 }]
    }),
  )
}

function ttlOptions({ ttl, keepsTtl }: Write): { readonly ttl?: number; readonly keepTtl?: boolean } {
  return keepsTtl ? { keepTtl: true } : ttl === undefined ? {} : { ttl }
}

function fieldsText(index: Index, record: unknown): string {
  const fields = [...index.fields, ...sumsOf(index)]
  return JSON.stringify(isJsonObject(record) ? fields.map((field) => fieldOf(record, field)) : { record })
}

const PRECONDITION_FAILED = { code: 'PRECONDITION_FAILED', outcome: 'none', retryable: false } as const

function checkRevision(layout: Layout, { id, ifRevision }: Write, old: Stored | undefined): void {
  if (ifRevision === undefined || ifRevision === (old?.revision ?? 0)) return
  const message = old === undefined ? 'the record does not exist' : `the record is at revision ${old.revision}`
  const details = { ...layout.details, ids: [id] }
  const hint = 'read the record again, and repeat the write if it is still needed'
  throw new FlotillaError({ ...PRECONDITION_FAILED, message, hint, revision: old?.revision ?? null, details })
}

function recordExists(layout: Layout, id: string): FlotillaError {
  const message = `${layout.title} already has a record with this id`
  const details = { ...layout.details, ids: [id] }
  return new FlotillaError({
    ...PRECONDITION_FAILED,
    reason: 'record-exists',
    message,
    hint: 'choose another id, or use put',
    details,
  })
}

function valueTaken(layout: Layout, index: Index, holder: string): FlotillaError {
  const message = `another record of ${layout.title} has the same value in the unique index ${index.name}`
  const details = { ...layout.details, index: index.name, ids: [holder] }
  return new FlotillaError({
    ...PRECONDITION_FAILED,
    reason: 'unique-violation',
    message,
    hint: 'choose another value, or change the record that details.ids names',
    details,
  })
}
