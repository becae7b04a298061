/** A start on a nearly full disk makes room for LevelDB, and never touches a table that may be in use. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { LevelKvStore, makeRoom } from '../../../../src/storage/engines/level/index.ts'
import { Manifest, nameOf } from '../../../../src/storage/engines/level/manifest.ts'
import { acquireDataDirectory } from '../../../../src/storage/index.ts'
import { readAll } from '../../../../src/storage/kv-reads.ts'
import { ROOT } from '../../../support/places.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const MiB = 1024 * 1024
const OUTPUT = '000999.ldb'
const KEYS = { start: 'k', end: 'l' }

function open(directory: string): Promise<LevelKvStore> {
  return LevelKvStore.open({ directory, cacheBytes: 0, writeBufferBytes: 4 * MiB })
}

/** Round n overwrites the keys from n on, and deletes one of the previous round's. */
async function write(kv: LevelKvStore, round: number): Promise<void> {
  const batch = kv.batch()
  for (let i = round; i < 8; i++) batch.put(`k${i}`, Buffer.concat([Buffer.from([round]), randomBytes(1_000)]))
  batch.put(`k${round}x`, Buffer.from([round]))
  batch.delete(`k${round - 1}x`)
  await batch.write()
}

/** One table in each of levels 2 and 1, three in level 0, and the output of a failed compaction. */
async function crashed(outputBytes = 1): Promise<string> {
  const directory = path.join(temporaryDirectory(), 'level')
  const kv = await open(directory)
  for (let round = 0; round < 5; round++) {
    await write(kv, round)
    await kv.settle()
  }
  await kv.close()
  fs.writeFileSync(path.join(directory, OUTPUT), Buffer.alloc(outputBytes))
  assert.deepEqual(await levelsOf(directory), [2, 1, 0, 0, 0])
  return directory
}

/** Oldest first. */
async function tablesOf(directory: string) {
  return [...(await (await Manifest.find(directory)).readOn()).values()].sort((a, b) => a.number - b.number)
}

async function levelsOf(directory: string): Promise<(number | undefined)[]> {
  return (await tablesOf(directory)).map(({ level }) => level)
}

function manifestOf(directory: string): string {
  return path.join(directory, fs.readFileSync(path.join(directory, 'CURRENT'), 'latin1').trim())
}

/** The files that hold data or describe it. */
function contentsOf(directory: string): Record<string, string> {
  const names = fs.readdirSync(directory).filter((name) => !name.startsWith('LOG'))
  return Object.fromEntries(names.map((name) => [name, fs.readFileSync(path.join(directory, name), 'base64')]))
}

async function assertUntouched(directory: string, availableBytes = 0): Promise<void> {
  const before = contentsOf(directory)
  await makeRoom(directory, availableBytes)
  assert.deepEqual(contentsOf(directory), before)
}

/** Gets depend on the order of the levels, and compactions make a wrong order permanent. */
async function assertNewest(directory: string): Promise<void> {
  const kv = await open(directory)
  try {
    const keys = ['k0', 'k1', 'k2', 'k3', 'k4', 'k7', 'k0x', 'k1x', 'k2x', 'k3x', 'k4x']
    const rounds = async () => (await kv.getMany(keys)).map((value) => value?.[0] ?? null)
    const expected = [0, 1, 2, 3, 4, 4, null, null, null, null, 4]
    assert.deepEqual(await rounds(), expected)
    await kv.compact(KEYS)
    assert.deepEqual(await rounds(), expected)
    assert.equal((await readAll(kv, KEYS)).length, 9)
  } finally {
    await kv.close()
  }
}

async function runUntilOutput(t: TestContext, ...args: string[]): Promise<void> {
  const child = spawn(process.execPath, args, { cwd: ROOT, stdio: ['ignore', 'pipe', 'inherit'] })
  t.after(() => child.kill('SIGKILL'))
  await Promise.race([once(child.stdout, 'data'), once(child, 'exit').then(() => assert.fail('the process ended'))])
}

test('nothing changes while the pending compaction has room', async () => {
  await assertUntouched(await crashed(), MiB)
})

test('only the unlisted tables are deleted if that makes enough room', async () => {
  const directory = await crashed(MiB)
  fs.writeFileSync(path.join(directory, '1.ldb'), 'a file of the operator')
  const { [OUTPUT]: _, ...others } = contentsOf(directory)
  await makeRoom(directory, 0)
  assert.deepEqual(contentsOf(directory), others)
  await assertNewest(directory)
})

test('if the merge of level 0 still lacks room, level 1 is emptied and the order of the levels is kept', async () => {
  const directory = await crashed()
  await makeRoom(directory, 0)
  assert.deepEqual(await levelsOf(directory), [3, 2, 0, 0, 0])
  await assertUntouched(directory)
  await assertNewest(directory)
})

