/**
 * `flotilla collection export`: writes a snapshot of the records in the format of `record-format.ts`.
 *
 * All partitions are one scan, which drops the index entries between their records, and skips the rest of those in which
 * a page ends. A scan of each partition would take a request for every one, however small.
 */
import { existsSync } from 'node:fs'
import { rename, rm } from 'node:fs/promises'
import type { Key } from '../../../shard-map/index.ts'
import { latin1ToBytes, parseJson, utf8Decode } from '../../../src/base/index.ts'
import { PARTITIONS, RECORDS, RESERVED, splitPartitionName } from '../../../src/recipes/collection/index.ts'
import { openPrivateFile } from '../../../src/storage/files/index.ts'
import {
  asFileError,
  CliError,
  displayKey,
  EXIT,
  fileError,
  keyOf,
  printable,
  type Session,
  UsageError,
  write,
  writeOrEnd,
} from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { snapshotPages } from '../../transfer/snapshot.ts'
import { printSummary } from './connection.ts'
import {
  jsonName,
  pathOf,
  rejectMisplacedRecords,
  requireCollection,
  type Selection,
  type StoredCollection,
} from './definitions.ts'
import { exportedLine } from './record-format.ts'

const WARNINGS_MAX = 20
/** Matches the hash and the name of a partition. */
const PARTITION_PATH = /^[^/]+\/[^/]+/

interface Counts {
  records: number
  /** The keys that are not records, which only a write that bypasses the collection can leave. */
  skipped: number
}

/** The keys of an unpartitioned collection, or of one partition. */
interface Part {
  readonly path: Key
  readonly partition: string | undefined
}

/** Returns whether it exported every record. */
export async function exportRecords(
  session: Session,
  selection: Selection,
  path: string | undefined,
): Promise<boolean> {
  const { format, context } = session
  if (path === undefined && (format === 'csv' || format === 'json'))
    throw new UsageError('collection export writes only ndjson')
  const stored = await requireCollection(session, selection)
  await rejectMisplacedRecords(session, stored)
  const { skipped } = await (path === undefined
    ? writeLines(session, stored, context.stdout.isTTY === true, (text) => writeOrEnd(context.stdout, text))
    : exportToFile(session, stored, path))
  return skipped === 0
}

async function exportToFile(session: Session, stored: StoredCollection, path: string): Promise<Counts> {
  const shown = printable(path)
  if (existsSync(path))
    throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', `${shown} cannot be written: it already exists`)
  // A partial export would look like a complete one.
  const partial = `${path}.${session.context.clock.wallMs()}.partial`
  let isInterrupted = false
  session.context.onSignal(() => {
    if (isInterrupted) session.context.exit(EXIT.interrupted)
    isInterrupted = true
  })
  await using file = await openPrivateFile(partial, 'ax').catch((error: unknown) => {
    throw fileError('written', shown, error)
  })
  let counts: Counts
  try {
    counts = await writeLines(session, stored, false, (text) => {
      if (isInterrupted) throw new CliError(EXIT.interrupted, 'ABORTED', `interrupted; ${shown} was not written`)
      return file.appendFile(text)
    })
    await file.sync()
    await rename(partial, path)
  } catch (error) {
    await rm(partial, { force: true })
    throw asFileError(error, shown) ?? error
  }
  const summary = { ...jsonName(stored), file: path, ...counts }
  await printSummary(session, summary, `exported ${counts.records} records to ${shown}`)
  return counts
}

/** The prefix to scan, and the part in which each of its keys lies. */
function layoutOf(stored: StoredCollection): { readonly prefix: Key; readonly partOf: (key: Key) => Part } {
  const { fullName, partitionBy, partition } = stored
  let part: Part = { path: pathOf(stored), partition }
  if (partitionBy === undefined || partition !== undefined) return { prefix: part.path + RECORDS, partOf: () => part }
  const prefix = fullName + PARTITIONS
  const partOf = (key: Key): Part => {
    const path = prefix + (PARTITION_PATH.exec(key.slice(prefix.length))?.[0] ?? '')
    if (path !== part.path) part = { path, partition: splitPartitionName(path)?.partition }
    return part
  }
  return { prefix, partOf }
}

async function writeLines(
  session: Session,
  stored: StoredCollection,
  isTerminal: boolean,
  append: (text: string) => Promise<void>,
): Promise<Counts> {
  const { prefix, partOf } = layoutOf(stored)
  const skip = (last: Key): Key | undefined => {
    const { path } = partOf(last)
    return last.startsWith(path + RESERVED) ? path + RECORDS.slice(0, -1) : undefined
  }
  const progress = new ProgressLine(session.context, 'exported')
  const counts = { records: 0, skipped: 0 }
  const warnings = new Set<string>()
  const onTorn = (): void =>
    void warnings.add('the export is not a point-in-time snapshot, because none was available for its whole duration')
  try {
    for await (const { items } of snapshotPages(session, latin1ToBytes(prefix), undefined, onTorn, skip)) {
      let lines = ''
      for (const item of items) {
        const key = keyOf(item)
        const { path, partition } = partOf(key)
        if (!key.startsWith(RECORDS, path.length)) continue
        const isPlaced = partition !== undefined || stored.partitionBy === undefined
        const id = isPlaced && utf8Decode(latin1ToBytes(key.slice(path.length + RECORDS.length)))
        // Readers ignore a byte order mark, which only a raw write can store.
        const text = item.encoding === 'base64' ? undefined : item.value?.replace(/^\ufeff/, '')
        if (id && text !== undefined && parseJson(text) !== undefined) {
          lines += exportedLine({ partition, id, text, ttl: item.expiresIn }, isTerminal)
          counts.records++
        } else if (++counts.skipped <= WARNINGS_MAX)
          warnings.add(
            `${displayKey(key)} is not a JSON record with a valid ${isPlaced ? 'id' : 'partition'}, and was left out`,
          )
      }
      await append(lines)
      if (!isTerminal) await progress.show({ keys: counts.records, fraction: undefined })
    }
  } finally {
    await progress.clear()
  }
  if (counts.skipped > WARNINGS_MAX) warnings.add(`${counts.skipped} keys were left out in all`)
  for (const warning of warnings) await write(session.context.stderr, `warning: ${warning}\n`)
  return counts
}
