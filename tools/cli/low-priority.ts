/**
 * Lowers this process's CPU priority in favour of servers on the same machine. On Linux each thread has its own nice
 * value, which new threads inherit.
 */
import { readdirSync } from 'node:fs'
import { constants, setPriority } from 'node:os'

export function lowerPriority(): void {
  try {
    const threads = process.platform === 'linux' ? readdirSync('/proc/self/task').map(Number) : [process.pid]
    for (const thread of threads) setPriority(thread, constants.priority.PRIORITY_BELOW_NORMAL)
  } catch {
    // Best effort: the system may forbid it, or a thread may have exited.
  }
}
