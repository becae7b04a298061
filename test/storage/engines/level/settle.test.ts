/** Moving writes from LevelDB's write-ahead log into tables. */
import assert from 'node:assert/strict'
import { promises, readdirSync, truncateSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { ClassicLevel } from 'classic-level'
import { LevelKvStore } from '../../../../src/storage/engines/level/index.ts'
import { poll } from '../../../../tools/dev/cluster/poll.ts'
import { bytes, text } from '../../../support/bytes.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

test('only settled data is independent of the write-ahead log', async () => {
  for (const isSettled of [true, false]) {
    const directory = temporaryDirectory()
    const engine = await LevelKvStore.open({ directory, cacheBytes: 1 << 20, writeBufferBytes: 1 << 20 })
    const batch = engine.batch()
    batch.put('key', bytes('value'))
    await batch.write()
    if (isSettled) await engine.settle()
    await engine.close()
    for (const name of readdirSync(directory)) if (name.endsWith('.log')) truncateSync(path.join(directory, name), 0)
    const after = await LevelKvStore.open({ directory, cacheBytes: 1 << 20, writeBufferBytes: 1 << 20 })
    assert.equal(text((await after.getMany(['key']))[0]), isSettled ? 'value' : undefined)
    await after.close()
  }
})

test('an urgent settlement ends with the log of its memtable, and at most two occupy threads', async (t) => {
  const directory = temporaryDirectory()
  const engine = await LevelKvStore.open({ directory, cacheBytes: 1 << 20, writeBufferBytes: 1 << 20 })
  const batch = engine.batch()
  batch.put('key', bytes('value'))
  await batch.write()
  const logs = () => readdirSync(directory).filter((name) => name.endsWith('.log'))
  const [written = assert.fail('no log')] = logs()
  // A running compaction holds the request. The log stays until its table has been written.
  const running = Promise.withResolvers<void>()
  const { compactRange } = ClassicLevel.prototype
  let isSettled = false
  const requests = t.mock.method(
    ClassicLevel.prototype,
    'compactRange',
    async function (this: ClassicLevel, ...range: [string, string]) {
      await Reflect.apply(compactRange, this, range)
      await running.promise
    },
  ).mock
  const { readdir } = promises
  const listings = t.mock.method(promises, 'readdir', async (folder: string) => [
    ...new Set([written, ...(await readdir(folder))]),
  ]).mock
  const first = engine.settle('urgent').then(() => {
    isSettled = true
  })
  const [second, third] = [engine.settle('urgent'), engine.settle('urgent')]
  await poll('the logs are listed repeatedly', 30_000, () => listings.callCount() > 10)
  const wasEarly = isSettled
  listings.restore()
  await Promise.all([first, second])
  const requested = requests.callCount()
  running.resolve()
  await third
  await engine.close()
  assert.deepEqual(
    { wasEarly, requested, hasLog: logs().includes(written) },
    { wasEarly: false, requested: 2, hasLog: false },
  )
})
