/**
 * The shop of `bench/shop/` with 200 callers, beside queue workers, watchers, snapshot readers, a continuous backup and
 * a move. No request may fail, no caller may starve, and records and indexes must agree: in snapshots, in restore
 * points and at the end. It runs in virtual time and on real processes.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { PAGE_ORDERS, Shop } from '../../bench/shop/application.ts'
import { flotillaOrders, pageReader } from '../../bench/shop/flotilla-orders.ts'
import { KEY_PREFIXES, type Order, rowsOf } from '../../bench/shop/orders.ts'
import { present, SeededRandom } from '../../src/base/index.ts'
import type { Client, Snapshot } from '../../src/index.ts'
import { Queue } from '../../src/recipes/index.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { TEST_SEED } from './seed.ts'

export const SHOP_PREFIX = 'order/'
/** These keys give the records and each index a shard of their own. */
export const SHOP_SPLIT_KEYS = [KEY_PREFIXES.byStatus, KEY_PREFIXES.records] as const

const CALLERS = 200
const SNAPSHOT_READERS = 10
const PRODUCERS = 2
const WORKERS = 2
/** A caller starves if it completes less than this share of the operations of its median peer. */
const FAIR_SHARE_MIN = 1 / 3
const WAIT_MS = 120_000

/** Values by key. */
export type Contents = Map<string, string>

export interface RunningBackup {
  /** Waits for a restore point that has every earlier write. */
  nextPoint(): Promise<void>
  /** Ends the backup, and returns the shop's keys at several of its points. The newest point is last. */
  stop(): Promise<readonly Contents[]>
}

/** A cluster that is split at `SHOP_SPLIT_KEYS`. */
export interface ShopSite {
  /** The callers are divided among these. */
  readonly clients: readonly Client[]
  readonly orders: number
  /** The run lasts until the move has ended, and half of the callers have completed this many operations. */
  readonly operationsPerCaller: number
  /** A step that takes longer is a failure, so that a whole group cannot starve. Only virtual time can have a limit. */
  readonly stepMsMax?: number
  startBackup(): RunningBackup
  /** Moves the replica that leads the records to another store. */
  move(): Promise<void>
}

export async function runBusyShop(site: ShopSite): Promise<void> {
  const clientOf = (i: number): Client => present(site.clients[i % site.clients.length], 'a client')
  const random = new SeededRandom(TEST_SEED)
  const size = { orders: site.orders, customers: site.orders / PAGE_ORDERS }
  const stores = site.clients.map(flotillaOrders)
  const anyStore = () => present(random.pick(stores), 'a client')
  const shop = new Shop(
    {
      create: (order) => anyStore().create(order),
      get: (id) => anyStore().get(id),
      update: (id) => anyStore().update(id),
      page: (customerId) => anyStore().page(customerId),
    },
    size,
    random,
  )
  await shop.load(CALLERS)

  const tasks = new Tasks(site.stepMsMax)
  const backup = site.startBackup()
  const watchers = Object.values(KEY_PREFIXES).map((prefix, i) => watch(tasks, clientOf(i), prefix))
  const jobs = { pushed: 0, done: [] as number[] }
  for (let i = 0; i < WORKERS; i++) {
    const onError = (error: unknown): void => tasks.fail(error)
    const handle = async ({ value }: { readonly value: Uint8Array }): Promise<void> => {
      await shop.run('update')
      jobs.done.push(Number(Buffer.from(value).toString()))
    }
    tasks.follow((signal) => new Queue(clientOf(i), 'jobs').work(handle, { concurrency: 4, signal, onError }))
  }
  const groups = {
    callers: tasks.repeat(CALLERS, () => shop.run(shop.draw())),
    producers: tasks.repeat(PRODUCERS, (i) => new Queue(clientOf(i), 'jobs').push(String(jobs.pushed++))),
    'snapshot readers': tasks.repeat(SNAPSHOT_READERS, async (i) => {
      await using snapshot = await clientOf(i).snapshot({ prefix: SHOP_PREFIX })
      await checkPage(snapshot, random.below(size.customers))
    }),
  }
  try {
    await backup.nextPoint()
    await site.move()
    await backup.nextPoint()
    while (median(groups.callers) < site.operationsPerCaller && tasks.failures.length === 0) await sleep(100)
    await tasks.stopRepeating()
    assert.deepEqual(tasks.failures, [])
    for (const [name, counts] of Object.entries(groups)) {
      const [fewest, usual] = [Math.min(...counts), median(counts)]
      assert.ok(fewest >= Math.max(2, FAIR_SHARE_MIN * usual), `one of the ${name} completed ${fewest}, not ${usual}`)
    }
    await poll('the jobs are done', WAIT_MS, () => jobs.done.length >= jobs.pushed || tasks.failures.length > 0)

    const contents = await contentsOf(clientOf(0), SHOP_PREFIX)
    assert.equal(checkIndexes(contents), shop.ordersBegun)
    await poll('the watchers have seen every change', WAIT_MS, () => {
      assert.deepEqual(new Map(watchers.flatMap((seen) => [...seen])), contents)
      return true
    })
    await backup.nextPoint()
    const points = await backup.stop()
    assert.ok(new Set(points.map(checkIndexes)).size > 1, 'no restore point was taken under load')
    assert.deepEqual(points.at(-1), contents)
  } finally {
    await tasks.stop()
  }
  assert.deepEqual(tasks.failures, [])
  assert.deepEqual(
    jobs.done.sort((a, b) => a - b),
    Array.from({ length: jobs.pushed }, (_, job) => job),
  )
}

