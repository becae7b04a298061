/** The events on Flotilla: a collection that is partitioned by tenant, with a time index and a daily total. */
import { present } from '../../src/base/index.ts'
import { type Client, FlotillaError } from '../../src/index.ts'
import { Collection } from '../../src/recipes/index.ts'
import { type DailyTotal, type EventStore, TENANTS, type Usage } from './sender.ts'

function collectionOf(db: Client) {
  return new Collection<Usage>(db, 'events', {
    partitionBy: 'tenant',
    indexes: { time: { fields: ['at'], types: { at: 'time' } } },
    totals: { daily: { by: ['at', 'meter'], per: { at: 'day' }, sum: ['qty'] } },
  })
}

export function collectionEvents(db: Client): EventStore {
  const events = collectionOf(db)
  return {
    async create([id, usage]) {
      try {
        await events.create(id, usage)
      } catch (error) {
        if (!(error instanceof FlotillaError && error.reason === 'record-exists')) throw error
      }
    },
    createMany: (batch) => events.createMany(batch),
    async totals() {
      const totals: DailyTotal[] = []
      for await (const tenant of events.partitions()) {
        let cursor: string | undefined
        do {
          const page = await events.partition(tenant).groups('daily', { cursor })
          for (const { group, count, sum } of page.items)
            totals.push({ tenant, at: String(group.at), meter: String(group.meter), count, qty: sum.qty })
          cursor = page.cursor
        } while (cursor !== undefined)
      }
      return totals
    },
  }
}

/** Returns the ascending keys that divide the tenants equally among `shards`, and cut no partition. */
export function splitKeys(db: Client, shards: number): string[] {
  const events = collectionOf(db)
  const prefixes = TENANTS.map((tenant) => events.partition(tenant).prefix).sort()
  return Array.from({ length: shards - 1 }, (_, i) =>
    present(prefixes[Math.floor(((i + 1) * prefixes.length) / shards)], 'a partition'),
  )
}
