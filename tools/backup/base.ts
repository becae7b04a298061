/** The base of an incremental backup is the file set of the last full backup, which the two backups share. */

import type { FileFormat } from '../transfer/bulk/read-chunks.ts'
import { newestBackup } from './folders.ts'
import { type BackupFile, bytesOf, formatOfFile } from './manifest.ts'
import { type Storage, StorageError } from './storage/storage.ts'

/** Changes are cumulative. Once they reach this fraction of the base, a new full backup saves space over time. */
const CHANGED_SHARE_MAX = 0.5

export interface Base {
  readonly backup: Storage
  readonly files: readonly BackupFile[]
}

/** The base is corrupt or cannot be linked, so a full backup is required. */
export class UnusableBase extends Error {}

/** Returns undefined if the next backup of the cluster with these ids should be a full backup. */
export async function chooseBase(
  folder: Storage,
  format: FileFormat,
  ids: readonly string[],
): Promise<Base | undefined> {
  const newest = await newestBackup(folder, ids)
  if (newest === undefined) return undefined
  const { files, changes = [] } = newest.manifest
  if (files.some((file) => formatOfFile(file) !== format)) return undefined
  return bytesOf(changes) < CHANGED_SHARE_MAX * bytesOf(files) ? { backup: newest.backup, files } : undefined
}

/** Returns the base's files under their names in `backup`. Rejects with UnusableBase. */
export async function shareBase(base: Base, backup: Storage): Promise<BackupFile[]> {
  const files: BackupFile[] = []
  for (const file of base.files) {
    try {
      files.push({ ...file, name: await backup.share(base.backup, file.name) })
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      throw new UnusableBase(`cannot create a hard link to ${base.backup.at(file.name).location}: ${error.message}`)
    }
  }
  return files
}
