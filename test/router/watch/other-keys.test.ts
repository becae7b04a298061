/** Writes to other keys replace the whole change history, and a quiet watch continues. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { encodeKvCommand } from '../../../src/machine/index.ts'
import type { Watch, WatchRequest } from '../../../src/router/index.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import type { TestClusterOptions } from '../../support/cluster/cluster-options.ts'
import { TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'

const SHARD = 2
const HISTORY_BYTES = 256 * 1024
const OPTIONS = { watchHistoryBytes: HISTORY_BYTES, placement: { schedulers: [] } }
const CONFIG = { start: 'config', end: 'config\0', from: undefined, initial: false, previous: false }
/** Long enough for a watch to be announced, and much shorter than a poll waits. */
const SETTLE_MS = 600

/** Writes twice the history, on both sides of the watched key. */
async function overwriteHistory({ client }: TestCluster): Promise<void> {
  const value = Buffer.alloc(HISTORY_BYTES / 8)
  for (let i = 0; i < 16; i++) await client.put(i % 2 === 0 ? `confif/${i}` : `config/${i}`, value)
}

async function established({ router }: TestCluster, request: WatchRequest): Promise<{ watch: Watch; token: string }> {
  const watch = router.watch(request)
  const [progress] = (await watch.next()) ?? []
  await delay(SETTLE_MS)
  return { watch, token: progress?.token ?? assert.fail('no event') }
}

/** The next changes of the watch must be exactly the two that this writes. */
async function assertContinues({ client }: TestCluster, watch: Watch): Promise<void> {
  await client.put('config', 'one')
  await client.put('config', 'two')
  const values: string[] = []
  while (!values.includes('two'))
    for (const { value } of (await watch.next()) ?? assert.fail('the watch ended'))
      if (value !== undefined) values.push(Buffer.from(value).toString())
  assert.deepEqual(values, ['one', 'two'])
  watch.close()
}

function survives(
  name: string,
  disturb: (cluster: TestCluster) => Promise<unknown>,
  options: TestClusterOptions = {},
): void {
  test(`a watch continues ${name}`, async () => {
    for (const previous of [false, true])
      await TestCluster.with({ ...OPTIONS, ...options }, async (cluster) => {
        const { watch } = await established(cluster, { ...CONFIG, previous })
        await disturb(cluster)
        await assertContinues(cluster, watch)
      })
  })
}

survives('through splits and a merge', async (cluster) => {
  await overwriteHistory(cluster)
  const [, middle] = await cluster.split(SHARD, 'confif/5', 'config/5')
  await overwriteHistory(cluster)
  await cluster.commitMerge(await cluster.prepareMerge(SHARD, middle?.id ?? 0))
  await overwriteHistory(cluster)
})

survives('while other watches join and leave', async (cluster) => {
  for (const span of [{}, { start: 'other', end: 'p' }, { start: 'confif0', end: 'config/' }]) {
    await overwriteHistory(cluster)
    const { watch } = await established(cluster, { ...CONFIG, ...span })
    await overwriteHistory(cluster)
    watch.close()
  }
})

survives('after a crash of the leader', async (cluster) => {
  await overwriteHistory(cluster)
  cluster.crash(await cluster.leaderStore(SHARD))
})

survives('if its poll waits at an isolated leader while the next one accepts writes', async (cluster) => {
  // Longer than a span is tracked without renewal.
  await delay(150_000)
  const leader = await cluster.leaderStore(SHARD)
  const others = ['s1', 's2', 's3'].filter((id) => id !== leader)
  cluster.hub.partition([leader], [...others, 'client'])
  const next = await poll('another leader', WAIT_MS, () => others.find((id) => cluster.replica(id, SHARD)?.isLeader))
  const rangeEpoch = cluster.replica(next, SHARD)?.shard.epoch.range ?? 0
  const put = {
    kind: 'put',
    key: 'other',
    value: Buffer.alloc(HISTORY_BYTES / 2),
    condition: { kind: 'none' },
  } as const
  const command = encodeKvCommand({ kind: 'operations', rangeEpoch, atomic: false, operations: [put] })
  for (let i = 0; i < 4; i++)
    assert.equal((await cluster.ask(next, { kind: 'write', shard: SHARD, rangeEpoch, command })).kind, 'write')
  // A read finds the new leader. A write to the isolated one would have an unknown outcome.
  await cluster.client.get('config')
})

survives(
  'after a move of the only replica',
  async (cluster) => {
    // The history of the new replica starts after this write.
    await cluster.client.put('other', 'v')
    await cluster.member(SHARD, { kind: 'add-learner', store: 's2', replica: await cluster.nextId() })
    const step = { kind: 'enter-joint', promote: ['s2'], demote: ['s1'], lagEntriesMax: 100, votersMin: 1 } as const
    await cluster.member(SHARD, step)
    await cluster.member(SHARD, { kind: 'leave-joint' })
    await cluster.member(SHARD, { kind: 'remove-learner', store: 's1' })
  },
  { stores: 2, founders: 1 },
)

test('a watch resumes at any replica from a token that precedes the writes to other keys', () =>
  TestCluster.with(OPTIONS, async (cluster) => {
    const { watch, token } = await established(cluster, CONFIG)
    watch.close()
    await overwriteHistory(cluster)
    cluster.crash(await cluster.leaderStore(SHARD))
    await assertContinues(cluster, cluster.router.watch({ ...CONFIG, from: token }))
  }))

test('a watch whose own change was evicted fails instead of skipping it', () =>
  TestCluster.with(OPTIONS, async (cluster) => {
    const { watch, token } = await established(cluster, CONFIG)
    watch.close()
    await cluster.client.put('config', 'lost')
    await overwriteHistory(cluster)
    await assert.rejects(cluster.router.watch({ ...CONFIG, from: token }).next(), { code: 'WATCH_COMPACTED' })
  }))

test('a waiting poll reports its position long before the history is replaced', () =>
  TestCluster.with({ ...OPTIONS, stores: 1 }, async (cluster) => {
    await established(cluster, CONFIG)
    const reply = cluster.ask('s1', {
      kind: 'changes',
      shard: SHARD,
      rangeEpoch: (await cluster.leader(SHARD)).shard.epoch.range,
      feed: 1,
      withPrevious: false,
      bytesMax: 1_000,
      waitMs: 4_000,
      after: [{ start: '', revision: 0 }],
      spans: [CONFIG],
    })
    await overwriteHistory(cluster)
    const sections = [{ start: '', end: undefined, revision: 1, changes: new Uint8Array(0) }]
    assert.deepEqual(await reply, { kind: 'changes', more: true, sections })
  }))
