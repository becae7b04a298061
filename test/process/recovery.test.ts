/**
 * Recovery from permanent quorum loss on real processes, following docs/operations/recovery.md. A lost store that
 * returns with its old data is fenced.
 */
import assert from 'node:assert/strict'
import { cpSync, renameSync } from 'node:fs'
import { test } from 'node:test'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { type ProcessCluster, withCluster } from '../support/process-cluster.ts'
import { type Ran, run } from '../tools/run.ts'

const WAIT_MS = 60_000
const GIVEN_UP = /store s\d .*permanently fenced/

/** The store that survives in every scenario. */
function survivorOf({ ids }: ProcessCluster): string {
  return ids.length === 3 ? 's1' : 's5'
}

function flotilla(cluster: ProcessCluster, ...words: readonly string[]): Promise<Ran> {
  return run(['-e', `http://${cluster.address(survivorOf(cluster))}`, ...words])
}

async function put(cluster: ProcessCluster, key: string, value: string): Promise<number> {
  return (await cluster.http('s1', { method: 'PUT', path: `/kv/${key}`, body: value })).status
}

async function fill(cluster: ProcessCluster): Promise<Map<string, string>> {
  const values = new Map((await cluster.keysPerShard(25)).map((key) => [key, `value of ${key}`]))
  await Promise.all([...values].map(async ([key, value]) => assert.equal(await put(cluster, key, value), 204)))
  return values
}

/** Reads the survivor's local data without a quorum, with a short timeout for the lost ranges. */
async function left(cluster: ProcessCluster): Promise<Map<string, string>> {
  const { stdout } = await flotilla(cluster, 'export', '--stale', '--timeout', '3s')
  const items = stdout
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line) as { readonly key: string; readonly value: string })
  return new Map(items.map(({ key, value }) => [key, value]))
}

async function lose(cluster: ProcessCluster, ...ids: readonly string[]): Promise<void> {
  await cluster.kill9(...ids)
  for (const id of ids) cluster.wipe(id)
}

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
      assert.equal(await put(cluster, key, 'after'), 204)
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

test('after losing three of five stores and the placement group, surviving shards serve and lost ones can restart empty', async () => {
  await withCluster({ broker: ANY_BROKER, stores: 5, shards: 8 }, async (cluster) => {
    const values = await fill(cluster)
    await lose(cluster, 's1', 's2', 's3')
    const had = await poll('what is left can be read', WAIT_MS, async () => {
      const found = await left(cluster)
      return found.size > 0 ? found : undefined
    })
    const lost = ['--lost', 's1,s2,s3', '-y'] as const
    const applied = await flotilla(cluster, 'recover', 'apply', ...lost)
    assert([0, 5].includes(applied.exitCode), applied.stderr)
    for (const [key, value] of had) {
      const { body } = await cluster.http('s5', { method: 'GET', path: `/kv/${key}` })
      assert.equal(body.toString('utf8'), value)
    }
    const begun = await flotilla(cluster, 'recover', 'apply', ...lost, '--begin-empty')
    assert.equal(begun.exitCode, 0, `${begun.stdout}${begun.stderr}`)
    for (const key of values.keys()) {
      await poll(`${key} can be written`, WAIT_MS, async () => {
        const answer = await cluster.http('s5', { method: 'PUT', path: `/kv/${key}`, body: 'after' })
        if (answer.status !== 204) throw new Error(answer.body.toString('utf8'))
        return true
      })
    }
    for (const key of values.keys())
      assert.equal((await cluster.http('s4', { method: 'GET', path: `/kv/${key}` })).body.toString('utf8'), 'after')
  })
})
