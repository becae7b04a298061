/**
 * Cluster time under clock drift, jumps and suspensions. No TTL may expire early, even if one machine's clock is
 * faulty.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CLOCK_RATE_RATIO_MAX, type Clock, SeededRandom } from '../../src/base/index.ts'
import { TimeKeeper } from '../../src/placement/time-keeper.ts'
import { ClusterClock, FRESH_MS } from '../../src/store/heartbeats/cluster-clock.ts'
import { scaled } from '../support/scale.ts'

const HOUR_MS = 3_600_000

/** A store's machine. The world moves its clocks. */
class Machine {
  monotonicMs: number
  wallMs = 1_700_000_000_000
  rate = 1
  readonly clock = { nowMs: () => this.monotonicMs, wallMs: () => this.wallMs } as Clock
  readonly keeper = new TimeKeeper(this.clock)
  time = new ClusterClock(this.clock)

  readonly id: string

  constructor(id: string) {
    this.id = id
    this.monotonicMs = 1_000 * Number(id.slice(1))
  }

  /** Restarts its process. */
  restart(): void {
    this.time = new ClusterClock(this.clock)
  }
}

class World {
  readonly machines: readonly Machine[]
  /** Machines that run and are reached. */
  alive: readonly Machine[]
  driver: Machine
  realMs = 0
  notedMs = 0

  constructor(count: number) {
    this.machines = Array.from({ length: count }, (_, i) => new Machine(`s${i + 1}`))
    this.alive = this.machines
    this.driver = this.machine(1)
    this.driver.keeper.begin()
  }

  machine(number: number): Machine {
    return this.machines[number - 1] ?? assert.fail()
  }

  elect(driver: Machine): void {
    this.driver = driver
    driver.keeper.begin()
  }

  pass(ms: number): void {
    this.realMs += ms
    for (const machine of this.machines) {
      machine.monotonicMs += ms * machine.rate
      machine.wallMs += ms
    }
  }

  /** What the driver tells the store. */
  beat({ id, time }: Machine, delayMs = 0): number | undefined {
    const { requestedMs, report } = time
    this.pass(delayMs)
    const ids = this.machines.map((machine) => machine.id)
    const voters = ids.slice(0, 3)
    const ms = this.driver.keeper.onReport(id, report, () => ({ voters, stores: ids, checkpointMs: this.notedMs }))
    this.pass(delayMs)
    time.observe(ms, requestedMs)
    return ms
  }

  /** A second of heartbeats. */
  round(delayMs = 0): (number | undefined)[] {
    const told = this.alive.map((machine) => this.beat(machine, delayMs))
    this.pass(1_000 - 2 * delayMs * this.alive.length)
    return told
  }

  rounds(count: number): void {
    for (let i = 0; i < count; i++) this.round()
  }
}

function boundsOf({ time }: Machine): [number, number] {
  return [time.low() ?? assert.fail('no lower bound'), time.high() ?? assert.fail('no upper bound')]
}

test('a single store has cluster time after its first heartbeat, and resumes from the log after a restart', () => {
  const world = new World(1)
  assert.equal(world.beat(world.driver), 0)
  assert.deepEqual(boundsOf(world.driver), [0, 0])
  world.rounds(100)
  world.notedMs = 90_000
  world.driver.restart()
  world.elect(world.driver)
  assert.equal(world.driver.time.high(), undefined)
  assert.equal(world.beat(world.driver), 90_000)
})

test('new stores begin together once all are heard', () => {
  const world = new World(3)
  assert.deepEqual(world.round(), [undefined, undefined, 0])
  assert.deepEqual(world.round(), [1_000, 1_000, 1_000])
})

test('every store’s bounds contain the true time under 5% drift', () => {
  const world = new World(3)
  world.machine(1).rate = 1.05
  world.machine(2).rate = 0.95
  const [driver] = world.machines as [Machine]
  world.rounds(2)
  const beganMs = driver.monotonicMs - (world.beat(driver) ?? assert.fail())
  for (let i = 0; i < 600; i++) {
    world.round(i % 150)
    const now = driver.monotonicMs - beganMs
    for (const machine of world.machines) {
      const [low, high] = boundsOf(machine)
      assert(low <= now && now <= high + 1, `${machine.id}: ${low} to ${high} at ${now}`)
      assert(high - low < 1_000, `${machine.id} hardly knows the time: ${low} to ${high}`)
    }
  }
})

