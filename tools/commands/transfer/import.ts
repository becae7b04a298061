/**
 * `flotilla import FILE|-`: loads the output of `export`. A file is fully validated before the first write. Batches are
 * retried and checkpointed, and an error between batches includes the command that resumes the import.
 */

import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import type { Command } from 'commander'
import type { Key } from '../../../shard-map/index.ts'
import { fileFailureCode, textFormOf } from '../../../src/base/index.ts'
import {
  CliError,
  type Column,
  EXIT,
  fileError,
  printable,
  type Session,
  shellPath,
  UsageError,
  write,
} from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { mismatchesOf, type Put, writeBatch, writeBytes } from '../../transfer/batches.ts'
import { ingestPuts } from '../../transfer/bulk/ingest.ts'
import { presplit, SHARD_BYTES } from '../../transfer/bulk/presplit.ts'
import {
  type ChangedIndexes,
  type Rebuild,
  warnAboutCollections,
  warnAboutIndexes,
} from '../../transfer/collections/rebuild-warning.ts'
import { clusterIdsWithRetries, isReplaced } from '../../transfer/identity.ts'
import { type Checkpoint, CheckpointFile } from '../../transfer/import/checkpoint.ts'
import { type Exporter, entriesOf, exporterOf } from '../../transfer/import/json-export.ts'
import { KeySample } from '../../transfer/import/key-sample.ts'
import { putOfLine } from '../../transfer/import/line.ts'
import { batchesOf } from '../../transfer/import/line-batches.ts'
import { beginStream, headOfFile, InvalidLineError, type Line, linesOf } from '../../transfer/import/line-file.ts'
import { unexpired } from '../../transfer/remaining-ttl.ts'
import { examples, type Registry, withSession } from '../registry.ts'

/** Number of keys validated between progress updates. */
const KEYS_PER_PROGRESS_UPDATE = 1_000
/** A file of this size is ingested in sorted chunks. */
const LARGE_FILE_BYTES = 16 * 1024 * 1024
const CHUNK_PUTS_MAX = 8_000
const WARNINGS_MAX = 20
const REDIS = 'redis redis://HOST:6379/0'
/** Bounds the memory for differing keys that a later line may yet overwrite. */
const DIFFERENCES_MAX = 20_000

interface ImportFlags {
  readonly resume?: true
  readonly ifAbsent?: true
}

interface Imported {
  readonly file: string
  readonly lines: number
  /** Keys written by this run. */
  readonly keys: number
  /** Keys that already existed. */
  readonly skipped: number
  /** Keys whose `expiresIn` had run out when this run reached them. */
  readonly expired: number
  readonly inconsistentCollections?: readonly Rebuild[]
  readonly changedIndexes?: readonly ChangedIndexes[]
}

const COLUMNS: readonly Column<Imported>[] = [
  { name: 'file', value: (imported) => imported.file },
  { name: 'lines', value: (imported) => imported.lines },
  { name: 'keys', value: (imported) => imported.keys },
  { name: 'skipped', value: (imported) => imported.skipped },
  { name: 'expired', value: (imported) => imported.expired },
]

export function addImport(parent: Command, registry: Registry): void {
  parent
    .command('import')
    .description('import keys and values from an export')
    .argument('<file>', 'export of Flotilla, etcd or Consul, or - for standard input')
    .option('--resume', 'resume an interrupted import of this file')
    .option('--if-absent', 'skip keys that already exist')
    .addHelpText(
      'after',
      `${examples(
        'flotilla import all.ndjson',
        'flotilla import all.ndjson --resume',
        'gzip -dc all.ndjson.gz | flotilla import - --if-absent',
      )}\n\nEach line is {"key", "value"}. Set "keyEncoding" or "encoding" to "base64" for binary data, and "ttl" or "expiresIn" to the TTL in seconds. Other fields cause a warning. The output of etcdctl get -w json and consul kv export is also accepted.\nProgress is saved in FILE.progress, or in ~/.local/state/flotilla if that is not writable. Repeating an import writes the same values again.`,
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
            `imported ${imported.keys} keys${imported.skipped > 0 ? `, skipped ${imported.skipped} existing keys` : ''}${imported.expired > 0 ? `; ${imported.expired} expired during the import` : ''}`,
          raw: `${JSON.stringify(imported)}\n`,
        })
      }),
    )
}

interface ImportOptions {
  readonly ifAbsent: boolean
  readonly isResumed: boolean
}

/** The input of an import, and the position to resume from. */
interface Source {
  /** `-` for standard input. */
  readonly file: string
  readonly lines: AsyncIterable<Line>
  readonly size: number | undefined
  readonly sha256?: string
  readonly checkpoint: CheckpointFile | undefined
  /** If set, `lines` are the entries of one JSON document. */
  readonly exporter: Exporter | undefined
  readonly cluster: readonly string[]
  /** Lines imported by an earlier run. */
  readonly linesBefore: number
  /** The wall time at which an earlier run started. */
  readonly startedMs?: number | undefined
}

