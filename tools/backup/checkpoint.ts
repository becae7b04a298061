/**
 * The checkpoint and ownership record of a backup in progress. If the writer dies, another process can resume from the
 * checkpoint while the snapshot still exists. A backup with a live writer is never taken over.
 */
import { readFile, rm, stat, utimes } from 'node:fs/promises'
import { hostname } from 'node:os'
import path from 'node:path'
import { fileFailureCode } from '../../src/base/index.ts'
import type { SnapshotDocument } from '../../src/gateway/documents/index.ts'
import { CliError, EXIT } from '../cli/index.ts'
import { isGone } from '../cli/other-process.ts'
import { UNFINISHED } from './folders.ts'
import { type BackupFile, writeAtomically } from './manifest.ts'

export interface BackupCheckpoint {
  readonly takenAt: string
  readonly snapshot: SnapshotDocument
  /** The completed data files or, for an incremental backup, delta files. */
  readonly files: readonly BackupFile[]
  readonly incremental?:
    | {
        readonly base: readonly BackupFile[]
        /** Number of snapshot keys compared so far. `last` is the last of them, in base64. */
        readonly keys: number
        readonly last: string | undefined
      }
    | undefined
}

/** The stored checkpoint, which also identifies the writing process. */
interface StoredCheckpoint extends BackupCheckpoint {
  readonly format: number
  readonly pid: number
  readonly host: string
}

/** Another process may take over if the writer has not called `renewOwnership` for this long. */
const OWNERSHIP_TIMEOUT_MS = 30_000

export async function writeCheckpoint(
  backup: string,
  { takenAt, snapshot, files, incremental }: BackupCheckpoint,
): Promise<void> {
  // A release that supports only format 1 would mistake the delta for a full backup.
  const format = incremental === undefined ? 1 : 2
  const document = { format, pid: process.pid, host: hostname(), takenAt, snapshot, files, incremental }
  await writeAtomically(path.join(backup, UNFINISHED), JSON.stringify(document))
}

/** Returns undefined if the checkpoint is missing, corrupt or in an unknown format. */
export async function readCheckpoint(backup: string): Promise<StoredCheckpoint | undefined> {
  try {
    const document = JSON.parse(await readFile(path.join(backup, UNFINISHED), 'utf8')) as StoredCheckpoint
    return document.format === 1 || document.format === 2 ? document : undefined
  } catch (error) {
    if (!(error instanceof SyntaxError) && fileFailureCode(error) === undefined) throw error
    return undefined
  }
}

/** Returns the pid of another live process that is writing this backup, if there is one. */
export async function writerOf(backup: string, nowMs: number): Promise<number | undefined> {
  const file = path.join(backup, UNFINISHED)
  try {
    const { pid, host } = JSON.parse(await readFile(file, 'utf8')) as StoredCheckpoint
    const { mtimeMs } = await stat(file)
    const isSilent = nowMs - mtimeMs > OWNERSHIP_TIMEOUT_MS
    return isSilent || pid === process.pid || isGone({ pid, host }) ? undefined : pid
  } catch (error) {
    if (!(error instanceof SyntaxError) && fileFailureCode(error) === undefined) throw error
    return undefined
  }
}

/** Rejects with CliError if this process no longer owns the backup. */
export async function renewOwnership(backup: string, nowMs: number): Promise<void> {
  const noted = await readCheckpoint(backup)
  if (noted?.pid !== process.pid || noted.host !== hostname())
    throw new CliError(EXIT.failed, 'OPERATOR_CONFLICT', `another process has taken over or deleted ${backup}`)
  const now = new Date(nowMs)
  await utimes(path.join(backup, UNFINISHED), now, now)
}

export function removeCheckpoint(backup: string): Promise<void> {
  return rm(path.join(backup, UNFINISHED), { force: true })
}
