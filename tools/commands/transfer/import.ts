/**
 * `flotilla import FILE|-`: puts the lines that export has written. A file is read to its end before anything of it is stored, so that a mistake in it costs nothing. What may be
 * tried again is; how far the import is gets noted, and whatever stops it between two batches says how to go on.
 */
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import type { Command } from 'commander'
import { fileFailureCode } from '../../../src/base/index.ts'
import { CliError, type Column, EXIT, fileError, printable, type Session, shellWord, write } from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { batchesOf, missingOf, writeBatch } from '../../transfer/batches.ts'
import { CheckpointFile } from '../../transfer/import/checkpoint.ts'
import { putOfLine } from '../../transfer/import/line.ts'
import { beginStream, formOfFile, type Line, LineFault, linesOf } from '../../transfer/import/line-file.ts'
import { examples, type Registry, withSession } from '../registry.ts'

/** Lines between two looks at the clock. */
const CHECKED_PER_LOOK = 1_000
const WARNINGS_MAX = 20

interface ImportFlags {
  readonly resume?: true
  readonly ifAbsent?: true
}

interface Imported {
  readonly file: string
  readonly lines: number
  /** Those that were written now. */
  readonly keys: number
  /** Those that were there already. */
  readonly skipped: number
}

const COLUMNS: readonly Column<Imported>[] = [
  { name: 'file', value: (imported) => imported.file },
  { name: 'lines', value: (imported) => imported.lines },
  { name: 'keys', value: (imported) => imported.keys },
  { name: 'skipped', value: (imported) => imported.skipped },
]

export function addImport(parent: Command, registry: Registry): void {
  parent
    .command('import')
    .description('put the keys and values that export has written')
    .argument('<file>', 'a file of lines of JSON, or - for standard input')
    .option('--resume', 'go on where an interrupted import of this file ended')
    .option('--if-absent', 'leave keys alone that exist already')
    .addHelpText(
      'after',
      `${examples(
        'flotilla import all.ndjson',
        'flotilla import all.ndjson --resume',
        'gzip -dc all.ndjson.gz | flotilla import - --if-absent',
      )}\n\nEach line is {"key", "value"}. Set "keyEncoding" or "encoding" to "base64" for binary data, and "ttl" or "expiresIn" to the TTL in seconds. Entries of a Consul export are decoded; other fields cause a warning.\nProgress is saved in FILE.progress, or in ~/.local/state/flotilla if that is not writable. Repeating an import writes the same values again.`,
    )
    .action((file: string, flags: ImportFlags, command: Command) =>
      withSession(registry, command, async (session) => {
        const options = { ifAbsent: flags.ifAbsent === true, isResumed: flags.resume === true }
        const imported = file === '-' ? await importStream(session, options) : await importFile(session, file, options)
        await session.print({
          document: imported,
          items: [imported],
          columns: COLUMNS,
          table: () =>
            `imported ${imported.keys} keys${imported.skipped > 0 ? `, ${imported.skipped} were there` : ''}`,
          raw: `${JSON.stringify(imported)}\n`,
        })
      }),
    )
}

interface ImportOptions {
  readonly ifAbsent: boolean
  readonly isResumed: boolean
}

/** What is imported, and from where on. */
interface Source {
  /** `-` for standard input. */
  readonly file: string
  readonly lines: AsyncIterable<Line>
  readonly size: number | undefined
  readonly checkpoint: CheckpointFile | undefined
  /** Lines that an earlier import has done. */
  readonly linesBefore: number
}

async function importStream(session: Session, options: ImportOptions): Promise<Imported> {
  try {
    const { form, chunks } = await beginStream(session.context.stdin)
    const lines = linesOf(chunks, { form, offset: form.markBytes, number: 1 })
    const source = { file: '-', lines, size: undefined, checkpoint: undefined, linesBefore: 0 }
    return await putLines(session, source, options)
  } catch (error) {
    if (!(error instanceof LineFault)) throw error
    const rest = error.number > 1 ? '; every line before it is imported' : ''
    throw refusal(error, rest, 'FILE', [`tail -n +${error.number} FILE | flotilla import -    go on when it is mended`])
  }
}

