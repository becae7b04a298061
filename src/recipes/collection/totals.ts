/**
 * Totals: the count and the sums of each group of records, which writers keep with increments (`writes.ts`). A total shares
 * the life cycle of an index (`collection.ts`), but an increment cannot be repeated as an entry can, so its build differs:
 *
 * 1. The build's position is the id of the last counted record. A writer reads it, makes it a condition, and adds its
 *    difference only for an id that the build has passed.
 * 2. Each batch is one transaction, which validates the range that it has read, and commits its increments together with its
 *    position. Any number of builders can run, and a batch whose reply was lost is not counted again.
 * 3. The last batch validates to the end of the records, and marks the total ready.
 *
 * Invariant: the keys of a generation equal the amounts of the records that exist, up to the position or, once it is ready,
 * all. No write is therefore blind, and no record has a TTL. An absent key counts as 0, so empty groups can be deleted.
 *
 * A write that bypasses the collection breaks the invariant, which only `check` notices. A wrong total cannot be corrected
 * beside writers, so `rebuild` starts a new generation.
 */
import { bytesToLatin1, LIMITS, utf8Decode, utf8DecodeLossy } from '../../base/index.ts'
import type { BatchOperation, RequestOptions, Tx, TxnCondition } from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { type BuildResult, indexFailed, RecordPass } from './backfill.ts'
import { BATCH_BYTES_MAX, type Batch, isTooLarge, retrying, walk } from './batches.ts'
import { fieldIndexesOf, isSameIndex } from './declarations.ts'
import { type Catalog, definitionText, type Version, withIndex } from './definition.ts'
import { amountsOf, groupOfKey, Increments, keysOfGroup, parseProgress, SUMS_MAX } from './groups.ts'
import type { Index } from './layout.ts'
import { parseText, recordText } from './record-json.ts'
import type { Judge } from './records.ts'
import { atOneInstant } from './sources.ts'
import type { Progress } from './types.ts'
import { readKeys } from './writes.ts'

const BATCH_RECORDS_MAX = LIMITS.transactionFoundMax
/** Leaves room for the amounts of one more record, the position and the definition. */
const INCREMENTS_MAX = LIMITS.batchOpsMax - SUMS_MAX - 3

/** `ended` means that the total is ready, or has been dropped. */
type Counted = { readonly done: number } | 'ended' | 'invalid'

/** Counts the records, and marks the total ready. It follows a new generation of the same total. */
export async function buildTotal(
  catalog: Catalog,
  total: Index,
  since: Version,
  judge: Judge | undefined,
  report: (progress: Omit<Progress, 'total'>) => void,
  options: RequestOptions,
): Promise<BuildResult> {
  for (let limit = BATCH_RECORDS_MAX / 2; ;) {
    const counted = await retrying(catalog, options, (request) => {
      catalog.requireClusterOf(since)
      const options = request()
      return catalog.client.transact((tx) => countBatch(catalog, tx, total, limit, judge, options), options)
    }).catch((error: unknown) => {
      const isConflict = error instanceof FlotillaError && error.code === 'TRANSACTION_CONFLICT'
      if (limit === 1 || !(isConflict || isTooLarge(error))) throw error
    })
    limit = counted === undefined ? Math.ceil(limit / 4) : Math.min(BATCH_RECORDS_MAX, 2 * limit)
    if (counted === 'ended') return {}
    if (typeof counted === 'object') report({ phase: 'records', index: total.name, done: counted.done })
    if (counted !== 'invalid') continue
    const { indexes } = (await retrying(catalog, options, (request) => catalog.load(request()))).definition
    const pass = new RecordPass(
      catalog,
      false,
      indexes.filter(({ name }) => name === total.name),
      judge,
    )
    const step = async (batch: Batch) => (pass.isFull ? 'stop' : await pass.step(batch))
    await walk(catalog, { since, range: catalog.layout.allRecords, step }, options)
    if (!pass.isComplete(total)) return { error: indexFailed(catalog.layout, total, 'was not built', pass) }
  }
}

async function countBatch(
  catalog: Catalog,
  tx: Tx,
  declared: Index,
  limit: number,
  judge: Judge | undefined,
  options: RequestOptions,
): Promise<Counted> {
  const { layout } = catalog
  // The generation is usually unchanged, so this also caches the position.
  const [stored] = await tx.getMany([layout.definition, layout.progressOf(declared)])
  const definition = catalog.decode(stored)
  const total = definition.indexes.find((each) => each.name === declared.name && isSameIndex(each, declared))
  if (total?.ready !== false) return 'ended'
  const position = layout.progressOf(total)
  const { after = '', done } = parseProgress(await tx.get(position))
  const judged = catalog.isBinding(total) ? fieldIndexesOf(total) : []
  const increments = new Increments()
  const ids: string[] = []
  let bytes = 0
  let isAtEnd = true
  for await (const { key, value } of tx.scan({ prefix: layout.records, start: `${layout.records}${after}\0`, limit })) {
    const id = layout.idOf(key)
    const amounts = storedAmounts(catalog, total, value)
    if (id === undefined || amounts === undefined || (await judge?.(id, value, judged))?.length) return 'invalid'
    for (const amount of amounts) increments.add(amount)
    ids.push(id)
    bytes += value.length
    isAtEnd = ids.length < limit && bytes < BATCH_BYTES_MAX && increments.size <= INCREMENTS_MAX
    if (!isAtEnd) break
  }
  // `Tx` reads no TTL. A write since the scan would fail the commit, so these are the TTLs of its records.
  if ((await catalog.readRecords(ids, options)).some((record) => record?.expiresIn !== undefined)) return 'invalid'
  for (const [key, delta] of increments.list()) tx.increment(key, delta)
  if (isAtEnd) {
    tx.put(layout.definition, definitionText(withIndex(definition, { ...total, ready: true })))
    tx.del(position)
  } else tx.put(position, JSON.stringify({ after: ids.at(-1), done: done + ids.length }))
  return isAtEnd && ids.length === 0 ? 'ended' : { done: done + ids.length }
}

