/**
 * Recovery from permanent quorum loss on real processes, following docs/operations/recovery.md. A lost store that
 * returns with its old data is fenced.
 */
import assert from 'node:assert/strict'
import { cpSync, renameSync } from 'node:fs'
import { test } from 'node:test'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { withCluster } from '../support/process-cluster.ts'
import { fill, flotilla, left } from './recovery-steps.ts'

const WAIT_MS = 60_000
const GIVEN_UP = /store s\d .*permanently fenced/

test('after losing two of three stores, the survivor keeps its data and a lost store is fenced', async () => {
  await withCluster({ broker: ANY_BROKER, expectedErrors: [GIVEN_UP] }, async (cluster) => {
    const values = await fill(cluster)
    await poll('s1 has everything', WAIT_MS, async () => (await left(cluster)).size === values.size)
    await cluster.kill9('s2', 's3')
    const copy = `${cluster.directory('s2')}-copy`
    cpSync(cluster.directory('s2'), copy, { recursive: true })
    for (const id of ['s2', 's3']) cluster.wipe(id)
    const looked = await flotilla(cluster, 'recover', 'plan', '--dir', copy)
    assert.match(looked.stderr, /\(store s2\) has (no data|\d+ more entries)/)

    const status = await poll('shards without a quorum are seen', WAIT_MS, async () => {
      const ran = await flotilla(cluster, 'status', '-o', 'table')
      return ran.stdout.includes('recover plan') ? ran : undefined
    })
    assert.equal(status.exitCode, 5)
    const plan = await flotilla(cluster, 'recover', 'plan', '-o', 'table')
    assert.equal(plan.exitCode, 5, plan.stderr)
    assert.match(plan.stdout.replaceAll(/\s+/g, ' '), /5 of 5 shards have lost .* flotilla recover apply --lost s2,s3/)
    assert.deepEqual(await left(cluster), values)
    const early = await flotilla(cluster, 'recover', 'apply', '-y')
    assert.equal(early.exitCode, 1)
    assert.match(early.stderr, /OPERATOR_CONFLICT.*--lost s2,s3/s)

    const applied = await flotilla(cluster, 'recover', 'apply', '--lost', 's2,s3', '-y')
    assert.equal(applied.exitCode, 0, applied.stderr)
    const again = await flotilla(cluster, 'recover', 'apply', '--lost', 's2,s3', '-y')
    assert.equal(again.exitCode, 0, again.stderr)
    for (const [key, value] of values) {
      const { body } = await cluster.http('s1', { method: 'GET', path: `/kv/${key}` })
      assert.equal(body.toString('utf8'), value)
      assert.equal((await cluster.http('s1', { method: 'PUT', path: `/kv/${key}`, body: 'after' })).status, 204)
    }
    const { reports } = (await cluster.json('s1', '/admin/recovery')) as { reports: { lost: string[] }[] }
    assert.deepEqual(reports.at(-1)?.lost, ['s2', 's3'])
    const events = (await cluster.json('s1', '/events?type=shard_renewed')) as { events: unknown[] }
    assert.equal(events.events.length, 5)

    // Start a lost store from its old disk. It must neither serve nor change anything.
    renameSync(copy, cluster.directory('s2'))
    const exit = await cluster.start('s2').ended(WAIT_MS)
    assert.equal(exit.code, 1)
    assert(
      cluster.process('s2').lines.some((line) => GIVEN_UP.test(line)),
      cluster.process('s2').output(),
    )
    await cluster.stop('s1')
    await cluster.restart('s1')
    const late = await cluster.start('s2').ended(WAIT_MS)
    assert.equal(late.code, 1)
    for (const key of values.keys())
      assert.equal((await cluster.http('s1', { method: 'GET', path: `/kv/${key}` })).body.toString('utf8'), 'after')
  })
})
