/** CPU-time clocks for the process and its main thread. Unlike wall time, they exclude other processes' load. */
import { openSync, readSync } from 'node:fs'

/** The CPU time of all threads of this process, in milliseconds. */
export function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

const SPACE = 0x20

/** Returns a CPU-time clock for this thread, accurate to a few milliseconds. Requires Linux with schedstat support. */
export function threadStopwatch(): (() => number) | undefined {
  let file: number
  try {
    // Avoid /proc/PID: in a container, /proc may belong to another PID namespace.
    file = openSync('/proc/thread-self/schedstat', 'r')
  } catch {
    // Scheduler statistics are not available on this system.
    return undefined
  }
  const line = Buffer.alloc(64)
  const threadMs = () => {
    readSync(file, line, 0, line.length, 0)
    return Number(line.toString('latin1', 0, line.indexOf(SPACE))) / 1e6
  }
  // A kernel with accounting disabled always reports 0.
  return threadMs() > 0 ? threadMs : undefined
}
