/**
 * Takes one backup: a copy of one read snapshot, made beside the running cluster by a process that may be killed, stall,
 * or overlap with another. The repository is a directory or a bucket. docs/internals/backup-format.md has its layout.
 *
 * Life cycle (`take-backup.ts` performs the first and last steps):
 * 1. Check that the cluster owns the repository (`folder-owner.ts`), and acquire the repository's lease.
 * 2. Resume the newest unfinished backup if its snapshot is still readable, and delete the other unfinished ones.
 *    Otherwise open a snapshot, and create a folder with a checkpoint.
 * 3. Copy the snapshot (`copy-snapshot.ts`). After each file, save the checkpoint, and then let the stores discard the
 *    copied keys.
 * 4. Write the manifest, which completes the backup. Check that its files exist, and delete the checkpoint.
 * 5. Prune (`retention.ts`), and release the repository's lease.
 *
 * There are two leases (`lease.ts`):
 * - The repository's, `backup-lease.json`, is held from step 1 to step 5. It serialises the decisions that span backups:
 *   the next sequence number, what to resume, the base of an incremental backup, and pruning. For the bases of a
 *   continuous backup, the log's `writer.json` takes its place.
 * - The backup's own, `TIME/unfinished.json`, is held from step 2 to step 4, and is also the checkpoint. It protects that
 *   folder's files and its snapshot: no process resumes or deletes a backup that has a live writer. The holder is stored
 *   with the progress, so a takeover also stops the previous writer's checkpoints.
 *
 * Invariants:
 * - All records of a backup come from one snapshot.
 * - A backup is complete exactly if it has a manifest. A manifest that lists a missing file is withdrawn.
 * - The stores discard only keys that a durable checkpoint lists.
 * - A stalled writer can outlive both leases, so no complete backup depends on them. Pruning deletes only lower sequence
 *   numbers, and nothing while a checkpoint exists.
 *
 * Failures: if the snapshot is lost, the backup starts over, because a second snapshot would mix two points in time. If
 * the base is unusable, it starts over as a full backup. A failed backup stays for the next run to resume, unless that
 * is impossible or it has filled its volume, which may be a store's own.
 */

import { type Clock, RELEASE, sleep } from '../../src/base/index.ts'
import type { SnapshotDocument } from '../../src/gateway/documents/index.ts'
import { CliError, EXIT, printable, type Session, write } from '../cli/index.ts'
import { estimateBytes } from '../cli/shard-ranges.ts'
import { clusterIdsWithRetries, isReplaced } from '../transfer/identity.ts'
import { closeSnapshot, isSnapshotLost, takeBackupSnapshot } from '../transfer/snapshot.ts'
import { type Base, chooseBase, shareBase, UnusableBase } from './base.ts'
import { type BackupCheckpoint, claimCheckpoint, readCheckpoint, writeCheckpoint } from './checkpoint.ts'
import type { BackupInProgress, CopyOptions } from './copy-run.ts'
import { copySnapshot, keepSnapshot } from './copy-snapshot.ts'
import type { FolderOwner } from './folder-owner.ts'
import { backupsIn, type Complete, newBackup, newestBackup, nextSequence, removeBackup, UNFINISHED } from './folders.ts'
import { VolumeFilled } from './full-volume.ts'
import { type Claimant, ignoreOperational, Lease, requireFreeLease } from './lease.ts'
import { MANIFEST, readManifest, writeManifest } from './manifest.ts'
import { chooseCuts } from './ranges.ts'
import { ignoreFull, isStorageFull, type Storage, StorageError } from './storage/storage.ts'

const FOLDER_LEASE = 'backup-lease.json'
const HEALTH_TIMEOUT_MS = 5_000
/** Losing this many snapshots indicates that stores keep restarting, or that their disks are too small. */
const SNAPSHOTS_MAX = 3
/** Lets the stores free the space of the lost snapshot and report their sizes. */
const SETTLE_MS = 5_000
/** Smaller changes may be errors of the estimates. */
const SHRUNK_SHARE = 0.99