/** Returns undefined if the total cannot count the record. */
function storedAmounts({ layout }: Catalog, total: Index, bytes: Uint8Array) {
  const text = recordText(bytes)
  const amounts = amountsOf(layout, total, parseText(text) ?? null, text)
  return Array.isArray(amounts) ? amounts : undefined
}

/**
 * Returns the names of the ready totals that differ from the records at one instant. There can be as many groups as
 * records, so it compares checksums: the sum of all values, each multiplied by a seeded hash of its key.
 */
export function wrongTotals(catalog: Catalog, options: RequestOptions): Promise<string[]> {
  const { layout, scope } = catalog
  const seed = scope.world.random.below(2 ** 32)
  return retrying(catalog, options, () =>
    atOneInstant(catalog, { start: layout.definition, end: layout.recordsEnd }, options, async (scan) => {
      const [stored] = await Array.fromAsync(scan({ start: layout.definition, end: `${layout.definition}\0` }))
      const totals = catalog.decode(stored?.value).indexes.filter(({ total, ready }) => total && ready)
      const sums = totals.map((total) => ({ total, difference: 0n, isValid: true }))
      for await (const { value, expiresIn } of scan(layout.allRecords))
        for (const sum of sums) {
          const amounts = expiresIn === undefined ? storedAmounts(catalog, sum.total, value) : undefined
          if (amounts === undefined) sum.isValid = false
          for (const [key, delta] of amounts ?? []) sum.difference += hashOf(key, seed) * BigInt(delta)
        }
      for (const sum of sums)
        for await (const { key, value } of scan({ prefix: layout.prefixOf(sum.total) })) {
          const number = Number(bytesToLatin1(value))
          if (Number.isSafeInteger(number)) sum.difference -= hashOf(utf8DecodeLossy(key), seed) * BigInt(number)
          else sum.isValid = false
        }
      return sums.flatMap(({ total, difference, isValid }) => (isValid && difference === 0n ? [] : total.name))
    }),
  )
}

/** A positive number of 53 bits. */
function hashOf(key: string, seed: number): bigint {
  let [low, high] = [seed, ~seed]
  for (let i = 0; i < key.length; i++) {
    low = Math.imul(low ^ (high >>> 15) ^ key.charCodeAt(i), 0x9e3779b1)
    high = Math.imul(high ^ (low >>> 13), 0x85ebca77)
  }
  return BigInt((high >>> 11) * 2 ** 32 + (low >>> 0)) + 1n
}

/** Deletes the keys of those groups that have no records. If one is written meanwhile, its whole batch stays. */
export async function deleteEmptyGroups(
  catalog: Catalog,
  total: Index,
  groups: ReadonlySet<string>,
  options: RequestOptions,
): Promise<void> {
  const { client } = catalog
  const all = [...groups].map((group) => keysOfGroup(total, group))
  const groupsMax = Math.floor((LIMITS.batchOpsMax - 1) / keysOfGroup(total, '').length)
  while (all.length > 0) {
    const chosen = all.splice(0, groupsMax)
    await retrying(catalog, options, async (request) => {
      const version = await catalog.load(request())
      const reads = await readKeys(client, chosen.flat(), request)
      const isZero = (key: string): boolean => (utf8Decode(reads.get(key)?.value ?? new Uint8Array()) || '0') === '0'
      const keys = chosen.filter((each) => each.every(isZero)).flat()
      const conditions = keys.map((key): TxnCondition => ({ key, revision: reads.get(key)?.revision ?? 0 }))
      const deletes = keys.flatMap((key): BatchOperation[] => (reads.get(key)?.value ? [{ op: 'delete', key }] : []))
      if (deletes.length > 0) await catalog.commit(version, conditions, deletes, request())
    }).catch((error: unknown) => {
      // The groups lie in too many shards. They only cost space.
      if (!isTooLarge(error)) throw error
    })
  }
}

export async function deleteAllEmptyGroups(
  catalog: Catalog,
  total: Index,
  since: Version,
  options: RequestOptions,
): Promise<void> {
  const step = async ({ items }: Batch): Promise<'done'> => {
    const zeros = items.filter(({ value }) => utf8Decode(value) === '0')
    await deleteEmptyGroups(catalog, total, new Set(zeros.map(({ key }) => groupOfKey(utf8DecodeLossy(key)))), options)
    return 'done'
  }
  await walk(catalog, { since, range: { prefix: catalog.layout.prefixOf(total) }, step }, options)
}
