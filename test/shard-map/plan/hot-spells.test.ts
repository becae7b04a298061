/** Debouncing of hot stores, whose smoothed rates are reported at different times. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { explainStore, HotSpells, PLAN_SETTINGS_DEFAULT, planRound } from '../../../shard-map/index.ts'
import type { ModelCluster } from '../../../tools/dev/sim-placement/model.ts'
import { cluster, stores } from '../../support/builders/plan-clusters.ts'

const SECONDS = 120
/** Requests per second to each shard of a store. */
type Demand = (store: string, second: number) => number

/** The layout of a new cluster: s1 and s2 lead three shards each, and s3 leads two. */
function newCluster(): ModelCluster {
  const ons = ['s1 s2 s3', 's2 s3 s1', 's3 s1 s2']
  const split = { ...PLAN_SETTINGS_DEFAULT.split, sparedStoreShare: 0.5 }
  return cluster(
    stores(3),
    Array.from({ length: 8 }, (_, i) => ({ on: ons[i % 3] as string })),
    { split },
  )
}

/** The smoothed rate that a store reports after `seconds`. */
function smoothed(demand: Demand, store: string, seconds: number): number {
  let rate = 0
  for (let second = 0; second < seconds; second++) rate += (demand(store, second) - rate) / 5
  return Math.round(rate)
}

/** Updates the model's rates for this second. Store `early` reports one second ahead of the others. */
function report(model: ModelCluster, demand: Demand, second: number, early: string): void {
  for (const { shard, statistics } of [...model.shards.values()]) {
    const leader = statistics.leader ?? ''
    const readsPerSecond = smoothed(demand, leader, second + (leader === early ? 1 : 0))
    const keySamples = ['a', 'b', 'c', 'd'].map((end) => ({ key: shard.start + end, hits: 64 }))
    model.put(shard, { ...statistics, readsPerSecond, keySamples })
  }
}

/** The second in which each scheduler first plans an operator. */
function firstPlans(demand: Demand, early: string, hotSpells?: HotSpells): Record<string, number> {
  const model = newCluster()
  const first: Record<string, number> = {}
  for (let second = 0; second < SECONDS; second++) {
    const nowMs = second * 1_000
    report(model, demand, second, early)
    hotSpells?.sample(model.index, nowMs)
    const { operators } = planRound(model.index, { nowMs, round: second, ...(hotSpells && { hotSpells }) })
    for (const { scheduler } of operators) first[scheduler] ??= second
  }
  return first
}

const bursts: Demand = (_, second) => (second % 40 >= 10 && second % 40 < 25 ? 6_000 : 0)

test('uniform load that rises and falls moves no leader, whichever store reports first', () => {
  assert.ok('balance-load' in firstPlans(bursts, 's1'), 'without debouncing, a store appears hot')
  for (const early of ['s1', 's2', 's3']) {
    assert.equal(firstPlans(bursts, early, new HotSpells())['balance-load'], undefined, early)
  }
})

test('a store that stays hot transfers a leader after five seconds', () => {
  const onOne: Demand = (store, second) => (store === 's1' && second >= 10 ? 1_000 : 0)
  assert.equal(firstPlans(onOne, 's2')['balance-load'], 11)
  assert.equal(firstPlans(onOne, 's2', new HotSpells())['balance-load'], 16)
})

test('look is an alias of sample', () => {
  const model = newCluster()
  report(model, (store) => (store === 's1' ? 1_000 : 0), 60, 'none')
  const hotSpells = new HotSpells()
  for (let second = 0; second <= 5; second++) hotSpells.look(model.index, second * 1_000)
  assert.equal(hotSpells.hasLasted('s1'), true)
})

test('a briefly hot store is not rebalanced while its rates decay', () => {
  const moment: Demand = (store, second) => (store === 's1' && second === 10 ? 9_000 : 0)
  assert.deepEqual(firstPlans(moment, 's2', new HotSpells()), {})
})

test('a briefly hot store does not cause a split', () => {
  const moment: Demand = (store, second) => (store === 's1' && second === 60 ? 7_500 : 3_000)
  assert.equal(firstPlans(moment, 'none').split, 61)
  assert.deepEqual(firstPlans(moment, 'none', new HotSpells()), {})
})

test('a stalled shard causes no split of another, unless the stores stay uneven for thirty seconds', () => {
  const firstSplit = (stallSeconds: number): number | undefined => {
    const split = { ...PLAN_SETTINGS_DEFAULT.split, sparedStoreShare: 0.5 }
    // With two shards on six stores, each leader is always hot.
    const model = cluster(stores(6), [{ on: 's1 s2 s3' }, { on: 's4 s5 s6' }], { split })
    const hotSpells = new HotSpells()
    for (let second = 0; second < SECONDS; second++) {
      for (const { shard, statistics } of [...model.shards.values()]) {
        const isStalled = statistics.leader === 's4' && second >= 40 && second < 40 + stallSeconds
        const keySamples = ['a', 'b'].map((end) => ({ key: shard.start + end, hits: 64 }))
        model.put(shard, { ...statistics, writesPerSecond: isStalled ? 0 : 900, keySamples })
      }
      const nowMs = second * 1_000
      hotSpells.sample(model.index, nowMs)
      if (planRound(model.index, { nowMs, round: second, hotSpells }).operators.some(({ kind }) => kind === 'split'))
        return second
    }
    return undefined
  }
  assert.deepEqual([firstSplit(25), firstSplit(60)], [undefined, 69])
})

test('gaps between samples do not count as hot time, and explain reports the wait', () => {
  const model = newCluster()
  report(model, (store) => (store === 's1' ? 1_000 : 0), 60, 'none')
  const hotSpells = new HotSpells()
  for (const nowMs of [0, 60_000]) hotSpells.sample(model.index, nowMs)
  const [decision] = explainStore(model.index, 's1', { nowMs: 60_000, round: 2, hotSpells }) ?? []
  assert.equal(decision?.action, null)
  assert.match(decision.reason, /s1 .*recently/)
})
