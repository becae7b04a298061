/** Stores join, leave and fail under load. Replicas move automatically, without client errors. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { type ProcessCluster, withCluster } from '../support/process-cluster.ts'

const WAIT_MS = 90_000
/** Three stores bootstrap the cluster, and the fourth joins. */
const OPTIONS = {
  broker: ANY_BROKER,
  stores: 4,
  config: {
    cluster: { id: 'stores', bootstrap: { stores: ['s1', 's2', 's3'], replicas: 3, shards: 4 } },
    placement: { downAfter: '5s' },
  },
} as const

/** A store that is not among the initial members warns, in case that is a mistake. */
const JOINS = /store\.id .*cluster\.bootstrap\.stores/

async function replicasOn(cluster: ProcessCluster, id: string): Promise<number> {
  const { shards } = await json<{ shards: readonly { replicas: readonly { store: string }[] }[] }>(cluster, 'shards')
  return shards.filter(({ replicas }) => replicas.some(({ store }) => store === id)).length
}

async function json<Document>(cluster: ProcessCluster, path: string, method = 'GET'): Promise<Document> {
  const answer = await cluster.http('s1', { method, path: `/admin/${path}`, body: '' })
  assert.ok(answer.status < 300, `${path}: ${answer.status} ${answer.body}`)
  return JSON.parse(answer.body.toString()) as Document
}

/** Runs an operator and returns its final state. */
async function operate(cluster: ProcessCluster, path: string): Promise<string> {
  const { id } = await json<{ id: string }>(cluster, path, 'POST')
  return await poll(`${path} ends`, WAIT_MS, async () => {
    const { state, error } = await json<{ state: string; error: string | null }>(cluster, `operators/${id}`)
    if (state === 'running') return undefined
    assert.equal(error, null)
    return state
  })
}

test('a store joins, another loses its volume and rejoins under its id, and the first is decommissioned', async () => {
  const expectedErrors = [JOINS, /store_down/, /flotilla store forget/]
  await withCluster({ ...OPTIONS, expectedErrors }, async (cluster) => {
    const load = cluster.load('volume', { keys: await cluster.keysPerShard(3), clients: 8 })
    for (const name of ['balance-replicas', 'repair', 'drain'] as const) await cluster.resumeScheduler(name)
    await poll('s4 has its share', WAIT_MS, async () => (await replicasOn(cluster, 's4')) >= 2)
    await load.succeed(100)
    await cluster.kill9('s2')
    cluster.wipe('s2')
    const refused = cluster.start('s2')
    assert.equal((await refused.ended(WAIT_MS)).code, 1)
    assert.match(refused.output(), /flotilla store decommission s2.*flotilla store forget s2$/m)
    assert.equal(await operate(cluster, 'stores/s2/decommission'), 'finished')
    await json(cluster, 'nodes/s2', 'DELETE')
    await cluster.restart('s2')
    assert.equal(await operate(cluster, 'stores/s4/drain'), 'finished')
    // Only now can the other stores take all replicas of the fourth.
    assert.equal(await operate(cluster, 'stores/s4/decommission'), 'finished')
    assert.equal(await replicasOn(cluster, 's2'), (await cluster.shards()).length)
    assert.equal(await replicasOn(cluster, 's4'), 0)
    assert.equal((await json<{ state: string }>(cluster, 'stores/s4')).state, 'gone')
    assert.equal((await cluster.stop('s4')).code, 0)
    await load.succeed(100)
    await load.verify(cluster.readers())
  })
})

test('a store that is paused while it is forgotten exits when it continues, and so does its restart', async () => {
  await withCluster({ ...OPTIONS, expectedErrors: [JOINS, /store_down/, /forgotten/] }, async (cluster) => {
    await cluster.resumeScheduler('drain')
    assert.equal(await operate(cluster, 'stores/s4/decommission'), 'finished')
    cluster.pause('s4')
    await json(cluster, 'nodes/s4', 'DELETE')
    cluster.continue('s4')
    assert.equal((await cluster.process('s4').ended(WAIT_MS)).code, 1)
    const restarted = cluster.start('s4')
    assert.equal((await restarted.ended(WAIT_MS)).code, 1)
    assert.match(restarted.output(), /empty directory/)
    const { stores } = await json<{ stores: readonly { id: string }[] }>(cluster, 'stores')
    assert.deepEqual(
      stores.map(({ id }) => id),
      ['s1', 's2', 's3'],
    )
  })
})
