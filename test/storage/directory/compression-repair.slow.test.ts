/** The repair of a compressed table on a cluster, without an operator. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import { DATA_RANGE } from '../../../src/storage/layout.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { blockWith, makeUndecodable } from '../../support/storage/compression.ts'
import { newCluster } from '../../support/storage/directories.ts'

const WAIT_MS = 60_000
const valueFor = (key: string): string => `value of ${key};`.padEnd(1_000)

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
  const level = path.join(victim.dir, 'level')
  await write(['key/1000', 'key/1499'])
  await poll('keys on both sides of the block are in the memtable', WAIT_MS, () => {
    const logs = fs.readdirSync(level).filter((name) => name.endsWith('.log'))
    return logs.some((name) => fs.readFileSync(path.join(level, name)).includes(valueFor('key/1499')))
  })
  // Any earlier, a background read could find the corruption first.
  const { compactRange } = ClassicLevel.prototype
  const hook = t.mock.method(
    ClassicLevel.prototype,
    'compactRange',
    function (this: ClassicLevel, ...range: [string, string]) {
      if (this.location === level && range[1] > DATA_RANGE.start) {
        hook.mock.restore()
        makeUndecodable(block)
      }
      return Reflect.apply(compactRange, this, range)
    },
  )
  const engineLog = path.join(level, 'LOG.old')
  await poll('the engine has been reopened after a failed compaction', WAIT_MS, async () => {
    await compact()
    await store.put('tick', '')
    return fs.existsSync(engineLog) && /Compaction error: Corruption/.test(fs.readFileSync(engineLog, 'utf8'))
  })
  await poll('the replica is removed', WAIT_MS, () => !fs.existsSync(path.join(victim.dir, 'damage.json')))
  await poll('the replica is rebuilt', WAIT_MS, async () => {
    await sleep(500)
    await compact()
    return blockWith(victim.dir, valueFor('key/1250'))
  })
  for (const key of keys) assert.equal(Buffer.from((await victim.store.get(key)) ?? '').toString(), valueFor(key))
})
