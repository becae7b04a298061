/** A single-shard transaction falls back to two-phase commit only if it certainly had no effect. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeKvCommand, type KvResult, type KvWrite } from '../../src/machine/index.ts'
import type { Reply } from '../../src/protocol/index.ts'
import { answer, failure, makeRouter, mapOf, TIMING } from './answering.ts'

const put = (key: string): KvWrite => ({ kind: 'put', key, value: Buffer.from('v'), condition: { kind: 'none' } })
const TRANSACTION = { checks: [], ranges: [], operations: [put('\x01'), put('\xff')] }
const written = (result: KvResult): Reply => ({
  kind: 'write',
  result,
  timing: TIMING,
  epoch: { range: 1, membership: 1 },
})

/**
 * The router's first map has one shard, and later ones have two. `first` is what becomes of the transaction in that
 * one.
 */
function beforeSplit(first: Reply | 'no-answer') {
  const sent: string[] = []
  const halves = mapOf(2)
  const shards = halves.shards.map((shard) => ({ ...shard, epoch: { ...shard.epoch, range: shard.epoch.range + 1 } }))
  const replies: Record<string, Reply | 'no-answer'> = {
    transaction: first,
    prepare: written({ kind: 'prepared', number: 1, results: [{ kind: 'put', revision: 0 }] }),
    decide: written({ kind: 'decided', isCommitted: true, clockMs: 1, results: [{ kind: 'put', revision: 5 }] }),
    finish: written({ kind: 'finished', isHeld: true, written: [{ key: '\xff', revision: 9 }] }),
  }
  const made = makeRouter(
    (request) => {
      assert(request.kind === 'write')
      const { kind } = decodeKvCommand(request.command)
      sent.push(kind)
      return replies[kind]
    },
    () => (sent.length === 0 ? mapOf(1) : { ...halves, shards, version: 2 }),
  )
  return { ...made, sent }
}

test('refused because its shard was split, it is committed over both halves', async () => {
  const { router, clock, sent } = beforeSplit(written({ kind: 'stale-epoch' }))
  const { results } = await answer(clock, router.commit(TRANSACTION, {}))
  assert.deepEqual(sent, ['transaction', 'prepare', 'decide', 'finish'])
  assert.deepEqual(results, [
    { kind: 'put', revision: 5 },
    { kind: 'put', revision: 9 },
  ])
})

test('without an answer its outcome is unknown, and it is not sent again', async () => {
  const { router, clock, sent } = beforeSplit('no-answer')
  const { error } = await failure(clock, router.commit(TRANSACTION, {}))
  assert.deepEqual([error.code, error.outcome, sent], ['TIMEOUT', 'unknown', ['transaction']])
})
