/**
 * Directed scenarios in which a store is paused together with its clocks, and resumes before it hears from its peers.
 * Nothing on its machine shows that time has passed. A peer whose clock jumps forward looks the same to a store.
 */
// Runs in a process of its own: simulations close the real world.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PLACEMENT_SHARD } from '../../../shard-map/index.ts'
import type { RouterWithFeatures } from '../../../src/features/index.ts'
import type { RaftSettings, Replica } from '../../../src/store/index.ts'
import { checkLinearizable, type Operation, type Verdict } from '../../../src/testing/check/index.ts'
import { planFaults } from '../../../src/testing/nemesis/fault-plan.ts'
import { playWorld } from '../../../src/testing/sim/play-world.ts'
import type { SimulatedStore } from '../../../src/testing/sim/simulated-store.ts'
import { World } from '../../../src/testing/sim/world.ts'
import { drawWorld } from '../../../src/testing/sim/world-settings.ts'

const SEEDS = [1, 2, 3]
const SHARD = 2
const KEY = 'key'
const FROZEN_MS = 8_000
const LATE_MS = 300
const RUN_MS_MAX = 60_000
const PATIENT = { timeoutMs: 5_000 }
const LINEARIZABLE = { ...PATIENT, consistency: 'linearizable' } as const
const EVERYTHING = { start: '', end: undefined }

function newWorld(seed: number, raft: Partial<RaftSettings> = {}): World {
  const drawn = drawWorld(seed, { stores: 3, shards: 1, clients: 1 })
  const cluster = { ...drawn.cluster, raft: { ...drawn.cluster.raft, ...raft } }
  return new World({ ...drawn, cluster }, planFaults(seed, []), undefined)
}

async function play(world: World, script: () => Promise<void>): Promise<void> {
  let hasFinished = false
  world.later(RUN_MS_MAX, () => world.end())
  await playWorld(world, async () => {
    for (const store of world.stores) store.start()
    await world.sleep(5_000)
    await script()
    hasFinished = true
    world.end()
  })
  assert.equal(world.failure?.message, undefined, `seed ${world.settings.seed}`)
  assert(hasFinished, 'the scenario did not finish')
}

function replicaOn(store: SimulatedStore, group: number): Replica {
  return store.node?.store.replicas.get(group) ?? assert.fail(`${store.id} has no replica`)
}

/** The leader of the group, and a follower. */
function rolesIn({ stores }: World, group: number): [leader: SimulatedStore, follower: SimulatedStore] {
  const leader = stores.find((store) => replicaOn(store, group).isLeader) ?? assert.fail('no leader')
  return [leader, stores.find((store) => store !== leader) ?? assert.fail('no follower')]
}

/** Calls the store's router as soon as its process runs. */
function through<T>({ process, node }: SimulatedStore, call: (router: RouterWithFeatures) => Promise<T>): Promise<T> {
  assert(process !== undefined && node !== undefined)
  return new Promise((resolve) => process.arrival(0, () => resolve(call(node.router))))
}

function freeze(world: World, { process }: SimulatedStore): void {
  assert(process !== undefined && world.freeze(process, FROZEN_MS, LATE_MS))
}

async function put(store: SimulatedStore, value: string, ttlSeconds?: number): Promise<number> {
  const options = { ...PATIENT, ttlSeconds }
  const { result } = await through(store, (router) => router.put(KEY, Buffer.from(value), { kind: 'none' }, options))
  assert(result.kind === 'put')
  return result.revision
}

function text(found: { readonly value: Uint8Array } | undefined): string | undefined {
  return found && Buffer.from(found.value).toString()
}

