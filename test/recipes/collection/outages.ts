/** What the tests of collections under faults share. */
import { FlotillaError } from '../../../src/protocol/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { type TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'

/** Ignores the errors that an outage causes. */
export async function tolerating(call: () => Promise<unknown>): Promise<void> {
  try {
    await call()
  } catch (error) {
    if (!(error instanceof FlotillaError)) throw error
    if (!error.retryable && error.outcome !== 'unknown' && error.code !== 'SNAPSHOT_LOST') throw error
  }
}

export async function split(cluster: TestCluster, key: string): Promise<void> {
  await poll(`a split at ${key}`, WAIT_MS, async () => {
    const shards = cluster.runningStores().flatMap(({ map }) => map.map.shards)
    if (shards.some(({ start }) => start === key)) return true
    const shard = shards.find(({ start, end }) => start < key && (end === undefined || key < end))
    return (await cluster.split(shard?.id ?? 0, key)).length > 0
  })
}
