/** The writes of a metering service to a partitioned collection, and how a shard map spreads them. */
import assert from 'node:assert/strict'
import { SeededRandom } from '../../src/base/index.ts'
import { type Client, FlotillaError } from '../../src/index.ts'
import { Collection } from '../../src/recipes/index.ts'
import { TEST_SEED } from './seed.ts'

/** 200 tenants with a Zipf distribution in name order. The busiest has a tenth of the writes. */
const TENANTS = Array.from({ length: 200 }, (_, rank) =>
  Array<string>(Math.round(1_000 / (rank + 2))).fill(`tenant-${String(rank).padStart(3, '0')}`),
).flat()

const PATIENT = { timeout: 60_000 }

interface Usage {
  readonly tenant: string
  readonly at: string
  readonly meter: string
  readonly qty: number
}

interface Placed {
  readonly start: string
  readonly end: string | undefined
  readonly replicas: readonly { readonly store: string }[]
}

function eventsIn(db: Client) {
  return new Collection(db, 'events', {
    partitionBy: 'tenant',
    indexes: { time: { fields: ['at'], types: { at: 'time' } } },
    totals: { daily: { by: ['at', 'meter'], per: { at: 'day' }, sum: ['qty'] } },
  })
}

function isOutage(error: unknown): true {
  if (error instanceof FlotillaError && (error.retryable || error.outcome === 'unknown')) return true
  throw error
}

export class MeteringLoad {
  readonly #random = new SeededRandom(TEST_SEED)
  readonly #tenants: readonly string[]
  readonly #totals = new Map<string, { count: number; sum: { qty: number } }>()
  /** The tenant of each acknowledged write. */
  readonly written: string[] = []
  repeats = 0
  #events: ReturnType<typeof eventsIn>
  #nowMs = Date.UTC(2027, 0, 1)

  /** Each write draws one of `tenants`. */
  constructor(db: Client, tenants: readonly string[] = TENANTS) {
    this.#events = eventsIn(db)
    this.#tenants = tenants
  }

  reconnect(db: Client): void {
    this.#events = eventsIn(db)
  }

  /** Creates this many events with one call, which is repeated after an outage, as a service would. */
  async send(count: number): Promise<void> {
    const entries = Array.from({ length: count }, () => this.#next())
    const [id, usage] = entries[0] ?? assert.fail()
    let call: Promise<unknown> =
      count === 1 ? this.#events.create(id, usage, PATIENT) : this.#events.createMany(entries, PATIENT)
    while (await call.then(() => false, isOutage)) {
      this.repeats++
      call = this.#events.createMany(entries, PATIENT)
    }
    for (const [, { tenant, qty }] of entries) {
      const { count, sum } = this.#totals.get(tenant) ?? { count: 0, sum: { qty: 0 } }
      this.#totals.set(tenant, { count: count + 1, sum: { qty: sum.qty + qty } })
      this.written.push(tenant)
    }
  }

  #next(): [string, Usage] {
    const random = this.#random
    const tenant = this.#tenants[random.below(this.#tenants.length)] as string
    const at = new Date(++this.#nowMs).toISOString()
    const id = `${random.below(1 << 30).toString(36)}-${this.#nowMs.toString(36)}`
    return [id, { tenant, at, meter: `meter-${random.below(3)}`, qty: 1 + random.below(9) }]
  }

  /** The shards that hold a part of the tenant's partition. */
  shardsOf(tenant: string, shards: readonly Placed[]): readonly Placed[] {
    const { prefix } = this.#events.partition(tenant)
    return shards.filter(({ start, end }) => start < `${prefix}\xff` && (end ?? '\xff') > prefix)
  }

  /**
   * For the writes after the first `from`, returns the busiest store's over the mean, and the share that commits in one
   * shard. A write to a divided partition counts for all of its shards.
   */
  spread(shards: readonly Placed[], stores: number, from: number): { busiestRatio: number; oneShardShare: number } {
    const writes = this.written.slice(from)
    const applied = new Map<string, number>()
    let inOneShard = 0
    for (const [tenant, { length }] of Map.groupBy(writes, (each) => each)) {
      const own = this.shardsOf(tenant, shards)
      if (own.length === 1) inOneShard += length
      for (const { store } of own.flatMap(({ replicas }) => replicas))
        applied.set(store, (applied.get(store) ?? 0) + length)
    }
    const mean = applied.values().reduce((sum, count) => sum + count) / stores
    return { busiestRatio: Math.max(...applied.values()) / mean, oneShardShare: inOneShard / writes.length }
  }

  /** Compares each tenant's total, records and index with its acknowledged writes. */
  async verify(): Promise<void> {
    for (const [tenant, total] of this.#totals) {
      const partition = this.#events.partition(tenant)
      const found = [await partition.total('daily'), await partition.count(), await partition.count({ index: 'time' })]
      assert.deepEqual(found, [total, total.count, total.count], tenant)
    }
  }
}
