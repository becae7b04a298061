/** The reported rate, limit and remaining time agree with throttled copies. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { PLACEMENT_DEFAULTS } from '../../../src/placement/settings/table.ts'
import { systemClock } from '../../../src/system/adapters.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { ask, movements } from '../../support/cluster/admin.ts'
import { TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'

for (const kind of ['decommission', 'repair', 'rebalance'] as const) {
  test(`a throttled ${kind} reports its rate and limit, and ends near the predicted time`, async () => {
    const rate = 64 * 1024
    const defaults = { ...PLACEMENT_DEFAULTS, snapshotBytesPerSecond: rate, operatorsPerStore: 1, downAfterMs: 4_000 }
    const schedulers = kind === 'rebalance' ? (['balance-replicas'] as const) : (['repair', 'drain'] as const)
    await TestCluster.with(
      { stores: 4, late: ['s4'], shards: 9, placement: { defaults, schedulers } },
      async (cluster) => {
        const value = Uint8Array.from({ length: 4 * rate }, () => cluster.random.below(256))
        for (const { start } of cluster.store('s1').map.map.shards) await cluster.client.put(`${start}!`, value)
        // The leaders must first measure and report the sizes.
        await sleep(20_000)
        await cluster.start('s4')
        if (kind === 'repair') cluster.crash('s3')
        if (kind === 'decommission')
          await poll('s4 has joined', WAIT_MS, () => ask(cluster, { what: kind, store: 's3', dryRun: false }))
        const seen = await poll('three replicas are left', 3 * WAIT_MS, async () => {
          await sleep(500)
          return (await movements(cluster)).find(
            ({ bytesLeft, running }) => running > 0 && bytesLeft < 3.5 * value.length,
          )
        })
        const seenMs = systemClock.nowMs()
        assert.deepEqual([seen.kind, seen.limit?.code, seen.obstacle], [kind, 'bandwidth', null])
        assert.ok(Math.abs((seen.bytesPerSecond ?? 0) / rate - 1) < 0.4, JSON.stringify(seen))
        await poll('it ends', WAIT_MS, () => sleep(500).then(async () => (await movements(cluster)).length === 0))
        const seconds = (systemClock.nowMs() - seenMs) / 1000
        assert.ok(Math.abs((seen.secondsLeft ?? 0) - seconds) <= 5, `${seen.secondsLeft} s instead of ${seconds}`)
      },
    )
  })
}
