/** The operations on a whole collection. Each runs beside writers, in small steps, and can be repeated after a crash. */
import { LIMITS, present, utf8Decode } from '../../base/index.ts'
import {
  type BatchOperation,
  type EntryOf,
  invalidArgument,
  type RequestOptions,
  type TxnCondition,
} from '../../client/index.ts'
import { type BuildResult, buildIndex, LISTED_MAX, RecordPass } from './backfill.ts'
import { type Batch, meanBytes, readRecords, retrying, walk } from './batches.ts'
import { type Catalog, checkIndexName, currentOf, type Definition } from './definition.ts'
import { ENTRY_GRACE_SECONDS, entryTtl, type Index } from './layout.ts'
import { parseRecord } from './record-json.ts'
import type { Judge, Records } from './records.ts'
import { verifyIndex } from './schema-changes.ts'
import type { CheckResult, MaintenanceOptions, Progress } from './types.ts'
import { MissortedFields } from './untyped-fields.ts'
import { entryChanges, readKeys, writeAlone } from './writes.ts'

/** An entry's TTL counts from its commit, which can follow the read of the record's TTL by a transaction's timeout. */
const EXPIRING_SECONDS = ENTRY_GRACE_SECONDS + LIMITS.requestTimeoutMsMax / 1000

export async function build(
  catalog: Catalog,
  records: Pick<Records<unknown, unknown>, 'newJudge' | 'reread'>,
  { onProgress, ...options }: MaintenanceOptions,
): Promise<void> {
  const since = await retrying(catalog, options, (request) => catalog.register(request, true))
  const declared = since.definition.indexes.filter(({ name }) => catalog.declarationOf(name))
  const unbuilt = declared.filter(({ ready }) => !ready)
  const judge = records.newJudge()
  let counted: ReturnType<typeof reporter> | undefined
  const report = (): ReturnType<typeof reporter> => {
    counted ??= reporter(catalog, catalog.layout.records, onProgress, options)
    return counted
  }
  let failure: Error | undefined
  // An index that cannot be built does not hold up the others.
  for (const index of declared) {
    let built: BuildResult = {}
    if (!index.ready) {
      await deleteOldEntries(catalog, index.name, options)
      built = await buildIndex(catalog, index, since, judge, await report(), options)
    }
    let { error, hasJudgedAll = false } = built
    if (judge !== undefined)
      error ??= await verifyIndex(catalog, index, since, records.reread, hasJudgedAll, report, options)
    failure ??= error
  }
  if (failure !== undefined) throw failure
  if (unbuilt.length === 0) return
  const current = (await retrying(catalog, options, (request) => catalog.load(request()))).definition
  const dropped = unbuilt.find((index) => currentOf(current, index) === undefined)
  if (dropped !== undefined)
    throw invalidArgument(
      `the index ${dropped.name} was dropped while it was being built`,
      'dropIndex does that, and so does a write that it cannot index from code that does not declare it; build() again names that record',
    )
}

/** Compares the records with the entries, and then the entries with the records. */
export async function check(
  catalog: Catalog,
  repairs: boolean,
  judge: Judge | undefined,
  all: MaintenanceOptions,
): Promise<CheckResult> {
  const { onProgress, ...options } = all
  const { layout } = catalog
  const since = await retrying(catalog, options, (request) =>
    repairs && catalog.declared.length > 0 ? catalog.register(request) : catalog.load(request()),
  )
  const { definition } = since
  const pass = new RecordPass(catalog, repairs, definition.indexes, judge)
  const missorted = new MissortedFields(layout)
  pass.onEntry = (index, key, id) => missorted.add(index, key, id)
  const counts = { records: 0, entries: 0 }
  const counter = async (phase: Progress['phase']): Promise<(items: readonly EntryOf[]) => void> => {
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
  const step = async (batch: Batch): Promise<'done'> => {
    for (const fault of await compareEntries(catalog, batch, recordBytes, repairs)) found[fault]++
    return 'done'
  }
  const entries = { since, range: { prefix: layout.entries }, step }
  await walk(catalog, { ...entries, onDone: await counter('entries') }, options)
  const unbuilt: string[] = []
  for (const index of definition.indexes) {
    // The raw writes may have brought back records from before a change of the schema.
    if (repairs) await retrying(catalog, options, (request) => catalog.client.del(layout.verifiedOf(index), request()))
    if (index.ready) continue
    if (repairs && pass.isComplete(index))
      await retrying(catalog, options, (next) => catalog.markReady(index, since, next))
    else unbuilt.push(index.name)
  }
  for (const { name } of catalog.declared)
    if (!definition.indexes.some((each) => each.name === name) && counts.records > 0) unbuilt.push(name)
  const invalid = [...pass.invalid, ...missorted.found].slice(0, LISTED_MAX)
  return { ...counts, ...found, duplicates: pass.duplicates, invalid, unbuilt }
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
  const { client, layout } = catalog
  let existed = false
  const onFound = (): void => {
    existed = true
  }
  await retrying(catalog, options, (request) => catalog.drop(name, request, onFound))
  await deleteOldEntries(catalog, name, options)
  await retrying(catalog, options, (request) =>
    client.deleteRange({ ...request(), prefix: `${layout.builds}${name}/` }),
  )
  return existed
}

/** Deletes the entries of the dropped indexes with this name. */
async function deleteOldEntries(catalog: Catalog, name: string, options: RequestOptions): Promise<void> {
  const { client, layout } = catalog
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

export async function clear(catalog: Catalog, options: RequestOptions): Promise<number> {
  const { client, layout } = catalog
  const run = catalog.randomName() + catalog.randomName()
  let attempts = 0
  let deleted = 0
  const step = async ({ items, version, request }: Batch): Promise<'done' | 'conflict'> => {
    const { indexes } = version.definition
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
    const write = { id, kind: 'del', next: () => undefined, ttl: undefined, keepsTtl: false } as const
    if ((await writeAlone(catalog, write, request())).existed) deleted++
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
  return deleted
}

function keysMaxFor(indexes: readonly Index[]): number {
  return Math.floor((LIMITS.batchOpsMax - 1) / (1 + indexes.length))
}

/** Counts the keys under the prefix, if there is a listener. */
export async function reporter(
  catalog: Catalog,
  prefix: string,
  onProgress: MaintenanceOptions['onProgress'],
  options: RequestOptions,
): Promise<(progress: Omit<Progress, 'total'>) => void> {
  if (onProgress === undefined) return () => {}
  const total = await retrying(catalog, options, (request) => catalog.client.count({ ...request(), prefix }))
  return (progress) => onProgress({ ...progress, total: Math.max(total, progress.done) })
}
