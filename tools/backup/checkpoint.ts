/**
 * The checkpoint and ownership record of a backup in progress. If the writer dies, another process can resume from the
 * checkpoint while the snapshot still exists. A backup with a live writer is never taken over.
 */

import type { SnapshotDocument } from '../../src/gateway/documents/index.ts'
import { thisProcess } from '../cli/other-process.ts'
import type { FileFormat } from '../transfer/bulk/read-chunks.ts'
import { UNFINISHED } from './folders.ts'
import { renewLease } from './lease.ts'
import type { BackupFile } from './manifest.ts'
import { readJson } from './metadata-file.ts'
import type { Storage } from './storage/storage.ts'

export interface BackupCheckpoint {
  readonly takenAt: string
  readonly snapshot: SnapshotDocument
  readonly cluster: readonly string[]
  readonly sequence: number
  readonly fileFormat: FileFormat
  /** The keys between the ranges of a full backup, in base64. Each range resumes after its last file. */
  readonly cuts: readonly string[]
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

/** Earlier formats belong to releases that name their files differently, so neither resumes the other's backups. */
const FORMAT = 4

export function writeCheckpoint(backup: Storage, checkpoint: BackupCheckpoint): Promise<void> {
  return backup.write(UNFINISHED, JSON.stringify({ ...checkpoint, format: FORMAT, ...thisProcess() }))
}

/** Returns undefined if the checkpoint is missing, corrupt or in another format. */
export async function readCheckpoint(backup: Storage): Promise<BackupCheckpoint | undefined> {
  const document = await readJson<BackupCheckpoint & { readonly format: number }>(backup, UNFINISHED)
  return document?.format === FORMAT ? document : undefined
}

/** Rejects with CliError if this process no longer owns the backup. */
export function renewOwnership(backup: Storage): Promise<void> {
  return renewLease(backup, UNFINISHED)
}
