/**
 * Ingests the partitions of a backup in parallel. The checkpoint counts the readable records, in key order, up to the
 * first that is not acknowledged. A resumed restore writes the later ones again, which is harmless.
 */

import type { Key } from '../../../shard-map/index.ts'
import { checksumOfRecords } from '../../../src/chunks/index.ts'
import type { Session } from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { splitBatches, writeBatch } from '../../transfer/batches.ts'
import { Ingester, putsOfRecords } from '../../transfer/bulk/ingester.ts'
import { inParallel, serialised } from '../../transfer/bulk/parallel.ts'
import { keyAfter } from '../../transfer/keys.ts'
import { CorruptBackup } from '../metadata-file.ts'
import type { Contents } from './contents.ts'
import { extentOf, without } from './partitions.ts'
import type { RestoredChunk, RestoredPartition } from './verify-restore.ts'

interface LoadOptions extends Contents {
  readonly concurrency: number
  readonly skipped: ReadonlySet<Key>
  readonly interrupted: () => void
}

interface ResumableOptions extends LoadOptions {
  /** The number of records that an earlier attempt restored. */
  readonly done: number
  readonly save: (done: number) => Promise<unknown>
}

export async function loadPartitions(
  session: Session,
  { partitions, counts, done, keys: total, concurrency, skipped, save, interrupted }: ResumableOptions,
): Promise<readonly RestoredPartition[]> {
  const progress = new ProgressLine(session.context, 'restored', done)
  const ingester = new Ingester(session)
  let before = 0
  const loads = partitions.map((read, index) => {
    const position = before
    before += counts[index] ?? 0
    return { read, position, end: before, isComplete: false, chunks: [] as RestoredChunk[] }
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
        const checksum = checksumOfRecords(without(records, 0, skipped))
        load.chunks.push({ span, keys: extent.keys, bytes: records.length, checksum, hasTtl: extent.hasTtl })
        const unwritten = Math.min(extent.keys, load.position + extent.keys - done)
        if (unwritten > 0) await ingester.write(without(records, extent.keys - unwritten, skipped), lane.client)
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
      if (load.position !== load.end) throw new CorruptBackup('the backup was changed or deleted during the restore')
      load.isComplete = true
    })
    // If the verification is interrupted, nothing needs to be written again.
    await checkpoint()
    return loads
  } finally {
    await progress.clear()
  }
}

/** Writes with conditional puts, which can be repeated and so need no checkpoint. Returns the number of new keys. */
export async function loadAbsent(
  session: Session,
  { partitions, keys: total, concurrency, skipped, interrupted }: LoadOptions,
): Promise<number> {
  const progress = new ProgressLine(session.context, 'restored')
  let created = 0
  let keys = 0
  let bytes = 0
  await inParallel(session, partitions, concurrency, async (read, lane) => {
    for await (const records of read()) {
      for (const puts of splitBatches(putsOfRecords(without(records, 0, skipped)))) {
        lane.check()
        interrupted()
        const written = await writeBatch(session, puts, true)
        created += written
        keys += puts.length
      }
      bytes += records.length
      await progress.show({ keys, bytes, fraction: keys / total })
    }
  }).finally(() => progress.clear())
  return created
}
