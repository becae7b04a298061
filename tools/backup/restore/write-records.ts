/**
 * The two phases of a restore. The first writes and verifies the data, with the definitions of totals last, and the second writes the jobs of queues. Workers
 * change the data as soon as they receive a job, so a restore that has reached the second phase never repeats the first.
 */
import type { Key } from '../../../shard-map/index.ts'
import { checksumOfRecords } from '../../../src/chunks/index.ts'
import { type HttpClient, type Session, write } from '../../cli/index.ts'
import { ProgressLine } from '../../cli/progress.ts'
import { BATCH_OPS_MAX, type Put, splitBatches, type Write, writeBatch, writeOnce } from '../../transfer/batches.ts'
import { ingestPuts, ingestRecords, putsOfRecords } from '../../transfer/bulk/ingest.ts'
import { inParallel, serialised } from '../../transfer/bulk/parallel.ts'
import type { TotalsGuard } from '../../transfer/collections/totals-guard.ts'
import { isUserKey, keyAfter } from '../../transfer/keys.ts'
import { unexpired } from '../../transfer/remaining-ttl.ts'
import { scanPages } from '../../transfer/scan.ts'
import { CorruptBackup } from '../metadata-file.ts'
import { pairsOf } from './compare.ts'
import type { ContentOptions, Contents } from './contents.ts'
import { jobsIn, withoutJobs } from './jobs.ts'
import { createAbsent } from './kept-keys.ts'
import { definitionsAmong, extentOf, without } from './partitions.ts'
import type { Progress, RestoreCheckpoint, Totals } from './restore-checkpoint.ts'
import { type RestoredChunk, type RestoredPartition, verifyRestore } from './verify-restore.ts'

const CHANGED = 'the backup was changed or deleted during the restore'

/** How a restore treats the keys in its target. `empty` requires that there are none. */
export type RestoreMode = 'empty' | 'if-absent' | 'overwrite' | 'replace'

export interface Plan extends ContentOptions, Contents {
  readonly mode: RestoreMode
  readonly concurrency: number
  readonly cluster: readonly string[]
  readonly skipped: ReadonlySet<Key>
  readonly checkpoint: RestoreCheckpoint
  readonly resumed: Progress | undefined
  readonly guard: TotalsGuard
}

interface LoadOptions extends Contents {
  readonly concurrency: number
  /** Receives the keys of the definitions that the guard withholds. */
  readonly skipped: Set<Key>
  readonly guard: TotalsGuard
  readonly interrupted: () => void
  readonly send: (records: Buffer, client: HttpClient) => Promise<void>
  /** Receives, in place of `send`, the records before `done`. */
  readonly countExpired: (records: Buffer) => void
  /** The position at which to start, as in `Progress`. */
  readonly done: number
  readonly save: (done: number) => Promise<unknown>
}

/**
 * Writes all records except jobs, in parallel. The checkpoint counts the readable records, in key order, up to the first
 * that is not acknowledged. A resumed restore writes the later ones again, which is harmless.
 */
