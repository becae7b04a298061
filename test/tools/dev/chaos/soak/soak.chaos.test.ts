/** One minute of `npm run soak`, and the rule by which a longer run detects a leak. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runChaos } from '../../../../../tools/dev/chaos/run.ts'
import { SOAK_FAULTS } from '../../../../../tools/dev/chaos/soak/faults.ts'
import { trendOf } from '../../../../../tools/dev/chaos/soak/soak.ts'
import { ANY_BROKER } from '../../../../../tools/dev/cluster/broker-process.ts'
import { TEST_SEED } from '../../../../support/seed.ts'

test('steady growth is a leak, but a warm-up and a sawtooth are not', () => {
  const isLevel = (at: (minute: number) => number, length = 60) =>
    trendOf({ name: 'memory', unit: 'MiB', samples: Array.from({ length }, (_, minute) => at(minute)) }).isLevel
  assert.equal(
    isLevel((minute) => 100 + 2 * minute),
    false,
  )
  assert.equal(
    isLevel((minute) => 100 + 20 * Math.min(minute, 12)),
    true,
  )
  assert.equal(
    isLevel((minute) => 100 + 50 * (minute % 5)),
    true,
  )
  assert.equal(
    isLevel(() => 100, 0),
    false,
  )
})

const skip = process.platform !== 'linux' && 'requires /proc'

test('every feature makes progress and keeps its invariant through a minute of faults', { skip }, async () => {
  const failures = await runChaos({
    seed: TEST_SEED,
    seconds: 60,
    stores: 3,
    shards: 4,
    clients: 3,
    broker: ANY_BROKER,
    faults: SOAK_FAULTS,
    engines: ['classic-level'],
    isSoak: true,
    command: `npm run soak -- --minutes 1 --seed ${TEST_SEED}`,
    print: (line) => console.log(line),
  })
  assert.deepEqual(failures, [])
})
