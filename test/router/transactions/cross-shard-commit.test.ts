/** Cross-shard transactions on a cluster are atomic despite conflicts, crashes and shard changes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isMetadataRow, METADATA_INTENT, metadataKindOf, SeededRandom } from '../../../src/base/index.ts'
import {
  decodeKvCommand,
  decodeRecord,
  encodeKvCommand,
  type KvCheck,
  type KvResult,
  type KvTransaction,
  type KvWrite,
} from '../../../src/machine/index.ts'
import { errorValue, FlotillaError, staleEpoch } from '../../../src/protocol/index.ts'
import { WriteBarrier } from '../../../src/store/replica/write-barrier.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

const NONE = { kind: 'none' } as const
const OPTIONS = { shards: 4, placement: { schedulers: [] } }
const STORES = ['s1', 's2', 's3']
/** One key in each of four shards. */
const KEYS = ['a', 'h', 'p', 'x'] as const

const put = (key: string, value: string): KvWrite => ({ kind: 'put', key, value: Buffer.from(value), condition: NONE })

async function read(
  { router }: TestCluster,
  key: string,
): Promise<{ readonly value: string; readonly check: KvCheck }> {
  const { found } = await router.get(key, { consistency: 'linearizable' })
  return {
    value: found === undefined ? '' : Buffer.from(found.value).toString(),
    check: { key, revision: found?.revision ?? 0 },
  }
}

async function values(cluster: TestCluster, keys: readonly string[]): Promise<string[]> {
  return await Promise.all(keys.map(async (key) => (await read(cluster, key)).value))
}

function writing(...operations: KvWrite[]): KvTransaction {
  return { checks: [], ranges: [], operations }
}

async function failure(work: Promise<unknown>): Promise<FlotillaError> {
  const error = await work.then(
    () => assert.fail('it should have failed'),
    (reason: unknown) => reason,
  )
  assert.ok(error instanceof FlotillaError, String(error))
  return error
}

/** No locks or intents remain. */
async function settled(cluster: TestCluster): Promise<void> {
  await poll('all locks have ended', 10_000, () =>
    cluster
      .runningStores()
      .every((store) => [...store.replicas.values()].every(({ machine }) => machine.locks === undefined)),
  )
  for (const { options } of cluster.runningStores()) {
    const page = await options.data.scan({
      start: '\u0100',
      end: '\u0101',
      reverse: false,
      itemsMax: 1_000,
      bytesMax: 1 << 20,
      keysOnly: true,
    })
    const staged = page.items.filter(({ key }) => isMetadataRow(key) && metadataKindOf(key) === METADATA_INTENT)
    assert.deepEqual(staged, [])
  }
}

test('a transaction writes in all shards if its read set is valid, and otherwise in none', async () => {
  await TestCluster.with(OPTIONS, async (cluster) => {
    const { router } = cluster
    const { results } = await router.commit(writing(...KEYS.map((key) => put(key, '1'))), {})
    const found = await Promise.all(KEYS.map((key) => read(cluster, key)))
    assert.deepEqual(
      results.map((result) => result.kind === 'put' && result.revision),
      found.map(({ check }) => check.revision),
      'revisions are those of the records',
    )
    assert.deepEqual(await values(cluster, KEYS), ['1', '1', '1', '1'])
    const checks = found.map(({ check }) => check)
    const ranges = [{ start: 'b', end: 'z', found: checks.slice(1) }]
    const operations: KvWrite[] = [put('a', '2'), { kind: 'delete', key: 'p', condition: NONE }]
    await router.commit({ checks, ranges, operations }, {})
    assert.deepEqual(await values(cluster, KEYS), ['2', '1', '', '1'])
    const stale = await failure(router.commit({ checks, ranges: [], operations }, {}))
    assert.deepEqual([stale.code, stale.outcome], ['TRANSACTION_CONFLICT', 'none'])
    assert.ok(stale.index === 0 || stale.index === 2, 'one of those that have changed')
    const phantom = await failure(router.commit({ checks: [], ranges, operations: [put('x', '3')] }, {}))
    assert.deepEqual([phantom.code, phantom.index], ['TRANSACTION_CONFLICT', 0])
    const refused = await failure(
      router.commit(writing(put('a', '4'), { ...put('h', '4'), condition: { kind: 'absent' } }), {}),
    )
    assert.deepEqual([refused.code, refused.index], ['PRECONDITION_FAILED', 1])
    assert.deepEqual(await values(cluster, KEYS), ['2', '1', '', '1'])
    await settled(cluster)
  })
})

