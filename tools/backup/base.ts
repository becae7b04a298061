/**
 * The base of an incremental backup is the file set of the last full backup. Every incremental backup hard-links those
 * files, so each backup directory can be deleted, copied or restored independently.
 */
import { link } from 'node:fs/promises'
import path from 'node:path'
import { fileFailure, fileFailureCode } from '../../src/base/index.ts'
import type { FileFormat } from '../transfer/bulk/read-chunks.ts'
import { newestBackup } from './folders.ts'
import { type BackupFile, bytesOf, formatOfFile } from './manifest.ts'

/** Changes are cumulative. Once they reach this fraction of the base, a new full backup saves space over time. */
const CHANGED_SHARE_MAX = 0.5

export interface Base {
  readonly backup: string
  readonly files: readonly BackupFile[]
}

/** The base is corrupt or cannot be linked, so a full backup is required. */
export class UnusableBase extends Error {}

/** Returns undefined if the next backup should be a full backup. */
export async function chooseBase(folder: string, format: FileFormat): Promise<Base | undefined> {
  const newest = await newestBackup(folder)
  if (newest === undefined) return undefined
  const { files, changes = [] } = newest.manifest
  if (files.some((file) => formatOfFile(file) !== format)) return undefined
  return bytesOf(changes) < CHANGED_SHARE_MAX * bytesOf(files) ? { backup: newest.backup, files } : undefined
}

/** Rejects with UnusableBase. */
export async function linkBase(base: Base, backup: string): Promise<void> {
  for (const { name } of base.files) {
    const file = path.join(base.backup, name)
    try {
      await link(file, path.join(backup, name))
    } catch (error) {
      if (fileFailureCode(error) === undefined) throw error
      throw new UnusableBase(`cannot create a hard link to ${file}: ${fileFailure(error)}`)
    }
  }
}
