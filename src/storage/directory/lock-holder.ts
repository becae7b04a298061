/** The record of the process that holds a directory, and what the operating system can tell about that process. */
import fs from 'node:fs'
import path from 'node:path'
import type { KernelLock } from '../engines/level/index.ts'
import { fileId, fileIdAt } from '../files/index.ts'
import {
  type ProcessIdentity,
  parseProcessIdentity,
  processState,
  sharesProcessIds,
  thisProcess,
} from './process-identity.ts'

export interface LockHolder extends ProcessIdentity {
  /** When the program started, in ISO 8601. Unlike `startTicks`, it changes with `execve`. */
  readonly started: string | undefined
  /**
   * Found in existing lock files whose holder took the kernel lock. It is not written, because a reader of such files
   * ignores the pid of a holder with this flag, even if it has dropped that lock.
   */
  readonly kernelLock?: boolean
  /** The properties of the holder's `KernelLock`. An existing lock file may lack them. */
  readonly fileId: string | undefined
  readonly session: string | undefined
}

export function describeThisProcess(lock?: KernelLock): LockHolder {
  return { ...thisProcess(), started: programStart(), fileId: lock?.fileId, session: lock?.session }
}

function programStart(): string {
  return new Date(performance.timeOrigin).toISOString()
}

/** The holder in a lock file's object, `released`, or undefined when it is neither. */
export function parseLockHolder(value: Record<string, unknown> | undefined): LockHolder | 'released' | undefined {
  if (value === undefined) return undefined
  if (value.released === true) return 'released'
  const identity = parseProcessIdentity(value)
  if (identity === undefined) return undefined
  const [started, fileId, session] = [value.started, value.fileId, value.session].map((field) =>
    typeof field === 'string' ? field : undefined,
  )
  return { ...identity, started, fileId, session, kernelLock: value.kernelLock === true }
}

export function hasOwnPid(holder: LockHolder): boolean {
  return holder.pid === process.pid && sharesProcessIds(holder)
}

/**
 * Whether the holder still has the file of `lock` open, although the caller has taken that lock. This is false for a copy
 * of the directory and after the holder's thread has ended, and undefined if the holder cannot be inspected. `file` names
 * the holder.
 */
export function hasLockOpen(holder: LockHolder, file: string, lock: KernelLock): boolean | undefined {
  if (hasOwnPid(holder)) {
    // Two opens in one process share a session, unless they use different mounts or copies of the LevelDB binding.
    return holder.session === lock.session || (countOwnDescriptors(lock.fileId) > 1 && !wasReplaced(holder, file))
  }
  const state = processState(holder)
  if (state !== 'running') return state === 'exited' ? false : undefined
  const folder = `/proc/${holder.pid}/fd`
  try {
    return fs.readdirSync(folder).some((name) => isLinkTo(path.join(folder, name), lock))
  } catch {
    // The descriptors of another user's process are hidden.
    return holder.fileId === lock.fileId && processState(holder) === 'running'
  }
}

/**
 * Whether `execve` has replaced the program of a holder in this process. LevelDB's descriptors survive that, but Node's
 * do not. The start time alone would not do, because an application's tests may replace `performance`.
 */
function wasReplaced(holder: LockHolder, file: string): boolean {
  return holder.started !== programStart() && countOwnDescriptors(fileIdAt(file)) === 0
}

function isLinkTo(link: string, lock: KernelLock): boolean {
  try {
    // The name is compared first, because other files may be on a disk that hangs.
    return fs.readlinkSync(link).endsWith('/LOCK') && fileIdAt(link) === lock.fileId
  } catch (error) {
    // The descriptor has been closed since it was listed.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
    throw error
  }
}

/** Returns 0 on systems without /dev/fd. Windows needs no count, because its locks belong to a descriptor. */
function countOwnDescriptors(id: string): number {
  const names = fs.existsSync('/dev/fd') ? fs.readdirSync('/dev/fd') : []
  return names.filter((name) => {
    try {
      return fileId(fs.fstatSync(Number(name), { bigint: true })) === id
    } catch {
      // As above.
      return false
    }
  }).length
}
