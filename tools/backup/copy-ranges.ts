/**
 * Writes a full backup: copies the ranges of a snapshot in parallel, and saves a checkpoint after each file. Files are
 * numbered in key order, so those after the first range have temporary names until all ranges are complete.
 */
import { rename, stat } from 'node:fs/promises'
import path from 'node:path'
import { fileFailureCode } from '../../src/base/index.ts'
import { inParallel, serialised } from '../transfer/bulk/parallel.ts'
import { keyFromBase64 } from '../transfer/keys.ts'
import { writeCheckpoint } from './checkpoint.ts'
import type { CopyRun } from './copy-run.ts'
import { FILE_BYTES } from './file-series.ts'
import { type BackupFile, fileName, syncFolder } from './manifest.ts'
import { rangesOf } from './ranges.ts'
import { RecordFileWriter } from './record-file.ts'

export async function copyRanges(run: CopyRun): Promise<BackupFile[]> {
  const { backup, state } = run
  const { format, concurrency } = run.options
  const ranges = rangesOf(state.cuts ?? []).map((span) => ({
    span,
    files: state.files.filter((file) => {
      const first = keyFromBase64(file.first)
      return first >= span.start && (span.end === undefined || first < span.end)
    }),
  }))
  const allFiles = (): BackupFile[] => ranges.flatMap(({ files }) => files)
  const checkpoint = serialised(async () => {
    await run.heartbeat()
    await writeCheckpoint(backup, { ...state, files: allFiles() })
  })
  await inParallel(run.session, ranges, concurrency, async ({ span, files }, lane, index) => {
    let writer: RecordFileWriter | undefined
    const finishFile = async (): Promise<void> => {
      if (writer === undefined) return
      files.push(await writer.finish())
      writer = undefined
      await checkpoint()
    }
    try {
      for await (const chunk of run.chunks(lane.client, span, files.at(-1)?.last, format)) {
        lane.check()
        const number = files.length + 1
        const name = index === 0 ? fileName(number, format) : `range-${index}-${number}.tmp`
        writer ??= await RecordFileWriter.create(backup, name)
        await writer.append(chunk)
        if (writer.rawBytes >= FILE_BYTES) await finishFile()
      }
      await finishFile()
    } finally {
      await writer?.close()
    }
  })
  await run.heartbeat()
  const numbered: BackupFile[] = []
  for (const file of allFiles()) numbered.push(await renamed(backup, file, fileName(numbered.length + 1, format)))
  await syncFolder(backup)
  return numbered
}

async function renamed(backup: string, file: BackupFile, name: string): Promise<BackupFile> {
  try {
    await rename(path.join(backup, file.name), path.join(backup, name))
  } catch (error) {
    // An interrupted attempt may have renamed it already.
    if (fileFailureCode(error) !== 'ENOENT' || (await stat(path.join(backup, name))).size !== file.bytes) throw error
  }
  return { ...file, name }
}