/** Overwrites a key while its leader is frozen, reads it through that store, and checks the history. */
async function checkOverwrite(world: World): Promise<Verdict> {
  const history: Operation[] = []
  const record = async (action: Operation['action'], run: () => Promise<Operation['outcome']>): Promise<void> => {
    const calledMs = world.nowMs
    const outcome = await run()
    history.push({ client: 'c', key: KEY, action, calledMs, returnedMs: world.nowMs, outcome })
    await world.sleep(1_000)
  }
  const write = (store: SimulatedStore, value: string): Promise<void> =>
    record({ kind: 'put', value, condition: { kind: 'none' } }, async () => ({
      kind: 'written',
      revision: await put(store, value),
    }))
  await play(world, async () => {
    const [leader, follower] = rolesIn(world, SHARD)
    await write(leader, 'old')
    freeze(world, leader)
    await world.sleep(3_000)
    await write(follower, 'new')
    await record({ kind: 'get' }, async () => {
      const { found } = await through(leader, (router) => router.get(KEY, LINEARIZABLE))
      return { kind: 'read', found: found && { value: text(found) ?? '', revision: found.revision } }
    })
  })
  return checkLinearizable(history)
}

test('by default, a get on a leader that was frozen and replaced is linearizable', async () => {
  for (const seed of SEEDS) assert.equal((await checkOverwrite(newWorld(seed))).ok, true, `seed ${seed}`)
})

test('with lease reads, the lease monitor and the history checker both find the stale read', async (t) => {
  for (const seed of SEEDS) {
    const world = newWorld(seed, { reads: 'lease' })
    // The monitor would end the run before the read.
    const fail = t.mock.method(world, 'fail', () => {})
    const verdict = await checkOverwrite(world)
    assert.equal(verdict.ok ? 'passed' : verdict.kind, 'violation', `seed ${seed}`)
    assert(fail.mock.calls.some(({ arguments: [, group] }) => group === SHARD))
  }
})

/** Each returns whether it saw the second of two writes, given their revisions. */
const READS: Record<string, (router: RouterWithFeatures, old: number, current: number) => Promise<boolean>> = {
  async 'a scan'(router) {
    const request = { ...EVERYTHING, reverse: false, itemsMax: 10, bytesMax: 1_000, keysOnly: false }
    const { items } = await router.scan({ ...request, consistency: 'linearizable' }, PATIENT)
    return text(items.find(({ key }) => key === KEY)) === 'new'
  },
  async 'a snapshot'(router) {
    const snapshot = await router.snapshot(EVERYTHING, PATIENT)
    return text((await snapshot.getMany([KEY], PATIENT))[0]) === 'new'
  },
  'the validation of an outdated read set': (router, old) =>
    router.commit({ checks: [{ key: KEY, revision: old }], ranges: [], operations: [] }, PATIENT).then(
      () => false,
      (error: { code: string }) => error.code === 'TRANSACTION_CONFLICT',
    ),
  async 'the validation of a current read set'(router, _, current) {
    await router.commit({ checks: [{ key: KEY, revision: current }], ranges: [], operations: [] }, PATIENT)
    return true
  },
  async 'a conditional write'(router, _, revision) {
    const options = { ...PATIENT, idempotencyKey: 'once' }
    const { result } = await router.put(KEY, Buffer.from('next'), { kind: 'revision', revision }, options)
    return result.kind === 'put'
  },
  async 'the start of a watch'(router) {
    const watch = router.watch({ ...EVERYTHING, from: undefined, initial: false, previous: false })
    await watch.next()
    await router.put('later', Buffer.from('later'), { kind: 'none' }, { ...PATIENT, idempotencyKey: 'once' })
    for (;;)
      for (const { key } of (await watch.next()) ?? assert.fail('the watch ended'))
        if (key !== undefined) return key === 'later'
  },
}

for (const [name, seesLatest] of Object.entries(READS)) {
  test(`${name} on a leader that was frozen reflects the write of its successor`, async () => {
    const world = newWorld(1)
    await play(world, async () => {
      const [leader, follower] = rolesIn(world, SHARD)
      // Lets the leader retain its history.
      await through(leader, (router) => router.position(EVERYTHING, 'linearizable', PATIENT))
      const old = await put(leader, 'old')
      await world.sleep(1_000)
      freeze(world, leader)
      await world.sleep(3_000)
      const current = await put(follower, 'new')
      assert.equal(await through(leader, (router) => seesLatest(router, old, current)), true)
    })
  })
}

