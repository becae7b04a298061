/**
 * `flotilla export [PREFIX]`: writes entries losslessly as NDJSON in key order. Each page starts after the last key
 * written, so an export survives store failures and can resume from its output file.
 */

import { type FileHandle, stat } from 'node:fs/promises'
import type { Command } from 'commander'
import { fileFailureCode, intersectRanges } from '../../../src/base/index.ts'
import type { EntryDocument } from '../../../src/gateway/documents/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { openPrivateFile } from '../../../src/storage/files/index.ts'
import {
  argumentBytes,
  asFileError,
  CliError,
  displayBound,
  EXIT,
  type Session,
  shellPath,
  UsageError,
  write,
  writeOrEnd,
} from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { boundsOfShard, dataShards, estimateKeys } from '../../cli/shard-ranges.ts'
import { removeSource, requireSameSource, saveSource } from '../../transfer/export-source.ts'
import { headOfFile, lastWholeLine } from '../../transfer/import/line-file.ts'
import { spanOf } from '../../transfer/keys.ts'
import { PageSize } from '../../transfer/page-size.ts'
import { scanPages } from '../../transfer/scan.ts'
import { snapshotPages } from '../../transfer/snapshot.ts'
import { examples, type Registry, withSession } from '../registry.ts'

const LINE_START = '{"key'

interface ExportFlags {
  readonly file?: string
  readonly resume?: true
  readonly keyBase64?: true
  readonly stale?: true
}

interface Exported {
  readonly file: string | null
  readonly keys: number
  readonly bytes: number
}

/** The destination of an export, and the position to resume from. */
interface ExportOutput {
  readonly lastKey: Uint8Array | undefined
  readonly append: (text: string) => Promise<void>
  /** Whether to show progress. False if the data goes to the terminal, where the two would interleave. */
  readonly isShown: boolean
  /** Called between pages. Throws if the export was interrupted. */
  readonly throwIfInterrupted: (keys: number) => void
}

export function addExport(parent: Command, registry: Registry): void {
  parent
    .command('export')
    .description('export keys and values as newline-delimited JSON')
    .argument('[prefix]', 'export only keys with this prefix')
    .option('--file <path>', 'write to this file instead of standard output')
    .option('--resume', 'resume an interrupted export to --file')
    .option('--stale', 'read from any reachable replica, even without a quorum')
    .option('--key-base64', 'decode the prefix from base64')
    .addHelpText(
      'after',
      `${examples(
        'flotilla export > all.ndjson',
        'flotilla export user: --file users.ndjson',
        'flotilla export user: --file users.ndjson --resume',
        'flotilla export --stale --file left.ndjson',
        'flotilla export | flotilla import - -e http://elsewhere:8080',
      )}\n\nAn export is a point-in-time snapshot. If a store restarts, the export continues from a newer snapshot and prints a warning. --resume also uses a newer snapshot.`,
    )
    .action((prefix: string | undefined, flags: ExportFlags, command: Command) => {
      if (flags.resume === true && flags.file === undefined) throw new UsageError('--resume requires --file')
      if (flags.stale === true && flags.resume === true)
        throw new UsageError('--stale and --resume cannot be used together')
      const prefixBytes = argumentBytes('the prefix', prefix ?? '', flags.keyBase64 === true)
      return withSession(
        registry,
        command,
        (session) =>
          flags.file === undefined
            ? exportToStream(session, prefixBytes, linesOf(registry, flags))
            : exportToFile(session, prefixBytes, flags.file, flags, linesOf(registry, flags)),
        'ndjson',
      )
    })
}

type ExportLines = typeof exportLines

function linesOf(registry: Registry, { stale }: ExportFlags): ExportLines {
  return stale === true ? (session, prefix, started) => exportStale(registry, session, prefix, started) : exportLines
}

async function exportToStream(session: Session, prefix: Uint8Array, exportAll: ExportLines): Promise<void> {
  const { stdout } = session.context
  if (session.format === 'csv' || session.format === 'json')
    throw new UsageError(`export writes only ndjson; use flotilla scan -o ${session.format}`)
  await exportAll(session, prefix, {
    lastKey: undefined,
    append: (text) =>
      writeOrEnd(stdout, text).catch((error: unknown) => {
        if (!(error instanceof CliError)) throw error
        const { exitCode, code, message } = error
        throw new CliError(exitCode, code, message, [`${resumeCommand(prefix, 'FILE')}    resume from a partial file`])
      }),
    isShown: stdout.isTTY !== true,
    throwIfInterrupted: () => {},
  })
}

async function exportToFile(
  session: Session,
  prefix: Uint8Array,
  path: string,
  { resume, stale }: ExportFlags,
  exportAll: ExportLines,
): Promise<void> {
  const isResumed = resume === true
  if (isResumed) await requireSameSource(session, path, prefix)
  const file = await openOutputFile(path, prefix, isResumed)
  let exported: Exported
  let isInterrupted = false
  session.context.onSignal(() => {
    if (isInterrupted) session.context.exit(EXIT.interrupted)
    isInterrupted = true
  })
  const throwIfInterrupted = (keys: number): void => {
    if (isInterrupted) throw new CliError(EXIT.interrupted, 'ABORTED', `interrupted after ${keys} keys`)
  }
  try {
    const lastKey = isResumed ? await truncatePartialLine(file, path, prefix) : undefined
    await saveSource(session, path, prefix, stale === true)
    const append = async (text: string): Promise<void> => void (await file.appendFile(text))
    exported = {
      file: path,
      ...(await exportAll(session, prefix, { lastKey, append, isShown: true, throwIfInterrupted })),
    }
    await file.sync()
    await removeSource(path)
  } catch (error) {
    if (error instanceof UsageError) throw error
    const failure = error instanceof CliError ? error : asFileError(error, path)
    if (failure === undefined) throw error
    const { exitCode, code, message, hint } = failure
    throw new CliError(exitCode, code, message, [resumeCommand(prefix, shellPath(path))], hint)
  } finally {
    await file.close()
  }
  const sentence = `exported ${exported.keys} keys to ${path}`
  await session.print({
    document: exported,
    items: [exported],
    columns: [
      { name: 'file', value: (item) => item.file },
      { name: 'keys', value: (item) => item.keys },
      { name: 'bytes', value: (item) => item.bytes },
    ],
    table: () => sentence,
    raw: `${sentence}\n`,
  })
}

