/**
 * A directory of `openStore` grows to three stores and then six, with the default settings, while a partitioned collection
 * is written as fast as the machine allows. `SPREADING_BATCH=100` writes with `createMany`, and `SPREADING_SECONDS=300`
 * keeps writing for that long after the last store's start.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect, openStore } from '../../src/index.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { delay } from '../../tools/dev/cluster/poll.ts'
import { ProcessCluster } from '../../tools/dev/cluster/process-cluster.ts'
import { MeteringLoad } from '../support/metering-load.ts'

const BATCH = Number(process.env.SPREADING_BATCH ?? 1)
const SECONDS_MIN = Number(process.env.SPREADING_SECONDS ?? 0)
const CALLERS = Math.ceil(256 / BATCH)
const WINDOW_MS = 15_000
const LIMIT_SECONDS = 300

test('a partitioned collection spreads over six stores by itself', async (t) => {
  const config = { cluster: { id: 'metering', join: true }, placement: { replicas: 3 } }
  const cluster = await ProcessCluster.create({ broker: ANY_BROKER, stores: 6, config })
  t.after(() => cluster.cleanUp())
  const start = async (ids: readonly string[]): Promise<void> => {
    for (const id of ids) cluster.start(id)
    await Promise.all(ids.map((id) => cluster.waitReady(id)))
  }
  const single = await openStore(cluster.directory('s1'))
  const load = new MeteringLoad(single)
  await load.send(2_000)
  await single.close()

  await start(cluster.ids.slice(0, 3))
  await using db = await connect(cluster.broker.url, { clusterId: config.cluster.id })
  load.reconnect(db)
  let isWriting = true
  const writing = Promise.all(
    Array.from({ length: CALLERS }, async () => {
      while (isWriting) await load.send(BATCH)
    }),
  )
  const write = () => Promise.race([writing, delay(WINDOW_MS)])
  try {
    do await write()
    while ((await cluster.dataShards()).some(({ replicas }) => replicas.length < 3))

    const startedMs = performance.now()
    const elapsedSeconds = (): number => Math.round((performance.now() - startedMs) / 1_000)
    await start(cluster.ids.slice(3))
    const entries = () => Promise.all(cluster.ids.map((id) => cluster.metric(id, 'raft_log_entries_total')))
    for (let isSpread = false; !isSpread || elapsedSeconds() < SECONDS_MIN;) {
      assert.ok(elapsedSeconds() < LIMIT_SECONDS, 'the writes have not spread')
      const before = await entries()
      const from = load.written.length
      await write()
      const writesPerSecond = ((load.written.length - from) * 1_000) / WINDOW_MS
      const applied = (await entries()).map((count, i) => count - (before[i] ?? 0))
      const shards = (await cluster.dataShards()).map(({ start = '', end, replicas }) => ({
        start: decodeURIComponent(start),
        end: end ? decodeURIComponent(end) : undefined,
        replicas,
      }))
      const { busiestRatio, oneShardShare } = load.spread(shards, applied.length, from)
      const entriesRatio = (Math.max(...applied) * applied.length) / applied.reduce((sum, count) => sum + count)
      t.diagnostic(
        `${elapsedSeconds()} s: ${writesPerSecond.toFixed(0)} writes/s in ${shards.length} shards, ` +
          `${(100 * oneShardShare).toFixed(1)}% in one; the busiest store applies ${busiestRatio.toFixed(2)} times ` +
          `the mean of writes, and ${entriesRatio.toFixed(2)} of log entries`,
      )
      isSpread = Math.max(busiestRatio, entriesRatio) <= 1.4 && oneShardShare >= 0.95
    }
  } finally {
    isWriting = false
    await writing
  }
  t.diagnostic(`${load.written.length} writes; ${load.repeats} calls were repeated`)
  await load.verify()
  cluster.assertQuiet()
})
