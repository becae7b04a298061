/** Destructive commands ask on a terminal, and leave audit events. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { withCluster } from '../support/process-cluster.ts'
import { type RunOptions, run } from '../tools/run.ts'
import { temporaryFolder } from '../transfer/databases.ts'

const NO: RunOptions = { isTerminal: true, isInteractive: true, stdin: 'n\n' }

test('range deletes and fewer replicas are confirmed, and deletes and restores are audited', (t) =>
  withCluster({ broker: ANY_BROKER, shards: 1 }, async (cluster) => {
    const env = { FLOTILLA_ENDPOINT: `http://${cluster.address('s1')}`, XDG_STATE_HOME: temporaryFolder(t) }
    const flotilla = async (line: string, options: RunOptions = {}, exitCode = 0) => {
      const ran = await run(line.split(' '), { env, ...options })
      assert.equal(ran.exitCode, exitCode, ran.stderr)
      return ran
    }
    const counts = async (type: string) => {
      const { stdout } = await flotilla(`events --type ${type} -o ndjson`)
      return stdout
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line).data.keys)
    }
    const folder = temporaryFolder(t)
    for (const key of ['a1', 'a2', 'b', 'c', 'd']) await flotilla(`put ${key} v`)
    await flotilla(`backup ${folder}`)
    assert.match((await flotilla('delete-range a', NO, 1)).stderr, /\b2 keys/)
    assert.equal(JSON.parse((await flotilla('delete-range a')).stdout).deleted, 2)
    await flotilla('delete-range b -y', NO)
    await flotilla('delete-range c', { ...NO, stdin: 'y\n' })
    assert.deepEqual(await counts('range_deleted'), [1, 1, 2])
    await flotilla(`restore ${folder} --if-absent`)
    assert.deepEqual(await counts('restore_reported'), [4, 5])

    assert.match((await flotilla('config set placement.replicas 1', NO, 1)).stderr, /tolerated: 0/)
    assert.doesNotMatch((await flotilla('config history')).stdout, /placement\.replicas/)
    for (const value of ['3', 'null', '1 --dry-run']) await flotilla(`config set placement.replicas ${value}`, NO)
    await flotilla('config set placement.replicas 1')
  }))
