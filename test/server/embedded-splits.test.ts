/** An embedded store splits busy shards unless splitting is disabled. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { createEvents, openStore } from '../../src/server/index.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'

const SPLIT_MS_MAX = 60_000
const KEYS = Array.from({ length: 1_000 }, (_, i) => `key ${i}`)

test('`splits: false` prevents a load-based split', async () => {
  const directory = mkdtempSync(path.join(tmpdir(), 'flotilla-splits-'))
  const split = new Set<string>()
  const events = (source: string) =>
    createEvents({
      source,
      outputs: [{ output: { name: 'seen', write: () => void split.add(source) }, types: ['split_applied'] }],
    })
  const buses = { free: events('free'), kept: events('kept') }
  const free = await openStore(path.join(directory, 'free'), { events: buses.free })
  const kept = await openStore(path.join(directory, 'kept'), { events: buses.kept, splits: false })
  try {
    await poll('a split of the other', SPLIT_MS_MAX, async () => {
      await Promise.all(KEYS.flatMap((key) => [free.get(key), kept.get(key)]))
      return split.has('free')
    })
    assert.deepEqual([...split], ['free'])
    await kept.batch(
      [KEYS[0], KEYS[999]].map((key = '') => ({ op: 'put', key, value: 'x' })),
      { atomic: true },
    )
  } finally {
    await Promise.all([free.close(), kept.close()])
    await Promise.all([buses.free.close(), buses.kept.close()])
    rmSync(directory, { recursive: true, force: true })
  }
})
