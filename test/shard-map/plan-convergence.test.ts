/** Convergence under fluctuating load: count balancing must not undo load balancing, even slowly. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SeededRandom } from '../../src/base/index.ts'
import type { ModelCluster } from '../../tools/dev/sim-placement/model.ts'
import { cluster, planned, round, stores } from './plan-clusters.ts'

const ROUNDS = 600
/** The final rounds, in which no operator may be planned. */
const QUIET_ROUNDS = 300
const WAVERING = 0.05

/**
 * Store s1 leads ten busy shards. Stores s2 and s3 each lead `count` shards with 1,200 requests per second in total.
 */
function fewBusy(busyOps: number, count: number): ModelCluster {
  const led = (on: string, count: number, readsPerSecond: number) =>
    Array.from({ length: count }, () => ({ on, statistics: { readsPerSecond } }))
  return cluster(stores(3), [
    ...led('s1 s2 s3', 10, busyOps),
    ...led('s2 s3 s1', count, 1_200 / count),
    ...led('s3 s1 s2', count, 1_200 / count),
  ])
}

test('leader balancing adds no leaders to a store near its hot threshold', () => {
  // Its share of 4,100 requests per second is 1,367, and its hot threshold is 1,777.
  assert.deepEqual(planned(fewBusy(170, 30), 'balance-leaders'), [])
  // At its fair share of the load, it does receive leaders.
  const given = planned(fewBusy(120, 30), 'balance-leaders').map(({ influence }) => influence[0]?.leader)
  assert.ok(given.length > 0 && given.every((leader) => leader === 's1'), given.join(' '))
})

test('planning converges when load fluctuates and a hot store leads few shards', () => {
  for (let seed = 1; seed <= 3; seed++) {
    const random = new SeededRandom(seed)
    const model = fewBusy(200, 300)
    const base = new Map([...model.shards].map(([id, { statistics }]) => [id, statistics.readsPerSecond]))
    let last = 0
    let planned = 0
    for (let now = 0; now < ROUNDS; now++) {
      for (const operator of round(model, now).operators) {
        model.start(operator)
        planned++
        last = now
      }
      model.advance()
      for (const [id, { shard, statistics }] of [...model.shards]) {
        const readsPerSecond = (base.get(id) ?? 0) * (1 - WAVERING + 2 * WAVERING * random.unit())
        model.put(shard, { ...statistics, readsPerSecond })
      }
    }
    assert.ok(planned > 0, `seed ${seed}: the hot store is cooled`)
    assert.ok(
      last < ROUNDS - QUIET_ROUNDS,
      `seed ${seed}: ${planned} operators, the last in round ${last} of ${ROUNDS}`,
    )
  }
})
