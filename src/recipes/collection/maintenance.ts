/** The operations on a whole collection. Each runs beside writers, in small steps, and can be repeated after a crash. */
import { LIMITS, present, utf8Decode, utf8DecodeLossy } from '../../base/index.ts'
import type { BatchOperation, EntryOf, RequestOptions } from '../../client/index.ts'
import { type BuildResult, buildIndex, LISTED_MAX, RecordPass, wasDropped } from './backfill.ts'
import { type Batch, meanBytes, readRecords, reporter, retrying, walk } from './batches.ts'
import { checkIndexName, fieldIndexesOf } from './declarations.ts'
import type { Catalog, Version } from './definition.ts'
import { ENTRY_GRACE_SECONDS, entryTtl, type Index } from './layout.ts'
import { buildEverywhere, checkPartitions, finishDrops } from './partition-passes.ts'
import { Copy, isCopyOf, Master } from './partitions.ts'
import { parseRecord } from './record-json.ts'
import type { Judge, Records } from './records.ts'
import { verifyIndex } from './schema-changes.ts'
import { buildTotal, deleteAllEmptyGroups, wrongTotals } from './totals.ts'
import type { CheckResult, MaintenanceOptions, Progress } from './types.ts'
import { MissortedFields } from './untyped-fields.ts'

/** An entry's TTL counts from its commit, which can follow the read of the record's TTL by a transaction's timeout. */
const EXPIRING_SECONDS = ENTRY_GRACE_SECONDS + LIMITS.requestTimeoutMsMax / 1000

export async function build(
  catalog: Catalog,
  records: Pick<Records<unknown, unknown>, 'newJudge' | 'reread'>,
  all: MaintenanceOptions,
): Promise<void> {
  const { onProgress, ...options } = all
  const since = await retrying(catalog, options, (request) => catalog.register(request, true))
  if (catalog instanceof Master)
    await finishDrops(catalog, since, (copy, name) => deleteOldKeys(copy, name, options), options)
  const declared = since.definition.indexes.filter(({ name }) => catalog.declarationOf(name))
  const unbuilt = declared.filter(({ ready }) => !ready)
  const judge = records.newJudge()
  let counted: ReturnType<typeof reporter> | undefined
  const report = (): ReturnType<typeof reporter> => {
    // A partitioned collection reports its partitions instead.
    counted ??= reporter(catalog, catalog.layout.records, catalog instanceof Master ? undefined : onProgress, options)
    return counted
  }
  const fillPart = async (part: Catalog, index: Index, version: Version): Promise<BuildResult> =>
    await fill(part, index, version, judge, await report(), options)
  let failure: Error | undefined
  // An index that cannot be built does not hold up the others.
  for (const index of declared) {
    let built: BuildResult = {}
    if (!index.ready && catalog instanceof Master) built = await buildEverywhere(catalog, index, since, fillPart, all)
    else if (!index.ready) built = await fillPart(catalog, index, since)
    let { error, hasJudgedAll = false } = built
    for (const each of judge === undefined ? [] : fieldIndexesOf(index))
      error ??= await verifyIndex(catalog, each, since, records.reread, hasJudgedAll, report, all)
    failure ??= error
  }
  if (failure !== undefined) throw failure
  if (unbuilt.length === 0) return
  const { indexes } = (await retrying(catalog, options, (request) => catalog.load(request()))).definition
  const dropped = unbuilt.find((index) => !indexes.some((each) => each.ready && isCopyOf(each, index)))
  if (dropped !== undefined) throw wasDropped(dropped)
}

/** Builds an index or a total from the records of one collection or partition. */
async function fill(
  catalog: Catalog,
  index: Index,
  since: Version,
  judge: Judge | undefined,
  report: (progress: Omit<Progress, 'total'>) => void,
  options: RequestOptions,
): Promise<BuildResult> {
  await deleteOldKeys(catalog, index.name, options)
  // A record that the schema rejects is indexed as it is stored.
  const judgeIndex: Judge | undefined =
    judge && (async (...record) => (await judge(...record)).filter((each) => each.index !== undefined))
  return await (index.total ? buildTotal : buildIndex)(catalog, index, since, judgeIndex, report, options)
}

export async function check(
  catalog: Catalog,
  repairs: boolean,
  judge: Judge | undefined,
  all: MaintenanceOptions,
): Promise<CheckResult> {
  const { onProgress: _, ...options } = all
  const root = catalog instanceof Copy ? catalog.master : catalog
  const since = await retrying(catalog, options, (request) =>
    repairs && root.declared.length > 0 ? root.register(request) : root.load(request()),
  )
  const checkPart = (part: Catalog, version: Version, own: MaintenanceOptions): Promise<CheckResult> =>
    checkRecords(part, version, repairs, judge, own)
  if (!(root instanceof Master)) return await checkPart(root, since, all)
  return await checkPartitions(root, catalog instanceof Copy ? catalog : undefined, since, repairs, checkPart, all)
}

