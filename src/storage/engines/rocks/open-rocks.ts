/** Selects the RocksDB binding: `rocksdb-native` if it is installed, otherwise the discontinued `rocksdb` package. */

import { promises as fs } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { isError } from '../../../base/index.ts'
import { removeOwnFiles } from '../../files/index.ts'
import type { KvStore } from '../../kv-store.ts'
import { bindingUnavailable, GUARD_COLUMN_FAMILY, type RocksConstructor } from './binding.ts'
import { loadLegacyBinding } from './legacy-binding.ts'
import { openLegacyKvStore } from './legacy-kv-store.ts'
import { RocksKvStore } from './rocks-kv-store.ts'

/**
 * Resolves the packages from `moduleDirectory`, if given. Rejects with ENGINE_UNAVAILABLE, STORE_LOCKED, DAMAGED,
 * DISK_FULL or IO_ERROR.
 */
export async function openRocksKvStore(directory: string, moduleDirectory: string | undefined): Promise<KvStore> {
  const base = moduleDirectory === undefined ? import.meta.url : pathToFileURL(`${path.resolve(moduleDirectory)}/`)
  const require = createRequire(base)
  const native = resolve(require, 'rocksdb-native')
  if (native !== undefined) return await RocksKvStore.open(load(require, native), directory)
  const legacy = resolve(require, 'rocksdb')
  if (legacy === undefined) throw bindingUnavailable('the package rocksdb-native is not installed')
  try {
    return await openLegacyKvStore(await loadLegacyBinding(require, legacy), directory)
  } catch (error) {
    if (!String(error).includes(GUARD_COLUMN_FAMILY)) throw error
    throw bindingUnavailable(
      `the package rocksdb cannot read ${path.normalize(directory)}, which rocksdb-native has written`,
      error,
    )
  }
}

function resolve(require: NodeJS.Require, name: string): string | undefined {
  try {
    return require.resolve(name)
  } catch {
    // The package is not installed.
    return undefined
  }
}

/** As in `peerDependencies` of package.json, which not every installer enforces. Version 3.18 silently ignores `sync`. */
const VERSION_MIN = '3.21.2'

function load(require: NodeJS.Require, file: string): RocksConstructor {
  let binding: RocksConstructor
  let version: string
  try {
    binding = require(file)
    version = require('rocksdb-native/package').version
  } catch (error) {
    // The package wraps the error of the dynamic linker.
    const [reason = ''] = String((isError(error) && error.cause) || error).split('\n')
    throw bindingUnavailable(`rocksdb-native failed to load on ${process.platform}-${process.arch} (${reason})`, error)
  }
  if (version.localeCompare(VERSION_MIN, 'en', { numeric: true }) < 0)
    throw bindingUnavailable(`rocksdb-native must be version ${VERSION_MIN} or later, but is ${version}`)
  return binding
}

const OWNER_FOLDER = /^rocks\.owner-[A-Za-z0-9]{6}$/
const MARKER = 'KEEP'

/**
 * When RocksDB closes, it deletes every table in its directory that it does not know. An owner that has lost the
 * directory would thus destroy its successor's data. Each owner therefore reaches the database through a folder
 * of its own, as `rocks.owner-<random>/../rocks`, and the next owner deletes that folder.
 *
 * Revokes the paths of earlier owners, and returns a function that gives this owner's path to an entry of `root`.
 */
export async function createRevocablePath(root: string): Promise<(entry: string) => string> {
  for (const name of await fs.readdir(root))
    if (OWNER_FOLDER.test(name)) await removeOwnFiles(path.join(root, name), { files: new RegExp(`^${MARKER}$`) })
  const folder = await fs.mkdtemp(path.join(root, 'rocks.owner-'))
  // Cleanup jobs delete empty folders and files.
  await fs.writeFile(path.join(folder, MARKER), 'A running store needs this folder.\n')
  await fs.chmod(folder, 0o755).catch(() => {
    // The file system has no permissions. Elsewhere, the folder must not keep the group from copying the directory.
  })
  // `path.join` would remove the detour.
  return (entry) => [folder, '..', path.basename(entry)].join(path.sep)
}
