/**
 * Damage in the data of one store, which its engine does not notice: nobody is ever answered or sent what is damaged, the replica ends and says so, and the placement
 * driver has it made anew from its peers.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { PLACEMENT_SHARD } from '../../shard-map/index.ts'
import { encodeRaftMessage } from '../../src/protocol/index.ts'
import type { MemoryDisk } from '../../src/storage/index.ts'
import { engineKey } from '../../src/storage/layout.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { TestCluster } from './cluster.ts'
import { withoutRepair } from './without-repair.ts'

const LONG_WAIT_MS = 60_000
const REPAIRING = { placement: { schedulers: ['repair'] } } as const

/** One bit of what is stored under the key changes. */
function flip(disk: MemoryDisk, key: string): void {
  const stored = disk.entries().find((entry) => entry[0] === engineKey(key))?.[1]
  assert(stored !== undefined, `${key} is stored`)
  const changed = Buffer.from(stored)
  changed[changed.length - 1] = (changed.at(-1) ?? 0) ^ 4
  disk.corrupt(engineKey(key), changed)
}

async function flushed(cluster: TestCluster, id: string): Promise<void> {
  await cluster.store(id).options.data.flush()
}

/** Waits until a shard has three sound replicas again, one of them on the store, and no trace of damage there. */
async function healed(cluster: TestCluster, id: string, shard: number, before: number): Promise<void> {
  await poll(`shard ${shard} is whole again`, LONG_WAIT_MS, async () => {
    const { replicas } = (await cluster.leader(shard)).shard
    const sound = replicas.filter((replica) => replica.role === 'voter' && replica.id !== before)
    return sound.length === 3 && replicas.length === 3 && cluster.store(id).damaged.size === 0
  })
  await cluster.agree(shard)
}

