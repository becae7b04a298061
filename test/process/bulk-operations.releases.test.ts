/** Bulk operations on several stores: mixed releases, pre-splitting and scattering, and long waits. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { run } from '../support/cli/run.ts'
import { assertExit } from '../support/cli/transfer-target.ts'
import { EarlierBuild, RELEASES, reasonToSkip } from '../support/earlier-build.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { importFile, startCluster } from './bulk-steps.ts'

test('backup and restore work through old and new gateways of a mixed cluster', {
  skip: reasonToSkip(RELEASES['0.8.0']),
}, async (t) => {
  const build = new EarlierBuild(RELEASES['0.8.0'])
  const { cluster, url, flotilla } = await startCluster(t, {
    commandOf: (store, file) => (store === 's1' ? undefined : build.command(file)),
  })
  t.after(() => build.remove())
  const previous = (...args: string[]) => promisify(execFile)(process.execPath, build.cli('-e', url('s2'), ...args))
  const keys = Array.from({ length: 2_000 }, (_, i) => `${String.fromCharCode(33 + (i % 90))}${i}`)
  await flotilla('s1', 'import', importFile(t, keys, 1_000))
  const contents = async (): Promise<string> => (await flotilla('s1', 'export')).replace(/"revision":\d+/g, '')
  const expected = await contents()
  for (const [store, format] of [
    ['s1', 'binary'],
    ['s2', 'binary'],
    ['s2', 'ndjson'],
    ['s1', 'previous'],
  ] as const) {
    const folder = temporaryDirectory(t)
    await (format === 'previous' ? previous('backup', folder) : flotilla(store, 'backup', folder, '--format', format))
    assert.equal((await cluster.http('s2', { method: 'DELETE', path: '/kv?start=%00' })).status, 200)
    await (format === 'ndjson' ? previous('restore', folder) : flotilla(store, 'restore', folder))
    assert.ok((await contents()) === expected, `${format} through ${store}`)
  }
})

test('a large import and its restore are pre-split and scattered, and a wait may exceed ten minutes', async (t) => {
  const folder = temporaryDirectory(t)
  const source = await startCluster(t, { stores: 1, shards: 1 })
  // Less than the size at which the placement driver would split the shard by itself.
  const keys = Array.from({ length: 800 }, (_, i) => `key${i}`)
  await source.flotilla('s1', 'import', importFile(t, keys, 100_000))
  assert.equal((await source.cluster.dataShards()).length, 2)
  await source.flotilla('s1', 'backup', folder, '--format', 'binary')

  const { cluster, url, flotilla } = await startCluster(t, { stores: 4, shards: 1 })
  const restored = await run(['-e', url('s1'), 'restore', folder])
  assertExit(restored, 0)
  assert.match(restored.stderr, /^warning: .* which is not this cluster\n$/)
  assert.equal(JSON.parse(restored.stdout).keys, keys.length)
  const shards = await cluster.dataShards()
  assert.equal(new Set(shards.map(({ leader }) => leader)).size, 2)
  assert.equal(new Set(shards.flatMap(({ replicas }) => replicas.map(({ store }) => store))).size, 4)
  for (const name of ['repair', 'drain'] as const) await cluster.resumeScheduler(name)
  assert.equal(JSON.parse(await flotilla('s1', 'store', 'drain', 's4', '--wait', '1000h')).state, 'finished')
  const shown = await run(['-e', url('s1'), 'store', 'decommission', 's4', '-y', '--wait', '12h'], { isTerminal: true })
  assertExit(shown, 0)
  assert.match(shown.stderr, /to move/)
})
