/**
 * The space policy on simulated disks with a capacity, whose engines keep garbage until it is compacted. Two invariants
 * hold: nothing useful is discarded while there is room, and a store whose live data fits becomes writable.
 */
// Runs in a process of its own: simulations close the real world.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isBelowReserve } from '../../../src/base/index.ts'
import type { Router } from '../../../src/router/index.ts'
import { expiryOf, expiryRowKey } from '../../../src/storage/data-keys.ts'
import { ENVELOPE_BYTES } from '../../../src/storage/integrity/envelope.ts'
import { DATA_RANGE, dataKeyOf, engineKey } from '../../../src/storage/layout.ts'
import { planFaults } from '../../../src/testing/nemesis/fault-plan.ts'
import { playWorld } from '../../../src/testing/sim/play-world.ts'
import type { SimulatedStore } from '../../../src/testing/sim/simulated-store.ts'
import { World } from '../../../src/testing/sim/world.ts'
import { drawWorld } from '../../../src/testing/sim/world-settings.ts'
import type { WorldOverrides } from '../../../src/testing/simulation.ts'
import { retryUntilSuccess } from '../../../src/testing/workloads/retry.ts'
import { scaled } from '../../support/scale.ts'
import { TEST_SEED } from '../../support/seed.ts'

const KiB = 1024
const MiB = 1024 * KiB
const CAPACITY_BYTES = 40 * MiB
const RESERVE_BYTES = CAPACITY_BYTES / 10
/** Six MiB of values, which exceeds the reserve. */
const KEYS = Array.from({ length: 96 }, (_, i) => `${'0Kaz'[i % 4]}/${100 + i}`).sort()
const VALUE = new Uint8Array(64 * KiB)
const TTL_SECONDS = 40
const NONE = { kind: 'none' } as const
const OPTIONS = { timeoutMs: 3_000 }

function scenario(name: string, play: (world: World) => Promise<void>, shape: WorldOverrides = {}): void {
  test(name, async () => {
    for (let seed = TEST_SEED; seed < TEST_SEED + scaled(1); seed++) {
      const drawn = drawWorld(seed, { stores: seed % 2 === 0 ? 1 : 3, clients: 1, ...shape })
      const raft = { ...drawn.cluster.raft, compactEntries: undefined }
      const limits = { capacityBytes: CAPACITY_BYTES, logLimits: { bytes: 2 * MiB, idleMs: 1_000 }, raft }
      const world = new World({ ...drawn, cluster: { ...drawn.cluster, ...limits } }, planFaults(seed, []), undefined)
      await playWorld(world, async () => {
        for (const store of world.stores) store.start()
        await world.sleep(5_000)
        await play(world)
        for (const store of world.stores) assertSound(store)
        world.end()
      })
      assert.equal(world.failure?.message, undefined, `TEST_SEED=${seed}`)
    }
  })
}

/** No compaction lacked room, and every record with a TTL has its expiry index entry. */
function assertSound({ id, disk }: SimulatedStore): void {
  for (const { rewrittenBytes, availableBytes } of disk.compactions)
    assert.ok(rewrittenBytes <= availableBytes, `${id} rewrote ${rewrittenBytes} bytes with ${availableBytes} free`)
  for (const [stored, value] of disk.data.table.entries(DATA_RANGE, false)) {
    const key = dataKeyOf(stored)
    const dueMs = expiryOf(key, value.subarray(ENVELOPE_BYTES))
    if (dueMs !== undefined) assert.ok(disk.data.table.get(engineKey(expiryRowKey(dueMs, key))), `${id} lost an entry`)
  }
}

async function send<T>(world: World, description: string, run: (router: Router) => Promise<T>): Promise<T | undefined> {
  const [gateway] = world.gateways()
  assert(gateway !== undefined, 'a store is running')
  return await retryUntilSuccess(world, gateway, description, run)
}

async function putAll(world: World, keys: readonly string[], value: Uint8Array, ttlSeconds?: number): Promise<void> {
  for (const key of keys) {
    await send(world, `write ${key}`, (router) => router.put(key, value, NONE, { ...OPTIONS, ttlSeconds }))
    await world.sleep(20)
  }
}

async function deleteEach(world: World, keys: readonly string[]): Promise<void> {
  for (const key of keys) await send(world, `delete ${key}`, (router) => router.delete(key, NONE, OPTIONS))
}

async function deleteRange(world: World, end: string | undefined): Promise<void> {
  for (let next: string | undefined = '0'; next !== undefined;) {
    const start: string = next
    next = (await send(world, 'delete a range', (router) => router.deleteRange(start, end, OPTIONS)))?.next
  }
}

/** Lets other programs take all but a little less than the reserve. */
async function fillDisks(world: World): Promise<void> {
  for (const { disk } of world.stores)
    disk.otherBytes += (disk.space?.availableBytes ?? 0) + disk.usedBytes - RESERVE_BYTES + 256 * KiB
  // A store with garbage may have freed it again within a second.
  const unaware = new Set(world.stores)
  for (let step = 0; step < 30; step++) {
    await world.sleep(50)
    for (const store of unaware) if (isBelowReserve(store.node?.store.disk.state ?? 'ample')) unaware.delete(store)
  }
  assert.equal(unaware.size, 0, 'every store has reached its reserve')
}