describe('damage in the data of one store', () => {
  for (const who of ['the leader', 'a follower'] as const) {
    test(`a value that changed on the disk of ${who} is never answered, and comes back from the others`, async () => {
      await TestCluster.with(REPAIRING, async (cluster) => {
        const shard = cluster.store('s1').map.map.shards[0]?.id ?? 0
        for (const key of ['apple', 'pear']) await cluster.client.put(key, `value of ${key}`)
        const leader = await cluster.leaderStore(shard)
        const victim = who === 'the leader' ? leader : (['s1', 's2', 's3'].find((id) => id !== leader) ?? '')
        await poll('it has the values', LONG_WAIT_MS, async () => {
          await flushed(cluster, victim)
          return (
            cluster
              .disk(victim)
              .entries()
              .filter(([key]) => key === engineKey('apple') || key === engineKey('pear')).length === 2
          )
        })
        // Until then nobody reads what is on the disk.
        await poll('its memory has forgotten the value', LONG_WAIT_MS, async () => {
          await cluster.client.put('zebra', 'new')
          await flushed(cluster, victim)
          return cluster.store(victim).options.data.peek('apple') === undefined
        })
        const before = cluster.replica(victim, shard)?.id ?? 0
        flip(cluster.disk(victim), 'apple')
        const rangeEpoch = (await cluster.leader(shard)).shard.epoch.range
        const consistency = who === 'the leader' ? 'linearizable' : 'stale'
        const reply = await cluster.ask(victim, { kind: 'get', shard, rangeEpoch, keys: ['apple'], consistency })
        assert(reply.kind === 'error' && /fails its checksum/.test(reply.error.message), JSON.stringify(reply))
        assert.match(cluster.store(victim).damaged.get(shard) ?? '', /fails its checksum/)
        // Whoever asks the cluster hears nothing of it.
        for (const key of ['apple', 'pear'])
          assert.equal(Buffer.from((await cluster.client.get(key)) ?? []).toString(), `value of ${key}`)
        await healed(cluster, victim, shard, before)
      })
    })
  }

  test('a damaged value is not handed on in a snapshot', async () => {
    await TestCluster.with({ stores: 4, founders: 3, ...REPAIRING }, async (cluster) => {
      const shard = cluster.store('s1').map.map.shards[0]?.id ?? 0
      for (let i = 0; i < 50; i++) await cluster.client.put(`key-${i}`, `value ${i}`)
      const victim = await cluster.leaderStore(shard)
      await flushed(cluster, victim)
      const before = cluster.replica(victim, shard)?.id ?? 0
      flip(cluster.disk(victim), 'key-49')
      const added = await cluster.nextId()
      await withoutRepair(cluster, async () => {
        await cluster.member(shard, { kind: 'add-learner', store: 's4', replica: added })
        await poll('the damage is seen, and another one leads', LONG_WAIT_MS, async () => {
          return (await cluster.leaderStore(shard)) !== victim
        })
        await poll('the learner has everything', LONG_WAIT_MS, () => cluster.replica('s4', shard)?.isInitialised)
      })
      await poll('sound voters and nobody else', LONG_WAIT_MS, async () => {
        const { replicas } = (await cluster.leader(shard)).shard
        return replicas.every(({ id }) => id !== before) && replicas.filter(({ role }) => role === 'voter').length === 3
      })
      await cluster.agree(shard)
      assert.equal(Buffer.from((await cluster.client.get('key-49')) ?? []).toString(), 'value 49')
    })
  })

  test('the flush with a split is missing and later ones of the new shard are there: both are made anew', async () => {
    const disk = () => ({ losableWrites: 10 })
    await TestCluster.with({ ...REPAIRING, disk }, async (cluster) => {
      const shard = cluster.store('s1').map.map.shards[0]?.id ?? 0
      for (const key of ['apple', 'pear']) await cluster.client.put(key, 'old')
      const leader = await cluster.leaderStore(shard)
      const victim = ['s1', 's2', 's3'].find((id) => id !== leader) ?? ''
      const [, child] = await cluster.split(shard, 'm')
      assert(child !== undefined)
      await poll('the child is there', LONG_WAIT_MS, () => cluster.replica(victim, child.id)?.isInitialised)
      await flushed(cluster, victim)
      // What was written before a split cannot be lost any more when the split is written: these are the split, and what came since.
      const after = cluster.disk(victim).losable
      assert(after > 0 && after < 10, `${after} writes`)
      await cluster.client.put('pear', 'new')
      // The later flush must contain the child's write; a flush of group 1 alone would leave the parent intact.
      await cluster.agree(child.id)
      await poll('and has written', LONG_WAIT_MS, async () => {
        await flushed(cluster, victim)
        return cluster.disk(victim).losable > after
      })
      cluster.crash(victim)
      cluster.disk(victim).loseWrites(0, after)
      await cluster.start(victim)
      // Group 1 may have written between the two, and then lacks that as well.
      const damaged = [...cluster.store(victim).damaged.keys()].filter((id) => id !== PLACEMENT_SHARD)
      assert.deepEqual(damaged.sort(), [shard, child.id].sort())
      assert.match(cluster.store(victim).damaged.get(child.id) ?? '', /is missing/)
      for (const id of [shard, child.id]) await healed(cluster, victim, id, 0)
      assert.equal(Buffer.from((await cluster.client.get('pear')) ?? []).toString(), 'new')
    })
  })

  for (const { when, reason } of [
    { when: 'had been written before', reason: /no replica/ },
    // Unless it was written in the meantime, which the store does by itself now and then.
    { when: 'had not', reason: /lost entries|no replica/ },
  ]) {
    test(`the flush with a merge is missing, and the log of the shard that went in, which ${when}: it is made anew`, async () => {
      const disk = () => ({ losableWrites: 50 })
      await TestCluster.with({ shards: 2, ...REPAIRING, disk }, async (cluster) => {
        const [left, right] = cluster.store('s1').map.map.shards
        assert(left !== undefined && right !== undefined)
        const victim = 's2'
        for (let i = 0; i < 20; i++) await cluster.client.put(`${right.start}${i}`, 'kept')
        if (when === 'had been written before') await flushed(cluster, victim)
        await cluster.commitMerge(await cluster.prepareMerge(left.id, right.id))
        await poll('it has merged, too', LONG_WAIT_MS, () => !cluster.store(victim).replicas.has(right.id))
        await flushed(cluster, victim)
        // The log of the right shard goes with the next write to the log.
        for (let i = 0; i < 3; i++) await cluster.client.put('after', `${i}`)
        const before = cluster.replica(victim, left.id)?.id ?? 0
        cluster.crash(victim)
        cluster.disk(victim).loseWrites(0, cluster.disk(victim).losable)
        await cluster.start(victim)
        const damage = await poll('it is noticed', LONG_WAIT_MS, () => cluster.store(victim).damaged.get(left.id))
        assert.match(damage, reason)
        await healed(cluster, victim, left.id, before)
        assert.equal(cluster.store(victim).replicas.has(right.id), false)
        assert.equal(Buffer.from((await cluster.client.get(`${right.start}7`)) ?? []).toString(), 'kept')
      })
    })
  }

  for (const what of ['everything', 'the records of a shard'] as const) {
    test(`${what} in the data of a store is lost while it is down: its replicas do not run, and come back from the others`, async () => {
      await TestCluster.with({ shards: 2, ...REPAIRING }, async (cluster) => {
        const shards = cluster.store('s1').map.map.shards
        const [shard] = shards
        assert(shard !== undefined)
        for (const { start } of shards) await cluster.client.put(`${start}!`, 'kept')
        const victim = 's3'
        const before = new Map([...cluster.store(victim).replicas].map(([group, { id }]) => [group, id]))
        await poll('it has the values', LONG_WAIT_MS, async () => {
          await flushed(cluster, victim)
          const keys = new Set(
            cluster
              .disk(victim)
              .entries()
              .map(([key]) => key),
          )
          return shards.every(({ start }) => keys.has(engineKey(`${start}!`)))
        })
        cluster.crash(victim)
        if (what === 'everything') cluster.disk(victim).loseAll()
        else cluster.disk(victim).loseRange({ start: engineKey(shard.start), end: engineKey(`${shard.start}~`) })
        await cluster.start(victim)
        const hit = what === 'everything' ? [...before.keys()] : [shard.id]
        for (const group of hit) {
          assert(cluster.store(victim).damaged.has(group), `group ${group} is called damaged`)
          assert(!cluster.store(victim).replicas.has(group), `group ${group} does not run, nor vote`)
        }
        for (const { start } of shards)
          assert.equal(Buffer.from((await cluster.client.get(`${start}!`)) ?? []).toString(), 'kept')
        for (const group of hit) if (group !== 1) await healed(cluster, victim, group, before.get(group) ?? 0)
        // What was noted of the damage is forgotten when nobody needs it any more.
        await cluster.restart(victim)
        assert.equal(cluster.store(victim).damaged.size, 0)
        assert.equal(cluster.disk(victim).notes, undefined)
      })
    })
  }

  test('a replica that lost records does not come back when the disk loses the last writes as well', async () => {
    const disk = () => ({ losableWrites: 50 })
    await TestCluster.with({ shards: 2, placement: { schedulers: [] }, disk }, async (cluster) => {
      const [shard] = cluster.store('s1').map.map.shards
      assert(shard !== undefined)
      const key = `${shard.start}!`
      await cluster.client.put(key, 'kept')
      const victim = 's3'
      await poll('it has the value', LONG_WAIT_MS, async () => {
        await flushed(cluster, victim)
        return cluster
          .disk(victim)
          .entries()
          .some(([stored]) => stored === engineKey(key))
      })
      cluster.crash(victim)
      cluster.disk(victim).loseRange({ start: engineKey(shard.start), end: engineKey(`${shard.start}~`) })
      await cluster.start(victim)
      assert(cluster.store(victim).damaged.has(shard.id))
      await flushed(cluster, victim)
      cluster.crash(victim)
      const { losable } = cluster.disk(victim)
      assert(losable > 0, 'what says that the replica has ended can be lost')
      cluster.disk(victim).loseWrites(0, losable)
      await cluster.start(victim)
      assert(cluster.store(victim).damaged.has(shard.id))
      assert(!cluster.store(victim).replicas.has(shard.id))
    })
  })

  test('a store that dies when a damaged replica is gone, and before that is noted, is done with it after a while', async () => {
    await TestCluster.with({ shards: 2, ...REPAIRING }, async (cluster) => {
      const [shard] = cluster.store('s1').map.map.shards
      assert(shard !== undefined)
      const victim = 's3'
      await poll('it has something to lose', LONG_WAIT_MS, () => cluster.replica(victim, shard.id)?.isInitialised)
      const before = cluster.replica(victim, shard.id)?.id ?? 0
      cluster.crash(victim)
      cluster.disk(victim).loseRange({ start: engineKey(shard.start), end: engineKey(`${shard.start}~`) })
      await cluster.start(victim)
      await flushed(cluster, victim)
      const { notes } = cluster.disk(victim)
      assert(notes !== undefined)
      await healed(cluster, victim, shard.id, before)
      cluster.crash(victim)
      cluster.disk(victim).notes = notes
      await cluster.start(victim)
      assert(cluster.store(victim).damaged.has(shard.id))
      await healed(cluster, victim, shard.id, before)
      assert.equal(cluster.disk(victim).notes, undefined)
    })
  })

  test('a store that lost its data engine does not call back a replica that had been removed before', async () => {
    await TestCluster.with({ stores: 4, founders: 3, ...REPAIRING }, async (cluster) => {
      const shard = cluster.store('s1').map.map.shards[0]?.id ?? 0
      const old = cluster.replica('s3', shard)?.id ?? 0
      await withoutRepair(cluster, () => cluster.move(shard, 's3', 's4'))
      await poll('nothing is left of it', LONG_WAIT_MS, () => !cluster.store('s3').replicas.has(shard))
      await flushed(cluster, 's3')
      cluster.crash('s3')
      cluster.disk('s3').loseAll()
      await cluster.start('s3')
      const call = (): void => {
        const message = {
          type: 'RequestVote',
          from: 99,
          to: old,
          term: 1_000,
          lastLogIndex: 9_999,
          lastLogTerm: 999,
        } as const
        cluster
          .store('s3')
          .onItems('s1', 'raft', [encodeRaftMessage(shard, { ...message, leadershipTransfer: false })], 'disk-s1')
        assert.equal(cluster.store('s3').replicas.has(shard), false)
      }
      call()
      await poll('the loss is covered', LONG_WAIT_MS, () => cluster.store('s3').damaged.size === 0)
      call()
      await cluster.restart('s3')
      call()
    })
  })
})
