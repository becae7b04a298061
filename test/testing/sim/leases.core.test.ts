/**
 * Directed scenarios in which a lease could outlive its support, under 5% clock drift. Random faults rarely hit these
 * windows. `src/testing/check/cluster-checks.ts` checks every event, and each scenario reports whether it reached its target
 * state.
 */
// Runs in a process of its own: simulations close the real world.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Replica } from '../../../src/store/index.ts'
import { planFaults } from '../../../src/testing/nemesis/fault-plan.ts'
import { playWorld } from '../../../src/testing/sim/play-world.ts'
import type { SimulatedStore } from '../../../src/testing/sim/simulated-store.ts'
import { World } from '../../../src/testing/sim/world.ts'
import { drawWorld } from '../../../src/testing/sim/world-settings.ts'

/** Seeds run until this many have reached the target state. */
const REACHED = 6
const SEEDS_MAX = 100
const SHARD = 2
const DRIFT_PER_MILLION = 50_000
/** The support interval. Each seed starts at a different phase of it. */
const ASK_EVERY_MS = 200

/** A cluster in which `leader` holds the lease of the one shard. */
interface Stage {
  readonly world: World
  readonly leader: SimulatedStore
  readonly followers: readonly [SimulatedStore, SimulatedStore, ...SimulatedStore[]]
}

type Four = readonly [SimulatedStore, SimulatedStore, SimulatedStore, SimulatedStore]

/** `play` returns whether it reached the target state. Each store has a replica. */
function story(name: string, play: (stage: Stage) => Promise<boolean>, stores = 3): void {
  test(name, async () => {
    let reached = 0
    for (let seed = 1; seed <= SEEDS_MAX && reached < REACHED; seed++) {
      const plan = { ...planFaults(seed, []), driftPerMillionMax: DRIFT_PER_MILLION }
      const drawn = drawWorld(seed, { stores, shards: 1, clients: 1 })
      const raft = { ...drawn.cluster.raft, reads: 'lease' } as const
      const cluster = { ...drawn.cluster, raft, bootstrap: { ...drawn.cluster.bootstrap, replicas: stores } }
      const world = new World({ ...drawn, cluster }, plan, undefined)
      await playWorld(world, async () => {
        for (const store of world.stores) store.start()
        await world.sleep(5_000 + world.random.below(ASK_EVERY_MS))
        const leader = world.stores.find(holdsLease)
        assert(leader !== undefined, 'nobody holds a lease in a calm cluster')
        const followers = world.stores.filter((store) => store !== leader) as [SimulatedStore, SimulatedStore]
        if (await play({ world, leader, followers })) reached++
        world.end()
      })
      assert.equal(world.failure?.message, undefined, `seed ${seed}`)
    }
    assert.equal(reached, REACHED, `too few of ${SEEDS_MAX} seeds got into the situation`)
  })
}

function replicaOn(store: SimulatedStore): Replica | undefined {
  return store.node?.store.replicas.get(SHARD)
}

function holdsLease(store: SimulatedStore): boolean {
  const replica = replicaOn(store)
  return replica !== undefined && store.node?.store.loop.liveness.leasedReadIndex(replica) !== undefined
}

function leads(store: SimulatedStore): boolean {
  return replicaOn(store)?.raft.isLeader === true
}

function isFortifying(store: SimulatedStore): boolean {
  return replicaOn(store)?.raft.isFortifying === true
}

function separate({ network }: World, one: SimulatedStore, ...others: readonly SimulatedStore[]): void {
  for (const other of others) {
    network.cut(one.id, other.id)
    network.cut(other.id, one.id)
  }
}

function join({ network }: World, one: SimulatedStore, ...others: readonly SimulatedStore[]): void {
  for (const other of others) {
    network.mend(one.id, other.id)
    network.mend(other.id, one.id)
  }
}

/** False when it has not happened within `ms`. */
async function until(world: World, ms: number, isSo: () => boolean, lookEveryMs = 1): Promise<boolean> {
  const endMs = world.nowMs + ms
  while (!isSo()) {
    if (world.nowMs >= endMs) return false
    await world.sleep(lookEveryMs)
  }
  return true
}

story('a leader that is cut off loses its lease before its followers are free', ({ world, leader, followers }) => {
  separate(world, leader, ...followers)
  return until(world, 3_000, () => followers.some(leads))
})

story('so does one that hears its followers and is not heard', ({ world, leader, followers }) => {
  for (const { id } of followers) world.network.cut(leader.id, id)
  return until(world, 3_000, () => followers.some(leads))
})

