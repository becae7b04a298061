/**
 * Nemesis actions that kill the placement leader or a shard leader at a step of a merge operator. `shard-nemesis.ts`
 * covers merges without the placement driver.
 */
import { isStoreOperator, PLACEMENT_SHARD } from '../../../shard-map/index.ts'
import type { OperatorRecord, PlacementMachine } from '../../machine/index.ts'
import type { SimulatedStore } from '../sim/simulated-store.ts'
import type { World } from '../sim/world.ts'
import { callDriver } from './driver-nemesis.ts'
import type { NemesisAction } from './nemesis-action.ts'

/** How long to wait for the chosen step. */
const WATCHED_MS_MAX = 10_000
const POLL_MS = 2
const DOWN_MS_MAX = 2_000

type Victim = 'driver' | 'left' | 'right'

const VICTIMS: readonly Victim[] = ['driver', 'left', 'right']

export const MERGE_ACTIONS: readonly NemesisAction[] = [
  {
    name: 'driver-merge',
    family: 'merge',
    weight: 5,
    run: (world) => startMerge(world),
  },
  {
    name: 'kill-after-step',
    family: 'merge',
    weight: 4,
    run(world) {
      const started = startMerge(world)
      if (started === undefined) return undefined
      const victim = world.random.pick(VICTIMS) ?? 'driver'
      const step = world.random.pick(['prepare-merge', 'commit-merge', 'rollback-merge', 'any'] as const) ?? 'any'
      const mayCancel = step === 'rollback-merge'
      killAfter(world, victim, step, mayCancel, world.nowMs + WATCHED_MS_MAX)
      return `${started}; the ${victim} leader dies when ${step} begins`
    },
  },
]

function startMerge(world: World): string | undefined {
  const map = world.stores.find(({ node, isLost }) => node !== undefined && !isLost)?.node?.store.map.map
  const shards = map?.shards ?? []
  const left = world.random.below(Math.max(1, shards.length - 1))
  const [one, other] = [shards[left], shards[left + 1]]
  if (one === undefined || other === undefined) return undefined
  const request = { kind: 'merge', shard: one.id, with: other.id } as const
  if (!callDriver(world, { what: 'start', request, dryRun: false })) return undefined
  world.counts.add('driver-merge')
  return `asks the placement driver to merge shards ${one.id} and ${other.id}`
}

/** The running merges, according to the placement leader. */
export function runningMerges(world: World): readonly OperatorRecord[] {
  // Group 1 runs no other machine.
  const driver = world.changer.leader(PLACEMENT_SHARD)?.replica.machine as PlacementMachine | undefined
  return [...(driver?.operators.running.values() ?? [])].filter(({ plan }) => plan.kind === 'merge')
}

/** Whether the merge may have frozen its source shard. */
export function hasStopped({ steps }: OperatorRecord): boolean {
  return steps.some(({ step, state }) => step.what === 'prepare-merge' && state !== 'waiting')
}

function killAfter(world: World, victim: Victim, step: string, mayCancel: boolean, untilMs: number): void {
  const seen = new Map<number, number>()
  const { hasFaults } = world
  const poll = (): void => {
    if (world.hasFaults !== hasFaults || world.isOver || world.nowMs > untilMs) return
    for (const operator of runningMerges(world)) {
      const index = operator.steps.findIndex(({ state }) => state === 'running')
      const before = seen.get(operator.id)
      seen.set(operator.id, index)
      if (before === index) continue
      const stepKind = operator.steps[index]?.step.what
      if (mayCancel && stepKind === 'commit-merge')
        callDriver(world, { what: 'cancel-operator', operator: String(operator.id) })
      if (stepKind !== step && step !== 'any') continue
      const store = victimOf(world, victim, operator)
      if (store === undefined) continue
      const downMs = world.random.between(1, DOWN_MS_MAX)
      world.log('nemesis', `kills ${store.id} as ${stepKind} of operator ${operator.id} begins, back in ${downMs} ms`)
      world.crash(store, world.random.chance(500) ? 'kill' : 'power')
      world.startLater(store, downMs)
      world.counts.add('kill-after-step')
      return
    }
    world.later(POLL_MS, poll)
  }
  poll()
}

function victimOf(world: World, victim: Victim, { plan }: OperatorRecord): SimulatedStore | undefined {
  if (isStoreOperator(plan)) return undefined
  const group = { driver: PLACEMENT_SHARD, left: plan.shard, right: plan.other?.shard ?? plan.shard }[victim]
  return world.changer.leader(group)?.store
}
