import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { PauseMeter } from '../../src/base/index.ts'
import { VirtualClock } from '../support/clocks/virtual-clock.ts'

function startMeter() {
  const clock = new VirtualClock()
  const backlogs: (() => void)[] = []
  const meter = new PauseMeter(clock, () => new Promise((resolve) => backlogs.push(resolve)))
  meter.start()
  const readBacklog = (): Promise<void> => nextTurn(backlogs.shift()?.())
  return { clock, meter, readBacklog, pausedMs: () => meter.pausedMs(clock.nowMs()) }
}

test('idle time and a short delay are no pause', () => {
  const { clock, pausedMs } = startMeter()
  clock.advance(60_000)
  assert.equal(pausedMs(), 0)
  clock.pause(350)
  assert.equal(pausedMs(), 0)
})

for (const first of ['timer', 'request'])
  test(`a pause that the ${first} notices counts until the backlog is read`, async () => {
    const { clock, pausedMs, readBacklog } = startMeter()
    clock.pause(5_000)
    if (first === 'request') assert.equal(pausedMs(), 4_750)
    clock.advance(1_000)
    assert.equal(pausedMs(), 4_750)
    await readBacklog()
    assert.equal(pausedMs(), 0)
  })

test('pauses are not added up, and each ends with its own backlog', async () => {
  const { clock, pausedMs, readBacklog } = startMeter()
  for (const durationMs of [5_000, 1_000]) {
    clock.pause(durationMs)
    clock.advance(0)
  }
  assert.equal(pausedMs(), 4_750)
  await readBacklog()
  assert.equal(pausedMs(), 750)
})

test('a stopped meter has no timer and measures nothing', () => {
  const { clock, meter, pausedMs } = startMeter()
  meter.stop()
  clock.advance(5_000)
  assert.deepEqual([clock.fired, pausedMs()], [0, 0])
})
