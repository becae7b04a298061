/**
 * The response time and deferred intent resolution of a transaction on a contended key. Stores respond after a virtual
 * millisecond.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeKvCommand, type KvResult } from '../../../src/machine/index.ts'
import type { Reply, Request } from '../../../src/protocol/index.ts'
import type { WriteCallOptions } from '../../../src/router/types.ts'
import { answer, failure, makeRouter, TIMING } from '../answering.ts'

/** Keys in the primary shard and in a participant. */
const KEYS = ['a', 'x'] as const
type Key = (typeof KEYS)[number]
const PUT = { kind: 'put', revision: 2 } as const
const FINISHED: KvResult = { kind: 'finished', isHeld: true, written: [] }

class Fixture {
  /** Of each `finish`: whether it may be deferred. */
  readonly finishes: boolean[] = []
  /** The key that fails validation. */
  overtaken: Key | undefined
  isFinishing = true
  readonly #made = makeRouter((request) => this.#answer(request))
  readonly clock = this.#made.clock

  /** Makes the router mark the key as contended. */
  async lose(key: Key): Promise<void> {
    this.overtaken = key
    const { error } = await failure(this.clock, this.commit({}))
    assert.equal(error.code, 'TRANSACTION_CONFLICT')
    await this.pass(20)
    assert.ok(!this.finishes.includes(true), 'what is given up is released at once')
    this.overtaken = undefined
    this.finishes.length = 0
  }

  commit(options: WriteCallOptions): Promise<unknown> {
    const checks = KEYS.map((key) => ({ key, revision: 1 }))
    const value = Uint8Array.of()
    const operations = KEYS.map((key) => ({ kind: 'put', key, value, condition: { kind: 'none' } }) as const)
    return this.#made.router.commit({ checks, ranges: [], operations }, { revisions: false, ...options })
  }

  /**
   * Milliseconds from the first `finish` to the answer, while no `finish` is answered. A quarter of a millisecond is
   * the finest that it tells.
   */
  async answerDelay(options: WriteCallOptions = {}): Promise<number> {
    this.isFinishing = false
    let isAnswered = false
    const committing = this.commit({ timeoutMs: 1_000, ...options }).finally(() => {
      isAnswered = true
    })
    let decidedMs: number | undefined
    while (!isAnswered) {
      this.clock.advance(0.25)
      await new Promise(setImmediate)
      if (this.finishes.length > 0) decidedMs ??= this.clock.nowMs()
    }
    await committing
    return this.clock.nowMs() - (decidedMs ?? Number.NaN)
  }

  pass(ms: number): Promise<void> {
    return answer(this.clock, new Promise((resolve) => this.clock.after(ms, resolve)))
  }

  #answer(request: Request): Reply | undefined {
    const epoch = this.#made.map.shards[0]?.epoch ?? assert.fail('no shard')
    if (request.kind === 'await-barrier') return { kind: 'turn', gainedMs: 0, invalidated: undefined }
    assert.ok(request.kind === 'write', request.kind)
    const said = (result: KvResult): Reply => ({ kind: 'write', result, timing: TIMING, epoch })
    const { kind } = decodeKvCommand(request.command)
    if (kind === 'finish') {
      this.finishes.push(request.isDeferrable === true)
      return this.isFinishing ? said(FINISHED) : undefined
    }
    assert.equal(request.isDeferrable, undefined)
    if (this.overtaken === (kind === 'prepare' ? 'x' : 'a')) return said({ kind: 'conflict', index: 0 })
    if (kind === 'prepare') return said({ kind: 'prepared', number: 2, results: [PUT] })
    return said({ kind: 'decided', isCommitted: true, clockMs: 0, results: [PUT] })
  }
}

test('a contended commit responds at the commit point, and may defer resolution', async () => {
  const fixture = new Fixture()
  await fixture.lose('a')
  assert.equal(await fixture.answerDelay(), 0)
  assert.deepEqual(fixture.finishes, [true])
})

test('an uncontended commit responds at the commit point and does not defer resolution', async () => {
  const fixture = new Fixture()
  assert.equal(await fixture.answerDelay(), 0)
  assert.deepEqual(fixture.finishes, [false])
})

test('resolution is not deferred if the caller needs revisions or a contended key is still locked', async () => {
  const cases: readonly { lost: readonly Key[]; options: WriteCallOptions }[] = [
    { lost: ['a'], options: { revisions: true } },
    { lost: ['x'], options: {} },
    { lost: ['a', 'x'], options: {} },
  ]
  for (const { lost, options } of cases) {
    const fixture = new Fixture()
    for (const key of lost) await fixture.lose(key)
    assert.equal((await fixture.answerDelay(options)) > 900, options.revisions === true, `after losing ${lost}`)
    assert.deepEqual(fixture.finishes, [false])
  }
})
