/** Determines the engine of a data directory from its files. With another engine, the data would appear to be lost. */
import fs from 'node:fs'
import path from 'node:path'
import { ENGINE_DIRECTORIES, RECORD_FILE } from '../engines/engine-files.ts'
import { ENGINE_FILE } from '../files/index.ts'
import { LogStoreError } from '../log-store.ts'

type DiskEngine = keyof typeof ENGINE_DIRECTORIES

/** An existing directory may hold both engines. The first is then the default. */
const ENGINES: readonly DiskEngine[] = ['classic-level', 'rocksdb']
/** A LevelDB database of this size holds little more than its format version. */
const UNUSED_BYTES_MAX = 256

/** Throws LogStoreError STORE_MISMATCH if the directory has data, but none of the requested or default engine. */
export function engineOfDirectory(directory: string, requested?: DiskEngine): DiskEngine {
  const found = ENGINES.filter((engine) => hasEngineFiles(path.join(directory, ENGINE_DIRECTORIES[engine])))
  // RocksDB is not chosen silently: its data is outdated if the store has since run on LevelDB without replicas.
  if (
    requested === undefined &&
    found.length > 1 &&
    isUnused(path.join(directory, ENGINE_DIRECTORIES['classic-level']))
  )
    throw new LogStoreError(
      'STORE_MISMATCH',
      `${directory} has the files of both engines, and those of classic-level hold no data: set the engine to rocksdb`,
    )
  if (requested === undefined) return found[0] ?? 'classic-level'
  if (found.length === 0 || found.includes(requested)) return requested
  throw new LogStoreError(
    'STORE_MISMATCH',
    `${directory} uses the engine ${found[0]}, not ${requested}: set the engine to ${found[0]}, or leave it unset`,
  )
}

function hasEngineFiles(folder: string): boolean {
  try {
    return fs.readdirSync(folder).some((name) => ENGINE_FILE.test(name))
  } catch (error) {
    // The engine of an unreadable folder reports the error when it opens.
    return (error as NodeJS.ErrnoException).code !== 'ENOENT' && fs.existsSync(`${folder}${path.sep}`)
  }
}

function isUnused(folder: string): boolean {
  try {
    const names = fs.readdirSync(folder).filter((name) => RECORD_FILE.test(name))
    return names.reduce((bytes, name) => bytes + fs.statSync(path.join(folder, name)).size, 0) <= UNUSED_BYTES_MAX
  } catch {
    // The folder is unreadable or in use, which opening it reports.
    return false
  }
}
