/** What becomes of writes while a shard rests, and which transactions a snapshot waits for. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { StateMachine, TransactionStep } from '../../src/machine/index.ts'
import type { Call } from '../../src/store/replica/call.ts'
import type { Replica } from '../../src/store/replica/replica.ts'
import { type BarrierHolder, hasOpenTransactions, WriteBarrier } from '../../src/store/replica/write-barrier.ts'
import { showsAllWrites } from '../../src/store/views/shared-rest.ts'

const STEPS: readonly (TransactionStep | undefined)[] = [undefined, 'prepare', 'decide', 'finish']
/** Its commands are one byte: a place in `STEPS`. */
const MACHINE = { transactionStep: (command: Uint8Array) => STEPS[command[0] ?? 0] } as unknown as StateMachine
const CALLS = STEPS.map((_, place) => ({
  request: { kind: 'write', shard: 2, rangeEpoch: 1, command: Uint8Array.of(place) },
})) as unknown as readonly Call[]

function holder(isDraining: boolean): BarrierHolder & { looks: number } {
  return {
    isDraining,
    looks: 0,
    afterTurn() {
      this.looks++
    },
  }
}

function fates(rest: WriteBarrier): Record<string, string[]> {
  const named = (calls: readonly Call[]): string[] => calls.map((call) => STEPS[CALLS.indexOf(call)] ?? 'plain')
  const { proposed, waiting, refused } = rest.partition(MACHINE, CALLS)
  return { proposed: named(proposed), waiting: named(waiting), refused: named(refused) }
}

test('a shard that drains takes everything but new transactions; one that rests only lets them end', () => {
  const rest = new WriteBarrier()
  const [draining, resting] = [holder(true), holder(false)]
  rest.hold(draining, 0, true)
  assert.deepEqual(fates(rest), { proposed: ['plain', 'decide', 'finish'], waiting: [], refused: ['prepare'] })
  assert.equal(rest.beganMs, undefined, 'nobody has to wait yet')
  rest.hold(resting, 10, false)
  assert.deepEqual(fates(rest), { proposed: ['finish'], waiting: ['plain', 'decide'], refused: ['prepare'] })
  assert.equal(rest.beganMs, 10)
  rest.afterTurn(2)
  assert.deepEqual([draining.looks, resting.looks], [1, 1])
  assert.equal(rest.release(resting), true)
  assert.equal(rest.beganMs, undefined)
  assert.equal(rest.release(draining), false)
})

test('what waited when a rest began goes first, so that one snapshot after the other cannot hold it back', () => {
  const rest = new WriteBarrier()
  rest.hold(holder(false), 0, true)
  assert.equal(rest.hasBegun, false)
  assert.equal(fates(rest).proposed?.length, CALLS.length)
  assert.equal(rest.hasBegun, true)
  assert.deepEqual(fates(rest).proposed, ['finish'])
})

test('a view needs all that is committed: followers may have shown it, while the disk of their leader is slow', () => {
  const replica = (appliedIndex: number, appliedTerm = 3): Replica => {
    const raft = { isLeader: true, term: 3, commitIndex: 9 }
    return {
      raft,
      isLeader: true,
      installing: false,
      merging: undefined,
      appliedIndex,
      appliedTerm,
      machine: {},
    } as never
  }
  assert.equal(showsAllWrites(replica(8)), false)
  assert.equal(showsAllWrites(replica(9)), true)
  assert.equal(showsAllWrites(replica(9, 2)), false, 'what an earlier leader has answered may be missing')
})

test('only a machine that says so has transactions under way', () => {
  assert.equal(hasOpenTransactions({} as StateMachine), false)
  assert.equal(hasOpenTransactions({ locks: {} } as unknown as StateMachine), true)
})
