/** Balancing cannot move the replicas of the placement group, so it does not count them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { backlogOf, PLACEMENT_SHARD, QUIET_SHARD } from '../../../shard-map/index.ts'
import type { ModelCluster } from '../../../tools/dev/sim-placement/model.ts'
import { cluster, MiB, settle, shardOn, stores } from '../../support/builders/plan-clusters.ts'

const CLOCK = { nowMs: 10_000_000, round: 0 }

/** The data shards and the placement group are all on the first three stores. */
function grown(storeCount: number, shardCount: number, bytes: number): ModelCluster {
  const shards = Array.from({ length: shardCount }, () => ({ on: 's1 s2 s3', statistics: { bytes } }))
  const model = cluster(stores(storeCount), shards)
  model.put(shardOn(PLACEMENT_SHARD, 0, 1, 's1 s2 s3'), { ...QUIET_SHARD, leader: 's1' })
  return model
}

function dataReplicas(model: ModelCluster): number[] {
  return [...model.index.stores()].map(
    ({ led, followed }) => [...led, ...followed].filter(({ shard }) => shard.id !== PLACEMENT_SHARD).length,
  )
}

test('the only data shard stays where it is when stores are added', () => {
  for (const storeCount of [4, 5, 6, 9])
    for (const bytes of [0, 30 * MiB, 90 * MiB]) {
      const model = grown(storeCount, 1, bytes)
      const moves = settle(model).filter(({ kind }) => kind === 'move')
      assert.deepEqual(moves, [], `${storeCount} stores, ${bytes} bytes`)
    }
})

test('a fourth store takes one replica of two data shards', () => {
  const model = grown(4, 2, 30 * MiB)
  assert.equal(settle(model).filter(({ kind }) => kind === 'move').length, 1)
  assert.deepEqual(dataReplicas(model).sort(), [1, 1, 2, 2])
})

test('each move narrows the spread of the data, whatever the size of a small cluster', () => {
  const squares = (model: ModelCluster): number => dataReplicas(model).reduce((sum, count) => sum + count ** 2, 0)
  for (const storeCount of [4, 5, 6, 7])
    for (const shardCount of [2, 3, 4, 5, 8]) {
      const model = grown(storeCount, shardCount, 30 * MiB)
      const before = squares(model)
      const copies = settle(model).flatMap(({ steps }) => steps.filter(({ what }) => what === 'add-learner'))
      const held = dataReplicas(model)
      const name = `${storeCount} stores, ${shardCount} shards: ${held}`
      assert.ok(before - squares(model) >= 2 * copies.length, name)
      assert.ok(
        held.every((count) => Math.abs(count - (3 * shardCount) / storeCount) <= 1),
        name,
      )
    }
})

test('a decommission counts the replica of the placement group', () => {
  const model = grown(4, 1, 30 * MiB)
  assert.equal(backlogOf(model.index, { kind: 'decommission', store: 's1' }, CLOCK).replicas, 2)
})
