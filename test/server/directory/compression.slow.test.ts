/** Which stores compress their tables, and the mark that keeps earlier releases away from those. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import path from 'node:path'
import { type TestContext, test } from 'node:test'
import { planBootstrap, type ShardMap } from '../../../shard-map/index.ts'
import { type OpenStoreOptions, openStore, type StartStoreOptions, startStore } from '../../../src/index.ts'
import { assignIdentity, COMPRESSION_SETTING, PlacementMachine } from '../../../src/machine/index.ts'
import { TableCompression } from '../../../src/storage/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { freePort } from '../../../tools/dev/cluster/ports.ts'
import { blockWith, makeUndecodable } from '../../storage/data-store/compression.ts'
import { isMarkedCompressed, newDirectory, startMember } from './support.ts'

const WAIT_MS = 60_000
const valueFor = (key: string): string => `value of ${key};`.padEnd(1_000)

/** Writes a key and opens the directory again, which moves it to a table. Returns whether that is compressed. */
async function compresses(dir: string, key: string, options: OpenStoreOptions = {}): Promise<boolean> {
  for (const _ of ['write', 'replay']) {
    await using db = await openStore(dir, options)
    if ((await db.get(key)) === undefined) await db.put(key, valueFor(key))
  }
  return blockWith(dir, valueFor(key)).isCompressed
}

/** Returns the function that starts a store of the cluster, which its first `members` stores bootstrap. */
async function newCluster(t: TestContext, members: readonly string[]) {
  const servers = [`nats://127.0.0.1:${await freePort()}`]
  const running: { close(): Promise<void> }[] = []
  t.after(async () => {
    for (const store of running.reverse()) await store.close()
  })
  return async (id: string, storage: StartStoreOptions['storage'] = {}, dir = newDirectory()) => {
    const store = await startStore({
      store: { id, dir },
      storage,
      cluster: { bootstrap: { stores: members, shards: 1 } },
      transport: { servers, embedded: id === 's1' },
      gateway: { allowAnonymous: true },
      logger: { log: () => {} },
    })
    running.push(store)
    /** Starts a compaction, unless one is running. */
    const compact = async (): Promise<void> => {
      const response = await store.fetch(new Request(`http://localhost/admin/stores/${id}/compact`, { method: 'POST' }))
      assert(response.ok, await response.text())
    }
    return { store, dir, compact }
  }
}

test('a directory is compressed on request, stays so without the option, and keeps its mark after `none`', async () => {
  const dir = newDirectory()
  assert.equal(await compresses(dir, 'a', { compression: 'none' }), false)
  assert.equal(await compresses(dir, 'b'), false)
  assert.equal(isMarkedCompressed(dir), false)
  assert.equal(await compresses(dir, 'c', { compression: 'snappy' }), true)
  assert.equal(await compresses(dir, 'd'), true)
  assert.equal(await compresses(dir, 'e', { compression: 'none' }), false)
  assert.equal(isMarkedCompressed(dir), true)
  await using db = await openStore(dir)
  for (const key of 'abcde') assert.equal(Buffer.from((await db.get(key)) ?? '').toString(), valueFor(key))
})

test('the option applies with a gateway', async () => {
  assert.equal(await compresses(newDirectory(), 'a', { compression: 'snappy', gateway: {} }), true)
})

test('the engine compresses only once the mark is durable', async () => {
  const steps: string[] = []
  const directory = {
    isCompressed: false,
    async markCompressed() {
      await new Promise(setImmediate)
      if (steps.push('mark') === 1) throw new Error('the disk is full')
      directory.isCompressed = true
    },
  }
  const compression = await TableCompression.open(directory, undefined)
  compression.onEnabled = async () => void steps.push(`enable, marked: ${directory.isCompressed}`)
  assert.deepEqual([await compression.enableByDefault(), compression.current], [false, 'none'])
  assert.deepEqual([await compression.enableByDefault(), compression.current], [true, 'snappy'])
  await compression.enableByDefault()
  assert.deepEqual(steps, ['mark', 'mark', 'enable, marked: true'])
})