test('without revisions a commit returns before resolution, and no read sees the old values', async () => {
  await TestCluster.with(OPTIONS, async (cluster) => {
    const { router, client } = cluster
    for (let round = 1; round <= 10; round++) {
      const value = String(round)
      const { results } = await router.commit(writing(...KEYS.map((key) => put(key, value))), { revisions: false })
      const found = await Promise.all(KEYS.map((key) => read(cluster, key)))
      assert.deepEqual(
        found.map((each) => each.value),
        [value, value, value, value],
      )
      assert.deepEqual(
        results.map((result) => result.kind === 'put' && result.revision),
        [found[0]?.check.revision, 0, 0, 0],
      )
    }
    const then = KEYS.map((key) => ({ op: 'put', key, value: 'last' }) as const)
    const early = await client.txn({ then }, { revisions: false })
    assert.deepEqual(
      early.results.map(({ revision }) => revision === 0),
      [false, true, true, true],
    )
    await settled(cluster)
    assert.deepEqual(await values(cluster, KEYS), ['last', 'last', 'last', 'last'])
  })
})

for (const contested of ['a', 'x']) {
  test(`the winner of a contested key in ${contested === 'a' ? 'the primary' : 'another'} shard is answered at its commit point`, async () => {
    await TestCluster.with(OPTIONS, async (cluster) => {
      const { router } = cluster
      await router.commit(writing(put('a', '0'), put('x', '0')), {})
      const commit = (check: KvCheck, value: string) =>
        router.commit({ ...writing(put('a', value), put('x', value)), checks: [check] }, { revisions: false })
      const { check } = await read(cluster, contested)
      assert.deepEqual((await commit(check, '1')).results[1], { kind: 'put', revision: 0 })
      await settled(cluster)
      assert.equal((await failure(commit(check, '2'))).code, 'TRANSACTION_CONFLICT')
      const { results } = await commit((await read(cluster, contested)).check, '3')
      const written = await read(cluster, 'x')
      assert.equal(written.value, '3')
      assert.deepEqual(results[1], { kind: 'put', revision: 0 })
      await settled(cluster)
    })
  })
}

test('a transaction that has read and will run again never jumps its queue', async () => {
  await TestCluster.with(OPTIONS, async (cluster) => {
    let hasJumped = false
    for (const store of cluster.runningStores()) {
      const submit = store.submit.bind(store)
      store.submit = (call) => {
        const { request } = call
        if (request.kind !== 'write' || decodeKvCommand(request.command).kind !== 'prepare') return submit(call)
        hasJumped ||= request.isOverdue === true
        const read = {
          kind: 'get',
          shard: request.shard,
          rangeEpoch: request.rangeEpoch,
          consistency: 'stale',
          keys: [],
        } as const
        store.request(read, 5_000, (reply) =>
          call.respond(reply.kind === 'get' ? { ...reply, kind: 'write', result: { kind: 'locks-full' } } : reply),
        )
      }
    }
    const writes = writing(put('a', '1'), put('x', '1'))
    const reads = [{}, { checks: [{ key: 'b', revision: 0 }] }, { ranges: [{ start: 'b', end: 'c', found: [] }] }]
    const jumps: boolean[] = []
    for (const [id, read] of reads.entries()) {
      hasJumped = false
      const turn = { id, startedMs: Date.now(), ageMs: 0, runMs: 1 }
      await failure(cluster.router.commit({ ...writes, ...read }, { turn, timeoutMs: 2_000 }))
      jumps.push(hasJumped)
    }
    assert.deepEqual(jumps, [true, false, false])
  })
})

