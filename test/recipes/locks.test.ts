/** A holder always detects the loss of its lock in time, despite clock drift, pauses and lost responses. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SeededRandom } from '../../src/base/index.ts'
import type { Lock, LockOptions } from '../../src/client/index.ts'
import { Locks } from '../../src/client/locking/locks.ts'
import { FlotillaError } from '../../src/protocol/index.ts'
import { scaled } from '../support/scale.ts'
import { LockMachine, LockWorld } from './lock-world.ts'

const TTL = 10
/** The maximum delay of the abort signal if `isHeld` is not read. */
const LOOK_MS = 110

interface Holder {
  readonly machine: LockMachine
  readonly locks: Locks
}

function holders(world: LockWorld, ...rates: readonly number[]): Holder[] {
  return rates.map((rate, i) => {
    const machine = new LockMachine(world, rate)
    return {
      machine,
      locks: new Locks(
        machine.client,
        { clock: machine.clock, awaited: machine.clock, name: `client ${i}` },
        machine.send,
      ),
    }
  })
}

/** Advances time until the lock is acquired. */
async function take(world: LockWorld, { locks }: Holder, options: Partial<LockOptions> = {}): Promise<Lock> {
  let ended = false
  const taken = locks.take('key', { ttl: TTL, ...options }).finally(() => {
    ended = true
  })
  // The rejection is reported below.
  taken.catch(() => {})
  while (!ended) await world.advance(10)
  return await taken
}

test('a holder keeps its lock, and a waiter acquires it after the release', async () => {
  const world = new LockWorld(new SeededRandom(1))
  const [one, other] = holders(world, 1, 1) as [Holder, Holder]
  const first = await take(world, one, { holder: 'worker 1' })
  const refusal = await take(world, other, { wait: 3_000 }).catch((error: unknown) => error)
  assert(refusal instanceof FlotillaError)
  assert.deepEqual([refusal.code, refusal.revision, refusal.retryable], ['PRECONDITION_FAILED', first.token, true])
  assert.equal(refusal.message, 'the lock "key" is held by worker 1')
  await world.advance(10 * TTL * 1000)
  assert.equal(first.isHeld, true)
  const next = other.locks.take('key', { ttl: TTL, wait: 5_000 })
  await world.advance(1_000)
  const released = first.release()
  assert.equal(first.signal.aborted, true, 'before others can have it')
  await world.advance(2_000)
  await released
  const second = await next
  assert(second.token > first.token)
  // A second release does not affect the new holder.
  await first.release()
  await world.advance(1_000)
  assert.equal(second.isHeld, true)
})

test('an aborted acquisition leaves no lock, even with a response in flight', async () => {
  const world = new LockWorld(new SeededRandom(2))
  const [one, other] = holders(world, 1, 1) as [Holder, Holder]
  const lock = await take(world, one)
  const controller = new AbortController()
  world.plan(700, () => controller.abort())
  await assert.rejects(take(world, other, { signal: controller.signal }), { code: 'ABORTED' })
  void lock.release()
  await world.advance(2_000)
  assert.equal(world.keys.size, 0)
})

test('an acquisition with a lost response is repeated, or cleaned up if abandoned', async () => {
  const world = new LockWorld(new SeededRandom(3))
  const [one] = holders(world, 1) as [Holder]
  world.lossPerMille = 1_000
  world.plan(900, () => {
    world.lossPerMille = 0
  })
  const lock = await take(world, one, { wait: 0 })
  assert.equal(lock.token, world.keys.get('key')?.revision)
  assert.equal(lock.isHeld, true)
  world.lossPerMille = 1_000
  world.keys.clear()
  await assert.rejects(take(world, one, { wait: 0 }), { code: 'TIMEOUT' })
  world.lossPerMille = 0
  await world.advance(TTL * 1000)
  assert.equal(world.find('key'), undefined)
})

test('a lock that cannot be renewed is lost before its key expires', async () => {
  const world = new LockWorld(new SeededRandom(4))
  for (const rate of [0.95, 1, 1.05]) {
    const [one] = holders(world, rate) as [Holder]
    const { signal } = await take(world, one)
    world.lossPerMille = 1_000
    // Renewals arrive, so the key survives, but the holder receives no responses.
    let lostMs = Number.POSITIVE_INFINITY
    signal.addEventListener('abort', () => {
      lostMs = world.nowMs
    })
    const startMs = world.nowMs
    await world.advance(2 * TTL * 1000)
    assert(lostMs - startMs < (TTL * 1000) / 1.05, `${lostMs - startMs}`)
    assert.match(String(signal.reason), /"key".*renewed/)
    world.lossPerMille = 0
    world.keys.clear()
  }
})

