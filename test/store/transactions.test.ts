/** Single-shard transactions are serializable, and their retries are idempotent across shard changes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Tx } from '../../src/client/index.ts'
import type { KvWrite } from '../../src/machine/index.ts'
import { FlotillaError } from '../../src/protocol/index.ts'
import type { CommitRequest } from '../../src/router/index.ts'
import { text } from '../support/bytes.ts'
import { TestCluster } from '../support/cluster/test-cluster.ts'

const NONE = { kind: 'none' } as const
const DRIVER = { placement: { schedulers: [] } }
const put = (key: string, value: string): KvWrite => ({ kind: 'put', key, value: Buffer.from(value), condition: NONE })

async function numberOf(tx: Pick<Tx, 'get'>, key: string): Promise<number> {
  return Number(text(await tx.get(key)) ?? 0)
}

test('concurrent increments lose no updates', async () => {
  await TestCluster.with(DRIVER, async ({ client }) => {
    let runs = 0
    const add = async (from: string, to: string): Promise<void> =>
      client.transact(
        async (tx) => {
          runs++
          const [have, had] = [await numberOf(tx, from), await numberOf(tx, to)]
          tx.put(from, String(have - 1))
          tx.put(to, String(had + 1))
        },
        { attempts: 1_000, timeout: 60_000 },
      )
    const accounts = ['a', 'b', 'c']
    const one = async (i: number): Promise<void> => {
      for (let round = 0; round < 10; round++)
        await add(accounts[i % 3] as string, accounts[(i + 1 + (round % 2)) % 3] as string)
    }
    await Promise.all([0, 1, 2, 3, 4, 5].map(one))
    const values = await client.getMany(accounts)
    assert.equal(
      values.reduce((sum, value) => sum + Number(text(value)), 0),
      0,
    )
    assert.ok(runs > 60, `${runs} runs: the test caused no conflicts`)
    assert.deepEqual(await client.transact((tx) => numberOf(tx, 'a')), Number(text(values[0])))
  })
})

test('write skew and phantoms are prevented', async () => {
  await TestCluster.with(DRIVER, async ({ client }) => {
    for (let round = 0; round < 10; round++) {
      const prefix = `round ${round}/`
      // Five transactions compete for two slots.
      const came = await Promise.all(
        [1, 2, 3, 4, 5].map((who) =>
          client.transact(
            async (tx) => {
              let guests = 0
              for await (const _ of tx.scan({ prefix })) guests++
              if (guests >= 2) return false
              tx.put(`${prefix}${who}`, 'here')
              return true
            },
            { attempts: 100 },
          ),
        ),
      )
      assert.equal(came.filter(Boolean).length, 2)
      const guests: string[] = []
      for await (const { key } of client.scan({ prefix })) guests.push(text(key) ?? '')
      assert.equal(guests.length, 2)
    }
  })
})

/** Returns the transaction's result or error. */
async function settled(answer: Promise<unknown>): Promise<unknown> {
  return answer.catch((error: unknown) => {
    assert(error instanceof FlotillaError, String(error))
    return [error.code, error.outcome, error.index]
  })
}

test('a retried commit returns its original result after a leader change, split, merge and restart', async () => {
  await TestCluster.with(DRIVER, async (cluster) => {
    const { router, client } = cluster
    await client.put('x', '1')
    const request: CommitRequest = {
      checks: [
        { key: 'x', revision: 1 },
        { key: 'b', revision: 0 },
      ],
      ranges: [{ start: 'w', end: 'y', found: [{ key: 'x', revision: 1 }] }],
      operations: [put('b', '1'), put('x', '2')],
    }
    const ask = (idempotencyKey?: string): Promise<unknown> => settled(router.commit(request, { idempotencyKey }))
    const first = await ask('k')
    assert.deepEqual(first, { results: [2, 3].map((revision) => ({ kind: 'put', revision })) })
    assert.deepEqual(await ask(), ['TRANSACTION_CONFLICT', 'none', 0])
    await client.put('x', '3')
    const same = async (after: string): Promise<void> => assert.deepEqual(await ask('k'), first, after)
    await same('at once')
    const [only] = cluster.store('s1').map.map.shards
    assert(only !== undefined)
    const leader = await cluster.leaderStore(only.id)
    const other = only.replicas.find(({ store }) => store !== leader)?.store ?? assert.fail('no follower')
    await router.admin.transferLeader(only.id, other)
    await same('a new leader')
    const [left, right] = await cluster.split(only.id, 'k')
    assert(left !== undefined && right !== undefined)
    await cluster.settle(2)
    await same('a split')
    assert.deepEqual(await ask(), ['TRANSACTION_CONFLICT', 'none', 0])
    assert.deepEqual(await ask('another'), ['TRANSACTION_CONFLICT', 'none', 0])
    await cluster.commitMerge(await cluster.prepareMerge(left.id, right.id))
    await same('a merge')
    for (const id of ['s1', 's2', 's3']) await cluster.restart(id)
    await same('a full restart')
    assert.equal(text(await client.get('x')), '3')
    const reused = router.commit({ ...request, checks: [] }, { idempotencyKey: 'k' })
    await assert.rejects(reused, { code: 'IDEMPOTENCY_KEY_REUSED', outcome: 'none' })
  })
})

