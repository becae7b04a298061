/** Lets this process stand back: whoever serves requests on the same machine comes first. Linux keeps a nice value for each thread, and those to come take it over. */
import { readdirSync } from 'node:fs'
import { constants, setPriority } from 'node:os'

export function lowerPriority(): void {
  try {
    const threads = process.platform === 'linux' ? readdirSync('/proc/self/task').map(Number) : [process.pid]
    for (const thread of threads) setPriority(thread, constants.priority.PRIORITY_BELOW_NORMAL)
  } catch {
    // Where the system forbids it, or a thread has just ended, the work is only less polite.
  }
}
