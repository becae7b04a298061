/** Further cases of `bulk.core.test.ts`: TTLs, failing checksums, incremental backups and imports. */
import assert from 'node:assert/strict'
import { readFileSync, truncateSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { keyOf } from '../../../../tools/cli/index.ts'
import { run } from '../../../support/cli/run.ts'
import { assertExit, startTarget } from '../../../support/cli/transfer-target.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'
import { startProxy } from '../../intercepting-proxy.ts'
import { flotilla, startSource } from './source.ts'

for (const change of ['changed', 'deleted'])
  test(`verification finds a ${change} key with a TTL, and reads back no permanent keys`, async (t) => {
    const [source, target, folder] = [await startSource(t), await startTarget(t), temporaryDirectory(t)]
    await flotilla(source, 'backup', folder)
    const read: string[] = []
    const proxy = await startProxy(t, target, (url, body) => {
      if (url === '/batch') read.push(...JSON.parse(String(body)).ops.map(keyOf))
      return url === '/snapshots' && (change === 'changed' ? target.put('session', 'y', 600) : target.delete('session'))
    })
    const ran = await run(['-e', proxy.url, 'restore', folder])
    assert.deepEqual([ran.exitCode, JSON.parse(ran.stdout).different, read], [1, 1, ['session']])
  })

test('verification reads the keys back if a proxy fails the checksums, and retries those reads', async (t) => {
  const [source, target, folder] = [await startSource(t), await startTarget(t), temporaryDirectory(t)]
  await flotilla(source, 'backup', folder)
  const failures = [{ status: 500 }, { status: 429 }]
  const proxy = await startProxy(t, target, (url) =>
    url.includes('/checksum') ? { status: 504 } : url === '/batch' && failures.pop(),
  )
  const { exitCode, stdout, stderr } = await run(['-e', proxy.url, 'restore', folder])
  assert.deepEqual([exitCode, JSON.parse(stdout).keys, failures], [0, 604, []])
  assert.equal(stderr.match(/verifying key by key/g)?.length, 1)
})

test('binary backups can be incremental and salvaged, and are never the base of an NDJSON backup', async (t) => {
  const [source, target, folder] = [await startSource(t), await startTarget(t), temporaryDirectory(t)]
  await source.delete('session')
  const full = await flotilla(source, 'backup', folder, '--format', 'binary')
  await Promise.all([source.put('!key7', 'later'), source.delete('~key8')])
  assert.equal((await flotilla(source, 'backup', folder, '--format', 'binary', '--incremental')).changes, 2)
  await flotilla(target, 'restore', folder)
  assert.deepEqual(await target.contents(), await source.contents())
  assert.equal((await flotilla(source, 'backup', folder, '--incremental')).changes, undefined)

  const file = path.join(full.backup, '000001.chunks')
  truncateSync(file, readFileSync(file).length - 1)
  await target.wipe()
  assertExit(await run(['-e', target.url, 'restore', full.backup]), 1)
  assertExit(await run(['backup-cat', file]), 1)
  const { keys, lost } = await flotilla(target, 'restore', full.backup, '--salvage')
  assert.deepEqual([keys + lost, lost > 0, Object.keys(await target.contents()).length], [603, true, keys])
})

test('a large import is ingested, and the last line of a key wins', async (t) => {
  const [target, file] = [await startTarget(t), path.join(temporaryDirectory(t), 'large.ndjson')]
  const entries = Array.from({ length: 6_000 }, (_, i) => [`k${(i * 7) % 5_000}`, String(i).padEnd(3_000)])
  const lines = entries.map(([key, value]) => JSON.stringify({ key, value, ttl: key === 'k7' ? 600 : null }))
  writeFileSync(file, lines.join('\n'))
  const proxy = await startProxy(t, target)
  assert.equal((await flotilla(proxy, 'import', file)).keys, 6_000)
  assert.deepEqual([proxy.targets.includes('/batch'), await target.contents()], [false, Object.fromEntries(entries)])
  await target.assertTtl('k7', 600)
})
