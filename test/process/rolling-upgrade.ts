/**
 * A rolling upgrade from a release. Stores are replaced one at a time under load, while the mixed cluster splits
 * shards and moves leaders. The history must be linearizable.
 */
import assert from 'node:assert/strict'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { EarlierBuild } from '../support/earlier-build.ts'
import type { ProcessCluster } from '../support/process-cluster.ts'
import { withCluster } from '../support/process-cluster.ts'

async function operate(cluster: ProcessCluster, via: string, route: string, body: object): Promise<void> {
  // A lagging replica can delay the request, but it must succeed eventually.
  await poll(`${route} at ${via}`, 90_000, async () => {
    const response = await cluster.http(via, { method: 'POST', path: `${route}?wait=20s`, body: JSON.stringify(body) })
    assert.equal(JSON.parse(String(response.body)).state, 'finished', String(response.body))
    return true
  })
}

export async function upgradeFrom(commit: string): Promise<void> {
  const previous = new EarlierBuild(commit)
  const upgraded = new Set<string>()
  try {
    const commandOf = (store: string, file: string): string[] | undefined =>
      upgraded.has(store) ? undefined : previous.command(file)
    await withCluster({ broker: ANY_BROKER, commandOf }, async (cluster) => {
      const keys = await cluster.keysPerShard(2)
      const load = cluster.load('upgrade', { keys, clients: 8 })
      for (const id of cluster.ids) {
        await load.succeed(100)
        await cluster.stop(id)
        upgraded.add(id)
        await cluster.restart(id)
        // Exercise administrative requests between the two builds.
        for (const via of cluster.ids) {
          const [shard] = (await cluster.dataShards(via)).filter(({ leader }) => leader !== null)
          assert(shard !== undefined, `${via} knows no shard with a leader`)
          const to = shard.replicas.find(({ store }) => store !== shard.leader)?.store ?? ''
          await operate(cluster, via, `/admin/shards/${shard.id}/transfer-leader`, { store: to })
        }
        const [first] = await cluster.dataShards(id)
        assert(first !== undefined)
        const own = keys.find((key) => (first.start ?? '') < key && (first.end == null || key < first.end))
        // Each split shortens the first shard, so split keys must descend.
        const cut = `${own}.${9 - upgraded.size}`
        assert(own !== undefined, 'the first shard has no key to split at')
        await operate(cluster, id, `/admin/shards/${first.id}/split`, { key: cut })
        await load.succeed(100)
      }
      assert.equal(upgraded.size, cluster.ids.length)
      await poll('one identity on all stores', 30_000, async () => {
        const documents = await Promise.all(cluster.ids.map((id) => cluster.json(id, '/identity')))
        const identities = new Set(documents.map((document) => (document as { identity?: string }).identity))
        return identities.size === 1 && !identities.has(undefined)
      })
      await load.verify(cluster.readers())
    })
  } finally {
    previous.remove()
  }
}
