/**
 * Preloaded into a store (`node --import .../slow-disk.js?ms=100`) to delay each durable log write. LevelDB's own
 * writes are unaffected.
 */
import fs from 'node:fs'

type Done = (error: NodeJS.ErrnoException | null, ...rest: unknown[]) => void

const delayMs = Number(new URL(import.meta.url).searchParams.get('ms'))
/** Descriptors opened for synchronous writes, which the log uses if available. */
const durable = new Set<number>()
const { openSync, closeSync } = fs

fs.openSync = (path, flags, mode) => {
  const fd = openSync(path, flags, mode)
  if (typeof flags === 'number' && (flags & (fs.constants.O_DSYNC ?? 0)) !== 0) durable.add(fd)
  return fd
}
fs.closeSync = (fd) => {
  durable.delete(fd)
  closeSync(fd)
}
for (const name of ['write', 'writev', 'fdatasync'] as const) {
  const call = fs[name] as (...words: unknown[]) => void
  const slowly = (fd: number, ...words: unknown[]): void => {
    const done = words.pop() as Done
    const isSlow = name === 'fdatasync' || durable.has(fd)
    call(fd, ...words, isSlow ? (...response: Parameters<Done>) => void setTimeout(done, delayMs, ...response) : done)
  }
  Object.assign(fs, { [name]: slowly })
}
