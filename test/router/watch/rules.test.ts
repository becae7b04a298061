/** Watch safety on real stores: leaderless replicas and gaps after an initial scan. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import type { FlotillaError } from '../../../src/protocol/index.ts'
import { AppliedChanges, checkWatch, type KeyChange } from '../../../src/testing/check/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'

const ALL = { start: '', end: undefined, from: undefined, initial: false, previous: false }
const CALL = { timeoutMs: 5_000 }

test('a replica without a leader never says that nothing has changed', async () => {
  await TestCluster.with({}, async (cluster) => {
    const { router, client } = cluster
    const watch = router.watch(ALL)
    await watch.next()
    watch.close()
    await client.put('a', '1')
    await cluster.agree(2)
    const [last, ...others] = ['s1', 's2', 's3'].filter((id) => cluster.replica(id, 2)?.isLeader !== true)
    for (const id of [await cluster.leaderStore(2), ...others]) cluster.crash(id)
    const ask = (revision: number) =>
      cluster.ask(last as string, {
        kind: 'changes',
        shard: 2,
        rangeEpoch: cluster.replica(last as string, 2)?.shard.epoch.range ?? 0,
        feed: 1,
        withPrevious: false,
        bytesMax: 1000,
        waitMs: 50,
        after: [{ start: '', revision }],
        spans: [{ start: '', end: undefined }],
      })
    // It can return the changes that it has, but cannot know that there are no more.
    const told = await ask(0)
    assert.equal(told.kind === 'changes' && told.sections[0]?.revision, 1, JSON.stringify(told))
    const silent = await ask(1)
    assert.equal(silent.kind, 'error', JSON.stringify(silent))
    const refused: FlotillaError = await router
      .watch(ALL, { timeoutMs: 1_000 })
      .next()
      .then(
        () => assert.fail('it has begun'),
        (error: FlotillaError) => error,
      )
    assert.equal(refused.code, 'NO_LEADER', 'what a router could have cured is no answer')
  })
})

test('an initial scan under writes has no gaps or duplicates', async () => {
  await TestCluster.with({ shards: 2 }, async (cluster) => {
    const { router, client } = cluster
    const keys = Array.from(
      { length: 2_500 },
      (_, i) => String.fromCharCode(48 + (i % 75)) + String(i).padStart(4, '0'),
    )
    const applied = new AppliedChanges()
    const startedMs = performance.now()
    const note = (key: string, revision: number, isDeletion: boolean): void => {
      assert.equal(applied.applied([{ key, revision, isDeletion }], performance.now() - startedMs), undefined)
    }
    for (let i = 0; i < keys.length; i += 500) {
      const part = keys.slice(i, i + 500)
      const results = await client.batch(part.map((key) => ({ op: 'put', key, value: 'first' })))
      for (const [place, key] of part.entries()) note(key, (results[place] as { revision: number }).revision, false)
    }
    let isWriting = true
    const write = async (from: number): Promise<void> => {
      for (let i = from; isWriting; i = (i + 7) % keys.length) {
        const key = keys[i] as string
        const { result } =
          i % 3 === 0
            ? await router.delete(key, { kind: 'none' }, CALL)
            : await router.put(key, Buffer.from(`${i}`), { kind: 'none' }, CALL)
        if (result.kind === 'put' || (result.kind === 'delete' && result.deleted))
          note(key, result.revision, result.kind === 'delete')
      }
    }
    const writers = [0, 500, 1_000, 1_500, 2_000].map(write)
    const changes: KeyChange[] = []
    let establishedMs: number | undefined
    const watch = router.watch({ ...ALL, initial: true })
    const listening = (async () => {
      for (let events = await watch.next(); events !== undefined; events = await watch.next())
        for (const { type, key, revision } of events) {
          if (type === 'synced') establishedMs = performance.now() - startedMs
          if (key !== undefined && revision !== undefined)
            changes.push({ key, revision, isDeletion: type === 'delete' })
        }
    })()
    await poll('the listing ends', WAIT_MS, () => establishedMs !== undefined)
    await delay(200)
    isWriting = false
    await Promise.all(writers)
    const judge = (): string | undefined =>
      checkWatch(
        { name: 'w', start: '', end: undefined, isInitial: true, establishedMs, changes, isWhole: true },
        applied,
        true,
      )
    let problem: string | undefined
    await poll('everything is told', 5_000, () => {
      problem = judge()
      return problem === undefined
    }).catch(() => assert.fail(problem))
    watch.close()
    await listening
  })
})
