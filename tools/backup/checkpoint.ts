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
import type { FileFormat } from '../transfer/bulk/read-chunks.ts'
import { UNFINISHED } from './folders.ts'
import { type BackupFile, writeAtomically } from './manifest.ts'

export interface BackupCheckpoint {
  readonly takenAt: string
  readonly snapshot: SnapshotDocument
  /** Absent before 0.3.0, which wrote only NDJSON. */
  readonly fileFormat?: FileFormat
  /** The keys between the ranges of a full backup, in base64. Each range resumes after its last file. */
  readonly cuts?: readonly string[]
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
  { takenAt, snapshot, fileFormat, cuts = [], files, incremental }: BackupCheckpoint,
): Promise<void> {
  // An older release must not resume: it would take a delta for a full backup, or skip the gaps between ranges.
  const format = cuts.length > 0 || fileFormat === 'binary' ? 3 : incremental === undefined ? 1 : 2
  const owner = { pid: process.pid, host: hostname() }
  const document = { format, ...owner, takenAt, snapshot, fileFormat, cuts, files, incremental }
  await writeAtomically(path.join(backup, UNFINISHED), JSON.stringify(document))
}

/** Returns undefined if the checkpoint is missing, corrupt or in an unknown format. */
export async function readCheckpoint(backup: string): Promise<StoredCheckpoint | undefined> {
  try {
    const document = JSON.parse(await readFile(path.join(backup, UNFINISHED), 'utf8')) as StoredCheckpoint
    return [1, 2, 3].includes(document.format) ? document : undefined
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
