/** The shop's operations keep records and indexes in step, and its benchmark reports no rate for a wrong result. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { WrongResult } from '../../../bench/operating-error.ts'
import { cellsOf, measureRound, type Round, ratioCellsOf } from '../../../bench/rounds/index.ts'
import { type OrderStore, PAGE_ORDERS, Shop } from '../../../bench/shop/application.ts'
import { COLLECTION_PREFIXES, collectionOrders } from '../../../bench/shop/collection-orders.ts'
import { splitKeys } from '../../../bench/shop/contenders.ts'
import { flotillaOrders } from '../../../bench/shop/flotilla-orders.ts'
import { KEY_PREFIXES, type Order, orderMaker, rowsOf } from '../../../bench/shop/orders.ts'
import { SeededRandom } from '../../../src/base/index.ts'
import { Collection } from '../../../src/recipes/index.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

const SIZE = { orders: 50, customers: 2 }
const orderOf = orderMaker(SIZE.customers)
const latestOf = (customerId: number): Order[] =>
  Array.from({ length: PAGE_ORDERS }, (_, i) => orderOf(SIZE.orders - SIZE.customers * (i + 1) + customerId))

/** Each call takes 10 ms. */
async function measureFake(changes: Partial<OrderStore>): Promise<Round> {
  let nowMs = 0
  const store: OrderStore = {
    create: async () => {},
    update: async () => {},
    get: async (id) => orderOf(id),
    page: async (customerId) => latestOf(customerId),
    ...changes,
  }
  const shop = new Shop(store, SIZE, new SeededRandom(1))
  await shop.load(1)
  const operation = () => {
    nowMs += 10
    return shop.run(shop.draw())
  }
  return await measureRound(operation, 1, 1000, { nowMs: () => nowMs })
}

test('on Flotilla, the keys are exactly the rows of the orders', () =>
  TestCluster.with({ stores: 1 }, async ({ client: db }) => {
    const shop = new Shop(flotillaOrders(db), SIZE, new SeededRandom(1))
    await shop.load(8)
    await Promise.all(Array.from({ length: 100 }, () => shop.run(shop.draw())))
    const stored = new Map<string, string>()
    for await (const { key, value } of db.text().scan({ prefix: 'order/' })) stored.set(key, value)
    const orders = [...stored].flatMap(([key, value]): Order[] =>
      key.startsWith(KEY_PREFIXES.records) ? [JSON.parse(value)] : [],
    )
    assert.equal(orders.length, shop.ordersBegun)
    assert(orders.length > SIZE.orders && orders.some(({ status }) => status === 'paid'))
    assert.deepEqual(stored, new Map(orders.flatMap(rowsOf).map(({ key, value }) => [key, value])))
  }))

test('on a collection, every order has its two entries', () =>
  TestCluster.with({ stores: 1 }, async ({ client: db }) => {
    const shop = new Shop(collectionOrders(db), SIZE, new SeededRandom(1))
    await shop.load(8)
    await Promise.all(Array.from({ length: 100 }, () => shop.run(shop.draw())))
    const orders = new Collection<Order>(db, 'order')
    const { records, entries, missing, extra } = await orders.check()
    assert.deepEqual([records, entries, missing, extra], [shop.ordersBegun, 2 * shop.ordersBegun, 0, 0])
    assert.notDeepEqual((await orders.list({ index: 'status', where: { status: 'paid' } })).items, [])
  }))

test('both variants are split into shards with the same numbers of records and entries', async () => {
  const variants = [
    [flotillaOrders, KEY_PREFIXES, 0],
    [collectionOrders, COLLECTION_PREFIXES, 1],
  ] as const
  for (const [ordersOf, prefixes, definitions] of variants)
    await TestCluster.with({ stores: 1 }, async ({ client: db }) => {
      await new Shop(ordersOf(db), { orders: 48, customers: 2 }, new SeededRandom(1)).load(8)
      const lengths = async (byCustomer: number, byStatus: number, records: number): Promise<number[]> => {
        const starts = ['order/', ...(await splitKeys(db, prefixes, { byCustomer, byStatus, records }))]
        return await Promise.all(starts.map((start, i) => db.count({ start, end: starts[i + 1] ?? 'order0' })))
      }
      assert.deepEqual(await lengths(1, 1, 1), [48 + definitions, 48, 48])
      assert.deepEqual(await lengths(4, 4, 8), [12 + definitions, ...Array(7).fill(12), ...Array(8).fill(6)])
    })
})

test('a wrong result ends the measurement', async () => {
  const faults: Partial<OrderStore>[] = [
    { get: async () => undefined },
    { get: async (id) => orderOf(id + 1) },
    { page: async (customerId) => latestOf(customerId).slice(1) },
    { page: async (customerId) => latestOf(customerId).reverse() },
    { page: async (customerId) => latestOf(1 - customerId) },
    { page: async (customerId) => [...latestOf(customerId).slice(1), undefined] },
  ]
  for (const fault of faults) await assert.rejects(measureFake(fault), WrongResult)
})

test('failed calls count as errors and towards the latencies, but not towards the rate', async () => {
  let failed = 0
  const { operationsPerSecond, latency, errors } = await measureFake({
    async update() {
      failed++
      throw Object.assign(new Error('busy'), { code: 'OVERLOADED' })
    },
  })
  assert.deepEqual([operationsPerSecond, latency.count, errors], [100 - failed, 100, { OVERLOADED: failed }])
})

test('the report has medians, the slowest call and the errors of all rounds, and ratios round by round', () => {
  const round = (operationsPerSecond: number, p99Ms: number, errors = {}): Round => ({
    operationsPerSecond,
    latency: { count: 1, meanMs: 1, p50Ms: p99Ms / 10, p90Ms: 1, p99Ms, p999Ms: 1, maxMs: 2 * p99Ms },
    errors,
  })
  const rounds = [round(1000, 900, { TIMEOUT: 1 }), round(3000, 20), round(2000, 40, { TIMEOUT: 2 })]
  assert.deepEqual(cellsOf(rounds), ['2,000 (1,000 to 3,000)', '4.0', '40', '1,800', '3 TIMEOUT'])
  assert.deepEqual(ratioCellsOf(rounds, [round(4000, 90), round(2000, 10), round(8000, 80)]), [
    '0.25 (0.25 to 1.50)',
    '2.00 (0.50 to 10.00)',
  ])
})
