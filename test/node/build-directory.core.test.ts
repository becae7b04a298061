/** A data directory that is built from records, and its states on the way. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { RecordPacker } from '../../src/chunks/index.ts'
import { openStore } from '../../src/index.ts'
import { type BuildOptions, buildDirectory, inspectDirectory } from '../../src/node/index.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { ENGINES, isMarkedCompressed, newDirectory } from '../support/storage/directories.ts'

const FLOOR = 2 ** 45
const UNFINISHED = { code: 'STORE_MISMATCH', message: /unfinished restore/ }

/** Each record has its key as its value. `midway` runs after the first. */
async function* recordsOf(keys: readonly string[], ttls: Record<string, number> = {}, midway?: () => unknown) {
  for (const key of keys) {
    const packer = new RecordPacker()
    packer.add(key, Buffer.from(key), 7, ttls[key])
    yield packer.finish()
    if (key === keys[0]) await midway?.()
  }
}

function build(dir: string, records: BuildOptions['records'], more: Partial<BuildOptions> = {}) {
  const defaults = { engine: undefined, shardBytes: 2 ** 20, revisionFloor: FLOOR, warn: assert.fail }
  return buildDirectory({ ...defaults, dir, records, ...more })
}

async function keysIn(dir: string): Promise<string[]> {
  await using db = await openStore(dir)
  return (await Array.fromAsync(db.text().scan())).map(({ key }) => key)
}

for (const engine of ENGINES) {
  test(`${engine}: a store opens the shards, continues above their revisions, and expires their keys`, async () => {
    const dir = newDirectory()
    // Two records fill a shard. The last key belongs to the first shard.
    const keys = ['a1', 'a2', 'b1', 'b2', 'c1', 'a3']
    const built = await build(dir, recordsOf(keys, { b1: 0, b2: 3600 }), { engine, shardBytes: 44 })
    assert.deepEqual(built, { store: 's1', shards: 3 })
    assert.deepEqual(fs.readdirSync(path.dirname(dir)), ['data'])
    assert.equal(fs.statSync(dir).mode & 0o077, 0)
    assert.equal(isMarkedCompressed(dir), engine === 'classic-level')
    await using db = await openStore(dir, { engine })
    const text = db.text()
    assert.equal((await db.admin.shards()).filter(({ id }) => id !== 1).length, 3)
    const expiresIn = (await text.getEntry('b2'))?.expiresIn ?? 0
    assert.ok(expiresIn > 3500 && expiresIn <= 3602, `b2 expires in ${expiresIn} s`)
    for (const key of ['a1', 'a2', 'a3', 'c1']) {
      const { value, revision = 0, expiresIn } = (await text.getEntry(key)) ?? {}
      assert.deepEqual([value, revision > FLOOR, expiresIn], [key, true, undefined])
      assert.ok((await text.put(key, 'new')).revision > revision)
    }
    await poll('b1 expires', 30_000, async () => (await text.get('b1')) === undefined)
    assert.equal(await text.get('b2'), 'b2')
  })
}

test('a directory without records has the revision floor too', async () => {
  const dir = newDirectory()
  await build(dir, recordsOf([]))
  await using db = await openStore(dir)
  assert.equal((await db.put('a', '1')).revision, FLOOR + 1)
})

test('a built directory that has lost its engine is not taken for a new one', async () => {
  const dir = newDirectory()
  await build(dir, recordsOf(['a']))
  fs.rmSync(path.join(dir, 'level'), { recursive: true })
  assert.notDeepEqual((await inspectDirectory(dir)).damaged, [])
})

for (const exists of [false, true]) {
  const kind = exists ? 'an existing directory' : 'a new directory'
  const setUp = () => {
    const dir = newDirectory()
    if (exists) fs.mkdirSync(path.join(dir, 'lost+found'), { recursive: true })
    return { dir, place: exists ? dir : `${dir}.partial` }
  }

  test(`${kind} admits neither a store nor a second builder before it is complete`, async () => {
    const { dir, place } = setUp()
    const midway = async () => {
      assert.equal(fs.existsSync(dir), exists)
      await assert.rejects(openStore(place), UNFINISHED)
      await assert.rejects(build(dir, recordsOf(['other'])), { code: 'STORE_LOCKED' })
    }
    await build(dir, recordsOf(['a', 'b'], {}, midway))
    await assert.rejects(build(dir, recordsOf(['other'])), { code: 'STORE_MISMATCH' })
    assert.deepEqual(await keysIn(dir), ['a', 'b'])
  })

  test(`a failure leaves ${kind} as it was`, async () => {
    const { dir } = setUp()
    const list = () => fs.readdirSync(path.dirname(dir), { recursive: true })
    const before = list()
    const failure = new Error('unreadable')
    const records = recordsOf(['a'], {}, () => Promise.reject(failure))
    await assert.rejects(build(dir, records), failure)
    assert.deepEqual(list(), before)
  })

  test(`after a crash, ${kind} does not open, and is built again with any engine`, async () => {
    const [crashed, { dir, place }] = [setUp(), setUp()]
    const copy = () => fs.cpSync(crashed.place, place, { recursive: true })
    await build(crashed.dir, recordsOf(['old'], {}, copy), { engine: 'rocksdb' })
    await assert.rejects(openStore(place), UNFINISHED)
    fs.writeFileSync(path.join(place, 'notes.txt'), '')
    await assert.rejects(build(dir, recordsOf(['a'])), { code: 'STORE_MISMATCH' })
    fs.rmSync(path.join(place, 'notes.txt'))
    await build(dir, recordsOf(['a']), { engine: 'classic-level' })
    assert.deepEqual(await keysIn(dir), ['a'])
  })
}

test('a symbolic link stays, and its target receives the data', async () => {
  const [link, target] = [newDirectory(), newDirectory()]
  fs.symlinkSync(target, link)
  await assert.rejects(build(link, recordsOf(['a'])), { code: 'IO_ERROR' })
  fs.mkdirSync(target, 0o755)
  await build(link, recordsOf(['a']))
  assert.equal(fs.statSync(target).mode & 0o007, 0)
  assert.deepEqual([fs.readlinkSync(link), await keysIn(target)], [target, ['a']])
})

test('a store that was created at the target meanwhile is kept', async () => {
  const dir = newDirectory()
  const midway = async () => {
    await using db = await openStore(dir)
    await db.put('own', '1')
  }
  await assert.rejects(build(dir, recordsOf(['a'], {}, midway)), { code: 'STORE_MISMATCH' })
  await assert.rejects(openStore(`${dir}.partial`), UNFINISHED)
  assert.deepEqual(await keysIn(dir), ['own'])
})

test('a directory that another builder takes over during the rename stays unfinished', async (t) => {
  const dir = newDirectory()
  const { renameSync } = fs
  t.mock.method(fs, 'renameSync', (from: string, to: string) => {
    if (to === dir) fs.writeFileSync(path.join(from, 'unfinished-restore'), 'another builder')
    renameSync(from, to)
  })
  await assert.rejects(build(dir, recordsOf(['a'])), { code: 'STORE_LOCKED' })
  await assert.rejects(openStore(dir), UNFINISHED)
})
