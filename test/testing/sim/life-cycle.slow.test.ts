/** Emptied, rolled-back and foreign directories, in any start order. `life-cycle/scenario.ts` has the invariants. */
// Runs in a process of its own: simulations close the real world.
import { test } from 'node:test'
import { scaled } from '../../support/scale.ts'
import { TEST_SEED } from '../../support/seed.ts'
import { type Choices, LifeCycle } from './life-cycle/scenario.ts'

const CASES: Readonly<Record<string, Choices>> = {
  'the emptied founder of a grown cluster starts last': {
    isGrown: true,
    fates: ['emptied', 'kept', 'kept'],
    order: ['s2', 's3', 's1'],
  },
  'the emptied founder of a grown cluster starts first': {
    isGrown: true,
    fates: ['emptied', 'kept', 'kept'],
    order: ['s1', 's2', 's3'],
  },
  'two emptied founders start before the third': {
    isGrown: false,
    fates: ['emptied', 'emptied', 'kept'],
    order: ['s1', 's2', 's3'],
  },
  'a directory of another cluster starts first': {
    isGrown: false,
    fates: ['foreign', 'kept', 'kept'],
    order: ['s1', 's2', 's3'],
  },
  'two older snapshots start after the newest': {
    isGrown: false,
    fates: ['kept', 'rolled back', 'rolled back'],
    order: ['s1', 's2', 's3'],
  },
}

for (const [name, choices] of Object.entries(CASES))
  test(`${name} (TEST_SEED=${TEST_SEED})`, () => new LifeCycle(TEST_SEED, choices).run())

test('an emptied store that hears another cluster before it has joined its own reports the conflict', () =>
  new LifeCycle(693_051).run())

for (let seed = TEST_SEED; seed < TEST_SEED + scaled(12); seed++)
  test(`a random life cycle (TEST_SEED=${seed})`, () => new LifeCycle(seed).run())
