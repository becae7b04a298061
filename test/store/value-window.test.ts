/** Writes that never complete do not keep the value window closed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Call } from '../../src/store/replica/call.ts'
import type { ApplyReads } from '../../src/store/turn/apply-reads.ts'
import { ValueWindow } from '../../src/store/turn/value-window.ts'
import { VirtualClock } from '../transport/clocks.ts'

test('the window reopens when a write is answered, and when the others have stalled', () => {
  const clock = new VirtualClock()
  const value = new Uint8Array(2 ** 20)
  const reads = { schedule: () => clock.soon(() => window.dispatch()) } as ApplyReads
  const window: ValueWindow = new ValueWindow({ peek: () => value, overFull: false }, reads, clock)
  const admitted: Call[] = []
  for (let i = 0; i < 10; i++)
    window.admit({ arrivedMs: clock.nowMs(), deadlineMs: clock.nowMs() + 60_000 } as Call, ['k'], (call) =>
      admitted.push(call),
    )
  clock.advance(500)
  assert.equal(admitted.length, 8)
  admitted[0]?.observer?.onResponse(admitted[0])
  clock.advance(500)
  assert.equal(admitted.length, 9)
  clock.advance(3_500)
  assert.equal(admitted.length, 10)
})
