/** Copies a snapshot into the files of a full or incremental backup. */

import { present, rangeContains } from '../../src/base/index.ts'
import { decodeBlock, linesOfRecords } from '../../src/chunks/index.ts'
import type { Session } from '../cli/index.ts'
import { type RetryOptions, withRetries } from '../cli/retry.ts'
import { estimateKeys } from '../cli/shard-ranges.ts'
import { inParallel, serialised } from '../transfer/bulk/parallel.ts'
import { ALL_KEYS, keyFromBase64 } from '../transfer/keys.ts'
import { scanPages } from '../transfer/scan.ts'
import { Comparison } from './changes.ts'
import { type BackupCheckpoint, writeCheckpoint } from './checkpoint.ts'
import { type BackupInProgress, type CopyOptions, CopyRun } from './copy-run.ts'
import { FileSeries } from './file-series.ts'
import { type BackupFile, CHANGES_PREFIX, fileName, keysOf, type Manifest } from './manifest.ts'
import { rangesOf } from './ranges.ts'
import { RecordFileWriter } from './record-file.ts'

type Contents = Pick<Manifest, 'keys' | 'files' | 'changes'>

/** Copies the ranges of a full backup in parallel, and checkpoints after each file. */
async function copyRanges(run: CopyRun): Promise<BackupFile[]> {
  const { backup, state } = run
  const { format, concurrency } = run.options
  const ranges = rangesOf(state.cuts).map((span) => ({
    span,
    files: state.files.filter((file) => {
      const first = keyFromBase64(file.first)
      return rangeContains(span, first)
    }),
  }))
  const allFiles = (): BackupFile[] => ranges.flatMap(({ files }) => files)
  const checkpoint = serialised(() => writeCheckpoint(run.lease, { ...state, files: allFiles() }))
  await inParallel(run.session, ranges, concurrency, async ({ span, files }, lane, index) => {
    let writer: RecordFileWriter | undefined
    const finishFile = async (): Promise<void> => {
      if (writer === undefined) return
      const file = await writer.finish()
      files.push(file)
      writer = undefined
      await checkpoint()
      await run.discardCopied(lane.client, span.start, file.last)
    }
    try {
      for await (const chunk of run.chunks(lane.client, span, files.at(-1)?.last, format)) {
        lane.check()
        writer ??= await RecordFileWriter.create(backup, fileName(files.length + 1, format, index))
        await writer.append(chunk)
        if (writer.rawBytes >= run.fileBytes) await finishFile()
      }
      await finishFile()
    } finally {
      await writer?.close()
    }
  })
  await run.heartbeat()
  return allFiles()
}

/** Resumes from the checkpoint. Rejects with CliError or UnusableBase. */
export async function copySnapshot(session: Session, place: BackupInProgress, options: CopyOptions): Promise<Contents> {
  const total = session.context.stderr.isTTY === true ? await estimateKeys(session) : undefined
  const run = new CopyRun(session, place, options, total)
  const { incremental } = place.state
  try {
    if (incremental !== undefined) return await copyChanges(run, incremental)
    const files = await copyRanges(run)
    return { keys: keysOf(files), files }
  } finally {
    await run.progress.clear()
  }
}

/** Compares the snapshot with the base in one pass, and saves a checkpoint after each file's worth of records. */
async function copyChanges(run: CopyRun, done: NonNullable<BackupCheckpoint['incremental']>): Promise<Contents> {
  const { session, backup } = run
  let { state } = run
  // After a mass deletion, many base files are read between two chunks. Renew the snapshot and ownership meanwhile.
  const keepAlive = async (): Promise<void> => {
    run.options.interrupted()
    await keepSnapshot(session, state)
    await run.heartbeat()
  }
  const after = done.last === undefined ? undefined : Buffer.from(done.last, 'base64')
  const comparison = new Comparison(backup, done.base, after, keepAlive)
  const series = new FileSeries(backup, CHANGES_PREFIX, state.files, () => run.heartbeat())
  let { keys } = done
  let unsavedBytes = 0
  try {
    for await (const chunk of run.chunks(session.client, ALL_KEYS, done.last, 'binary')) {
      const records = present(await decodeBlock(chunk.bytes), 'the records of a verified chunk')
      await series.add(comparison.changesUpTo(linesOfRecords(records)))
      keys += chunk.keys
      unsavedBytes += chunk.rawBytes
      if (unsavedBytes < run.fileBytes) continue
      const files = await series.cut()
      state = { ...state, files, incremental: { ...done, keys, last: chunk.last } }
      await writeCheckpoint(run.lease, state)
      await run.discardCopied(session.client, '', chunk.last)
      unsavedBytes = 0
    }
    await series.add(comparison.rest())
    const changes = await series.cut()
    await run.heartbeat()
    return { keys, files: done.base, changes }
  } finally {
    await series.close()
  }
}

/** Extends the snapshot's idle timeout by reading from it. Rejects if the snapshot is lost. */
export async function keepSnapshot(
  session: Session,
  { snapshot, files, incremental }: BackupCheckpoint,
  retries?: RetryOptions,
): Promise<void> {
  // Any key before the highest copied one may have been discarded.
  const copied = incremental === undefined ? files.at(-1)?.last : incremental.last
  await scanPages(session, {
    span: { start: keyFromBase64(copied ?? ''), end: undefined },
    snapshot: snapshot.id,
    limit: 1,
    retry: (read) => withRetries(session, read, retries),
  }).next()
}
