/**
 * Writes many records in order, each atomically. A run of writes commits as one predicted transaction. After a conflict the
 * run is halved, down to an ordinary write, which takes its turn among other writers and explains a rejection.
 * In a partitioned collection, each partition has its own runs. Many proceed at a time, and those of one shard share their
 * requests (`group-commit.ts`).
 */
import { errorMessage, LIMITS, present } from '../../base/index.ts'
import { invalidArgument, type RequestOptions, throwIfAborted } from '../../client/index.ts'
import { FlotillaError } from '../../protocol/error-api/index.ts'
import { type Batch, isTooLarge, reporter, retrying, walk } from './batches.ts'
import type { Catalog, Stored } from './definition.ts'
import { type Copy, groupCommitOf, LANES, Master } from './partitions.ts'
import { own } from './record-json.ts'
import type { MaintenanceOptions, NewRecords, RecordTtl } from './types.ts'
import { isBlind, tryPredicted, type Write, type Written, writeAlone } from './writes.ts'

const RUN_RECORDS_MAX = LIMITS.batchOpsMax - 1
/** Enough for many partitions to fill their transactions. */
const PARTITIONED_RECORDS_MAX = 10_000
/** The partitions that are written at a time. They fill a transaction in each of a few shards. */
const PARTITIONS_MAX = 256
/** If the stored records may take more, only `LANES` partitions at a time read theirs. */
const STORED_BYTES_MAX = 32 * 1024 * 1024
/** Ends a run early, so that large records need bounded memory. */
const RUN_CHARS_MAX = LIMITS.batchBytesMax
const SHOWN_CHARS_MAX = 100

export class BulkWriter {
  /** The number of records that were written or deleted. */
  written = 0
  /** The number of writes of the last call that have completed. */
  done = 0
  /** Whether the last run replaced a record. */
  hasReplaced = false
  readonly #catalog: Catalog
  readonly #options: RequestOptions
  readonly #countsExactly: boolean
  #sizeMax: number = RUN_RECORDS_MAX

  /** With `countsExactly`, a run has an idempotency key, so that a retry after a lost reply learns of its effect. */
  constructor(catalog: Catalog, options: RequestOptions, countsExactly = false) {
    this.#catalog = catalog
    this.#options = options
    this.#countsExactly = countsExactly
  }

