/** TTLs, snapshots and data directories across restarts, on the real storage engine. */
// Runs in a process of its own: it imitates Windows.
import assert from 'node:assert/strict'
import { hash, randomBytes } from 'node:crypto'
import fs from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { LIMITS } from '../../src/base/index.ts'
import { connect, openStore } from '../../src/index.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { startFlotilla } from '../support/cli/databases.ts'
import { run } from '../support/cli/run.ts'
import { startStore } from '../support/cluster/running-store.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

test('the running time of short runs counts towards a TTL', async (t) => {
  const folder = temporaryDirectory(t)
  const remaining: (number | undefined)[] = []
  for (let round = 0; round < 7; round++) {
    await using db = await openStore(folder)
    if (round === 0) await Promise.all([db.put('short', 'x', { ttl: 5 }), db.put('long', 'x', { ttl: 600 })])
    await delay(1_500)
    remaining.push((await db.getEntry('short'))?.expiresIn)
    assert.ok(((await db.getEntry('long'))?.expiresIn ?? 0) > 500)
  }
  assert.equal(remaining.at(-1), undefined, remaining.join())
})

test('the space of a range deleted under a snapshot returns when the snapshot closes', async (t) => {
  // A larger budget would keep so much in the memtable that the garbage in the tables is tolerated.
  const { base, dir } = await startStore(t, { 'store.memoryBytes': '512MiB' })
  await using db = await connect(base)
  const sizeOf = (name: string): number => fs.statSync(path.join(dir, name), { throwIfNoEntry: false })?.size ?? 0
  const filesIn = (folder: string): string[] =>
    fs.readdirSync(path.join(dir, folder)).map((name) => `${folder}/${name}`)
  const files = (): string[] => [...filesIn('level'), ...filesIn('level.undo').map((segment) => `${segment}/values`)]
  const mebibytes = (): number => files().reduce((sum, name) => sum + sizeOf(name), 0) / 2 ** 20
  for (let index = 0; index < 320; index++) await db.put(`big/${index}`, randomBytes(256 * 1024))
  // A snapshot keeps unflushed values in memory.
  await poll('the values are flushed', 30_000, async () =>
    /^storage_overlay_bytes \d{1,6}$/m.test(await (await fetch(`${base}/metrics`)).text()),
  )
  const snapshot = await db.snapshot()
  assert.equal((await fetch(`${base}/kv?prefix=big/`, { method: 'DELETE' })).status, 200)
  // Long enough for a compaction of the garbage.
  await delay(25_000)
  assert.equal((await snapshot.get('big/7'))?.length, 256 * 1024)
  assert.ok(mebibytes() > 70)
  await snapshot.close()
  await poll('the space is reclaimed', 90_000, () => mebibytes() < 20)
})

test('a backup succeeds while an application holds all its snapshots', async (t) => {
  const { client, url } = await startFlotilla(t)
  await client.put('a', '1')
  // In parallel, so that the first does not expire before the last is taken.
  for (let count = 0; count < LIMITS.pinnedViewsMax; count += 16)
    await Promise.all(Array.from({ length: 16 }, () => client.snapshot({ prefix: 'a' })))
  assert.equal((await fetch(`${url}/snapshots`, { method: 'POST' })).status, 429)
  assert.equal((await fetch(`${url}/snapshots`, { method: 'POST', body: '{"prefix":"a","backup":true}' })).status, 400)
  const ran = await run(['-e', url, 'backup', temporaryDirectory(t)])
  assert.equal(ran.exitCode, 0, ran.stderr)
  assert.equal(JSON.parse(ran.stdout).keys, 1)
})

test("a restricted token scans its own snapshot, but not the rest of another's", async (t) => {
  const tokens = [
    { name: 'all', role: 'admin', hash: `sha256:${hash('sha256', 'all')}` },
    { name: 'shop', role: 'read', hash: `sha256:${hash('sha256', 'shop')}`, prefixes: ['shop/'] },
  ]
  const { base } = await startStore(t, { 'gateway.tokens': JSON.stringify(tokens) })
  await using admin = await connect(base, { token: 'all' })
  await using shop = await connect(base, { token: 'shop' })
  for (const key of ['private', 'shop/1', 'user']) await admin.put(key, 'x')
  const keys: string[] = []
  for await (const { key } of (await shop.snapshot({ prefix: 'shop/' })).scan()) keys.push(Buffer.from(key).toString())
  assert.deepEqual(keys, ['shop/1'])
  const statusOf = async (route: string) =>
    (await fetch(base + route, { headers: { Authorization: 'Bearer shop' } })).status
  const { id } = await admin.snapshot()
  assert.deepEqual(
    await Promise.all([`/kv?snapshot=${id}`, `/kv?snapshot=${id}&prefix=shop/`, '/identity'].map(statusOf)),
    [403, 200, 200],
  )
})

test("zeros at the end of LevelDB's MANIFEST lose no data", async (t) => {
  const folder = temporaryDirectory(t)
  for (const zeros of [3, 64, 300_000, 0]) {
    const db = await openStore(folder)
    await db.put(`${zeros}`, 'x')
    assert.notEqual(await db.get('3'), undefined)
    await db.close()
    const names = fs.readdirSync(folder, { recursive: true, encoding: 'utf8' })
    assert.deepEqual(
      names.filter((name) => name.includes('damage')),
      [],
    )
    fs.appendFileSync(path.join(folder, names.find((name) => name.includes('MANIFEST')) ?? ''), Buffer.alloc(zeros))
  }
})

test('TTLs and transactions work where fsync on a directory fails, as on Windows', async (t) => {
  const folder = temporaryDirectory(t)
  // Loads the native engine of the real platform first.
  await (await openStore(path.join(folder, 'warm-up'))).close()
  const { fsyncSync } = fs
  const syncFile = (fd: number): void => {
    if (fs.fstatSync(fd).isDirectory()) throw Object.assign(new Error('fsync'), { code: 'EPERM' })
    fsyncSync(fd)
  }
  const handle = await fs.promises.open(folder)
  await handle.close()
  t.mock.method(fs, 'fsyncSync', syncFile)
  t.mock.method(Object.getPrototypeOf(handle), 'sync', async function (this: fs.promises.FileHandle) {
    syncFile(this.fd)
  })
  const { platform } = process
  Object.defineProperty(process, 'platform', { value: 'win32' })
  t.after(() => Object.defineProperty(process, 'platform', { value: platform }))
  await using db = await openStore(path.join(folder, 'data'))
  await db.put('a', '1', { ttl: 600 })
  await db.transact(async (tx) => tx.put('b', (await tx.get('a')) ?? ''))
  assert.equal(Buffer.from((await db.get('b')) ?? '').toString(), '1')
})
