/** An idempotent write is retried after an unknown outcome until a shard applies it or returns its recorded result. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeKvCommand, type KvResult } from '../../src/machine/index.ts'
import { type ErrorValue, errorValue, type Reply, type Request } from '../../src/protocol/index.ts'
import type { RequestFailure } from '../../src/transport/index.ts'
import { answer, failure, makeRouter, TIMING } from './answering.ts'

const EPOCH = { membership: 1, range: 1 }
const NONE = { kind: 'none' } as const
const DONE: KvResult = { kind: 'operations', results: [{ kind: 'put', revision: 7 }] }
const FAILED: KvResult = { kind: 'operations', results: [{ kind: 'condition-failed', revision: 3 }] }
const said = (result: KvResult): Reply => ({ kind: 'write', result, timing: TIMING, epoch: EPOCH })
const refused = (code: ErrorValue['code'], outcome: ErrorValue['outcome']): Reply => ({
  kind: 'error',
  error: errorValue(code, 'no', { outcome }),
})

const TIME = said({ kind: 'late', clockMs: 500_000 })

/**
 * A router without cluster time, whose stores give these responses in order. Also returns the timestamp of each
 * attempt.
 */
function beginning(...replies: readonly (Reply | Uint8Array | RequestFailure)[]) {
  const left = [...replies]
  const asked: number[] = []
  const { router, clock } = makeRouter((request: Request) => {
    assert(request.kind === 'write')
    const command = decodeKvCommand(request.command)
    assert(command.kind === 'once', command.kind)
    asked.push(command.once.askedMs)
    return left.shift()
  })
  const put = () => router.put('a', new Uint8Array(1), NONE, { timeoutMs: 3_000, idempotencyKey: 'k' })
  return { asked, clock, router, put }
}

/** The same, with cluster time. */
function saying(...replies: readonly (Reply | Uint8Array | RequestFailure)[]) {
  return beginning(TIME, ...replies)
}

test('a write with an unknown outcome is repeated until a shard says what became of it', async () => {
  const lost = [
    'no-answer',
    new Uint8Array([0xc1]),
    refused('DRAINING', 'unknown'),
    refused('TIMEOUT', 'unknown'),
  ] as const
  for (const first of lost) {
    const { asked, clock, put } = saying(first, refused('NOT_LEADER', 'none'), said(DONE))
    assert.deepEqual((await answer(clock, put())).result, { kind: 'put', revision: 7 })
    assert.equal(asked.length, 4)
  }
})

test('a rejection after an unknown outcome is not final, because the first attempt may be in flight', async () => {
  const refusals = [said(FAILED), refused('OVERLOADED', 'none'), refused('DISK_FULL', 'none')]
  for (const refusal of refusals) {
    const { clock, put } = saying('no-answer', refusal)
    const { error } = await failure(clock, put())
    assert.deepEqual([error.code, error.outcome, error.retryable], ['TIMEOUT', 'unknown', false])
  }
  const { clock, put } = saying(said(FAILED))
  assert.deepEqual((await answer(clock, put())).result, { kind: 'condition-failed', revision: 3 })
})

test('transient errors are retried after an unknown outcome', async () => {
  for (const refusal of ['OVERLOADED', 'NO_LEADER'] as const) {
    const { asked, clock, put } = saying('no-answer', refused(refusal, 'none'), refused(refusal, 'none'), said(DONE))
    assert.deepEqual((await answer(clock, put())).result, { kind: 'put', revision: 7 })
    assert.equal(asked.length, 5)
  }
  const { clock, put } = saying(refused('OVERLOADED', 'none'))
  assert.equal((await failure(clock, put())).error.code, 'OVERLOADED')
})

test('a store that does not answer at all is asked again after two seconds', async () => {
  const { asked, clock, put } = saying()
  const { error, atMs } = await failure(clock, put())
  assert.deepEqual([asked.length, error.outcome], [3, 'unknown'])
  assert(atMs <= 3_100, `it ended at ${atMs}`)
})

test('attempt timeouts grow, so that slow shards eventually succeed', async () => {
  const begun: number[] = []
  const { router, clock } = makeRouter((request) => {
    assert(request.kind === 'write')
    const command = decodeKvCommand(request.command)
    assert(command.kind === 'once')
    if (command.once.askedMs === 0) return TIME
    begun.push(clock.nowMs())
    return undefined
  })
  const options = { timeoutMs: 20_000, idempotencyKey: 'k' }
  assert.equal((await failure(clock, router.put('a', new Uint8Array(1), NONE, options))).error.outcome, 'unknown')
  const waits = begun.slice(1).map((atMs, i) => Math.floor((atMs - (begun[i] ?? 0)) / 1_000))
  assert.deepEqual(waits, [2, 4, 8])
})

