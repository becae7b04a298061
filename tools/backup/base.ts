/** The base of an incremental backup: the files of the last full one. Each backup has hard links to them, so any folder can be deleted, copied or restored without the others. */
import { link } from 'node:fs/promises'
import path from 'node:path'
import { fileFailure, fileFailureCode } from '../../src/base/index.ts'
import { newestBackup } from './folders.ts'
import { type BackupFile, bytesOf } from './manifest.ts'

/** Changes add up from one backup to the next. Beyond this share of the base, a new base takes less room in the long run. */
const CHANGED_SHARE_MAX = 0.5

export interface Base {
  readonly backup: string
  readonly files: readonly BackupFile[]
}

/** The base is damaged or cannot be linked: the backup has to be a full one. */
export class UnusableBase extends Error {}

/** Undefined where the next backup in the folder should be a full one. */
export async function chooseBase(folder: string): Promise<Base | undefined> {
  const newest = await newestBackup(folder)
  if (newest === undefined) return undefined
  const { files, changes = [] } = newest.manifest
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
      throw new UnusableBase(`no hard link to ${file} can be made: ${fileFailure(error)}`)
    }
  }
}
