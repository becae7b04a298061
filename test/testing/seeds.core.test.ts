/** Simulations with fixed seeds, and two derived from TEST_SEED. A failure prints its replay command. */
// Runs in a process of its own: simulations close the real world.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FAULT_FAMILIES, simulate } from '../../src/testing/index.ts'
import { planFaults } from '../../src/testing/nemesis/fault-plan.ts'
import { playScenario } from '../../src/testing/scenario.ts'
import { playWorld } from '../../src/testing/sim/play-world.ts'
import { World } from '../../src/testing/sim/world.ts'
import { drawWorld } from '../../src/testing/sim/world-settings.ts'
import { scaled } from '../support/scale.ts'
import { TEST_SEED } from '../support/seed.ts'

const TICKS = 600

async function play(seed: number, options: Omit<Parameters<typeof simulate>[0], 'seed'> = {}): Promise<number> {
  const result = await simulate({ seed, ticks: TICKS, ...options })
  const { failure, trace, operations } = result
  assert(
    result.ok,
    `seed ${seed} at ${failure?.timeMs} ms: ${failure?.message}\n${trace.slice(-40).join('\n')}\nreplay: npm run sim -- --seed ${seed} --ticks ${options.ticks ?? TICKS}`,
  )
  return operations.done
}

/** Also requires progress, which an arbitrary seed may not make: it could be one store on a failing disk. */
async function playBusy(seed: number, options: Parameters<typeof play>[1] = {}): Promise<void> {
  const done = await play(seed, options)
  assert(done > 100, `only ${done} operations were done: such a run proves little`)
}

test('a cluster without faults', async () => {
  await playBusy(1, { faults: [], ticks: 200 })
})

test('a cluster with every fault there is', async () => {
  await playBusy(2, { faults: FAULT_FAMILIES })
})

for (let seed = 100; seed < 100 + Math.ceil(scaled(1.2)); seed++) test(`seed ${seed}`, () => playBusy(seed))

for (const seed of [TEST_SEED, TEST_SEED + 1]) {
  test(`seed ${seed} of this run`, async () => {
    await play(seed)
  })
}

test('restarts in a scenario end in a format upgrade', async () => {
  const world = new World(drawWorld(1, { stores: 3, shards: 1, clients: 1 }), planFaults(1, []), undefined)
  await playWorld(world, async () => {
    const scenario = playScenario(world, { faultMs: 3_000 })
    while (!world.hasFaults) await world.sleep(100)
    for (const store of world.stores) {
      world.crash(store, 'power')
      store.start()
    }
    await scenario
  })
  assert.equal(world.failure, undefined)
  assert.equal(world.counts.toObject()['(formats raised)'], 1)
})

test('a run whose history check is undecided fails', async () => {
  const world = new World(drawWorld(1, { stores: 1, shards: 1, clients: 1 }), planFaults(1, []), undefined)
  // The checker cannot order two appends of the same element.
  const steps = [{ kind: 'append', key: 'planted', element: 'x' }] as const
  for (const client of ['a', 'b'])
    world.recorder.transaction({ client, steps, calledMs: 0, returnedMs: 1, outcome: 'unknown' })
  await playWorld(world, () => playScenario(world, { faultMs: 100 }))
  assert.notEqual(world.failure, undefined)
  assert.equal(world.counts.toObject()['(histories undecided)'], 1)
})
