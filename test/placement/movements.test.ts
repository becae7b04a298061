/** The placement driver reports the progress and the obstacles of data movements. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { EMPTY_MAP, planRound, type SchedulerName } from '../../shard-map/index.ts'
import type { OperatorDocument } from '../../src/gateway/documents/index.ts'
import { CopyRate } from '../../src/placement/progress/copy-rate.ts'
import { Movements } from '../../src/placement/progress/movements.ts'
import { cluster as modelCluster, stores } from '../shard-map/plan-clusters.ts'
import { TestCluster } from '../store/cluster.ts'
import { ask, ended, movements } from './admin.ts'

function decommission(cluster: TestCluster, dryRun: boolean): Promise<OperatorDocument> {
  return ask(cluster, { what: 'decommission', store: 's3', dryRun })
}

test('the dry run, the operator and the list name a dead target, and the decommission resumes with it', async () => {
  await TestCluster.with({ stores: 4, placement: { schedulers: ['drain'] } }, async (cluster) => {
    cluster.crash('s4')
    await sleep(5_000)
    // A new driver responds to the dry run once it has collected heartbeats.
    await cluster.router.admin.transferLeader(1, (await cluster.leaderStore(1)) === 's1' ? 's2' : 's1')
    const preview = await decommission(cluster, true)
    assert.deepEqual(await movements(cluster), [])
    const started = await decommission(cluster, false)
    await sleep(2_000)
    const shown = await ask<OperatorDocument>(cluster, { what: 'show-operator', operator: started.id ?? '' })
    for (const { movement, waitsFor } of [preview, started, shown, await decommission(cluster, false)]) {
      assert.match(movement?.obstacle ?? '', /s4 is unreachable/)
      assert.equal(waitsFor, movement?.obstacle)
    }
    assert.deepEqual(await movements(cluster), [shown.movement])
    await cluster.start('s4')
    assert.equal((await ended(cluster, started.id)).state, 'finished')
    assert.deepEqual(await movements(cluster), [])
  })
})

test('a copy to a store that has just died names it as the limit', async () => {
  await TestCluster.with({ stores: 4, placement: { schedulers: ['drain'] } }, async (cluster) => {
    await sleep(5_000)
    cluster.crash('s4')
    await decommission(cluster, false)
    await sleep(6_000)
    const [movement] = await movements(cluster)
    assert.equal(movement?.limit?.code, 'unreachable')
    assert.match(movement.limit.message, /s4/)
  })
})

test('the imbalance that a repair is removing is not listed as a rebalance', () => {
  const { index } = modelCluster(
    stores(4, (i) => (i === 2 ? { liveness: 'down' } : {})),
    Array.from({ length: 24 }, () => ({ on: 's1 s2 s3' })),
  )
  for (const operator of planRound(index, { nowMs: 0, round: 0 }).operators) index.begin(operator)
  const inputs = { map: EMPTY_MAP, running: new Map(), index, paused: new Set<SchedulerName>(), wallMs: 0 }
  const listed = new Movements().list({ ...inputs, snapshotBytesPerSecond: 1 })
  assert.deepEqual(
    listed.map(({ kind }) => kind),
    ['repair'],
  )
})

test('the rate holds between slow copies, falls when they stall, follows a change and ends after a pause', () => {
  const rate = new CopyRate()
  rate.record(1000, 0, 100_000)
  assert.equal(rate.at(190_000, 100_000)?.bytesPerSecond, 10)
  assert.equal(rate.at(300_000, 100_000)?.bytesPerSecond, 5)
  for (let ms = 100_000; ms < 200_000; ms += 1000) rate.record(1000, ms, ms + 1000)
  assert.equal(rate.at(200_000, 200_000)?.bytesPerSecond, 1000)
  assert.equal(rate.at(220_000, 220_000), undefined)
  rate.record(50, 220_000, 221_000)
  assert.equal(rate.at(221_000, 221_000)?.bytesPerSecond, 50)
})
