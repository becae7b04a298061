/** Detects whether the process recorded as a file's owner has exited. */
import { hostname } from 'node:os'
import { fileFailureCode } from '../../src/base/index.ts'

export interface ProcessName {
  readonly pid: number
  readonly host: string
}

export function thisProcess(): ProcessName {
  return { pid: process.pid, host: hostname() }
}

/** False for a process on another host. A pid equal to ours belongs to a predecessor, which is common in containers. */
export function isGone({ pid, host }: ProcessName): boolean {
  return host === hostname() && (pid === process.pid || !isAlive(pid))
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch (error) {
    // EPERM means that the process exists under another user.
    return fileFailureCode(error) === 'EPERM'
  }
}
