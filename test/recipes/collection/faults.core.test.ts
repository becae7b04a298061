/** Concurrent writers of a collection beside splits, power failures, lost messages, TTLs and builds, in virtual time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { SeededRandom } from '../../../src/base/index.ts'
import type { Client } from '../../../src/client/index.ts'
import { Collection } from '../../../src/recipes/index.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'
import { scaled } from '../../support/scale.ts'
import { TEST_SEED } from '../../support/seed.ts'
import { allPages, assertClean, EMAIL, INDEXES, numbered, Process, type User } from './fixture.ts'
import { type Fields, select } from './model.ts'
import { split, tolerating } from './outages.ts'

const WRITERS = 6
const IDS = numbered(16)
/** Fewer than the records, so that claims collide. */
const EMAILS = numbered(12)
const SPLIT_KEYS = ['users/id/', 'users/_ix/e/team', 'users/id/u0008', 'users/_ix/e/']

const TAGS = {
  tags: { fields: ['tags', 'level'], multiEntry: true, ignoreCase: true, defaults: { level: 0 } },
} as const
const ALL = { ...INDEXES, ...TAGS } as const

type Tagged = User & { readonly tags?: readonly string[]; readonly level?: number }
type Users = Collection<Tagged, typeof ALL>
type Writer = Pick<Collection<Tagged, typeof EMAIL>, 'create' | 'put' | 'update' | 'del' | 'in' | 'putMany' | 'migrate'>

class Workload {
  readonly counts = { written: 0, rejected: 0, snapshots: 0, teamLists: 0, tagLists: 0 }
  isStopped = false
  /** The records that only one writer creates, and whose creation was acknowledged. */
  readonly acknowledged: string[] = []

  async write(db: Client, users: Writer, random: SeededRandom, name: string): Promise<void> {
    for (let i = 0; !this.isStopped; i++) {
      await tolerating(async () => {
        if (i % 10 === 0) {
          await users.create(`${name}-${i}`, { email: `${name}-${i}`, team: 'kept', age: i })
          this.acknowledged.push(`${name}-${i}`)
        } else await writeAny(db, users, random)
        this.counts.written++
      }).catch((error) => {
        if (error.reason !== 'unique-violation' && error.reason !== 'record-exists') throw error
        this.counts.rejected++
      })
      await sleep(random.between(20, 300))
    }
  }

  async audit(db: Client, users: Users): Promise<void> {
    while (!this.isStopped) {
      await tolerating(() => this.compareSnapshot(db, users))
      await sleep(300)
    }
  }

  async compareSnapshot(db: Client, users: Users): Promise<void> {
    const acknowledged = [...this.acknowledged]
    await using snapshot = await db.snapshot({ prefix: 'users/' })
    const records = new Map<string, Fields>()
    for await (const { key, value } of snapshot.namespace('users/id/').json<Fields>().scan()) records.set(key, value)
    assert.deepEqual(
      acknowledged.filter((id) => !records.has(id)),
      [],
    )
    const emails = [...records.values()].map(({ email }) => email)
    assert.equal(new Set(emails).size, emails.length, 'the values of a unique index must be distinct')
    for (const index of ['email', 'team'] as const) {
      const pages = await allPages((cursor) => users.in(snapshot).list({ index, limit: 25, cursor })).catch((error) => {
        if (index === 'email' || error.reason !== 'index-not-ready') throw error
      })
      if (pages === undefined) continue
      assert.deepEqual(
        pages.flatMap(({ items }) => items),
        select(records, INDEXES[index]),
      )
      this.counts[index === 'email' ? 'snapshots' : 'teamLists']++
    }
    const query = { index: 'tags', startsWith: 'A', reverse: true } as const
    const tagged = await Array.fromAsync(users.in(snapshot).scan(query)).catch((error) => {
      if (error.reason !== 'index-not-ready') throw error
    })
    if (tagged === undefined) return
    assert.deepEqual(tagged, select(records, { ...TAGS.tags, ...query }))
    assert.equal(await users.in(snapshot).count(query), tagged.length)
    if (tagged.length > 0) this.counts.tagLists++
  }
}

