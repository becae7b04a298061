/** Removes a folder that Flotilla created, without deleting anything that someone else has put there. */
import { promises as fs } from 'node:fs'
import path from 'node:path'
import { isMissing } from './file-id.ts'

/** The names that Flotilla creates in a folder. */
export interface FolderLayout {
  readonly files?: RegExp
  readonly folders?: readonly [name: RegExp, layout: FolderLayout]
}

/** The files of a LevelDB or RocksDB database, including the repair marker. */
export const ENGINE_FILE =
  /^(\d{6,}\.(ldb|sst|blob|log|dbtmp)|(MANIFEST|OPTIONS)-\d+(\.dbtmp)?|LOG(\.old(\.\d+)?)?|CURRENT|LOCK|IDENTITY|SESSION_ID|CHECKED)$/

/** Keeps the folder if anything remains in it. Rejects with errors of the file system. */
export async function removeOwnFiles(directory: string, { files, folders }: FolderLayout): Promise<void> {
  const entries = await fs.readdir(directory, { withFileTypes: true }).catch((error: unknown) => {
    if (isMissing(error)) return []
    throw error
  })
  for (const entry of entries) {
    const file = path.join(directory, entry.name)
    if (entry.isFile() && files?.test(entry.name)) await fs.rm(file, { force: true })
    else if (entry.isDirectory() && folders?.[0].test(entry.name)) await removeOwnFiles(file, folders[1])
  }
  await fs.rmdir(directory).catch(() => {
    // The folder is missing or not empty, or it is a link or a mount point.
  })
}
