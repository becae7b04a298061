/** The content of `dist/build-info.json`: the commit, from FLOTILLA_BUILD_COMMIT or git, and the id of the build. */
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'

const FOLDERS = ['src', 'shard-map', 'tools']
const MANIFESTS = ['package.json', 'package-lock.json']

export function buildInfoOf(root) {
  return { commit: commitOf(root), build: digestOf(root) }
}

function commitOf(root) {
  // Without this check, sources unpacked inside another repository would report its commit.
  const git = existsSync(path.join(root, '.git'))
    ? spawnSync('git', ['describe', '--always', '--dirty', '--abbrev=12', '--exclude=*'], {
        cwd: root,
        encoding: 'utf8',
      })
    : undefined
  return process.env.FLOTILLA_BUILD_COMMIT || git?.stdout?.trim() || 'unknown'
}

/** Covers the inputs of the build, so that building the same sources again requires no restart. */
function digestOf(root) {
  const sources = FOLDERS.flatMap((folder) =>
    readdirSync(path.join(root, folder), { recursive: true, withFileTypes: true }),
  )
    .filter((entry) => entry.isFile())
    .map((entry) => path.relative(root, path.join(entry.parentPath, entry.name)))
  const hash = createHash('sha256')
  for (const file of [...MANIFESTS.filter((name) => existsSync(path.join(root, name))), ...sources.sort()])
    hash.update(`${file}\0`).update(readFileSync(path.join(root, file)))
  return hash.digest('hex').slice(0, 24)
}
