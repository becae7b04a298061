/** Nemesis actions that kill or pause the coordinator or a shard leader just after a step of two-phase commit. */
import { decodeKvCommand } from '../../machine/index.ts'
import type { SimulatedProcess } from '../sim/simulated-process.ts'
import type { SimulatedStore } from '../sim/simulated-store.ts'
import type { World } from '../sim/world.ts'
import type { NemesisAction } from './nemesis-action.ts'

type Step = 'prepare' | 'decide' | 'finish'

const STEPS: readonly Step[] = ['prepare', 'decide', 'finish']
const VICTIMS = ['coordinator', 'leader'] as const
const DOWN_MS_MAX = 3_000
/** A short random delay, so that the step's response may or may not have been sent. */
const AFTER_MS_MAX = 3
/** Longer than a transaction attempt and than an election timeout. */
const PAUSE_MS_MAX = 14_000

export const COMMIT_ACTIONS: readonly NemesisAction[] = [
  {
    name: 'after-commit-step',
    family: 'commit',
    weight: 8,
    run(world) {
      const step = world.random.pick(STEPS) ?? 'decide'
      const victim = world.random.pick(VICTIMS) ?? 'leader'
      world.onCommand = (store, group, command) => {
        if (decodeKvCommand(command).kind !== step) return
        world.onCommand = undefined
        if (!world.hasFaults) return
        const name = `${victim} after ${step} in shard ${group}`
        world.later(world.random.below(AFTER_MS_MAX), () => strike(world, victim, group, store, name))
      }
      return `the ${victim} of the next transaction is struck after ${step}`
    },
  },
]

function strike(world: World, victim: (typeof VICTIMS)[number], group: number, applier: string, name: string): void {
  const store =
    victim === 'leader'
      ? (world.changer.leader(group)?.store ?? world.stores.find(({ id }) => id === applier))
      : undefined
  const committing = world.clients.flatMap(({ commitsOn }) => commitsOn ?? [])
  const process = victim === 'leader' ? store?.process : world.random.pick(committing)
  if (process === undefined) return
  const primaryStore = store ?? world.stores.find((each) => each.process === process)
  world.log('nemesis', `${process.name}: ${name}`, group)
  world.counts.add('after-commit-step')
  if (primaryStore === undefined || world.random.chance(400)) pause(world, process)
  else kill(world, primaryStore)
}

function pause(world: World, process: SimulatedProcess): void {
  const durationUs = 1000 * world.random.between(10, world.random.chance(500) ? PAUSE_MS_MAX : 1_000)
  if (world.random.chance(500)) process.pause(durationUs)
  else process.sleep(durationUs)
}

function kill(world: World, store: SimulatedStore): void {
  world.crash(store, world.random.chance(500) ? 'kill' : 'power')
  world.startLater(store, world.random.between(1, DOWN_MS_MAX))
}
