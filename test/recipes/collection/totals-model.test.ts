/** Random writes, queries and maintenance of a partitioned collection, compared with a map of each partition's records. */
import assert from 'node:assert/strict'
import { SeededRandom } from '../../../src/base/index.ts'
import type { Client } from '../../../src/client/index.ts'
import { Collection, type CollectionReader, type CollectionTx } from '../../../src/recipes/index.ts'
import { scaled } from '../../support/scale.ts'
import { TEST_SEED } from '../../support/seed.ts'
import { assertClean, collectionTest } from './fixture.ts'
import {
  allGroups,
  dailyOf,
  day,
  type Events,
  partitionedOf,
  sumOf,
  type TIME,
  type TOTALS,
  type Usage,
} from './metering.ts'

const TENANTS = ['a', 'a/b', '7']
const IDS = ['1', '2', '3', 'é', '\uffff', '😀']
const METERS = ['api', 'disk', null]

type Reader = CollectionReader<Usage, typeof TIME, Usage, typeof TOTALS>
type Writer = Pick<CollectionTx<Usage>, 'create' | 'put' | 'update' | 'del'>
/** By partition and id. */
type Model = Map<string, Map<string, Usage>>

class Run {
  readonly steps = new Set<string>()
  readonly #random = new SeededRandom(TEST_SEED)
  readonly #db: Client
  readonly #declaring: Events<'tenant'>
  readonly #processes: readonly Events<'tenant'>[]
  #model: Model = new Map(TENANTS.map((tenant) => [tenant, new Map()]))

  constructor(db: Client) {
    this.#db = db
    this.#declaring = partitionedOf(db)
    this.#processes = [this.#declaring, new Collection(db, 'events', { partitionBy: 'tenant' })]
  }

  async run(count: number): Promise<void> {
    await this.#declaring.build()
    for (let i = 0; i < count; i++) {
      const [events, tenant] = [this.#pick(this.#processes), this.#pick(TENANTS)]
      const steps = {
        write: () => this.#write(events.partition(tenant), tenant, this.#model),
        bulk: () => this.#bulk(events),
        transact: () => this.#transact(events),
        query: () => this.#query(events.partition(tenant), this.#recordsOf(tenant)),
        snapshot: () => this.#snapshot(events, tenant),
        remove: () => this.#remove(events, tenant),
        maintain: () => this.#maintain(events),
      }
      const name = this.#pick([...Object.keys(steps), 'write', 'write', 'bulk', 'query']) as keyof typeof steps
      await steps[name]()
      this.steps.add(name)
    }
  }

  async #write(writer: Writer, tenant: string, model: Model): Promise<void> {
    const [records, id, value] = [this.#recordsOf(tenant, model), this.#pick(IDS), this.#value(tenant)]
    const old = records.get(id)
    const kind = this.#pick(['create', 'put', 'update', 'del'] as const)
    if (kind === 'del') assert.equal(await writer.del(id), records.delete(id))
    else if (kind === 'create' && old) await assert.rejects(writer.create(id, value), { reason: 'record-exists' })
    else if (kind === 'update') {
      const next = old && { ...old, qty: value.qty ?? null }
      assert.deepEqual(await writer.update(id, (stored) => ({ ...stored, qty: value.qty ?? null })), next)
      if (next) records.set(id, next)
    } else {
      await writer[kind](id, value)
      records.set(id, value)
    }
  }

  async #bulk(events: Events<'tenant'>): Promise<void> {
    const batch = Array.from(
      { length: this.#random.between(1, 12) },
      () => [this.#pick(IDS), this.#value(this.#pick(TENANTS))] as const,
    )
    const replaces = this.#random.chance(500)
    const created = batch.filter(([id, value]) => {
      const records = this.#recordsOf(String(value.tenant))
      return (replaces || !records.has(id)) && records.set(id, value)
    }).length
    if (replaces) assert.equal(await events.putMany(batch), created)
    else assert.deepEqual(await events.createMany(batch), { created, existing: batch.length - created })
  }

  async #transact(events: Events<'tenant'>): Promise<void> {
    const seed = this.#random.bits()
    this.#model = await this.#db.transact(async (tx) => {
      const draft = structuredClone(this.#model)
      const tenants = new SeededRandom(seed)
      for (let i = 0; i < 4; i++) {
        const tenant = String(tenants.pick(TENANTS))
        await this.#write(events.in(tx).partition(tenant), tenant, draft)
        await this.#query(events.partition(tenant).in(tx), this.#recordsOf(tenant, draft))
      }
      return draft
    })
  }

