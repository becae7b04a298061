/** Atomic replacement of small files: a crash leaves either the old or the new contents. */
import fs from 'node:fs'
import path from 'node:path'
import { threadId } from 'node:worker_threads'
import { syncDirectory, syncDirectoryAsync } from './sync-directory.ts'

/** Replaces or creates `name` in `directory`, durably. Throws errors of the file system. */
export function replaceFile(directory: string, name: string, text: string): void {
  fs.renameSync(writeDraft(directory, text), path.join(directory, name))
  syncDirectory(directory)
}

/** The asynchronous form of `replaceFile`. Only one may run per directory. */
export async function replaceFileAsync(directory: string, name: string, text: string): Promise<void> {
  // A separate temporary name, because `replaceFile` may run concurrently.
  const draft = path.join(directory, `.draft-${process.pid}-${threadId}-slow`)
  await fs.promises.writeFile(draft, text, { flush: true })
  await fs.promises.rename(draft, path.join(directory, name))
  await syncDirectoryAsync(directory)
}

/** Writes and syncs this thread's temporary file, and returns its path. */
export function writeDraft(directory: string, text: string): string {
  const draft = path.join(directory, `.draft-${process.pid}-${threadId}`)
  fs.writeFileSync(draft, text, { flush: true })
  return draft
}
