/** Scans that skip many tombstones lead to a compaction, which removes them from the engine's files. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { Manifest } from '../../../src/storage/engines/level/manifest.ts'
import { TombstoneDetector } from '../../../src/storage/engines/tombstone-detector.ts'
import type { EngineRange, KvStore } from '../../../src/storage/kv-store.ts'
import { DATA_RANGE } from '../../../src/storage/layout.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { VirtualClock } from '../../transport/clocks.ts'
import { bytes, engines, openStore } from './support.ts'

const KEYS = Array.from({ length: 150_000 }, (_, i) => `log/${i}`)
const PAGE = { start: 'log/', end: 'log0', reverse: false, itemsMax: 5, bytesMax: 1 << 20, keysOnly: true }

/** LevelDB keeps an obsolete table until the next compaction if a scan was using it, so its MANIFEST is consulted. */
async function dataBytes({ kind, directory }: { kind: string; directory: string }): Promise<number> {
  const manifest = kind === 'classic-level' ? await Manifest.find(path.join(directory, 'level')) : undefined
  const live = await manifest?.readOn()
  return fs
    .readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.(sst|log)$/.test(name) || live?.has(Number(path.basename(name, '.ldb'))))
    .reduce((sum, name) => sum + fs.statSync(path.join(directory, name)).size, 0)
}

for (const { name, missing, place } of engines.filter((engine) => engine.name !== 'memory')) {
  for (const restart of [false, true]) {
    const what = restart
      ? 'reverse scans remove the tombstones of an earlier process'
      : 'scans remove the tombstones in the memtable'
    test(`${name}: ${what}`, { skip: missing ?? false }, async (t) => {
      const engine = { ...place(), writeBufferBytes: 16 << 20 }
      assert(engine.kind !== 'memory')
      let store = await openStore(engine)
      t.after(() => store.close())
      const neighbours = ['log.\xff', 'log0']
      for (const key of neighbours) store.put(1, key, bytes('kept'))
      for (const key of KEYS) store.delete(1, key)
      store.setState(1, bytes('deleted'))
      await store.flush()
      if (restart) store = await store.close().then(() => openStore(engine))
      assert.ok((await dataBytes(engine)) > 1_000_000)
      await poll('the tombstones are gone', 60_000, async () => {
        await store.scan({ ...PAGE, reverse: restart })
        return (await dataBytes(engine)) < 100_000
      })
      const { items } = await store.scan({ ...PAGE, start: '', end: undefined })
      assert.deepEqual(
        items.map(({ key }) => key),
        neighbours,
      )
    })
  }
}

test('a slow scan causes no compaction if it is fast when repeated, or if all reads are slow', async () => {
  const compactions = async (costMs: (range: EngineRange, read: number) => number): Promise<number> => {
    const clock = new VirtualClock()
    let reads = 0
    let count = 0
    const iterate = (range: EngineRange) => ({
      next: async () => {
        await setImmediate()
        clock.advance(costMs(range, reads++))
        return []
      },
      close: async () => {},
    })
    const work: Promise<void>[] = []
    const kv = { iterate } as unknown as KvStore
    const detector = new TombstoneDetector({
      kv,
      clock,
      compact: async () => void count++,
      track: (each) => work.push(each),
    })
    await detector.iterate(DATA_RANGE, { reverse: false, keysOnly: true, pageBytes: 1 }).next(1)
    clock.advance(1_000)
    await Promise.all(work)
    return count
  }
  assert.equal(await compactions(({ start }) => (start === DATA_RANGE.start ? 20 : 0)), 1)
  assert.equal(await compactions((_, read) => (read === 0 ? 20 : 0)), 0)
  assert.equal(await compactions(() => 20), 0)
})
