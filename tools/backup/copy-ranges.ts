import { inParallel, serialised } from '../transfer/bulk/parallel.ts'
import { keyFromBase64 } from '../transfer/keys.ts'
import { writeCheckpoint } from './checkpoint.ts'
import type { CopyRun } from './copy-run.ts'
import { type BackupFile, fileName } from './manifest.ts'
import { rangesOf } from './ranges.ts'
import { RecordFileWriter } from './record-file.ts'

export async function copyRanges(run: CopyRun): Promise<BackupFile[]> {
  const { backup, state } = run
  const { format, concurrency } = run.options
  const ranges = rangesOf(state.cuts).map((span) => ({
    span,
    files: state.files.filter((file) => {
      const first = keyFromBase64(file.first)
      return first >= span.start && (span.end === undefined || first < span.end)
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
