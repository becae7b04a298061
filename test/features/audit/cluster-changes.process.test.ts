/** Cluster changes outlive the store and the storeless gateway that took them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EventsDocument } from '../../../src/gateway/documents/index.ts'
import { ANY_BROKER } from '../../../tools/dev/cluster/broker-process.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { freePort } from '../../../tools/dev/cluster/ports.ts'
import { ProcessCluster } from '../../../tools/dev/cluster/process-cluster.ts'
import { TEST_TOKENS } from '../../../tools/dev/cluster/test-token.ts'
import { expectedChanges, listedChanges, makeChanges, succeed, WAIT_MS } from './cluster-changes.ts'

test('each change is listed once, before and after its store and its gateway have left', async (t) => {
  const config = { gateway: { tokens: TEST_TOKENS } }
  const cluster = await ProcessCluster.create({ broker: ANY_BROKER, stores: 4, shards: 1, config })
  t.after(() => cluster.cleanUp())
  await cluster.startAll()
  const [s1, s2] = [cluster.address('s1'), cluster.address('s2')]
  const listen = `127.0.0.1:${await freePort()}`
  const storeless = await cluster.startGateway('gateway', { gateway: { listen, tokens: TEST_TOKENS } })
  await makeChanges(s1, 'a', 2_000)
  await makeChanges(storeless.address, 'b', 3_000)
  const expected = expectedChanges('a', 'b')
  for (const address of [storeless.address, s1, s2]) assert.deepEqual(await listedChanges(address), expected)

  await storeless.process.stop()
  await succeed(s1, 'POST', '/admin/stores/s1/decommission')
  await poll('s1 is gone', WAIT_MS, async () => {
    return (await succeed<{ state: string }>(s2, 'GET', '/admin/stores/s1')).state === 'gone'
  })
  await cluster.stop('s1')
  for (const id of ['s2', 's3', 's4']) assert.deepEqual(await listedChanges(cluster.address(id)), expected)
  assert.deepEqual(await listedChanges(s2, '&store=s1'), expectedChanges('a'))
  const { events } = await succeed<EventsDocument>(s2, 'GET', '/events?type=admin_action,operator_finished&level=info')
  assert.deepEqual(
    events.filter(({ data }) => /decommission/.test(String(data.action ?? data.kind))).map(({ type }) => type),
    ['operator_finished', 'admin_action'],
  )
  cluster.assertQuiet()
})
