import fs from 'node:fs'
import os from 'node:os'

/**
 * Describes the process that holds a data directory, for error messages and for older releases. The kernel lock is
 * authoritative.
 *
 * Releases without `kernelLock` rely on these fields, and can be detected only by them while they recover their log.
 * Process ids are reused and are local to a container, so on Linux the start time, boot id and PID namespace are
 * included.
 */
export interface LockHolder {
  readonly pid: number
  readonly host: string
  /** The kernel's boot id; empty if unavailable. */
  readonly boot: string
  /** The PID namespace; empty if unavailable. */
  readonly namespace: string
  /** The process start time in ticks since boot; empty if unavailable. */
  readonly startTicks: string
  /** The start time in ISO 8601, for messages. */
  readonly started: string | undefined
  /** The holder also has the kernel lock, so acquiring that proves that it has exited. */
  readonly kernelLock: boolean
}

export function describeThisProcess(): LockHolder {
  return {
    pid: process.pid,
    host: os.hostname(),
    boot: readText('/proc/sys/kernel/random/boot_id'),
    namespace: readLink('/proc/self/ns/pid'),
    startTicks: startTicksOf(process.pid),
    started: new Date(performance.timeOrigin).toISOString(),
    kernelLock: true,
  }
}

/** The holder in a lock file's object, `released`, or undefined when it is neither. */
export function parseLockHolder(value: Record<string, unknown> | undefined): LockHolder | 'released' | undefined {
  if (value === undefined) return undefined
  const { released, pid, host, boot, namespace, startTicks, started, kernelLock } = value
  if (released === true) return 'released'
  if (typeof pid !== 'number' || !Number.isSafeInteger(pid) || pid <= 0 || typeof host !== 'string') return undefined
  if (typeof boot !== 'string' || typeof namespace !== 'string' || typeof startTicks !== 'string') return undefined
  return {
    pid,
    host,
    boot,
    namespace,
    startTicks,
    started: typeof started === 'string' ? started : undefined,
    kernelLock: kernelLock === true,
  }
}

/** Whether the holder is this process, from any thread. */
export function isThisProcess(holder: LockHolder): boolean {
  const self = describeThisProcess()
  return (
    holder.pid === self.pid &&
    holder.started === self.started &&
    holder.boot === self.boot &&
    holder.namespace === self.namespace
  )
}

/** True if the holder is certainly running. False is inconclusive for another container or machine. */
export function isSeenRunning(holder: LockHolder): boolean {
  const self = describeThisProcess()
  // Without a boot id, process ids are comparable only under the same host name.
  const sameIds = holder.boot === self.boot && holder.namespace === self.namespace
  if (!sameIds || (holder.boot === '' && holder.host !== self.host)) return false
  if (!processExists(holder.pid)) return false
  return holder.startTicks === '' || startTicksOf(holder.pid) === holder.startTicks
}

function processExists(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch (error) {
    // EPERM means that it exists under another user.
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
}

/** Field 22 of /proc/<pid>/stat; the name in field 2 may hold anything, so count from the last parenthesis. */
function startTicksOf(pid: number): string {
  const text = readText(`/proc/${pid}/stat`)
  return text.slice(text.lastIndexOf(')') + 2).split(' ')[19] ?? ''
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