async function importFile(session: Session, file: string, options: ImportOptions): Promise<Imported> {
  const size = await sizeOf(file)
  const checkpoint = new CheckpointFile(file, size, session.context.env)
  const begun = await checkpoint.read()
  if (begun !== undefined && !options.isResumed) {
    const percent = Math.floor((100 * begun.offset) / Math.max(1, size))
    const sentence = `an import of ${file} was interrupted at ${percent} %`
    throw new CliError(EXIT.usage, 'INVALID_ARGUMENT', sentence, [
      resumeCommand(file),
      `rm ${shellWord(checkpoint.path)}                    to start over`,
    ])
  }
  try {
    const form = await formOfFile(file)
    const { offset, lines: linesBefore } = begun ?? { offset: form.markBytes, lines: 0 }
    const read = (): AsyncGenerator<Line> =>
      linesOf(createReadStream(file, { start: offset }), { form, offset, number: linesBefore + 1 })
    await check(session, read(), size)
    return await putLines(session, { file, lines: read(), size, checkpoint, linesBefore }, options)
  } catch (error) {
    if (error instanceof LineFault) throw refusal(error, '; nothing was stored', shellWord(file), [])
    if (error instanceof CliError || fileFailureCode(error) === undefined) throw error
    throw fileError('read', file, error)
  }
}

/** Reads everything once without storing anything. Rejects with LineFault. */
async function check(session: Session, lines: AsyncIterable<Line>, size: number): Promise<void> {
  const progress = new ProgressLine(session.context, 'checked')
  let keys = 0
  try {
    for await (const line of lines) {
      if (putOfLine(line) !== undefined) keys++
      if (keys % CHECKED_PER_LOOK === 0)
        await progress.show({ keys, bytes: line.endOffset, fraction: line.endOffset / Math.max(1, size) })
    }
  } finally {
    await progress.clear()
  }
}

async function putLines(
  session: Session,
  { file, lines, size, checkpoint, linesBefore }: Source,
  { ifAbsent, isResumed }: ImportOptions,
): Promise<Imported> {
  const progress = new ProgressLine(session.context, 'imported')
  let isInterrupted = false
  session.context.onSignal(() => {
    if (isInterrupted) session.context.exit(EXIT.interrupted)
    isInterrupted = true
  })
  let keys = 0
  let skipped = 0
  let bytes = 0
  let linesDone = linesBefore
  let isNoted = checkpoint !== undefined
  // An import that was killed may have put this one batch without remembering it.
  let isCompared = isResumed
  try {
    for await (const batch of batchesOf(lines, warnOncePerField(session))) {
      const puts = isCompared ? await missingOf(session, batch.puts) : batch.puts
      isCompared = false
      const written = await writeBatch(session, puts, ifAbsent)
      keys += written
      skipped += batch.puts.length - written
      bytes += batch.bytes
      linesDone = batch.last.number
      const { endOffset } = batch.last
      if (isNoted && (await checkpoint?.write({ offset: endOffset, lines: linesDone, keys })) === false) {
        isNoted = false
        await write(session.context.stderr, `warning: how far the import is cannot be noted: ${checkpoint?.refusal}\n`)
      }
      const fraction = size === undefined ? undefined : endOffset / Math.max(1, size)
      await progress.show({ keys: keys + skipped, bytes, fraction })
      if (isInterrupted) throw new CliError(EXIT.interrupted, 'ABORTED', `interrupted after ${linesDone} lines`)
    }
  } catch (error) {
    if (!(error instanceof CliError) || linesDone === 0) throw error
    const next = isNoted ? resumeCommand(file) : `tail -n +${linesDone + 1} ${sourceName(file)} | flotilla import -`
    const done = error.exitCode === EXIT.interrupted ? '' : `; ${linesDone} lines are imported`
    throw new CliError(error.exitCode, error.code, `${error.message}${done}`, [next], error.hint)
  } finally {
    await progress.clear()
  }
  await checkpoint?.remove()
  return { file, lines: linesDone, keys, skipped }
}

function warnOncePerField({ context }: Session): (field: string) => void {
  const reported = new Set<string>()
  return (field) => {
    if (reported.has(field) || reported.size === WARNINGS_MAX) return
    reported.add(field)
    const hint = field === 'mod_revision' ? '; etcdctl writes base64, so use flotilla migrate etcd instead' : ''
    context.stderr.write(`warning: the field "${printable(field)}" is not imported${hint}\n`)
  }
}

function resumeCommand(file: string): string {
  return `flotilla import ${shellWord(file)} --resume`
}

function sourceName(file: string): string {
  return file === '-' ? 'FILE' : shellWord(file)
}

/** `rest` says what became of the other lines. */
function refusal(fault: LineFault, rest: string, file: string, next: readonly string[]): CliError {
  const cure = fault.isEncoding
    ? `iconv -f WINDOWS-1252 -t UTF-8 ${file} > NEW_FILE    if that is what it is`
    : 'flotilla export | head -1                shows what a line looks like'
  return new CliError(EXIT.usage, 'INVALID_ARGUMENT', `line ${fault.number} ${fault.message}${rest}`, [cure, ...next])
}

async function sizeOf(file: string): Promise<number> {
  try {
    const status = await stat(file)
    if (status.isFile()) return status.size
  } catch (error) {
    throw fileError('read', file, error)
  }
  throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', `${file} is no file`, [`flotilla import - < ${shellWord(file)}`])
}