/** Loses the response to the next commit record, after or without applying it. */
function loseAnswerToDecision(cluster: TestCluster, isTaken: boolean): { count: number } {
  const lost = { count: 0 }
  const silence = { kind: 'error', error: errorValue('TIMEOUT', 'no answer', { outcome: 'unknown' }) } as const
  for (const store of cluster.runningStores()) {
    const submit = store.submit.bind(store)
    store.submit = (call) => {
      const { request } = call
      const command = request.kind === 'write' ? decodeKvCommand(request.command) : undefined
      const isLeader = request.kind === 'write' && store.replicas.get(request.shard)?.isLeader === true
      if (lost.count > 0 || !isLeader || command?.kind !== 'decide' || command.commit === undefined) return submit(call)
      lost.count++
      if (isTaken) store.request(request, 5_000, () => call.respond(silence))
      else call.respond(silence)
    }
  }
  return lost
}

for (const isTaken of [true, false]) {
  test(`a decision without an answer is asked about, and the transaction happens once and whole: ${isTaken ? 'it was taken' : 'it never arrived'}`, async () => {
    await TestCluster.with(OPTIONS, async (cluster) => {
      const { router } = cluster
      await router.commit(writing(put('a', '1'), put('x', '1')), {})
      const checks = await Promise.all(['a', 'x'].map(async (key) => (await read(cluster, key)).check))
      const lost = loseAnswerToDecision(cluster, isTaken)
      await router.commit({ checks, ranges: [], operations: [put('a', '2'), put('x', '2')] }, {})
      assert.equal(lost.count, 1)
      assert.deepEqual(await values(cluster, ['a', 'x']), ['2', '2'])
      await settled(cluster)
    })
  })
}

test('keys in several shards can be read consistently', async () => {
  await TestCluster.with(OPTIONS, async (cluster) => {
    const checks = await Promise.all(KEYS.map(async (key) => (await read(cluster, key)).check))
    const reading = { checks, ranges: [], operations: [] }
    assert.deepEqual(await cluster.router.commit(reading, {}), { results: [] })
    await cluster.client.put('p', '1')
    const { code, index } = await failure(cluster.router.commit(reading, {}))
    assert.deepEqual([code, index], ['TRANSACTION_CONFLICT', 2])
    await settled(cluster)
  })
})

test('money that is moved between accounts is never lost nor made, while shards split, merge and change their leaders', async () => {
  await TestCluster.with(OPTIONS, async (cluster) => {
    const accounts = ['a', 'c', 'h', 'k', 'p', 's', 'x', 'z']
    const random = new SeededRandom(3)
    const { router } = cluster
    await router.commit(writing(...accounts.map((key) => put(key, '100'))), {})
    let moved = 0
    let isOver = false
    const move = async (): Promise<void> => {
      while (!isOver) {
        const [from, to] = [accounts[random.below(8)] ?? '', accounts[random.below(8)] ?? '']
        if (from === to) continue
        const [source, target] = await Promise.all([read(cluster, from), read(cluster, to)])
        const amount = random.below(10)
        const transaction = {
          checks: [source.check, target.check],
          ranges: [],
          operations: [put(from, `${Number(source.value) - amount}`), put(to, `${Number(target.value) + amount}`)],
        }
        try {
          await router.commit(transaction, {})
          moved++
        } catch (error) {
          assert.ok(error instanceof FlotillaError && error.code === 'TRANSACTION_CONFLICT', String(error))
        }
      }
    }
    const sums: number[] = []
    const audit = async (): Promise<void> => {
      while (!isOver) {
        const found = await Promise.all(accounts.map((key) => read(cluster, key)))
        const isTrue = await router
          .commit({ checks: found.map(({ check }) => check), ranges: [], operations: [] }, {})
          .then(
            () => true,
            () => false,
          )
        if (isTrue) sums.push(found.reduce((sum, { value }) => sum + Number(value), 0))
      }
    }
    const work = Promise.all([move(), move(), move(), audit()])
    const shard = await router.locate('k')
    const [left, right] = await cluster.split(shard.id, 'i')
    assert.ok(left !== undefined && right !== undefined)
    const [leader] = [await cluster.leaderStore(left.id)]
    const other = left.replicas.find(({ store }) => store !== leader)?.store ?? assert.fail()
    await router.admin.transferLeader(left.id, other)
    await cluster.commitMerge(await cluster.prepareMerge(left.id, right.id))
    await poll('enough was moved', 20_000, () => moved > 50)
    isOver = true
    await work
    const total = (await values(cluster, accounts)).reduce((sum, value) => sum + Number(value), 0)
    assert.equal(total, 800)
    assert.deepEqual(
      [...new Set(sums)].filter((sum) => sum !== 800),
      [],
    )
    await settled(cluster)
  })
})

