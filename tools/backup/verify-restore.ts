/**
 * Verifies a restore by range checksum: the stores checksum the key range of each chunk, without sending its records. A
 * chunk is read back key by key only if its checksum differs, which other keys in its range also cause, or if the
 * cluster cannot compute it. Keys with a TTL are not verified, because they may have expired.
 */
import type { Key } from '../../shard-map/index.ts'
import type { KeySpan } from '../../src/protocol/index.ts'
import { CliError, EXIT, type HttpClient, type Session } from '../cli/index.ts'
import { ProgressLine } from '../cli/progress.ts'
import { missingOf } from '../transfer/batches.ts'
import { putsOfRecords } from '../transfer/bulk/ingester.ts'
import { inParallel } from '../transfer/bulk/parallel.ts'
import { rangeChecksum } from '../transfer/bulk/read-chunks.ts'
import { closeSnapshot, isSnapshotLost, takeSnapshot } from '../transfer/snapshot.ts'
import { type Segment, without } from './segments.ts'

export interface RestoredChunk {
  readonly span: KeySpan
  readonly keys: number
  readonly bytes: number
  readonly checksum: number
}

export interface RestoredSegment {
  readonly read: Segment
  readonly chunks: readonly RestoredChunk[]
}

interface VerifyOptions {
  readonly keys: number
  readonly concurrency: number
  readonly skipped: ReadonlySet<Key>
  readonly interrupted: () => void
}

/** Returns the number of records that are missing or different in the cluster. */
export async function verifyRestore(
  session: Session,
  segments: readonly RestoredSegment[],
  { keys: total, concurrency, skipped, interrupted }: VerifyOptions,
): Promise<number> {
  const progress = new ProgressLine(session.context, 'compared')
  const snapshot = await takeSnapshot(session, new Uint8Array(0), 'export').catch((error: unknown) => {
    if (!(error instanceof CliError)) throw error
    return undefined
  })
  let keys = 0
  let bytes = 0
  let different = 0
  const verified = (chunk: RestoredChunk): Promise<void> => {
    keys += chunk.keys
    bytes += chunk.bytes
    return progress.show({ keys, bytes, fraction: keys / Math.max(1, total) })
  }
  const suspects = new Set<RestoredChunk>()
  try {
    await inParallel(session, segments, concurrency, async ({ chunks }, lane) => {
      for (const chunk of chunks) {
        lane.check()
        interrupted()
        if (snapshot !== undefined && (await matches(session, lane.client, snapshot.id, chunk))) await verified(chunk)
        else suspects.add(chunk)
      }
    }).finally(() => closeSnapshot(session, snapshot))
    for (const { read, chunks } of segments.filter((each) => each.chunks.some((chunk) => suspects.has(chunk)))) {
      let index = 0
      for await (const records of read()) {
        const chunk = chunks[index++]
        if (chunk === undefined || !suspects.delete(chunk)) continue
        interrupted()
        const permanent = putsOfRecords(without(records, 0, skipped)).filter(({ ttl }) => ttl === undefined)
        different += (await missingOf(session, permanent)).length
        await verified(chunk)
      }
    }
    if (suspects.size > 0) throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', 'the backup is no longer readable')
    return different
  } finally {
    await progress.clear()
  }
}

async function matches(session: Session, client: HttpClient, snapshot: string, chunk: RestoredChunk): Promise<boolean> {
  try {
    return (await rangeChecksum(session, { client, snapshot, span: chunk.span })) === chunk.checksum
  } catch (error) {
    // A proxy may reject a URL with long keys, for example.
    if (isSnapshotLost(error) || (error instanceof CliError && error.exitCode === EXIT.failed)) return false
    throw error
  }
}