/** The concurrent parts of the application, and their failures. */
class Tasks {
  readonly failures: string[] = []
  readonly #repeating: Promise<void>[] = []
  readonly #following: Promise<void>[] = []
  readonly #stopped = new AbortController()
  readonly #stepMsMax: number
  #repeats = true

  constructor(stepMsMax = Number.POSITIVE_INFINITY) {
    this.#stepMsMax = stepMsMax
  }

  fail(error: unknown): void {
    this.failures.push(`${Object(error).code}: ${error}`)
  }

  /** Starts callers that repeat `step`. Returns their numbers of completed steps, which keep growing. */
  repeat(callers: number, step: (caller: number) => Promise<unknown>): readonly number[] {
    const counts: number[] = Array(callers).fill(0)
    const call = async (caller: number): Promise<void> => {
      for (let count = 1; this.#repeats; count++) {
        const startedMs = performance.now()
        await step(caller)
        const tookMs = performance.now() - startedMs
        assert.ok(tookMs <= this.#stepMsMax, `a step of one of ${callers} callers took ${tookMs} ms`)
        counts[caller] = count
      }
    }
    for (const caller of counts.keys()) this.#repeating.push(call(caller).catch((error: unknown) => this.fail(error)))
    return counts
  }

  /** Starts a task that must run until it is aborted. */
  follow(run: (signal: AbortSignal) => Promise<void>): void {
    const { signal } = this.#stopped
    const ended = (error: unknown = 'a task has ended early'): void => {
      if (!signal.aborted) this.fail(error)
    }
    this.#following.push(run(signal).then(ended, ended))
  }

  async stopRepeating(): Promise<void> {
    this.#repeats = false
    await Promise.all(this.#repeating)
  }

  async stop(): Promise<void> {
    await this.stopRepeating()
    this.#stopped.abort()
    await Promise.all(this.#following)
  }
}

/** Returns a copy of the prefix, which a watch keeps current. */
function watch(tasks: Tasks, db: Client, prefix: string): Contents {
  const seen: Contents = new Map()
  tasks.follow(async (signal) => {
    for await (const event of db.text().watch({ prefix, initial: true, signal })) {
      assert.notEqual(event.type, 'restart')
      if (event.type === 'put') seen.set(event.key, event.value)
      else if (event.type === 'delete') seen.delete(event.key)
    }
  })
  return seen
}

/** Each entry of the page must have its record, and each record its entry in the status index. */
async function checkPage(snapshot: Snapshot, customerId: number): Promise<void> {
  const orders = await pageReader(snapshot)(customerId)
  assert.equal(orders.filter((order) => order?.customerId === customerId).length, PAGE_ORDERS)
  const entries = orders.map((order) => rowsOf(present(order, 'an order'))[2])
  assert.deepEqual(
    await snapshot.text().getMany(entries.map(({ key }) => key)),
    entries.map(({ value }) => value),
  )
}

export async function contentsOf(db: Client, prefix: string): Promise<Contents> {
  const contents: Contents = new Map()
  for await (const { key, value } of db.text().scan({ prefix })) contents.set(key, value)
  return contents
}

/** The keys must be exactly the records and their entries. Returns the number of records. */
function checkIndexes(contents: Contents): number {
  const records = [...contents].filter(([key]) => key.startsWith(KEY_PREFIXES.records))
  const rows = records.flatMap(([, value]) => rowsOf(JSON.parse(value) as Order))
  assert.deepEqual(contents, new Map(rows.map(({ key, value }) => [key, value])))
  return records.length
}

function median(counts: readonly number[]): number {
  return counts.toSorted((a, b) => a - b)[counts.length >> 1] ?? 0
}