test('without a driver, expiry stops after three seconds and new TTLs last longer', () => {
  const world = new World(3)
  world.rounds(2)
  const [store] = world.machines as [Machine]
  const [low, high] = boundsOf(store)
  world.pass(FRESH_MS - 1_001)
  assert(store.time.low() !== undefined)
  world.pass(1)
  assert.equal(store.time.low(), undefined)
  world.pass(HOUR_MS)
  assert((store.time.high() ?? 0) >= high + HOUR_MS && low <= high)
})

test('a resumed store expires nothing until it has refreshed, and its new TTLs are not shortened', () => {
  const world = new World(3)
  world.rounds(2)
  const [, store, other] = world.machines as [Machine, Machine, Machine]
  // Its monotonic clock stands still.
  store.rate = 0
  world.pass(HOUR_MS)
  store.rate = 1
  assert.equal(store.time.low(), undefined)
  assert.equal(store.time.high(), undefined)
  world.round()
  assert((store.time.high() ?? 0) >= (other.time.high() ?? 0) / CLOCK_RATE_RATIO_MAX)
  assert((store.time.high() ?? 0) >= HOUR_MS)
})

test('a large wall-clock jump does not inflate TTLs, and a small one causes no delay', () => {
  const world = new World(3)
  world.rounds(10)
  const [store] = world.machines as [Machine]
  store.wallMs += 2_000
  assert((store.time.high() ?? Number.NaN) < world.realMs + 5_000)
  // Its clock had been reset, as by a dead battery.
  store.wallMs += 24 * 365 * HOUR_MS
  assert.equal(store.time.high(), undefined)
  world.round()
  assert((store.time.high() ?? Number.NaN) < world.realMs + 2_000)
  // While the driver is being asked.
  const { requestedMs } = store.time
  store.wallMs += 24 * 365 * HOUR_MS
  store.time.observe(world.realMs, requestedMs)
  assert.equal(store.time.high(), undefined)
})

test('a new driver resumes from the stores’ times and ignores an outlier', () => {
  const world = new World(5)
  world.rounds(100)
  world.elect(world.machine(2))
  world.pass(700)
  assert.deepEqual(
    world.round().map((ms) => ms !== undefined),
    [false, true, true, true, true],
  )
  const [low, high] = boundsOf(world.machine(3))
  assert(low > world.realMs - 1_200 && high <= world.realMs, `${low} to ${high} at ${world.realMs}`)

  // The clock of one of them has jumped ahead since it heard the time.
  world.machine(1).monotonicMs += HOUR_MS
  world.elect(world.machine(3))
  for (let i = 0; i < 5; i++) for (const ms of world.round()) assert(ms === undefined || ms <= world.realMs, `${ms}`)
  const now = world.beat(world.machine(2)) ?? assert.fail('the time is known again')
  assert(now > world.realMs - 2_500, `${now} at ${world.realMs}`)
})

test('a driver whose clock jumps withholds the time and resynchronises with the stores', () => {
  const world = new World(3)
  world.rounds(10)
  world.driver.monotonicMs += HOUR_MS
  // Its own store shares its clock, so it finds nothing wrong; the first of the others does.
  const [, second, third] = world.machines as [Machine, Machine, Machine]
  assert.deepEqual([world.beat(second), world.beat(third)], [undefined, undefined])
  for (let i = 0; i < 5; i++) {
    world.round()
    for (const { time } of [second, third]) assert((time.low() ?? 0) <= world.realMs)
  }
  const now = world.beat(second) ?? assert.fail('the time is known again')
  assert(now <= world.realMs && now > world.realMs - 2_500, `${now} at ${world.realMs}`)
})

test('after a full outage, time resumes from the log once earlier readings have gone stale', () => {
  const world = new World(3)
  world.rounds(20)
  world.notedMs = 10_000
  // One store survives and still uses its last reading.
  const [one, two, three] = world.machines as [Machine, Machine, Machine]
  two.restart()
  three.restart()
  world.elect(two)
  for (;;) {
    const told = world.round()
    const [ms] = told.filter((each) => each !== undefined)
    if (ms === undefined) continue
    assert(ms >= 10_000 && ms < 11_000, `${ms}`)
    break
  }
  assert(world.realMs - 20_000 > FRESH_MS)
  assert(boundsOf(one)[1] < 20_000)
})

