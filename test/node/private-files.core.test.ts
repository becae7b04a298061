/** Under the usual umask, other users can read nothing that a store or a command writes. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { createCluster, fileOutput, openStore } from '../../src/index.ts'
import { run } from '../support/cli/run.ts'
import { startStore } from '../support/cluster/running-store.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const NOBODY = 65_534
process.umask(0o022)

function modeOf(...parts: string[]): number {
  return statSync(path.join(...parts)).mode & 0o7777
}

function sharedFolder(mode = 0o755): string {
  const folder = temporaryDirectory()
  chmodSync(folder, mode)
  return folder
}

/** Checks the modes of the folder's entries. Root can also ask the kernel, as another user. */
function assertPrivate(folder: string, names: readonly string[]): void {
  assert.deepEqual(readdirSync(folder).sort(), names.toSorted())
  for (const name of names) assert.equal(modeOf(folder, name) & 0o077, 0, name)
  if (process.getuid?.() !== 0) return
  // Relative paths, because the folder's parents may be private.
  const script = 'for each in . *; do [ -r "$each" ] && echo "$each"; done'
  const { stdout } = spawnSync('sh', ['-c', script], { uid: NOBODY, gid: NOBODY, cwd: folder, encoding: 'utf8' })
  assert.equal(stdout, '.\n')
}

test('embedded stores and event files are private, and the umask is unchanged', async () => {
  const folder = sharedFolder()
  await (await openStore(path.join(folder, 'parent', 'store'))).close()
  await (await createCluster({ dir: path.join(folder, 'cluster'), stores: 1, shards: 1 })).close()
  await fileOutput({ path: path.join(folder, 'events') }).write([])
  assertPrivate(folder, ['parent', 'cluster', 'events'])
  assert.equal(modeOf(folder, 'parent', 'store'), 0o700)
  assert.equal(process.umask(0o022), 0o022)
})

test('a start excludes others from an existing data directory, and keeps its group and setgid bit', async () => {
  const dir = sharedFolder(0o2775)
  await (await openStore(dir)).close()
  assert.equal(modeOf(dir), 0o2770)
})

test('a start excludes others from a separate log directory', async (t) => {
  const [dir, logDir] = [sharedFolder(), sharedFolder()]
  const settings = { 'store.dir': dir, 'storage.logDir': logDir }
  await t.test('a new log', async (first) => void (await startStore(first, settings)))
  assert.deepEqual([modeOf(logDir), modeOf(logDir, 'log')], [0o750, 0o700])
  chmodSync(path.join(logDir, 'log'), 0o755)
  await startStore(t, { 'store.dir': dir })
  assert.equal(modeOf(logDir, 'log'), 0o750)
})

test('a start leaves a shared directory alone and warns, even without a logger', async () => {
  const dir = sharedFolder(0o1777)
  const warned = once(process, 'warning')
  await (await openStore(dir)).close()
  assert.equal(modeOf(dir), 0o1777)
  assert.ok(String(await warned).includes(dir))
})

test('the output of commands is private, also over an existing file, and its folder is unchanged', async (t) => {
  const { base } = await startStore(t)
  const folder = sharedFolder()
  const at = (name: string): string => path.join(folder, name)
  const cli = async (...words: string[]): Promise<void> => {
    const { exitCode, stderr } = await run(words, { env: { FLOTILLA_ENDPOINT: base } })
    assert.equal(exitCode, 0, stderr)
  }
  for (const name of ['resumed', 'overwritten']) writeFileSync(at(name), '')
  await cli('put', 'a', 'secret')
  await cli('export', '--file', at('export'))
  await cli('export', '--file', at('resumed'), '--resume')
  await cli('debug', 'bundle', '--file', at('bundle'))
  await cli('debug', 'bundle', '--file', at('overwritten'))
  await cli('backup', at('backups'))
  await cli('init', at('settings'))
  assertPrivate(folder, ['export', 'resumed', 'bundle', 'overwritten', 'backups', 'settings'])

  mkdirSync(at('own'))
  await cli('backup', at('own'))
  assert.equal(modeOf(at('own')), 0o755)
  const written = readdirSync(at('own'), { recursive: true, encoding: 'utf8' })
  assert.ok(written.length > 1)
  for (const name of written) assert.equal(modeOf(at('own'), name) & 0o077, 0, name)
})
