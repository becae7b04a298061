/** The runbook for differing replicas, on three processes under load, when only one replica has a write. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { openDataStore } from '../../src/storage/index.ts'
import { systemClock } from '../../src/system/adapters.ts'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { run } from '../support/cli/run.ts'
import { withCluster } from '../support/process-cluster.ts'

const SHARD = 2
const KEY = '0-acknowledged'

async function loseKey(directory: string): Promise<void> {
  const engine = { kind: 'classic-level', directory } as const
  const data = await openDataStore({ engine, overlayBytes: 1 << 20, clock: systemClock, onFatal: assert.ifError })
  data.delete(SHARD, KEY)
  data.setState(SHARD, data.state(SHARD) ?? assert.fail())
  await data.close()
}

test('a write that the majority has lost is reported, saved and restored', () =>
  withCluster({ broker: ANY_BROKER, shards: 2, expectedErrors: [/inconsistency.found/] }, async (cluster) => {
    const flotilla = async (exitCode: number, ...words: string[]): Promise<string> => {
      const ran = await run(['-e', cluster.address('s1'), '-o', 'table', ...words])
      assert.equal(ran.exitCode, exitCode, ran.stdout + ran.stderr)
      return ran.stdout
    }
    await cluster.put(KEY, 'value')
    await flotilla(0, 'check', 'consistency')
    for (const id of ['s1', 's2']) {
      await cluster.stop(id)
      await loseKey(cluster.directory(id))
      await cluster.restart(id)
    }
    const load = cluster.load('repair', { keys: await cluster.keysPerShard(3), clients: 4, thinkMsMax: 10 })
    await load.succeed(50)
    assert.match(await flotilla(1, 'check', 'consistency'), /0-acknowledged.*s2 lacks the key, s3 has revision 1/)
    assert.match(await flotilla(5, 'status'), /replicas-differ.*shard 2 \(s1, s2 \| s3\)/)
    const backup = await run(['-e', cluster.address('s1'), 'backup', `${cluster.directory('s1')}-backups`])
    assert.deepEqual([backup.exitCode, /^warning: .*replicas differ/.test(backup.stderr)], [0, true], backup.stderr)

    const file = `${cluster.directory('s1')}.ndjson`
    await flotilla(0, 'check', 'consistency', '--repair', '--keep', 's3', '--save', file)
    assert.equal(JSON.parse(readFileSync(file, 'utf8')).key, KEY)
    assert.match(await flotilla(0, 'status'), /oldest check \d+[sm] ago/)

    await cluster.kill9('s2')
    await cluster.restart('s2')
    await flotilla(0, 'check', 'consistency')
    await cluster.stop('s3')
    await load.succeed(50)
    assert.match(await flotilla(0, 'get', KEY), /value/)
    await load.verify(cluster.readers())
  }))
