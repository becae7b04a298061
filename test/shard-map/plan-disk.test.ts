/** As a disk fills up, its store first stops receiving replicas and then sheds them, without oscillating. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { explainStore, type PlannedOperator, planRound } from '../../shard-map/index.ts'
import type { ModelCluster } from '../../tools/dev/sim-placement/model.ts'
import { cluster, MiB, planned, settle, stores } from './plan-clusters.ts'

const GiB = 1024 * MiB
const CLOCK = { nowMs: 10_000_000, round: 0 }

function free(model: ModelCluster, id: string): number {
  return model.index.store(id)?.statistics.availableBytes ?? 0
}

/** Recomputes free space from shard sizes. `others` is the space used by other data on each disk. */
function measure(model: ModelCluster, others: Readonly<Record<string, number>>): void {
  for (const { id, statistics } of [...model.index.stores()]) {
    let bytes = others[id] ?? 0
    for (const { shard, statistics } of model.shards.values()) {
      if (shard.replicas.some(({ store }) => store === id)) bytes += statistics.bytes
    }
    model.setStore({ ...statistics, availableBytes: Math.max(0, statistics.capacityBytes - bytes) })
  }
}

test('a nearly full store sheds its largest shards until it has room, and receives none back', () => {
  const capacityBytes = 10 * GiB
  const others = { s1: 9.2 * GiB }
  const model = cluster(
    stores(5, () => ({ capacityBytes })),
    Array.from({ length: 12 }, (_, i) => ({ on: 's1 s2 s3', statistics: { bytes: (20 + 5 * i) * MiB } })),
  )
  measure(model, others)
  assert.ok(free(model, 's1') < capacityBytes * 0.05)
  const first = planned(model, 'balance-replicas')
  assert.match(first[0]?.reason ?? '', /s1 .* 2 %/)
  assert.equal(first[0]?.numbers.bytes, 75 * MiB)
  const moves: PlannedOperator[] = []
  for (let i = 0; i < 40; i++) {
    const { operators } = planRound(model.index, { nowMs: model.nowMs, round: model.round })
    for (const operator of operators) model.start(operator)
    moves.push(...operators)
    model.advance()
    measure(model, others)
  }
  assert.ok(free(model, 's1') >= capacityBytes * 0.05, `${free(model, 's1') / MiB} MiB are free`)
  const arrivals = moves.filter(({ steps }) => steps.some((step) => step.what === 'add-learner' && step.store === 's1'))
  assert.deepEqual(arrivals, [])
})

test('a store between the two free-space thresholds neither sheds nor receives replicas', () => {
  const model = cluster(
    stores(4, (i) => ({ capacityBytes: 100 * GiB, availableBytes: (i === 0 ? 7 : 60) * GiB })),
    Array.from({ length: 9 }, (_, i) => ({ on: i % 2 === 0 ? 's1 s2 s3' : 's2 s3 s4' })),
  )
  const arrivals = settle(model).flatMap(({ steps }) => steps.filter(({ what }) => what === 'add-learner'))
  assert.ok(arrivals.every((step) => 'store' in step && step.store !== 's1'))
  assert.equal(model.index.store('s1')?.planned.replicas, 5)
  const decisions = explainStore(model.index, 's1', CLOCK) ?? []
  const balance = decisions.filter(({ scheduler }) => scheduler === 'balance-replicas')
  assert.deepEqual(
    balance.map(({ action, reason }) => [action, /\d+ %/.exec(reason)?.[0]]),
    [[null, '7 %']],
  )
})

test('stores that share a full disk move nothing, and explain reports the reason', () => {
  const model = cluster(
    stores(5, () => ({ capacityBytes: 100 * GiB, availableBytes: 2 * GiB })),
    Array.from({ length: 9 }, () => ({ on: 's1 s2 s3' })),
  )
  assert.deepEqual(planned(model, 'balance-replicas'), [])
  const decision = explainStore(model.index, 's1', CLOCK)?.find(({ scheduler }) => scheduler === 'balance-replicas')
  assert.match(decision?.reason ?? '', /^the disk of store s1 is nearly full, and no other store has room/)
})

test('disk relief starts before the store rejects writes, for any reserve size', () => {
  const reserveBytes = 20 * GiB
  const model = cluster(
    stores(4, (i) => ({ capacityBytes: 100 * GiB, availableBytes: (i === 0 ? 29 : 60) * GiB, reserveBytes })),
    Array.from({ length: 3 }, () => ({ on: 's1 s2 s3' })),
  )
  const [move] = planned(model, 'balance-replicas')
  assert.deepEqual(move?.influence[0]?.replicas.includes('s1'), false)
})

test('disk relief does not worsen isolation', () => {
  const zone = (i: number) => ['a', 'b', 'c', 'b'][i] ?? 'a'
  const model = cluster(
    stores(4, (i) => ({
      labels: { zone: zone(i) },
      capacityBytes: 100 * GiB,
      availableBytes: (i === 0 ? 2 : 60) * GiB,
    })),
    Array.from({ length: 3 }, () => ({ on: 's1 s2 s3' })),
  )
  const leaving = planned(model, 'balance-replicas').filter(({ influence }) => !influence[0]?.replicas.includes('s1'))
  assert.deepEqual(leaving, [])
})

test('a nearly full store transfers its leaders to stores with free space', () => {
  const model = cluster(
    stores(3, (i) => ({ capacityBytes: 100 * GiB, availableBytes: (i === 0 ? 2 : 60) * GiB })),
    Array.from({ length: 6 }, () => ({ on: 's1 s2 s3' })),
  )
  settle(model)
  assert.equal(model.index.store('s1')?.planned.leaders, 0)
  assert.equal(model.index.store('s1')?.planned.replicas, 6)
})

test('a draining store transfers its leaders even if all disks are full', () => {
  const model = cluster(
    stores(3, (i) => ({ capacityBytes: 100 * GiB, availableBytes: 2 * GiB, state: i === 0 ? 'draining' : 'up' })),
    Array.from({ length: 6 }, () => ({ on: 's1 s2 s3' })),
  )
  settle(model)
  assert.equal(model.index.store('s1')?.planned.leaders, 0)
})
