import fs from 'node:fs'
import path from 'node:path'
import { KernelLock } from '../engines/level/index.ts'
import { replaceFile, syncDirectory, writeDraft } from '../files/index.ts'
import { LogStoreError } from '../log-store.ts'
import { describeThisProcess, isSeenRunning, isThisProcess, type LockHolder, parseLockHolder } from './lock-holder.ts'

/**
 * The exclusive lock on a data directory.
 *
 *   lock/               the authority: a kernel lock that ends with its process (see `KernelLock`)
 *   lock.<generation>   JSON that identifies the holder (see `lock-holder.ts`) or marks the lock as released
 *
 * The files name the holder in errors, separate two stores in one process, and exclude older releases, which know only
 * the files. Such a release refuses to start if the holder of the highest generation may be alive. Conversely, a holder
 * without a kernel lock blocks this one while it is seen running or has a data engine open.
 *
 * The next generation is created with `link`, which succeeds for only one process. The highest generation is rewritten
 * but never removed. One race remains among older releases: A reads generation 5 and is suspended; B takes 6 and dies;
 * C takes 7 and removes 6; A resumes and creates 6 again. Every process therefore checks again after creating its file,
 * and A withdraws on seeing 7.
 */
const KERNEL_LOCK = 'lock'
const LOCK_PATTERN = /^lock\.(\d{6,15})$/
const RACES_MAX = 10
/** Where the engines of older releases keep their own locks. */
const ENGINES = ['level', 'rocks']

export class DirectoryLock {
  readonly #root: string
  readonly #generation: number
  readonly #kernelLock: KernelLock

  private constructor(root: string, generation: number, kernelLock: KernelLock) {
    this.#root = root
    this.#generation = generation
    this.#kernelLock = kernelLock
  }

  /** Rejects with STORE_LOCKED, naming the holder, or with a `DataStoreError` or file system error. */
  static async take(root: string): Promise<DirectoryLock> {
    // Use the real path, because this process must not open the lock database twice under different names.
    const kernelLock = await KernelLock.take(path.join(fs.realpathSync(root), KERNEL_LOCK))
    if (kernelLock === undefined) throw inUse(root, readHolder(root, newestGeneration(root)))
    try {
      return new DirectoryLock(root, await takeGeneration(root), kernelLock)
    } catch (error) {
      await kernelLock.release()
      throw error
    }
  }

  async release(): Promise<void> {
    // The directory may have been deleted.
    const name = lockName(this.#generation)
    if (fs.existsSync(path.join(this.#root, name))) {
      replaceFile(this.#root, name, `${JSON.stringify({ released: true })}\n`)
    }
    await this.#kernelLock.release()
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

/** The caller must hold the kernel lock. */
async function takeGeneration(root: string): Promise<number> {
  for (let race = 0; race < RACES_MAX; race++) {
    const newest = newestGeneration(root)
    const holder = readHolder(root, newest)
    if (holder !== undefined && (await isInUse(root, holder))) throw inUse(root, holder)
    const generation = newest + 1
    if (!createLock(root, generation)) continue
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
  readonly since: Date
  /** Undefined where the file cannot be read. */
  readonly holder: LockHolder | undefined
}

/** Returns undefined if the lock was released or never taken. */
function readHolder(root: string, generation: number): Held | undefined {
  const file = path.join(root, lockName(generation))
  try {
    const holder = parseLockHolder(parseObject(fs.readFileSync(file, 'utf8')))
    return holder === 'released' ? undefined : { since: fs.statSync(file).mtime, holder }
  } catch (error) {
    // Another process has replaced this generation. The next attempt finds the newer one.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

/** Whether the directory is in use although this process holds the kernel lock. */
async function isInUse(root: string, { holder }: Held): Promise<boolean> {
  if (holder !== undefined && isThisProcess(holder)) return true
  if (holder?.kernelLock === true) return false
  if (holder !== undefined && isSeenRunning(holder)) return true
  for (const engine of ENGINES) if (await KernelLock.isTaken(path.join(root, engine))) return true
  return false
}

function inUse(root: string, held: Held | undefined): LogStoreError {
  if (held?.holder === undefined) {
    return new LogStoreError('STORE_LOCKED', `${root} is in use by another process, which does not say its name`)
  }
  const { holder, since } = held
  const holderText = `process ${holder.pid} on ${holder.host} started ${holder.started ?? since.toISOString()}`
  return new LogStoreError(
    'STORE_LOCKED',
    `${root} is in use by ${holderText}, which holds it since ${since.toISOString()}: stop it first`,
  )
}

/** Creates the lock file atomically. Returns false if the generation exists. */
function createLock(root: string, generation: number): boolean {
  const draft = writeDraft(root, `${JSON.stringify(describeThisProcess())}\n`)
  try {
    fs.linkSync(draft, path.join(root, lockName(generation)))
    return true
  } catch (error) {
    // Another process won the race.
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false
    throw error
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
