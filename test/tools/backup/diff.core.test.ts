/** `backup-diff`, and the counts of a restore's preview, which come from the same comparison. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { cpSync, readdirSync, truncateSync } from 'node:fs'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { startFlotilla } from '../../support/cli/databases.ts'
import { type Ran, run } from '../../support/cli/run.ts'
import { assertExit } from '../../support/cli/transfer-target.ts'
import { FLOTILLA, ROOT } from '../../support/places.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { startProxy } from '../intercepting-proxy.ts'
import { COPY, put, startLog } from './log-fixture.ts'
import { startMockS3 } from './mock-s3.ts'

function linesOf(ran: Ran) {
  assertExit(ran, 0)
  return ran.stdout.match(/.+/g)?.map((line) => JSON.parse(line)) ?? []
}

const changesOf = (ran: Ran): string[] => linesOf(ran).map(({ change, key }) => `${change} ${key}`)

test('the preview and the diff agree, for full and incremental backups of both formats', async (t) => {
  const { store, attempt, flotilla } = await startLog(t)
  for (const flags of [[], ['--incremental'], ['--format', 'binary']]) {
    await store.client.deleteRange({ prefix: 't' })
    for (const key of ['t', 't/a-gone', 't/changed', 't/equal', 't/rewritten', 't/z-gone']) await store.put(key, 'old')
    await store.put('t/session', 'old', 5_000)
    await flotilla('backup', ...flags)
    for (const key of ['t', 't/changed', 't/d-new', 't/e-new', 't0', 'flotilla/mirrors/m']) await store.put(key, 'new')
    for (const key of ['t/a-gone', 't/z-gone']) await store.delete(key)
    await store.put('t/rewritten', 'old')
    await store.put('t/session', 'old')
    const before = await store.contents()
    const inPrefix = ['deleted t/a-gone', 'changed t/changed', 'added t/d-new', 'added t/e-new', 'changed t/session']
    inPrefix.push('deleted t/z-gone')
    assert.deepEqual(changesOf(await attempt('backup-diff', ['--prefix', 't/'])), inPrefix)
    assert.deepEqual(changesOf(await attempt('backup-diff')), ['changed t', ...inPrefix, 'added t0'])
    const preview = async (mode: string) => {
      const { backup, takenAt, keys, lost, different, expired, dryRun, keptDifferentKeys, ...counts } = await flotilla(
        'restore',
        ...['--prefix', 't/', '--dry-run', mode],
      )
      return counts
    }
    const overwrite = { created: 2, overwritten: 4, kept: 0, deleted: 0, changed: 2, equal: 2, newer: 2 }
    assert.deepEqual(await preview('--overwrite'), overwrite)
    assert.deepEqual(await preview('--replace'), { ...overwrite, deleted: 2, newer: 0 })
    assert.deepEqual(await preview('--if-absent'), {
      ...overwrite,
      overwritten: 0,
      kept: 4,
      changed: 0,
      keptDifferent: 1,
    })
    assert.deepEqual(await store.contents(), before)
  }
  // The mirror's checkpoint is in this backup, and is restored.
  const { stdout } = await attempt('restore', ['--overwrite', '--dry-run', '-o', 'table'])
  assert.deepEqual(stdout.split('(')[1]?.match(/\d+/g), ['2', '6', '3', '3', '0', '3'])
  await flotilla('restore', '--prefix', 't/', '--replace')
  assert.deepEqual(changesOf(await attempt('backup-diff', ['--prefix', 't/'])), [])
})

test('every format gives both values exactly, with binary keys and TTLs', async (t) => {
  const { store, attempt, flotilla } = await startLog(t)
  const binary = Uint8Array.of(0xff, 0x1b)
  await store.client.put(binary, Uint8Array.of(0xfe))
  await store.put('é', '\ufeff\u001b"', 5_000)
  await flotilla('backup')
  await store.client.put(binary, '')
  await store.delete('é')
  const revision = Number((await store.client.getEntry(binary))?.revision)
  const items = linesOf(await attempt('backup-diff', ['--values']))
  const { expiresIn } = items[0].before
  assert.ok(expiresIn > 4_000 && expiresIn <= 5_003)
  assert.deepEqual(items, [
    { change: 'deleted', key: 'é', before: { value: '\ufeff\u001b"', encoding: 'utf8', expiresIn } },
    {
      ...{ change: 'changed', key: '/xs=', keyEncoding: 'base64' },
      ...{ before: { value: '/g==', encoding: 'base64' }, after: { value: '', encoding: 'utf8', revision } },
    },
  ])
  const { backup, takenAt, ...document } = await flotilla('backup-diff', '--values', '-o', 'json')
  assert.deepEqual(document, { items, added: 0, changed: 1, deleted: 1, expired: 0, equal: 0 })
  assert.deepEqual((await flotilla('backup-diff', '--prefix', 'none', '-o', 'json')).items, [])
  assert.deepEqual((await attempt('backup-diff', ['--values', '-o', 'csv'])).stdout.split('\n').slice(1), [
    `deleted,é,utf8,false,"\ufeff\u001b""",utf8,${expiresIn},,,`,
    'changed,/xs=,base64,false,/g==,base64,,,utf8,',
    '',
  ])
  assert.equal(
    (await attempt('backup-diff', ['--values'], { isTerminal: true })).stdout,
    `deleted  é\n  - \\u{feff}\\x1b"  (TTL ${expiresIn}s)\nchanged  \\xff\\x1b\n  - \\xfe\n  + \n`,
  )
  assert.deepEqual(changesOf(await attempt('backup-diff', ['--prefix', '/w==', '--key-base64'])), ['changed /xs='])
  const later = await attempt('backup-diff', ['--prefix', 'é'], { wallMs: () => Date.now() + 6_000_000 })
  assert.deepEqual(linesOf(later), [{ change: 'deleted', key: 'é', expired: true }])
  for (const flags of [
    ['--prefix', ''],
    ['--into', 'a'],
    ['--at', 'noon'],
    ['--prefix', '=', '--key-base64'],
  ])
    assertExit(await attempt('backup-diff', flags), 2)
})

test('--at selects a point of a continuous backup in S3, and --into compares a copy', async (t) => {
  const { env } = await startMockS3(t)
  const { store, open, publish, attempt, flotilla } = await startLog(t, { url: 's3://bucket/prod', env })
  await store.put('t/a', '0')
  const writer = await open()
  await writer.takeBase(COPY)
  const first = await publish(writer, put('t/b', '1'))
  await publish(writer, put('t/a', '2'), { kind: 'delete', key: 't/b' })
  assert.deepEqual(changesOf(await attempt('backup-diff', ['--at', first])), ['deleted t/b'])
  assert.deepEqual(changesOf(await attempt('backup-diff')), ['changed t/a'])
  const copy = ['--prefix', 't/', '--into', 'copy/']
  await flotilla('restore', '--at', first, ...copy)
  assert.deepEqual(changesOf(await attempt('backup-diff', copy)), ['changed copy/a', 'added copy/b'])
  assertExit(await attempt('backup-diff', ['--at', '2019-01-01T00:00:00Z']), 3)
})

test('the stored backups of earlier releases differ from an empty cluster in the keys that they restore', async (t) => {
  const store = await startFlotilla(t)
  // The repository of 0.6.0 covers format 1, whose own fixture is not in key order.
  const formats = [2, 3].map((format) => `backup-format-${format}`)
  for (const fixture of [...formats, 'repository-0.3.0', 'repository-0.6.0', 'log-format-1']) {
    const folder = temporaryDirectory(t)
    cpSync(path.join(ROOT, 'test/tools/backup/fixtures', fixture), folder, { recursive: true })
    const flotilla = (command: string) => run([command, folder, '-e', store.url])
    const deleted = linesOf(await flotilla('backup-diff'))
    assertExit(await flotilla('restore'), 0)
    const keys = deleted.map(({ key, keyEncoding }) => Buffer.from(key, keyEncoding).toString('latin1'))
    assert.deepEqual(keys, Object.keys(await store.contents()).sort(), fixture)
    assert.deepEqual([keys.length > 0, linesOf(await flotilla('backup-diff'))], [true, []], fixture)
    for (const key of keys) await store.client.del(Buffer.from(key, 'latin1'))
  }
})

test('a read token suffices for its own prefix', async (t) => {
  const tokens = [
    { name: 'all', role: 'write' },
    { name: 'tenant', role: 'read', prefixes: ['t/'] },
  ].map((token) => ({ ...token, hash: `sha256:${hash('sha256', token.name)}` }))
  const { url } = await startFlotilla(t, { 'gateway.tokens': JSON.stringify(tokens) })
  const folder = temporaryDirectory(t)
  const as = (token: string, ...words: string[]) => run([...words, '-e', url, '--token', token])
  for (const words of [
    ['put', 't/a', '1'],
    ['put', 'u', '1'],
    ['backup', folder],
    ['put', 't/a', '2'],
  ])
    assertExit(await as('all', ...words), 0)
  const own = await as('tenant', 'backup-diff', folder, '--prefix', 't/')
  assert.deepEqual([changesOf(own), own.stderr.includes('warning')], [['changed t/a'], false])
  const denied = await as('tenant', 'backup-diff', folder)
  assert.deepEqual([denied.exitCode, denied.stdout, /PERMISSION_DENIED/.test(denied.stderr)], [1, '', true])
})

test('a long diff ignores concurrent writes, ends at a closed pipe, and fails at a corrupt file', async (t) => {
  const { store, attempt, flotilla } = await startLog(t)
  const keys = Array.from({ length: 1_500 }, (_, i) => `k${1_000 + i}`)
  const fill = async (value: string) => {
    for (let i = 0; i < keys.length; i += 500)
      await store.client.batch(keys.slice(i, i + 500).map((key) => ({ op: 'put', key, value: value.repeat(1_000) })))
  }
  await fill('a')
  const { backup } = await flotilla('backup')
  await fill('b')
  let written: Promise<unknown> | undefined
  const onOutput = () => {
    written ??= store.put('later', '1')
  }
  const diff = await attempt('backup-diff', ['--values'], { onOutput })
  assert.deepEqual([changesOf(diff), Boolean(await written)], [keys.map((key) => `changed ${key}`), true])
  const child = spawn(process.execPath, [...FLOTILLA, 'backup-diff', backup, '--values', '-e', store.url])
  child.stdout.once('data', () => child.stdout.destroy())
  assert.deepEqual(await Promise.all([once(child, 'exit'), text(child.stderr)]), [[0, null], ''])
  await store.delete('later')
  await store.client.deleteRange({ prefix: 'k1' })
  assert.equal((await flotilla('restore', '--prefix', 'k1', '--into', 'k', '--replace')).deleted, 500)

  truncateSync(path.join(backup, readdirSync(backup).find((name) => name.endsWith('.gz')) ?? ''), 100)
  const corrupt = await attempt('backup-diff')
  assert.deepEqual([corrupt.exitCode, corrupt.stdout], [1, ''])
})

test('a preview reads no values of newer keys, and --replace deletes a key soon after finding it', async (t) => {
  const { store, attempt, flotilla } = await startLog(t)
  const puts = Array.from({ length: 2_500 }, (_, i) => ({ op: 'put', key: `t/${i}`, value: '' }) as const)
  await store.client.batch(puts, { atomic: true })
  await flotilla('backup')
  await store.put('t/!newer', 'old')
  let pages = 0
  let isWriting = false
  const proxy = await startProxy(t, store, async (target, body) => {
    if (!isWriting) assert.ok(!body.includes('!newer'))
    // The scan for definitions takes the first three pages.
    else if (target.startsWith('/kv?') && ++pages === 6) await store.put('t/!newer', 'written after the scan')
  })
  const flags = ['--prefix', 't/', '--replace', '-e', proxy.url]
  assertExit(await attempt('restore', [...flags, '--dry-run']), 0)
  const scans = proxy.targets.filter((target) => target.startsWith('/kv?'))
  assert.deepEqual(new Set(scans.map((target) => target.includes('keys_only'))), new Set([true]))
  isWriting = true
  assertExit(await attempt('restore', flags), 0)
  assert.equal(await store.client.text().get('t/!newer'), 'written after the scan')
})
