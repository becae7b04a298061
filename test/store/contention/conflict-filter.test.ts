/** The conflict filter decides which contending transactions are proposed, delayed or rejected without a log entry. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeKvCommand, encodeRecord, type KvCommand, KvMachine, type KvWrite } from '../../../src/machine/index.ts'
import { FlotillaError, type Reply } from '../../../src/protocol/index.ts'
import { ConflictFilter } from '../../../src/store/contention/conflict-filter.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

const MACHINE = new KvMachine({ start: '', end: undefined, epoch: { range: 1 } })
const put = (key: string): KvWrite => ({ kind: 'put', key, value: Buffer.from('v'), condition: { kind: 'none' } })
const attempt = { id: 'an attempt 16 ch', home: 'a', deadlineMs: 9 }

function transaction(key: string, revision: number, ...written: readonly string[]): KvCommand {
  return { kind: 'transaction', rangeEpoch: 1, checks: [{ key, revision }], ranges: [], operations: written.map(put) }
}

/** Evaluates a command against data in which `a` has revision 5 and `gone` is absent. */
function evaluate(contention: ConflictFilter, command: KvCommand, appliedIndex = 0): unknown {
  return contention.evaluate(MACHINE, encodeKvCommand(command), appliedIndex)
}

const peek = (key: string): Uint8Array | null | undefined =>
  key === 'a' ? encodeRecord(5, Buffer.from('v')) : key === 'gone' ? null : undefined

test('only a read of an overwritten revision is rejected early', () => {
  const contention = new ConflictFilter({ peek })
  const conflict = 0
  assert.deepEqual(evaluate(contention, transaction('a', 4, 'x')), conflict)
  assert.equal(evaluate(contention, transaction('a', 5, 'x')), undefined)
  assert.equal(evaluate(contention, transaction('a', 6, 'y')), undefined, 'it may be in the log already')
  assert.equal(evaluate(contention, transaction('a', 0, 'z')), undefined, 'it may be deleted in the log already')
  assert.equal(evaluate(contention, transaction('gone', 4, 'u')), undefined, 'it may be put in the log already')
  assert.equal(evaluate(contention, transaction('unknown', 4, 'v')), undefined)
  const { checks, ranges, operations } = transaction('a', 4, 'x') as KvCommand & { kind: 'transaction' }
  const part = { checks, ranges, operations }
  assert.deepEqual(
    evaluate(contention, { kind: 'prepare', rangeEpoch: 1, attempt, part: 0, proposedMs: 0, transaction: part }),
    conflict,
  )
  const decide = (commit: object): KvCommand => ({
    kind: 'decide',
    rangeEpoch: 1,
    attempt,
    proposedMs: 0,
    commit: { parts: [], transaction: part, ...commit },
  })
  assert.deepEqual(evaluate(contention, decide({})), conflict)
  const once = { key: 'k', fingerprint: 1, askedMs: 1, results: [undefined] }
  assert.equal(
    evaluate(contention, decide({ once })),
    undefined,
    'an idempotent retry must receive its original result',
  )
  assert.equal(
    evaluate(contention, { kind: 'operations', rangeEpoch: 1, atomic: true, operations: [put('a')] }),
    undefined,
  )
})

test('a transaction waits until a proposed write to its read set is applied', () => {
  const contention = new ConflictFilter({ peek })
  assert.equal(evaluate(contention, transaction('a', 5, 'a', 'b')), undefined)
  assert.equal(evaluate(contention, transaction('a', 5, 'c')), 'waits', 'they would be proposed together')
  contention.proposed(7)
  assert.equal(evaluate(contention, transaction('b', 5, 'c'), 6), 'waits')
  assert.equal(evaluate(contention, transaction('c', 5, 'd'), 6), undefined, 'no proposal writes that key')
  assert.equal(evaluate(contention, transaction('b', 5, 'e'), 7), undefined)
})

test('the filter becomes unnecessary after 1,000 uncontended transactions', () => {
  const contention = new ConflictFilter({ peek })
  for (let i = 1; i < 1_000; i++) evaluate(contention, transaction('a', 5, `key ${i}`))
  assert.equal(contention.isUnneeded, false)
  evaluate(contention, transaction('a', 5, 'last'))
  assert.equal(contention.isUnneeded, true)
  evaluate(contention, transaction('a', 4, 'x'))
  assert.equal(contention.isUnneeded, false)
})

/** Returns the result of a transaction that read `a` at `revision` and writes it. */
function commit({ router }: TestCluster, revision: number): Promise<string> {
  return router.commit({ checks: [{ key: 'a', revision }], ranges: [], operations: [put('a')] }, {}).then(
    () => 'written',
    (error: unknown) => (error instanceof FlotillaError ? `${error.code} ${error.index}` : String(error)),
  )
}

test('of many transactions that read one revision, one commits and few reach the log', async () => {
  await TestCluster.with({ placement: { schedulers: [] } }, async (cluster) => {
    const [shard] = cluster.store('s1').map.map.shards
    assert(shard !== undefined)
    assert.equal(await commit(cluster, 0), 'written')
    assert.equal(await commit(cluster, 7), 'TRANSACTION_CONFLICT 0', 'the first conflict enables the filter')
    const leader = await cluster.leader(shard.id)
    for (let revision = 1; revision <= 5; revision++) {
      const before = leader.raft.commitIndex
      const answers = await Promise.all(Array.from({ length: 50 }, () => commit(cluster, revision)))
      assert.equal(answers.filter((answer) => answer === 'written').length, 1)
      assert.equal(answers.filter((answer) => answer === 'TRANSACTION_CONFLICT 0').length, 49)
      assert.equal(leader.raft.commitIndex - before, 1)
    }
  })
})

test('a transaction waiting for an uncommittable proposal is rejected when the leader steps down', async () => {
  await TestCluster.with({ placement: { schedulers: [] } }, async (cluster) => {
    const [shard] = cluster.store('s1').map.map.shards
    assert(shard !== undefined)
    const leader = await cluster.leader(shard.id)
    const at = await cluster.leaderStore(shard.id)
    const ask = (revision: number): Promise<Reply> => {
      const command = encodeKvCommand(transaction('a', revision, 'a'))
      return cluster.ask(at, { kind: 'write', shard: shard.id, rangeEpoch: shard.epoch.range, command }, 30_000)
    }
    await commit(cluster, 0)
    await commit(cluster, 7)
    assert(cluster.store(leader.leaderStore ?? '').loop.contention.isContended(leader))
    for (const id of ['s1', 's2', 's3']) if (id !== at) cluster.crash(id)
    void ask(1)
    await poll('it is in the log', 5_000, async () => leader.writes.size === 1 && !leader.writes.hasQueued)
    const reply = await ask(1)
    assert.equal(reply.kind === 'error' && reply.error.code, 'NOT_LEADER')
  })
})