test('time is checkpointed every ten seconds while in use, and otherwise rarely', () => {
  const world = new World(3)
  const noted = (seconds: number, isUsed: boolean): number[] => {
    const notes: number[] = []
    for (let i = 0; i < seconds; i++) {
      if (isUsed) world.machine(3).time.high()
      world.round()
      const note = world.driver.keeper.takeCheckpoint()
      if (note !== undefined) notes.push(note)
    }
    return notes
  }
  assert.deepEqual(noted(30, false), [])
  assert.equal(noted(30, true).length, 3)
  noted(20, false)
  assert.deepEqual(noted(60, false), [])
  // A TTL set just before an outage must not be extended by the preceding idle period.
  assert.equal(noted(3_600, false).length, 6)
})

test('a reading just after a clock jump is never checkpointed', () => {
  for (const jumpMs of [3_000, 5_000, 9_000]) {
    const world = new World(3)
    const note = (): void => {
      world.notedMs = Math.max(world.notedMs, world.driver.keeper.takeCheckpoint() ?? 0)
    }
    for (let second = 0; second < 60; second++) {
      world.machine(3).time.high()
      world.round()
      // At any distance from the last checkpoint.
      if (second === 25 + (jumpMs % 7)) world.driver.monotonicMs += jumpMs
      note()
    }
    assert(world.notedMs > 40_000 && world.notedMs <= world.realMs, `${world.notedMs} at ${world.realMs}`)
    for (const { time } of world.machines.slice(1)) assert((time.low() ?? 0) <= world.realMs, `after ${jumpMs}`)
  }
})

/** Long enough for a new driver that is a little behind the last one. */
const MARGIN_MS = 1_000

test('property: nothing expires early under any clock and driver faults', () => {
  for (let seed = 1; seed <= scaled(6); seed++) {
    const random = new SeededRandom(seed)
    const world = new World(random.between(1, 5))
    for (const machine of world.machines) machine.rate = 1 + (random.below(101) - 50) / 1_000
    const begun: { readonly atMs: number; readonly high: number }[] = []
    for (let second = 0; second < 300; second++) {
      world.round(random.below(100))
      if (random.chance(30)) world.elect(random.pick(world.machines) ?? world.driver)
      if (random.chance(20)) random.pick(world.machines)?.restart()
      if (random.chance(200)) world.notedMs = Math.max(world.notedMs, world.driver.keeper.takeCheckpoint() ?? 0)
      const high = random.pick(world.machines)?.time.high()
      if (high !== undefined) begun.push({ atMs: world.realMs, high })
      for (const { time, id } of world.machines) {
        const low = time.low()
        if (low === undefined) continue
        for (const { atMs, high } of begun) {
          // By the clock of a machine that runs 5 % fast.
          const passedMs = (world.realMs - atMs) * 1.05 + MARGIN_MS
          assert(low - high <= passedMs, `seed ${seed}, ${id}: ${low - high} ms were counted in ${passedMs}`)
        }
      }
    }
  }
})

test("a peer's time raises only the upper bound, and only until the next update from the driver", () => {
  const machine = new Machine('s1')
  const { time } = machine
  time.observe(10_000, time.requestedMs)
  time.observePeer(9_000)
  assert.deepEqual([time.low(), time.high()], [10_000, 10_000])
  for (const _ of ['s2', 's3']) time.observePeer(12_000)
  assert.deepEqual([time.low(), time.high()], [10_000, 12_000])
  // The peer's clock may have jumped, which must not extend a TTL by an hour.
  time.observePeer(HOUR_MS)
  assert.deepEqual([time.low(), time.high()], [10_000, undefined])
  time.observe(11_000, time.requestedMs)
  assert.deepEqual([time.low(), time.high()], [11_000, 11_000])
})

test('sharing the time with peers is no use of it, and ends when it is no longer recent', () => {
  const machine = new Machine('s1')
  const { time } = machine
  time.observe(10_000, time.requestedMs)
  assert.deepEqual([time.lowForPeers(), time.report.isUsed], [10_000, false])
  machine.monotonicMs += HOUR_MS
  assert.equal(time.lowForPeers(), undefined)
})