async function openOutputFile(path: string, prefix: Uint8Array, isResumed: boolean): Promise<FileHandle> {
  try {
    const status = await stat(path).catch(() => undefined)
    // Only regular files can be truncated and resumed.
    if (status !== undefined && !status.isFile())
      throw new UsageError(`${path} must be a regular file; omit --file to write to standard output`)
    return await openPrivateFile(path, isResumed ? 'a+' : 'ax')
  } catch (error) {
    if (fileFailureCode(error) !== 'EEXIST') throw asFileError(error, path) ?? error
    throw new CliError(EXIT.usage, 'INVALID_ARGUMENT', `${path} already exists`, [
      `${resumeCommand(prefix, shellPath(path))}    resume the export`,
    ])
  }
}

function resumeCommand(prefix: Uint8Array, file: string): string {
  return `flotilla export ${[...shownPrefix(prefix), '--file', file].join(' ')} --resume`
}

/** Formats the prefix as command-line arguments. */
function shownPrefix(prefix: Uint8Array): readonly string[] {
  if (prefix.length === 0) return []
  const text = Buffer.from(prefix)
  return /^(?!-)[\w:/.-]+$/.test(text.toString('latin1'))
    ? [text.toString('latin1')]
    : [text.toString('base64'), '--key-base64']
}

/** Truncates the file after its last complete line, and returns that line's key. */
async function truncatePartialLine(
  file: FileHandle,
  path: string,
  prefix: Uint8Array,
): Promise<Uint8Array | undefined> {
  const { text, endOffset } = await lastWholeLine(file)
  if (text === undefined) {
    const head = (await headOfFile(path)).toString('latin1', 0, LINE_START.length)
    if (!LINE_START.startsWith(head)) throw new UsageError(`cannot resume: ${path} was not written by an export`)
    await file.truncate(0)
    return undefined
  }
  const key = keyOfLine(text)
  if (key === undefined || !Buffer.from(key).subarray(0, prefix.length).equals(prefix))
    throw new UsageError(`cannot resume: the last line of ${path} does not belong to this export`)
  await file.truncate(endOffset)
  return key
}

function keyOfLine(text: string): Uint8Array | undefined {
  try {
    const { key, keyEncoding } = JSON.parse(text) as Partial<EntryDocument>
    return typeof key === 'string' ? keyBytes(key, keyEncoding) : undefined
  } catch {
    // The line was not written by an export.
    return undefined
  }
}

function keyBytes(key: string, encoding: 'base64' | undefined): Buffer {
  return Buffer.from(key, encoding ?? 'utf8')
}

/** Exports each shard from any reachable replica. Unavailable shards are reported and skipped. */
async function exportStale(
  registry: Registry,
  session: Session,
  prefix: Uint8Array,
  started: ExportOutput,
): Promise<{ keys: number; bytes: number }> {
  const total = { keys: 0, bytes: 0 }
  for (const shard of await dataShards(session)) {
    const { id, start = '', end } = shard
    const [first, bound] = boundsOfShard(shard)
    try {
      const { keys, bytes } = await exportLines(session, prefix, started, { start: first, end: bound })
      total.keys += keys
      total.bytes += bytes
    } catch (error) {
      if (!(error instanceof CliError) || error.exitCode !== EXIT.unavailable) throw error
      registry.exitCode = EXIT.unavailable
      const { stderr } = session.context
      await write(
        stderr,
        `shard ${id} is missing, from ${start ? displayBound(start) : 'the start'} to ${end ? displayBound(end) : 'the end'}: ${error.message}\n`,
      )
    }
  }
  return total
}

async function exportLines(
  session: Session,
  prefix: Uint8Array,
  { lastKey, append, isShown, throwIfInterrupted }: ExportOutput,
  staleSpan?: KeySpan,
): Promise<{ keys: number; bytes: number }> {
  const { context } = session
  const total =
    isShown && prefix.length === 0 && context.stderr.isTTY === true ? await estimateKeys(session) : undefined
  const progress = new ProgressLine(context, 'exported')
  let keys = 0
  let bytes = 0
  let isTorn = staleSpan !== undefined
  const pages = staleSpan
    ? scanPages(session, {
        span: intersectRanges(spanOf(prefix), staleSpan),
        consistency: 'stale',
        pageSize: new PageSize(),
      })
    : snapshotPages(session, prefix, lastKey, () => {
        isTorn = true
      })
  try {
    for await (const { items, next } of pages) {
      const text = items.map((item) => `${JSON.stringify(item)}\n`).join('')
      await append(text)
      keys += items.length
      bytes += Buffer.byteLength(text)
      if (isShown) await progress.show({ keys, bytes, fraction: total === undefined ? undefined : keys / total })
      if (next !== null) throwIfInterrupted(keys)
    }
  } finally {
    if (isShown) await progress.clear()
  }
  if (isTorn) {
    await write(
      context.stderr,
      'warning: the export is not a point-in-time snapshot, because no snapshot was available for its whole duration\n',
    )
  }
  return { keys, bytes }
}
