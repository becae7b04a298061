/**
 * A kernel-level directory lock. It is released when its process exits, and works across containers that share a
 * volume. Node has no file locks, so this opens an empty LevelDB database, which locks its `LOCK` file (`fcntl`, or a
 * share mode on Windows).
 *
 * A process loses an `fcntl` lock when it closes *any* descriptor of the file. Nothing else in the process may open
 * `LOCK`, and LevelDB would do so on a second open without `multithreading`. With that option, a second open shares the
 * first, so the caller must detect duplicates within its own process.
 */
import fs from 'node:fs'
import path from 'node:path'
import type { ClassicLevel } from 'classic-level'
import { engineError } from '../engine-error.ts'
import { loadClassicLevel } from './load-binding.ts'

/** Nothing is ever written. */
const SMALL = { cacheSize: 4096, writeBufferSize: 65_536, maxOpenFiles: 16, compression: false } as const
const LOCK_FILE = 'LOCK'
/** The errors of file systems without lock support, such as some network shares. */
const HAS_NO_LOCKS = /no locks available|not supported|not implemented/i

export class KernelLock {
  readonly #level: ClassicLevel

  private constructor(level: ClassicLevel) {
    this.#level = level
  }

  /**
   * Locks a dedicated directory, creating it if necessary. Returns undefined if another process holds the lock. Rejects
   * with DISK_FULL, IO_ERROR or a file system error.
   */
  static async take(directory: string): Promise<KernelLock | undefined> {
    const Level = await loadClassicLevel()
    try {
      return new KernelLock(await openShared(Level, directory))
    } catch (error) {
      if (isLocked(error)) return undefined
      // LevelDB locks before it reads, so no other process has this database open. It holds no data, so recreate it.
      for (const name of fs.readdirSync(directory)) if (name !== LOCK_FILE) fs.rmSync(path.join(directory, name))
    }
    try {
      return new KernelLock(await openShared(Level, directory))
    } catch (error) {
      if (isLocked(error)) return undefined
      throw engineError(error, `lock ${directory}`)
    }
  }

  /**
   * Whether another process has a LevelDB or RocksDB database open in `directory`. The only side effect is rotating its
   * `LOG`.
   */
  static async isTaken(directory: string): Promise<boolean> {
    if (!fs.existsSync(path.join(directory, LOCK_FILE))) return false
    const Level = await loadClassicLevel()
    const level = new Level(directory, { ...SMALL, createIfMissing: false, errorIfExists: true })
    try {
      await level.open()
    } catch (error) {
      // With these options, opening always fails. Only the reason matters.
      return isLocked(reasonOf(error))
    }
    await level.close()
    return false
  }

  async release(): Promise<void> {
    await this.#level.close()
  }
}

async function openShared(Level: typeof ClassicLevel, directory: string): Promise<ClassicLevel> {
  const level = new Level(directory, { ...SMALL, multithreading: true })
  try {
    await level.open()
    return level
  } catch (error) {
    throw reasonOf(error)
  }
}

/** Unwraps the engine's error from an open failure. */
function reasonOf(error: unknown): unknown {
  return error instanceof Error && error.cause !== undefined ? error.cause : error
}

function isLocked(error: unknown): boolean {
  const { code, message } = engineError(error, 'lock')
  return code === 'STORE_LOCKED' && !HAS_NO_LOCKS.test(message)
}
