/** Walks a key range in small transactions, beside other writers and through short outages. */
import { LIMITS, present } from '../../base/index.ts'
import type { Bytes, EntryOf, RequestOptions } from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import type { Catalog, Definition, Stored, Version } from './definition.ts'
import type { MaintenanceOptions, Progress } from './types.ts'

/** The default time for one batch, including its retries. */
const STEP_MS = 30_000
const BATCH_KEYS_MAX = LIMITS.scanPageItemsMax
/** Batches grow beyond this only while they are quick, because a schema can take long over each record. */
const SLOW_KEYS_MAX = BATCH_KEYS_MAX / 2
export const BATCH_BYTES_MAX = 4 * 1024 * 1024
const RETRY_PAUSE_MS = 200

export interface Batch {
  readonly items: readonly EntryOf[]
  /** Read after the items. */
  readonly version: Version
  /** The options of a request, with the time that is left for the batch. */
  readonly request: () => RequestOptions
  /** The options of the whole operation. */
  readonly options: RequestOptions
}

/** After `again`, the walk reads the batch again. After `conflict`, it reads only its first half. */
export type StepResult = 'done' | 'again' | 'conflict' | 'stop'

export interface Walk {
  /** The definition at the start of the operation, which must end in the same cluster. */
  readonly since: Version
  readonly range: { readonly prefix: string; readonly start?: Bytes }
  /** The most keys that one transaction can take. */
  readonly keysMax?: number
  /** The conditions or writes that an item adds to the transaction, if that varies with its number of entries. */
  readonly weigh?: (item: EntryOf, definition: Definition) => number
  readonly step: (batch: Batch) => Promise<StepResult>
  readonly onDone?: (items: readonly EntryOf[]) => void
}

/** Returns whether it reached the end of the range. */
export async function walk(catalog: Catalog, plan: Walk, options: RequestOptions): Promise<boolean> {
  let keysMax = Math.min(BATCH_KEYS_MAX, plan.keysMax ?? BATCH_KEYS_MAX)
  let { range } = plan
  const { clock } = catalog.scope.world
  for (let limit = Math.min(keysMax, SLOW_KEYS_MAX); ;) {
    const startedMs = clock.nowMs()
    const items = await retrying(catalog, options, async (request) => {
      for (;;) {
        const found: EntryOf[] = []
        let bytes = 0
        for await (const item of catalog.client.scan({ ...request(), ...range, limit })) {
          found.push(item)
          bytes += item.value.length
          if (bytes > BATCH_BYTES_MAX) break
        }
        const version = found.length === 0 ? undefined : await catalog.load(request())
        catalog.requireClusterOf(plan.since)
        if (version === undefined) return found
        if (version.definition.indexes.some(({ multiEntry }) => multiEntry)) {
          let weight = 2
          const excess = found.findIndex((item) => {
            weight += plan.weigh?.(item, version.definition) ?? 0
            return weight > LIMITS.batchOpsMax
          })
          if (excess > 0) found.length = limit = excess
        }
        const batch = { items: found, version, request, options }
        const result = await plan.step(batch).catch((error: unknown): StepResult => {
          if (!isTooLarge(error) || found.length === 1) throw error
          // The entries of the batch are too long, or lie in too many shards.
          keysMax = Math.ceil(found.length / 2)
          return 'conflict'
        })
        if (result === 'done' || result === 'stop') return result === 'done' ? found : undefined
        // Another attempt would be cut short, and report that the cluster does not respond.
        if ((request().timeout ?? 0) < (options.timeout ?? STEP_MS) / 10) throw keptChanging(catalog)
        if (result === 'conflict') limit = Math.ceil(found.length / 2)
      }
    })
    if (items === undefined || items.length === 0) return items !== undefined
    plan.onDone?.(items)
    const isQuick = clock.nowMs() - startedMs < (options.timeout ?? STEP_MS) / 8
    limit = Math.min(keysMax, 2 * limit, isQuick ? BATCH_KEYS_MAX : SLOW_KEYS_MAX)
    range = { ...range, start: Uint8Array.of(...present(items.at(-1), 'the last key').key, 0) }
  }
}

export function isTooLarge(error: unknown): boolean {
  return error instanceof FlotillaError && error.code === 'BATCH_TOO_LARGE'
}

function keptChanging({ layout }: Catalog): FlotillaError {
  const message = `a record of ${layout.title} changed during every attempt to process it`
  const hint = 'pause its writers, or increase the timeout'
  return new FlotillaError({ code: 'TRANSACTION_CONFLICT', message, hint, outcome: 'none', retryable: true })
}

/** Runs an idempotent step, and repeats it after transient errors until `timeout`. */
export async function retrying<T>(
  catalog: Catalog,
  options: RequestOptions,
  step: (request: () => RequestOptions) => Promise<T>,
): Promise<T> {
  const { clock } = catalog.scope.world
  const stepMs = options.timeout ?? STEP_MS
  const untilMs = clock.nowMs() + stepMs
  const left = catalog.deadline(options, STEP_MS)
  // A request whose reply is lost waits for its whole timeout, and must leave time for another.
  const request = (): RequestOptions => {
    const { timeout = 1, ...rest } = left()
    return { ...rest, timeout: Math.min(timeout, Math.ceil(stepMs / 3)) }
  }
  for (;;) {
    try {
      return await step(request)
    } catch (error) {
      const isTransient =
        error instanceof FlotillaError &&
        (error.retryable || error.outcome === 'unknown') &&
        error.reason !== 'cluster-replaced' &&
        error.code !== 'TRANSACTION_CONFLICT'
      if (!isTransient || options.signal?.aborted || clock.nowMs() + RETRY_PAUSE_MS >= untilMs) throw error
      await catalog.pause(RETRY_PAUSE_MS, options)
    }
  }
}

/** Reads records with their TTLs. `recordBytes` estimates their size, so that large ones need bounded memory and time per step. */
export async function* readRecords(
  catalog: Catalog,
  ids: readonly string[],
  recordBytes: number,
  options: RequestOptions,
): AsyncIterable<readonly [id: string, record: Stored | undefined]> {
  const countFor = (bytes: number): number => Math.min(LIMITS.batchOpsMax, Math.ceil(BATCH_BYTES_MAX / bytes))
  for (let done = 0, count = countFor(recordBytes); done < ids.length;) {
    const records = await retrying(catalog, options, (request) => {
      const group = ids.slice(done, done + count)
      // This applies to a retry, because the records may be too large for the link or for one response.
      count = Math.ceil(group.length / 16)
      return catalog.readRecords(group, request()).catch((error: unknown) => {
        if (isTooLarge(error) && group.length > 1) return []
        throw error
      })
    })
    if (records.length > 0) count = countFor(meanBytes(records))
    for (const record of records) yield [present(ids[done++], 'an id'), record]
  }
}

export function meanBytes(records: readonly (Stored | undefined)[]): number {
  return records.reduce((sum, record) => sum + (record?.value.length ?? 0), 0) / Math.max(1, records.length)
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
