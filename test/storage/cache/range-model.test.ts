/** The range cache against a model without a cache, while every kind of change races with its scans. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SeededRandom } from '../../../src/base/index.ts'
import { inRange } from '../../../src/storage/data-keys.ts'
import { MemoryDisk } from '../../../src/storage/engines/memory/index.ts'
import { type DataStore, EAGER_RANGE_CACHE, type ScanOptions, type ScanPage } from '../../../src/storage/index.ts'
import { PageBuilder } from '../../../src/storage/overlay/overlay-scan.ts'
import { bytes } from '../../support/bytes.ts'
import { scaled } from '../../support/scale.ts'
import { TEST_SEED } from '../../support/seed.ts'
import { openStore, runOf } from '../../support/storage/data-stores.ts'

const KEYS = ['', ...[...'abcdefg\xff'].flatMap((key) => [key, `${key}\0`, `${key}z`, `${key}z\xe9`])]
const SETTINGS = {
  'every scan is followed': { cacheBytes: 0, rangeCacheLimits: EAGER_RANGE_CACHE },
  'ranges are evicted': {
    cacheBytes: 8192,
    rangeCacheLimits: { ...EAGER_RANGE_CACHE, tombstonesPerKey: 1, bytesMin: 0 },
  },
  'the limits are the defaults': {},
}

type Model = Map<string, string>

function pageOf(model: Model, options: ScanOptions): ScanPage {
  const page = new PageBuilder(options)
  const keys = KEYS.filter((key) => model.has(key) && inRange(key, options))
  for (const key of options.reverse ? keys.reverse() : keys) page.add(key, bytes(model.get(key) as string))
  return page.finish()
}

function textOf({ items, more }: ScanPage): string {
  return JSON.stringify([
    more,
    items.map(({ key, value, valueBytes }) => [key, Buffer.from(value).toString(), valueBytes]),
  ])
}

/** Replaces the records before `end` with those of `records`. */
async function install(store: DataStore, end: string, records: Model): Promise<void> {
  const range = { start: '', end }
  const sender = await openStore({ kind: 'memory', disk: new MemoryDisk() })
  for (const [key, value] of records) sender.put(1, key, bytes(value))
  sender.setState(1, bytes('state'))
  const source = sender.exportSnapshot(1, range)
  const receiver = store.importSnapshot(1)
  for (let chunk = await source.next(); chunk !== undefined; chunk = await source.next()) await receiver.write(chunk)
  source.cancel()
  await sender.close()
  const installed = receiver.install(range, await receiver.finish())
  // Its result is undefined, and must not stay in the cache.
  await Promise.all([installed, store.scan({ ...range, reverse: false, keysOnly: false, itemsMax: 3, bytesMax: 999 })])
}

for (const [name, settings] of Object.entries(SETTINGS)) {
  test(`overlapping scans agree with a model when ${name} (TEST_SEED=${TEST_SEED})`, async (t) => {
    const random = new SeededRandom(TEST_SEED, name)
    const store = await openStore({ kind: 'memory', disk: new MemoryDisk() }, undefined, { ...settings, runKeysMin: 2 })
    t.after(() => store.close())
    const model: Model = new Map()
    const running: Promise<unknown>[] = []
    let hits = 0
    const drawKey = (): string => KEYS[random.below(KEYS.length)] as string
    const drawValue = (step: number): string => `${step}`.padEnd(random.between(20, random.chance(30) ? 5_000 : 60))
    const change = (key: string, step: number): string | null => {
      const value = random.chance(Math.floor(step / 200) % 2 === 0 ? 850 : 400) ? null : drawValue(step)
      if (value === null) model.delete(key)
      else model.set(key, value)
      return value
    }
    const write = (step: number): void => {
      const key = drawKey()
      if (random.chance(100)) {
        const run = KEYS.filter((each) => each >= key && (each === key || random.chance(600))).slice(0, 6)
        store.writeRun(
          1,
          runOf(
            run,
            run.map((each) => change(each, step)),
          ),
        )
      } else if (change(key, step) === null) store.delete(1, key)
      else store.put(1, key, bytes(model.get(key) as string))
      store.setState(1, bytes('state'))
      if (random.chance(50)) running.push(store.flush())
    }
    const scan = (): void => {
      const options = {
        start: random.chance(400) ? '' : drawKey(),
        end: random.chance(400) ? undefined : drawKey(),
        reverse: random.chance(500),
        itemsMax: random.between(1, 6),
        bytesMax: random.chance(500) ? random.between(1, 200) : 1 << 20,
        keysOnly: random.chance(200),
        ...(random.chance(100) && { headBytes: 3 }),
      }
      const expected = textOf(pageOf(model, options))
      const check = (page: ScanPage): void => assert.equal(textOf(page), expected, JSON.stringify(options))
      const peeked = store.peekPage(options)
      // A page is checked late, because it must not change with the cache.
      running.push(store.scan(options).then((page) => [page, peeked ?? page].forEach(check)))
      if (peeked !== undefined) hits++
    }
    const replace = async (step: number): Promise<void> => {
      const end = drawKey() || 'a'
      const keys = KEYS.filter((key) => key < end)
      const records: Model = new Map(keys.filter(() => random.chance(500)).map((key) => [key, drawValue(step)]))
      const isInstalled = random.chance(500)
      await (isInstalled ? install(store, end, records) : store.destroyGroup(1, { start: '', end }))
      for (const key of keys) model.delete(key)
      if (isInstalled) for (const [key, value] of records) model.set(key, value)
    }
    const steps = scaled(5_000)
    for (let step = 0; step < steps; step++) {
      write(step)
      scan()
      if (random.chance(300)) await Promise.all(running.splice(0))
      if (random.chance(3)) await replace(step)
      if (random.chance(2)) {
        // No state record covers this write, so the removal of its group undoes it.
        store.put(2, drawKey(), bytes(drawValue(step)))
        const destroyed = store.destroyGroup(2, { start: 'x', end: 'y' })
        scan()
        await destroyed
      }
    }
    await Promise.all(running)
    assert.ok(hits > steps / 50, `only ${hits} pages were cached`)
  })
}