const everySecond = KEYS.filter((_, i) => i % 2 === 0)

/** Each frees at least 3 MiB, before or after the disks have filled. */
const RELIEFS: Record<string, (world: World) => Promise<void>> = {
  async 'every second key is deleted'(world) {
    await fillDisks(world)
    await world.sleep(30_000)
    await deleteEach(world, everySecond)
  },
  async 'a range is deleted'(world) {
    await fillDisks(world)
    await world.sleep(30_000)
    await deleteRange(world, 'a')
  },
  async 'keys expire'(world) {
    for (const key of everySecond)
      await send(world, `touch ${key}`, (router) => router.touch(key, TTL_SECONDS, NONE, OPTIONS))
    await fillDisks(world)
    await world.sleep(1_000 * TTL_SECONDS)
  },
  async 'large values were replaced with small ones'(world) {
    // The first period near the reserve compacts everything once.
    await fillDisks(world)
    await world.sleep(30_000)
    for (const { disk } of world.stores) disk.otherBytes = 0
    await putAll(world, everySecond, new Uint8Array(1))
    await fillDisks(world)
  },
}

for (const [name, relieve] of Object.entries(RELIEFS)) {
  scenario(`a full store becomes writable after ${name}`, async (world) => {
    await putAll(world, KEYS, VALUE)
    await world.sleep(10_000)
    await relieve(world)
    const crashed = world.random.pick([...world.stores, undefined])
    if (crashed !== undefined) {
      await world.sleep(world.random.below(6_000))
      world.crash(crashed, 'power')
      crashed.start()
      await world.sleep(3_000)
    }
    await putAll(world, ['last'], VALUE)
    await world.sleep(30_000)
    for (const { id, node } of world.stores)
      assert.ok(!isBelowReserve(node?.store.disk.state ?? 'full'), `${id} is still full`)
  })
}

/** Each leaves an eighth of the keys. An empty shard would be compacted even without the sizes of its deleted values. */
const REMOVED = KEYS.slice(0, (KEYS.length * 7) / 8)
const DELETIONS: Record<string, (world: World) => Promise<void>> = {
  'deleted keys': (world) => deleteEach(world, REMOVED),
  'a deleted range': (world) => deleteRange(world, KEYS[REMOVED.length]),
  'expired keys': (world) => world.sleep(1_000 * TTL_SECONDS),
}

for (const [name, remove] of Object.entries(DELETIONS)) {
  const play = async (world: World): Promise<void> => {
    await putAll(world, REMOVED, VALUE, name === 'expired keys' ? TTL_SECONDS : undefined)
    await putAll(world, KEYS.slice(REMOVED.length), VALUE)
    await world.sleep(10_000)
    await remove(world)
    await world.sleep(30_000)
    for (const { id, disk } of world.stores) assert.ok(disk.data.bytesIn(DATA_RANGE) < 2 * MiB, `${id} keeps garbage`)
  }
  scenario(`the space of ${name} returns although there is room`, play, { shards: 1 })
}

scenario(
  'a full store stops compacting once it has nothing to free',
  async (world) => {
    await putAll(world, KEYS, VALUE)
    await world.sleep(10_000)
    await fillDisks(world)
    await world.sleep(30_000)
    const counts = (): number[] => world.stores.map(({ disk }) => disk.compactions.length)
    const before = counts()
    assert.ok(before.every((count) => count > 0))
    await world.sleep(120_000)
    assert.deepEqual(counts(), before)
  },
  { shards: 1 },
)

scenario(
  'with room, a store keeps the entries of an absent member and every TTL, and rewrites no live data',
  async (world) => {
    await putAll(world, KEYS, VALUE)
    // Cluster time is in use from here on.
    await putAll(world, ['first'], new Uint8Array(100), 3_600)
    // For a minute after a start, logs keep all entries, and these large ones would exceed their share.
    await world.sleep(75_000)
    const [, , absent] = world.stores
    assert(absent !== undefined)
    const lastIndexes = new Map(
      [...(absent.node?.store.replicas.values() ?? [])].map(({ group, log }) => [group, log.lastIndex()]),
    )
    world.crash(absent, 'kill')
    for (let round = 0; round < 4; round++)
      await putAll(
        world,
        KEYS.map((key) => `${key}/session`),
        new Uint8Array(100),
        3_600,
      )
    await world.sleep(15_000)
    for (const { id, node, disk } of world.stores.filter((store) => store !== absent)) {
      for (const { group, log } of node?.store.replicas.values() ?? [])
        assert.ok(log.firstIndex() <= (lastIndexes.get(group) ?? 0) + 1, `${id} dropped entries of group ${group}`)
      const entries = [...disk.data.table.entries({ start: '\x12', end: DATA_RANGE.end }, false)].length
      assert.ok(entries > KEYS.length && entries <= 2 * (KEYS.length + 1), `${id} has ${entries} index entries`)
      assert.deepEqual(disk.compactions, [])
    }
  },
  { stores: 3 },
)
