/** Detects Node's permission model, which has no flag that allows fsync. */
import fs from 'node:fs'
import { LogStoreError } from '../log-store.ts'

/** Throws IO_ERROR if this process must not call fsync. Touches no file. */
export function requireFsync(): void {
  if (process.permission === undefined) return
  try {
    // Node checks the permission before the descriptor.
    fs.fsyncSync(-1)
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'ERR_ACCESS_DENIED') return
    throw new LogStoreError(
      'IO_ERROR',
      "a store cannot use a data directory under Node's permission model, which forbids fsync: start Node without --permission (--experimental-permission on Node 20), or connect to a store in another process",
      { cause },
    )
  }
}
