/** The sender's events have the documented shape, and its verification accepts only totals that count each event once. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { collectionEvents } from '../../../bench/metering/collection-events.ts'
import { type DailyTotal, type EventStore, Sender, type UsageEvent } from '../../../bench/metering/sender.ts'
import { WrongResult } from '../../../bench/operating-error.ts'
import { SeededRandom } from '../../../src/base/index.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

/** Sends single events and batches to a collection, through the calls that `changes` returns. */
function withSent(changes: (store: EventStore) => Partial<EventStore>, use: (sender: Sender) => Promise<void>) {
  return TestCluster.with({ stores: 1 }, async ({ client: db }) => {
    const store = collectionEvents(db)
    const sender = new Sender({ ...store, ...changes(store) }, new SeededRandom(1))
    for (const count of [40, ...Array(60).fill(1), 40]) await sender.send(count)
    await use(sender)
  })
}

test('the tenants have skewed shares, and 5% of the events are exact repeats', async () => {
  const sent: UsageEvent[] = []
  const store: EventStore = {
    create: async (event) => sent.push(event),
    createMany: async (events) => sent.push(...events),
    totals: async () => [],
  }
  const sender = new Sender(store, new SeededRandom(1))
  for (let i = 0; i < 200; i++) await sender.send(500)
  const distinct = new Map(sent)
  assert(sent.every(([id, usage]) => distinct.get(id) === usage))
  assert.equal((1 - distinct.size / sent.length).toFixed(2), '0.05')
  const counts = [...Map.groupBy(sent, ([, { tenant }]) => tenant).values()].map(({ length }) => length)
  assert.deepEqual([counts.length, (Math.max(...counts) / sent.length).toFixed(2)], [200, '0.17'])
})

test('the totals of a collection pass, and each kind of wrong total fails', async () => {
  const faults: ((first: DailyTotal) => DailyTotal[])[] = [
    (first) => [{ ...first, count: first.count + 1 }],
    (first) => [{ ...first, qty: first.qty - 1 }],
    (first) => [first, { ...first, at: '2030-01-01' }],
    (first) => [first, first],
    () => [],
  ]
  let change = (first: DailyTotal): DailyTotal[] => [first]
  await withSent(
    (store) => ({
      totals: async () => (await store.totals()).flatMap((total, i) => (i === 0 ? change(total) : total)),
    }),
    async (sender) => {
      await sender.verify()
      for (change of faults) await assert.rejects(sender.verify(), WrongResult)
    },
  )
})

test('a database that loses an event, or counts a repeat, fails', async () => {
  let calls = 0
  const faults: ((store: EventStore) => Partial<EventStore>)[] = [
    (store) => ({ createMany: (events) => store.createMany(events.slice(1)) }),
    (store) => ({ create: ([, usage]) => store.create([`call-${calls++}`, usage]) }),
  ]
  for (const fault of faults) await withSent(fault, (sender) => assert.rejects(sender.verify(), WrongResult))
})

test('the events of a failed call count once, whether or not it has stored them', async () => {
  const failure = new Error('no reply')
  let isFailing = false
  await withSent(
    (store) => ({
      async createMany(events) {
        await store.createMany(isFailing ? events.slice(5) : events)
        if (isFailing) throw failure
      },
    }),
    async (sender) => {
      isFailing = true
      await assert.rejects(sender.send(10), failure)
      isFailing = false
      await sender.verify()
    },
  )
})
