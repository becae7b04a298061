/** Shell aliases and store statistics against a live cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { StoreStats } from '../../src/index.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { withCluster } from '../support/process-cluster.ts'
import { run } from '../tools/run.ts'

test('the shells show events, RPCs and log entries, and the store reports its work', () =>
  withCluster({ stores: 3, shards: 1, broker: ANY_BROKER }, async (cluster) => {
    let leader = ''
    for (let i = 0; i < 10; i++)
      leader = String(
        (await cluster.http('s1', { method: 'PUT', path: '/kv/k', body: 'v' })).headers['flotilla-leader'],
      )
    const { throughput, latencyMs, commitsPerSecond, batchSize } = (await cluster.json(leader, '/stats')) as StoreStats
    for (const figure of [throughput.writesPerSecond, latencyMs.write.p99, commitsPerSecond, batchSize])
      assert(Number(figure) > 0)
    const type = async (stdin: string, shell = 'manager') => {
      const { stdout, stderr } = await run([shell, '-e', `http://${cluster.address(leader)}`], { stdin })
      assert.equal(stderr, '')
      return JSON.parse(stdout)
    }
    for (const line of ['events list 5', 'log 5']) assert.equal((await type(line)).events.length, 5)
    for (const rpc of ['AppendEntries', 'RequestVote'])
      await poll(`${rpc} is logged`, 30_000, async () => (await type(`events filter ${rpc}`)).calls[0]?.type === rpc)
    const { types, rpcs } = await type('events stats')
    assert(types.length > 0 && rpcs.calls > 0)
    assert.equal((await type('node register s9 127.0.0.1:7009 127.0.0.1:8009 --dry-run')).address, '127.0.0.1:8009')
    const [one, all] = [(await type('log 2', 'shell')).logs, (await type('log 5', 'shell')).logs]
    assert.deepEqual([one.length, one[0].shard, all.length, all.at(-1).logTail.length], [1, 2, 2, 5])
  }))
