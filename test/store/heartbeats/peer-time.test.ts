/** The effect of a peer's time on a store's bounds. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ClusterClock } from '../../../src/store/heartbeats/cluster-clock.ts'
import { VirtualClock } from '../../support/clocks/virtual-clock.ts'

function knowing(ms: number): ClusterClock {
  const time = new ClusterClock(new VirtualClock())
  time.observe(ms, time.requestedMs)
  return time
}

test('the time of a peer raises the upper bound, and is neither reported nor passed on', () => {
  const time = knowing(10_000)
  for (const lowMs of [14_000, 14_000, 12_000]) time.observePeer(lowMs)
  assert.deepEqual([time.low(), time.high(), time.lowForPeers()], [10_000, 14_000, 10_000])
  assert.deepEqual(time.report.bounds, { low: 10_000, high: 10_000 })
})

test('a peer that is far ahead suspends the upper bound until the next response', () => {
  const time = knowing(10_000)
  time.observePeer(3_600_000)
  assert.equal(time.high(), undefined)
  time.observe(10_500, time.requestedMs)
  assert.equal(time.high(), 10_500)
})

test('the response to an earlier request does not undo the time of a peer', () => {
  const time = knowing(10_000)
  time.observePeer(14_000)
  time.observe(10_500, time.requestedMs - 1)
  assert.equal(time.high(), 14_000)
})
