/**
 * Writes a continuous backup: bases, segments and restore points. `takeBase` and `prune` may run beside the other
 * methods, whose calls must not overlap.
 */
import { CliError, EXIT, type Session } from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'
import { identifyCluster, isReplaced } from '../../transfer/identity.ts'
import { newHolder } from '../../transfer/lease-holder.ts'
import type { CopyOptions } from '../copy-run.ts'
import { FolderOwner } from '../folder-owner.ts'
import { backupsIn, type Complete, removeBackup } from '../folders.ts'
import { ignoreOperational, type Lease } from '../lease.ts'
import { bytesOf } from '../manifest.ts'
import type { StoredFile } from '../record-file.ts'
import { requestAll } from '../storage/read-ahead.ts'
import type { Storage } from '../storage/storage.ts'
import { leaseFolder, writeBackup } from '../write-backup.ts'
import { type Change, ChangePacker, sizeOfChange } from './changes.ts'
import { Log, type LogBase, type Point, type PointName, sequenceOf } from './log.ts'

const LEASE = 'writer.json'
/** These bound the log that a restore replays. A log below `LOG_BYTES_MIN` may be larger than its base. */
const LOG_BYTES_MIN = 256 * 1024 * 1024
const LOG_POINTS_MAX = 10_000
const BASE_AGE_MS_MAX = 86_400_000
/** Pruning lists the whole log, so it runs only a few times per retention period, and at least hourly. */
const PRUNES_PER_PERIOD = 10
const PRUNE_EVERY_MS_MAX = 3_600_000
const SEGMENT_BYTES = 8 * 1024 * 1024

type Cut = Pick<Point, 'base' | 'position' | 'revision' | 'timeMs' | 'clockMs'>
export type Published = Pick<Point, 'sequence' | 'timeMs'> & { readonly changes: number; readonly bytes: number }

/** The changes since the last restore point. They are uploaded in segments of bounded size as they arrive. */
class PendingChanges {
  /** The sequence number of the point that will contain these changes. */
  readonly sequence: number
  readonly #log: Log
  readonly #packer = new ChangePacker()
  readonly #segments: StoredFile[] = []
  #blocks: Buffer[] = []
  #uploadedRawBytes = 0
  rawBytes = 0
  count = 0
  /** Set before a point is written. Even if that fails, the point may exist. */
  mayBePublished = false

  constructor(log: Log, sequence: number) {
    this.#log = log
    this.sequence = sequence
  }