/** Sends one step, like a coordinator that then crashes. */
async function step(
  cluster: TestCluster,
  key: string,
  command: Parameters<typeof encodeKvCommand>[0],
): Promise<KvResult> {
  const { id, epoch } = await cluster.router.locate(key)
  const bytes = encodeKvCommand({ ...command, rangeEpoch: epoch.range })
  const reply = await cluster.ask(await cluster.leaderStore(id), {
    kind: 'write',
    shard: id,
    rangeEpoch: epoch.range,
    command: bytes,
  })
  assert.ok(reply.kind === 'write', JSON.stringify(reply))
  return reply.result
}

test('a conflicting request resolves an orphaned transaction according to its record', async () => {
  await TestCluster.with(OPTIONS, async (cluster) => {
    const { router, client } = cluster
    // Cluster time is known from here on.
    await router.commit(writing(put('a', 'old'), put('x', 'old')), {})
    const clockMs = cluster.store('s1').time.high() ?? assert.fail('no time')
    for (const isDecided of [false, true]) {
      const id = `left by somebody${isDecided ? '!' : '?'}`.slice(-16)
      const attempt = { id, home: 'a', deadlineMs: Math.floor(clockMs) + 12_000 }
      const prepared = await step(cluster, 'x', {
        kind: 'prepare',
        rangeEpoch: 0,
        attempt,
        part: 0,
        proposedMs: 0,
        transaction: writing(put('x', 'new')),
      })
      assert.ok(prepared.kind === 'prepared')
      const parts = [{ part: 0, number: prepared.number, span: { start: 'x', end: 'x\0' } }]
      if (isDecided) {
        const commit = { parts, transaction: writing(put('a', 'new')) }
        const decided = await step(cluster, 'a', { kind: 'decide', rangeEpoch: 0, attempt, proposedMs: 0, commit })
        assert.ok(decided.kind === 'decided' && decided.isCommitted)
      }
      const startedMs = performance.now()
      const expected = isDecided ? 'new' : 'old'
      assert.deepEqual(await values(cluster, ['x', 'a']), [expected, expected])
      assert.ok(performance.now() - startedMs < 3_000)
    }
    await client.put('x', 'newer')
    await settled(cluster)
  })
})

/** Changes to a shard with a prepared participant. `left` is its left neighbour. */
const MEANWHILE: Record<string, (cluster: TestCluster, shard: number, left: number) => Promise<unknown>> = {
  'a flush and a crash of all stores': async (cluster) => {
    await Promise.all(cluster.runningStores().map(({ options }) => options.data.flush()))
    for (const id of STORES) cluster.crash(id)
    for (const id of STORES) await cluster.start(id)
  },
  'a split': (cluster, shard) => cluster.split(shard, 'xm'),
  'a merge': async (cluster, shard, left) => cluster.commitMerge(await cluster.prepareMerge(left, shard)),
}

