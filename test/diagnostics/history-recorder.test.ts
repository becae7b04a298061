/** The annotations of the metric history. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EventRecord } from '../../src/base/index.ts'
import { HistoryRecorder } from '../../src/diagnostics/index.ts'
import { HISTORY_STEP_MS } from '../../src/observe/index.ts'
import { VirtualClock } from '../support/clocks/virtual-clock.ts'

async function eventsOf(samples: readonly number[]): Promise<unknown[]> {
  const clock = new VirtualClock()
  const emitted: unknown[] = []
  let taken = 0
  const recorder = await HistoryRecorder.open({
    dir: undefined,
    clock,
    bus: { add: () => () => {}, flush: async () => {} },
    events: { emit: ({ type, data }: EventRecord) => void emitted.push([taken, type, data]), wants: () => true },
    read: () => ({ leaderless: samples[taken++] ?? 0 }),
  })
  while (taken < samples.length) clock.advance(HISTORY_STEP_MS)
  await recorder.close()
  return emitted
}

test('reports replicas that stay leaderless, once, but not an election', async () => {
  assert.deepEqual(await eventsOf([0, 3, 0, 2, 4, 4, 0, 0]), [
    [5, 'leaders_missing', { replicas: 4 }],
    [7, 'leaders_restored', undefined],
  ])
})

test('a replica that stays leaderless hides no later outage', async () => {
  assert.deepEqual(await eventsOf([1, 1, 9, 1, 1000, 1000, 1000, 1, 500, 500, 0]), [
    [2, 'leaders_missing', { replicas: 1 }],
    [6, 'leaders_missing', { replicas: 1000 }],
    [10, 'leaders_missing', { replicas: 500 }],
    [11, 'leaders_restored', undefined],
  ])
})
