/** Deletes many records, each atomically and beside other writers. */
import { LIMITS, present } from '../../base/index.ts'
import {
  type BatchOperation,
  type EntryOf,
  invalidArgument,
  type RequestOptions,
  type TxnCondition,
} from '../../client/index.ts'
import { type Batch, isTooLarge, retrying, type StepResult, walk } from './batches.ts'
import { BulkWriter } from './bulk.ts'
import type { Catalog, Definition, Version } from './definition.ts'
import { amountsOf, groupOfKey } from './groups.ts'
import type { Index } from './layout.ts'
import { Copy } from './partitions.ts'
import { type Match, readPage } from './queries.ts'
import { captured, type Query } from './query-range.ts'
import { parseRecord } from './record-json.ts'
import { sourceOf } from './sources.ts'
import { deleteAllEmptyGroups, deleteEmptyGroups } from './totals.ts'
import { entryChanges, readKeys, type Write, writeAlone } from './writes.ts'

export const DEL_WHERE_FIELDS = ['index', 'where', 'from', 'to', 'startsWith']
const PAGE_RECORDS = { min: 50, max: 500 }

function deletion(id: string): Write {
  return { id, kind: 'del', next: () => undefined, ttl: undefined, keepsTtl: false }
}

/** A missing or empty parameter must not widen a deletion to the whole collection. */
export function checkSelection(given: Query): Query {
  // Only the own fields of `where` count, so it would lose the getters of a class.
  if (Object.getPrototypeOf(Object.getPrototypeOf(given.where ?? {}) ?? Object.prototype) !== null)
    throw invalidArgument('where of delWhere must be a plain object')
  const query = captured(given)
  const { where, from, to, startsWith } = query
  const unset = Object.entries(query).find(([name, value]) => DEL_WHERE_FIELDS.includes(name) && value === undefined)
  if (unset !== undefined) throw invalidArgument(`${unset[0]} of delWhere must not be undefined`)
  if (from === '' || startsWith === '' || (where !== undefined && Object.keys(where ?? {}).length === 0))
    throw invalidArgument('where, from and startsWith of delWhere must not be empty')
  if ((where ?? from ?? to ?? startsWith) !== undefined) return query
  throw invalidArgument('delWhere must have where, from, to or startsWith', 'to delete all records, use clear')
}

/** A record is deleted only if it still has the entry by which the query found it. */
export async function delWhere(catalog: Catalog, query: Query, options: RequestOptions): Promise<number> {
  const { layout } = catalog
  const writer = new BulkWriter(catalog, options, true)
  // A selection by id does not meet the definition, and would find a partitioned collection empty.
  if (catalog.partitionBy === undefined) await retrying(catalog, options, (request) => catalog.load(request()))
  let cursor: string | undefined
  let limit = PAGE_RECORDS.min
  for (;;) {
    const page = await retrying(catalog, options, (request) =>
      readPage({ catalog, source: sourceOf(catalog, request()) }, { ...query, limit, cursor }),
    ).catch((error: unknown) => {
      if (!isTooLarge(error) || limit === PAGE_RECORDS.min) throw error
    })
    const bytes = page?.matches.reduce((sum, match) => sum + match.bytes.length, 0) ?? Number.POSITIVE_INFINITY
    limit = bytes / limit < LIMITS.scanPageBytesMax / PAGE_RECORDS.max ? PAGE_RECORDS.max : PAGE_RECORDS.min
    if (page === undefined) continue
    const { index, matches } = page
    const toWrite = ({ id, key }: Match): Write => ({
      ...deletion(id),
      skips: (old) => index !== undefined && !layout.keysOf(index, id, parseRecord(old)).includes(key),
    })
    await writer.write(matches.map(toWrite), [])
    for (const total of catalog.latest.indexes.filter((each) => each.total)) {
      const groups = matches.flatMap(({ bytes, json = parseRecord(bytes) }) => {
        const amounts = amountsOf(layout, total, json)
        return Array.isArray(amounts) ? amounts.map(([key]) => groupOfKey(key)) : []
      })
      await deleteEmptyGroups(catalog, total, new Set(groups), options)
    }
    cursor = page.cursor
    if (cursor === undefined) return writer.written
  }
}

