/**
 * Takes one backup. All data must come from a single snapshot, so the backup starts over if the snapshot is lost. A
 * killed backup resumes from its checkpoint if the snapshot still exists.
 */

import { asFileError, CliError, EXIT, type Session, shellWord, write } from '../cli/index.ts'
import { withRetries } from '../cli/retry.ts'
import { programVersion } from '../commands/version.ts'
import { clusterIds } from '../transfer/identity.ts'
import { closeSnapshot, isSnapshotLost, takeSnapshot } from '../transfer/snapshot.ts'
import { type Base, chooseBase, linkBase, UnusableBase } from './base.ts'
import { readCheckpoint, removeCheckpoint, renewOwnership, writeCheckpoint, writerOf } from './checkpoint.ts'
import type { BackupInProgress, CopyOptions } from './copy-run.ts'
import { copySnapshot, keepSnapshot } from './copy-snapshot.ts'
import { backupsIn, type Complete, newBackup, removeBackup } from './folders.ts'
import { writeManifest } from './manifest.ts'
import { chooseCuts } from './ranges.ts'

/** Gives up after losing this many snapshots, which indicates that stores keep restarting. */
const SNAPSHOTS_MAX = 3

export interface BackupOptions extends CopyOptions {
  readonly folder: string
  /** Takes an incremental backup if the directory has a suitable base. */
  readonly isIncremental: boolean
}

export async function writeBackup(session: Session, options: BackupOptions): Promise<Complete> {
  const { folder } = options
  let { isIncremental } = options
  let resumed = await takeOver(session, options)
  for (let lost = 0; ; resumed = undefined) {
    const base = resumed === undefined && isIncremental ? await chooseBase(folder, options.format) : undefined
    const place = resumed ?? (await begin(session, options, base))
    try {
      if (base !== undefined) await linkBase(base, place.backup)
      return await complete(session, place, options)
    } catch (error) {
      // A process that took over closes the snapshot when it is done. Its backup must not be deleted for that.
      if (error instanceof UnusableBase || error instanceof CliError)
        await renewOwnership(place.backup, session.context.clock.wallMs())
      if (error instanceof UnusableBase) {
        await write(session.context.stderr, `warning: ${error.message}; this backup will be a full one\n`)
        isIncremental = false
      } else if (isSnapshotLost(error) && ++lost < SNAPSHOTS_MAX)
        await write(session.context.stderr, 'warning: the snapshot was lost; restarting the backup\n')
      else throw withResumeCommand(asFileError(error, place.backup) ?? error, options)
      await abandon(session, place)
    }
  }
}

/** Takes over the unfinished backup of a dead process. Returns undefined if there is none that can be resumed. */
async function takeOver(
  session: Session,
  { folder, format, isIncremental }: BackupOptions,
): Promise<BackupInProgress | undefined> {
  const { unfinished } = await backupsIn(folder)
  const backup = unfinished.at(-1)
  if (backup === undefined) return undefined
  const writer = await writerOf(backup, session.context.clock.wallMs())
  if (writer !== undefined) {
    const message = `process ${writer} is writing a backup to ${backup}`
    throw new CliError(EXIT.failed, 'OPERATOR_CONFLICT', message, [`flotilla backup ANOTHER_FOLDER`])
  }
  const state = await readCheckpoint(backup)
  if (state === undefined) return undefined
  if ((state.incremental !== undefined && !isIncremental) || (state.fileFormat ?? 'ndjson') !== format) {
    await abandon(session, { backup, state })
    return undefined
  }
  try {
    await keepSnapshot(session, state.snapshot)
    // Take ownership only after checking the snapshot, so that an expired backup is deleted even on a full disk.
    await writeCheckpoint(backup, state)
    return { backup, state }
  } catch (error) {
    if (!isSnapshotLost(error)) throw asFileError(error, backup) ?? error
    await removeBackup(backup)
    return undefined
  }
}

async function begin(
  session: Session,
  { folder, format }: BackupOptions,
  base: Base | undefined,
): Promise<BackupInProgress> {
  const snapshot = await takeSnapshot(session, new Uint8Array(0), 'backup')
  if (snapshot === undefined) {
    const message = 'snapshots are unavailable until all stores have been upgraded'
    throw new CliError(EXIT.unavailable, 'NOT_READY', message, ['flotilla store ls'])
  }
  const nowMs = session.context.clock.wallMs()
  const cuts = base === undefined ? await chooseCuts(session, snapshot) : []
  const backup = await newBackup(folder, nowMs)
  // Record the base before linking it, so that a full backup never resumes in a directory with base files.
  const incremental = base && { base: base.files, keys: 0, last: undefined }
  const state = { takenAt: new Date(nowMs).toISOString(), snapshot, fileFormat: format, cuts, files: [], incremental }
  await writeCheckpoint(backup, state)
  return { backup, state }
}

async function complete(session: Session, place: BackupInProgress, options: CopyOptions): Promise<Complete> {
  const { backup } = place
  const { takenAt, snapshot } = place.state
  // Reading the snapshot afterwards proves that these ids belong to its cluster.
  const cluster = await withRetries(session, (untilMs) => clusterIds(session, untilMs))
  const contents = await copySnapshot(session, place, options)
  const manifest = { version: programVersion(), takenAt, revision: snapshot.revision, cluster, ...contents }
  await writeManifest(backup, manifest)
  await removeCheckpoint(backup)
  await closeSnapshot(session, snapshot)
  return { backup, manifest }
}

async function abandon(session: Session, { backup, state }: BackupInProgress): Promise<void> {
  await removeBackup(backup)
  await closeSnapshot(session, state.snapshot)
}

/** Adds the command that resumes the backup. */
function withResumeCommand(error: unknown, { folder, format, isIncremental }: BackupOptions): unknown {
  if (!(error instanceof CliError) || isSnapshotLost(error)) return error
  const flags = `${isIncremental ? ' --incremental' : ''}${format === 'binary' ? ' --format binary' : ''}`
  const command = `flotilla backup ${shellWord(folder)}${flags}`
  const next = `${command}    resumes if run within a minute`
  return new CliError(error.exitCode, error.code, error.message, [next], error.hint)
}
