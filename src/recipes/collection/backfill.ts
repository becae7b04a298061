/**
 * Compares records with their entries, and writes those that are missing. `build`, `check` and `rebuild` share this pass.
 *
 * A batch commits only if its records, the unique entries that it read and the definition are unchanged, so it never
 * overwrites the work of a concurrent writer. A record whose entries exist is left out of the conditions, and of any retry.
 * A batch's first attempt assumes that an unbuilt index has none of its entries, which saves reading them.
 *
 * A write creates the entries that its record gains, but may leave an unchanged one missing. A retry therefore drops an entry
 * only after it has seen that entry, or a version of the record without it. Conflicts halve a batch, down to one record,
 * which commits in an interactive transaction and so takes its turn among that record's writers.
 *
 * The progress of a build is the JSON document `{ "after": ID, "done": COUNT }`: every record up to that id has its
 * entry. It is written with each batch by compare-and-set. A builder that loses it waits while the winner advances.
 */
import { bytesToLatin1, LIMITS } from '../../base/index.ts'
import { type EntryOf, invalidArgument, type RequestOptions, type Tx } from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { type Batch, meanBytes, readRecords, retrying, type StepResult, walk } from './batches.ts'
import { fieldIndexesOf } from './declarations.ts'
import { type Catalog, currentOf, type Version } from './definition.ts'
import { amountsOf, hasTtl, parseProgress } from './groups.ts'
import { entryTtl, type Index, type Layout, titleOf } from './layout.ts'
import { parseRecord, parseText, recordText } from './record-json.ts'
import type { Judge } from './records.ts'
import type { Duplicate, InvalidRecord, Progress } from './types.ts'
import { type Read, readKeys, wrongPartition } from './writes.ts'

/** The length of each list of findings, and of the ids of one duplicate. */
export const LISTED_MAX = 100
const IDS_SHOWN_MAX = 10
/** A check remembers this many unique values without an entry, to find duplicates among them. */
const UNWRITTEN_MAX = 100_000
const FOLLOW_MS = 1_000
const ABSENT: Read = { value: undefined, revision: 0 }

interface Wanted extends Read {
  readonly index: Index
  readonly key: string
  readonly id: string
  readonly expiresIn: number | undefined
}

interface Lacking extends Wanted {
  /** The value of the entry's key, if that names another record. */
  readonly found: Uint8Array | undefined
}

interface Put {
  readonly op: 'put'
  readonly key: string
  readonly value: string
  readonly ttl?: number
}

/** What one batch has to write and has found. It counts only if its conditions hold. */
interface Comparison {
  readonly conditions: Map<string, Read>
  readonly writes: Put[]
  readonly missing: Wanted[]
  readonly duplicates: (readonly [wanted: Wanted, holder: string])[]
  readonly invalid: InvalidRecord[]
  /** By id, the entries that each record lacks. */
  readonly lacking: Map<string, Lacking[]>
}

export class RecordPass {
  missing = 0
  readonly invalid: InvalidRecord[] = []
  /** Whether it reports the records that belong in another partition. */
  checksPartition = false
  /** Receives each entry that a record should have, possibly more than once. */
  onEntry: ((index: Index, key: string, id: string) => void) | undefined
  readonly #catalog: Catalog
  readonly #repairs: boolean
  readonly #indexes: readonly Index[]
  readonly #judge: Judge | undefined
  /** By entry key. */
  readonly #duplicates = new Map<string, { readonly index: string; readonly ids: string[] }>()
  /** The indexes that lack an entry for some record. */
  readonly #incomplete = new Set<string>()
  /** The first record of each unique value that a check found without an entry. */
  readonly #unwritten = new Map<string, string>()
  /** By id, the entries that each record lacked in the last attempt, if its batch has not committed yet. */
  readonly #lacked = new Map<string, readonly Wanted[]>()
  /** The revision of the definition in the last attempt. Under another, a record can have other entries. */
  #lackedRevision = 0

