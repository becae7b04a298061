/**
 * Ingests the segments of a backup in parallel. The checkpoint counts the readable records, in key order, up to the
 * first that is not acknowledged. A resumed restore writes the later ones again, which is harmless.
 */
import type { Key } from '../../shard-map/index.ts'
import { checksumOfRecords } from '../../src/chunks/index.ts'
import type { Session } from '../cli/index.ts'
import { ProgressLine } from '../cli/progress.ts'
import { Ingester } from '../transfer/bulk/ingester.ts'
import { inParallel, serialised } from '../transfer/bulk/parallel.ts'
import type { CheckpointFile } from '../transfer/import/checkpoint.ts'
import { keyAfter } from '../transfer/keys.ts'
import { extentOf, type Segment, without } from './segments.ts'
import type { RestoredChunk, RestoredSegment } from './verify-restore.ts'

interface LoadOptions {
  /** The number of readable records in each segment. That of the last segment is not needed. */
  readonly counts: readonly number[]
  /** The number of records that an earlier attempt restored. */
  readonly done: number
  readonly keys: number
  readonly concurrency: number
  readonly skipped: ReadonlySet<Key>
  readonly checkpoint: CheckpointFile
  readonly interrupted: () => void
}

export async function loadSegments(
  session: Session,
  segments: readonly Segment[],
  { counts, done, keys: total, concurrency, skipped, checkpoint, interrupted }: LoadOptions,
): Promise<readonly RestoredSegment[]> {
  const progress = new ProgressLine(session.context, 'restored', done)
  const ingester = new Ingester(session)
  let before = 0
  const loads = segments.map((read, index) => {
    const position = before
    before += counts[index] ?? 0
    return { read, position, isComplete: false, chunks: [] as RestoredChunk[] }
  })
  let keys = done
  let bytes = 0
  const save = serialised(() => {
    const offset = Math.max(done, loads.find(({ isComplete }) => !isComplete)?.position ?? 0)
    return checkpoint.write({ offset, lines: offset, keys })
  })
  try {
    await inParallel(session, loads, concurrency, async (load, lane) => {
      for await (const records of load.read()) {
        const extent = extentOf(records)
        const span = { start: extent.first, end: keyAfter(extent.last) }
        const checksum = checksumOfRecords(without(records, 0, skipped))
        load.chunks.push({ span, keys: extent.keys, bytes: records.length, checksum })
        const unwritten = Math.min(extent.keys, load.position + extent.keys - done)
        if (unwritten > 0) await ingester.write(without(records, extent.keys - unwritten, skipped), lane.client)
        load.position += extent.keys
        if (unwritten > 0) {
          keys += unwritten
          bytes += records.length
          await save()
          await progress.show({ keys, bytes, fraction: keys / Math.max(1, total) })
        }
        lane.check()
        interrupted()
      }
      load.isComplete = true
    })
    // If the verification is interrupted, nothing needs to be written again.
    if (keys > 0) await checkpoint.write({ offset: keys, lines: keys, keys })
    return loads
  } finally {
    await progress.clear()
  }
}
