/** Generates usage events, sends them at least once, and keeps the daily totals that the database must arrive at. */
import { present, type SeededRandom } from '../../src/base/index.ts'
import { ZIPFIAN_THETA, ZipfianChooser } from '../load/index.ts'
import { WrongResult } from '../operating-error.ts'

export const TENANTS = Array.from({ length: 200 }, (_, i) => `tenant-${i}`)

const METERS = ['api', 'egress', 'storage']
const QUANTITY_MAX = 1000
const REPEATS_PER_MILLE = 50
/** A repeat is one of this many most recently acknowledged events. */
const REPEAT_WINDOW = 100_000
/** Shortly before midnight, so that even a short run covers two days. */
const EPOCH_MS = Date.UTC(2024, 0, 1, 23, 59)
const EVENT_INTERVAL_MS = 1000

export interface Usage {
  readonly tenant: string
  /** ISO text in UTC. */
  readonly at: string
  readonly meter: string
  readonly qty: number
}

export type UsageEvent = readonly [id: string, usage: Usage]

/** `at` begins with the day, and `qty` is the sum. */
export interface DailyTotal extends Usage {
  readonly count: number
}

/** A write atomically stores an event, indexes it and adds it to its total. It ignores an event that already exists. */
export interface EventStore {
  create(event: UsageEvent): Promise<unknown>
  createMany(events: readonly UsageEvent[]): Promise<unknown>
  totals(): Promise<readonly DailyTotal[]>
}

export class Sender {
  readonly #store: EventStore
  readonly #random: SeededRandom
  readonly #tenants: ZipfianChooser
  readonly #expected = new Map<string, { count: number; qty: number }>()
  /** A ring buffer. */
  readonly #recent: UsageEvent[] = []
  /** The events of failed calls, which may or may not be stored. */
  readonly #unacknowledged: (readonly UsageEvent[])[] = []
  #generated = 0
  #acknowledged = 0

  constructor(store: EventStore, random: SeededRandom) {
    this.#store = store
    this.#random = random
    this.#tenants = new ZipfianChooser(TENANTS.length, ZIPFIAN_THETA, random)
  }

  /** Sends `count` events in one call. Rejects with the database's error. */
  async send(count: number): Promise<void> {
    const events = Array.from({ length: count }, () => this.#repeat() ?? this.#generate())
    try {
      await (count === 1 ? this.#store.create(present(events[0], 'an event')) : this.#store.createMany(events))
    } catch (error) {
      this.#unacknowledged.push(events)
      throw error
    }
    for (const event of events) this.#recent[this.#acknowledged++ % REPEAT_WINDOW] = event
  }

  /** Rejects with `WrongResult` unless the totals count each event exactly once. No `send` may be in progress. */
  async verify(): Promise<void> {
    for (const events of this.#unacknowledged.splice(0)) await this.#store.createMany(events)
    const remaining = new Map(this.#expected)
    for (const total of await this.#store.totals()) {
      const group = groupOf(total)
      const { count, qty } = remaining.get(group) ?? { count: 0, qty: 0 }
      if (total.count !== count || total.qty !== qty) {
        const found = `the count ${total.count} and the sum ${total.qty}`
        throw new WrongResult(`the total of ${group} must have the count ${count} and the sum ${qty}, but has ${found}`)
      }
      remaining.delete(group)
    }
    const [missing] = remaining.keys()
    if (missing !== undefined) throw new WrongResult(`the total of ${missing} is missing`)
  }

  #repeat(): UsageEvent | undefined {
    return this.#random.chance(REPEATS_PER_MILLE) ? this.#random.pick(this.#recent) : undefined
  }

  #generate(): UsageEvent {
    const number = this.#generated++
    const usage = {
      tenant: present(TENANTS[this.#tenants.next()], 'a tenant'),
      at: new Date(EPOCH_MS + number * EVENT_INTERVAL_MS).toISOString(),
      meter: present(this.#random.pick(METERS), 'a meter'),
      qty: this.#random.between(1, QUANTITY_MAX),
    }
    const group = groupOf(usage)
    const { count, qty } = this.#expected.get(group) ?? { count: 0, qty: 0 }
    this.#expected.set(group, { count: count + 1, qty: qty + usage.qty })
    // Ids arrive in random order, as UUIDs do. The number makes them unique.
    return [`${this.#random.bits().toString(16)}-${number}`, usage]
  }
}

function groupOf({ tenant, at, meter }: Usage): string {
  return `${tenant}/${at.slice(0, 'YYYY-MM-DD'.length)}/${meter}`
}
