/** Writes small files so that a crash leaves the old text or the new one, never a part. */
import fs from 'node:fs'
import path from 'node:path'
import { threadId } from 'node:worker_threads'
import { syncDirectory, syncDirectoryAsync } from './sync-directory.ts'

/** Replaces or creates `name` in `directory`, durably. Throws errors of the file system. */
export function replaceFile(directory: string, name: string, text: string): void {
  fs.renameSync(writeDraft(directory, text), path.join(directory, name))
  syncDirectory(directory)
}

/** As `replaceFile`, and the event loop goes on meanwhile. One at a time in a directory. */
export async function replaceFileMeanwhile(directory: string, name: string, text: string): Promise<void> {
  // Its own draft: `replaceFile` may come in between.
  const draft = path.join(directory, `.draft-${process.pid}-${threadId}-slow`)
  await fs.promises.writeFile(draft, text, { flush: true })
  await fs.promises.rename(draft, path.join(directory, name))
  await syncDirectoryAsync(directory)
}

/** Writes `text` durably to a file with a name that is this thread's own, until its next draft; returns its path. */
export function writeDraft(directory: string, text: string): string {
  const draft = path.join(directory, `.draft-${process.pid}-${threadId}`)
  fs.writeFileSync(draft, text, { flush: true })
  return draft
}
