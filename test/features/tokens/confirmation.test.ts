/** Stored tokens and other cluster settings on stores that missed a change, in virtual time. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonValue } from '../../../src/machine/index.ts'
import { SettingsReader } from '../../../src/node/settings-reader.ts'
import { Revocations, SettingsCache } from '../../../src/store/index.ts'
import { systemClock as clock } from '../../../src/system/adapters.ts'
import type { Transport } from '../../../src/transport/index.ts'
import { delay, poll } from '../../../tools/dev/cluster/poll.ts'
import { withVirtualTime } from '../../support/clocks/virtual-time.ts'
import { WAIT_MS } from '../../support/cluster/test-cluster.ts'
import { openGateway, ROOT, settingsOf, withCluster } from './token-gateway.ts'

test('a revocation names a stopped store, which serves no stored token after a restart without a quorum', () =>
  withCluster(3, async (cluster) => {
    const s1 = await openGateway(cluster, 's1')
    const revoked = await s1.create('revoked')
    await delay(1_000)
    await cluster.stop('s3')
    await delay(15_000)
    assert.deepEqual(await s1.revoke('revoked'), ['s3'])
    const created = await s1.create('created')
    await cluster.stop('s1')
    await cluster.stop('s2')
    await cluster.start('s3')
    const s3 = await openGateway(cluster, 's3')
    const { settings } = cluster.store('s3')
    await poll('s3 has read its replica', WAIT_MS, () => settings.config.settings.has('tokens.revoked'))
    assert.deepEqual(await s3.statuses(revoked, created, ROOT, 'other'), [503, 503, 200, 401])
    await cluster.start('s1')
    await poll('s3 confirms without a request', WAIT_MS, () => settings.isConfirmed)
    assert.deepEqual(await s3.statuses(revoked, created), [401, 200])
  }))

test('an isolated placement leader serves the tokens that it knows, and confirms nothing', () =>
  withCluster(3, async (cluster) => {
    const leader = await cluster.leaderStore(1)
    const others = ['s1', 's2', 's3'].filter((id) => id !== leader)
    const isolated = await openGateway(cluster, leader)
    const connected = await openGateway(cluster, others[0] as string)
    const known = await connected.create('known')
    assert.deepEqual(await isolated.statuses(known), [200])
    cluster.hub.partition([leader], [...others, 'client'])
    await poll('another leader', WAIT_MS, () => others.some((id) => cluster.replica(id, 1)?.isLeader))
    const started = await openGateway(cluster, leader, new SettingsCache())
    const created = await connected.create('created')
    assert.deepEqual(await isolated.statuses(known, created), [200, 503])
    assert.deepEqual(await started.statuses(known, created), [503, 503])
  }))

test('a gateway that missed the first token accepts it at once, and bounds the requests that wait', () =>
  withCluster(1, async (cluster) => {
    const lagging = await openGateway(cluster, 's1', new SettingsCache())
    assert.deepEqual(await lagging.statuses('flotilla.first.secret'), [401])
    const first = await (await openGateway(cluster, 's1')).create('first')
    assert.deepEqual(await lagging.statuses(first), [200])
    const statuses = await lagging.statuses(...Array(257).fill(`${first}x`), first)
    assert.deepEqual(statuses, [...Array(256).fill(401), 503, 200])
  }))

test('a revocation takes effect on a store whose settings version is ahead, as after an unsafe recovery', () =>
  withCluster(4, async (cluster) => {
    const s4 = await openGateway(cluster, 's4')
    const token = await s4.create('acme')
    const { settings } = cluster.store('s4')
    assert.deepEqual(await s4.statuses(token), [200])
    settings.learn({ ...settings.config, version: 100 })
    assert.deepEqual(await s4.revoke('acme'), [])
    assert.deepEqual(await s4.statuses(token), [401])
  }))

test('a store whose settings version is ahead doubts them after any push, and reads them again', () =>
  withCluster(4, async (cluster) => {
    const s1 = await openGateway(cluster, 's1')
    await (await openGateway(cluster, 's4')).create('first')
    const { settings } = cluster.store('s4')
    await poll('s4 has confirmed its settings', WAIT_MS, () => settings.isConfirmed)
    settings.learn({ ...settings.config, version: 100 })
    const confirmations: boolean[] = []
    settings.follow(() => confirmations.push(settings.isConfirmed))
    await s1.create('second')
    await poll('s4 has the new token', WAIT_MS, () => settings.config.settings.has('tokens.second'))
    assert.deepEqual(confirmations, [false, true])
  }))

test('a cache whose version is ahead learns of a revocation without a push', () =>
  withCluster(3, async (cluster) => {
    const cache = new SettingsCache()
    const gateway = await openGateway(cluster, 's1', cache)
    const token = await gateway.create('acme')
    assert.deepEqual(await gateway.statuses(token), [200])
    cache.learn({ ...cache.config, version: 100 })
    await gateway.revoke('acme')
    await delay(31_000)
    assert.deepEqual(await gateway.statuses(token), [401])
  }))

test('callers that arrive during a read of the settings share the next one', () =>
  withVirtualTime(1, async () => {
    let reads = 0
    const cache = new SettingsCache()
    const revocations = new Revocations(cache, {} as Transport, clock)
    const reader = new SettingsReader(
      clock,
      { operate: () => delay(10, { version: ++reads, settings: {} }) },
      revocations,
    )
    const versions = [1, 2, 3].map(async () => (await reader.refresh(1_000)) && cache.config.version)
    assert.deepEqual(await Promise.all(versions), [1, 2, 2])
    await delay(5_000)
    assert.equal(reads, 2)
  }))

test('unconfirmed settings apply, except those that log keys or export traces', () => {
  const cache = new SettingsCache()
  const applied: unknown[] = []
  const settings = new Map<string, JsonValue>([
    ['observability.slow.keys', true],
    ['observability.tracing.otlp', 'http://collector.invalid'],
    ['observability.log.level', 'debug'],
  ])
  cache.learn({ version: 1, settings })
  settingsOf(cache).follow(({ observability: { slow, tracing, log } }) =>
    applied.push([slow.keys, tracing.otlp, log.level]),
  )
  cache.confirm({ version: 1, settings }, 1)
  cache.acceptPush({ version: 1, settings })
  assert.deepEqual(applied, [
    [false, null, 'debug'],
    [true, 'http://collector.invalid', 'debug'],
  ])
})
