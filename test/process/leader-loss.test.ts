/**
 * The store that leads most shards is killed under load: the others take over, nothing is lost, and it catches up when
 * it returns.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ANY_BROKER, BROKER_KINDS } from '../../tools/dev/cluster/broker-process.ts'
import { http } from '../../tools/dev/cluster/http.ts'
import { delay, poll } from '../../tools/dev/cluster/poll.ts'
import { type ProcessCluster, withCluster } from '../support/process-cluster.ts'

/** Detects a failover that never completes. It is generous, because the machine may be busy. */
const FAILOVER_MS_MAX = 20_000

/** Milliseconds until a write has succeeded on every shard through a store that still runs. */
async function untilWritable(cluster: ProcessCluster, keys: readonly string[]): Promise<number> {
  const startedMs = performance.now()
  const [id = 's1'] = cluster.running
  const write = async (key: string): Promise<void> => {
    await poll(`a write of ${key} succeeds`, FAILOVER_MS_MAX, async () => {
      const answer = await http(cluster.address(id), {
        method: 'PUT',
        path: `/kv/${key}`,
        headers: { 'Flotilla-Timeout-Ms': '1000' },
        body: 'probe',
      })
      return answer.status === 204
    })
  }
  await Promise.all(keys.map(write))
  return performance.now() - startedMs
}

async function revisionsAt(cluster: ProcessCluster, id: string, keys: readonly string[]): Promise<string[]> {
  const answers = await Promise.all(
    keys.map((key) => cluster.http(id, { method: 'GET', path: `/kv/${key}?consistency=stale` })),
  )
  return answers.map(({ status, headers }) => `${status} ${headers.etag ?? ''}`)
}

for (const { kind, skip } of BROKER_KINDS) {
  test(`kill -9 of the busiest leader under load, and its return from the log (${kind})`, { skip }, async () => {
    await withCluster({ broker: kind }, async (cluster) => {
      const keys = await cluster.keysPerShard(5)
      const probes = await cluster.keysPerShard(1)
      const load = cluster.load('leader-loss', { keys, clients: 10 })
      await load.succeed(300)
      const victim = await cluster.busiestLeader()
      await cluster.kill9(victim)
      const tookMs = await untilWritable(
        cluster,
        probes.map((key) => `${key}.probe`),
      )
      console.log(`${kind}: writes succeed on every shard ${Math.round(tookMs)} ms after kill -9 (goal: 2000)`)
      await load.succeed(300)
      await cluster.restart(victim)
      await load.succeed(200)
      await load.verify(cluster.readers())
      const others = cluster.ids.filter((id) => id !== victim)
      const expected = await revisionsAt(cluster, others[0] ?? '', keys)
      await poll(`${victim} has what the others have`, 30_000, async () => {
        assert.deepEqual(await revisionsAt(cluster, victim, keys), expected)
        return true
      })
      assert.equal(cluster.logged(victim, 'snapshot_installed').length, 0, 'it came back from the log alone')
    })
  })
}

test('a store catches up from Raft snapshots after a long outage', async () => {
  const config = { raft: { compactEntries: 50 } }
  await withCluster({ broker: ANY_BROKER, config, shards: 2 }, async (cluster) => {
    const keys = await cluster.keysPerShard(5)
    const bulk = await cluster.keysPerShard(150)
    await cluster.leaders()
    await cluster.kill9('s3')
    const values = new Map<string, string>()
    for (let round = 0; round < 4; round++) {
      await Promise.all(
        bulk.map(async (key, position) => {
          const value = `${round}.${position}.${'x'.repeat(2_000)}`
          const id = position % 2 === 0 ? 's1' : 's2'
          await poll(`a write of ${key} succeeds`, 30_000, async () => {
            const answer = await cluster.http(id, { method: 'PUT', path: `/kv/${key}.bulk`, body: value })
            return answer.status === 204
          })
          values.set(`${key}.bulk`, value)
        }),
      )
      // Logs are compacted after a flush, which happens about once a second.
      await delay(1_100)
    }
    const load = cluster.load('snapshot', { keys, clients: 6 })
    await load.succeed(50)
    await cluster.restart('s3')
    await poll('s3 has installed a snapshot of every data shard', 60_000, () => {
      return cluster.logged('s3', 'snapshot_installed').length >= 2
    })
    await load.succeed(100)
    for (const [key, value] of values) {
      const answer = await cluster.http('s3', { method: 'GET', path: `/kv/${key}?consistency=stale` })
      assert.equal(answer.body.toString('utf8'), value, `a stale read of ${key} at s3`)
      assert.match(String(answer.headers['flotilla-staleness-ms']), /^\d+$/)
    }
    // From here on s3 is needed for every quorum, and soon to lead.
    const [victim = 's1'] = [...(await cluster.leaders())].filter(([id]) => id !== 's3').map(([id]) => id)
    await cluster.kill9(victim)
    await load.succeed(100)
    await load.verify(cluster.readers(['s3']))
    for (const [key, value] of values) {
      const answer = await cluster.http('s3', { method: 'GET', path: `/kv/${key}` })
      assert.equal(answer.body.toString('utf8'), value, `a read of ${key} at s3`)
    }
  })
})

test('kill -9 of all stores at once under load loses nothing that was acknowledged', async () => {
  await withCluster({ broker: ANY_BROKER }, async (cluster) => {
    const keys = await cluster.keysPerShard(6)
    const load = cluster.load('all-killed', { keys, clients: 12 })
    for (let round = 0; round < 2; round++) {
      await load.succeed(300)
      await cluster.kill9(...cluster.ids)
      await cluster.startAll()
    }
    await load.succeed(100)
    await load.verify(cluster.readers())
  })
})

test('a leader paused beyond the election timeout serves no stale read when it resumes', async () => {
  await withCluster({ broker: ANY_BROKER }, async (cluster) => {
    const keys = await cluster.keysPerShard(5)
    const load = cluster.load('paused', { keys, clients: 10 })
    for (let round = 0; round < 2; round++) {
      await load.succeed(150)
      const victim = await cluster.busiestLeader()
      // These reads are processed as soon as it resumes, while it still considers itself leader.
      cluster.pause(victim)
      await delay(3_000)
      cluster.continue(victim)
    }
    await load.succeed(200)
    await load.verify(cluster.readers())
  })
})
