/**
 * The checkpoint of a backup in progress, stored in its lease. If the writer dies, another process can resume from the
 * checkpoint while the snapshot still exists. A backup with a live writer is never taken over.
 *
 * The writer discards from the snapshot only what a durable checkpoint lists, so a successor can read all that it needs.
 */

import type { SnapshotDocument } from '../../src/gateway/documents/index.ts'
import type { FileFormat } from '../transfer/bulk/read-chunks.ts'
import { UNFINISHED } from './folders.ts'
import { type Claimant, Lease } from './lease.ts'
import type { BackupFile } from './manifest.ts'
import { readJson } from './metadata-file.ts'
import type { Storage } from './storage/storage.ts'

export interface BackupCheckpoint {
  readonly takenAt: string
  readonly snapshot: SnapshotDocument
  readonly cluster: readonly string[]
  readonly clusterName?: string | undefined
  readonly sequence: number
  readonly fileFormat: FileFormat
  /** The keys between the ranges of a full backup, in base64. Each range resumes after its last file. */
  readonly cuts: readonly string[]
  /** The completed data files or, for an incremental backup, delta files, in key order. */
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

/** A checkpoint of another format names its files differently, so its backup is not resumed. */
const FORMAT = 4

/** Creates or takes over the checkpoint, which acquires the backup's own lease. */
export function claimCheckpoint(backup: Storage, claimant: Claimant, checkpoint: BackupCheckpoint): Promise<Lease> {
  return Lease.acquire(backup, UNFINISHED, claimant, { ...checkpoint, format: FORMAT })
}

export function writeCheckpoint(lease: Lease, checkpoint: BackupCheckpoint): Promise<void> {
  return lease.save({ ...checkpoint, format: FORMAT })
}

/** Returns undefined if the checkpoint is missing, corrupt or in another format. */
export async function readCheckpoint(backup: Storage): Promise<BackupCheckpoint | undefined> {
  const document = await readJson<BackupCheckpoint & { readonly format: number }>(backup, UNFINISHED)
  return document?.format === FORMAT ? document : undefined
}
