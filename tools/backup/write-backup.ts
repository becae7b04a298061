/**
 * Takes one backup. All data must come from a single snapshot, so the backup starts over if the snapshot is lost. A
 * killed backup resumes from its checkpoint if the snapshot still exists.
 */

import type { SnapshotDocument } from '../../src/gateway/documents/index.ts'
import { CliError, EXIT, type Session, shellWord, write } from '../cli/index.ts'
import { withRetries } from '../cli/retry.ts'
import { estimateBytes } from '../cli/shard-ranges.ts'
import { programVersion } from '../commands/version.ts'
import { clusterIds, isReplaced } from '../transfer/identity.ts'
import { closeSnapshot, isSnapshotLost, takeSnapshot } from '../transfer/snapshot.ts'
import { type Base, chooseBase, shareBase, UnusableBase } from './base.ts'
import { type BackupCheckpoint, claimCheckpoint, readCheckpoint, writeCheckpoint } from './checkpoint.ts'
import { warnIfReplicasDiffer } from './consistency-warning.ts'
import type { BackupInProgress, CopyOptions } from './copy-run.ts'
import { copySnapshot, keepSnapshot } from './copy-snapshot.ts'
import { backupsIn, type Complete, newBackup, newestBackup, nextSequence, removeBackup, UNFINISHED } from './folders.ts'
import { type Claimant, Lease, requireFreeLease } from './lease.ts'
import { MANIFEST, readManifest, writeManifest } from './manifest.ts'
import { chooseCuts } from './ranges.ts'
import { Restarts } from './restarts.ts'
import { type Storage, StorageError } from './storage/storage.ts'

const FOLDER_LEASE = 'backup-lease.json'

export interface BackupOptions extends CopyOptions {
  readonly folder: Storage
  /** Takes an incremental backup if the directory has a suitable base. */
  readonly isIncremental: boolean
  /** Never resumes, so that the snapshot is later than the call. */
  readonly isFresh?: boolean
}

/** Acquires the right to write and delete the backups of a folder. */
export async function leaseFolder(session: Session, options: BackupOptions, claimant: Claimant): Promise<Lease> {
  try {
    return await Lease.acquire(options.folder, FOLDER_LEASE, claimant)
  } catch (error) {
    if (!(error instanceof StorageError) || error.code !== 'DISK_FULL') throw error
    // An abandoned backup may have filled the disk.
    await findResumable(session, options, claimant)
    return await Lease.acquire(options.folder, FOLDER_LEASE, claimant)
  }
}

/** `scope` is the lease of the folder, or of the log whose bases it holds. */
export async function writeBackup(session: Session, options: BackupOptions, scope: Lease): Promise<Complete> {
  const warn = (text: string): Promise<void> => write(session.context.stderr, `warning: ${text}\n`)
  let { isIncremental } = options
  let resumed = await takeOver(session, options, scope)
  const restarts = new Restarts(session.context.clock, () => estimateBytes(session))
  for (; ; resumed = undefined) {
    const base = resumed === undefined && isIncremental ? await chooseBase(options.folder, options.format) : undefined
    const place = resumed ?? (await begin(session, options, scope, base))
    try {
      return await complete(session, base === undefined ? place : await withBase(place, base, options.folder), options)
    } catch (error) {
      // The other stores need not retain their parts during the pause before a restart.
      if (isSnapshotLost(error)) await closeSnapshot(session, place.state.snapshot)
      const mayRestart = error instanceof UnusableBase || (isSnapshotUnreadable(error) && (await restarts.mayRestart()))
      if (!mayRestart) throw withResumeCommand(error, options)
      // A process that took over closes the snapshot when it is done. Its backup must not be deleted for that.
      await place.lease.renew()
      // If the whole cluster is down, no new snapshot can be taken either, and the backup stays resumable.
      const isInDoubt = error instanceof CliError && !isSnapshotLost(error)
      if (isInDoubt && !(await canTakeSnapshot(session))) throw withResumeCommand(error, options)
      if (error instanceof UnusableBase) {
        await warn(`${error.message}; this backup will be a full one`)
        isIncremental = false
      } else await warn('the snapshot was lost; restarting the backup')
      await place.lease.verify()
      await abandon(session, place.backup, place.state.snapshot)
    } finally {
      await place.lease.vacate()
    }
  }
}

/** A store that stays down never reports that it has lost its part of a snapshot. Reads time out instead. */
function isSnapshotUnreadable(error: unknown): boolean {
  if (!(error instanceof CliError) || error instanceof StorageError) return false
  return isSnapshotLost(error) || error.exitCode === EXIT.unavailable
}

