/**
 * Verifies a restore by range checksum: the stores checksum the key range of each chunk, without sending its records. A
 * chunk is read back key by key only if its checksum differs, which other keys in its range also cause, or if the
 * request fails. Keys with a TTL have their own checksum, so that an expiry causes only those to be read back.
 */

import type { Key } from '../../../shard-map/index.ts'
import { latin1ToBytes } from '../../../src/base/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { CliError, EXIT, type HttpClient, type Session, write } from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { mismatchesOf, type Put } from '../../transfer/batches.ts'
import { putsOfRecords } from '../../transfer/bulk/ingest.ts'
import { inParallel } from '../../transfer/bulk/parallel.ts'
import { type RangeChecksums, rangeChecksums } from '../../transfer/bulk/read-chunks.ts'
import type { TotalsGuard } from '../../transfer/collections/totals-guard.ts'
import { closeSnapshot, isSnapshotLost, takeSnapshot } from '../../transfer/snapshot.ts'
import { withoutJobs } from './jobs.ts'
import { type Partition, without } from './partitions.ts'
import type { Selection } from './selection.ts'

/** Allows for the difference between the cluster's time and this machine's. */
const EXPIRY_MARGIN_MS = 2_000

export interface RestoredChunk {
  readonly span: KeySpan
  readonly keys: number
  readonly bytes: number
  readonly checksum: number
  /** Undefined if no record has a TTL. */
  readonly ttlChecksum: number | undefined
}

export interface RestoredPartition {
  readonly read: Partition
  readonly chunks: readonly RestoredChunk[]
}

interface VerifyOptions {
  readonly selection: Selection
  /** The wall time before the first write of the first attempt. */
  readonly startedMs: number
  readonly keys: number
  readonly concurrency: number
  readonly skipped: ReadonlySet<Key>
  readonly guard: TotalsGuard
  readonly interrupted: () => void
}

/** Returns the number of records, other than jobs, that are missing or different in the cluster. */
export async function verifyRestore(
  session: Session,
  partitions: readonly RestoredPartition[],
  { keys: total, concurrency, skipped, guard, selection, startedMs, interrupted }: VerifyOptions,
): Promise<number> {
  const progress = new ProgressLine(session.context, 'compared')
  const snapshot = await takeSnapshot(session, latin1ToBytes(selection.into)).catch((error: unknown) => {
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
  const mustExist = ({ ttlSeconds }: Put): boolean =>
    ttlSeconds === undefined || session.context.clock.wallMs() + EXPIRY_MARGIN_MS < startedMs + ttlSeconds * 1000
  let hasChecksums = true
  const checksumsOf = async (client: HttpClient, span: KeySpan): Promise<RangeChecksums | undefined> => {
    if (snapshot === undefined || !hasChecksums) return undefined
    try {
      return await rangeChecksums(session, { client, snapshot: snapshot.id, span })
    } catch (error) {
      // A proxy may time out or reject a URL with long keys. Reading the keys back reports any real outage.
      if (!(error instanceof CliError)) throw error
      if (hasChecksums && (error.exitCode === EXIT.unavailable || isSnapshotLost(error))) {
        hasChecksums = false
        await write(session.context.stderr, `warning: verifying key by key, which is slower: ${error.message}\n`)
      }
      return undefined
    }
  }
  /** The chunks to read back, and whether the checksum of their permanent keys matched. */
  const suspects = new Map<RestoredChunk, boolean>()
  try {
    await inParallel(session, partitions, concurrency, async ({ chunks }, lane) => {
      for (const chunk of chunks) {
        lane.check()
        interrupted()
        const stored = await checksumsOf(lane.client, chunk.span)
        const isMatch = stored?.checksum === chunk.checksum
        const isTtlMatch = chunk.ttlChecksum === undefined || stored?.ttlChecksum === chunk.ttlChecksum
        if (isMatch && isTtlMatch) await verified(chunk)
        else suspects.set(chunk, isMatch)
      }
    }).finally(() => closeSnapshot(session, snapshot))
    const unverifiedPartitions = partitions.filter(({ chunks }) => chunks.some((chunk) => suspects.has(chunk)))
    await inParallel(session, unverifiedPartitions, concurrency, async ({ read, chunks }, lane) => {
      let index = 0
      for await (const records of read()) {
        const chunk = chunks[index++]
        const isMatch = chunk && suspects.get(chunk)
        if (chunk === undefined || !suspects.delete(chunk)) continue
        lane.check()
        interrupted()
        const unverified = putsOfRecords(without(withoutJobs(records).data, skipped)).filter(
          ({ ttlSeconds }) => !isMatch || ttlSeconds !== undefined,
        )
        const mismatches = await mismatchesOf(session, unverified, lane.client)
        for (const { key } of mismatches) guard.markDifferent(key)
        different += mismatches.filter(mustExist).length
        await verified(chunk)
      }
    })
    if (suspects.size > 0) throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', 'the backup is no longer readable')
    return different
  } finally {
    await progress.clear()
  }
}
