/** Whoever needs a key gets it in bounded time, beside any busy workload, at round trips from 0 to 150 ms. */
// Runs in a process of its own: simulations close the real world.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { scaled } from '../../support/scale.ts'
import { TEST_SEED } from '../../support/seed.ts'
import { drawPair, isSerial, type Pair, playPair, VICTIMS } from './starvation.ts'

const PAIRS_PER_VICTIM = scaled(2)
/** An expiry may be two seconds late in any cluster. */
const BASE_MS = 2_000
const ROUND_TRIPS = 45
/** A victim that conflicts with a serial workload waits for each of its callers, twice if it also loses once. */
const ROUND_TRIPS_PER_CALLER = 12

/** A snapshot whose first drain is too short for a slow network waits for the gap that follows it. */
const BARRIER_GAP_MS = 3_000
const DEAD_HOLDER_MS = 1_500

function boundMs({ workload, victim, callers, roundTripMs, hasDeadHolder }: Pair): number {
  const baseMs = (victim === 'snapshot' ? BARRIER_GAP_MS : BASE_MS) + (hasDeadHolder ? DEAD_HOLDER_MS : 0)
  return baseMs + roundTripMs * (ROUND_TRIPS + (isSerial(workload) ? ROUND_TRIPS_PER_CALLER * callers : 0))
}

for (const [name, seed, victim, workload] of [
  ['a put that follows a younger turn holds back no older one', 271_040, 'put', 'transfers'],
  ['an unused open turn behind a dead holder lapses', 884_217, 'slow transaction in several shards', 'scanners'],
  [
    'a turn that a leader change has dropped costs one gap',
    693_052,
    'slow transaction that only reads the key',
    'writers',
  ],
] as const)
  test(name, async () => {
    const pair = drawPair(seed, victim)
    assert.equal(pair.workload, workload)
    assert.ok((await playPair(pair)) <= boundMs(pair))
  })

for (const victim of Object.keys(VICTIMS) as Pair['victim'][])
  test(`a busy workload does not starve: ${victim}`, async () => {
    for (let seed = TEST_SEED; seed < TEST_SEED + PAIRS_PER_VICTIM; seed++) {
      const pair = drawPair(seed, victim)
      const replay = `${JSON.stringify(pair)}; replay with TEST_SEED=${seed}`
      const waitMs = await playPair(pair).catch((error: unknown) => assert.fail(`${String(error)} in ${replay}`))
      assert.ok(waitMs <= boundMs(pair), `waited ${Math.round(waitMs)} ms in ${replay}`)
    }
  })