for (const [what, happen] of Object.entries(MEANWHILE)) {
  test(`cached intents are written on every replica after ${what}`, async () => {
    await TestCluster.with(OPTIONS, async (cluster) => {
      const { router } = cluster
      const keys = ['xa', 'xz']
      await router.commit(writing(put('a', 'old'), ...keys.map((key) => put(key, 'old'))), {})
      const shard = await router.locate('xa')
      const left = cluster.store('s1').map.map.shards.find(({ end }) => end === shard.start) ?? assert.fail('no left')
      // Only records of keys that were read are kept.
      const checks = await Promise.all(keys.map(async (key) => (await read(cluster, key)).check))
      const transaction = { checks, ranges: [], operations: keys.map((key) => put(key, 'new')) }
      const clockMs = cluster.store('s1').time.high() ?? assert.fail('no time')
      const attempt = { id: 'kept in memory..', home: 'a', deadlineMs: Math.floor(clockMs) + 12_000 }
      const common = { rangeEpoch: 0, attempt, proposedMs: 0 }
      const prepared = await step(cluster, 'xa', { ...common, kind: 'prepare', part: 0, transaction })
      assert.ok(prepared.kind === 'prepared')
      const parts = [{ part: 0, number: prepared.number, span: { start: 'xa', end: 'xz\0' } }]
      const commit = { parts, transaction: writing(put('a', 'new')) }
      const decided = await step(cluster, 'a', { ...common, kind: 'decide', commit })
      assert.ok(decided.kind === 'decided')
      // On a very slow machine the leader has given the attempt up by now.
      const expected = keys.map(() => (decided.isCommitted ? 'new' : 'old'))
      await happen(cluster, shard.id, left.id)
      assert.deepEqual(await values(cluster, keys), expected)
      await poll('every replica has the records', 10_000, async () => {
        const stored = await Promise.all(cluster.runningStores().map(({ options }) => options.data.getMany(keys)))
        return stored.flat().every((record) => record && String(decodeRecord(record)?.value) === expected[0])
      })
      await settled(cluster)
    })
  })
}

test('orphaned locks are released even without a conflict', async () => {
  await TestCluster.with(OPTIONS, async (cluster) => {
    await cluster.router.commit(writing(put('a', 'old'), put('x', 'old')), {})
    const clockMs = cluster.store('s1').time.high() ?? assert.fail('no time')
    const attempt = { id: 'nobody asks for ', home: 'a', deadlineMs: Math.floor(clockMs) + 12_000 }
    const transaction = writing(put('x', 'new'))
    await step(cluster, 'x', { kind: 'prepare', rangeEpoch: 0, attempt, part: 0, proposedMs: 0, transaction })
    await settled(cluster)
    assert.deepEqual(await values(cluster, ['a', 'x']), ['old', 'old'])
  })
})

test('a cross-shard atomic batch applies once, and a retry gets its result', async () => {
  await TestCluster.with(OPTIONS, async (cluster) => {
    const { router, client } = cluster
    await client.put('p', 'there')
    const operations = [
      { ...put('a', '1'), condition: { kind: 'absent' } },
      { kind: 'get', key: 'p' },
      { kind: 'delete', key: 'p', condition: NONE },
      { kind: 'get', key: 'p' },
      { kind: 'delete', key: 'h', condition: NONE },
      put('x', '1'),
      { kind: 'get', key: 'x' },
    ] as const
    const options = { atomic: true, idempotencyKey: 'once' }
    const summary = async (): Promise<unknown[]> =>
      (await router.batch(operations, options)).map((answer) => {
        assert.ok(answer.ok)
        const { result } = answer
        if (result.kind === 'get') return result.found && Buffer.from(result.value).toString()
        return result.kind === 'delete' ? result.deleted : result.kind
      })
    assert.deepEqual(await summary(), ['put', 'there', true, false, false, 'put', '1'])
    await client.put('x', '2')
    assert.deepEqual(await summary(), ['put', false, true, false, false, 'put', '2'], 'what is read is read anew')
    assert.deepEqual(await values(cluster, KEYS), ['1', '', '', '2'])
    const { code, index } = await failure(router.batch(operations, { atomic: true }))
    assert.deepEqual([code, index], ['PRECONDITION_FAILED', 0])
    await settled(cluster)
  })
})

