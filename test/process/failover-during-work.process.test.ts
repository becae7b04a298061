/** Range deletes, large atomic batches and queues keep their guarantees when a leader is killed during the work. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect, FlotillaError } from '../../src/index.ts'
import { Queue } from '../../src/recipes/index.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { shareCluster } from '../support/process-cluster.ts'

const ATTEMPTS_MAX = 100

const range = (length: number): number[] => Array.from({ length }, (_, i) => i)
const keyAt = (i: number): string => `k/${String(i).padStart(6, '0')}`

/** Each test requires that `k/` is empty when it begins. */
const withSharedCluster = shareCluster({ broker: ANY_BROKER, shards: 1 })

/** Connects to a follower's gateway. */
function withFollower(run: (db: Client, killLeader: () => Promise<void>) => Promise<void>): Promise<void> {
  return withSharedCluster(async (cluster) => {
    const leader = await poll('a leader', 60_000, async () => (await cluster.dataShards())[0]?.leader ?? undefined)
    await using db = await connect(`http://${cluster.address(cluster.ids.find((id) => id !== leader) ?? '')}`)
    await db.increment('other')
    await run(db, () => cluster.kill9(leader))
  })
}

async function retried<T>(call: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await call()
    } catch (error) {
      const isTransient = error instanceof FlotillaError && (error.retryable || error.outcome === 'unknown')
      if (!isTransient || attempt === ATTEMPTS_MAX) throw error
      await sleep(100)
    }
  }
}

test('an idempotent range delete reports the exact count across a failover', () =>
  withFollower(async (db, killLeader) => {
    for (const page of range(100))
      await db.batch(range(1_000).map((i) => ({ op: 'put', key: keyAt(1_000 * page + i), value: 'v', ttl: 3_600 })))
    const deleting = retried(() => db.deleteRange({ prefix: 'k/', idempotencyKey: 'delete-all' }))
    while ((await db.get(keyAt(0))) !== undefined);
    await killLeader()
    assert.equal(await deleting, 100_000)
    assert.equal(await retried(() => db.count({ prefix: '' })), 1)
  }))

test('each large atomic batch is applied exactly once across a failover', () =>
  withFollower(async (db, killLeader) => {
    const increments = range(5_000).map((i) => ({ op: 'increment', key: keyAt(i), delta: 1 }) as const)
    const batches = range(6).map((i) => retried(() => db.batch(increments, { atomic: true, idempotencyKey: `b${i}` })))
    await Promise.race(batches)
    await killLeader()
    await Promise.all(batches)
    const values: string[] = []
    for await (const { value } of db.scan({ prefix: 'k/' })) values.push(Buffer.from(value).toString())
    assert.deepEqual(values, Array(5_000).fill('6'))
  }))

test('a queue with 50 workers delivers every job across a failover', { timeout: 180_000 }, () =>
  withFollower(async (db, killLeader) => {
    const queue = new Queue(db, 'jobs')
    for (const i of range(300)) await queue.push(String(i))
    const seen = new Set<number>()
    let killed: Promise<void> | undefined
    const work = async (): Promise<void> => {
      for (;;) {
        const job = await queue.take({ ttl: 5, wait: 500 })
        if (job === undefined) {
          if (Object.values(await queue.counts()).every((count) => count === 0)) return
          continue
        }
        seen.add(Number(Buffer.from(job.value).toString()))
        if (seen.size >= 100) killed ??= killLeader()
        await retried(() => job.done())
      }
    }
    await Promise.all(range(50).map(() => retried(work)))
    await killed
    assert.deepEqual(seen, new Set(range(300)))
  }),
)
