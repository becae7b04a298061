/** `flotilla collection export`: writes a snapshot of the records in the format of `record-format.ts`. */
import { existsSync } from 'node:fs'
import { rename, rm } from 'node:fs/promises'
import type { Key } from '../../../shard-map/index.ts'
import { latin1ToBytes, parseJson, utf8Decode } from '../../../src/base/index.ts'
import { RECORDS } from '../../../src/recipes/collection/index.ts'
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
import { jsonName, rejectPartitioned, requireCollection } from './definitions.ts'
import { exportedLine } from './record-format.ts'

const WARNINGS_MAX = 20

interface Counts {
  records: number
  /** The keys that are not records, which only a write that bypasses the collection can leave. */
  skipped: number
}

/** Returns whether it exported every record. */
export async function exportRecords(session: Session, fullName: Key, path: string | undefined): Promise<boolean> {
  const { format, context } = session
  if (path === undefined && (format === 'csv' || format === 'json'))
    throw new UsageError('collection export writes only ndjson')
  await rejectPartitioned(session, fullName, await requireCollection(session, fullName))
  const { skipped } = await (path === undefined
    ? writeLines(session, fullName, context.stdout.isTTY === true, (text) => writeOrEnd(context.stdout, text))
    : exportToFile(session, fullName, path))
  return skipped === 0
}

async function exportToFile(session: Session, fullName: Key, path: string): Promise<Counts> {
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
    counts = await writeLines(session, fullName, false, (text) => {
      if (isInterrupted) throw new CliError(EXIT.interrupted, 'ABORTED', `interrupted; ${shown} was not written`)
      return file.appendFile(text)
    })
    await file.sync()
    await rename(partial, path)
  } catch (error) {
    await rm(partial, { force: true })
    throw asFileError(error, shown) ?? error
  }
  const summary = { ...jsonName(fullName), file: path, ...counts }
  await printSummary(session, summary, `exported ${counts.records} records to ${shown}`)
  return counts
}

async function writeLines(
  session: Session,
  fullName: Key,
  isTerminal: boolean,
  append: (text: string) => Promise<void>,
): Promise<Counts> {
  const prefix = fullName + RECORDS
  const progress = new ProgressLine(session.context, 'exported')
  const counts = { records: 0, skipped: 0 }
  const warnings = new Set<string>()
  const onTorn = (): void =>
    void warnings.add('the export is not a point-in-time snapshot, because none was available for its whole duration')
  try {
    for await (const { items } of snapshotPages(session, latin1ToBytes(prefix), undefined, onTorn)) {
      let lines = ''
      for (const item of items) {
        const key = keyOf(item)
        const id = utf8Decode(latin1ToBytes(key.slice(prefix.length)))
        // Readers ignore a byte order mark, which only a raw write can store.
        const text = item.encoding === 'base64' ? undefined : item.value?.replace(/^\ufeff/, '')
        if (id && text !== undefined && parseJson(text) !== undefined) {
          lines += exportedLine({ id, text, ttl: item.expiresIn }, isTerminal)
          counts.records++
        } else if (++counts.skipped <= WARNINGS_MAX)
          warnings.add(`${displayKey(key)} is not a JSON record with a valid id, and was left out`)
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
