/** Chunked backup, ingestion and verification against a real store, with a proxy that observes and disturbs them. */

import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { cpSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { encodeBlock, RecordPacker } from '../../../../src/chunks/index.ts'
import { readManifest } from '../../../../tools/backup/manifest.ts'
import { FolderStorage } from '../../../../tools/backup/storage/folder-storage.ts'
import { keyOf } from '../../../../tools/cli/index.ts'
import { poll } from '../../../../tools/dev/cluster/poll.ts'
import { startFlotilla, WAIT_MS } from '../../../support/cli/databases.ts'
import { run } from '../../../support/cli/run.ts'
import { assertExit, startTarget } from '../../../support/cli/transfer-target.ts'
import { startStore } from '../../../support/cluster/running-store.ts'
import { ROOT } from '../../../support/places.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'
import { startProxy } from '../../intercepting-proxy.ts'
import { flotilla, startSource } from './source.ts'

for (const format of ['ndjson', 'binary']) {
  test(`a parallel ${format} backup resumes at its point in time, and no key is read back`, async (t) => {
    const [source, target, folder] = [await startSource(t), await startTarget(t), temporaryDirectory(t)]
    const expected = await source.contents()
    // The first range fails after the second has been saved.
    const saved = (): string => readFileSync(path.join(folder, readdirSync(folder)[0] ?? '', 'unfinished.json'), 'utf8')
    const failing = await startProxy(t, source, async (url) => {
      if (!/chunk.*start=.*end=/.test(url)) return undefined
      await poll('the second range is saved', WAIT_MS, () => saved().includes('001000001'))
      return 'deny'
    })
    assert.notEqual((await run(['-e', failing.url, 'backup', folder, '--format', format])).exitCode, 0)
    await Promise.all([source.put('!key7', 'later'), source.delete('!key8')])
    const { backup, keys } = await flotilla(source, 'backup', folder, '--format', format)
    const names = ['000001', '001000001'].map((name) => name + (format === 'binary' ? '.chunks' : '.ndjson.gz'))
    assert.deepEqual([keys, readdirSync(backup).sort()], [604, [...names, 'manifest.json']])

    const files = names.map((name) => path.join(backup, name))
    const { stdout } = await run(['backup-cat', ...files])
    const printed = stdout
      .trimEnd()
      .split('\n')
      .map((line) => keyOf(JSON.parse(line)))
    assert.deepEqual(printed, Object.keys(expected))
    if (format === 'ndjson')
      assert.ok(String(gunzipSync(Buffer.concat(files.map((file) => readFileSync(file))))) === stdout)

    const read: string[] = []
    const observed = await startProxy(
      t,
      target,
      (url, body) => url === '/batch' && read.push(...JSON.parse(String(body)).ops.map(keyOf)),
    )
    await flotilla(observed, 'restore', folder)
    assert.deepEqual(await target.contents(), expected)
    await target.assertTtl('session', 600)
    assert.deepEqual([observed.targets.includes('/ingest'), read], [true, []])
  })
}

test('a backup discards only what its checkpoint lists, and continues if that fails', async (t) => {
  const [source, folder] = [await startSource(t), temporaryDirectory(t)]
  const discards: { end: string; saved: string[] }[] = []
  const proxy = await startProxy(t, source, (url) => {
    if (!url.includes('/range?')) return undefined
    const backup = readdirSync(folder).find((name) => !name.includes('.json')) ?? ''
    const { files } = JSON.parse(readFileSync(path.join(folder, backup, 'unfinished.json'), 'utf8'))
    const saved = files.map(({ last }: { last: string }) => Buffer.from(last, 'base64').toString('latin1'))
    discards.push({ end: unescape(url.slice(url.indexOf('end=') + 4)), saved })
    return { problem: { status: 503, code: 'NOT_READY' } }
  })
  assert.equal((await flotilla(proxy, 'backup', folder)).keys, 604)
  assert.deepEqual(
    discards.map(({ end, saved }) => saved.includes(end)),
    [true, true],
  )
})

test('a restore and a mirror wait for a pending cluster format', async (t) => {
  const [source, target, folder] = [await startFlotilla(t), await startTarget(t), temporaryDirectory(t)]
  const pending = new Set(['/admin/revisions', '/ingest', '/changes/position', '/changes'])
  const problem = { status: 503, code: 'NOT_READY', retryable: true }
  const proxy = await startProxy(t, target, (url) => pending.delete(url) && { problem })
  await source.put('a', '1')
  await flotilla(source, 'backup', folder)
  await flotilla(proxy, 'restore', folder)
  await source.put('b', '2')
  assertExit(await run(['mirror', source.url, proxy.url, '--replace', '--until-caught-up']), 0)
  assert.deepEqual([[...pending], await target.contents()], [[], { a: '1', b: '2' }])
})

test('a mirror resumes from a stored checkpoint without cluster ids, unless the source was replaced', async (t) => {
  const [source, target] = [await startFlotilla(t), await startTarget(t)]
  const copyWithoutIds = async () => {
    const { sourceIds: _, ...rest } = JSON.parse((await target.client.text().get('flotilla/mirrors/')) ?? '')
    await target.put('flotilla/mirrors/', JSON.stringify({ ...rest, hasLifetimes: true }))
    return await target.copy(source)
  }
  await source.put('a', '1')
  assertExit(await target.copy(source), 0)
  await source.put('b', '2')
  assertExit(await copyWithoutIds(), 0)
  await source.wipe()
  assertExit(await copyWithoutIds(), 4)
  assert.deepEqual(await target.contents(), { a: '1', b: '2' })
})

test('a restore resumes an earlier file although a later one is complete', async (t) => {
  const [source, target, folder] = [await startSource(t), await startTarget(t), temporaryDirectory(t)]
  await flotilla(await startProxy(t, source), 'backup', folder, '--format', 'binary')
  const failing = await startProxy(t, target, async (url, body) => {
    if (url !== '/ingest' || !body.includes('!key')) return undefined
    await poll('the second file is restored', WAIT_MS, () => target.client.get('~key99'))
    return 'deny'
  })
  assert.notEqual((await run(['-e', failing.url, 'restore', folder])).exitCode, 0)
  assertExit(await run(['-e', target.url, 'restore', folder]), 2)
  assert.equal((await flotilla(target, 'restore', folder, '--resume')).keys, 604)
  assert.deepEqual(await target.contents(), await source.contents())
})

test('verification counts changed and deleted keys, but not additional ones', async (t) => {
  const [source, target, folder] = [await startSource(t), await startTarget(t), temporaryDirectory(t)]
  await flotilla(source, 'backup', folder)
  const meddle = () => Promise.all([target.put('!key1', 'other'), target.delete('~key2'), target.put('~key99+', 'new')])
  const proxy = await startProxy(t, target, (url) => url === '/snapshots' && meddle())
  const ran = await run(['-e', proxy.url, 'restore', folder])
  assert.deepEqual([ran.exitCode, JSON.parse(ran.stdout).different], [1, 2])
})

test('a chunk that is corrupted in transit fails a backup, and a file that vanishes fails a restore', async (t) => {
  const [source, target, folder] = [await startSource(t), await startTarget(t), temporaryDirectory(t)]
  const corrupting = await startProxy(t, source, (url) => url.includes('/chunk') && 'corrupt')
  assert.notEqual((await run(['-e', corrupting.url, 'backup', folder])).exitCode, 0)
  const { backup } = await flotilla(source, 'backup', folder)
  const proxy = await startProxy(t, target, (url) => url === '/admin/revisions' && rmSync(`${backup}/000001.ndjson.gz`))
  assertExit(await run(['-e', proxy.url, 'restore', folder]), 1)
})

test('stored backups of every format restore', async (t) => {
  for (const format of [1, 2, 3]) {
    const [target, folder] = [await startTarget(t), temporaryDirectory(t)]
    cpSync(path.join(ROOT, `test/tools/backup/fixtures/backup-format-${format}`), folder, { recursive: true })
    await flotilla(target, 'restore', folder)
    assert.equal(Object.keys(await target.contents()).length, (await readManifest(new FolderStorage(folder))).keys)
  }
})

test('the bulk routes validate their input and respect roles and prefixes', async (t) => {
  const tokens = [
    { name: 'reader', role: 'read' },
    { name: 'shop', role: 'write', prefixes: ['shop/'] },
  ]
  const hashed = tokens.map((token) => ({ ...token, hash: `sha256:${hash('sha256', token.name)}` }))
  const { base } = await startStore(t, { 'gateway.tokens': JSON.stringify(hashed) })
  const send = (token: string, target: string, body?: Uint8Array | string) =>
    fetch(base + target, {
      headers: { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' },
      ...(body === undefined ? {} : { method: 'POST', body }),
    })
  const block = (...keys: string[]): Buffer => {
    const packer = new RecordPacker()
    for (const key of keys) packer.add(key, Buffer.from('x'), 0, undefined)
    return encodeBlock(packer.finish(), true)
  }
  for (const [token, body, status] of [
    ['reader', block('shop/9'), 403],
    ['shop', block('shop/9', 'user'), 403],
    ['shop', block('shop/9', 'shop/8'), 400],
    ['shop', block('shop/9', 'shop/9'.padEnd(4097)), 400],
    ['shop', block('shop/9').subarray(0, -1), 400],
    ['shop', encodeBlock(Buffer.alloc(5_000_000), true), 400],
    ['shop', '{}', 400],
    ['shop', block('shop/1', 'shop/2'), 200],
  ] as const)
    assert.equal((await send(token, '/ingest', body)).status, status)
  const snapshot = async (token: string, body: string) =>
    (await send(token, '/snapshots', body)).headers.get('location')
  const [all, own] = [await snapshot('reader', '{}'), await snapshot('shop', '{"prefix":"shop/"}')]
  for (const route of ['chunk', 'checksum']) assert.equal((await send('shop', `${all}/${route}`)).status, 403)
  const discard = (token: string, query: string) =>
    fetch(`${base}${all}/range?${query}`, { method: 'DELETE', headers: { Authorization: `Bearer ${token}` } })
  assert.equal((await discard('shop', 'start=shop/1&end=shop/2')).status, 403)
  assert.equal((await discard('reader', 'end=shop/2')).status, 204)
  assert.equal((await send('reader', `${all}/checksum?start=shop/1`)).status, 410)
  assert.equal((await send('reader', `${all}/checksum?start=shop/2`)).status, 200)
  for (const query of ['format=csv', 'start=b&end=a', 'start=z'])
    assert.equal((await send('shop', `${own}/chunk?${query}`)).status, 400)
  const pages = await Promise.all(
    Array.from({ length: 50 }, async () => (await send('shop', `${own}/checksum`)).json()),
  )
  for (const page of pages) assert.equal((page as { keys: number }).keys, 2)
  assert.equal((await flotilla({ url: base }, '--token', 'reader', 'backup', temporaryDirectory(t))).keys, 2)
})
