/**
 * `flotilla export [PREFIX]`: keys and values as lines of JSON, in key order, each once, and every byte of them. It reads range after range from the key that it has
 * written last, so that it outlives stores that go away, and one that was interrupted goes on from its file.
 */

import { type FileHandle, open, stat } from 'node:fs/promises'
import type { Command } from 'commander'
import { bytesToLatin1, fileFailureCode } from '../../../src/base/index.ts'
import type { EntryDocument } from '../../../src/gateway/documents/index.ts'
import {
  argumentBytes,
  CliError,
  EXIT,
  percentEncode,
  type Session,
  shellWord,
  UsageError,
  unforeseenFileError,
  write,
} from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { dataShards, keysInAll } from '../../cli/shard-ranges.ts'
import { lastWholeLine } from '../../transfer/import/line-file.ts'
import { keyOf } from '../../transfer/keys.ts'
import { PageSize } from '../../transfer/page-size.ts'
import { type ScanPage, scanPages } from '../../transfer/scan.ts'
import { closeSnapshot, isSnapshotLost, takeSnapshot } from '../../transfer/snapshot.ts'
import { examples, type Registry, withSession } from '../registry.ts'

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

/** What is written already. */
interface Begun {
  readonly lastKey: Uint8Array | undefined
  readonly append: (text: string) => Promise<void>
  /** Beside lines on the same terminal progress would only tear them. */
  readonly isShown: boolean
  /** Asked after each page; throws where nobody wants more. */
  readonly goOn: (keys: number) => void
}

export function addExport(parent: Command, registry: Registry): void {
  parent
    .command('export')
    .description('write keys and values as lines of JSON, which import reads')
    .argument('[prefix]', 'only keys that begin with this text')
    .option('--file <path>', 'into this file instead of standard output')
    .option('--resume', 'go on with a file that an interrupted export has left')
    .option('--stale', 'read what any store that answers has, also where most replicas are lost')
    .option('--key-base64', 'the prefix is given as base64')
    .addHelpText(
      'after',
      `${examples(
        'flotilla export > all.ndjson',
        'flotilla export user: --file users.ndjson',
        'flotilla export user: --file users.ndjson --resume',
        'flotilla export --stale --file left.ndjson',
        'flotilla export | flotilla import - -e http://elsewhere:8080',
      )}\n\nAll keys are exported as they were at one moment. Where a store is restarted on the way, the rest is of a later one, and a warning says so; so is what --resume adds.`,
    )
    .action((prefix: string | undefined, flags: ExportFlags, command: Command) => {
      if (flags.resume === true && flags.file === undefined) throw new UsageError('--resume needs --file')
      if (flags.stale === true && flags.resume === true)
        throw new UsageError('--stale reads everything anew: it does not go with --resume')
      const prefixBytes = argumentBytes('the prefix', prefix ?? '', flags.keyBase64 === true)
      return withSession(
        registry,
        command,
        (session) =>
          flags.file === undefined
            ? exportToStream(session, prefixBytes, linesOf(registry, flags))
            : exportToFile(session, prefixBytes, flags.file, flags.resume === true, linesOf(registry, flags)),
        'ndjson',
      )
    })
}

type ExportLines = typeof exportLines

function linesOf(registry: Registry, { stale }: ExportFlags): ExportLines {
  return stale === true ? (session, prefix, begun) => exportWhatIsLeft(registry, session, prefix, begun) : exportLines
}

async function exportToStream(session: Session, prefix: Uint8Array, exportAll: ExportLines): Promise<void> {
  const { stdout } = session.context
  if (session.format === 'csv' || session.format === 'json')
    throw new UsageError(`export writes lines of JSON, not ${session.format}; flotilla scan -o ${session.format} does`)
  await exportAll(session, prefix, {
    lastKey: undefined,
    append: (text) =>
      write(stdout, text).catch((error: unknown) => {
        if (!(error instanceof CliError)) throw error
        const { exitCode, code, message } = error
        throw new CliError(exitCode, code, message, [
          `${resumeCommand(prefix, 'FILE')}    goes on with what a file has`,
        ])
      }),
    isShown: stdout.isTTY !== true,
    goOn: () => {},
  })
}