export interface BackupOptions extends CopyOptions {
  readonly folder: Storage
  /** The caller verifies it before anything is deleted. */
  readonly owner: FolderOwner
  /** Takes an incremental backup if the directory has a suitable base. */
  readonly isIncremental: boolean
  /** Never resumes, so that the snapshot is later than the call. */
  readonly isFresh?: boolean
  /** The command to suggest if the backup fails and can be resumed. */
  readonly resumeCommand?: string
}

/** Acquires the right to write and delete the backups of `folder`. The lease file is `name` in `parent`. */
export async function leaseFolder(
  session: Session,
  folder: Storage,
  claimant: Claimant,
  { parent, name } = { parent: folder, name: FOLDER_LEASE },
): Promise<Lease> {
  try {
    return await Lease.acquire(parent, name, claimant)
  } catch (error) {
    ignoreFull(error)
    // An abandoned backup may have filled the volume, and there is no room to resume it.
    await findResumable(session, folder, claimant, async () => false)
    return await Lease.acquire(parent, name, claimant)
  }
}

/** Decides whether a backup starts again after losing its snapshot. */
export class Restarts {
  readonly #clock: Pick<Clock, 'after'>
  readonly #dataBytes: () => Promise<number | undefined>
  #losses = 0
  #bytesAtFirstLoss: number | undefined

  /** `dataBytes` estimates the size of the cluster's data, or returns undefined if it is unknown. */
  constructor(clock: Pick<Clock, 'after'>, dataBytes: () => Promise<number | undefined>) {
    this.#clock = clock
    this.#dataBytes = dataBytes
  }