async function writeAny(db: Client, users: Writer, random: SeededRandom): Promise<unknown> {
  const [id = '', other = ''] = random.shuffled(IDS)
  const value = {
    email: String(random.pick(EMAILS)),
    team: `t${random.below(3)}`,
    age: random.below(5),
    tags: random.sample(['a', 'A', 'Ab', 'b'], 400),
    ...(random.chance(500) && { level: 1 }),
  }
  const options = random.chance(400) ? { ttl: random.between(1, 3) } : {}
  const roll = random.below(12)
  if (roll === 10)
    return await users.putMany(
      [
        [id, value],
        [other, { ...value, email: String(random.pick(EMAILS)) }],
      ],
      options,
    )
  if (roll === 11)
    return await users.migrate((stored, each) =>
      each === id || each === other ? { ...stored, tags: value.tags } : undefined,
    )
  if (roll < 2) return await users.create(id, value, options)
  if (roll < 5) return await users.put(id, value, options)
  if (roll < 7) return await users.update(id, (old) => ({ ...old, age: value.age }), options)
  if (roll < 8) return await users.del(id)
  return await db.transact(async (tx) => {
    const giver = await users.in(tx).get(id)
    await users.in(tx).update(id, () => ({ ...value, email: `${id} gave` }))
    await users.in(tx).put(other, giver?.email?.endsWith('gave') === false ? giver : value, options)
  })
}

test('values stay unique and lists exact beside splits, power failures, TTLs and builds', () =>
  TestCluster.with({}, async (cluster) => {
    const random = new SeededRandom(TEST_SEED)
    const spawn = (): { db: Client; users: Users } => {
      const { db } = new Process(cluster.addRouter(), random.bits())
      return { db, users: new Collection<Tagged, typeof ALL>(db, 'users', { indexes: ALL }) }
    }
    const workload = new Workload()
    const [operator, auditor] = [spawn(), spawn()]
    await new Collection(operator.db, 'users', { indexes: EMAIL }).build()
    cluster.hub.faults = { delayMsMin: 1, delayMsMax: 8, lostPerMille: 2, repeatedPerMille: 5 }
    const loops = Array.from({ length: WRITERS }, (_, i) => {
      const { db, users } = spawn()
      const old = new Collection<Tagged, typeof EMAIL>(db, 'users', { indexes: EMAIL })
      return workload.write(db, i === 0 ? (users as Writer) : old, random.fork(), `w${i}`)
    })
    const running = Promise.all([...loops, workload.audit(auditor.db, auditor.users)])
    const maintain = async (round: number): Promise<void> => {
      const options = { timeout: 60_000 }
      if (round % 4 === 2) await operator.users.dropIndex('team', options)
      if (round % 4 === 3) await operator.users.dropIndex('tags', options)
      await operator.users.build(options)
      if (round % 4 === 1) await operator.users.rebuild(options)
      await assertClean({ check: () => operator.users.check(options) })
    }
    const disturb = async (round: number): Promise<void> => {
      const key = SPLIT_KEYS[round]
      if (key !== undefined) await split(cluster, key)
      await sleep(random.between(0, 500))
      const id = `s${random.between(1, 3)}`
      cluster.crash(id)
      await sleep(random.between(500, 3_000))
      await cluster.start(id)
    }
    try {
      for (let round = 0; round < scaled(SPLIT_KEYS.length); round++)
        await Promise.race([running, Promise.all([maintain(round), disturb(round)]).then(() => sleep(4_000))])
    } finally {
      workload.isStopped = true
      await Promise.allSettled(loops)
    }
    await running
    cluster.hub.faults = {}
    await cluster.settle(1 + SPLIT_KEYS.length)
    await workload.compareSnapshot(auditor.db, auditor.users)
    await assertClean(auditor.users)
    const { written, rejected, snapshots, teamLists, tagLists } = workload.counts
    assert(
      written > 100 && rejected > 10 && snapshots > 5 && teamLists > 3 && tagLists > 3,
      JSON.stringify(workload.counts),
    )
  }))
