/** Writes the data or the jobs of a backup's partitions, and checkpoints the progress. */
import type { Key } from '../../../shard-map/index.ts'
import { checksumOfRecords } from '../../../src/chunks/index.ts'
import type { HttpClient, Session } from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { inParallel, serialised } from '../../transfer/bulk/parallel.ts'
import { keyAfter } from '../../transfer/keys.ts'
import { CorruptBackup } from '../metadata-file.ts'
import type { Contents } from './contents.ts'
import { jobsIn, withoutJobs } from './jobs.ts'
import { extentOf, without } from './partitions.ts'
import type { RestoredChunk, RestoredPartition } from './verify-restore.ts'

const CHANGED = 'the backup was changed or deleted during the restore'

interface LoadOptions extends Contents {
  readonly concurrency: number
  readonly skipped: ReadonlySet<Key>
  readonly interrupted: () => void
  readonly send: (records: Buffer, client: HttpClient) => Promise<void>
  /** The position at which to start, as in `Progress`. */
  readonly done: number
  readonly save: (done: number) => Promise<unknown>
}

/**
 * Writes all records except jobs, in parallel. The checkpoint counts the readable records, in key order, up to the first
 * that is not acknowledged. A resumed restore writes the later ones again, which is harmless.
 */
export async function loadData(
  session: Session,
  { partitions, counts, done, keys: total, concurrency, skipped, send, save, interrupted }: LoadOptions,
): Promise<readonly (RestoredPartition & { readonly jobs: number })[]> {
  const progress = new ProgressLine(session.context, 'restored', done)
  let before = 0
  const loads = partitions.map((read, index) => {
    const position = before
    before += counts[index] ?? 0
    return { read, position, end: before, jobs: 0, isComplete: false, chunks: [] as RestoredChunk[] }
  })
  let keys = done
  let bytes = 0
  const checkpoint = serialised(() =>
    save(Math.max(done, loads.find(({ isComplete }) => !isComplete)?.position ?? total)),
  )
  try {
    await inParallel(session, loads, concurrency, async (load, lane) => {
      for await (const records of load.read()) {
        const extent = extentOf(records)
        const span = { start: extent.first, end: keyAfter(extent.last) }
        const { data, jobs } = withoutJobs(records)
        load.jobs += jobs
        const written = without(data, skipped)
        const checksum = checksumOfRecords(written)
        const ttlChecksum = extent.hasTtl ? checksumOfRecords(written, 'expiring') : undefined
        load.chunks.push({ span, keys: extent.keys, bytes: records.length, checksum, ttlChecksum })
        const unwritten = Math.min(extent.keys, load.position + extent.keys - done)
        if (unwritten > 0 && data.length > 0) await send(written, lane.client)
        load.position += extent.keys
        if (unwritten > 0) {
          keys += unwritten
          bytes += records.length
          await checkpoint()
          await progress.show({ keys, bytes, fraction: keys / Math.max(1, total) })
        }
        lane.check()
        interrupted()
      }
      if (load.position !== load.end) throw new CorruptBackup(CHANGED)
      load.isComplete = true
    })
    // If the verification is interrupted, nothing needs to be written again.
    await checkpoint()
    return loads
  } finally {
    await progress.clear()
  }
}

/**
 * Writes one chunk at a time, which preserves the order of delivery and keeps the checkpoint exact. A job that is written
 * again after a worker has completed it is delivered twice.
 */
export async function loadJobs(
  session: Session,
  jobs: number,
  { partitions, done, keys: total, send, save, interrupted }: LoadOptions,
): Promise<void> {
  const progress = new ProgressLine(session.context, 'restored', done)
  let keys = done
  let bytes = 0
  await save(done)
  try {
    for await (const records of jobsIn(partitions, jobs - (total - done))) {
      interrupted()
      await send(records, session.client)
      keys += extentOf(records).keys
      bytes += records.length
      await save(keys)
      await progress.show({ keys, bytes, fraction: keys / total })
    }
  } finally {
    await progress.clear()
  }
  if (keys !== total) throw new CorruptBackup(CHANGED)
}