  /** If an upload fails, all the changes stay buffered, and the next call retries it. */
  async append(changes: Iterable<Change>): Promise<void> {
    for (const change of changes) {
      this.count++
      this.rawBytes += sizeOfChange(change)
      const block = this.#packer.add(change)
      if (block !== undefined) this.#blocks.push(block)
    }
    if (this.rawBytes - this.#uploadedRawBytes >= SEGMENT_BYTES) await this.upload()
  }

  /** Stores the buffered changes, and returns all segments. */
  async upload(): Promise<readonly StoredFile[]> {
    const block = this.#packer.flush()
    if (block !== undefined) this.#blocks.push(block)
    if (this.#blocks.length > 0)
      this.#segments.push(await this.#log.writeSegment(this.sequence, Buffer.concat(this.#blocks)))
    this.#blocks = []
    this.#uploadedRawBytes = this.rawBytes
    return this.#segments
  }

  /** Deletes the segments unless a point may refer to them. The next writer reads these changes from the stream again. */
  async discard(): Promise<void> {
    if (!this.mayBePublished) await requestAll(this.#segments.splice(0), ({ name }) => this.#log.segments.remove(name))
  }
}

/**
 * Retention for `backup --continuous --retain`.
 *
 * Keeps everything that a restore to `cutoffMs` or later needs. Returns the number of points that expired.
 */
async function pruneLog(log: Log, cutoffMs: number, retainMs: number): Promise<number> {
  const { restorable } = await log.list()
  const recent = restorable.findIndex(({ timeMs }) => timeMs > cutoffMs)
  // The last point before the cutoff holds the state at the cutoff.
  const oldest =
    restorable[Math.min(recent === -1 ? restorable.length : recent, await countOld(log, restorable, retainMs)) - 1]
  if (oldest === undefined) return 0
  // Several points have one sequence number if a writer lost a reply or was replaced.
  const branches = restorable.filter(({ sequence }) => sequence === oldest.sequence)
  const bases = (await requestAll(branches, ({ name }) => log.read(name))).flatMap((point) => point?.base ?? [])
  if (bases.length < branches.length) return 0
  const expired = restorable.filter(({ sequence }) => sequence < oldest.sequence).length
  // Hide the points first, so that an interruption never leaves a listed point without its files.
  if (expired > 0) await log.retainFrom(oldest.sequence)
  const { finished } = await backupsIn(log.bases)
  const needed = finished.findIndex(({ backup }) => bases.some(({ name }) => name === backup.name))
  for (const { backup } of finished.slice(0, Math.max(0, needed))) await removeBackup(backup)
  const lastUnneeded = Math.min(...bases.map(({ after }) => after))
  for (const folder of [log.segments, log.points]) {
    const names = (await folder.list()).filter((name) => sequenceOf(name) <= lastUnneeded)
    await requestAll(names, (name) => folder.remove(name))
  }
  return expired
}

/** Counts the points that are old by the cluster's time too, so that a jump of the writer's clock deletes nothing. */
async function countOld(log: Log, points: readonly PointName[], retainMs: number): Promise<number> {
  const clockOf = async (point: PointName | undefined) => point && (await log.read(point.name))?.clockMs
  const newestMs = await clockOf(points.at(-1))
  if (newestMs === undefined) return points.length
  let [low, high] = [0, points.length - 1]
  while (low < high) {
    const middle = (low + high) >>> 1
    // A recovery can set the cluster's time back.
    if (Math.abs(newestMs - ((await clockOf(points[middle])) ?? newestMs)) >= retainMs) low = middle + 1
    else high = middle
  }
  return low
}

export class LogWriter {
  readonly #session: Session
  readonly #log: Log
  readonly #lease: Lease
  readonly #owner: FolderOwner
  #cluster: readonly string[] = []
  #clusterName: string | undefined
  #newest: Point | undefined
  #base: LogBase | undefined
  #pending: PendingChanges
  #running: { readonly stop: AbortController; readonly ended: Promise<unknown> } | undefined
  #retainMs = Number.POSITIVE_INFINITY
  #prunedMs = Number.NEGATIVE_INFINITY

  private constructor(session: Session, log: Log, lease: Lease, owner: FolderOwner, sequence: number) {
    this.#owner = owner
    this.#lease = lease
    this.#session = session
    this.#log = log
    this.#pending = new PendingChanges(log, sequence)
  }

  /** Rejects with CliError if the log has a live writer or belongs to another cluster. For `adopted`, see `FolderOwner`. */
  static async open(
    session: Session,
    repository: Storage,
    interrupted = (): void => {},
    adopted?: string,
  ): Promise<LogWriter> {
    const owner = new FolderOwner(repository, adopted)
    const { name } = await owner.verify(session)
    const log = new Log(repository)
    const claimant = { holder: newHolder(), clock: session.context.clock, interrupted }
    const lease = await leaseFolder(session, log.bases, claimant, { parent: log.folder, name: LEASE })
    try {
      return await LogWriter.#resume(session, log, lease, owner, name)
    } catch (error) {
      await lease.release()
      throw error
    }
  }

  static async #resume(
    session: Session,
    log: Log,
    lease: Lease,
    owner: FolderOwner,
    name: string | undefined,
  ): Promise<LogWriter> {
    const last = (await log.list()).all.at(-1)
    const newest = last && (await log.read(last.name))
    const { finished } = await backupsIn(log.bases)
    const writer = new LogWriter(
      session,
      log,
      lease,
      owner,
      Math.max(last?.sequence ?? 0, await log.oldestRetained()) + 1,
    )
    writer.#cluster = (newest ?? finished.at(-1)?.manifest)?.cluster ?? []
    writer.#clusterName = name
    await writer.#checkCluster()
    // Without its last point or its base, the log continues after a gap.
    if (finished.some(({ backup }) => backup.name === newest?.base.name)) {
      writer.#newest = newest
      writer.#base = newest?.base
    }
    await writer.#checkFiles()
    return writer
  }

  /** The point from which the change stream resumes. Undefined at the start and after a gap. */
  get newest(): Point | undefined {
    return this.#newest
  }

  /** The newest complete base. Read it before taking a cut, so that its snapshot precedes the cut. */
  get base(): LogBase | undefined {
    return this.#base
  }

  get needsBase(): boolean {
    if (this.#running !== undefined && !this.#running.stop.signal.aborted) return false
    const [base, newest] = [this.#base, this.#newest]
    if (base === undefined) return true
    if (newest?.base.name !== base.name) return false
    const logBytes = newest.logBytes - base.logBytes
    const isOld = logBytes > 0 && Math.abs(newest.timeMs - base.timeMs) > Math.min(BASE_AGE_MS_MAX, this.#retainMs)
    return isOld || logBytes > Math.max(LOG_BYTES_MIN, base.rawBytes) || newest.sequence - base.after > LOG_POINTS_MAX
  }

  /** Whether changes were appended or a base was completed since the last point. */
  get hasNews(): boolean {
    return this.#pending.count > 0 || this.#base?.name !== this.#newest?.base.name
  }

  /**
   * The stream's start position must already be fixed. `offsetMs` is the cluster's time minus the wall clock. Rejects with
   * ABORTED after `recordGap` or `close`.
   */
  takeBase(options: CopyOptions, offsetMs = 0): Promise<Complete> {
    const stop = new AbortController()
    const interrupted = (): void => {
      options.interrupted()
      if (stop.signal.aborted) throw new CliError(EXIT.interrupted, 'ABORTED', 'the base backup was stopped')
    }
    const taken = this.#writeBase({ ...options, interrupted }, offsetMs, this.#running?.ended).finally(() =>
      stop.abort(),
    )
    this.#running = { stop, ended: Promise.allSettled([taken]) }
    return taken
  }

  async #writeBase(options: CopyOptions, offsetMs: number, previous: Promise<unknown> | undefined): Promise<Complete> {
    await previous
    await this.#lease.renew()
    const start = { after: this.#pending.sequence - 1, logBytes: this.#newest?.logBytes ?? 0 }
    const folder = this.#log.bases
    const made = await writeBackup(
      this.#session,
      { ...options, folder, owner: this.#owner, isIncremental: false, isFresh: true },
      this.#lease,
    )
    options.interrupted()
    const { files, takenAt, cluster = [] } = made.manifest
    this.#requireSameCluster(cluster)
    const rawBytes = files.reduce((sum, file) => sum + (file.rawBytes ?? 0), 0)
    this.#base = {
      name: made.backup.name,
      ...start,
      rawBytes,
      timeMs: Date.parse(takenAt),
      clockMs: Date.parse(takenAt) + offsetMs,
    }
    return made
  }

  /** The changes of each key must be in order, and none may be later than the next published cut. */
  append(changes: Iterable<Change>): Promise<void> {
    return this.#pending.append(changes)
  }

  /** Stores the appended changes, and then the point. `timeMs` must not precede the cut. */
  async publish({ base, position, revision, timeMs, clockMs }: Cut): Promise<Published> {
    const { sequence, count, rawBytes } = this.#pending
    const segments = await this.#pending.upload()
    await Promise.all([this.#lease.renew(), this.#checkCluster()])
    this.#pending.mayBePublished = true
    this.#newest = await this.#log.writePoint({
      sequence,
      timeMs: Math.ceil(timeMs),
      clockMs,
      parent: this.#newest?.name,
      base,
      segments,
      logBytes: (this.#newest?.logBytes ?? 0) + rawBytes,
      revision,
      cluster: this.#cluster,
      clusterName: this.#clusterName,
      position,
    })
    this.#pending = new PendingChanges(this.#log, sequence + 1)
    await this.#lease.verify()
    return { sequence, timeMs: Math.ceil(timeMs), changes: count, bytes: bytesOf(segments) }
  }

  /** Records that history was lost. The next point needs a new base, and has no parent. */
  recordGap(): void {
    this.#newest = undefined
    this.#pending = new PendingChanges(this.#log, this.#pending.sequence)
    // The stream will start from a new cut, so an earlier base would miss the changes before that cut.
    this.#running?.stop.abort()
    this.#base = undefined
  }

  /** Returns the number of points that expired. Does nothing if it ran recently. */
  async prune(retainMs: number): Promise<number> {
    const { clock } = this.#session.context
    this.#retainMs = retainMs
    if (clock.nowMs() - this.#prunedMs < Math.min(PRUNE_EVERY_MS_MAX, retainMs / PRUNES_PER_PERIOD)) return 0
    this.#prunedMs = clock.nowMs()
    await this.#lease.renew()
    await this.#checkFiles()
    return await pruneLog(this.#log, clock.wallMs() - retainMs, retainMs)
  }

  /** Stops a running base and releases the lease, which otherwise expires. */
  async close(): Promise<void> {
    this.#running?.stop.abort()
    await this.#running?.ended
    await this.#pending.discard().catch(ignoreOperational)
    await this.#lease.release()
  }

  /** If a file has disappeared, later points would be unrestorable without a new base. */
  async #checkFiles(): Promise<void> {
    const newest = this.#newest
    if (newest === undefined || (await this.#log.isComplete(newest))) return
    if (this.#base?.name === newest.base.name) this.#base = undefined
  }

  async #checkCluster(): Promise<void> {
    const { ids, name } = await withRetries(this.#session, (untilMs) => identifyCluster(this.#session, untilMs))
    this.#requireSameCluster(ids)
    this.#clusterName = this.#owner.admit(this.#clusterName, name)
    // Stores are replaced over time, so each point records the current ids.
    this.#cluster = ids
  }

  #requireSameCluster(ids: readonly string[]): void {
    if (!isReplaced({ ids: this.#cluster }, { ids })) return
    const message = `${this.#log.folder.location} holds the continuous backup of a different cluster`
    throw new CliError(
      EXIT.precondition,
      'PRECONDITION_FAILED',
      message,
      [],
      'check the endpoint, or use a new location',
    )
  }
}
