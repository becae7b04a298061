/**
 * Writes many records in order, each atomically. A run of writes commits as one predicted transaction. After a conflict the
 * run is halved, down to an ordinary write, which takes its turn among other writers and explains a rejection.
 */
import { errorMessage, LIMITS, present } from '../../base/index.ts'
import { invalidArgument, type RequestOptions, throwIfAborted } from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { type Batch, isTooLarge, retrying, walk } from './batches.ts'
import type { Catalog, Stored } from './definition.ts'
import { reporter } from './maintenance.ts'
import { own } from './record-json.ts'
import type { MaintenanceOptions, RecordTtl } from './types.ts'
import { tryPredicted, type Write, type Written, writeAlone } from './writes.ts'

const RUN_RECORDS_MAX = LIMITS.batchOpsMax - 1
/** Ends a run early, so that large records need bounded memory. */
const RUN_CHARS_MAX = LIMITS.batchBytesMax
const SHOWN_CHARS_MAX = 100

class BulkWriter {
  /** The number of records that were written. */
  written = 0
  /** Whether the last run replaced a record. */
  hasReplaced = false
  readonly #catalog: Catalog
  readonly #options: RequestOptions
  #sizeMax: number = RUN_RECORDS_MAX

  constructor(catalog: Catalog, options: RequestOptions) {
    this.#catalog = catalog
    this.#options = options
  }

  /** `guesses` predicts the stored versions of the first records, and saves reading them. */
  async write(writes: readonly Write[], guesses: readonly (Stored | undefined)[]): Promise<void> {
    const catalog = this.#catalog
    let olds = guesses
    let size = this.#sizeMax
    const attempt = async (run: readonly Write[], request: () => RequestOptions): Promise<Written[] | undefined> => {
      const first = present(run[0], 'a write')
      if (run.length > 1) {
        const version = await catalog.forWrites(request)
        if (olds.length < 2)
          olds = await catalog.readRecords(
            run.map(({ id }) => id),
            request(),
          )
        const results = await tryPredicted(catalog, version, run.slice(0, olds.length), olds, request)
        if (results === undefined) catalog.forget(version)
        if (results?.length !== 0) return results
      }
      return [
        await writeAlone(catalog, first, request()).catch((error) =>
          Promise.reject(stoppedAt(catalog, first.id, error)),
        ),
      ]
    }
    this.hasReplaced = false
    for (let done = 0; done < writes.length;) {
      const run = writes.slice(done, done + size)
      const isGuess = olds.length > 0
      const results = await retrying(catalog, this.#options, (request) => attempt(run, request)).catch((error) => {
        if (!isTooLarge(error) || run.length === 1) throw error
        this.#sizeMax = Math.ceil(run.length / 2)
        return undefined
      })
      size = Math.min(
        this.#sizeMax,
        results !== undefined ? 2 * results.length : isGuess ? size : Math.ceil(run.length / 2),
      )
      olds = results === undefined ? [] : olds.slice(results.length)
      for (const { existed, text } of results ?? []) {
        done++
        if (text !== undefined) this.written++
        this.hasReplaced ||= existed
      }
    }
  }
}

/** `encode` returns the write of a value and about its length, or throws. */
export async function putMany<Input>(
  catalog: Catalog,
  records: Iterable<readonly [string, Input]> | AsyncIterable<readonly [string, Input]>,
  encode: (value: Input) => { readonly next: Write['next']; readonly chars: number },
  { onProgress, ttl, ...options }: MaintenanceOptions & RecordTtl,
): Promise<number> {
  if (typeof records !== 'object' || !(Symbol.iterator in Object(records) || Symbol.asyncIterator in Object(records)))
    throw invalidArgument('the first argument of putMany must be an iterable of [id, value]', 'see Object.entries')
  const writer = new BulkWriter(catalog, options)
  const known = Number(own(records, 'length') ?? (records as { size?: number }).size ?? 0)
  let run: Write[] = []
  let runChars = 0
  const flush = async (): Promise<void> => {
    const writes = run
    run = []
    runChars = 0
    if (writes.length === 0) return
    await writer.write(writes, writer.hasReplaced ? [] : writes.map(() => undefined))
    onProgress?.({ phase: 'records', done: writer.written, total: Math.max(known, writer.written) })
  }
  try {
    for await (const record of records) {
      throwIfAborted(options.signal)
      if (!Array.isArray(record) || record.length !== 2)
        throw invalidArgument('a record of putMany must be [id, value]')
      const [id, value] = record
      try {
        catalog.layout.record(id)
        const { next, chars } = encode(value)
        run.push({ kind: 'put', id, next, ttl, keepsTtl: false })
        runChars += chars
      } catch (error) {
        throw stoppedAt(catalog, String(id), error)
      }
      if (run.length === RUN_RECORDS_MAX || runChars >= RUN_CHARS_MAX) await flush()
    }
  } finally {
    // The records before a bad one are written.
    await flush()
  }
  return writer.written
}

export async function migrate(
  catalog: Catalog,
  nextOf: (id: string) => Write['next'],
  { onProgress, ...options }: MaintenanceOptions,
): Promise<number> {
  const { layout } = catalog
  const writer = new BulkWriter(catalog, options)
  const since = await retrying(catalog, options, (request) => catalog.load(request()))
  const report = await reporter(catalog, layout.records, onProgress, options)
  let done = 0
  const step = async ({ items }: Batch): Promise<'done'> => {
    const writes = items.map(({ key }): Write => {
      const id = layout.idOf(key)
      if (id !== undefined) return { kind: 'migrate', id, next: nextOf(id), ttl: undefined, keepsTtl: true }
      throw stoppedAt(catalog, layout.shownIdOf(key), invalidArgument('its id is not UTF-8'))
    })
    await writer.write(writes, items)
    done += items.length
    return 'done'
  }
  await walk(
    catalog,
    { since, range: layout.allRecords, step, onDone: () => report({ phase: 'records', done }) },
    options,
  )
  return writer.written
}

/** Names the record, in the message and as the first of `details.ids`. */
function stoppedAt({ layout }: Catalog, id: string, cause: unknown): unknown {
  if ((cause as Error)?.name === 'AbortError') return cause
  const error = cause instanceof FlotillaError ? cause : invalidArgument(errorMessage(cause))
  const message = `stopped at the record ${JSON.stringify(id.slice(0, SHOWN_CHARS_MAX))}: ${error.message}`
  const ids = [...new Set([id, ...((own(error.details, 'ids') ?? []) as string[])])]
  const details = { ...(error.details as object), collection: layout.name, ids }
  return new FlotillaError({ ...error, message, details }, { cause: error === cause ? error.cause : cause })
}
