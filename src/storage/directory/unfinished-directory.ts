/**
 * A data directory that is being built from a backup. It must not open as a store before it is complete, because the
 * missing keys would appear to be deleted.
 *
 * Life cycle:
 * 1. `claim` locks the place of the work, marks it with a file, and removes what an earlier attempt left.
 *    A new directory is built as `<target>.partial`. An existing one is built in place, because a rename cannot replace
 *    a mount point, would lose the directory's owner, and needs a writable parent.
 * 2. The caller opens the directory with the claim's lock, fills it durably and closes it.
 * 3. `publish` renames it to the target if necessary, and removes the mark. Otherwise `discard` removes the work.
 *
 * Invariants:
 * - The mark is durable before any data, and is removed only after all data and the rename are durable.
 *   `acquireDataDirectory` rejects a marked directory.
 * - Only the holder of the lock changes the mark, and data is deleted only from a marked directory.
 *
 * Failure cases:
 * - A crash leaves a marked directory, or one with only a lock. The next `claim` starts over in either.
 * - A second builder fails with STORE_LOCKED. The lock is released for the rename, which open files can prevent. Each
 *   claim writes its own name into the mark, so `publish` detects a builder that has taken over meanwhile.
 */
import fs from 'node:fs'
import path from 'node:path'
import { replaceFile, syncDirectory } from '../files/index.ts'
import { LogStoreError } from '../log-store.ts'
import { asDirectoryError, createDirectory, rejectReadOnly, UNFINISHED_FILE } from './data-directory.ts'
import { DirectoryLock } from './directory-lock.ts'

const PARTIAL_SUFFIX = '.partial'
/** The entries of `DirectoryLock`, and the temporary files of `replaceFile`. */
const LOCK_ENTRY = /^(lock(\.\d+)?|\.draft-[\w-]+)$/
/** The entries of a directory on which no store has run. */
const DATA_ENTRY = /^(flotilla\.json|damage\.json|log|snapshots|(level|rocks)(\.[\w-]+)?)$/
/** The root of a new file system has it. */
const LOST_AND_FOUND = 'lost+found'

/** Its methods reject with LogStoreError: STORE_MISMATCH for a directory that is not empty, STORE_LOCKED, or a disk's. */
export class UnfinishedDirectory {
  /** Where to build. */
  readonly path: string
  readonly #target: string
  readonly #name: string
  #lock: DirectoryLock | undefined

  private constructor(place: string, target: string, name: string, lock: DirectoryLock) {
    this.path = place
    this.#target = target
    this.#name = name
    this.#lock = lock
  }

  /** `name` must be unique. */
  static async claim(directory: string, name: string): Promise<UnfinishedDirectory> {
    const target = path.resolve(directory)
    let lock: DirectoryLock | undefined
    try {
      const exists = fs.lstatSync(target, { throwIfNoEntry: false }) !== undefined
      const place = exists ? target : target + PARTIAL_SUFFIX
      // Reject an occupied directory before modifying it.
      if (exists || fs.existsSync(place)) leftoversIn(place)
      rejectReadOnly(place)
      createDirectory(place)
      lock = await DirectoryLock.take(place)
      const leftovers = leftoversIn(place)
      replaceFile(place, UNFINISHED_FILE, name)
      remove(place, leftovers)
      return new UnfinishedDirectory(place, target, name, lock)
    } catch (error) {
      // The first failure takes precedence.
      await lock?.release().catch(() => {})
      throw asDirectoryError(target, error)
    }
  }

  /** Defined until `publish` or `discard`. */
  get lock(): DirectoryLock | undefined {
    return this.#lock
  }

  /** After a failure, the directory is marked or complete. */
  async publish(): Promise<void> {
    const target = this.#target
    try {
      syncDirectory(this.path)
      if (this.path !== target) {
        await this.#unlock()
        this.#rename()
        this.#lock = await DirectoryLock.take(target)
      }
      const mark = path.join(target, UNFINISHED_FILE)
      if (fs.readFileSync(mark, 'utf8') !== this.#name)
        throw new LogStoreError('STORE_LOCKED', `another restore has taken over ${target}`)
      fs.rmSync(mark)
      syncDirectory(target)
      await this.#unlock()
    } catch (error) {
      // The first failure takes precedence.
      await this.#unlock().catch(() => {})
      throw asDirectoryError(target, error)
    }
  }

  /** Leaves the target as it was before the first attempt. Never rejects. */
  async discard(): Promise<void> {
    const place = this.path
    try {
      if (this.#lock === undefined || this.#lock.file.checkSync() !== undefined) return
      remove(place, leftoversIn(place))
      syncDirectory(place)
      remove(place, [UNFINISHED_FILE])
      await this.#unlock()
      const locks = fs.readdirSync(place).filter((name) => LOCK_ENTRY.test(name))
      remove(place, locks)
      if (place !== this.#target) fs.rmdirSync(place)
    } catch {
      // Any data that remains is marked, and the next claim removes it.
    } finally {
      await this.#unlock().catch(() => {})
    }
  }

  #rename(): void {
    try {
      fs.renameSync(this.path, this.#target)
    } catch (error) {
      if (!fs.existsSync(this.#target)) throw error
      const message = `${this.#target} was created during the restore, and is not empty: delete ${this.path}, and choose another directory`
      throw new LogStoreError('STORE_MISMATCH', message, { cause: error })
    }
    syncDirectory(path.dirname(this.#target))
  }

  async #unlock(): Promise<void> {
    const lock = this.#lock
    this.#lock = undefined
    await lock?.release()
  }
}

/** Returns the data of an earlier attempt. Throws STORE_MISMATCH if the directory has anything else. */
function leftoversIn(directory: string): string[] {
  const names = fs.readdirSync(directory)
  const isMarked = names.includes(UNFINISHED_FILE)
  const others = names.filter((name) => name !== UNFINISHED_FILE && name !== LOST_AND_FOUND && !LOCK_ENTRY.test(name))
  if (others.every((name) => isMarked && DATA_ENTRY.test(name))) return others
  throw new LogStoreError('STORE_MISMATCH', `${directory} is not empty: choose a new or empty directory`)
}

function remove(directory: string, names: readonly string[]): void {
  for (const name of names) fs.rmSync(path.join(directory, name), { recursive: true, force: true })
}