/** Compares the records with the entries, then the entries with the records, and then the records with the totals. */
async function checkRecords(
  catalog: Catalog,
  since: Version,
  repairs: boolean,
  judge: Judge | undefined,
  { onProgress, ...options }: MaintenanceOptions,
): Promise<CheckResult> {
  const { layout } = catalog
  const { definition } = since
  const pass = new RecordPass(catalog, repairs, definition.indexes, judge)
  pass.checksPartition = true
  const missorted = new MissortedFields(layout)
  pass.onEntry = (index, key, id) => missorted.add(index, key, id)
  const counts = { records: 0, entries: 0 }
  const counter = async (phase: 'records' | 'entries'): Promise<(items: readonly EntryOf[]) => void> => {
    const report = await reporter(catalog, layout[phase], onProgress, options)
    return ({ length }) => {
      counts[phase] += length
      report({ phase, done: counts[phase] })
    }
  }
  const countRecords = await counter('records')
  let recordBytes = 0
  const onDone = (items: readonly EntryOf[]): void => {
    recordBytes += meanBytes(items) * items.length
    countRecords(items)
  }
  const { keysMax, weigh } = pass
  await walk(
    catalog,
    { since, range: layout.allRecords, keysMax, weigh, step: (batch) => pass.step(batch), onDone },
    options,
  )
  recordBytes /= Math.max(1, counts.records)
  const found = { missing: pass.missing, extra: 0 }
  let groupKeys = 0
  const step = async (batch: Batch): Promise<'done'> => {
    const totals = batch.version.definition.indexes.flatMap((index) => (index.total ? layout.prefixOf(index) : []))
    const isEntry = ({ key }: EntryOf): boolean => !totals.some((prefix) => utf8DecodeLossy(key).startsWith(prefix))
    const items = batch.items.filter(isEntry)
    for (const fault of await compareEntries(catalog, { ...batch, items }, recordBytes, repairs)) found[fault]++
    groupKeys += batch.items.length - items.length
    return 'done'
  }
  const entries = { since, range: { prefix: layout.entries }, step }
  await walk(catalog, { ...entries, onDone: await counter('entries') }, options)
  counts.entries -= groupKeys
  const wrong = definition.indexes.some(({ total, ready }) => total && ready) ? await wrongTotals(catalog, options) : []
  const pending = definition.indexes.filter(({ name, ready }) => !ready || (repairs && wrong.includes(name)))
  for (const index of repairs ? definition.indexes : []) {
    // The raw writes may have brought back records from before a change of the schema.
    await retrying(catalog, options, (request) => catalog.client.del(layout.verifiedOf(index), request()))
    if (index.total) await repairTotal(catalog, index, since, !pending.includes(index), options)
    else if (!index.ready && pass.isComplete(index))
      await retrying(catalog, options, (next) => catalog.markReady(index, since, next))
  }
  // A write may have dropped an index during its repair.
  const { indexes } =
    repairs && pending.length > 0
      ? (await retrying(catalog, options, (request) => catalog.load(request()))).definition
      : definition
  const unbuilt = pending
    .filter((index) => !indexes.some((each) => each.ready && isCopyOf(each, index)))
    .map(({ name }) => name)
  for (const { name } of catalog.declared)
    if (!definition.indexes.some((each) => each.name === name) && counts.records > 0) unbuilt.push(name)
  const invalid = [...pass.invalid, ...missorted.found].slice(0, LISTED_MAX)
  const totals = { wrongTotals: wrong.map((total) => ({ total })), divergedPartitions: [] }
  return { ...counts, ...found, duplicates: pass.duplicates, invalid, unbuilt, ...totals }
}

/** Raw writes may also have disturbed a build, so that starts again too. */
async function repairTotal(
  catalog: Catalog,
  total: Index,
  since: Version,
  isExact: boolean,
  options: RequestOptions,
): Promise<void> {
  if (isExact) return await deleteAllEmptyGroups(catalog, total, since, options)
  await retrying(catalog, options, (request) => catalog.renew(total, since, request))
  await fill(catalog, total, since, undefined, () => {}, options)
}

type Fault = 'missing' | 'extra'

/** An entry that is extra or has the wrong TTL. One that would expire before its record counts as missing. */
interface Suspect {
  readonly item: EntryOf
  readonly fault: Fault | undefined
  readonly repair: BatchOperation
}

/**
 * Returns the faults of the entries, and corrects them with `repairs`. A write that makes a record match an entry, or
 * changes its TTL, also writes that entry. An entry whose revision is unchanged since before the record was read is thus
 * really wrong, however often the record changes, and its repair needs no transaction.
 */
