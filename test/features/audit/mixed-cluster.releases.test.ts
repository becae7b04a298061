/** The audit log and the hashes of revoked tokens during a rolling upgrade from 0.8.0. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EventsDocument } from '../../../src/gateway/documents/index.ts'
import { ANY_BROKER } from '../../../tools/dev/cluster/broker-process.ts'
import { json } from '../../../tools/dev/cluster/http.ts'
import { ProcessCluster } from '../../../tools/dev/cluster/process-cluster.ts'
import { TEST_TOKENS } from '../../../tools/dev/cluster/test-token.ts'
import { EarlierBuild, RELEASES, reasonToSkip } from '../../support/earlier-build.ts'
import { expectedChanges, listedChanges, makeChanges, send, succeed } from './cluster-changes.ts'

test('stores of 0.8.0 still exchange deletes, and receive the changes once they are upgraded', {
  skip: reasonToSkip(RELEASES['0.8.0']),
}, async (t) => {
  const build = new EarlierBuild(RELEASES['0.8.0'])
  t.after(() => build.remove())
  const outdated = new Set(['s1', 's2'])
  const commandOf = (id: string, file: string) => (outdated.has(id) ? build.command(file) : undefined)
  const config = { gateway: { tokens: TEST_TOKENS } }
  const cluster = await ProcessCluster.create({ broker: ANY_BROKER, shards: 1, config, commandOf })
  t.after(() => cluster.cleanUp())
  await cluster.startAll()
  const [s1, s3] = [cluster.address('s1'), cluster.address('s3')]
  const revoked = await makeChanges(s3, 'a', 2_000)
  await send(s3, 'PUT', '/kv/k', {})
  await succeed(s3, 'DELETE', '/kv?prefix=k')
  const expected = expectedChanges('a')
  assert.deepEqual(await listedChanges(s3), expected)
  assert.deepEqual((await listedChanges(s1)).events, expected.events)
  for (const address of [s1, s3]) {
    const list = await succeed<EventsDocument>(address, 'GET', '/events?type=range_deleted')
    assert.deepEqual([list.events.map(({ data }) => data.start), list.missing], [['k'], []])
    assert.equal((await send(address, 'GET', '/kv/k', undefined, revoked)).status, 401)
    for (const path of ['/admin/tokens', '/admin/config', '/admin/config/history'])
      assert.doesNotMatch(String((await send(address, 'GET', path)).body), /revoked/)
  }

  outdated.delete('s1')
  await cluster.stop('s1')
  await cluster.startAll()
  assert.deepEqual(await listedChanges(s1), expected)
  await cluster.stop('s3')
  assert.deepEqual(await listedChanges(s1), expected)
  assert.equal(Object(json(await send(s1, 'GET', '/kv/k', undefined, revoked))).reason, 'token-revoked')
  cluster.assertQuiet()
})
