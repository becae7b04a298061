/**
 * The exclusive lock on a data directory.
 *
 *   lock/               a kernel lock that ends with its process (see `KernelLock`)
 *   lock.<generation>   JSON that identifies the holder (see `lock-holder.ts`) or marks the lock as released
 *
 * A running holder can lose the kernel lock, so whoever gets it also checks the holder of the highest generation: by its
 * open files within one PID namespace, and otherwise by waiting for it to renew its file. A holder that is displaced
 * nevertheless stops (see `LockFile`). The oldest releases take no kernel lock. Such a holder blocks this one while its
 * pid is in use or it has a data engine open.
 *
 * The next generation is created with `link`, which succeeds for only one process. The highest generation is rewritten
 * but never removed. A race remains without a kernel lock: A reads generation 5 and is suspended; B takes 6 and dies;
 * C takes 7 and removes 6; A resumes and creates 6 again. Every process therefore checks again after creating its file,
 * and A withdraws on seeing 7.
 */
import fs from 'node:fs'
import path from 'node:path'
import { KernelLock } from '../engines/level/index.ts'
import { syncDirectory, writeDraft } from '../files/index.ts'
import { LogStoreError } from '../log-store.ts'
import { isRenewed, LockFile } from './lock-file.ts'
import { describeThisProcess, hasLockOpen, hasOwnPid, type LockHolder, parseLockHolder } from './lock-holder.ts'
import { processState, sharesProcessIds } from './process-identity.ts'

const KERNEL_LOCK = 'lock'
const LOCK_PATTERN = /^lock\.(\d{6,15})$/
const RACES_MAX = 10
/** Where the engines keep their own locks, which a holder without the kernel lock has. */
const ENGINES = ['level', 'rocks']
/** The errors of `link` on file systems without hard links. Android reports EACCES, and Windows EISDIR. */
const NO_HARD_LINKS = new Set(['EPERM', 'ENOTSUP', 'ENOSYS', 'EMLINK', 'EACCES', 'EISDIR'])

export class DirectoryLock {
  readonly file: LockFile
  readonly #kernelLock: KernelLock

  private constructor(file: LockFile, kernelLock: KernelLock) {
    this.file = file
    this.#kernelLock = kernelLock
  }

  /**
   * Rejects with STORE_LOCKED, naming the holder, with IO_ERROR if the file system has no hard links, or with a
   * `DataStoreError` or file system error.
   */
  static async take(root: string): Promise<DirectoryLock> {
    // Use the real path, because this process must not open the lock database twice under different names.
    const kernelLock = await KernelLock.take(path.join(fs.realpathSync(root), KERNEL_LOCK))
    if (kernelLock === 'this-process') throw openInThisProcess(root)
    if (kernelLock === 'another-process') throw inUse(root, readHolder(root, newestGeneration(root)))
    try {
      const generation = await takeGeneration(root, kernelLock)
      return new DirectoryLock(new LockFile(path.join(root, lockName(generation))), kernelLock)
    } catch (error) {
      await kernelLock.release()
      throw error
    }
  }

  async release(): Promise<void> {
    try {
      this.file.release()
    } finally {
      await this.#kernelLock.release()
    }
  }
}

function lockName(generation: number): string {
  return `lock.${String(generation).padStart(6, '0')}`
}

function lockGenerations(root: string): number[] {
  const generations: number[] = []
  for (const name of fs.readdirSync(root)) {
    const digits = LOCK_PATTERN.exec(name)?.[1]
    if (digits !== undefined) generations.push(Number(digits))
  }
  return generations.sort((a, b) => a - b)
}

/** Returns 0 if the directory has never been locked. */
function newestGeneration(root: string): number {
  return lockGenerations(root).at(-1) ?? 0
}

async function takeGeneration(root: string, kernelLock: KernelLock): Promise<number> {
  for (let race = 0; race < RACES_MAX; race++) {
    const newest = newestGeneration(root)
    const holder = readHolder(root, newest)
    if (holder !== undefined && (await isInUse(root, holder, kernelLock)))
      throw holder.holder !== undefined && hasOwnPid(holder.holder) ? openInThisProcess(root) : inUse(root, holder)
    const generation = newest + 1
    if (!createLock(root, generation, describeThisProcess(kernelLock))) continue
    const generations = lockGenerations(root)
    if (generations.at(-1) === generation) {
      for (const older of generations) if (older < generation) removeIfPresent(path.join(root, lockName(older)))
      syncDirectory(root)
      return generation
    }
    removeIfPresent(path.join(root, lockName(generation)))
  }
  throw new LogStoreError('STORE_LOCKED', `${root} is being taken by other processes: try again`)
}

/** The contents and modification time of a lock file. */
interface Held {
  readonly file: string
  readonly modifiedMs: number
  /** Undefined where the file cannot be read. */
  readonly holder: LockHolder | undefined
}

/** Returns undefined if the lock was released or never taken. */
function readHolder(root: string, generation: number): Held | undefined {
  const file = path.join(root, lockName(generation))
  try {
    const holder = parseLockHolder(parseObject(fs.readFileSync(file, 'utf8')))
    return holder === 'released' ? undefined : { file, modifiedMs: fs.statSync(file).mtimeMs, holder }
  } catch (error) {
    // Another process has replaced this generation. The next attempt finds the newer one.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

/** Whether the directory is in use although this process holds the kernel lock. */
async function isInUse(root: string, { holder, file, modifiedMs }: Held, kernelLock: KernelLock): Promise<boolean> {
  if (holder?.session !== undefined || holder?.kernelLock === true) {
    return (
      hasLockOpen(holder, file, kernelLock) ?? (holder.session !== undefined && (await isRenewed(file, modifiedMs)))
    )
  }
  if (holder !== undefined && sharesProcessIds(holder) && processState(holder) !== 'exited') return true
  for (const engine of ENGINES) if (await KernelLock.isTaken(path.join(root, engine))) return true
  return false
}

function openInThisProcess(root: string): LogStoreError {
  return new LogStoreError('STORE_LOCKED', `${root} is already open in this process: use that store, or close it first`)
}

function inUse(root: string, held: Held | undefined): LogStoreError {
  if (held?.holder === undefined) {
    return new LogStoreError('STORE_LOCKED', `${root} is in use by another process, which does not say its name`)
  }
  const { pid, host, started = new Date(held.modifiedMs).toISOString() } = held.holder
  return new LogStoreError(
    'STORE_LOCKED',
    `${root} is in use by process ${pid} on ${host} started ${started}: stop it first`,
  )
}

/** Creates the lock file atomically. Returns false if the generation exists. */
function createLock(root: string, generation: number, holder: LockHolder): boolean {
  const draft = writeDraft(root, `${JSON.stringify(holder)}\n`)
  try {
    fs.linkSync(draft, path.join(root, lockName(generation)))
    return true
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException
    // Another process won the race.
    if (code === 'EEXIST') return false
    // The draft was just written beside the lock, so the directory's permissions are not the cause.
    if (!NO_HARD_LINKS.has(code)) throw error
    const message = `cannot use ${root} (${code}): its file system must support hard links. Choose a directory on one that does, such as ext4 or XFS`
    throw new LogStoreError('IO_ERROR', message, { cause: error })
  } finally {
    removeIfPresent(draft)
  }
}

function removeIfPresent(file: string): void {
  fs.rmSync(file, { force: true })
}

/** Returns undefined unless the text is a JSON object. */
export function parseObject(text: string): Record<string, unknown> | undefined {
  try {
    const value: unknown = JSON.parse(text)
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : undefined
  } catch {
    // `JSON.parse` throws only for invalid syntax.
    return undefined
  }
}