test('while a shard rejects prepares nothing is written, and a retry still gets its earlier result', async () => {
  await TestCluster.with(OPTIONS, async (cluster) => {
    const { router } = cluster
    const transaction = writing(put('a', '1'), put('p', '1'))
    const { results } = await router.commit(transaction, { idempotencyKey: 'once' })
    await settled(cluster)
    const shard = cluster.store('s1').map.map.shards.find(({ start }) => start > 'h' && start <= 'p')
    const replica = await cluster.leader(shard?.id ?? assert.fail('no shard has p'))
    // As for a snapshot that never comes.
    const holder = { isDraining: true, afterTurn() {} }
    replica.barrier = new WriteBarrier()
    replica.barrier.hold(holder, 0, false)
    assert.deepEqual((await router.commit(transaction, { idempotencyKey: 'once' })).results.length, results.length)
    const { code, outcome } = await failure(router.commit(writing(put('a', '2'), put('p', '2')), {}))
    assert.deepEqual([code, outcome], ['TRANSACTION_CONFLICT', 'none'])
    assert.deepEqual(await values(cluster, ['a', 'p']), ['1', '1'])
    replica.barrier = undefined
    await router.commit(writing(put('a', '2'), put('p', '2')), {})
    assert.deepEqual(await values(cluster, ['a', 'p']), ['2', '2'])
    await settled(cluster)
  })
})

test('a decision that is rerouted until its own timeout does not fail a call that has time left', async () => {
  await TestCluster.with(OPTIONS, async (cluster) => {
    await cluster.router.commit(writing(put('a', '1'), put('x', '1')), {})
    let first: string | undefined
    for (const store of cluster.runningStores()) {
      const submit = store.submit.bind(store)
      store.submit = (call) => {
        const { request } = call
        if (request.kind !== 'write') return submit(call)
        const command = decodeKvCommand(request.command)
        if (command?.kind !== 'decide' || command.commit === undefined) return submit(call)
        first ??= command.attempt.id
        if (command.attempt.id !== first) return submit(call)
        call.respond({ kind: 'error', error: staleEpoch(request.shard, []) })
      }
    }
    await cluster.router.commit(writing(put('a', '2'), put('x', '2')), { timeoutMs: 30_000 })
    assert.notEqual(first, undefined)
    assert.deepEqual(await values(cluster, ['a', 'x']), ['2', '2'])
  })
})

test('a txn keeps its single-use key while it retries lock conflicts', async () => {
  await TestCluster.with(OPTIONS, async (cluster) => {
    await cluster.router.commit(writing(put('a', '1'), put('x', '1')), {})
    // More rejections than one commit has attempts.
    let rejections = 11
    for (const store of cluster.runningStores()) {
      const submit = store.submit.bind(store)
      store.submit = (call) => {
        const { request } = call
        const isPrepare = request.kind === 'write' && decodeKvCommand(request.command)?.kind === 'prepare'
        if (!isPrepare || rejections === 0) return submit(call)
        rejections--
        const epoch = { range: request.rangeEpoch, membership: 1 }
        call.respond({ kind: 'write', epoch, result: { kind: 'locks-full' }, timing: { raftMs: 0, applyMs: 0 } })
      }
    }
    const request = { conditions: [], whenTrue: [put('a', '2'), put('x', '2')], whenFalse: [] }
    const { succeeded } = await cluster.router.txn(request, { idempotencyKey: '!once/a', timeoutMs: 30_000 })
    assert.deepEqual([succeeded, rejections, await values(cluster, ['a', 'x'])], [true, 0, ['2', '2']])
  })
})

test('a failed condition has an unknown outcome if its single-use key cannot be retired', async () => {
  await TestCluster.with(OPTIONS, async (cluster) => {
    await cluster.router.commit(writing(put('a', '1'), put('x', '1')), {})
    for (const store of cluster.runningStores()) {
      const submit = store.submit.bind(store)
      store.submit = (call) => {
        const { request } = call
        if (request.kind !== 'write' || decodeKvCommand(request.command)?.kind !== 'decide') return submit(call)
        call.respond({ kind: 'error', error: errorValue('DISK_FULL', 'the disk is full', { outcome: 'none' }) })
      }
    }
    const write = cluster.router.put('a', Buffer.from('2'), { kind: 'absent' }, { idempotencyKey: '!once/a' })
    await assert.rejects(write, { code: 'DISK_FULL', outcome: 'unknown', retryable: false })
  })
})
