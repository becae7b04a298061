/** What callers see during a rolling upgrade, when a store lacks a request or its cluster is adopting a format. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KvMachine } from '../../src/machine/index.ts'
import { longPoll } from '../../src/protocol/coordination/index.ts'
import { decodeRequest, type ErrorValue, errorValue, FlotillaError, type Reply } from '../../src/protocol/index.ts'
import { unknownCommand } from '../../src/store/replica/errors.ts'
import { answer, failure, makeRouter } from './answering.ts'

const NONE = { kind: 'none' } as const
const ALL = { start: '', end: undefined, from: undefined, initial: false, previous: false }
const PENDING = errorValue('NOT_READY', 'its stores are preparing for it', { leader: 's1' })
const GRANT: Reply = { kind: 'execute', outcome: { kind: 'result', json: '{"token":7}' } }

function refusing(error: ErrorValue): ReturnType<typeof makeRouter> {
  return makeRouter(() => ({ kind: 'error', error }))
}

function refusalsOfWhatIsNew(): readonly ErrorValue[] {
  const machine = new KvMachine({ start: '', end: undefined, epoch: { range: 1 } })
  const command = machine.unknown(Buffer.from([77, 0, 0, 0, 0, 1, 0, 0, 1, 2, 3]))
  const request = decodeRequest(Uint8Array.of(1, 100))
  assert(command !== undefined && !request.ok && request.error.reason !== undefined, 'both must be unknown')
  return [unknownCommand(2, command), errorValue('INVALID_ARGUMENT', 'any text', { reason: request.error.reason })]
}

test('a store that does not know a write or a watch is named, and the caller may try again', async () => {
  for (const refusal of refusalsOfWhatIsNew()) {
    const { router, clock } = refusing(refusal)
    const write = await failure(clock, router.put('a', new Uint8Array(1), NONE, {}))
    const watch = await failure(clock, router.watch(ALL, { timeoutMs: 1_000 }).next())
    for (const { error } of [write, watch]) {
      const { code, reason, outcome, retryable } = error
      assert.deepEqual([code, reason, outcome, retryable], ['NOT_READY', 'upgrade-required', 'none', true])
      assert.match(error.message, /s1 .*older release/)
    }
  }
})

test('a request that is wrong in every release is still called invalid', async () => {
  const { router, clock } = refusing(errorValue('INVALID_ARGUMENT', 'the request cannot be read: damaged write'))
  const { error } = await failure(clock, router.put('a', new Uint8Array(1), NONE, {}))
  assert.deepEqual([error.code, error.retryable], ['INVALID_ARGUMENT', false])
})

test('a queue operation that its leader lacks goes to no other store', async () => {
  let requests = 0
  const { router, clock } = makeRouter(() => {
    requests++
    return { kind: 'execute', outcome: { kind: 'no-machine' } }
  })
  const { error } = await failure(clock, router.coordinate('queues/time', 'q', {}, {}))
  assert.deepEqual([error.code, error.reason, requests], ['NOT_READY', 'upgrade-required', 1])
})

test('a lock waits for a pending format until its deadline', async () => {
  const { router, clock } = makeRouter(
    (): Reply => (clock.nowMs() < readyMs ? { kind: 'error', error: PENDING } : GRANT),
  )
  const readyMs: number = clock.nowMs() + 9_000
  const acquiring = router.coordinate('locks/acquire', 'k', { ttl: 5, request: 'r' }, { timeoutMs: 10_000 })
  assert.deepEqual(await answer(clock, acquiring), { token: 7 })
})

test('a short wait gives a leader that is not ready the whole timeout, and no more', async () => {
  const acquire = (readyMs: number) => {
    let nowMs = 0
    return longPoll({
      waitMs: 50,
      timeoutMs: 10_000,
      nowMs: () => nowMs,
      pause: async () => {},
      send: async (_, limitMs) => {
        nowMs += limitMs
        if (nowMs < readyMs) throw new FlotillaError(PENDING)
        return { token: 7, waited: 0 }
      },
    })
  }
  assert.deepEqual((await acquire(9_000)).result, { token: 7, waited: 0 })
  await assert.rejects(acquire(10_100), { code: 'NOT_READY', outcome: 'none' })
})
