/**
 * `flotilla collection import`: writes the records of a file through the collection, which maintains its indexes. A
 * regular file is read twice, so that a malformed one stores nothing.
 */
import { hash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { LIMITS } from '../../../src/base/index.ts'
import type { RequestOptions } from '../../../src/client/index.ts'
import { FlotillaError } from '../../../src/protocol/error-api/index.ts'
import { parseDefinition, RECORDS, TextCollection } from '../../../src/recipes/collection/index.ts'
import { CliError, EXIT, fileError, printable, type Session, shellOption, write } from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { collectionCommand } from '../../transfer/collections/rebuild-warning.ts'
import { InvalidLineError } from '../../transfer/import/line-file.ts'
import { idsOf, printSummary, toCliError, withClient } from './connection.ts'
import {
  displayName,
  jsonName,
  type NamedCollection,
  pathOf,
  requireCollection,
  type Selection,
  writableCollection,
} from './definitions.ts'
import { addCommand, canAdd, dropCommand } from './indexes.ts'
import { invalidRecord, objectsOf } from './json-objects.ts'
import { type FileRecord, recordOf, UnpartitionedError } from './record-format.ts'

const BATCH_RECORDS_MAX = 5_000
/** A transaction writes to one partition, so this many records are gathered, and ordered by their partitions. */
const GATHERED_RECORDS_MAX = 50_000
const BATCH_CHARS_MAX = 8 * 1024 * 1024
/** `putMany` takes one TTL, so a batch needs one call for each. This many run at once. */
const CALLS_MAX = 16
/** Bounds the memory for finding repeated ids. A field that is not an id repeats long before. */
const REMEMBERED_IDS_MAX = 100_000
const SUGGESTIONS_MAX = 3

export interface ImportFlags {
  readonly id?: string
  readonly ifAbsent?: true
}

/** By `identityOf`. */
type Batch = ReadonlyMap<string, FileRecord>

export async function importRecords(
  session: Session,
  selection: Selection,
  file: string,
  { id: idField, ifAbsent }: ImportFlags,
): Promise<void> {
  const target = await writableCollection(session, selection)
  const { partition } = target
  const recordsMax = target.partitionBy === undefined ? BATCH_RECORDS_MAX : GATHERED_RECORDS_MAX
  const read = (): AsyncGenerator<Batch> =>
    byPartition(batchesOf(recordsOf(bytesOf(session, file), target, idField), recordsMax))
  const repeats = new RepeatedIds(ifAbsent ? 'was skipped' : 'replaced it')
  let [records, written] = [0, 0]
  try {
    // A file that cannot be read fails when it is opened.
    const isFile = file !== '-' && (await stat(file).catch(() => undefined))?.isFile() === true
    const total = isFile ? await eachBatch(session, 'checked', read(), undefined, async () => {}) : undefined
    await withClient(session, target, undefined, async (client, options) => {
      const collection = new TextCollection(client, target.name)
      if (target.partitionBy !== undefined) await collection.adopt(partition, options)
      const placed = { ...options, ...(partition !== undefined && { partition }) }
      await eachBatch(session, 'imported', read(), total, async (batch) => {
        written += await writeBatch(collection, batch, ifAbsent === true, placed).catch(async (error: unknown) => {
          throw error instanceof FlotillaError ? await rejection(session, target, error, batch) : error
        })
        records += batch.size
        repeats.add(batch)
      })
    })
  } catch (error) {
    throw error instanceof InvalidLineError ? invalidLine(error, target, records) : error
  }
  if (repeats.warning !== undefined) await write(session.context.stderr, `warning: ${repeats.warning}\n`)
  const existing = records - written
  await printSummary(
    session,
    { ...jsonName(target), file, records, ...(ifAbsent && { created: written, existing }) },
    `imported ${written} records into ${displayName(target)}${ifAbsent ? `, and skipped ${existing} that exist` : ''}`,
  )
}

function invalidLine(
  error: InvalidLineError,
  { fullName, isNew }: Selection & { readonly isNew: boolean },
  imported: number,
): CliError {
  const rest = imported === 0 ? 'nothing was stored' : `the ${imported} preceding records were imported`
  const message = printable(`line ${error.number} ${error.message}; ${rest}`)
  if (!(error instanceof UnpartitionedError)) return new CliError(EXIT.usage, 'INVALID_ARGUMENT', message)
  const canCreate = isNew && imported === 0
  const next = (canCreate ? error.fields : [])
    .filter((field) => printable(field) === field)
    .slice(0, SUGGESTIONS_MAX)
    .map((field) => `${collectionCommand('create', fullName)} ${shellOption('--partition-by', field)}`)
  const hint = `first create ${canCreate ? 'the' : 'another'} collection with --partition-by, and import into that`
  return new CliError(EXIT.usage, 'INVALID_ARGUMENT', message, next, hint)
}

/** Ids are unique only within a partition. */
function identityOf({ partition = '', id }: { readonly partition?: string | undefined; readonly id: string }): string {
  return `${partition.length}:${partition}${id}`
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
  target: NamedCollection,
  idField: string | undefined,
): AsyncGenerator<FileRecord> {
  for await (const object of objectsOf(bytes)) {
    const record = recordOf(object, idField, target)
    const path = pathOf({ fullName: target.fullName, partition: record.partition })
    const idBytesMax = LIMITS.keyBytesMax - path.length - RECORDS.length
    if (Buffer.byteLength(record.id) > idBytesMax)
      throw invalidRecord(object, `must have an id of at most ${idBytesMax} bytes`)
    yield record
  }
}

/** A batch has each record once, so versions keep their order. An invalid record throws after all earlier ones were yielded. */
async function* batchesOf(records: AsyncIterable<FileRecord>, recordsMax: number): AsyncGenerator<Batch> {
  let batch = new Map<string, FileRecord>()
  let chars = 0
  try {
    for await (const record of records) {
      const identity = identityOf(record)
      if (batch.size === recordsMax || chars > BATCH_CHARS_MAX || batch.has(identity)) {
        yield batch
        batch = new Map()
        chars = 0
      }
      batch.set(identity, record)
      chars += record.text.length
    }
  } catch (error) {
    if (error instanceof InvalidLineError && batch.size > 0) yield batch
    throw error
  }
  if (batch.size > 0) yield batch
}

/** Divides large batches so that the records of a partition stay together, in their order. */
async function* byPartition(batches: AsyncIterable<Batch>): AsyncGenerator<Batch> {
  for await (const batch of batches) {
    const entries = [...Map.groupBy(batch, ([, { partition }]) => partition).values()].flat()
    for (let at = 0; at < entries.length; at += BATCH_RECORDS_MAX)
      yield new Map(entries.slice(at, at + BATCH_RECORDS_MAX))
  }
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

/** Returns the number of records that it wrote. */
async function writeBatch(
  collection: TextCollection,
  batch: Batch,
  ifAbsent: boolean,
  options: RequestOptions & { readonly partition?: string },
): Promise<number> {
  const groups = [...Map.groupBy(batch.values(), ({ ttl }) => ttl)]
  let written = 0
  while (groups.length > 0) {
    const calls = groups.splice(0, CALLS_MAX).map(async ([ttl, records]) => {
      const pairs = records.map(({ id, text }) => [id, text] as const)
      const all = { ...options, ...(ttl !== undefined && { ttl }) }
      return ifAbsent ? (await collection.createMany(pairs, all)).created : await collection.putMany(pairs, all)
    })
    for (const result of await Promise.allSettled(calls)) {
      if (result.status === 'rejected') throw result.reason
      written += result.value
    }
  }
  return written
}

/** Names the line of the record that the collection rejected, and the remedy. */
async function rejection(session: Session, target: Selection, error: FlotillaError, batch: Batch): Promise<CliError> {
  const { fullName } = target
  const details = (error.details ?? {}) as { readonly partition?: string; readonly index?: string }
  const [id = '', holder] = idsOf(error)
  const record = batch.get(identityOf({ partition: details.partition, id }))
  const place = record === undefined ? '' : `line ${record.line} (record ${record.number}): `
  const other = holder === undefined ? '' : ` (the record ${JSON.stringify(holder)})`
  const message = `${place}${error.message}${other}; the import is incomplete`
  if (error.reason !== 'unique-violation')
    return toCliError(error, message + (error.retryable || error.outcome === 'unknown' ? ', and can be repeated' : ''))
  // Records are written one by one, so a value that a later line releases is still taken.
  const { name, definition } = await requireCollection(session, target)
  const index = parseDefinition(definition, name).indexes.find((each) => each.name === details.index && canAdd(each))
  const next = index && [
    `${dropCommand(fullName, index.name)}    before the import; stop the other writers first`,
    `${printable(addCommand(fullName, index))}    after it`,
  ]
  const hint =
    'correct one of the two records, and repeat the import; if a later line changes the other record, repeat it without the index'
  return new CliError(EXIT.precondition, error.code, printable(message), next, hint, error.reason)
}

/** Only one of the records with an id is kept, which loses data if `--id` names the wrong field. */
class RepeatedIds {
  /** The line of each id, by its digest, because an id can be long. */
  readonly #lines = new Map<string, number>()
  readonly #effect: string
  #count = 0
  #first = ''

  /** `effect` says what a later record did. */
  constructor(effect: string) {
    this.#effect = effect
  }

  add(batch: Batch): void {
    for (const [identity, { line, number }] of batch) {
      const digest = hash('sha256', identity, 'base64')
      const earlier = this.#lines.get(digest)
      if (earlier !== undefined && this.#count++ === 0)
        this.#first = `line ${line} (record ${number}) has the id of a record on line ${earlier}, and ${this.#effect}`
      if (this.#lines.size < REMEMBERED_IDS_MAX) this.#lines.set(digest, line)
    }
  }

  get warning(): string | undefined {
    if (this.#count === 0) return undefined
    return this.#count === 1 ? this.#first : `${this.#first}; at least ${this.#count} records repeat an id`
  }
}
