/** Quiet watches across a graceful restart of a lone store, while other keys of their shard change. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startGateway } from '../../../../src/features/index.ts'
import type { Watch } from '../../../../src/router/index.ts'
import { delay } from '../../../../tools/dev/cluster/poll.ts'
import { TestCluster } from '../../../support/cluster/test-cluster.ts'

const QUIET = { start: 'q', end: 'r', from: undefined, initial: false, previous: false }

async function nextKey(watch: Watch): Promise<string> {
  for (;;)
    for (const { key } of (await watch.next()) ?? assert.fail('the watch ended')) if (key !== undefined) return key
}

/** Moves the start of the history that survives a restart beyond the position of the watch. */
async function flushOtherKey(cluster: TestCluster): Promise<void> {
  await cluster.client.put('other', 'v')
  await cluster.ask('s1', { kind: 'upkeep', compact: 2 })
}

test('an HTTP watch resumes from its last event, and receives the writes during the shutdown', () =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    const { router, client } = cluster
    const { clock, random, logger } = cluster.store('s1').options
    const readiness = () => ({ ready: true, reasons: [] })
    const options = { listen: undefined, allowAnonymous: true, storeId: 's1', version: '0', readiness }
    const gateway = await startGateway({ ...options, router, clock, random, logger })
    const stream = (await gateway.fetch(new Request('http://localhost/watch?prefix=q'))).text()
    await flushOtherKey(cluster)
    cluster.store('s1').preserveChangeHistory()
    await gateway.close()
    const from = [...(await stream).matchAll(/^id: (.+)$/gm)].at(-1)?.[1] ?? assert.fail('no event')
    await client.put('quiet', 'v')
    await delay(6_000)
    await cluster.stop('s1')
    await cluster.start('s1')
    assert.equal(await nextKey(router.watch({ ...QUIET, from })), 'quiet')
  }))

test('a watch of another process continues', () =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    const watch = cluster.router.watch(QUIET)
    await watch.next()
    await flushOtherKey(cluster)
    await cluster.stop('s1')
    await cluster.start('s1')
    await cluster.client.put('quiet', 'v')
    assert.equal(await nextKey(watch), 'quiet')
  }))

test('a watch of an unreachable shard finishes at its last position', () =>
  TestCluster.with({ stores: 1 }, async (cluster) => {
    const watch = cluster.router.watch(QUIET)
    const progress = await watch.next()
    cluster.crash('s1')
    watch.finish()
    assert.deepEqual([await watch.next(), await watch.next()], [progress, undefined])
  }))
