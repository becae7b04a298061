/** The order in which reads that wait for memory are served. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LIMITS, MemoryBudget } from '../../src/base/index.ts'
import type { Call } from '../../src/store/replica/call.ts'
import { ReadScheduler } from '../../src/store/turn/read-scheduler.ts'
import { VirtualClock } from '../transport/clocks.ts'

test('callers with few point reads go first, without starving large reads', () => {
  const clock = new VirtualClock()
  const scheduler = new ReadScheduler(new MemoryBudget(clock), clock, () => {})
  const served: string[] = []
  for (const [name, callers, keys] of [
    ['L', 3, 8],
    ['s', 10, 1],
  ] as const)
    for (let i = 0; i < callers; i++) {
      const call = { caller: `${name}${i}`, arrivedMs: clock.nowMs() } as Call
      scheduler.wait(call, keys * LIMITS.valueBytesMax, () => served.push(name))
    }
  clock.settle()
  assert.equal(served.join(''), 'ssssssssLssLL')
})
