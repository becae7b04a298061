/** Revocations during a rolling upgrade. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ANY_BROKER } from '../../../tools/dev/cluster/broker-process.ts'
import { json } from '../../../tools/dev/cluster/http.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { ProcessCluster, type ShardView } from '../../../tools/dev/cluster/process-cluster.ts'
import { TEST_TOKENS, TOKEN } from '../../../tools/dev/cluster/test-token.ts'
import { EarlierBuild, RELEASES, reasonToSkip } from '../../support/earlier-build.ts'

const WAIT_MS = 60_000

test('stored tokens are revoked and used while a store of 0.8.0 leads every group', {
  skip: reasonToSkip(RELEASES['0.8.0']),
}, async (t) => {
  const build = new EarlierBuild(RELEASES['0.8.0'])
  t.after(() => build.remove())
  const commandOf = (id: string, file: string) => (id === 's1' ? build.command(file) : undefined)
  const config = { gateway: { tokens: TEST_TOKENS } }
  const cluster = await ProcessCluster.create({ broker: ANY_BROKER, shards: 1, config, commandOf })
  t.after(() => cluster.cleanUp())
  await cluster.startAll()
  const send = (id: string, token: string, method: string, path: string, body?: object) =>
    cluster.http(id, {
      method,
      path,
      headers: { authorization: `Bearer ${token}` },
      ...(body && { body: JSON.stringify(body) }),
    })
  const succeed = (...request: Parameters<typeof send>) =>
    poll(request.slice(2, 4).join(' '), WAIT_MS, async () => {
      const response = await send(...request)
      assert(response.status < 300, String(response.body))
      return response
    })
  const create = async (name: string): Promise<string> =>
    Object(json(await succeed('s2', TOKEN, 'POST', '/admin/tokens', { name, role: 'admin' }))).token
  const [revoked, valid] = [await create('revoked'), await create('valid')]
  await poll('s1 leads', WAIT_MS, async () => {
    const { shards } = Object(json(await succeed('s2', valid, 'GET', '/admin/shards')))
    const others = (shards as ShardView[]).filter(({ leader }) => leader !== 's1')
    for (const { id } of others) await send('s2', valid, 'POST', `/admin/shards/${id}/transfer-leader`, { store: 's1' })
    return others.length === 0
  })
  assert.deepEqual(Object(json(await succeed('s2', valid, 'DELETE', '/admin/tokens/revoked'))).unreached, [])
  for (const id of cluster.ids) {
    assert.equal((await send(id, revoked, 'GET', '/kv/k')).status, 401)
    await succeed(id, valid, 'PUT', '/kv/k', { large: id.repeat(400_000) })
    assert.deepEqual(json(await succeed(id, valid, 'GET', '/kv/k')), { large: id.repeat(400_000) })
    await succeed(id, valid, 'POST', '/queues/push', { queue: 'q', value: id })
    await succeed(id, valid, 'PATCH', '/admin/stores/s1', { labels: { by: id } })
    for (const path of ['/admin/tokens', '/admin/config', '/admin/config/history'])
      assert.doesNotMatch(String((await succeed(id, valid, 'GET', path)).body), /revocation/)
  }
  const metrics = String((await succeed('s1', TOKEN, 'GET', '/metrics')).body)
  assert.match(metrics, /^transport_malformed_frames_total 0$/m)
  cluster.assertQuiet()
})