test('a placement leader that was frozen reports the split that its successor has finished', async () => {
  const world = newWorld(1)
  await play(world, async () => {
    const [leader, follower] = rolesIn(world, PLACEMENT_SHARD)
    freeze(world, leader)
    await world.sleep(3_000)
    await through(follower, (router) =>
      router.admin.operate(
        { what: 'start', request: { kind: 'split', shard: SHARD, key: KEY }, dryRun: false },
        PATIENT,
      ),
    )
    await world.sleep(2_000)
    const { map } = await through(leader, (router) => router.admin.placementStatus(PATIENT))
    assert.equal(map.shards.length, 2)
  })
})

test('a TTL does not expire early if a store that was frozen starts it', async () => {
  const ttlMs = 15_000
  for (const seed of SEEDS) {
    const world = newWorld(seed)
    await play(world, async () => {
      const [leader] = rolesIn(world, SHARD)
      const [driver] = rolesIn(world, PLACEMENT_SHARD)
      const frozen = world.stores.find((store) => store !== leader && store !== driver) ?? assert.fail('no third store')
      await put(leader, 'enables TTLs', 1)
      freeze(world, frozen)
      await world.sleep(FROZEN_MS + LATE_MS + 20)
      await through(leader, async () => {
        replicaOn(leader, SHARD).raft.transferLeader(replicaOn(frozen, SHARD).id)
        leader.node?.store.loop.wake(replicaOn(leader, SHARD))
      })
      await world.sleep(50)
      assert(replicaOn(frozen, SHARD).isLeader)
      const sentMs = world.nowMs
      await put(frozen, 'held', ttlMs / 1000)
      // The write waits for the placement leader's time.
      const writtenMs = world.nowMs
      const valueAt = async (ms: number): Promise<string | undefined> => {
        await world.sleep(ms - world.nowMs)
        return text((await through(leader, (router) => router.get(KEY, LINEARIZABLE))).found)
      }
      assert.equal(await valueAt(sentMs + ttlMs - 50), 'held')
      assert.equal(await valueAt(writtenMs + ttlMs + 5_000), undefined)
    })
  }
})

for (const [role, name] of ['the placement leader', 'a follower'].entries()) {
  test(`a jump of the monotonic clock of ${name} neither expires a TTL nor extends those of other stores`, async () => {
    for (const seed of SEEDS) {
      const world = newWorld(seed)
      await play(world, async () => {
        const faulty = rolesIn(world, PLACEMENT_SHARD)[role] ?? assert.fail('no store')
        const others = world.stores.filter((store) => store !== faulty)
        const [sound = assert.fail('no other store')] = others
        await put(sound, 'held', 600)
        await world.sleep(2_000)
        const clock = faulty.process?.clock ?? assert.fail('not running')
        const { nowMs } = clock
        clock.nowMs = () => nowMs() + 3_600_000
        // The faulty store's heartbeat comes first, so that it has a recent time to send to its peers.
        for (let i = 0; i < 40; i++) {
          await through(faulty, async () => faulty.node?.store.expediteHeartbeat())
          await world.sleep(50)
          for (const { node } of others) assert((node?.store.time.high() ?? 0) < RUN_MS_MAX, `seed ${seed}`)
        }
        await world.sleep(10_000)
        const { found } = await through(sound, (router) => router.get(KEY, LINEARIZABLE))
        assert.equal(text(found), 'held', `seed ${seed}`)
        for (const { node } of world.stores) assert((node?.store.time.high() ?? RUN_MS_MAX) < RUN_MS_MAX)
      })
    }
  })
}

test('the checks allow a short TTL only after the freeze of a leader that was not replaced', async () => {
  const world = newWorld(1)
  await play(world, async () => {
    const shortfallAfter = async (stores: readonly SimulatedStore[]): Promise<number> => {
      for (const store of stores) freeze(world, store)
      await world.sleep(FROZEN_MS + 1)
      const shortfallMs = world.freezes.ttlShortfallMs(world.nowMs, world.nowMs, KEY)
      await world.sleep(5_000)
      return Math.round(shortfallMs)
    }
    assert.equal(await shortfallAfter([rolesIn(world, SHARD)[1]]), 0)
    assert.equal(await shortfallAfter([rolesIn(world, SHARD)[0]]), 0)
    assert.equal(await shortfallAfter(world.stores), FROZEN_MS - 1_000)
  })
})
