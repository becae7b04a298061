/** Small adjacent shards merge automatically after the configured cooldown, without client errors. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { type ProcessCluster, withCluster } from '../support/process-cluster.ts'

const WAIT_MS = 90_000

interface Operator {
  readonly id: string
  readonly kind: string
  readonly state: string
  readonly scheduler: string
  readonly error: string | null
}

async function admin<Document>(cluster: ProcessCluster, method: string, path: string, body: object): Promise<Document> {
  const answer = await cluster.http('s1', {
    method,
    path: `/admin/${path}`,
    body: JSON.stringify(body),
    hangMs: 45_000,
  })
  assert.ok(answer.status < 300, `${method} ${path}: ${answer.status} ${answer.body}`)
  return JSON.parse(answer.body.toString()) as Document
}

test('split shards merge automatically after the cooldown, down to the bootstrap count', async () => {
  await withCluster({ broker: ANY_BROKER, shards: 1 }, async (cluster) => {
    // A light load, so that no shard is too busy to merge on a fast machine.
    const load = cluster.load('merges', { keys: ['1', 'b', 'q', 'z'], clients: 4, thinkMsMax: 200 })
    // Its operators could conflict with the splits.
    await cluster.pauseScheduler('balance-leaders')
    for (const key of ['y', 'p', 'a']) {
      const [first] = await cluster.dataShards()
      const split = await admin<Operator>(cluster, 'POST', `shards/${first?.id}/split?wait=30s`, { key })
      assert.deepEqual([split.state, split.error], ['finished', null])
      await poll('the map has both halves', WAIT_MS, async () => (await cluster.dataShards())[0]?.end === key)
    }
    await poll('four shards', WAIT_MS, async () => (await cluster.dataShards()).length === 4)
    await admin(cluster, 'PATCH', 'config', { placement: { merge: { afterSplit: '1s' } } })
    await poll('one shard', WAIT_MS, async () => (await cluster.dataShards()).length === 1)
    // The map shows the last merge before its operator has finished.
    const merges = await poll('three merges that have ended', WAIT_MS, async () => {
      const { operators } = (await cluster.json('s1', '/admin/operators')) as { operators: readonly Operator[] }
      const ended = operators.filter(({ kind, state }) => kind === 'merge' && state !== 'running')
      return ended.length < 3 ? undefined : ended
    })
    assert.deepEqual(
      merges.map(({ state }) => state),
      ['finished', 'finished', 'finished'],
    )
    for (const { scheduler, error } of merges) assert.deepEqual([scheduler, error], ['merge', null])
    await load.succeed(50)
    await load.verify(cluster.readers())
  })
})