async function compareEntries(catalog: Catalog, batch: Batch, recordBytes: number, repairs: boolean): Promise<Fault[]> {
  const suspects = (await findSuspects(catalog, batch, recordBytes)).filter(
    ({ fault }) => repairs || fault !== undefined,
  )
  if (suspects.length === 0) return []
  const operations = suspects.map(({ item, repair }) => (repairs ? repair : ({ op: 'get', key: item.key } as const)))
  const results = await retrying(catalog, batch.options, (request) => {
    catalog.requireClusterOf(batch.version)
    return catalog.client.batch(operations, request())
  })
  return suspects.flatMap(({ item, fault }, i) => {
    const result = present(results[i], 'a result')
    if (!result.ok && result.error.code !== 'PRECONDITION_FAILED') throw result.error
    return fault !== undefined && result.ok && (repairs || result.revision === item.revision) ? [fault] : []
  })
}

async function findSuspects(
  catalog: Catalog,
  { items, version, options }: Batch,
  recordBytes: number,
): Promise<Suspect[]> {
  const { layout } = catalog
  const suspects: Suspect[] = []
  const unconfirmed = new Set(items)
  const byId = new Map<string, { readonly item: EntryOf; readonly key: string; readonly index: Index }[]>()
  for (const item of items) {
    const key = utf8Decode(item.key) ?? ''
    const id = layout.idIn(item.value)
    const index = version.definition.indexes.find((each) => key.startsWith(layout.prefixOf(each)))
    if (id !== undefined && index !== undefined) byId.set(id, [...(byId.get(id) ?? []), { item, key, index }])
  }
  for await (const [id, stored] of readRecords(catalog, [...byId.keys()], recordBytes, options)) {
    const record = parseRecord(stored?.value)
    const lifetime = entryTtl(stored?.expiresIn)
    for (const { item, key, index } of byId.get(id) ?? []) {
      if (!layout.keysOf(index, id, record).includes(key)) continue
      unconfirmed.delete(item)
      const seconds = item.expiresIn ?? Number.POSITIVE_INFINITY
      const wanted = lifetime.ttl ?? Number.POSITIVE_INFINITY
      if (seconds >= wanted - ENTRY_GRACE_SECONDS / 2 && seconds <= wanted + EXPIRING_SECONDS) continue
      const isEarly = seconds < (stored?.expiresIn ?? Number.POSITIVE_INFINITY)
      const repair = { op: 'put', key, value: id, ifRevision: item.revision, ...lifetime } as const
      suspects.push({ item, fault: isEarly ? 'missing' : undefined, repair })
    }
  }
  for (const item of unconfirmed) {
    if (item.expiresIn !== undefined && item.expiresIn <= EXPIRING_SECONDS) continue
    suspects.push({ item, fault: 'extra', repair: { op: 'delete', key: item.key, ifRevision: item.revision } })
  }
  return suspects
}

/** Also deletes the entries that an interrupted call has left. */
export async function dropIndex(catalog: Catalog, name: string, options: RequestOptions): Promise<boolean> {
  checkIndexName(name)
  let existed = false
  const onFound = (): void => {
    existed = true
  }
  const since = await retrying(catalog, options, (request) => catalog.drop(name, request, onFound))
  if (catalog instanceof Master)
    await finishDrops(catalog, since, (copy, each) => deleteOldKeys(copy, each, options), options)
  await deleteOldKeys(catalog, name, options)
  return existed
}

/** Deletes the entries and the progress of the earlier generations with this name. */
async function deleteOldKeys(catalog: Catalog, name: string, options: RequestOptions): Promise<void> {
  const { client, layout } = catalog
  await retrying(catalog, options, async (request) => {
    const keys = await Array.fromAsync(client.keys({ ...request(), prefix: `${layout.builds}${name}/` }), (key) =>
      utf8DecodeLossy(key),
    )
    if (keys.length === 0) return
    // A total whose position is deleted would count its records twice.
    const current = (await catalog.load(request())).definition.indexes.map((index) => layout.progressOf(index))
    for (const key of keys) if (!current.some((position) => key.startsWith(position))) await client.del(key, request())
  })
  const prefix = `${layout.entries}${name}/`
  for (let start: string | undefined = prefix; start !== undefined;) {
    const range = { prefix, start }
    start = await retrying(catalog, options, async (request): Promise<string | undefined> => {
      let key: string | undefined
      for await (const found of client.keys({ ...request(), ...range, limit: 1 })) key = utf8Decode(found)
      const generationEnd = key?.indexOf('/', prefix.length) ?? -1
      if (key === undefined || generationEnd < 0) return key && `${key}\0`
      const generation = key.slice(0, generationEnd + 1)
      // Another process may have added the name again. Its generation was stored before its first entry.
      const { indexes } = (await catalog.load(request())).definition
      if (!indexes.some((index) => layout.prefixOf(index) === generation))
        await client.deleteRange({ ...request(), prefix: generation })
      return `${generation.slice(0, -1)}0`
    })
  }
}