async function canTakeSnapshot(session: Session): Promise<boolean> {
  try {
    await closeSnapshot(session, await newSnapshot(session))
    return true
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    return false
  }
}

async function takeOver(session: Session, options: BackupOptions, scope: Lease): Promise<BackupInProgress | undefined> {
  const found = await findResumable(session, options, scope.claimant)
  if (found === undefined) return undefined
  await scope.verify()
  return { ...found, lease: await claimCheckpoint(found.backup, scope.claimant, found.state) }
}

/** Returns an unfinished backup that can be resumed, and deletes the others. Rejects if one has a live writer. */
async function findResumable(
  session: Session,
  options: BackupOptions,
  claimant: Claimant,
): Promise<Omit<BackupInProgress, 'lease'> | undefined> {
  const { finished, unfinished } = await backupsIn(options.folder)
  for (const backup of unfinished) await requireFreeLease(backup, UNFINISHED, claimant)
  let found: Omit<BackupInProgress, 'lease'> | undefined
  for (const backup of unfinished) {
    const state = await readCheckpoint(backup)
    const isNewest = state !== undefined && state.sequence > (finished.at(-1)?.manifest.sequence ?? 0)
    const isCandidate = found === undefined && isNewest && (await backup.missing(state.files)).length === 0
    if (isCandidate && (await canResume(session, state, options))) found = { backup, state }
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
  const ids = await withRetries(session, (untilMs) => clusterIds(session, untilMs))
  if (isReplaced({ ids: state.cluster }, { ids })) return false
  try {
    await keepSnapshot(session, state, { attemptsMax: 1 })
    return true
  } catch (error) {
    if (!isSnapshotUnreadable(error)) throw error
    return false
  }
}

async function newSnapshot(session: Session): Promise<SnapshotDocument> {
  const snapshot = await takeSnapshot(session, new Uint8Array(0), 'backup')
  if (snapshot !== undefined) return snapshot
  const message = 'snapshots are unavailable until all stores have been upgraded'
  throw new CliError(EXIT.unavailable, 'NOT_READY', message, ['flotilla store ls'])
}

async function begin(
  session: Session,
  { folder, format }: BackupOptions,
  scope: Lease,
  base: Base | undefined,
): Promise<BackupInProgress> {
  const sequence = await nextSequence(folder)
  const snapshot = await newSnapshot(session)
  const nowMs = session.context.clock.wallMs()
  try {
    const state: BackupCheckpoint = {
      takenAt: new Date(nowMs).toISOString(),
      sequence,
      snapshot,
      // Reading the snapshot afterwards proves that these ids belong to its cluster.
      cluster: await withRetries(session, (untilMs) => clusterIds(session, untilMs)),
      fileFormat: format,
      cuts: base === undefined ? await chooseCuts(session, snapshot) : [],
      files: [],
      // Record the base before linking it, so that a full backup never resumes in a directory with base files.
      incremental: base && { base: base.files, keys: 0, last: undefined },
    }
    await scope.verify()
    const backup = await newBackup(folder, nowMs)
    return { backup, state, lease: await claimCheckpoint(backup, scope.claimant, state) }
  } catch (error) {
    await closeSnapshot(session, snapshot)
    throw error
  }
}

async function withBase(place: BackupInProgress, base: Base, folder: Storage): Promise<BackupInProgress> {
  const { backup, lease, state } = place
  // A writer that completed its backup before this checkpoint existed may be about to prune the base.
  if ((await newestBackup(folder))?.backup.name !== base.backup.name)
    throw new UnusableBase(`${base.backup.location} is no longer the newest backup`)
  const shared = { ...state, incremental: { base: await shareBase(base, backup), keys: 0, last: undefined } }
  await writeCheckpoint(lease, shared)
  return { ...place, state: shared }
}

async function complete(session: Session, place: BackupInProgress, options: CopyOptions): Promise<Complete> {
  const { backup, lease } = place
  const { takenAt, snapshot, sequence, cluster } = place.state
  const contents = await copySnapshot(session, place, options)
  const manifest = { version: programVersion(), sequence, takenAt, revision: snapshot.revision, cluster, ...contents }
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

/** Adds the command that resumes the backup. */
function withResumeCommand(error: unknown, { folder, format, isIncremental, isFresh }: BackupOptions): unknown {
  if (!(error instanceof CliError) || isSnapshotLost(error)) return error
  if (isFresh === true || error.code === 'OPERATOR_CONFLICT') return error
  const flags = `${isIncremental ? ' --incremental' : ''}${format === 'binary' ? ' --format binary' : ''}`
  const command = `flotilla backup ${shellWord(folder.location)}${flags}`
  const next = `${command}    resumes if run within a minute`
  return new CliError(error.exitCode, error.code, error.message, [next], error.hint)
}
