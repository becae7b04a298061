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

/** A router does not fetch its map again immediately after a fetch. */
async function loadOldMap({ router, clock }: Pick<ReturnType<typeof makeRouter>, 'router' | 'clock'>): Promise<void> {
  await answer(clock, router.admin.map({}))
  clock.advance(1_000)
}

test('refused because its shard was split, it is committed over both halves', async () => {
  const { router, clock, sent } = beforeSplit(written({ kind: 'stale-epoch' }))
  await loadOldMap({ router, clock })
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

test('a participant that has split is prepared again in pieces, and results keep their positions', async () => {
  const quarters = mapOf(4)
  const shards = quarters.shards.map((shard) => ({ ...shard, epoch: { ...shard.epoch, range: shard.epoch.range + 1 } }))
  const keys = ['\xff', '\x01', shards[2]?.start ?? assert.fail()]
  const revisionOf = (key: string): number => 10 + keys.indexOf(key)
  const prepared = new Map<number, readonly string[]>()
  let isSplit = false
  const { router, clock } = makeRouter(
    (request) => {
      assert(request.kind === 'write')
      const command = decodeKvCommand(request.command)
      if (command.kind === 'finish') {
        const own = prepared.get(request.shard) ?? []
        return written({
          kind: 'finished',
          isHeld: true,
          written: own.map((key) => ({ key, revision: revisionOf(key) })),
        })
      }
      assert(command.kind === 'prepare' || command.kind === 'decide')
      if (!isSplit) {
        isSplit = true
        return written({ kind: 'stale-epoch' })
      }
      const own =
        (command.kind === 'decide' ? command.commit : command)?.transaction.operations.map(({ key }) => key) ?? []
      if (command.kind === 'decide') {
        const results = own.map((key) => ({ kind: 'put', revision: revisionOf(key) }) as const)
        return written({ kind: 'decided', isCommitted: true, clockMs: 1, results })
      }
      prepared.set(request.shard, own)
      return written({ kind: 'prepared', number: 1, results: own.map(() => ({ kind: 'put', revision: 0 })) })
    },
    () => (isSplit ? { ...quarters, shards, version: 2 } : mapOf(2)),
  )
  await loadOldMap({ router, clock })
  const { results } = await answer(clock, router.commit({ ...TRANSACTION, operations: keys.map(put) }, {}))
  assert.deepEqual(
    results,
    [10, 11, 12].map((revision) => ({ kind: 'put', revision })),
  )
  assert(prepared.size >= 2 && [...prepared.values()].every(({ length }) => length === 1))
})