  /**
   * Records a loss, and resolves when the next attempt may start. A deletion that exceeds a store's free space ends
   * one snapshot after another, so the count starts again for as long as the data shrinks.
   */
  async mayRestart(): Promise<boolean> {
    this.#bytesAtFirstLoss ??= await this.#dataBytes()
    if (++this.#losses === 1) return true
    await sleep(this.#clock, SETTLE_MS)
    if (this.#losses < SNAPSHOTS_MAX) return true
    const bytes = await this.#dataBytes()
    if (bytes === undefined || bytes >= SHRUNK_SHARE * (this.#bytesAtFirstLoss ?? 0)) return false
    this.#losses = 1
    this.#bytesAtFirstLoss = bytes
    return true
  }
}

/** `scope` is the lease of the folder, or of the log whose bases it holds. */
export async function writeBackup(session: Session, options: BackupOptions, scope: Lease): Promise<Complete> {
  const warn = (text: string): Promise<void> => write(session.context.stderr, `warning: ${text}\n`)
  let { isIncremental } = options
  let resumed = await takeOver(session, options, scope)
  const restarts = new Restarts(session.context.clock, () => estimateBytes(session))
  for (; ; resumed = undefined) {
    const base = resumed === undefined && isIncremental ? await ownBase(session, options) : undefined
    const place = resumed ?? (await begin(session, options, scope, base))
    try {
      return await complete(session, base === undefined ? place : await withBase(place, base, options.folder), options)
    } catch (error) {
      // The other stores need not retain their parts during the pause before a restart.
      if (isSnapshotLost(error)) await closeSnapshot(session, place.state.snapshot)
      const mayRestart = error instanceof UnusableBase || (isSnapshotUnreadable(error) && (await restarts.mayRestart()))
      if (!mayRestart) throw await giveUp(session, place, options, error)
      // A process that took over closes the snapshot when it is done. Its backup must not be deleted for that.
      await place.lease.renew()
      // If the whole cluster is down, no new snapshot can be taken either, and the backup stays resumable.
      const isInDoubt = error instanceof CliError && !isSnapshotLost(error)
      if (isInDoubt && !(await canTakeSnapshot(session))) throw await giveUp(session, place, options, error)
      if (error instanceof UnusableBase) {
        await warn(`${error.message}; this backup will be a full one`)
        isIncremental = false
      } else await warn(`the snapshot was lost (${printable(error.code)}: ${error.message}); restarting the backup`)
      await discard(session, place)
    } finally {
      await place.lease.vacate()
    }
  }
}

async function ownBase(session: Session, { folder, format }: BackupOptions): Promise<Base | undefined> {
  return await chooseBase(folder, format, await clusterIdsWithRetries(session))
}

/** Deletes the failed backup unless it is worth resuming, and returns the error to report. */
async function giveUp(
  session: Session,
  place: BackupInProgress,
  options: BackupOptions,
  error: unknown,
): Promise<unknown> {
  if (!(error instanceof CliError) || error.code === 'OPERATOR_CONFLICT') return error
  const { volume, location } = options.folder
  const isFull = isStorageFull(error) || (await volume?.isNearlyFull(location)) === true
  if (!isFull && !isSnapshotLost(error) && options.isFresh !== true) return withResumeCommand(error, options)
  // The next backup deletes whatever remains.
  await discard(session, place).catch(ignoreOperational)
  const isCause = isFull && isSnapshotLost(error) && (await volume?.measure(location))?.hasStore === true
  return isCause ? new VolumeFilled(error) : error
}

async function discard(session: Session, { backup, lease, state }: BackupInProgress): Promise<void> {
  await lease.renew().catch(ignoreFull)
  await lease.verify()
  await abandon(session, backup, state.snapshot)
}

/** A store that stays down never reports that it has lost its part of a snapshot. Reads time out instead. */
function isSnapshotUnreadable(error: unknown): error is CliError {
  if (!(error instanceof CliError) || error instanceof StorageError) return false
  return isSnapshotLost(error) || error.exitCode === EXIT.unavailable
}

async function canTakeSnapshot(session: Session): Promise<boolean> {
  try {
    await closeSnapshot(session, await takeBackupSnapshot(session))
    return true
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    return false
  }
}

async function takeOver(session: Session, options: BackupOptions, scope: Lease): Promise<BackupInProgress | undefined> {
  const found = await findResumable(session, options.folder, scope.claimant, (state) =>
    canResume(session, state, options),
  )
  if (found === undefined) return undefined
  await scope.verify()
  try {
    return { ...found, lease: await claimCheckpoint(found.backup, scope.claimant, found.state) }
  } catch (error) {
    ignoreFull(error)
    await abandon(session, found.backup, found.state.snapshot)
    return undefined
  }
}

/** Returns an unfinished backup that can be resumed, and deletes the others. Rejects if one has a live writer. */
async function findResumable(
  session: Session,
  folder: Storage,
  claimant: Claimant,
  isResumable: (state: BackupCheckpoint) => Promise<boolean>,
): Promise<Omit<BackupInProgress, 'lease'> | undefined> {
  const { finished, unfinished } = await backupsIn(folder)
  for (const backup of unfinished) await requireFreeLease(backup, UNFINISHED, claimant)
  let found: Omit<BackupInProgress, 'lease'> | undefined
  for (const backup of unfinished) {
    const state = await readCheckpoint(backup)
    const isNewest = state !== undefined && state.sequence > (finished.at(-1)?.manifest.sequence ?? 0)
    const isCandidate = found === undefined && isNewest && (await backup.missing(state.files)).length === 0
    if (isCandidate && (await isResumable(state))) found = { backup, state }
    else {
      // If these checks stalled, another process may have resumed the backup.
      await requireFreeLease(backup, UNFINISHED, claimant)
      await abandon(session, backup, state?.snapshot)
    }
  }
  return found
}

async function canResume(session: Session, state: BackupCheckpoint, options: BackupOptions): Promise<boolean> {
  if (options.isFresh === true || state.fileFormat !== options.format) return false
  if (state.incremental !== undefined && !options.isIncremental) return false
  const ids = await clusterIdsWithRetries(session)
  if (isReplaced({ ids: state.cluster }, { ids })) return false
  try {
    await keepSnapshot(session, state, { attemptsMax: 1 })
    return true
  } catch (error) {
    if (!isSnapshotUnreadable(error)) throw error
    return false
  }
}

async function begin(
  session: Session,
  { folder, format, owner }: BackupOptions,
  scope: Lease,
  base: Base | undefined,
): Promise<BackupInProgress> {
  const sequence = await nextSequence(folder)
  const snapshot = await takeBackupSnapshot(session)
  const nowMs = session.context.clock.wallMs()
  let backup: Storage | undefined
  try {
    // Reading the snapshot afterwards proves that it belongs to this cluster.
    const { ids, name } = await owner.verify(session)
    const state: BackupCheckpoint = {
      takenAt: new Date(nowMs).toISOString(),
      sequence,
      snapshot,
      cluster: ids,
      clusterName: name,
      fileFormat: format,
      cuts: base === undefined ? await chooseCuts(session, snapshot) : [],
      files: [],
      // Record the base before linking it, so that a full backup never resumes in a directory with base files.
      incremental: base && { base: base.files, keys: 0, last: undefined },
    }
    await scope.verify()
    backup = await newBackup(folder, nowMs)
    return { backup, state, lease: await claimCheckpoint(backup, scope.claimant, state) }
  } catch (error) {
    // Without a checkpoint, no later backup would recognise the folder. In an object store, it does not exist yet.
    if (backup?.isLocal && isStorageFull(error)) await backup.removeAll().catch(ignoreOperational)
    await closeSnapshot(session, snapshot)
    throw error
  }
}

async function withBase(place: BackupInProgress, base: Base, folder: Storage): Promise<BackupInProgress> {
  const { backup, lease, state } = place
  // A writer that completed its backup before this checkpoint existed may be about to prune the base.
  if ((await newestBackup(folder, state.cluster))?.backup.name !== base.backup.name)
    throw new UnusableBase(`${base.backup.location} is no longer the newest backup`)
  const shared = { ...state, incremental: { base: await shareBase(base, backup), keys: 0, last: undefined } }
  await writeCheckpoint(lease, shared)
  return { ...place, state: shared }
}

/**
 * A backup reads one replica of each shard, so it may hold the wrong data of a shard whose replicas differ.
 *
 * Uses `/health`, because a backup's token needs only the role `read`.
 */
async function warnIfReplicasDiffer(session: Session): Promise<void> {
  const { clock, stderr } = session.context
  const response = await session
    .getJson<{ readonly findingCodes?: readonly string[] }>('/health', clock.nowMs() + HEALTH_TIMEOUT_MS)
    .catch((error: unknown) => {
      // The backup is complete, whether or not the status can be read.
      if (!(error instanceof CliError)) throw error
      return undefined
    })
  if (response?.document.findingCodes?.includes('replicas-differ') !== true) return
  const finding = 'a consistency check found that replicas differ, and this backup holds the data of only one'
  await write(stderr, `warning: ${finding}; see flotilla status\n`)
}

async function complete(session: Session, place: BackupInProgress, options: CopyOptions): Promise<Complete> {
  const { backup, lease } = place
  const { takenAt, snapshot, sequence, cluster, clusterName } = place.state
  const contents = await copySnapshot(session, place, options)
  const manifest = {
    version: RELEASE,
    sequence,
    takenAt,
    revision: snapshot.revision,
    cluster,
    clusterName,
    ...contents,
  }
  await lease.verify()
  await writeManifest(backup, manifest)
  // After a stall, the manifest may have recreated a folder that another process had deleted.
  const [missing] = await backup.missing([...contents.files, ...(contents.changes ?? [])])
  if (missing !== undefined) {
    await withdrawManifest(backup)
    await lease.renew()
    await removeBackup(backup)
    const message = `another process has changed or deleted ${backup.at(missing).location}`
    throw new CliError(EXIT.failed, 'OPERATOR_CONFLICT', message)
  }
  await lease.verify()
  await lease.release()
  await closeSnapshot(session, snapshot)
  await warnIfReplicasDiffer(session)
  return { backup, manifest }
}

/** Deletes a manifest that lists missing files. It is read again, because a successor may have completed the backup. */
async function withdrawManifest(backup: Storage): Promise<void> {
  if ((await backup.modifiedMs(MANIFEST)) === undefined) return
  const { files, changes = [] } = await readManifest(backup)
  if ((await backup.missing([...files, ...changes])).length > 0) await backup.remove(MANIFEST)
}

async function abandon(session: Session, backup: Storage, snapshot: SnapshotDocument | undefined): Promise<void> {
  // Another process may have completed the backup since it was listed.
  if ((await backup.modifiedMs(MANIFEST)) === undefined) await removeBackup(backup)
  await closeSnapshot(session, snapshot)
}

function withResumeCommand(error: CliError, { resumeCommand }: BackupOptions): CliError {
  if (resumeCommand === undefined) return error
  const next = `${resumeCommand}    resumes if run within a minute`
  return new CliError(error.exitCode, error.code, error.message, [next], error.hint)
}