async function loadData(
  session: Session,
  options: LoadOptions,
): Promise<readonly (RestoredPartition & { readonly jobs: number })[]> {
  const { partitions, counts, done, keys: total, concurrency, skipped, guard } = options
  const { send, countExpired, save, interrupted } = options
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
        // A record whose id resembles a job is written after its definition.
        const { data, jobs } = withoutJobs(records, (key) => guard.markDifferent(key))
        load.jobs += jobs
        // Another lane has the definitions of the collections in which this file begins.
        if (load.chunks.length === 0 && load.position > 0) await guard.lookUp(extent.first)
        for (const key of guard.withhold(definitionsAmong(data))) skipped.add(key)
        const written = without(data, skipped)
        const checksum = checksumOfRecords(written)
        const ttlChecksum = extent.hasTtl ? checksumOfRecords(written, 'expiring') : undefined
        load.chunks.push({ span, keys: extent.keys, bytes: records.length, checksum, ttlChecksum })
        const unwritten = Math.min(extent.keys, load.position + extent.keys - done)
        if (unwritten > 0 && data.length > 0)
          await guard.around(
            () => putsOfRecords(written),
            () => send(written, lane.client),
          )
        else if (extent.hasTtl) countExpired(written)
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
async function loadJobs(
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

export async function writeRecords(session: Session, plan: Plan, interrupted: () => void): Promise<Totals> {
  const { checkpoint, cluster, keys, source, mode } = plan
  const { clock } = session.context
  const startedMs = plan.resumed?.startedMs ?? clock.wallMs()
  const save = (done: number, jobPhase?: Progress['jobPhase']) =>
    checkpoint.write({ cluster, takenAt: source.takenAt, startedMs, keys, done, jobPhase })
  // The number of readable records changes if a file was damaged or repaired meanwhile.
  const { done, jobPhase } = plan.resumed?.keys === keys ? plan.resumed : { done: 0, jobPhase: undefined }
  if (!(await save(done, jobPhase)))
    await write(
      session.context.stderr,
      'warning: this restore cannot be resumed; set XDG_STATE_HOME to a writable folder\n',
    )
  const totals: Totals = {
    created: 0,
    deleted: 0,
    different: 0,
    expired: 0,
    keptDifferent: 0,
    keptDifferentKeys: [],
    ...jobPhase?.totals,
  }
  const dropExpired = (puts: readonly Put[]): Put[] => {
    const live = unexpired(puts, clock.wallMs())
    totals.expired += puts.length - live.length
    return live
  }
  /** `--replace` deletes them here, because its scan cannot tell them from keys that were restored in time and renewed. */
  const withoutExpired = async (puts: readonly Put[]): Promise<Put[]> => {
    const live = dropExpired(puts)
    const dropped = mode === 'replace' ? new Set(puts).difference(new Set(live)) : []
    const deletes = [...dropped].map(({ key }): Write => ({ kind: 'delete', key, condition: { kind: 'none' } }))
    for (const batch of splitBatches(deletes)) {
      const count = await writeBatch(session, batch, false)
      totals.deleted += count
    }
    return live
  }
  function* batchesOf(records: Buffer): Generator<Put[]> {
    for (const puts of splitBatches(putsOfRecords(records, startedMs))) yield dropExpired(puts)
  }
  const send = async (records: Buffer, client: HttpClient) => {
    if (mode === 'if-absent') await createAbsent(session, batchesOf(records), totals)
    else if (!extentOf(records).hasTtl) await ingestRecords(session, records, client)
    else await ingestPuts(session, await withoutExpired(putsOfRecords(records, startedMs)), client)
  }
  const sendJobs = async (records: Buffer) => {
    if (mode === 'if-absent')
      await createAbsent(session, batchesOf(records), totals, (puts) => writeOnce(session, puts, true))
    else
      for (const puts of splitBatches(putsOfRecords(records, startedMs)))
        await writeOnce(session, await withoutExpired(puts), false)
  }
  const countExpired = (records: Buffer) => dropExpired(putsOfRecords(records, startedMs))
  const options = { ...plan, skipped: new Set(plan.skipped), done, send, countExpired, interrupted }
  const jobOptions = (jobs: number) => ({
    ...options,
    send: (records: Buffer) =>
      plan.guard.around(
        () => putsOfRecords(records),
        () => sendJobs(records),
      ),
    save: (position: number) => save(position, { jobs, totals }),
  })
  if (jobPhase !== undefined) await loadJobs(session, jobPhase.jobs, jobOptions(jobPhase.jobs))
  else {
    const loaded = await loadData(session, { ...options, save })
    if (mode === 'replace') totals.deleted += await deleteExtraKeys(session, plan, interrupted)
    const verify = () => verifyRestore(session, loaded, { ...options, startedMs })
    if (mode !== 'if-absent') totals.different = await verify()
    else if (plan.guard.needsVerification) await verify()
    const published = await plan.guard.publish(mode === 'if-absent')
    if (mode === 'if-absent') totals.created += published
    const jobs = loaded.reduce((sum, partition) => sum + partition.jobs, 0)
    const partitions = loaded.filter((partition) => partition.jobs > 0).map(({ read }) => read)
    if (jobs > 0) await loadJobs(session, jobs, { ...jobOptions(jobs), partitions, done: keys - jobs })
  }
  await checkpoint.remove()
  return totals
}

async function deleteExtraKeys(session: Session, plan: Plan, interrupted: () => void): Promise<number> {
  let deleted = 0
  const deletes: Write[] = []
  const flush = async (): Promise<void> => {
    for (const batch of splitBatches(deletes.splice(0)))
      deleted += await plan.guard.around(
        () => batch,
        () => writeBatch(session, batch, false),
      )
  }
  const pages = scanPages(session, { span: plan.selection.target, keysOnly: true })
  let compared = 0
  for await (const { key, before } of pairsOf(plan.partitions, pages)) {
    interrupted()
    if (before === undefined && isUserKey(key) && !plan.skipped.has(key))
      deletes.push({ kind: 'delete', key, condition: { kind: 'none' } })
    // A key is deleted soon after the scan has found it, so that a later write to it stays.
    if (++compared % BATCH_OPS_MAX === 0) await flush()
  }
  await flush()
  return deleted
}