  constructor(catalog: Catalog, repairs: boolean, indexes: readonly Index[], judge: Judge | undefined) {
    this.#judge = judge
    this.#catalog = catalog
    this.#repairs = repairs
    this.#indexes = indexes
  }

  get duplicates(): Duplicate[] {
    return [...this.#duplicates.values()]
  }

  get isFull(): boolean {
    return Math.max(this.#duplicates.size, this.invalid.length) >= LISTED_MAX
  }

  isComplete({ name }: Index): boolean {
    return !this.#incomplete.has(name)
  }

  /** Each record adds one condition, two more per unique index, and one write per index. */
  get keysMax(): number {
    const conditions = 1 + 2 * this.#indexes.filter(({ unique }) => unique).length
    return Math.floor((LIMITS.batchOpsMax - 2) / Math.max(conditions, this.#indexes.length))
  }

  /** As for `keysMax`, by the entries that the record has. */
  readonly weigh = ({ value }: EntryOf): number => {
    const record = parseRecord(value)
    const weightIn = (index: Index): number =>
      this.#catalog.layout.keysOf(index, '', record).length * (index.unique ? 2 : 1)
    return this.#indexes.reduce((sum, index) => sum + weightIn(index), 1)
  }

  /** `checkpoint` is written by compare-and-set if no record so far is a duplicate or invalid. */
  async step(batch: Batch, checkpoint?: { key: string; value: string; stored: Read }): Promise<StepResult> {
    const comparison = await this.#compare(batch)
    const { conditions, writes, missing, duplicates, invalid, lacking } = comparison
    const isClean = this.#incomplete.size + duplicates.length + invalid.length === 0
    if (checkpoint !== undefined && isClean) {
      const { key, value, stored } = checkpoint
      conditions.set(key, stored)
      // The shard of the first write takes no locks, and this one usually holds the definition.
      writes.unshift({ op: 'put', key, value })
    }
    if (conditions.size > 0 && !(await this.#commit(batch, comparison))) {
      // Another attempt with the same records is worthwhile only if writers have created most of the missing entries.
      const count = (entries: ReadonlyMap<string, readonly Wanted[]>): number =>
        [...lacking.keys()].reduce((sum, id) => sum + (entries.get(id)?.length ?? 0), 0)
      const isHalved = 2 * count(lacking) < count(this.#lacked)
      const isFirst = this.#lacked.size === 0
      for (const [id, entries] of lacking) this.#lacked.set(id, entries)
      return lacking.size > 0 && (isFirst || isHalved) ? 'again' : 'conflict'
    }
    for (const id of lacking.keys()) this.#lacked.delete(id)
    if (this.#lacked.size > LIMITS.batchOpsMax) this.#lacked.clear()
    for (const { index, key, id } of missing) {
      if (index.ready) this.missing++
      if (!this.#repairs && index.unique && this.#unwritten.size < UNWRITTEN_MAX) this.#unwritten.set(key, id)
    }
    for (const [{ index, key, id }, holder] of duplicates) {
      this.#incomplete.add(index.name)
      const duplicate = this.#duplicates.get(key) ?? { index: index.name, ids: [holder] }
      if (duplicate.ids.length < LISTED_MAX) duplicate.ids.push(id)
      if (this.#duplicates.size < LISTED_MAX) this.#duplicates.set(key, duplicate)
    }
    for (const record of invalid) {
      if (record.index !== undefined) this.#incomplete.add(record.index)
      if (this.invalid.length < LISTED_MAX) this.invalid.push(record)
    }
    return 'done'
  }

  async #commit(batch: Batch, comparison: Comparison): Promise<boolean> {
    const { items, version, request } = batch
    const catalog = this.#catalog
    const checks = [...comparison.conditions].map(([key, { revision }]) => ({ key, revision }))
    if (await catalog.commit(version, checks, comparison.writes, request())) return true
    const lacking = [...comparison.lacking.values()].flat()
    if (items.length > 1 || lacking.length === 0) return false
    try {
      return await catalog.client.transact((tx) => this.#writeIn(tx, version, comparison, lacking), request())
    } catch (error) {
      if (error instanceof FlotillaError && error.code === 'TRANSACTION_CONFLICT') return false
      throw error
    }
  }

  /** Buffers the writes for one record if its comparison still holds. Otherwise it narrows what the record lacks. */
  async #writeIn(tx: Tx, version: Version, comparison: Comparison, lacking: readonly Lacking[]): Promise<boolean> {
    const catalog = this.#catalog
    const { layout } = catalog
    // A write that changes the record's TTL also writes its entries, so they stand in for the TTL.
    const compared = new Map(lacking.map(({ key, found }) => [key, found]))
    for (const [key, { value }] of comparison.conditions) compared.set(key, value)
    const keys = [...compared.keys()]
    const [definition, ...values] = await tx.getMany([layout.definition, ...keys])
    if (!catalog.isInClusterOf(version) || catalog.decode(definition) !== version.definition) return false
    const current = new Map(keys.map((key, i) => [key, values[i]]))
    const entriesIn = (id: string, value: Uint8Array | undefined): Lacking[] => {
      const record = parseRecord(value)
      return lacking.filter(({ index, key }) => layout.keysOf(index, id, record).includes(key))
    }
    const meaningOf = (key: string, value: Uint8Array | undefined): string | undefined =>
      key.startsWith(layout.records)
        ? JSON.stringify(entriesIn(key.slice(layout.records.length), value).map((each) => each.key))
        : value && bytesToLatin1(value)
    if (keys.every((key) => meaningOf(key, compared.get(key)) === meaningOf(key, current.get(key)))) {
      for (const { op: _, key, value, ...lifetime } of comparison.writes) tx.put(key, value, lifetime)
      return true
    }
    for (const id of comparison.lacking.keys()) {
      const left = entriesIn(id, current.get(layout.records + id))
      comparison.lacking.set(
        id,
        left.filter(({ key }) => !this.#names(current.get(key), id)),
      )
    }
    return false
  }

  #names(entry: Uint8Array | undefined, id: string): boolean {
    return entry !== undefined && this.#catalog.layout.idIn(entry) === id
  }

  async #compare({ items, version, request, options }: Batch): Promise<Comparison> {
    const { client, layout } = this.#catalog
    if (version.revision !== this.#lackedRevision) this.#lacked.clear()
    this.#lackedRevision = version.revision
    const result: Comparison = {
      conditions: new Map(),
      writes: [],
      missing: [],
      duplicates: [],
      invalid: [],
      lacking: new Map(),
    }
    const stored = version.definition.indexes
    const indexes = this.#indexes.filter((index) => currentOf(version.definition, index) !== undefined)
    const judged = indexes.filter((index) => this.#catalog.isBinding(index)).flatMap(fieldIndexesOf)
    const all: Wanted[] = []
    for (const { key: recordKey, value, revision, expiresIn } of items) {
      const id = layout.idOf(recordKey)
      if (id !== undefined) result.lacking.set(id, [])
      const text = recordText(value)
      const record = parseText(text)
      if (id === undefined || record === undefined) {
        const finding = {
          id: layout.shownIdOf(recordKey),
          message: id === undefined ? 'its id is not UTF-8' : 'it is not JSON',
        }
        result.invalid.push(
          ...(indexes.length === 0 ? [finding] : indexes.map(({ name }) => ({ index: name, ...finding }))),
        )
        continue
      }
      const entries = layout.entriesOf(stored, id, record, text)
      for (const index of indexes) {
        const keys = entries[stored.findIndex(({ name }) => name === index.name)] ?? []
        const found = !index.total
          ? keys
          : expiresIn === undefined
            ? amountsOf(layout, index, record, text)
            : hasTtl(index)
        if (!Array.isArray(found)) result.invalid.push({ index: index.name, id, message: found.message })
        else if (Array.isArray(keys)) for (const key of keys) all.push({ index, key, id, value, revision, expiresIn })
      }
      const misplaced = this.checksPartition ? wrongPartition(this.#catalog, record) : undefined
      if (misplaced !== undefined) result.invalid.push({ id, message: misplaced.message })
      if (this.#judge !== undefined) result.invalid.push(...(await this.#judge(id, value, judged)))
    }
    for (const { index, key, id } of all) this.onEntry?.(index, key, id)
    const wanted = all.filter((each) => this.#mayLack(each))
    const isGuess = this.#repairs && this.#lacked.size === 0 && indexes.every(({ ready }) => !ready)
    const keys = [...new Set(wanted.map(({ key }) => key))]
    const entries = isGuess ? new Map(keys.map((key) => [key, ABSENT])) : await readKeys(client, keys, request)
    const holders = await this.#readHolders(wanted, entries, meanBytes(items), options)
    for (const each of wanted) this.#compareEntry(each, entries.get(each.key) as Read, holders, result)
    return result
  }

  /** Any other entry existed in the last attempt, or a write has since given it to the record. */
  #mayLack({ key, id }: Wanted): boolean {
    return this.#lacked.get(id)?.some((before) => before.key === key) ?? true
  }

  /** Reads the other records that the wanted unique entries name. The result is by entry key. */
  async #readHolders(
    wanted: readonly Wanted[],
    entries: ReadonlyMap<string, Read>,
    recordBytes: number,
    options: RequestOptions,
  ): Promise<Map<string, Holder>> {
    const { layout } = this.#catalog
    const named = new Map<string, Wanted[]>()
    for (const each of wanted) {
      const value = entries.get(each.key)?.value
      const holder = this.#unwritten.get(each.key) ?? (value && layout.idIn(value))
      if (each.index.unique && holder && holder !== each.id) named.set(holder, [...(named.get(holder) ?? []), each])
    }
    const holders = new Map<string, Holder>()
    for await (const [id, stored] of readRecords(this.#catalog, [...named.keys()], recordBytes, options)) {
      const record = parseRecord(stored?.value)
      const read = { value: stored?.value, revision: stored?.revision ?? 0 }
      for (const { index, key } of named.get(id) ?? [])
        holders.set(key, { ...read, id, isConfirmed: layout.keysOf(index, id, record).includes(key) })
    }
    return holders
  }

  #compareEntry(wanted: Wanted, entry: Read, holders: Map<string, Holder>, result: Comparison): void {
    const { layout } = this.#catalog
    const { index, key, id, value, revision, expiresIn } = wanted
    const { conditions } = result
    const recordKey = layout.records + id
    if (this.#names(entry.value, id)) return
    // The entry of an overdue record may have expired first.
    if (expiresIn === 0 && !this.#repairs) return
    result.lacking.get(id)?.push({ ...wanted, found: entry.value })
    conditions.set(recordKey, wanted)
    if (index.unique) conditions.set(key, entry)
    const holder = holders.get(key)
    if (holder !== undefined && !conditions.has(layout.records + holder.id))
      conditions.set(layout.records + holder.id, holder)
    if (holder?.isConfirmed) {
      result.duplicates.push([wanted, holder.id])
      return
    }
    result.missing.push(wanted)
    if (index.unique) holders.set(key, { id, value, revision, isConfirmed: true })
    if (this.#repairs) result.writes.push({ op: 'put', key, value: id, ...entryTtl(expiresIn) })
  }
}

interface Holder extends Read {
  readonly id: string
  readonly isConfirmed: boolean
}

interface Checkpoint extends Read {
  readonly after?: string
  readonly done: number
}

export interface BuildResult {
  /** The error to report, if some records cannot have an entry. */
  readonly error?: FlotillaError
  /** Whether this call has judged every record itself. */
  readonly hasJudgedAll?: boolean
}

/** Fills an index and marks it ready. */
export async function buildIndex(
  catalog: Catalog,
  index: Index,
  since: Version,
  judge: Judge | undefined,
  report: (progress: Omit<Progress, 'total'>) => void,
  options: RequestOptions,
): Promise<BuildResult> {
  const { layout } = catalog
  const key = layout.progressOf(index)
  const read = async (request: () => RequestOptions): Promise<Checkpoint> => {
    const entry = await catalog.client.getEntry(key, request())
    return { ...parseProgress(entry?.value), value: entry?.value, revision: entry?.revision ?? 0 }
  }
  for (let start = await retrying(catalog, options, read); ;) {
    const pass = new RecordPass(catalog, true, [index], judge)
    let { after, done } = start
    let isBuilding = true
    const step = async (batch: Batch): Promise<StepResult> => {
      isBuilding = currentOf(batch.version.definition, index)?.ready === false
      const stored = await read(batch.request)
      if (!isBuilding || pass.isFull || (pass.isComplete(index) && stored.after !== after)) return 'stop'
      const last = layout.idOf(batch.items.at(-1)?.key ?? new Uint8Array())
      const value = JSON.stringify({ after: last, done: done + batch.items.length })
      const result = await pass.step(batch, { key, value, stored })
      if (result !== 'done') return result
      after = last
      done += batch.items.length
      return 'done'
    }
    const range = { ...layout.allRecords, ...(after !== undefined && { start: `${layout.records}${after}\0` }) }
    const onDone = (): void => report({ phase: 'records', index: index.name, done })
    const isAtEnd = await walk(
      catalog,
      { since, range, keysMax: pass.keysMax, weigh: pass.weigh, step, onDone },
      options,
    )
    if (!isBuilding) return {}
    if (!pass.isComplete(index)) return { error: indexFailed(layout, index, 'was not built', pass) }
    if (isAtEnd) {
      await retrying(catalog, options, (request) => catalog.markReady(index, since, request))
      return { hasJudgedAll: start.after === undefined }
    }
    for (let previous = -1; previous !== start.revision;) {
      previous = start.revision
      await catalog.pause(FOLLOW_MS, options)
      start = await retrying(catalog, options, read)
      if (start.done > done) report({ phase: 'records', index: index.name, done: start.done })
    }
  }
}

export function indexFailed(
  { title, details }: Layout,
  index: Index,
  verdict: string,
  { duplicates, invalid }: Pick<RecordPass, 'duplicates' | 'invalid'>,
): FlotillaError {
  const { name } = index
  const isDuplicate = duplicates.length > 0
  const ids = isDuplicate ? duplicates.flatMap((each) => each.ids) : invalid.map(({ id }) => id)
  const shown = JSON.stringify(ids.slice(0, IDS_SHOWN_MAX)) + (ids.length > IDS_SHOWN_MAX ? ' and more' : '')
  const problem = isDuplicate
    ? 'have duplicate values'
    : `cannot be ${index.total ? 'counted' : 'indexed'}, the first because ${invalid[0]?.message}`
  return new FlotillaError({
    code: 'PRECONDITION_FAILED',
    reason: isDuplicate ? 'unique-violation' : 'invalid-record',
    message: `${titleOf(index)} of ${title} ${verdict}: the records ${shown} ${problem}`,
    hint: `correct them with migrate(), update or del and call build() again, or call dropIndex('${name}')`,
    outcome: 'none',
    retryable: false,
    details: { ...details, index: name, ids, duplicates, invalid },
  })
}

export function wasDropped(index: Index): FlotillaError {
  return invalidArgument(
    `${titleOf(index)} was dropped while it was being built`,
    'dropIndex does that, and so does a write that it cannot index from code that does not declare it; build() again names that record. A restore or an import restarts a total',
  )
}
