/**
 * Lowers the calling thread's CPU priority, so that snapshots yield to requests. It relies on Linux's per-thread nice
 * values and /proc, and does nothing elsewhere.
 */
import { readlinkSync } from 'node:fs'
import { constants, setPriority } from 'node:os'
import path from 'node:path'

export function lowerThreadPriority(): void {
  if (process.platform !== 'linux') return
  try {
    // Linux accepts a thread id in place of a process id.
    const thread = Number(path.basename(readlinkSync('/proc/thread-self')))
    setPriority(thread, constants.priority.PRIORITY_BELOW_NORMAL)
  } catch {
    // Continue at normal priority.
  }
}
