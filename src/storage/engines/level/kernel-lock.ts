/**
 * A kernel-level directory lock. It is released when its process exits, and works across containers that share a
 * volume. Node has no file locks, so this opens an empty LevelDB database, which locks its `LOCK` file (`fcntl`, or a
 * share mode on Windows).
 *
 * A process loses an `fcntl` lock when it closes *any* descriptor of the file, as it does when it copies the directory,
 * so taking this lock does not prove that the previous holder has ended. LevelDB itself would drop the lock on a second
 * open without `multithreading`. With that option, a second open in the process shares the first one's database.
 */
import fs from 'node:fs'
import path from 'node:path'
import type { ClassicLevel } from 'classic-level'
import { isError } from '../../../base/index.ts'
import { ENGINE_FILE, fileId, fileIdAt, isMissing } from '../../files/index.ts'
import { engineError } from '../engine-error.ts'
import { loadClassicLevel } from './load-binding.ts'

/** Nothing is ever written. */
const SMALL = { cacheSize: 4096, writeBufferSize: 65_536, maxOpenFiles: 16, compression: false } as const
const LOCK_FILE = 'LOCK'
/** The errors of file systems without lock support, such as some network shares. */
const HAS_NO_LOCKS = /no locks available|not supported|not implemented/i

export class KernelLock {
  /** Identifies the locked file. */
  readonly fileId: string
  /** Equal for two locks only if they share a database. */
  readonly session: string
  readonly #level: ClassicLevel

  private constructor(level: ClassicLevel, session: string) {
    this.#level = level
    this.session = session
    this.fileId = fileIdAt(path.join(level.location, LOCK_FILE))
  }

  /**
   * Locks a dedicated directory, creating it if necessary, or returns who holds it. Simultaneous calls in one process
   * can both succeed, with the same `session`. Rejects with DISK_FULL, IO_ERROR or a file system error.
   */
  static async take(directory: string): Promise<KernelLock | 'this-process' | 'another-process'> {
    const Level = await loadClassicLevel()
    try {
      return await KernelLock.#open(Level, directory)
    } catch (error) {
      if (isLocked(error)) return 'another-process'
      // LevelDB locks before it reads, so no other process has this database open. It holds no data, so recreate it.
      for (const name of fs.readdirSync(directory))
        if (name !== LOCK_FILE && ENGINE_FILE.test(name)) fs.rmSync(path.join(directory, name))
    }
    try {
      return await KernelLock.#open(Level, directory)
    } catch (error) {
      if (isLocked(error)) return 'another-process'
      throw engineError(error, `lock ${directory}`)
    }
  }

  static async #open(Level: typeof ClassicLevel, directory: string): Promise<KernelLock | 'this-process'> {
    const before = sessionIn(directory)
    const level = await openShared(Level, directory)
    let lock: KernelLock | undefined
    try {
      const session = sessionIn(directory)
      if (session !== before) lock = new KernelLock(level, session)
    } finally {
      if (lock === undefined) await level.close()
    }
    return lock ?? 'this-process'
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

/** LevelDB replaces CURRENT whenever it opens a database, but not when it shares one that is open. */
function sessionIn(directory: string): string {
  const file = path.join(directory, 'CURRENT')
  try {
    const stats = fs.statSync(file, { bigint: true })
    return `${fs.readFileSync(file, 'utf8').trim()}:${fileId(stats)}:${stats.mtimeNs}`
  } catch (error) {
    if (isMissing(error)) return ''
    throw error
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
  return isError(error) && error.cause !== undefined ? error.cause : error
}

function isLocked(error: unknown): boolean {
  const { code, message } = engineError(error, 'lock')
  return code === 'STORE_LOCKED' && !HAS_NO_LOCKS.test(message)
}