async function exportToFile(
  session: Session,
  prefix: Uint8Array,
  path: string,
  isResumed: boolean,
  exportAll: ExportLines,
): Promise<void> {
  const file = await openFile(path, isResumed)
  let exported: Exported
  let isInterrupted = false
  session.context.onSignal(() => {
    if (isInterrupted) session.context.exit(EXIT.interrupted)
    isInterrupted = true
  })
  const goOn = (keys: number): void => {
    if (isInterrupted) throw new CliError(EXIT.interrupted, 'ABORTED', `interrupted after ${keys} keys`)
  }
  try {
    const lastKey = isResumed ? await cutTornLine(file, path, prefix) : undefined
    const append = async (text: string): Promise<void> => void (await file.appendFile(text))
    exported = { file: path, ...(await exportAll(session, prefix, { lastKey, append, isShown: true, goOn })) }
    await file.sync()
  } catch (error) {
    if (error instanceof UsageError) throw error
    const failure = error instanceof CliError ? error : unforeseenFileError(error, path)
    if (failure === undefined) throw error
    const { exitCode, code, message, hint } = failure
    throw new CliError(exitCode, code, message, [resumeCommand(prefix, shellWord(path))], hint)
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

async function openFile(path: string, isResumed: boolean): Promise<FileHandle> {
  try {
    const status = await stat(path).catch(() => undefined)
    // Nothing can be cut off there, or gone on with.
    if (status !== undefined && !status.isFile())
      throw new UsageError(`${path} is no file; without --file the lines go to standard output`)
    return await open(path, isResumed ? 'a+' : 'ax')
  } catch (error) {
    if (fileFailureCode(error) !== 'EEXIST') throw unforeseenFileError(error, path) ?? error
    throw new CliError(EXIT.usage, 'INVALID_ARGUMENT', `${path} exists already`, [
      `flotilla export --file ${shellWord(path)} --resume    go on where it ends`,
    ])
  }
}

function resumeCommand(prefix: Uint8Array, file: string): string {
  return `flotilla export ${[...shownPrefix(prefix), '--file', file].join(' ')} --resume`
}

/** As words of a command line. */
function shownPrefix(prefix: Uint8Array): readonly string[] {
  if (prefix.length === 0) return []
  const text = Buffer.from(prefix)
  return /^[\w:/.-]+$/.test(text.toString('latin1'))
    ? [text.toString('latin1')]
    : [text.toString('base64'), '--key-base64']
}

/** The key of the last whole line; the file ends with that line afterwards. */
async function cutTornLine(file: FileHandle, path: string, prefix: Uint8Array): Promise<Uint8Array | undefined> {
  const { text, endOffset } = await lastWholeLine(file)
  if (text === undefined) {
    await file.truncate(0)
    return undefined
  }
  const key = keyOfLine(text)
  if (key === undefined || !Buffer.from(key).subarray(0, prefix.length).equals(prefix))
    throw new UsageError(`${path} does not end with a line of this export, so there is nothing to resume`)
  await file.truncate(endOffset)
  return key
}

function keyOfLine(text: string): Uint8Array | undefined {
  try {
    const { key, keyEncoding } = JSON.parse(text) as Partial<EntryDocument>
    return typeof key === 'string' ? keyBytes(key, keyEncoding) : undefined
  } catch {
    // No line of ours.
    return undefined
  }
}

function keyBytes(key: string, encoding: 'base64' | undefined): Buffer {
  return Buffer.from(key, encoding ?? 'utf8')
}

/** Shard by shard, from whatever replica answers. What nobody has is named, and costs nothing else. */
async function exportWhatIsLeft(
  registry: Registry,
  session: Session,
  prefix: Uint8Array,
  begun: Begun,
): Promise<{ keys: number; bytes: number }> {
  const total = { keys: 0, bytes: 0 }
  for (const { id, start = '', end } of await dataShards(session)) {
    const range = [`start=${start}`, ...(end === null || end === undefined ? [] : [`end=${end}`])]
    try {
      const { keys, bytes } = await exportLines(session, prefix, begun, ['consistency=stale', ...range])
      total.keys += keys
      total.bytes += bytes
    } catch (error) {
      if (!(error instanceof CliError) || error.exitCode !== EXIT.unavailable) throw error
      registry.exitCode = EXIT.unavailable
      const { stderr } = session.context
      await write(
        stderr,
        `shard ${id} is missing, from "${start}" to ${end ? `"${end}"` : 'the end'}: ${error.message}\n`,
      )
    }
  }
  return total
}

async function exportLines(
  session: Session,
  prefix: Uint8Array,
  { lastKey, append, isShown, goOn }: Begun,
  more: readonly string[] = [],
): Promise<{ keys: number; bytes: number }> {
  const { context } = session
  const total = isShown && prefix.length === 0 && context.stderr.isTTY === true ? await keysInAll(session) : undefined
  const progress = new ProgressLine(context, 'exported')
  let keys = 0
  let bytes = 0
  let isTorn = more.length > 0
  const pages = isTorn
    ? scanPages(session, { parameters: [...more, ...prefixParameter(prefix)], pageSize: new PageSize() })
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
      if (next !== null) goOn(keys)
    }
  } finally {
    if (isShown) await progress.clear()
  }
  if (isTorn) {
    await write(
      context.stderr,
      'warning: the export is of several moments: the cluster had no snapshot, or not for as long as this took\n',
    )
  }
  return { keys, bytes }
}

/** Scans a snapshot. Calls `onTorn` if none is available, or if it is lost and the scan resumes on a new one. */
async function* snapshotPages(
  session: Session,
  prefix: Uint8Array,
  lastKey: Uint8Array | undefined,
  onTorn: () => void,
): AsyncGenerator<ScanPage> {
  let after = lastKey && bytesToLatin1(lastKey)
  for (;;) {
    const snapshot = await takeSnapshot(session, prefix, 'export')
    if (snapshot === undefined) onTorn()
    const parameters = [...prefixParameter(prefix), ...(snapshot === undefined ? [] : [`snapshot=${snapshot.id}`])]
    try {
      for await (const page of scanPages(session, { parameters, after, pageSize: new PageSize() })) {
        yield page
        const last = page.items.at(-1)
        if (last !== undefined) after = keyOf(last)
      }
      return
    } catch (error) {
      if (!isSnapshotLost(error)) throw error
      onTorn()
    } finally {
      await closeSnapshot(session, snapshot)
    }
  }
}

function prefixParameter(prefix: Uint8Array): readonly string[] {
  return prefix.length === 0 ? [] : [`prefix=${percentEncode(prefix)}`]
}