export async function clear(catalog: Catalog, options: RequestOptions): Promise<number> {
  const { client, layout } = catalog
  const run = catalog.randomName() + catalog.randomName()
  const writer = new BulkWriter(catalog, options, true)
  let attempts = 0
  let deleted = 0
  const step = async ({ items, version, request }: Batch): Promise<'done' | 'conflict'> => {
    const { indexes } = version.definition
    const ids = items.flatMap(({ key }) => layout.idOf(key) ?? [])
    // Ordinary deletes subtract from the totals. A record whose id is not UTF-8 is in none.
    if (ids.length > 0 && indexes.some(({ total }) => total)) {
      if (ids.length < items.length) return 'conflict'
      await writer.write(ids.map(deletion), items)
      return 'done'
    }
    // Another process may have added an index since the walk began.
    if (items.length > keysMaxFor(indexes)) return 'conflict'
    // A delete carries its own condition, so that its key is sent and decoded once.
    const deletes = items.map(({ key, revision }): BatchOperation => ({ op: 'delete', key, ifRevision: revision }))
    const conditions: TxnCondition[] = []
    const released = new Map<string, string[]>()
    for (const { key, value } of items) {
      const id = layout.idOf(key)
      if (id === undefined) continue
      const changes = entryChanges(catalog, indexes, { id }, value, undefined)
      for (const entry of changes.deletes) deletes.push({ op: 'delete', key: entry })
      for (const entry of changes.releases) released.set(entry, [...(released.get(entry) ?? []), id])
    }
    for (const [key, { value, revision }] of await readKeys(client, [...released.keys()], request)) {
      if (value !== undefined && present(released.get(key), 'ids').includes(layout.idIn(value) ?? ''))
        deletes.push({ op: 'delete', key, ifRevision: revision })
      else conditions.push({ key, revision })
    }
    // With the key, a retry after a lost reply learns that these records were deleted.
    const idempotencyKey = `${run}-${attempts++}`
    if (await catalog.commit(version, conditions, deletes, { ...request(), idempotencyKey })) {
      deleted += items.length
      return 'done'
    }
    const id = items.length === 1 ? layout.idOf(present(items[0], 'a record').key) : undefined
    if (id === undefined) return 'conflict'
    // An ordinary write takes its turn among the record's other writers.
    if ((await writeAlone(catalog, deletion(id), request())).existed) deleted++
    return 'done'
  }
  const since = await retrying(catalog, options, (request) => catalog.load(request()))
  const weigh = ({ value }: EntryOf, { indexes }: Definition): number => {
    const record = parseRecord(value)
    return indexes.reduce((sum, index) => sum + layout.keysOf(index, '', record).length, 1)
  }
  await walk(
    catalog,
    { since, range: layout.allRecords, keysMax: keysMaxFor(since.definition.indexes), weigh, step },
    options,
  )
  const totals = catalog.latest.indexes.filter(({ total }) => total)
  if (catalog instanceof Copy || totals.length > 0)
    await deleteRemains(catalog, since, options).catch(async (error: unknown) => {
      if (!isTooLarge(error)) throw error
      // The records spanned more shards than a transaction can show to be empty.
      for (const total of totals) await deleteAllEmptyGroups(catalog, total, since, options)
    })
  return deleted + writer.written
}

function keysMaxFor(indexes: readonly Index[]): number {
  return Math.floor((LIMITS.batchOpsMax - 1) / (1 + indexes.length))
}

/** While there are no records, every group is empty and every entry is extra. A partition's copy goes last. */
async function deleteRemains(catalog: Catalog, since: Version, options: RequestOptions): Promise<void> {
  const { layout } = catalog
  const step = async ({ items, version, request }: Batch): Promise<StepResult> => {
    const deletes = items.map(({ key, revision }): BatchOperation => ({ op: 'delete', key, ifRevision: revision }))
    if (await catalog.commit(version, [{ ...layout.allRecords, holds: [] }], deletes, request())) return 'done'
    return (await catalog.isEmpty(layout.allRecords, request())) ? 'conflict' : 'stop'
  }
  for (const prefix of [layout.entries, layout.builds])
    if (!(await walk(catalog, { since, range: { prefix }, keysMax: LIMITS.batchOpsMax - 2, step }, options))) return
  if (!(catalog instanceof Copy)) return
  await retrying(catalog, options, async (request) => {
    for (;;) {
      const version = await catalog.load(request())
      catalog.requireClusterOf(since)
      const { prefix, definition: key } = layout
      const keys = await Array.fromAsync(catalog.client.keys({ ...request(), prefix, limit: 2 }))
      if (version.revision === 0 || keys.length > 1) return
      const isAlone = { prefix, holds: [{ key, revision: version.revision }] }
      await catalog.commit(version, [isAlone], [{ op: 'delete', key }], request())
    }
  })
}