test('an attempt that times out at the store is retried within the deadline', async () => {
  const { clock, put } = saying(refused('TIMEOUT', 'none'), said(DONE))
  assert.deepEqual((await answer(clock, put())).result, { kind: 'put', revision: 7 })
  const busy = saying(...Array.from({ length: 50 }, () => refused('TIMEOUT', 'none')))
  const { error, atMs } = await failure(busy.clock, busy.put())
  assert.deepEqual([error.code, error.outcome], ['TIMEOUT', 'none'])
  assert(atMs >= 2_700 && atMs <= 3_100, `it ended at ${atMs}`)
})

test('the router learns cluster time from a rejection and keeps one timestamp for all attempts', async () => {
  const { asked, clock, put } = saying('no-answer', said(DONE), said(DONE))
  await answer(clock, put())
  clock.advance(1_000)
  await answer(clock, put())
  const [first, second, third, next = 0] = asked
  assert.deepEqual([first, second, third], [0, 500_000, 500_000])
  assert(next >= 501_000 && next < 501_200, `${next}`)
})

test('an expired request gets no new timestamp while an attempt is unresolved', async () => {
  const { asked, clock, put } = saying('no-answer', said({ kind: 'late', clockMs: 9_000_000 }))
  const { error } = await failure(clock, put())
  assert.deepEqual([error.outcome, asked.length], ['unknown', 3])
})

test('an attempt without a timestamp has no effect, so it can be restarted after a lost response', async () => {
  const { asked, clock, put } = beginning('no-answer', 'no-answer', TIME, said(DONE))
  assert.deepEqual((await answer(clock, put())).result, { kind: 'put', revision: 7 })
  assert.deepEqual(asked, [0, 0, 0, 500_000])
  const silent = beginning()
  const { error } = await failure(silent.clock, silent.put())
  assert.deepEqual([error.code, error.outcome], ['TIMEOUT', 'none'])
})

test('of a batch each part is repeated by itself, and what failed elsewhere is certain', async () => {
  let lost = 0
  const { router, clock } = makeRouter((request) => {
    assert(request.kind === 'write')
    const command = decodeKvCommand(request.command)
    assert(command.kind === 'once' && command.command.kind === 'operations')
    if (command.once.askedMs === 0) return TIME
    const [operation] = command.command.operations
    if (operation?.key === 'a' && lost++ === 0) return 'no-answer'
    return said(FAILED)
  })
  const put = (key: string) => ({ kind: 'put', key, value: new Uint8Array(1), condition: { kind: 'exists' } }) as const
  const answers = await answer(
    clock,
    router.batch([put('a'), put('\u00f0')], { atomic: false, idempotencyKey: 'k', timeoutMs: 3_000 }),
  )
  const outcomes = answers.map((each) => (each.ok ? 'done' : `${each.error.code} ${each.error.outcome}`))
  assert.deepEqual(outcomes, ['TIMEOUT unknown', 'PRECONDITION_FAILED none'])
})

test('a completed atomic batch is not reported as failed if its reads fail on retry', async () => {
  const { router, clock, map } = makeRouter((request) => {
    if (request.kind === 'read-shard')
      return { kind: 'shards', shards: map.shards.filter(({ id }) => id === request.shard) }
    if (request.kind === 'get') return refused('OVERLOADED', 'none')
    assert(request.kind === 'write')
    const command = decodeKvCommand(request.command)
    assert(command.kind === 'once')
    if (command.once.askedMs === 0) return TIME
    const results = [
      { kind: 'put', revision: 7 },
      { kind: 'get', found: false },
      { kind: 'put', revision: 8 },
    ] as const
    return said({ kind: 'operations', results })
  })
  const put = (key: string) => ({ kind: 'put', key, value: new Uint8Array(1), condition: NONE }) as const
  const operations = [put('a'), { kind: 'get', key: 'b' }, put('\u00f0')] as const
  const { error } = await failure(clock, router.batch(operations, { atomic: true, idempotencyKey: 'k' }))
  assert.deepEqual([error.code, error.outcome, error.retryable], ['OVERLOADED', 'applied', false])
})

test('closing the router during a backoff reports the unknown outcome of an earlier attempt', async () => {
  const { clock, router, put, asked } = saying(refused('DRAINING', 'unknown'))
  let askedAtClose = 0
  const closeInBackoff = (): void => {
    if (asked.length < 2) clock.after(1, closeInBackoff)
    else
      clock.after(5, () => {
        askedAtClose = asked.length
        void router.close()
      })
  }
  closeInBackoff()
  const { error, atMs } = await failure(clock, put())
  assert.equal(error.outcome, 'unknown')
  assert.deepEqual([askedAtClose, asked.length], [2, 2])
  assert(atMs < 1_000, `the call ended after ${atMs} ms, not when the router closed`)
})
