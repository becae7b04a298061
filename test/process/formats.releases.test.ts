/** Clusters that 0.1.0 founded serve every feature while an absent store keeps them below the newest format. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FORMAT_BASELINE, FORMAT_FIRST, FORMAT_READ } from '../../src/base/index.ts'
import type { StatusDocument } from '../../src/gateway/documents/index.ts'
import { connect } from '../../src/index.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { json } from '../../tools/dev/cluster/http.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { EarlierBuild, RELEASES, reasonToSkip } from '../support/earlier-build.ts'
import { type ProcessCluster, withCluster } from '../support/process-cluster.ts'

const WAIT_MS = 60_000

async function statusOf(cluster: ProcessCluster, id: string): Promise<StatusDocument> {
  return json(await cluster.http(id, { method: 'GET', path: '/admin/status' })) as StatusDocument
}

function untilFormat(cluster: ProcessCluster, id: string, format: number): Promise<unknown> {
  return poll(`format ${format}`, WAIT_MS, async () => (await statusOf(cluster, id)).format?.inUse === format)
}

/** Uses TTLs, idempotency keys, a transaction over two shards, an increment and a lock. */
async function useFeatures(cluster: ProcessCluster, id: string): Promise<void> {
  await using db = await connect(`http://${cluster.address(id)}`)
  const timeout = WAIT_MS
  await db.put('session', 'ann', { ttl: 600, idempotencyKey: 'k', timeout })
  const puts = ['alpha', 'zulu'].map((key) => ({ op: 'put', key, value: 'both' }) as const)
  await db.batch(puts, { atomic: true, timeout })
  assert.equal(await db.increment('n', 2, { timeout }), 2)
  await (await db.lock('lock', { ttl: 30 })).release()
  const values = await Promise.all(['old', 'session', 'alpha', 'zulu'].map((key) => db.text().get(key)))
  assert.deepEqual(values, ['kept', 'ann', 'both', 'both'])
}

test('an old cluster reaches the newest format when its last store returns', {
  skip: reasonToSkip(RELEASES['0.1.0']),
}, async (t) => {
  const [first, previous] = [new EarlierBuild(RELEASES['0.1.0']), new EarlierBuild(RELEASES['0.8.0'])]
  t.after(() => {
    first.remove()
    previous.remove()
  })

  /** Runs `use` on a stopped cluster of 0.1.0. `start` runs a store on this release, unless it is given a build. */
  type Start = (id: string, build?: EarlierBuild) => Promise<unknown>
  function withOldCluster(use: (cluster: ProcessCluster, start: Start) => Promise<void>): Promise<void> {
    const builds = new Map<string, EarlierBuild | undefined>(['s1', 's2', 's3'].map((id) => [id, first]))
    const commandOf = (id: string, file: string) => builds.get(id)?.command(file)
    return withCluster({ broker: ANY_BROKER, commandOf }, async (cluster) => {
      assert.equal((await cluster.http('s1', { method: 'PUT', path: '/kv/old', body: 'kept' })).status, 204)
      await Promise.all(cluster.ids.map((id) => cluster.stop(id)))
      await use(cluster, (id, build) => {
        builds.set(id, build)
        return cluster.restart(id)
      })
      await untilFormat(cluster, 's3', FORMAT_READ)
      await cluster.stop('s1')
      await using db = await connect(`http://${cluster.address('s3')}`)
      assert.equal(await db.increment('n', 1, { timeout: WAIT_MS }), 3)
    })
  }

  await t.test('after a full stop', () =>
    withOldCluster(async (cluster, start) => {
      await Promise.all(['s1', 's2'].map((id) => start(id)))
      await useFeatures(cluster, 's1')
      const pending = { format: FORMAT_READ, waitsFor: ['s3'] }
      assert.deepEqual((await statusOf(cluster, 's1')).format, { inUse: FORMAT_FIRST, pending })
      await start('s3')
    }),
  )

  await t.test('during a rolling upgrade from the previous release', () =>
    withOldCluster(async (cluster, start) => {
      await Promise.all(['s1', 's2'].map((id) => start(id, previous)))
      await untilFormat(cluster, 's1', FORMAT_BASELINE)
      await cluster.stop('s1')
      await start('s1')
      await useFeatures(cluster, 's1')
      await start('s3', previous)
    }),
  )
})
