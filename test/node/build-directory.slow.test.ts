/** A built directory at a realistic size, and as the first store of a replicated cluster. */
import assert from 'node:assert/strict'
import path from 'node:path'
import { test } from 'node:test'
import { startBroker } from '../../src/broker/index.ts'
import { RecordPacker } from '../../src/chunks/index.ts'
import { type EmbeddedStore, openStore, startStore } from '../../src/index.ts'
import { buildDirectory } from '../../src/node/index.ts'
import { EXPIRY_INDEX } from '../../src/storage/data-keys.ts'
import { Manifest } from '../../src/storage/engines/level/manifest.ts'
import { engineKey } from '../../src/storage/layout.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { run } from '../support/cli/run.ts'
import { assertExit } from '../support/cli/transfer-target.ts'
import { ENGINES, newDirectory } from '../support/storage/directories.ts'

const WAIT_MS = 120_000
const OPTIONS = { engine: undefined, revisionFloor: 2 ** 45, warn: assert.fail }

const keyOf = (index: number, chars = 8): string => String(index).padStart(chars, '0')

async function* recordsOf(count: number, keyChars: number, ttlOf: (index: number) => number | undefined) {
  for (let index = 0; index < count;) {
    const packer = new RecordPacker()
    for (; index < count && !packer.isFull; index++)
      packer.add(keyOf(index, keyChars), Buffer.from(keyOf(index)), 0, ttlOf(index))
    yield packer.finish()
  }
}

test('an expiry index that exceeds its memory is complete, and shares no table with records', async () => {
  const dir = newDirectory()
  const count = 60_000
  const records = recordsOf(count, 1_000, (index) => (index % 10_000 === 0 ? 1 : 3600))
  await buildDirectory({ ...OPTIONS, dir, records, shardBytes: 2 ** 25 })
  const tables = [...(await (await Manifest.find(path.join(dir, 'level'))).readOn()).values()]
  const holdsIndex = (key: Uint8Array): boolean => key[0] === engineKey(EXPIRY_INDEX.start).charCodeAt(0)
  assert.ok(tables.filter(({ firstKey }) => holdsIndex(firstKey)).length > 1)
  assert.ok(tables.every(({ firstKey, lastKey }) => holdsIndex(firstKey) === holdsIndex(lastKey)))
  await using db = await openStore(dir)
  await poll('the short TTLs expire', WAIT_MS, async () => (await db.count({})) === count - 6)
})

for (const engine of ENGINES) {
  test(`${engine}: a built directory grows to three stores, which then have all data`, async (t) => {
    const dir = newDirectory()
    const count = 2_000
    const records = recordsOf(count, 8, (index) => (index % 2 === 0 ? 3600 : undefined))
    assert.equal((await buildDirectory({ ...OPTIONS, engine, dir, records, shardBytes: 20_000 })).shards, 4)
    const broker = await startBroker({ host: '127.0.0.1', port: 0 })
    const started: EmbeddedStore[] = []
    t.after(async () => {
      await Promise.allSettled(started.map((store) => store.close()))
      await broker.stop()
    })
    const listen = `127.0.0.1:${await freePort()}`
    const start = async (id: string): Promise<EmbeddedStore> => {
      const store = await startStore({
        cluster: { id: 'shop', join: true },
        placement: { replicas: 3 },
        store: { id, dir: id === 's1' ? dir : newDirectory(), labels: { zone: id } },
        transport: { servers: [broker.url], embedded: false },
        ...(id === 's2' && { gateway: { listen } }),
        logger: { log() {} },
      })
      started.push(store)
      return store
    }
    const [second, , first] = await Promise.all([start('s2'), start('s3'), start('s1')])
    await poll('every shard has three voters', WAIT_MS, async () => {
      const voters = (await first.admin.shards()).map(({ replicas }) => replicas.filter(({ role }) => role === 'voter'))
      return voters.every(({ length }) => length === 3) && (await first.admin.status()).operators.running === 0
    })
    assert.equal((await second.admin.stores()).find(({ id }) => id === 's1')?.labels.zone, 's1')
    assertExit(await run(['-e', listen, 'check', 'consistency']), 0)
    await first.close()
    const entries = await Array.fromAsync(second.text().scan())
    assert.deepEqual(
      entries.map(({ key, value, expiresIn = 0 }) => [key, value, expiresIn > 3000]),
      Array.from({ length: count }, (_, index) => [keyOf(index), keyOf(index), index % 2 === 0]),
    )
  })
}
