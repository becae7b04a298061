/** Concurrent writers and builders of a partitioned collection beside splits, power failures and lost messages, in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { SeededRandom } from '../../../src/base/index.ts'
import type { Client } from '../../../src/client/index.ts'
import { Collection } from '../../../src/recipes/index.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'
import { scaled } from '../../support/scale.ts'
import { TEST_SEED } from '../../support/seed.ts'
import { assertClean, numbered, Process } from './fixture.ts'
import { allGroups, dailyOf, day, type Events, partitionedOf, sumOf, type Usage, usage } from './metering.ts'
import { split, tolerating } from './outages.ts'

const WRITERS = 5
const TENANTS = ['large', 'b', 'c']
/** More than one batch of a build. */
const IDS = numbered(620)
const PATIENT = { timeout: 60_000 }

class Workload {
  readonly counts = { written: 0, snapshots: 0, groups: 0 }
  isStopped = false

  async write(db: Client, events: Events<'tenant'>, random: SeededRandom): Promise<void> {
    while (!this.isStopped) {
      await tolerating(async () => {
        await writeAny(db, events, random)
        this.counts.written++
      })
      await sleep(random.between(20, 300))
    }
  }

  async audit(db: Client, events: Events<'tenant'>): Promise<void> {
    while (!this.isStopped) {
      await tolerating(() => this.compare(db, events)).catch((error) => {
        if (error.reason !== 'index-not-ready') throw error
      })
      await sleep(1_000)
    }
  }

  /** Outside a snapshot, a group from one instant has 3 for each of its records. */
  async compare(db: Client, events: Events<'tenant'>): Promise<void> {
    const large = events.partition('large')
    for (const { count, sum } of [...(await large.groups('daily')).items, await large.total('daily')]) {
      assert.equal(sum.qty, 3 * count)
      this.counts.groups++
    }
    await using snapshot = await db.snapshot({ prefix: 'events/' })
    const all: Usage[] = []
    for (const tenant of TENANTS) {
      const partition = events.partition(tenant)
      const records = await Array.fromAsync(
        snapshot.json<Usage>().scan({ prefix: `${partition.prefix}id/` }),
        ({ value }) => value,
      )
      assert.deepEqual(
        await allGroups((cursor) => partition.in(snapshot).groups('daily', { cursor })),
        dailyOf(records),
      )
      all.push(...records)
    }
    assert.deepEqual(await events.in(snapshot).total('all'), sumOf(all))
    this.counts.snapshots++
  }
}

async function writeAny(db: Client, events: Events<'tenant'>, random: SeededRandom): Promise<unknown> {
  const [tenant = '', other = ''] = random.shuffled([...TENANTS, 'large'])
  const record = (name: string) => [String(random.pick(IDS)), usage(random.between(1, 3), 3, name)] as const
  const [id, value] = record(tenant)
  const partition = events.partition(tenant)
  const roll = random.below(12)
  if (roll < 3) return await events.put(id, value)
  if (roll < 5)
    return await events.createMany([record(tenant), record(other), record(tenant), [id, value], [id, value]])
  if (roll < 7) return await partition.update(id, (old) => ({ ...old, at: value.at ?? null }))
  if (roll < 8) return await partition.del(id)
  if (roll < 9 && tenant !== 'large')
    return await (random.chance(500) ? partition.clear() : partition.delWhere({ index: 'time', to: day(3) }))
  if (roll < 10)
    return await partition.migrate((stored, each) => (each === id ? { ...stored, meter: 'disk' } : undefined))
  return await db.transact(async (tx) => {
    await partition.in(tx).del(id)
    await events.in(tx).put(id, { ...value, tenant: other })
  })
}

test('totals stay exact beside splits, power failures, lost messages and concurrent builds', () =>
  TestCluster.with({}, async (cluster) => {
    const random = new SeededRandom(TEST_SEED)
    const spawn = (): Client => new Process(cluster.addRouter(), random.bits()).db
    const workload = new Workload()
    const [db, auditor] = [spawn(), spawn()]
    const [operator, rival] = [partitionedOf(db), partitionedOf(spawn())]
    await operator.putMany(IDS.map((id, i) => [id, usage(1 + (i % 3), 3, 'large')] as const))
    const { prefix } = operator.partition('large')
    const sumKey = async (name: string): Promise<string> => {
      const keys = await Array.fromAsync(db.text().keys({ ...PATIENT, prefix: `${prefix}_ix/e/${name}/`, limit: 2 }))
      return keys[1] ?? assert.fail()
    }
    /** Between a group's count and its sum, among a partition's records, and between the master and the partitions. */
    const splitKeys = [() => sumKey('daily'), () => `${prefix}id/u0300`, () => 'events/p/', () => sumKey('all')]
    cluster.hub.faults = { delayMsMin: 1, delayMsMax: 8, lostPerMille: 2, repeatedPerMille: 5 }
    const loops = Array.from({ length: WRITERS }, () => {
      const own = spawn()
      return workload.write(own, new Collection(own, 'events', { partitionBy: 'tenant' }), random.fork())
    })
    const running = Promise.all([...loops, workload.audit(auditor, partitionedOf(auditor))])
    const maintain = async (round: number): Promise<void> => {
      if (round % 2 === 1) await operator.dropIndex(round % 4 === 1 ? 'all' : 'daily', PATIENT)
      await Promise.all([operator.build(PATIENT), rival.build(PATIENT)])
      if (round % 4 === 2) assert.deepEqual((await operator.rebuild(PATIENT)).wrongTotals, [])
    }
    const disturb = async (): Promise<void> => {
      await sleep(random.between(0, 500))
      const id = `s${random.between(1, 3)}`
      cluster.crash(id)
      await sleep(random.between(500, 3_000))
      await cluster.start(id)
    }
    const round = async (number: number): Promise<void> => {
      const key = await splitKeys[number]?.()
      if (key !== undefined) await split(cluster, key)
      await Promise.all([maintain(number), disturb()])
      await sleep(4_000)
    }
    try {
      for (let number = 0; number < scaled(splitKeys.length); number++) await Promise.race([running, round(number)])
    } finally {
      workload.isStopped = true
      await Promise.allSettled(loops)
    }
    await running
    cluster.hub.faults = {}
    await cluster.settle(1 + splitKeys.length)
    await workload.compare(auditor, partitionedOf(auditor))
    await assertClean(operator)
    const { written, snapshots, groups } = workload.counts
    assert(written > 100 && snapshots > 4 && groups > 16, JSON.stringify(workload.counts))
  }))
