/** Steps that make a store catch up from Raft snapshots. The cluster must use `SHORT_LOGS`. */
import assert from 'node:assert/strict'
import { poll } from '../../tools/dev/cluster/poll.ts'
import type { ProcessCluster } from '../support/process-cluster.ts'

const WAIT_MS = 60_000

export const SHORT_LOGS = { compactEntries: 50 }

type Values = ReadonlyMap<string, string>

/** Writes until the running stores have compacted the entries that a stopped store needs. Returns the last values. */
export async function writeUntilCompacted(cluster: ProcessCluster): Promise<Values> {
  const keys = await cluster.keysPerShard(150, '.bulk')
  const shards = await cluster.dataShards()
  const values = new Map<string, string>()
  let round = 0
  const writeRound = async (): Promise<void> => {
    round++
    for (const key of keys) values.set(key, `${key} ${round}`.padEnd(2_000))
    await Promise.all([...values].map(([key, value]) => cluster.put(key, value)))
  }
  const indexes = (field: 'firstIndex' | 'lastIndex'): Promise<number[]> =>
    Promise.all(
      cluster.running.flatMap((store) =>
        shards.map(async ({ id }) => Number((await cluster.replica(store, id))[field])),
      ),
    )

  await writeRound()
  const missed = await indexes('lastIndex')
  await poll('the logs are compacted', WAIT_MS, async () => {
    await writeRound()
    return (await indexes('firstIndex')).every((first, position) => first > Number(missed[position]))
  })
  return values
}

export async function untilSnapshotsInstalled(cluster: ProcessCluster, store: string): Promise<void> {
  await poll(`${store} has installed a snapshot of every data shard`, WAIT_MS, async () => {
    const groups = cluster.logged(store, 'snapshot_installed').map((line) => JSON.parse(line).group)
    return (await cluster.dataShards()).every(({ id }) => groups.includes(id))
  })
}

/** Waits until the store's own replicas have applied the values. */
export async function untilApplied(cluster: ProcessCluster, store: string, values: Values): Promise<void> {
  for (const [key, value] of values) {
    await poll(`${store} has ${key}`, WAIT_MS, async () => {
      const { body, headers } = await cluster.http(store, { method: 'GET', path: `/kv/${key}?consistency=stale` })
      assert.equal(body.toString(), value)
      assert.match(String(headers['flotilla-staleness-ms']), /^\d+$/)
      return true
    })
  }
}
