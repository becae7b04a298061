/** Opens files that will be synced. */
import fs from 'node:fs'
import type { FileHandle } from 'node:fs/promises'

/** Like `open` of `node:fs/promises`, but the handle can also sync under Yarn Plug'n'Play. */
export async function openFile(path: string, flags: string | number, mode?: number): Promise<FileHandle> {
  const file = await fs.promises.open(path, flags, mode)
  return process.versions.pnp === undefined ? file : withDescriptorSyncs(file)
}

/**
 * Yarn substitutes handles whose `sync` and `datasync` throw, although their descriptors are real. As in Node, `close`
 * waits for running syncs, because a closed descriptor may be reused for another file.
 */
function withDescriptorSyncs(file: FileHandle): FileHandle {
  const running = new Set<Promise<void>>()
  const close = file.close.bind(file)
  const syncWith = (sync: (fd: number, done: fs.NoParamCallback) => void): Promise<void> => {
    const synced = new Promise<void>((resolve, reject) => sync(file.fd, (error) => (error ? reject(error) : resolve())))
    running.add(synced)
    return synced.finally(() => running.delete(synced))
  }
  return Object.assign(file, {
    sync: () => syncWith(fs.fsync),
    datasync: () => syncWith(fs.fdatasync),
    async close() {
      while (running.size > 0) await Promise.allSettled(running)
      await close()
    },
  })
}
