/**
 * Directories that earlier releases wrote: three shards, values in a table file and in LevelDB's write-ahead file, one
 * overwritten, one deleted. They open whole, are raised, and stay whole.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { DEFAULTS, FORMAT_BASELINE, FORMAT_READ, silentEvents, silentLogger } from '../../src/base/index.ts'
import { openStore } from '../../src/index.ts'
import { openNode } from '../../src/node/node.ts'
import { LevelKvStore } from '../../src/storage/engines/level/index.ts'
import { FORMAT_KEY } from '../../src/storage/layout.ts'
import { RAFT_SETTINGS_DEFAULT } from '../../src/store/index.ts'
import { systemClock, systemRandom } from '../../src/system/adapters.ts'
import { createMemoryHub, openMemoryTransport } from '../../src/transport/index.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { unpack } from './fixtures/archive.ts'

const KEYS = {
  apple: 'value of apple',
  banana: 'value of banana',
  kiwi: 'first value of kiwi',
  mango: 'value of mango',
}

async function formatOf(directory: string): Promise<number | undefined> {
  const options = { directory: path.join(directory, 'level'), cacheBytes: 1 << 20, writeBufferBytes: 1 << 20 }
  const kv = await LevelKvStore.open(options)
  const [record] = await kv.getMany([FORMAT_KEY])
  await kv.close()
  return record && Buffer.from(record).readUInt16BE()
}

test('a directory of engine format 1 opens whole, also after it was raised', async (t) => {
  const directory = temporaryDirectory(t)
  unpack('format-1', directory)
  assert.equal(await formatOf(directory), 1)
  const expected: Record<string, string> = { ...KEYS, yam: 'value of yam' }
  for (const life of ['first', 'second']) {
    const store = await openStore(directory, { shards: 3 })
    const found: Record<string, string> = {}
    for await (const { key, value } of store.scan()) found[Buffer.from(key).toString()] = Buffer.from(value).toString()
    assert.deepEqual(found, expected)
    assert.equal(await store.get('zebra'), undefined)
    await store.put('mango', `written in its ${life} life here`)
    expected.mango = `written in its ${life} life here`
    await store.close()
    assert.equal(await formatOf(directory), 2)
  }
})

test('a directory that 0.2.0 wrote with the rocksdb package opens intact with rocksdb-native', async (t) => {
  const directory = temporaryDirectory(t)
  unpack('rocksdb-5', directory)
  const expected: Record<string, string> = { ...KEYS, yam: 'value of yam', é: 'value of é' }
  for (const value of ['first', 'second']) {
    const store = await openStore(directory, { shards: 3, engine: 'rocksdb' })
    const found: Record<string, string> = {}
    for await (const { key, value } of store.scan()) found[Buffer.from(key).toString()] = Buffer.from(value).toString()
    await store.put('mango', value)
    await store.close()
    assert.deepEqual(found, expected)
    expected.mango = value
  }
})

function markOf(directory: string): unknown {
  return (JSON.parse(readFileSync(path.join(directory, 'flotilla.json'), 'utf8')) as { format: unknown }).format
}

test('the log of a killed 0.3.0 store is replayed', async (t) => {
  const directory = temporaryDirectory(t)
  // Its last entry has 100 touches of a 1 MiB value, 100 increments and a put.
  unpack('format-8', directory)
  const store = await openStore(directory, { shards: 3 })
  try {
    const found: Record<string, string> = {}
    for await (const { key, value } of store.text().scan()) found[key] = value
    assert.deepEqual(found, { apple: KEYS.apple, count: '1', large: 'replaced', 'large/count': '100' })
    await store.batch(new Array(65).fill({ op: 'increment', key: 'count' }), { timeout: 60_000 })
    assert.equal(await store.text().get('count'), '66')
  } finally {
    await store.close()
  }
})

async function withNode(
  directory: string,
  use: (node: Awaited<ReturnType<typeof openNode>>) => Promise<unknown>,
): Promise<void> {
  const hub = createMemoryHub({ clock: systemClock })
  const world = { clock: systemClock, random: systemRandom }
  const node = await openNode({
    id: 's1',
    address: '',
    labels: {},
    dir: directory,
    engine: 'classic-level',
    ...DEFAULTS.storage,
    bootstrap: { stores: ['s1'], replicas: 1, shards: 3 },
    raft: RAFT_SETTINGS_DEFAULT,
    ...world,
    logger: silentLogger,
    events: silentEvents,
    openTransport: async (incarnation) =>
      openMemoryTransport(hub, { clusterId: 'test', address: 's1', incarnation, ...world }),
  })
  // The timers of a node do not keep the process alive.
  const alive = setInterval(() => {}, 1_000)
  try {
    await use(node)
  } finally {
    clearInterval(alive)
    await node.close()
  }
}

test('the log of a killed 0.4.0 store is replayed', async (t) => {
  const directory = temporaryDirectory(t)
  // Its last entries delete 598 keys as a range, a third of them with a TTL, and put `last`.
  unpack('format-9', directory)
  const expected = { apple: KEYS.apple, count: '65', last: 'value of last', 'range/100': 'v', 'range/699': 'v' }
  const check = async (contents: Record<string, string>): Promise<void> => {
    const store = await openStore(directory, { shards: 3 })
    try {
      const found: Record<string, string> = {}
      for await (const { key, value } of store.text().scan()) found[key] = value
      assert.deepEqual(found, contents)
      assert.equal((await store.getEntry('last'))?.revision, 1199)
      await store.deleteRange({ prefix: 'absent/' })
    } finally {
      await store.close()
    }
  }
  await check(expected)
  await withNode(directory, async ({ router }) => {
    const put = { kind: 'put', key: 'kiwi', value: Buffer.from(KEYS.kiwi), condition: { kind: 'none' } } as const
    await router.ingest([put], { timeoutMs: 60_000 })
  })
  await check({ ...expected, kiwi: KEYS.kiwi })
})

test('the log of a killed 0.5.0 store is replayed, and only compression adopts format 11', async (t) => {
  const directory = temporaryDirectory(t)
  // `session` has lost three TTLs, whose index entries remain. The last entries delete `zebra` and put `last`.
  unpack('format-10', directory)
  const expected = {
    apple: KEYS.apple,
    kiwi: KEYS.kiwi,
    last: 'value of last',
    mango: KEYS.mango,
    session: 'version 4',
  }
  for (const [options, isCompressed] of [
    [{}, false],
    [{ compression: 'snappy' }, true],
    [{}, true],
  ] as const) {
    const store = await openStore(directory, { shards: 3, ...options })
    try {
      const found: Record<string, string> = {}
      for await (const { key, value } of store.text().scan()) found[key] = value
      assert.deepEqual(found, expected)
    } finally {
      await store.close()
    }
    assert.equal(markOf(directory) === 11, isCompressed)
  }
})

test('a directory of cluster format 1 opens intact, is marked at once, and is not compressed', async (t) => {
  const directory = temporaryDirectory(t)
  unpack('format-2', directory)
  assert.equal(markOf(directory), 1)
  await using store = await openStore(directory, { shards: 3 })
  assert.ok(Number(markOf(directory)) >= FORMAT_BASELINE, 'marked before the first request')
  const found: Record<string, string> = {}
  for await (const { key, value } of store.text().scan()) found[key] = value
  assert.deepEqual(found, { ...KEYS, yam: 'value of yam' })
  await store.put('session', 'ann', { ttl: 60, timeout: 60_000 })
  await poll('the newest format is adopted', 60_000, () => markOf(directory) === FORMAT_READ)
})
