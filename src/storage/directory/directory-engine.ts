/** Determines the engine of a data directory from its files. With another engine, the data would appear to be lost. */
import fs from 'node:fs'
import path from 'node:path'
import { ENGINE_DIRECTORIES } from '../engines/engine-files.ts'
import { ENGINE_FILE } from '../files/index.ts'
import { LogStoreError } from '../log-store.ts'

type DiskEngine = keyof typeof ENGINE_DIRECTORIES

/** Earlier releases could create both engines in one directory. The first is then the default. */
const ENGINES: readonly DiskEngine[] = ['classic-level', 'rocksdb']

/** Throws LogStoreError STORE_MISMATCH if the directory has data, but none of the `requested` engine. */
export function engineOfDirectory(directory: string, requested?: DiskEngine): DiskEngine {
  const found = ENGINES.filter((engine) => hasEngineFiles(path.join(directory, ENGINE_DIRECTORIES[engine])))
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
