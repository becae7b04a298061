/** Whether a process that has left its name somewhere is certainly not at work any more. */
import { hostname } from 'node:os'
import { fileFailureCode } from '../../src/base/index.ts'

export interface ProcessName {
  readonly pid: number
  readonly host: string
}

export function thisProcess(): ProcessName {
  return { pid: process.pid, host: hostname() }
}

/** Of another machine nobody can tell. In containers the next process often has the number of the one before. */
export function isGone({ pid, host }: ProcessName): boolean {
  return host === hostname() && (pid === process.pid || !isAlive(pid))
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch (error) {
    // It is there, and somebody else's.
    return fileFailureCode(error) === 'EPERM'
  }
}