async function moveAllDown(directory: string): Promise<void> {
  const manifest = await Manifest.find(directory)
  const tables = [...(await manifest.readOn()).values()]
  if (tables.every(({ level }) => level !== 6)) await manifest.moveDown(tables)
}

test('only the levels above the first empty one move', async () => {
  const directory = await crashed()
  for (let level = 2; level < 6; level++) {
    const manifest = await Manifest.find(directory)
    await manifest.moveDown([...(await manifest.readOn()).values()].filter((table) => table.level === level))
  }
  await makeRoom(directory, 0)
  assert.deepEqual(await levelsOf(directory), [6, 2, 0, 0, 0])
  await assertNewest(directory)
})

test('no table moves if every level is in use', async () => {
  const directory = path.join(temporaryDirectory(), 'level')
  const depth = async () => new Set(await levelsOf(directory)).size
  for (let round = 0; round === 0 || (await depth()) < 7; round++) {
    assert(round < 20, 'the levels fill up')
    if (round > 0) await moveAllDown(directory)
    const kv = await open(directory)
    await write(kv, round % 4)
    await kv.settle()
    await kv.close()
  }
  await assertUntouched(directory)
})

test('the edit is appended, and the engine ignores it if it is torn', async () => {
  const directory = await crashed()
  const file = manifestOf(directory)
  const before = fs.statSync(file)
  await makeRoom(directory, 0)
  assert.equal(fs.statSync(file).ino, before.ino)
  fs.truncateSync(file, fs.statSync(file).size - 1)
  assert.deepEqual(await levelsOf(directory), [2, 1, 0, 0, 0])
  await assertNewest(directory)
})

test('a torn edit that never took effect is dropped', async () => {
  const directory = await crashed()
  fs.appendFileSync(manifestOf(directory), Buffer.from([1, 2, 3, 4, 200, 0, 1, 6, 0]))
  await makeRoom(directory, 0)
  assert.equal(fs.existsSync(path.join(directory, OUTPUT)), false)
  assert.deepEqual(await levelsOf(directory), [3, 2, 0, 0, 0])
  await assertNewest(directory)
})

test('nothing changes if the MANIFEST has lost edits that took effect', async () => {
  const directory = await crashed()
  const file = manifestOf(directory)
  for (let bytes = fs.statSync(file).size - 1; bytes >= 0; bytes -= 7) {
    fs.truncateSync(file, bytes)
    await assertUntouched(directory)
  }
})

test('nothing changes if the MANIFEST has lost the edit of a compaction', async () => {
  const directory = await crashed()
  const [input] = await tablesOf(directory)
  assert(input !== undefined)
  // The log is current, and the output is the only copy of the input's records.
  fs.renameSync(path.join(directory, nameOf(input)), path.join(directory, OUTPUT))
  await assertUntouched(directory)
})

test('nothing changes if the MANIFEST is corrupt or missing', async () => {
  const directory = await crashed()
  const file = manifestOf(directory)
  const intact = fs.readFileSync(file)
  for (let at = 0; at < intact.length; at += 5) {
    fs.writeFileSync(
      file,
      intact.map((byte, index) => (index === at ? byte ^ 0x10 : byte)),
    )
    await assertUntouched(directory)
  }
  for (const missing of [file, path.join(directory, 'CURRENT')]) {
    fs.rmSync(missing)
    await assertUntouched(directory)
  }
})

test('nothing changes while another process has the engine open', async (t) => {
  const directory = await crashed()
  const program = `new (require('classic-level').ClassicLevel)(process.argv[1]).open().then(console.log); setInterval(Date, 1000)`
  await runUntilOutput(t, '-e', program, directory)
  fs.writeFileSync(path.join(directory, OUTPUT), 'the output of its running compaction')
  await assertUntouched(directory)
})

test('a start makes room only once it holds the lock of the directory', async (t) => {
  const directory = await crashed()
  const acquire = (root: string) => acquireDataDirectory(root, { storeId: 's1' }, () => 'x')
  await runUntilOutput(t, 'test/storage/holding-process.ts', path.dirname(directory))
  const unlocked = await crashed()
  const full = { ...fs.statfsSync(directory), bavail: 0 }
  t.mock.method(fs.promises, 'statfs', async () => full)
  syncBuiltinESMExports()
  t.after(() => {
    t.mock.restoreAll()
    syncBuiltinESMExports()
  })

  const before = contentsOf(directory)
  await assert.rejects(acquire(path.dirname(directory)), { code: 'STORE_LOCKED' })
  assert.deepEqual(contentsOf(directory), before)
  await (await acquire(path.dirname(unlocked))).release()
  assert.equal(fs.existsSync(path.join(unlocked, OUTPUT)), false)
})