test('a cluster that an earlier release has bootstrapped records no compression', () => {
  const machine = new PlacementMachine()
  const namesOf = (map: ShardMap): unknown => {
    const command = assignIdentity({ map, config: machine.config }, 'identity', [[COMPRESSION_SETTING, 'snappy']])
    return command.kind === 'configure' && command.settings.map(([name]) => name)
  }
  const store = { id: 's1', address: '', labels: {}, incarnation: 'a', version: '0.5.0', state: 'up' } as const
  const { change } = planBootstrap({ stores: [store], replicas: 1, shards: 1 })
  assert.deepEqual(namesOf(machine.map), ['cluster.identity', 'cluster.compression'])
  assert.deepEqual(namesOf({ ...machine.map, shards: change.shards }), ['cluster.identity'])
})

test('RocksDB and unknown names are rejected', async () => {
  const dir = newDirectory()
  const rejection = { code: 'INVALID_ARGUMENT', message: /compression/ }
  await assert.rejects(openStore(dir, { compression: 'zstd' as never }), rejection)
  await assert.rejects(openStore(dir, { engine: 'rocksdb', compression: 'snappy' }), rejection)
  await assert.rejects(startMember(dir, { engine: 'rocksdb', compression: 'snappy' }), rejection)
  assert.equal(fs.existsSync(dir), false)
  await (await openStore(dir, { engine: 'rocksdb' })).close()
  await assert.rejects(openStore(dir, { compression: 'snappy' }), rejection)
  assert.equal(isMarkedCompressed(dir), false)
})

test('a store that joins follows the choice of the founders, unless it has its own', async (t) => {
  const start = await newCluster(t, ['s1'])
  const { store } = await start('s1', { compression: 'snappy' })
  const [plain, rocks, added] = await Promise.all([
    start('s2', { compression: 'none' }),
    start('s3', { engine: 'rocksdb' }),
    start('s4'),
  ])
  await store.put('key', valueFor('key'))
  const { id = 0 } = (await store.admin.shards()).find(({ kind }) => kind === 'data') ?? {}
  await store.admin.move(id, 's1', 's4')
  await poll('the new store has the key in a table', WAIT_MS, async () => {
    await added.compact()
    return blockWith(added.dir, valueFor('key')).isCompressed
  })
  assert.deepEqual([plain.dir, rocks.dir, added.dir].map(isMarkedCompressed), [false, false, true])
})

test('a store that joins a cluster without compression stays unmarked, also beside a store that compresses', async (t) => {
  const start = await newCluster(t, ['s1'])
  const first = await start('s1', { compression: 'none' })
  await first.store.close()
  await start('s1', { compression: 'snappy' }, first.dir)
  const added = await start('s2')
  await added.store.close()
  assert.deepEqual([first.dir, added.dir].map(isMarkedCompressed), [true, false])
})

test('a store whose compaction meets a corrupt block keeps running, and rebuilds its replica', async (t) => {
  const start = await newCluster(t, ['s1', 's2', 's3'])
  const storage = { compression: 'snappy', scrubBytesPerSecond: 0 } as const
  const [{ store }, , victim] = await Promise.all([start('s1', storage), start('s2', storage), start('s3', storage)])
  const keys = Array.from({ length: 500 }, (_, i) => `key/${1_000 + i}`)
  const write = (some: string[]) => store.batch(some.map((key) => ({ op: 'put', key, value: valueFor(key) })))
  const { compact } = victim
  await write(keys)
  const block = await poll('the keys are in a table', WAIT_MS, async () => {
    await compact()
    return blockWith(victim.dir, valueFor('key/1250'))
  })
  makeUndecodable(block)
  await write(['key/1000', 'key/1499'])
  const engineLog = path.join(victim.dir, 'level', 'LOG.old')
  await poll('the engine has been reopened after a failed compaction', WAIT_MS, async () => {
    await compact()
    await store.put('tick', '')
    return fs.existsSync(engineLog) && /Compaction error: Corruption/.test(fs.readFileSync(engineLog, 'utf8'))
  })
  await poll('the replica is rebuilt', WAIT_MS, async () => {
    await compact()
    return blockWith(victim.dir, valueFor('key/1250')) && !fs.existsSync(path.join(victim.dir, 'damage.json'))
  })
  for (const key of keys) assert.equal(Buffer.from((await victim.store.get(key)) ?? '').toString(), valueFor(key))
})
