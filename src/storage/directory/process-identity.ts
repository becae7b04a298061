/**
 * Decides whether a process that is recorded in a file is still running. Process ids are reused, and are local to a
 * container, so a pid proves something only together with its start time, and only within one boot and PID namespace.
 */
import fs from 'node:fs'
import os from 'node:os'

export interface ProcessIdentity {
  readonly pid: number
  readonly host: string
  /** The kernel's boot id; empty if unavailable. */
  readonly boot: string
  /** The PID namespace; empty if unavailable. */
  readonly namespace: string
  /** The start time in ticks since boot; empty if unavailable. */
  readonly startTicks: string
}

const PID_MAX = 2 ** 31 - 1

export function thisProcess(): ProcessIdentity {
  return {
    pid: process.pid,
    host: os.hostname(),
    boot: readText('/proc/sys/kernel/random/boot_id'),
    namespace: readLink('/proc/self/ns/pid'),
    startTicks: readStatus('self')?.startTicks ?? '',
  }
}

export function parseProcessIdentity(value: Record<string, unknown>): ProcessIdentity | undefined {
  const { pid, host, boot, namespace, startTicks } = value
  if (typeof pid !== 'number' || !Number.isInteger(pid) || pid <= 0 || pid > PID_MAX) return undefined
  if (typeof host !== 'string' || typeof boot !== 'string') return undefined
  if (typeof namespace !== 'string' || typeof startTicks !== 'string') return undefined
  return { pid, host, boot, namespace, startTicks }
}

/** Whether the pid of `other` has the same meaning in this process. Without a boot id, the host name must match. */
export function sharesProcessIds(other: ProcessIdentity): boolean {
  const { boot, namespace, host } = thisProcess()
  return other.boot === boot && other.namespace === namespace && (boot !== '' || other.host === host)
}

/**
 * Returns `unknown` for another host, boot or PID namespace, and for a pid that is in use if there is no start time to
 * compare. A zombie has exited.
 */
export function processState(other: ProcessIdentity): 'running' | 'exited' | 'unknown' {
  if (!sharesProcessIds(other)) return 'unknown'
  if (!isPidInUse(other.pid)) return 'exited'
  // A process can inherit the /proc of an outer namespace, in which the same number is another process.
  const status = readLink('/proc/self') === String(process.pid) ? readStatus(other.pid) : undefined
  if (status?.isZombie === true) return 'exited'
  if (status === undefined || other.startTicks === '') return 'unknown'
  return status.startTicks === other.startTicks ? 'running' : 'exited'
}

function isPidInUse(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch (error) {
    // EPERM means that it exists under another user.
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
}

/** Reads fields 3 and 22 of the stat file. The name in field 2 may hold anything, so count from the last parenthesis. */
function readStatus(pid: number | 'self'): { readonly isZombie: boolean; readonly startTicks: string } | undefined {
  const text = readText(`/proc/${pid}/stat`)
  const { 0: state, 19: startTicks } = text.slice(text.lastIndexOf(')') + 2).split(' ')
  return startTicks === undefined ? undefined : { isZombie: state === 'Z' || state === 'X', startTicks }
}

function readText(file: string): string {
  try {
    return fs.readFileSync(file, 'utf8').trim()
  } catch {
    // The file is unsupported here, or the process has exited.
    return ''
  }
}

function readLink(file: string): string {
  try {
    return fs.readlinkSync(file)
  } catch {
    // As above.
    return ''
  }
}
