/**
 * Notices when a schema has begun to normalise a field of a ready index, so that queries would miss older records.
 *
 * A schema is an arbitrary function, and reading every record at each start would cost too much. `build` therefore passes
 * variants of a few records through the schema, and notes which kinds of variant it changes. If one of those kinds is new
 * for the index, it reads all records, and rejects unless they are stored as they read. The kinds that have passed are
 * stored with the index. Only `rebuild` clears that list, so neither a rollback nor a service with another schema
 * repeats a pass.
 *
 * A value that the schema replaces outright, as `catch` does, is no finding: newer code may have written it. Nor is the
 * spelling of a time, which another language may write at any moment. `check` reports both.
 */
import type { RequestOptions } from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { indexFailed, LISTED_MAX } from './backfill.ts'
import { type Batch, retrying, walk } from './batches.ts'
import type { Catalog, Version } from './definition.ts'
import type { Index } from './layout.ts'
import { Master, sumOverParts } from './partitions.ts'
import { fieldOf, parseRecord } from './record-json.ts'
import type { Reread } from './records.ts'
import { withField } from './schema-forms.ts'
import type { InvalidRecord, MaintenanceOptions, Progress } from './types.ts'

const SAMPLES = 3
const SAMPLED_PARTITIONS_MAX = 10

/**
 * Returns the error to report, if some records are not stored as the schema now reads them. With `hasJudgedAll`, the
 * build of the index has just applied a stricter test to every record.
 */
export async function verifyIndex(
  catalog: Catalog,
  index: Index,
  since: Version,
  reread: Reread,
  hasJudgedAll: boolean,
  reporter: () => Promise<(progress: Omit<Progress, 'total'>) => void>,
  all: MaintenanceOptions,
): Promise<FlotillaError | undefined> {
  const { onProgress: _, ...options } = all
  const { client, layout } = catalog
  const samples: unknown[] = []
  let parts = 0
  for await (const part of catalog instanceof Master ? catalog.listPatiently(options) : [catalog]) {
    samples.push(...(await retrying(part, options, (request) => samplesOf(part, index, request))))
    if (samples.length >= SAMPLES || ++parts === SAMPLED_PARTITIONS_MAX) break
  }
  const kinds = await normalisations(samples, index, reread)
  if (kinds.size === 0) return undefined
  const key = layout.verifiedOf(index)
  const stored = parseRecord(await retrying(catalog, options, (request) => client.get(key, request())))
  const verified = new Set<unknown>(Array.isArray(stored) ? stored : [])
  if (kinds.isSubsetOf(verified)) return undefined
  const report = await reporter()
  let done = 0
  const isMisread = async (record: unknown, fields: readonly string[]): Promise<boolean> => {
    for (const field of fields)
      if (!isTime(fieldOf(record, field)) && (await reread(record, { ...index, fields: [field] })).problem) return true
    return false
  }
  let error: FlotillaError | undefined
  const verify = async (part: Catalog): Promise<number> => {
    const invalid: InvalidRecord[] = []
    const step = async ({ items }: Batch): Promise<'done' | 'stop'> => {
      for (const item of items) {
        const record = parseRecord(item.value)
        const { problem } = await reread(record, index)
        if (problem !== undefined && (await isMisread(record, index.fields)))
          invalid.push({ index: index.name, id: part.layout.shownIdOf(item.key), message: problem })
        if (invalid.length === LISTED_MAX) return 'stop'
      }
      done += items.length
      report({ phase: 'records', index: index.name, done })
      return 'done'
    }
    if (error === undefined) await walk(part, { since, range: part.layout.allRecords, step }, options)
    if (invalid.length > 0)
      error ??= indexFailed(part.layout, index, 'does not match the schema', { duplicates: [], invalid })
    return invalid.length
  }
  if (!hasJudgedAll) await sumOverParts(catalog, all, verify)
  if (error !== undefined) return error
  try {
    await client.put(key, JSON.stringify([...verified.union(kinds)]), options)
  } catch (error) {
    // The list only saves the next pass. A reader may have no right to write it, or the disk no room.
    if (!(error instanceof FlotillaError) || options.signal?.aborted) throw error
  }
  return undefined
}

/** The first records, and the first ones of the index if that has none of them. */
async function samplesOf({ client, layout }: Catalog, index: Index, request: () => RequestOptions): Promise<unknown[]> {
  const first = (range: { readonly prefix: string }) =>
    Array.fromAsync(client.scan({ ...request(), ...range, limit: SAMPLES }))
  const records = (await first(layout.allRecords)).map(({ value }) => parseRecord(value))
  if (records.length < SAMPLES || records.some((record) => layout.keysOf(index, '', record).length > 0)) return records
  const ids = (await first({ prefix: layout.prefixOf(index) })).flatMap(({ value }) => layout.idIn(value) ?? [])
  return [
    ...records,
    ...(
      await client.getMany(
        ids.map((id) => layout.records + id),
        request(),
      )
    ).map(parseRecord),
  ]
}

/** The kinds of change that the schema makes, each as `KIND FIELD`. */
async function normalisations(samples: readonly unknown[], index: Index, reread: Reread): Promise<Set<string>> {
  const found = new Set<string>()
  for (const field of index.fields) {
    const only = { ...index, fields: [field] }
    const kinds = new Set<string>()
    let isMisread = false
    for (const sample of samples) {
      const { form, problem } = await reread(sample, only)
      const value = fieldOf(form, field)
      isMisread ||= problem !== undefined && !isTime(value)
      for (const [kind, variant] of variantsOf(value))
        if (!kinds.has(kind) && (await reread(withField(form, field.split('.'), variant), only)).problem !== undefined)
          kinds.add(kind)
    }
    if (isMisread && kinds.size === 0) kinds.add('other')
    for (const kind of kinds) found.add(`${kind} ${field}`)
  }
  return found
}

function isTime(value: unknown): boolean {
  const [first] = [value].flat()
  return typeof first === 'string' && /^\d{4}-\d\d-\d\d([T ][\d:.,+\-Z ]+)?$/.test(first)
}

function variantsOf(value: unknown): [kind: string, variant: unknown][] {
  const variants: [string, unknown][] = [['missing', undefined]]
  if (Array.isArray(value))
    for (const [kind, element] of variantsOf(value[0]).slice(variants.length)) variants.push([kind, [element]])
  else if (typeof value === 'number') variants.push(['fraction', value + 0.123456789])
  else if (typeof value === 'string' && !isTime(value))
    variants.push(
      ['case', value.toUpperCase()],
      ['case', value.toLowerCase()],
      ['case', `Aa${value}`],
      ['space', ` ${value} `],
      ['characters', `+(e\u0301 \u00e9)-.${value}/`],
    )
  return variants
}