/** Each pattern matches the first bytes as Latin-1. etcd's is the magic number of bbolt, after a page header. */
const DATABASE_FORMATS = [
  { pattern: /^(REDIS\d{4}|VALKEY\d{3})/, name: 'an RDB file of Redis or Valkey', source: REDIS },
  { pattern: /^(#TS:\d+\r\n)?\*\d+\r\n\$\d+\r\n/, name: 'an append-only file of Redis or Valkey', source: REDIS },
  {
    pattern: /^\0{8}.{8}\xed\xda\f\xed/s,
    name: 'a bbolt file, such as an etcd snapshot',
    source: 'etcd http://HOST:2379',
  },
] as const

/** Recognises the data files of other databases, which only their own servers can read. */
function rejectDatabaseFile(head: Uint8Array): void {
  const text = Buffer.from(head).toString('latin1')
  const format = DATABASE_FORMATS.find(({ pattern }) => pattern.test(text))
  if (format === undefined) return
  throw new CliError(
    EXIT.usage,
    'INVALID_ARGUMENT',
    `the input must be an export, but is ${format.name}; nothing was stored`,
    [`flotilla migrate ${format.source} --once    copy from a server that has loaded the file`],
  )
}

async function importStream(session: Session, options: ImportOptions): Promise<Imported> {
  let exporter: Exporter | undefined
  try {
    const { form, head, chunks } = await beginStream(session.context.stdin)
    rejectDatabaseFile(head)
    exporter = exporterOf(head, form)
    const lines = exporter
      ? entriesOf(chunks, form, exporter)
      : linesOf(chunks, { form, offset: form.markBytes, number: 1 })
    const source = { file: '-', lines, size: undefined, checkpoint: undefined, exporter, cluster: [], linesBefore: 0 }
    return await putLines(session, source, options)
  } catch (error) {
    if (!(error instanceof InvalidLineError)) throw error
    if (exporter) throw entryError(error, 'earlier entries may have been imported')
    const rest = error.number > 1 ? '; all preceding lines were imported' : ''
    throw lineError(error, rest, [
      `tail -n +${error.number} FILE | ${importCommand('-', options.ifAbsent)}    resume after fixing the line`,
    ])
  }
}

interface Input {
  readonly file: string
  readonly sha256: string
  /** Reads the file from its start. */
  readonly lines: () => AsyncIterable<Line>
}

async function digestOf(file: string): Promise<string> {
  const hash = createHash('sha256')
  for await (const chunk of createReadStream(file)) hash.update(chunk)
  return hash.digest('hex')
}

/**
 * Checks that the input of a resumed import is the file whose first lines were imported.
 *
 * `place` is the path of the checkpoint. Rejects with UsageError.
 */
async function requireSameInput(session: Session, input: Input, saved: Checkpoint, place: string): Promise<void> {
  if (saved.sha256 === input.sha256) return
  if (saved.sha256 === undefined) {
    // Unlike the modification time, the change time is not preserved by a copy.
    if ((await stat(input.file)).ctimeMs < (await stat(place)).mtimeMs) return
    if (await areImported(session, upTo(input.lines(), saved.lines))) return
  }
  throw new UsageError(`${input.file} has changed since its import was interrupted; delete ${place} to start over`)
}

async function areImported(session: Session, lines: AsyncIterable<Line>): Promise<boolean> {
  const differing = new Set<Key>()
  for await (const { puts } of batchesOf(lines)) {
    for (const { key } of puts) differing.delete(key)
    for (const { key, exists, ttlSeconds } of await mismatchesOf(session, puts))
      if (exists || ttlSeconds === undefined) differing.add(key)
    if (differing.size > DIFFERENCES_MAX) break
  }
  return differing.size === 0
}

async function* upTo(lines: AsyncIterable<Line>, last: number): AsyncGenerator<Line> {
  for await (const line of lines) {
    if (line.number > last) return
    yield line
  }
}

async function importFile(session: Session, file: string, options: ImportOptions): Promise<Imported> {
  const size = await sizeOf(file)
  const checkpoint = new CheckpointFile(file, size, session.context.env)
  const saved = await checkpoint.read()
  if (saved !== undefined && isReplaced({ ids: saved.cluster }, { ids: await clusterIdsWithRetries(session) })) {
    const message = `the interrupted import of ${file} wrote to a different cluster; nothing was stored`
    throw new CliError(
      EXIT.precondition,
      'PRECONDITION_FAILED',
      message,
      [],
      `check the endpoint, or delete ${checkpoint.path} to start over`,
    )
  }
  if (saved?.cluster.length === 0 && options.isResumed)
    await write(
      session.context.stderr,
      `warning: the checkpoint names no cluster; its first ${saved.lines} lines are assumed to be in this one\n`,
    )
  if (saved !== undefined && (!options.isResumed || (saved.ifAbsent && !options.ifAbsent))) {
    const percent = Math.floor((100 * saved.offset) / Math.max(1, size))
    const sentence = `an import of ${file}${saved.ifAbsent ? ' with --if-absent' : ''} was interrupted at ${percent} %`
    throw new CliError(EXIT.usage, 'INVALID_ARGUMENT', sentence, [
      `${importCommand(file, options.ifAbsent || saved.ifAbsent)} --resume`,
      `rm ${shellPath(checkpoint.path)}                    to start over`,
    ])
  }
  let exporter: Exporter | undefined
  try {
    const head = await headOfFile(file)
    rejectDatabaseFile(head)
    const form = textFormOf(head)
    exporter = exporterOf(head, form)
    const start = { offset: form.markBytes, lines: 0 }
    const read = ({ offset, lines } = saved ?? start): AsyncGenerator<Line> =>
      exporter
        ? entriesOf(createReadStream(file), form, exporter, lines)
        : linesOf(createReadStream(file, { start: offset }), { form, offset, number: lines + 1 })
    const sha256 = await digestOf(file)
    if (saved !== undefined)
      await requireSameInput(session, { file, sha256, lines: () => read(start) }, saved, checkpoint.path)
    const sample = await check(session, read(), size)
    const cluster = await clusterIdsWithRetries(session)
    if (saved === undefined) await presplit(session, sample.cuts())
    const source = { file, lines: read(), size, sha256, checkpoint, exporter, cluster, linesBefore: saved?.lines ?? 0 }
    return await putLines(session, { ...source, startedMs: saved?.startedMs }, options)
  } catch (error) {
    if (error instanceof InvalidLineError)
      throw exporter ? entryError(error, 'nothing was stored') : lineError(error, '; nothing was stored', [])
    if (error instanceof CliError || fileFailureCode(error) === undefined) throw error
    throw fileError('read', file, error)
  }
}

/** Validates all lines without writing. Rejects with InvalidLineError. */
async function check(session: Session, lines: AsyncIterable<Line>, size: number): Promise<KeySample> {
  const sample = new KeySample(SHARD_BYTES)
  const progress = new ProgressLine(session.context, 'checked')
  let keys = 0
  try {
    for await (const line of lines) {
      const put = putOfLine(line)
      if (put === undefined) continue
      sample.add(put)
      if (++keys % KEYS_PER_PROGRESS_UPDATE === 0)
        await progress.show({ keys, bytes: line.endOffset, fraction: line.endOffset / Math.max(1, size) })
    }
    return sample
  } finally {
    await progress.clear()
  }
}

async function putLines(
  session: Session,
  { file, lines, size, sha256, checkpoint, exporter, cluster, linesBefore, startedMs: resumedMs }: Source,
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
  let expired = 0
  let bytes = 0
  let linesDone = linesBefore
  let isCheckpointed = checkpoint !== undefined
  // A killed import may have written one batch after its last checkpoint.
  let isCompared = isResumed
  const isIngested = !ifAbsent && (size ?? 0) >= LARGE_FILE_BYTES
  const collections = await collectionKeeper(session, progress, ifAbsent)
  const startedMs = resumedMs ?? session.context.clock.wallMs()
  try {
    for await (const batch of batchesOf(
      lines,
      { warn: warnOnce(session), startedMs },
      isIngested ? CHUNK_PUTS_MAX : undefined,
    )) {
      const prepared = await collections.prepare(batch.puts)
      const live = unexpired(prepared, session.context.clock.wallMs())
      // A line that has run out must still supersede an earlier value, so it is written for one second.
      const due = ifAbsent ? live : prepared
      const puts = isCompared ? await mismatchesOf(session, due) : due
      isCompared = false
      const written = await collections.write(prepared, () =>
        isIngested ? ingestPuts(session, puts) : writeBatch(session, puts, ifAbsent),
      )
      const created = Math.max(0, written - (due.length - live.length))
      keys += created
      skipped += live.length - created
      expired += batch.puts.length - live.length
      bytes += batch.puts.reduce((sum, put) => sum + writeBytes(put), 0)
      linesDone = batch.last.number
      const { endOffset } = batch.last
      if (
        isCheckpointed &&
        (await checkpoint?.write({
          offset: endOffset,
          lines: linesDone,
          keys,
          cluster,
          sha256,
          ifAbsent,
          startedMs,
        })) === false
      ) {
        isCheckpointed = false
        await write(session.context.stderr, `warning: cannot save the import checkpoint: ${checkpoint?.writeError}\n`)
      }
      const fraction = size === undefined ? undefined : endOffset / Math.max(1, size)
      await progress.show({ keys: keys + skipped + expired, bytes, fraction })
      if (isInterrupted) throw new CliError(EXIT.interrupted, 'ABORTED', `interrupted after ${linesDone} lines`)
    }
  } catch (error) {
    if (!(error instanceof CliError) || linesDone === 0) throw error
    const again = exporter
      ? importCommand(file, ifAbsent)
      : `tail -n +${linesDone + 1} ${sourceName(file)} | ${importCommand('-', ifAbsent)}`
    const next = isCheckpointed ? `${importCommand(file, ifAbsent)} --resume` : again
    const done = error.exitCode === EXIT.interrupted ? '' : `; ${linesDone} lines were imported`
    throw new CliError(error.exitCode, error.code, `${error.message}${done}`, [next], error.hint)
  } finally {
    await progress.clear()
  }
  await checkpoint?.remove()
  return { file, lines: linesDone, keys, skipped, expired, ...collections.summary() }
}

/** Warns about the collections that the batches touch, and guards their totals. `prepare` returns the puts to `write`. */
async function collectionKeeper(session: Session, progress: ProgressLine, ifAbsent: boolean) {
  const { CollectionFinder } = await import('../../transfer/collections/finder.ts')
  const { compareIndexes, definitionsIn } = await import('../../transfer/collections/index-changes.ts')
  const { collectionOf } = await import('../../transfer/collections/names.ts')
  const { TotalsGuard } = await import('../../transfer/collections/totals-guard.ts')
  const guard = new TotalsGuard(session)
  const finder = new CollectionFinder(session, guard.known)
  // The finder returns a collection at its first key, and its definition may follow in a later batch.
  const stored = new Map<Key, Uint8Array | undefined>()
  const warned = new Set<Key>()
  const rebuilds: Rebuild[] = []
  const changedIndexes: ChangedIndexes[] = []
  const warn = async (names: readonly Key[]): Promise<void> => {
    const fresh = [...new Set([...names.map(collectionOf), ...guard.unready])].filter((name) => !warned.has(name))
    guard.unready.clear()
    for (const name of fresh) warned.add(name)
    if (fresh.length > 0) await progress.clear()
    rebuilds.push(...(await warnAboutCollections(session, 'import', fresh)))
  }
  return {
    async prepare(puts: readonly Put[]): Promise<readonly Put[]> {
      const touched = await finder.find(puts)
      // The indexes of a partition are those of its master, which a rebuild gives it again.
      for (const { name, definition } of touched) if (collectionOf(name) === name) stored.set(name, definition)
      const prepared = guard.withoutReadyTotals(puts)
      await warn(touched.flatMap(({ name, isOccupied }) => (isOccupied ? name : [])))
      const written = ifAbsent ? [] : definitionsIn(puts)
      const changes = written.flatMap(([name, indexes]) => compareIndexes(name, stored.get(name), indexes))
      if (changes.length > 0) await progress.clear()
      changedIndexes.push(...(await warnAboutIndexes(session, 'import', changes)))
      return prepared
    },
    async write(puts: readonly Put[], send: () => Promise<number>): Promise<number> {
      const written = await guard.around(() => puts, send)
      await warn([])
      return written
    },
    summary: () => ({
      ...(rebuilds.length > 0 && { inconsistentCollections: rebuilds }),
      ...(changedIndexes.length > 0 && { changedIndexes }),
    }),
  }
}

function warnOnce({ context }: Session): (message: string) => void {
  const reported = new Set<string>()
  return (message) => {
    if (reported.has(message) || reported.size === WARNINGS_MAX) return
    reported.add(message)
    context.stderr.write(`warning: ${printable(message)}\n`)
  }
}

function importCommand(file: string, ifAbsent: boolean): string {
  return `flotilla import ${shellPath(file)}${ifAbsent ? ' --if-absent' : ''}`
}

function sourceName(file: string): string {
  return file === '-' ? 'FILE' : shellPath(file)
}

/** `rest` describes what happened to the other lines. */
function lineError(fault: InvalidLineError, rest: string, next: readonly string[]): CliError {
  const hint = 'flotilla export | head -1                show the expected format'
  return new CliError(EXIT.usage, 'INVALID_ARGUMENT', `line ${fault.number} ${fault.message}${rest}`, [hint, ...next])
}

function entryError({ number, message }: InvalidLineError, rest: string): CliError {
  return new CliError(EXIT.usage, 'INVALID_ARGUMENT', `entry ${number} ${message}; ${rest}`, ['flotilla import --help'])
}

async function sizeOf(file: string): Promise<number> {
  try {
    const status = await stat(file)
    if (status.isFile()) return status.size
  } catch (error) {
    throw fileError('read', file, error)
  }
  throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', `${file} must be a regular file`, [
    `flotilla import - < ${shellPath(file)}`,
  ])
}
