/** The workloads of `bench features`. Each writes its data below a name of its own, and verifies its result. */
import { FlotillaLevel } from '../../src/adapters/level/index.ts'
import { LIMITS } from '../../src/base/index.ts'
import type { Client } from '../../src/index.ts'
import { Collection, Queue } from '../../src/recipes/index.ts'
import { OperatingError } from '../operating-error.ts'
import { type Order, orderMaker, padded } from '../shop/index.ts'

const CUSTOMERS = 500
const PUSHERS = 250
/** The keys from which the short reads choose. */
const READ_KEYS = 3_000
const ITERATED_KEYS = 10
const INDEXES = { customer: { fields: ['customerId'] }, number: { fields: ['id'], unique: true } } as const

export interface Prepared {
  /** The part that is measured. */
  run(): Promise<unknown>
  /** Throws unless the run, which returned `result`, has had its effect. */
  verify(result: unknown): Promise<void> | void
}

export interface Workload {
  readonly title: string
  /** The number of records, keys, jobs or calls, at a scale of 1. */
  readonly units: number
  prepare(db: Client, name: string, units: number): Promise<Prepared>
}

const orderOf = orderMaker(CUSTOMERS)

export const WORKLOADS = {
  'put-many': {
    title: '`putMany` with two indexes, per record',
    units: 10_000,
    async prepare(db, name, units) {
      const orders = new Collection<Order>(db, name, { indexes: INDEXES })
      const records = recordsOf(0, units)
      return { run: () => orders.putMany(records), verify: (written) => expect('records written', written, units) }
    },
  },
  build: {
    title: '`build` of an index, per record',
    units: 10_000,
    async prepare(db, name, units) {
      await new Collection<Order>(db, name, { indexes: INDEXES }).putMany(recordsOf(0, units))
      const orders = new Collection<Order>(db, name, { indexes: { ...INDEXES, status: { fields: ['status'] } } })
      return {
        run: () => orders.build(),
        verify: async () => expect('records indexed', await orders.count({ index: 'status' }), units),
      }
    },
  },
  clear: {
    title: '`clear` with two indexes, per record',
    units: 10_000,
    async prepare(db, name, units) {
      const orders = new Collection<Order>(db, name, { indexes: INDEXES })
      await orders.putMany(recordsOf(0, units))
      return {
        run: () => orders.clear(),
        async verify(deleted) {
          expect('records deleted', deleted, units)
          expect('keys left, with the definition', await db.count({ prefix: `${name}/` }), 1)
        },
      }
    },
  },
  purge: {
    title: '`purge`, per job',
    units: 10_000,
    async prepare(db, name, units) {
      const queue = new Queue(db, name)
      for (let pushed = 0; pushed < units; pushed += PUSHERS)
        await Promise.all(recordsOf(pushed, Math.min(units, pushed + PUSHERS)).map(([id]) => queue.push(id)))
      return {
        run: () => queue.purge(),
        async verify(purged) {
          expect('jobs purged', purged, units)
          expect('jobs left', (await queue.counts()).waiting, 0)
        },
      }
    },
  },
  count: {
    title: '`count`, per key',
    units: 100_000,
    async prepare(db, name, units) {
      const prefix = await putKeys(db, name, units)
      return { run: () => db.count({ prefix }), verify: (count) => expect('keys counted', count, units) }
    },
  },
  snapshot: {
    title: 'A snapshot with one get',
    units: 500,
    async prepare(db, name, units) {
      const prefix = await putKeys(db, name, READ_KEYS)
      const run = async (): Promise<number> => {
        let found = 0
        for (let i = 0; i < units; i++) {
          await using snapshot = await db.snapshot({ prefix })
          if ((await snapshot.get(prefix + padded(i % READ_KEYS))) !== undefined) found++
        }
        return found
      }
      return { run, verify: (found) => expect('keys found', found, units) }
    },
  },
  'level-iterator': {
    title: `A level iterator of ${ITERATED_KEYS} entries`,
    units: 500,
    async prepare(db, name, units) {
      const level = await openLevel(db, await putKeys(db, name, READ_KEYS + ITERATED_KEYS))
      const run = async (): Promise<number> => {
        let entries = 0
        for (let i = 0; i < units; i++) {
          const gte = padded((i * ITERATED_KEYS) % READ_KEYS)
          entries += (await level.iterator({ gte, limit: ITERATED_KEYS }).all()).length
        }
        return entries
      }
      return { run, verify: (entries) => expect('entries read', entries, units * ITERATED_KEYS) }
    },
  },
  'level-clear': {
    title: 'A level `clear` with a limit, per key',
    units: 30_000,
    async prepare(db, name, units) {
      const prefix = await putKeys(db, name, units + 1)
      const level = await openLevel(db, prefix)
      return {
        run: () => level.clear({ limit: units }),
        verify: async () => expect('keys left', await db.count({ prefix }), 1),
      }
    },
  },
} as const satisfies Record<string, Workload>

export type WorkloadName = keyof typeof WORKLOADS

function recordsOf(from: number, to: number): [id: string, order: Order][] {
  return Array.from({ length: to - from }, (_, i) => [padded(from + i), orderOf(from + i)])
}

/** Stores orders as plain keys, and returns their prefix. */
async function putKeys(db: Client, name: string, count: number): Promise<string> {
  const prefix = `${name}/`
  for (let from = 0; from < count; from += LIMITS.batchOpsMax) {
    const records = recordsOf(from, Math.min(count, from + LIMITS.batchOpsMax))
    const puts = records.map(([id, order]) => ({ op: 'put', key: prefix + id, value: JSON.stringify(order) }) as const)
    for (const result of await db.batch(puts)) if (!result.ok) throw result.error
  }
  return prefix
}

async function openLevel(db: Client, prefix: string): Promise<FlotillaLevel> {
  const level = new FlotillaLevel(db, { prefix })
  await level.open()
  return level
}

function expect(subject: string, actual: unknown, expected: number): void {
  if (actual !== expected) throw new OperatingError(`${subject}: ${actual} instead of ${expected}`)
}
