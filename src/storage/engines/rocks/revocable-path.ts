/**
 * When RocksDB closes, it deletes every table in its directory that it does not know. An owner that has lost the
 * directory would thus destroy its successor's data. Each owner therefore reaches the database through a folder
 * of its own, as `rocks.owner-<random>/../rocks`, and the next owner deletes that folder.
 */
import { promises as fs } from 'node:fs'
import path from 'node:path'
import { removeOwnFiles } from '../../files/index.ts'

const OWNER_FOLDER = /^rocks\.owner-[A-Za-z0-9]{6}$/
const MARKER = 'KEEP'

/** Revokes the paths of earlier owners, and returns a function that gives this owner's path to an entry of `root`. */
export async function createRevocablePath(root: string): Promise<(entry: string) => string> {
  for (const name of await fs.readdir(root))
    if (OWNER_FOLDER.test(name)) await removeOwnFiles(path.join(root, name), { files: new RegExp(`^${MARKER}$`) })
  const folder = await fs.mkdtemp(path.join(root, 'rocks.owner-'))
  // Cleanup jobs delete empty folders and files.
  await fs.writeFile(path.join(folder, MARKER), 'A running store needs this folder.\n')
  await fs.chmod(folder, 0o755).catch(() => {
    // The file system has no permissions. Elsewhere, the folder must not keep other users from copying the directory.
  })
  // `path.join` would remove the detour.
  return (entry) => [folder, '..', path.basename(entry)].join(path.sep)
}
