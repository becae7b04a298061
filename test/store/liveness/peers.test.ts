/**
 * A store requests support from the stores that share a group with it. The list is cached, because computing it scans
 * all groups.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SeededRandom, SuspendAwareClock } from '../../../src/base/index.ts'
import { StoreLiveness } from '../../../src/store/liveness/store-liveness.ts'
import type { Replica } from '../../../src/store/replica/replica.ts'
import { manualClock } from '../../support/clocks/manual-clock.ts'
import { UNKNOWN_TIME } from '../times.ts'

const TICK_MS = 100

/** Store `s1`, whose only group has members on `s2` and `s3`. */
function world() {
  const clock = manualClock()
  const replicas = new Map<number, Replica>()
  const asked = new Set<string>()
  let looks = 0
  const place = (group: number, stores: readonly string[]): void => {
    const replica = {
      get shard() {
        looks++
        return { replicas: stores.map((store) => ({ store })) }
      },
    }
    replicas.set(group, replica as unknown as Replica)
  }
  const liveness = new StoreLiveness({
    storeId: 's1',
    clock,
    suspendAwareClock: new SuspendAwareClock(clock),
    time: UNKNOWN_TIME,
    random: new SeededRandom(1),
    transport: {
      send(to) {
        asked.add(to)
        return true
      },
      isAbsent: () => false,
      isTaken: () => Promise.resolve(true),
      joinFramesTo() {},
    },
    replicas,
    electionMs: 1_000,
    tickMs: TICK_MS,
    isLeasing: true,
    wake() {},
    isolateFault() {},
    isLogStalled: () => false,
  })
  const pass = (ms: number): void => {
    for (let passedMs = 0; passedMs < ms; passedMs += TICK_MS) {
      clock.advance(TICK_MS)
      liveness.tick(clock.nowMs())
    }
  }
  /** Returns the recipients of the next support request. */
  const peers = (): string[] => {
    asked.clear()
    pass(2 * TICK_MS)
    return [...asked].sort()
  }
  place(2, ['s1', 's2', 's3'])
  assert.deepEqual(peers(), ['s2', 's3'])
  return { liveness, replicas, place, pass, peers, looks: () => looks }
}

test('support requests follow a moved member within a second', () => {
  const { liveness, place, pass, peers } = world()
  place(2, ['s1', 's2', 's4'])
  liveness.membershipChanged()
  pass(1_000)
  assert.deepEqual(peers(), ['s2', 's4'])
})

test('support requests stop within a second after the last shared group is removed', () => {
  const { liveness, replicas, place, pass, peers } = world()
  place(3, ['s1', 's3', 's4'])
  liveness.membershipChanged()
  pass(1_000)
  assert.deepEqual(peers(), ['s2', 's3', 's4'])
  replicas.delete(2)
  pass(1_000)
  assert.deepEqual(peers(), ['s3', 's4'])
})

test('groups are not scanned while unchanged, and once a second during constant changes', () => {
  const { liveness, pass, looks } = world()
  pass(60_000)
  assert.equal(looks(), 1)
  for (let tick = 0; tick < 5_000 / TICK_MS; tick++) {
    liveness.membershipChanged()
    pass(TICK_MS)
  }
  assert.equal(looks(), 1 + 5)
  pass(1_000)
  const settled = looks()
  pass(60_000)
  assert.equal(looks(), settled)
})

test('an unreported membership change is detected within 100 s', () => {
  const { place, pass, peers } = world()
  place(2, ['s1', 's2', 's4'])
  pass(100_000)
  assert.deepEqual(peers(), ['s2', 's4'])
})