test('a commit is deduplicated after a split has separated its write from its read set', async () => {
  await TestCluster.with(DRIVER, async (cluster) => {
    const { router } = cluster
    const request: CommitRequest = { checks: [{ key: 'x', revision: 0 }], ranges: [], operations: [put('b', '1')] }
    const first = await router.commit(request, { idempotencyKey: 'k' })
    const [only] = cluster.store('s1').map.map.shards
    await cluster.split(only?.id ?? 0, 'k')
    await cluster.settle(2)
    assert.deepEqual(await router.commit(request, { idempotencyKey: 'k' }), first)
    assert.notDeepEqual(
      await router.commit(request, { idempotencyKey: 'l' }),
      first,
      'a different idempotency key commits again',
    )
  })
})

test('validating 1,000 keys reads their values in bounded batches', async () => {
  await TestCluster.with(DRIVER, async (cluster) => {
    const { router, client } = cluster
    const keys = Array.from({ length: 300 }, (_, i) => `k${String(i).padStart(3, '0')}`)
    const value = 'x'.repeat(1_000)
    await router.batch(
      keys.map((key) => put(key, value)),
      { atomic: false },
    )
    let most = 0
    for (const store of cluster.runningStores()) {
      await cluster.ask(store.id, { kind: 'upkeep', compact: undefined })
      const { data } = store.options
      const getMany = data.getMany.bind(data)
      data.getMany = (wanted) => {
        most = Math.max(most, wanted.length)
        return getMany(wanted)
      }
    }
    const checks = keys.map((key, i) => ({ key, revision: i + 1 }))
    const commit = { checks, ranges: [], operations: [put('done', '1')] }
    assert.deepEqual((await router.commit(commit, {})).results, [{ kind: 'put', revision: 301 }])
    // The same applies to conditions and deletes, while gets in a batch still return whole values.
    const deleted = await router.batch(
      [...keys.map((key) => ({ kind: 'delete', key, condition: NONE }) as const), { kind: 'get', key: 'done' }],
      { atomic: true },
    )
    assert.deepEqual(deleted.at(-1), {
      ok: true,
      result: { kind: 'get', found: true, value: new Uint8Array([49]), revision: 301 },
    })
    assert.deepEqual(await client.getMany(keys.slice(0, 2)), [undefined, undefined])
    // This is the bound for small values. For the largest values it is 16.
    assert.ok(most > 0 && most <= 128, `${most} at once`)
  })
})

test('both branches of an if/then/else transaction are atomic', async () => {
  await TestCluster.with(DRIVER, async ({ client }) => {
    const { revision } = await client.put('a', '1')
    const swap = (from: string, to: string) =>
      client.txn({
        if: [{ key: 'a', value: from }],
        then: [
          { op: 'put', key: 'a', value: to },
          { op: 'get', key: 'a' },
          { op: 'get', key: 'b' },
        ],
        else: [{ op: 'get', key: 'a' }],
      })
    const [put, now, absent] = (await swap('1', '2')).results
    assert.deepEqual(put, { ok: true, revision: revision + 1 })
    assert.deepEqual([text(now?.value), now?.revision, absent], ['2', revision + 1, { ok: true, found: false }])
    const refused = await swap('1', '3')
    assert.deepEqual([refused.succeeded, text(refused.results[0]?.value)], [false, '2'])
    const create = { if: [{ key: 'c', exists: false }], then: [{ op: 'put', key: 'c', value: 'x' }] } as const
    const created = await Promise.all(Array.from({ length: 5 }, () => client.txn(create)))
    assert.equal(created.filter(({ succeeded }) => succeeded).length, 1)
    // Increment one counter with compare-and-swap loops.
    const add = async (): Promise<void> => {
      for (;;) {
        const entry = await client.getEntry('n')
        const value = String(Number(text(entry?.value) ?? 0) + 1)
        const condition = { key: 'n', revision: entry?.revision ?? 0 }
        const { succeeded } = await client.txn({ if: [condition], then: [{ op: 'put', key: 'n', value }] })
        if (succeeded) return
      }
    }
    await Promise.all(Array.from({ length: 20 }, add))
    assert.equal(text(await client.get('n')), '20')
  })
})

test('watches receive the final values of a transaction, with previous values', async () => {
  await TestCluster.with(DRIVER, async ({ client }) => {
    await client.put('a', 'old')
    const watch = client.watch({ previous: true })
    assert.equal((await watch.next()).value.type, 'progress')
    await client.transact(async (tx) => {
      for await (const { key } of tx.scan()) tx.put(key, 'new')
      tx.put('b', 'made')
    })
    const heard: unknown[] = []
    while (heard.length < 2) {
      const { value: event } = await watch.next()
      if (event.type === 'put') heard.push([text(event.key), text(event.value), text(event.previous)])
    }
    assert.deepEqual(heard, [
      ['a', 'new', 'old'],
      ['b', 'made', undefined],
    ])
    await watch.return?.()
  })
})
