/**
 * Manages the engine's directory and its neighbours: snapshot staging files, `damage.json`, and corrupt engines that
 * were set aside. The last are kept until an operator deletes them.
 */
import { existsSync, promises as fs, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { ENGINE_FILE, type Ownership, removeOwnFiles, replaceFile, syncDirectory } from '../files/index.ts'
import { CorruptionRecord } from '../integrity/corruption-record.ts'
import { engineError } from './engine-error.ts'

/** The directory of each engine within the data directory. */
export const ENGINE_DIRECTORIES = { 'classic-level': 'level', rocksdb: 'rocks' } as const

const CORRUPTION_FILE = 'damage.json'
/** The tables, blobs and write-ahead logs of both engines. */
export const RECORD_FILE = /^[0-9]+\.(ldb|sst|blob|log)$/

export class EngineFiles {
  readonly snapshots: string
  readonly corruption: CorruptionRecord
  readonly #root: string
  readonly #engine: string
  readonly #ownership: Ownership | undefined

  /** `root` is the data directory, and `engine` the engine's directory within it. */
  constructor(root: string, engine: string, ownership?: Ownership) {
    this.#ownership = ownership
    this.#root = path.resolve(root)
    this.#engine = engine
    this.snapshots = path.join(this.#root, 'snapshots')
    this.corruption = new CorruptionRecord(this.#readCorruption(), (text) => this.#writeCorruption(text))
  }

  /** Creates and syncs the directories. No engine syncs its own directory entry, and LevelDB not that of CURRENT. */
  async open<T>(open: () => Promise<T>): Promise<T> {
    try {
      await fs.mkdir(this.snapshots, { recursive: true })
      const opened = await open()
      for (const directory of [this.#engine, this.#root]) syncDirectory(directory)
      return opened
    } catch (error) {
      throw engineError(error, 'open the data directory')
    }
  }

  async planQuarantine(): Promise<{ readonly where: string; readonly move: () => Promise<void> }> {
    let number = 1
    while (existsSync(`${this.#engine}.damaged-${number}`)) number++
    const where = `${this.#engine}.damaged-${number}`
    const move = async (): Promise<void> => {
      try {
        await fs.rename(this.#engine, where)
        syncDirectory(this.#root)
      } catch (error) {
        throw engineError(error, 'put the damaged files of the data engine aside')
      }
    }
    return { where, move }
  }

  /**
   * Withdraws the recorded loss of an engine that was set aside without a single record, and deletes its files. LevelDB
   * does not sync its first MANIFEST, so a power cut during creation leaves such an engine. The store must never have
   * had a log; otherwise the records may have been lost.
   */
  async discardInterruptedCreation(): Promise<void> {
    if (this.corruption.lostEngine === undefined) return
    try {
      const quarantined = (await fs.readdir(this.#root))
        .map((name) => path.join(this.#root, name))
        .filter((directory) => directory.replace(/(?<!\d)\d+$/, '') === `${this.#engine}.damaged-`)
      if (quarantined.length === 0) return
      for (const directory of quarantined) if (await hasRecords(directory)) return
      this.corruption.forgetLostEngine()
      for (const directory of quarantined) await removeOwnFiles(directory, { files: ENGINE_FILE })
    } catch (error) {
      throw engineError(error, 'discard an incomplete data engine')
    }
  }

  #readCorruption(): string | undefined {
    try {
      return readFileSync(path.join(this.#root, CORRUPTION_FILE), 'utf8')
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
      throw engineError(error, 'read the corruption record')
    }
  }

  #writeCorruption(text: string | undefined): void {
    // To a displaced owner, its successor's changes look like corruption.
    if (this.#ownership?.checkSync() !== undefined) return
    try {
      if (text !== undefined) {
        replaceFile(this.#root, CORRUPTION_FILE, text)
        return
      }
      rmSync(path.join(this.#root, CORRUPTION_FILE), { force: true })
      syncDirectory(this.#root)
    } catch (error) {
      throw engineError(error, 'write the corruption record')
    }
  }
}

async function hasRecords(directory: string): Promise<boolean> {
  for (const name of await fs.readdir(directory))
    if (RECORD_FILE.test(name) && (await fs.stat(path.join(directory, name))).size > 0) return true
  return false
}
