/** Heartbeat processing: leader conflicts, sequence gaps, merged shards and driver pauses. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Shard } from '../../shard-map/index.ts'
import { Liveness } from '../../src/placement/liveness.ts'
import type { ShardDescription, StoreHeartbeat } from '../../src/protocol/index.ts'

const LOAD = { readsPerSecond: 0, writesPerSecond: 0 }

function heartbeat(id: string, sequence: number, led: Readonly<Record<number, number>>, full = false): StoreHeartbeat {
  const some = {
    info: { id },
    sequence,
    full,
    noLongerLed: [],
    replicas: 1,
    bytes: 0,
    uptimeSeconds: 1,
    damaged: [],
    led: Object.entries(led).map(([shard, term]) => ({
      shard: { id: Number(shard) } as Shard,
      term,
      bytes: 0,
      keys: 0,
      load: LOAD,
      silent: [],
      behind: [],
      samples: [],
      hotKeys: [],
    })),
  }
  return some as unknown as StoreHeartbeat
}

test('the leader report with the higher term wins in either arrival order', () => {
  for (const order of [
    ['s1', 's2'],
    ['s2', 's1'],
  ]) {
    const liveness = new Liveness()
    for (const id of order) liveness.onHeartbeat(heartbeat(id, 1, { 5: id === 's1' ? 3 : 4 }, true), 0)
    assert.deepEqual(liveness.leaders(), { 5: 's2' })
  }
})

test('a leader can repeat and update its report', () => {
  const liveness = new Liveness()
  assert(liveness.onHeartbeat(heartbeat('s1', 1, { 5: 3 }, true), 0))
  assert(liveness.onHeartbeat(heartbeat('s1', 2, { 5: 3, 6: 1 }), 10))
  assert.deepEqual(liveness.leaders(), { 5: 's1', 6: 's1' })
})

test('a heartbeat after a sequence gap proves liveness but requires a full resend', () => {
  const liveness = new Liveness()
  liveness.onHeartbeat(heartbeat('s1', 1, { 5: 3 }, true), 0)
  assert.equal(liveness.onHeartbeat(heartbeat('s1', 3, { 6: 1 }), 2_900), false)
  assert.deepEqual(liveness.leaders(), { 5: 's1' })
  assert.equal(liveness.state('s1', 5_000, 60_000), 'up')
  assert(liveness.onHeartbeat(heartbeat('s1', 4, { 6: 1 }, true), 3_000))
  assert.deepEqual(liveness.leaders(), { 6: 's1' })
})

test('a merged shard is dropped even if its leader has died', () => {
  const liveness = new Liveness()
  assert(liveness.onHeartbeat(heartbeat('s1', 1, { 5: 3, 6: 1 }, true), 0))
  liveness.removeShard(5)
  assert.deepEqual(liveness.leaders(), { 6: 's1' })
  assert.equal(liveness.leadersOn('s1'), 1)
})

test('a late leader report for a merged shard is ignored', () => {
  const liveness = new Liveness()
  assert(liveness.onHeartbeat(heartbeat('s1', 1, { 5: 3, 6: 1 }, true), 0))
  liveness.removeShard(5)
  const isMergedAway = ({ id }: { readonly id: number }): boolean => id === 5
  assert(liveness.onHeartbeat(heartbeat('s1', 2, { 5: 3 }), 10, isMergedAway))
  assert(liveness.onHeartbeat(heartbeat('s1', 3, { 5: 3, 6: 1 }, true), 20, isMergedAway))
  assert.deepEqual(liveness.leaders(), { 6: 's1' })
  assert.equal(liveness.leadersOn('s1'), 1)
})

test('a pause of the driver does not make stores appear unreachable', () => {
  const liveness = new Liveness()
  liveness.reset(0)
  liveness.onHeartbeat(heartbeat('s1', 1, { 5: 3 }, true), 100)
  liveness.tick(500)
  liveness.tick(1_000)
  // The machine is paused for 90 seconds.
  liveness.tick(91_000)
  assert.deepEqual([liveness.silentMs('s1', 91_000), liveness.state('s1', 91_000, 15_000)], [900, 'up'])
  assert.equal(liveness.silentMs('s2', 91_000), 1_000, 'the pause is excluded from the heartbeat age')
  // The driver runs normally from here, and s1 sends nothing.
  for (let nowMs = 91_500; nowMs <= 106_000; nowMs += 500) liveness.tick(nowMs)
  assert.deepEqual([liveness.silentMs('s1', 106_000), liveness.state('s1', 106_000, 15_000)], [15_900, 'down'])
  // Shifting must not move a heartbeat received during the gap into the future.
  liveness.onHeartbeat(heartbeat('s1', 2, {}), 111_000)
  liveness.tick(112_000)
  assert.equal(liveness.silentMs('s1', 112_000), 0)
})

function description(term: number, matchIndex: number): ShardDescription {
  const replicas = [{ store: 's3', role: 'voter', matchIndex, state: 'replicate' }]
  return {
    shard: { id: 5 },
    term,
    commitIndex: 5_000,
    bytes: 1,
    keys: 1,
    load: LOAD,
    replicas,
  } as unknown as ShardDescription
}

test('a description from the leader takes effect immediately and is not overridden by older heartbeats', () => {
  const liveness = new Liveness()
  assert(liveness.onHeartbeat(heartbeat('s1', 1, { 5: 3 }, true), 0))
  liveness.described('s2', description(4, 5_000), 10)
  assert.deepEqual(liveness.leaders(), { 5: 's2' })
  assert(liveness.onHeartbeat(heartbeat('s1', 2, { 5: 3 }), 20))
  assert.deepEqual(liveness.leaders(), { 5: 's2' })
  // This description arrives after the next leader's heartbeat.
  assert(liveness.onHeartbeat(heartbeat('s3', 1, { 5: 5 }, true), 30))
  liveness.described('s2', description(4, 5_000), 40)
  assert.deepEqual(liveness.leaders(), { 5: 's3' })
  liveness.recordTransfer(5, 's1', 50)
  assert(liveness.onHeartbeat(heartbeat('s3', 2, { 5: 5 }), 60))
  assert.deepEqual(liveness.leaders(), { 5: 's1' })
  assert(liveness.onHeartbeat(heartbeat('s1', 3, { 5: 6 }), 70))
  assert.deepEqual(liveness.leaders(), { 5: 's1' })
})

test('a description clears the lagging state of a replica before the next heartbeat', () => {
  const liveness = new Liveness()
  const said = heartbeat('s1', 1, { 5: 3 }, true)
  const led = said.led.map((each) => ({ ...each, behind: ['s3'] }))
  assert(liveness.onHeartbeat({ ...said, led }, 0))
  liveness.described('s1', description(3, 100), 10)
  assert.deepEqual(liveness.led.get(5)?.behind, ['s3'])
  liveness.described('s1', description(3, 4_999), 20)
  assert.deepEqual(liveness.led.get(5)?.behind, [])
})

test('leaders are sent to a store initially, on change and periodically', () => {
  const liveness = new Liveness()
  const first = heartbeat('s1', 1, { 5: 3 }, true)
  liveness.onHeartbeat(first, 0)
  assert.deepEqual(liveness.leadersFor(first, 0), { 5: 's1' })
  assert.deepEqual(liveness.leadersFor(heartbeat('s1', 2, {}), 1_000), {})
  assert.deepEqual(liveness.leadersFor(heartbeat('s2', 1, {}, true), 1_000), { 5: 's1' }, 'another store')
  liveness.onHeartbeat(heartbeat('s2', 2, { 5: 4 }, true), 2_000)
  assert.deepEqual(liveness.leadersFor(heartbeat('s1', 3, {}), 2_000), { 5: 's2' })
  assert.deepEqual(liveness.leadersFor(heartbeat('s1', 4, {}), 3_000), {})
  assert.deepEqual(liveness.leadersFor(heartbeat('s1', 5, {}), 12_000), { 5: 's2' }, 'a response may have been lost')
})
