/** A backup starts again if the store that holds its snapshot dies and stays down. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { test } from 'node:test'
import { ANY_BROKER } from '../../tools/dev/cluster/broker-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { WAIT_MS } from '../support/cli/databases.ts'
import { run } from '../support/cli/run.ts'
import { assertExit } from '../support/cli/transfer-target.ts'
import { ProcessCluster } from '../support/process-cluster.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

test('a running and an interrupted backup both take a new snapshot', async (t) => {
  const cluster = await ProcessCluster.create({ broker: ANY_BROKER, shards: 1 })
  t.after(() => cluster.cleanUp())
  await cluster.startAll()
  const put = (store: string, key: string) =>
    cluster.http(store, { method: 'PUT', path: `/kv/${key}`, body: 'x'.repeat(1024 * 1024) })
  for (let key = 0; key < 8; key++) assert.equal((await put('s1', `${key}`)).status, 204)
  const leader = await poll('a leader', WAIT_MS, async () => (await cluster.dataShards())[0]?.leader ?? undefined)
  const survivor = cluster.ids.find((id) => id !== leader) ?? ''
  // The first gateway pins the snapshot on its own store.
  const backup = [
    '-e',
    `http://${cluster.address(leader)},http://${cluster.address(survivor)}`,
    '--timeout',
    '8s',
    'backup',
  ]
  const [interrupted, running] = [temporaryDirectory(t), temporaryDirectory(t)]
  assertExit(await run([...backup, interrupted], { onSignal: (stop) => stop('SIGINT') }), 130)
  const first = run([...backup, running, '--rate', '1MiB'])
  await poll('the backup begins', WAIT_MS, () => readdirSync(running).some((name) => name.endsWith('Z')))
  await cluster.kill9(leader)
  for (const ran of await Promise.all([first, run([...backup, interrupted])])) {
    assertExit(ran, 0)
    assert.equal(JSON.parse(ran.stdout).keys, 8)
  }
  assert.match((await first).stderr, /^warning: /)
  assert.deepEqual([readdirSync(running).length, readdirSync(interrupted).length], [1, 1])
})
