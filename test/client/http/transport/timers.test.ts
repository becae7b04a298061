/** A timeout that discounts the pauses of its process. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { afterRunning } from '../../../../src/client/http/transport/timers.ts'

test('stretched timers end one step after twice the timeout, so that a waiting reply is read first', () => {
  const endOf = (alignmentMs: number): number | undefined => {
    let nowMs = 0
    let endMs: number | undefined
    const due: (() => void)[] = []
    const after = (delayMs: number, run: () => void) => {
      due.push(() => {
        nowMs = Math.ceil((nowMs + delayMs) / alignmentMs) * alignmentMs
        run()
      })
      return { cancel() {} }
    }
    afterRunning({ nowMs: () => nowMs, after }, 1_500, () => {
      endMs = nowMs
    })
    for (const fire of due) fire()
    return endMs
  }
  assert.deepEqual([endOf(1), endOf(1_000), endOf(5_000)], [1_500, 4_000, 10_000])
})