  async #query(reader: Reader, records: ReadonlyMap<string, Usage>): Promise<void> {
    const [from, to] = [day(this.#random.between(1, 2)), day(this.#random.between(2, 4))]
    const meter = this.#pick(METERS)
    const startOf = (record: Usage): string => dailyOf([record])[0]?.group.at ?? ''
    const [query, matches] = this.#pick<[object, (record: Usage) => boolean]>([
      [{}, () => true],
      [{ from, to }, (record) => startOf(record) >= from && startOf(record) < to],
      [{ to }, (record) => startOf(record) !== '' && startOf(record) < to],
      [{ where: { at: null } }, (record) => startOf(record) === ''],
      [{ where: { at: from, meter } }, (record) => startOf(record) === from && (record.meter ?? null) === meter],
    ])
    const selected = [...records.values()].filter(matches)
    const [reverse, limit] = [this.#random.chance(500), this.#random.between(1, 3)]
    const groups = await allGroups((cursor) => reader.groups('daily', { ...query, reverse, limit, cursor }))
    assert.deepEqual(reverse ? groups.reverse() : groups, dailyOf(selected), JSON.stringify(query))
    assert.deepEqual(await reader.total('daily', query), sumOf(selected))
  }

  async #snapshot(events: Events<'tenant'>, tenant: string): Promise<void> {
    await using snapshot = await this.#db.snapshot({ prefix: 'events/' })
    const past = structuredClone(this.#model)
    await this.#bulk(events)
    await this.#query(events.in(snapshot).partition(tenant), this.#recordsOf(tenant, past))
    assert.deepEqual(await events.in(snapshot).total('all'), sumOf(past.values().flatMap((each) => each.values())))
  }

  async #remove(events: Events<'tenant'>, tenant: string): Promise<void> {
    const [isWhole, isClear] = [this.#random.chance(300), this.#random.chance(300)]
    const to = day(this.#random.between(1, 3))
    let count = 0
    for (const records of isWhole ? this.#model.values() : [this.#recordsOf(tenant)])
      for (const [id, { at }] of records)
        if ((isClear || (at && new Date(at) < new Date(to))) && records.delete(id)) count++
    const target = isWhole ? events : events.partition(tenant)
    assert.equal(await (isClear ? target.clear() : target.delWhere({ index: 'time', to })), count)
  }

  async #maintain(events: Events<'tenant'>): Promise<void> {
    const roll = this.#random.below(3)
    if (roll === 0) await events.rebuild()
    if (roll === 1) {
      assert.equal(await events.dropIndex(this.#pick(['time', 'daily', 'all'])), true)
      await this.#bulk(events)
      await this.#declaring.build()
    }
    await assertClean(events)
    const stored = await Array.fromAsync(
      events.scan(),
      ({ partition, id, value }) => [`${partition} ${id}`, value] as const,
    )
    const expected = this.#model
      .entries()
      .flatMap(([tenant, records]) => records.entries().map(([id, value]) => [`${tenant} ${id}`, value] as const))
    assert.deepEqual(new Map(stored), new Map(expected))
  }

  #value(tenant: string): Usage {
    const at = `2027-03-0${this.#random.between(1, 3)}${this.#pick(['T00:00:00Z', ' 00:30:00+01', 'T23:59:59.999-00:30'])}`
    return {
      tenant: tenant === '7' && this.#random.chance(500) ? 7 : tenant,
      ...(this.#random.chance(900) && { at }),
      ...(this.#random.chance(900) && { meter: this.#pick(METERS) }),
      ...(this.#random.chance(900) && { qty: this.#pick([null, 0, -3, 3, 2 ** 40]) }),
    }
  }

  #recordsOf(tenant: string, model = this.#model): Map<string, Usage> {
    return model.get(tenant) ?? assert.fail()
  }

  #pick<T>(values: readonly T[]): T {
    return this.#random.pick(values) as T
  }
}

collectionTest('a partitioned collection and its totals answer as their model does', async ({ db }) => {
  const run = new Run(db.namespace('model/'))
  await run.run(scaled(250))
  assert.equal(run.steps.size, 7)
})
