/** Incremental leader updates in heartbeat responses, and their periodic resend. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LeaderUpdates } from '../../src/placement/leader-updates.ts'

function ledBy(leader: string, count: number): Map<number, { leader: string }> {
  return new Map(Array.from({ length: count }, (_, i) => [i + 2, { leader }]))
}

test('a store receives the full leader table, then each change once, and the full table after a reset', () => {
  const led = ledBy('s1', 3)
  const news = new LeaderUpdates(led)
  for (const store of ['s1', 's2']) assert.deepEqual(news.take(store, false, 0), { 2: 's1', 3: 's1', 4: 's1' })
  led.set(3, { leader: 's2' })
  news.changed(3)
  news.changed(4)
  led.delete(4)
  for (const store of ['s1', 's2'])
    assert.deepEqual([news.take(store, false, 1), news.take(store, false, 2)], [{ 3: 's2' }, {}])
  assert.deepEqual(news.take('s1', true, 3), { 2: 's1', 3: 's2' })
  for (const nowMs of [10_000, 20_000]) assert.deepEqual(news.take('s2', false, nowMs), { 2: 's1', 3: 's2' })
})

test('a large table is resent in batches, or in full after many changes', () => {
  const led = ledBy('s1', 2_500)
  const news = new LeaderUpdates(led)
  news.take('s2', true, 0)
  const parts = [1, 2, 3, 4].map((round) => Object.keys(news.take('s2', false, round * 10_000)))
  assert.deepEqual(
    parts.map(({ length }) => length),
    [1_000, 1_000, 500, 1_000],
  )
  assert.equal(new Set(parts.flat()).size, 2_500)
  for (let shard = 2; shard < 1_500; shard++) news.changed(shard)
  assert.equal(Object.keys(news.take('s2', false, 40_001)).length, 2_500)
})
