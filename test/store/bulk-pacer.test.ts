/** The pacer against a model in which foreground latency depends on the bulk rate. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BulkPacer, BYTES_PER_SECOND_MIN } from '../../src/store/snapshots/bulk-pacer.ts'
import { VirtualClock } from '../transport/clocks.ts'

const MIB = 1024 * 1024
const STEP_MS = 10

function model() {
  const clock = new VirtualClock()
  const pacer = new BulkPacer(clock)
  /** Serves one write per step, and returns the bulk rate of each step in MiB/s. */
  const run = (seconds: number, latencyMs: (rate: number) => number, hasBulk = true, commandBytes = 100): number[] =>
    Array.from({ length: (seconds * 1000) / STEP_MS }, () => {
      let rate = 0
      for (; hasBulk && rate < 500 && pacer.backlogMs < STEP_MS; rate++) pacer.reserveIngest((MIB * STEP_MS) / 1000)
      clock.advance(STEP_MS)
      const request = { kind: 'write', shard: 2, rangeEpoch: 1, command: new Uint8Array(commandBytes) } as const
      pacer.onResponse({ request, arrivedMs: clock.nowMs() - latencyMs(rate) })
      return rate
    })
  return { clock, pacer, run }
}

test('bulk work runs at full speed before and after foreground load', () => {
  const { clock, pacer, run } = model()
  assert.deepEqual([pacer.reserve(100 * MIB), pacer.reserve(MIB)], [0, 0])
  run(5, () => 4, false)
  assert.deepEqual([pacer.reserve(100 * MIB), pacer.reserve(MIB)], [0, 25_000])
  clock.advance(2_000)
  assert.equal(pacer.reserve(MIB), 0)
})

test('the rate settles below the point where latency doubles, whichever started first', () => {
  for (const loadedSeconds of [5, 0]) {
    const { run } = model()
    const doublesAt100 = (rate: number): number => 4 + (4 * rate) / 100
    run(loadedSeconds, doublesAt100, false)
    run(10, doublesAt100)
    const rates = run(120, doublesAt100)
    assert.ok(Math.min(...rates) > 25 && Math.max(...rates) < 100, `${Math.min(...rates)} to ${Math.max(...rates)}`)
  }
})

test('an overloaded store keeps the minimum rate', () => {
  const { pacer, run } = model()
  run(5, () => 4, false)
  run(10, () => 4)
  assert.ok(pacer.bytesPerSecond > 10 * BYTES_PER_SECOND_MIN)
  run(5, () => 100)
  assert.equal(pacer.bytesPerSecond, BYTES_PER_SECOND_MIN)
})

test('the writes of an ingestion do not throttle it, but other large writes count as load', () => {
  const { pacer, run } = model()
  run(5, () => 50, true, 100_000)
  assert.equal(pacer.isIdle, true)
  run(5, () => 50, false, 100_000)
  assert.equal(pacer.isIdle, false)
})