test('a holder detects the loss immediately after a pause or suspension', async () => {
  for (const how of ['stop', 'sleep'] as const) {
    const world = new LockWorld(new SeededRandom(5))
    const [one, other] = holders(world, 1, 1) as [Holder, Holder]
    const lock = await take(world, one)
    const { signal } = lock
    one.machine[how](60_000)
    const second = await take(world, other, { wait: 30_000 })
    assert(second.token > lock.token)
    await world.advance(60_000 - world.nowMs + 2_000)
    assert.equal(signal.aborted, true, how)
    assert.equal(second.isHeld, true)
  }
})

test('deleting the key revokes the lock', async () => {
  const world = new LockWorld(new SeededRandom(6))
  const [one] = holders(world, 1) as [Holder]
  const lock = await take(world, one)
  world.keys.clear()
  await world.advance(TTL * 1000)
  assert.match(String(lock.signal.reason), /no longer exists/)
})

test('a revoked holder does not renew the lock of its successor', async () => {
  const world = new LockWorld(new SeededRandom(7))
  const [one, other] = holders(world, 1, 1) as [Holder, Holder]
  const revoked = await take(world, one)
  world.keys.clear()
  const successor = await take(world, other, { wait: 0 })
  await world.advance(TTL * 1000)
  assert.deepEqual([revoked.isHeld, successor.isHeld], [false, true])
})

test('a revoked holder does not release the lock of its successor', async () => {
  const world = new LockWorld(new SeededRandom(7))
  const [one, other] = holders(world, 1, 1) as [Holder, Holder]
  const revoked = await take(world, one)
  world.keys.clear()
  const successor = await take(world, other, { wait: 0 })
  assert.equal(revoked.isHeld, true, 'the holder has not detected the revocation yet')
  await Promise.all([revoked.release(), world.advance(1_000)])
  assert.equal(world.find('key')?.revision, successor.token)
})

test("releasing the revoked lease of a job does not delete its successor's", async () => {
  const world = new LockWorld(new SeededRandom(8))
  const [one, other] = holders(world, 1, 1) as [Holder, Holder]
  const successor = await take(world, other)
  const revoked = one.locks.hold('key', TTL, successor.token - 1, world.nowMs)
  await Promise.all([revoked.release(), world.advance(1_000)])
  assert.equal(world.find('key')?.revision, successor.token)
})

test('mutual exclusion holds under random faults', async () => {
  for (let seed = 1; seed <= scaled(5); seed++) {
    const random = new SeededRandom(seed)
    const world = new LockWorld(random)
    world.lossPerMille = random.below(400)
    const all = holders(world, ...[0, 1, 2, 3].map(() => 0.95 + random.below(101) / 1_000))
    const held = new Map<Holder, { readonly lock: Lock; readonly signal: AbortSignal }>()
    let taken = 0
    const want = async (holder: Holder): Promise<void> => {
      const lock = await holder.locks.take('key', { ttl: 3, wait: Number.POSITIVE_INFINITY })
      held.set(holder, { lock, signal: lock.signal as AbortSignal })
      taken++
      holder.machine.clock.after(random.between(10, 5_000), () => {
        held.delete(holder)
        void lock.release().then(() => want(holder))
      })
    }
    for (const holder of all) void want(holder)
    const check = (): void => {
      const having = [...held].filter(([{ machine }]) => machine.isAwake)
      const sure = having.filter(([, { lock }]) => lock.isHeld)
      assert(sure.length <= 1, `seed ${seed}: ${sure.length} have the lock at ${world.nowMs}`)
      const told = having.filter(([{ machine }, { signal }]) => !signal.aborted && machine.awakeForMs > LOOK_MS)
      assert(told.length <= 1, `seed ${seed}: ${told.length} were not told at ${world.nowMs}`)
    }
    // Some seeds need longer for enough handoffs.
    for (let i = 0; i < 60 || (taken <= 5 && i < 240); i++) {
      const victim = random.pick(all)?.machine
      if (victim?.isAwake === true && random.chance(250))
        victim[random.chance(500) ? 'sleep' : 'stop'](random.below(9_000))
      await world.advance(1_000, check)
    }
    assert(taken > 5, `seed ${seed}: only ${taken} were taken`)
  }
})