  /**
   * `guesses` predicts the stored versions of the first records, and saves reading them. If `mayRead` forbids a read that is
   * needed, the call returns early; see `done`.
   */
  async write(writes: readonly Write[], guesses: readonly (Stored | undefined)[], mayRead = () => true): Promise<void> {
    const catalog = this.#catalog
    // An idempotency key belongs to one run.
    const groups = this.#countsExactly ? undefined : groupCommitOf(catalog)
    let olds = guesses
    let size = this.#sizeMax
    let hasConflicted = false
    const read = async (run: readonly Write[], request: () => RequestOptions): Promise<(Stored | undefined)[]> => {
      const ids = run.map(({ id }) => id)
      const shared = groups !== undefined && mayRead() ? await groups.read(catalog, ids, request) : []
      return shared.length === 0 && mayRead() ? await catalog.readRecords(ids, request()) : shared
    }
    const attempt = async (run: readonly Write[], request: () => RequestOptions): Promise<Written[] | undefined> => {
      const first = present(run[0], 'a write')
      if (run.length > 1 || ((this.#countsExactly || groups !== undefined) && !hasConflicted)) {
        const version = await catalog.forWrites(request)
        if (olds.length < Math.min(2, run.length))
          olds = isBlind(first, version) ? run.map(() => undefined) : await read(run, request)
        if (olds.length === 0) return []
        const mode = this.#countsExactly ? { idempotencyKey: catalog.randomName() + catalog.randomName() } : { groups }
        const results = await tryPredicted(catalog, version, run.slice(0, olds.length), olds, request, mode).catch(
          (error: unknown) => {
            // An ordinary write can leave its old entries, and so need fewer shards.
            if (run.length === 1 && isTooLarge(error)) return []
            throw error
          },
        )
        hasConflicted = results === undefined
        if (results === undefined) catalog.forget(version)
        if (results?.length !== 0) return results
      }
      return mayRead() ? [await writeAlone(catalog, first, request())] : []
    }
    this.hasReplaced = false
    for (this.done = 0; this.done < writes.length;) {
      const run = writes.slice(this.done, this.done + size)
      const isGuess = olds.length > 0
      const results = await retrying(catalog, this.#options, (request) => attempt(run, request)).catch((error) => {
        if (this.#options.signal?.aborted) throw error
        if (!isTooLarge(error) || run.length === 1) throw stoppedAt(catalog, present(run[0], 'a write').id, error)
        this.#sizeMax = Math.ceil(run.length / 2)
        return undefined
      })
      if (results?.length === 0) return
      size = Math.min(
        this.#sizeMax,
        results !== undefined ? 2 * results.length : isGuess ? size : Math.ceil(run.length / 2),
      )
      olds = results === undefined ? [] : olds.slice(results.length)
      for (const { existed, isApplied } of results ?? []) {
        this.done++
        if (isApplied) this.written++
        this.hasReplaced ||= existed
      }
    }
  }
}

/** Returns the numbers of records given and written. `encode` returns the write of a value and about its length, or throws. */
export async function writeMany<Input>(
  catalog: Catalog,
  call: 'putMany' | 'createMany',
  records: NewRecords<Input>,
  encode: (value: Input) => { readonly next: Write['next']; readonly chars: number },
  { onProgress, ttl, ...options }: MaintenanceOptions & RecordTtl,
): Promise<{ readonly done: number; readonly written: number }> {
  if (typeof records !== 'object' || !(Symbol.iterator in Object(records) || Symbol.asyncIterator in Object(records)))
    throw invalidArgument(`the first argument of ${call} must be an iterable of [id, value]`, 'see Object.entries')
  const writer = catalog instanceof Master ? new PartitionWriter(catalog, options) : new BulkWriter(catalog, options)
  const recordsMax = catalog instanceof Master ? PARTITIONED_RECORDS_MAX : RUN_RECORDS_MAX
  const mode = call === 'putMany' ? ({ kind: 'put' } as const) : ({ kind: 'create', skips: () => true } as const)
  const known = Number(own(records, 'length') ?? (records as { size?: number }).size ?? 0)
  let run: Write[] = []
  let runChars = 0
  let done = 0
  const flush = async (): Promise<void> => {
    const writes = run
    run = []
    runChars = 0
    if (writes.length === 0) return
    await writer.write(writes, writer.hasReplaced ? [] : writes.map(() => undefined))
    done += writes.length
    onProgress?.({ phase: 'records', done, total: Math.max(known, done) })
  }
  try {
    for await (const record of records) {
      throwIfAborted(options.signal)
      if (!Array.isArray(record) || record.length !== 2)
        throw invalidArgument(`a record of ${call} must be [id, value]`)
      const [id, value] = record
      try {
        catalog.layout.record(id)
        const { next, chars } = encode(value)
        run.push({ ...mode, id, next, ttl, keepsTtl: false })
        runChars += chars
      } catch (error) {
        throw stoppedAt(catalog, String(id), error)
      }
      if (run.length === recordsMax || runChars >= RUN_CHARS_MAX) await flush()
    }
  } finally {
    // The records before a bad one are written.
    await flush()
  }
  return { done, written: writer.written }
}

/** The writes of a partition that are left, by their positions in the call. */
interface Part {
  readonly copy: Copy
  readonly positions: number[]
}

/** As `BulkWriter`, for the records of any partitions. After an error, it still writes all records before the one it names. */
class PartitionWriter {
  written = 0
  readonly #master: Master
  readonly #options: RequestOptions

  constructor(master: Master, options: RequestOptions) {
    this.#master = master
    this.#options = options
  }

  /** It also covers earlier calls, because a sender that repeats records does so in many batches. */
  get hasReplaced(): boolean {
    return this.#master.groupCommit.expectsRepeats
  }

  async write(writes: readonly Write[], guesses: readonly undefined[]): Promise<void> {
    const parts = new Map<string, Part>()
    let failure: { readonly position: number; readonly error: unknown } | undefined
    for (const [position, write] of writes.entries())
      try {
        const copy = await this.#master.partitionOf(write)
        const part = parts.get(copy.name) ?? { copy, positions: [] }
        parts.set(copy.name, part)
        part.positions.push(position)
      } catch (error) {
        failure = { position, error: stoppedAt(this.#master, write.id, error) }
        break
      }
    let hasReplaced = false
    const writePart = async ({ copy, positions }: Part, guessed: typeof guesses, mayRead?: () => boolean) => {
      const wanted = positions.filter((position) => position < (failure?.position ?? writes.length))
      const writer = new BulkWriter(copy, this.#options)
      const run = wanted.map((position) => present(writes[position], 'a write'))
      try {
        await writer.write(run, guessed.slice(0, run.length), mayRead)
      } catch (error) {
        const position = present(wanted[writer.done], 'a position')
        if (position < (failure?.position ?? writes.length)) failure = { position, error }
      }
      positions.splice(0, writer.done)
      this.written += writer.written
      hasReplaced ||= writer.hasReplaced
    }
    const { groupCommit } = this.#master
    const areSmall = (): boolean =>
      parts.size <= LANES || writes.length * (groupCommit.recordBytesMax ?? LIMITS.valueBytesMax) <= STORED_BYTES_MAX
    await together(PARTITIONS_MAX, parts.values(), (part) => writePart(part, guesses, areSmall))
    const left = [...parts.values()].filter(({ positions }) => positions.length > 0)
    await together(LANES, left.values(), (part) => writePart(part, []))
    groupCommit.observe(hasReplaced, writes.length)
    if (failure !== undefined) throw failure.error
  }
}

/** Unlike `inLanes`, this starts its lanes together, so that their requests form one group. */
async function together(lanes: number, left: IteratorObject<Part>, work: (part: Part) => Promise<void>): Promise<void> {
  const lane = async (): Promise<void> => {
    for (const part of left) await work(part)
  }
  await Promise.all(Array.from({ length: lanes }, lane))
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
  const details = { ...(error.details as object), ...layout.details, ids }
  return new FlotillaError({ ...error, message, details }, { cause: error === cause ? error.cause : cause })
}
