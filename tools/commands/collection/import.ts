/**
 * `flotilla collection import`: writes the records of a file through the collection, which maintains its indexes. A
 * regular file is read twice, so that a malformed one stores nothing.
 */
import { hash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import type { Key } from '../../../shard-map/index.ts'
import { LIMITS } from '../../../src/base/index.ts'
import type { RequestOptions } from '../../../src/client/index.ts'
import { FlotillaError } from '../../../src/protocol/error-api/index.ts'
import { parseDefinition, RECORDS, TextCollection } from '../../../src/recipes/collection/index.ts'
import { CliError, displayKey, EXIT, fileError, printable, type Session, write } from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { InvalidLineError } from '../../transfer/import/line-file.ts'
import { idsOf, printSummary, toCliError, withClient } from './connection.ts'
import { jsonName, requireCollection, writableCollection } from './definitions.ts'
import { addCommand, canAdd, dropCommand } from './indexes.ts'
import { invalidRecord, objectsOf } from './json-objects.ts'
import { type FileRecord, recordOf } from './record-format.ts'

const BATCH_RECORDS_MAX = 5_000
const BATCH_CHARS_MAX = 8 * 1024 * 1024
/** `putMany` takes one TTL, so a batch needs one call for each. This many run at once. */
const CALLS_MAX = 16
/** Bounds the memory for finding repeated ids. A field that is not an id repeats long before. */
const REMEMBERED_IDS_MAX = 100_000

/** By id. */
type Batch = ReadonlyMap<string, FileRecord>

export async function importRecords(
  session: Session,
  fullName: Key,
  file: string,
  idField: string | undefined,
): Promise<void> {
  const read = (): AsyncGenerator<Batch> => batchesOf(recordsOf(bytesOf(session, file), fullName, idField))
  const target = await writableCollection(session, fullName)
  const repeats = new RepeatedIds()
  let records = 0
  try {
    // A file that cannot be read fails when it is opened.
    const isFile = file !== '-' && (await stat(file).catch(() => undefined))?.isFile() === true
    const total = isFile ? await eachBatch(session, 'checked', read(), undefined, async () => {}) : undefined
    await withClient(session, target, undefined, (client, options) => {
      const collection = new TextCollection(client, target.name)
      return eachBatch(session, 'imported', read(), total, async (batch) => {
        await putBatch(collection, batch, options).catch(async (error: unknown) => {
          throw error instanceof FlotillaError ? await rejection(session, fullName, error, batch) : error
        })
        records += batch.size
        repeats.add(batch)
      })
    })
  } catch (error) {
    if (!(error instanceof InvalidLineError)) throw error
    const rest = records === 0 ? 'nothing was stored' : `the ${records} preceding records were imported`
    throw new CliError(EXIT.usage, 'INVALID_ARGUMENT', printable(`line ${error.number} ${error.message}; ${rest}`))
  }
  if (repeats.warning !== undefined) await write(session.context.stderr, `warning: ${repeats.warning}\n`)
  const sentence = `imported ${records} records into ${displayKey(fullName)}`
  await printSummary(session, { ...jsonName(fullName), file, records }, sentence)
}

async function* bytesOf({ context }: Session, file: string): AsyncGenerator<Buffer> {
  try {
    yield* file === '-' ? context.stdin : createReadStream(file)
  } catch (error) {
    throw fileError('read', file === '-' ? 'standard input' : printable(file), error)
  }
}

async function* recordsOf(
  bytes: AsyncIterable<Buffer>,
  fullName: Key,
  idField: string | undefined,
): AsyncGenerator<FileRecord> {
  const idBytesMax = LIMITS.keyBytesMax - fullName.length - RECORDS.length
  for await (const object of objectsOf(bytes)) {
    const record = recordOf(object, idField)
    if (Buffer.byteLength(record.id) > idBytesMax)
      throw invalidRecord(object, `must have an id of at most ${idBytesMax} bytes`)
    yield record
  }
}

/** A batch has each id once, so a later record wins. An invalid record throws after all earlier ones were yielded. */
async function* batchesOf(records: AsyncIterable<FileRecord>): AsyncGenerator<Batch> {
  let batch = new Map<string, FileRecord>()
  let chars = 0
  try {
    for await (const record of records) {
      if (batch.size === BATCH_RECORDS_MAX || chars > BATCH_CHARS_MAX || batch.has(record.id)) {
        yield batch
        batch = new Map()
        chars = 0
      }
      batch.set(record.id, record)
      chars += record.text.length
    }
  } catch (error) {
    if (error instanceof InvalidLineError && batch.size > 0) yield batch
    throw error
  }
  if (batch.size > 0) yield batch
}

/** Shows the progress, and returns the number of records. */
async function eachBatch(
  { context }: Session,
  done: string,
  batches: AsyncIterable<Batch>,
  total: number | undefined,
  work: (batch: Batch) => Promise<void>,
): Promise<number> {
  const progress = new ProgressLine(context, done)
  let keys = 0
  try {
    for await (const batch of batches) {
      await work(batch)
      keys += batch.size
      await progress.show({ keys, fraction: total && keys / total })
    }
    return keys
  } finally {
    await progress.clear()
  }
}

async function putBatch(collection: TextCollection, batch: Batch, options: RequestOptions): Promise<void> {
  const groups = [...Map.groupBy(batch.values(), ({ ttl }) => ttl)]
  while (groups.length > 0) {
    const calls = groups.splice(0, CALLS_MAX).map(([ttl, records]) =>
      collection.putMany(
        records.map(({ id, text }) => [id, text] as const),
        { ...options, ...(ttl !== undefined && { ttl }) },
      ),
    )
    for (const result of await Promise.allSettled(calls)) if (result.status === 'rejected') throw result.reason
  }
}

/** Names the line of the record that the collection rejected, and the remedy. */
async function rejection(session: Session, fullName: Key, error: FlotillaError, batch: Batch): Promise<CliError> {
  const [id = '', holder] = idsOf(error)
  const record = batch.get(id)
  const place = record === undefined ? '' : `line ${record.line} (record ${record.number}): `
  const other = holder === undefined ? '' : ` (the record ${JSON.stringify(holder)})`
  const message = `${place}${error.message}${other}; the import is incomplete`
  if (error.reason !== 'unique-violation')
    return toCliError(error, message + (error.retryable || error.outcome === 'unknown' ? ', and can be repeated' : ''))
  // Records are written one by one, so a value that a later line releases is still taken.
  const { name, definition } = await requireCollection(session, fullName)
  const index = parseDefinition(definition, name).indexes.find(
    (each) => each.name === (error.details as { readonly index?: string }).index && canAdd(each),
  )
  const next = index && [
    `${dropCommand(fullName, index.name)}    before the import; stop the other writers first`,
    `${printable(addCommand(fullName, index))}    after it`,
  ]
  const hint =
    'correct one of the two records, and repeat the import; if a later line changes the other record, repeat it without the index'
  return new CliError(EXIT.precondition, error.code, printable(message), next, hint, error.reason)
}

/** A record replaces an earlier one with its id, which loses data if `--id` names the wrong field. */
class RepeatedIds {
  /** The line of each id, by its digest, because an id can be long. */
  readonly #lines = new Map<string, number>()
  #count = 0
  #first = ''

  add(batch: Batch): void {
    for (const { id, line, number } of batch.values()) {
      const digest = hash('sha256', id, 'base64')
      const earlier = this.#lines.get(digest)
      if (earlier !== undefined && this.#count++ === 0)
        this.#first = `line ${line} (record ${number}) has the id of a record on line ${earlier}, and replaced it`
      if (this.#lines.size < REMEMBERED_IDS_MAX) this.#lines.set(digest, line)
    }
  }

  get warning(): string | undefined {
    if (this.#count === 0) return undefined
    return this.#count === 1 ? this.#first : `${this.#first}; at least ${this.#count} records repeat an id`
  }
}
