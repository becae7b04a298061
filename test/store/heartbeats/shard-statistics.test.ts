/** The statistics that a new leader reports to the placement driver. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SeededRandom, silentEvents } from '../../../src/base/index.ts'
import { driverSettings } from '../../../src/placement/settings/driver-settings.ts'
import {
  isSignificant,
  isUnchanged,
  sampleBusiest,
  statisticsOf,
} from '../../../src/store/heartbeats/shard-statistics.ts'
import { KeySampler } from '../../../src/store/replica/key-sampler.ts'
import { LoadMeter } from '../../../src/store/replica/load-meter.ts'
import { MemberHealth } from '../../../src/store/replica/member-health.ts'
import type { Replica } from '../../../src/store/replica/replica.ts'
import { recordLeadership } from '../../../src/store/turn/turn-events.ts'

function elected(isSized: boolean): Replica {
  const replica = {
    group: 7,
    role: 'candidate',
    leader: 0,
    raft: { role: 'leader', leader: 1, term: 2 },
    bytes: 0,
    keys: 0,
    isSized,
    load: new LoadMeter(new SeededRandom(1)),
    members: new MemberHealth(),
  } as unknown as Replica
  recordLeadership(replica, 0, silentEvents)
  return replica
}

test('the load of a new leader is tentative until its average has warmed up', () => {
  const replica = elected(true)
  let seconds = 0
  for (; statisticsOf(replica).isTentative === true && seconds < 60; seconds++) {
    for (let i = 0; i < 500; i++) replica.load.read(['key'])
    replica.load.roll(1_000)
  }
  assert.deepEqual([seconds, replica.load.rates.readsPerSecond], [5, 336])
})

test('the end of the tentative period is reported even for an empty, idle shard', () => {
  for (const isSized of [true, false]) {
    const replica = elected(isSized)
    const first = statisticsOf(replica)
    for (let second = 0; second < 5; second++) replica.load.roll(1_000)
    assert.deepEqual([statisticsOf(replica).isTentative, isUnchanged(replica, first)], [!isSized, !isSized])
    replica.isSized = true
    const later = statisticsOf(replica)
    assert.deepEqual([first.isTentative, later.isTentative], [true, false])
    assert.deepEqual(
      [isUnchanged(replica, first), isSignificant(later, first), isUnchanged(replica, later)],
      [false, true, true],
    )
  }
})

test('reads beside ascending writes offer a split key only at the split rate in force', () => {
  const offers = (...settings: [string, number][]): boolean => {
    const { plan } = driverSettings({ version: 1, settings: new Map(settings) }, new Map())
    const random = new SeededRandom(3)
    const sampler = new KeySampler(random)
    const load = { sampler, rates: { readsPerSecond: 200, writesPerSecond: 600 } }
    const replica = { ...elected(true), load } as unknown as Replica
    for (let i = 1_000; i < 5_000; i++) {
      if (i % 4 === 0) sampler.take(String(random.below(i)).padStart(4, '0'), 'read')
      else sampler.take(String(i), 'write')
      if (i % 100 === 0 && sampleBusiest([replica], plan).get(7)?.isSequential === false) return true
    }
    return false
  }
  assert.deepEqual([offers(), offers(['placement.split.opsPerSecond', 700])], [false, true])
})
