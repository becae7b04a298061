/** Bulk operations on several stores: mixed releases, pre-splitting and scattering, and long waits. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import type { ClusterOptions } from '../../tools/dev/cluster/process-cluster.ts'
import { EarlierBuild, RELEASES, reasonToSkip } from '../support/earlier-build.ts'
import { ProcessCluster } from '../support/process-cluster.ts'
import { run } from '../tools/run.ts'
import { temporaryFolder } from '../transfer/databases.ts'
import { assertExit } from '../transfer/target.ts'

async function startCluster(t: TestContext, options: Omit<ClusterOptions, 'broker'>) {
  const cluster = await ProcessCluster.create({ broker: ANY_BROKER, ...options })
  t.after(() => cluster.cleanUp())
  await cluster.startAll()
  const url = (store: string): string => `http://${cluster.address(store)}`
  const flotilla = async (store: string, ...args: string[]): Promise<string> => {
    const ran = await run(['-e', url(store), ...args])
    assertExit(ran, 0)
    assert.equal(ran.stderr, '')
    return ran.stdout
  }
  return { cluster, url, flotilla }
}

function importFile(t: TestContext, keys: readonly string[], valueBytes: number): string {
  const file = path.join(temporaryFolder(t), 'keys.ndjson')
  writeFileSync(file, keys.map((key) => JSON.stringify({ key, value: key.padEnd(valueBytes) })).join('\n'))
  return file
}

test('one range of a backup spans stores that each hold only some of its shards', async (t) => {
  const { cluster, flotilla } = await startCluster(t, { stores: 4, shards: 2 })
  for (const scheduler of ['balance-replicas', 'balance-leaders'])
    await flotilla('s1', 'scheduler', 'pause', scheduler, '3600')
  // The leader of the first shard must have no replica of the second.
  const [first, second] = await cluster.dataShards()
  const holders = second?.replicas.map(({ store }) => store) ?? []
  if (holders.includes(first?.leader ?? '')) {
    const body = JSON.stringify({ from: first?.leader, to: cluster.ids.find((id) => !holders.includes(id)) })
    const move = { method: 'POST', path: `/admin/shards/${second?.id}/move?wait=1m`, body }
    assert.equal((await cluster.http('s1', { ...move, headers: { 'Content-Type': 'application/json' } })).status, 200)
  }
  const keys = Array.from({ length: 90 }, (_, i) => `${String.fromCharCode(33 + i)}key`)
  await flotilla('s1', 'import', importFile(t, keys, 100))
  const { backup } = JSON.parse(await flotilla('s2', 'backup', temporaryFolder(t)))
  assert.equal(
    await flotilla('s3', 'backup-cat', path.join(backup, '000001.ndjson.gz')),
    await flotilla('s3', 'export'),
  )
})

test('backup and restore work through old and new gateways of a mixed cluster', {
  skip: reasonToSkip(RELEASES['0.2.0']),
}, async (t) => {
  const build = new EarlierBuild(RELEASES['0.2.0'])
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
    const folder = temporaryFolder(t)
    await (format === 'previous' ? previous('backup', folder) : flotilla(store, 'backup', folder, '--format', format))
    assert.equal((await cluster.http('s2', { method: 'DELETE', path: '/kv?start=%00' })).status, 200)
    if (format === 'binary') await assert.rejects(previous('restore', folder), { code: 1, stderr: /format 3/ })
    await flotilla(store, 'restore', folder)
    assert.ok((await contents()) === expected, `${format} through ${store}`)
  }
})

test('a large import and its restore are pre-split and scattered, and a wait may exceed ten minutes', async (t) => {
  const folder = temporaryFolder(t)
  const source = await startCluster(t, { stores: 1, shards: 1 })
  // Less than the size at which the placement driver would split the shard by itself.
  const keys = Array.from({ length: 800 }, (_, i) => `key${i}`)
  await source.flotilla('s1', 'import', importFile(t, keys, 100_000))
  assert.equal((await source.cluster.dataShards()).length, 2)
  await source.flotilla('s1', 'backup', folder, '--format', 'binary')

  const { cluster, url, flotilla } = await startCluster(t, { stores: 4, shards: 1 })
  for (const scheduler of ['balance-replicas', 'balance-leaders'])
    await flotilla('s1', 'scheduler', 'pause', scheduler, '3600')
  assert.equal(JSON.parse(await flotilla('s1', 'restore', folder)).keys, keys.length)
  const shards = await cluster.dataShards()
  assert.equal(new Set(shards.map(({ leader }) => leader)).size, 2)
  assert.equal(new Set(shards.flatMap(({ replicas }) => replicas.map(({ store }) => store))).size, 4)
  assert.equal(JSON.parse(await flotilla('s1', 'store', 'drain', 's4', '--wait', '1000h')).state, 'finished')
  const shown = await run(['-e', url('s1'), 'store', 'decommission', 's4', '-y', '--wait', '12h'], { isTerminal: true })
  assertExit(shown, 0)
  assert.match(shown.stderr, /to move/)
})
