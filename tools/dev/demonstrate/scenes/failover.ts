/** Measures the write outage after killing a store, and checks that a healthy cluster holds no elections. */
import { delay } from '../../cluster/poll.ts'
import { quantilesText } from '../latencies.ts'
import { checkedKeys, LOAD, type Scenario } from '../scenario.ts'
import { type Stage, seconds } from '../stage.ts'

const KILLS = 10
const SHARDS = 8
const TRY_EVERY_MS = 20
const GIVE_UP_MS = 30_000
const REST_MS = 3_000
const CALM_MS = 20_000
const MEDIAN_MS = 500
const WORST_MS = 1_000

export const failover: Scenario = {
  name: 'failover',
  shows: 'the write outage over ten store crashes, and the absence of elections without faults',
  stage: () => ({ stores: 3, shards: SHARDS, placement: { split: { bytes: '4GiB', opsPerSecond: 1_000_000 } } }),
  async play(stage, { clients }) {
    const load = stage.load(checkedKeys(32), { ...LOAD, clients })
    await delay(REST_MS)
    const before = await elections(stage)
    load.latencies.take()
    await delay(CALM_MS)
    const begun = (await elections(stage)) - before
    stage.claim(begun === 0, `${begun} elections in ${seconds(CALM_MS)} under load without faults`)
    stage.say(`meanwhile: ${quantilesText(load.latencies.take())}`)
    const outages: number[] = []
    for (let kill = 0; kill < KILLS; kill++) {
      // Query first, because the killed store may lead the placement group.
      const shards = await stage.dataShards()
      // Killing a store without leaders would cause no outage.
      const leading = [...new Set(shards.flatMap(({ leader }) => leader ?? []))].sort()
      const store = leading[kill % leading.length] ?? 's1'
      const keys = shards.map(({ start = '' }) => (start === '' ? '!' : start))
      await stage.cluster.kill9(store)
      outages.push(await untilWritable(stage, keys))
      await stage.cluster.restart(store)
      await stage.cluster.leaders()
      await delay(REST_MS)
    }
    outages.sort((a, b) => a - b)
    const median = outages[KILLS / 2] ?? 0
    const worst = outages[KILLS - 1] ?? 0
    stage.say(`one by one: ${outages.map(seconds).join(', ')}`)
    stage.claim(
      median <= MEDIAN_MS && worst <= WORST_MS,
      `every shard took writes again after ${seconds(median)} (median of ${KILLS} kills) and ${seconds(worst)} at worst (wanted: at most ${seconds(MEDIAN_MS)} and ${seconds(WORST_MS)})`,
    )
  },
}

/** Milliseconds until a write started after this call has succeeded for every key. */
async function untilWritable(stage: Stage, keys: readonly string[]): Promise<number> {
  const startedMs = performance.now()
  const waits = keys.map(async (key) => {
    let isWritten = false
    const attempt = async (): Promise<void> => {
      try {
        const [via = ''] = stage.cluster.running
        const path = `/kv/${encodeURIComponent(key)}`
        const { status } = await stage.cluster.http(via, { method: 'PUT', path, body: `${startedMs}` })
        if (status < 300) isWritten = true
      } catch {
        // The loop below keeps retrying.
      }
    }
    while (!isWritten && performance.now() - startedMs < GIVE_UP_MS) {
      void attempt()
      await delay(TRY_EVERY_MS)
    }
  })
  await Promise.all(waits)
  return performance.now() - startedMs
}

async function elections(stage: Stage): Promise<number> {
  const counts = await Promise.all(
    stage.cluster.running.map(async (id) => {
      const page = (await stage.cluster.http(id, { method: 'GET', path: '/metrics' })).body.toString('utf8')
      return Number(/^raft_leader_elections_total (\S+)/m.exec(page)?.[1] ?? Number.NaN)
    }),
  )
  return counts.reduce((sum, count) => sum + count, 0)
}