for (const how of ['pause', 'sleep'] as const) {
  story(`a leader has no lease after a ${how} in which another was elected`, async ({ world, leader, followers }) => {
    leader.process?.[how](2_500_000)
    separate(world, leader, ...followers)
    const isReplaced = await until(world, 2_400, () => followers.some(leads))
    await world.sleep(3_000)
    return isReplaced
  })
}

story('promises outlast the connection of their leader to the broker', async ({ world, leader, followers }) => {
  // Connections come back after a time of their own.
  for (let ms = 0; ms < 1_500 && !followers.some(leads); ms++) {
    for (let each = 0; each < 5; each++) world.network.disconnect(leader.id)
    await world.sleep(1)
  }
  return followers.some(leads)
})

story('the only supporter of a leader keeps its promise through a restart', async ({ world, leader, followers }) => {
  const [supporter, free] = followers
  separate(world, leader, free)
  await until(world, 3_000, () => !isFortifying(free))
  separate(world, leader, supporter)
  world.crash(supporter, 'kill')
  supporter.start()
  const isBack = await until(world, 400, () => replicaOn(supporter) !== undefined && holdsLease(leader))
  return (await until(world, 4_000, () => followers.some(leads))) && isBack
})

story('support that was interrupted counts only when it is promised anew', async ({ world, leader, followers }) => {
  const [one, other] = followers
  const term = replicaOn(leader)?.raft.term
  separate(world, leader, one, other)
  separate(world, one, other)
  await until(world, 1_000, () => !followers.some(isFortifying))
  join(world, leader, one, other)
  return (await until(world, 1_000, () => holdsLease(leader))) && replicaOn(leader)?.raft.term === term
})

story('a leader that has handed over has no lease, and is not told of its successor', async (stage) => {
  const { world, leader, followers } = stage
  const [gateway] = world.gateways()
  assert(gateway !== undefined)
  world.sendUnrecorded(gateway, (router) => router.admin.transferLeader(SHARD, followers[0].id, { timeoutMs: 2_000 }))
  await until(world, 1_000, () => replicaOn(leader)?.raft.hasSentTimeoutNow === true, 0.1)
  for (const { id } of followers) world.network.cut(id, leader.id)
  return until(world, 400, () => leads(leader) && followers.some(leads))
})

story('a new leader has no lease until it knows what its predecessor has committed', async (stage) => {
  const { world, leader, followers } = stage
  const committed = (store: SimulatedStore): number => replicaOn(store)?.raft.commitIndex ?? 0
  const before = committed(leader)
  const [gateway] = world.gateways()
  assert(gateway !== undefined)
  world.sendUnrecorded(gateway, (router) => router.put('a', new Uint8Array(1), { kind: 'none' }, { timeoutMs: 2_000 }))
  await until(world, 1_000, () => committed(leader) > before, 0.05)
  separate(world, leader, ...followers)
  await until(world, 3_000, () => followers.some(leads), 0.05)
  // Fortification needs no disk write, so it precedes the term's first commit.
  for (const { disk } of followers) disk.speed = { ...disk.speed, syncUsMin: 400_000, syncUsMax: 450_000 }
  const isSupportedEarly = await until(world, 400, () =>
    followers.some((store) => (replicaOn(store)?.supporters.size ?? 0) > 0 && committed(store) === before),
  )
  return (await until(world, 3_000, () => followers.some(holdsLease))) && isSupportedEarly
})

story(
  'a supporter that learns of a later term without a leader keeps its promise, and does not vote in that term',
  async ({ world, leader, followers }) => {
    const [candidate, witness, supporter, other] = followers as Four
    const termOn = (store: SimulatedStore): number => replicaOn(store)?.raft.term ?? 0
    const term = termOn(leader)
    // Only the candidate can win a pre-vote, and only the witness receives its vote request in time.
    separate(world, leader, ...followers)
    separate(world, other, witness, supporter)
    world.network.cut(supporter.id, candidate.id)
    const toldUs = world.timeline.nowUs + 1_400_000
    world.network.clog(supporter.id, witness.id, toldUs)
    world.network.clog(candidate.id, supporter.id, toldUs + 50_000)
    if (!(await until(world, 1_000, () => termOn(candidate) > term, 0.05))) return false
    separate(world, candidate, other)
    // The supporter also pre-votes, then fortifies the old leader again. It learns the later term from the witness's
    // rejection, before the candidate's request arrives.
    await until(world, 400, () => replicaOn(supporter)?.raft.role === 'pre-candidate')
    await world.sleep(1)
    join(world, leader, supporter, other)
    const isBound = await until(world, 1_000, () => termOn(supporter) > term && holdsLease(leader))
    const isEarly = world.timeline.nowUs < toldUs + 50_000
    await world.sleep(2_000)
    return isBound && isEarly
  },
  5,
)
