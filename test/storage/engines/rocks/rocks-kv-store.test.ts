/** RocksDB behaviour beyond the conformance suite: corruption, failed writes and the choice of binding. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import { test } from 'node:test'
import { openRocksKvStore } from '../../../../src/storage/engines/rocks/index.ts'
import type { KvStore } from '../../../../src/storage/kv-store.ts'
import { bytes, text } from '../../../support/bytes.ts'
import { legacyRocksEngine, openStore, whyNoLegacyRocks, withCode } from '../../../support/storage/data-stores.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const ALL = { start: 'a', end: 'z' }
const FORWARD = { reverse: false, keysOnly: false, pageBytes: 1 << 20 }
const KEYS = Array.from({ length: 1_000 }, (_, i) => `k${i}`)

function put(kv: KvStore, keys: readonly string[]): Promise<void> {
  const batch = kv.batch()
  for (const key of keys) batch.put(key, Buffer.alloc(200))
  return batch.write()
}

/** Creates a database and corrupts one of its files. */
async function corrupted(name: string, corrupt: (file: string) => void): Promise<string> {
  const directory = temporaryDirectory()
  const kv = await openRocksKvStore(directory, undefined)
  await put(kv, KEYS)
  await kv.settle()
  await kv.close()
  corrupt(path.join(directory, fs.readdirSync(directory).find((file) => file.includes(name)) ?? assert.fail(name)))
  return directory
}

test('a corrupt block fails reads and scans with DAMAGED', async (t) => {
  const directory = await corrupted('.sst', (file) =>
    fs.writeFileSync(file, fs.readFileSync(file).fill(1, 90_000, 90_010)),
  )
  const kv = await openRocksKvStore(directory, undefined)
  t.after(() => kv.close())
  await assert.rejects(kv.getMany(KEYS), withCode('DAMAGED'))
  for (const reverse of [false, true])
    await assert.rejects(kv.iterate(ALL, { ...FORWARD, reverse }).next(KEYS.length), withCode('DAMAGED'))
})

test('a scan of large values reads only a few of them ahead', async (t) => {
  const kv = await openRocksKvStore(temporaryDirectory(), undefined)
  t.after(() => kv.close())
  await put(kv, KEYS)
  const streams = t.mock.method(createRequire(import.meta.url)('rocksdb-native').prototype, 'iterator')
  const iterator = kv.iterate(ALL, { ...FORWARD, pageBytes: 100 })
  for (let page = 0; page < 3; page++) assert.equal((await iterator.next(1_000)).length, 1)
  let count = 0
  for (const call of streams.mock.calls) count += (call.arguments[0] as { limit: number }).limit
  assert.ok(count >= 3 && count <= 10, `${count} records`)
})

test('a missing or truncated file fails the open with DAMAGED', async () => {
  for (const name of ['.sst', 'MANIFEST', 'CURRENT']) {
    for (const corrupt of [fs.rmSync, (file: string) => fs.truncateSync(file, 5)])
      await assert.rejects(openRocksKvStore(await corrupted(name, corrupt), undefined), withCode('DAMAGED'))
  }
})

test('an inverted range has size 0', async (t) => {
  const kv = await openRocksKvStore(temporaryDirectory(), undefined)
  t.after(() => kv.close())
  await put(kv, KEYS)
  await kv.settle()
  assert.equal(await kv.approximateBytes({ start: 'k9', end: 'k1' }), 0)
})

test('other I/O errors are not reported as corruption', async () => {
  const directory = temporaryDirectory()
  fs.mkdirSync(path.join(directory, 'LOCK'))
  await assert.rejects(openRocksKvStore(directory, undefined), withCode('IO_ERROR'))
})

test('no batch follows a failed one, even if the engine has recovered', async (t) => {
  const kv = await openRocksKvStore(temporaryDirectory(), undefined)
  t.after(() => kv.close())
  const write = t.mock.method(createRequire(import.meta.url)('rocksdb-native').prototype, 'write')
  write.mock.mockImplementationOnce(() => ({
    tryPut() {},
    flush: () => Promise.reject(new Error('No space left on device')),
  }))
  for (const key of ['a', 'b']) await assert.rejects(put(kv, [key]), withCode('DISK_FULL'))
  assert.deepEqual(await kv.getMany(['b']), [undefined])
})

test('closing waits for concurrent writes, and an interrupted scan fails instead of ending early', async (t) => {
  const directory = temporaryDirectory()
  const kv = await openRocksKvStore(directory, undefined)
  await put(kv, KEYS.slice(50))
  const iterator = kv.snapshot([ALL]).iterate(ALL, FORWARD)
  await iterator.next(1)
  await Promise.all([...KEYS.slice(0, 50).map((key) => put(kv, [key])), kv.settle(), kv.close()])
  await assert.rejects(iterator.next(1), withCode('IO_ERROR'))
  const reopened = await openRocksKvStore(directory, undefined)
  t.after(() => reopened.close())
  assert.equal((await reopened.iterate(ALL, FORWARD).next(2_000)).length, KEYS.length)
})

test('an unusable binding is rejected with ENGINE_UNAVAILABLE', async () => {
  for (const [name, source] of [
    ['rocksdb', 'process.kill(process.pid, "SIGKILL")'],
    ['rocksdb-native', 'throw new Error("no prebuilt binary")'],
  ] as const) {
    const directory = temporaryDirectory()
    fs.mkdirSync(path.join(directory, 'node_modules'))
    fs.writeFileSync(path.join(directory, 'node_modules', `${name}.js`), source)
    await assert.rejects(openRocksKvStore(path.join(directory, 'rocks'), directory), withCode('ENGINE_UNAVAILABLE'))
  }
})

test('a binding that would ignore `sync` is rejected before it opens the directory', async () => {
  const directory = temporaryDirectory()
  const installed = path.join(directory, 'node_modules', 'rocksdb-native')
  fs.mkdirSync(installed, { recursive: true })
  fs.writeFileSync(path.join(installed, 'index.js'), 'module.exports = class {}')
  fs.writeFileSync(path.join(installed, 'package.json'), '{ "version": "3.18.1" }')
  const opened = openRocksKvStore(path.join(directory, 'rocks'), directory)
  await assert.rejects(opened, { code: 'ENGINE_UNAVAILABLE', message: /3\.18\.1/ })
})

test('a load error names the missing shared library', async () => {
  const directory = temporaryDirectory()
  const source = 'throw new Error("Cannot load addon", { cause: new Error("libm.so.6: cannot open") })'
  fs.mkdirSync(path.join(directory, 'node_modules'))
  fs.writeFileSync(path.join(directory, 'node_modules', 'rocksdb-native.js'), source)
  await assert.rejects(openRocksKvStore(path.join(directory, 'rocks'), directory), /libm\.so\.6: cannot open/)
})

test('the legacy binding rejects an upgraded directory and leaves it intact', {
  skip: whyNoLegacyRocks ?? false,
}, async () => {
  const directory = temporaryDirectory()
  const legacy = await openStore(legacyRocksEngine(directory))
  legacy.put(7, 'k', bytes('value'))
  legacy.setState(7, bytes('state'))
  await legacy.close()
  for (let round = 0; round < 2; round++) {
    const store = await openStore({ kind: 'rocksdb', directory })
    assert.deepEqual([(await store.getMany(['k'])).map(text), store.damaged()], [['value'], []])
    await store.close()
    await assert.rejects(openStore(legacyRocksEngine(directory)), withCode('ENGINE_UNAVAILABLE'))
  }
})
