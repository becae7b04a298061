/** Rebuilding diverged replicas from a kept one, on in-memory clusters of three stores. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeState } from '../../../src/machine/kv/machine-state.ts'
import { encodeRecord } from '../../../src/machine/kv/record.ts'
import type { Replica } from '../../../src/store/index.ts'
import { systemClock } from '../../../src/system/adapters.ts'
import { poll } from '../../../tools/dev/cluster/poll.ts'
import { TestCluster, WAIT_MS } from '../../support/cluster/test-cluster.ts'

const SHARD = 2
const STORES = ['s1', 's2', 's3']
const KEYS = ['a', 'b', 'x', 'y']

function delay(ms: number): Promise<void> {
  return new Promise((resolve) => systemClock.after(ms, resolve))
}

function replicaOn(cluster: TestCluster, store: string): Replica {
  return cluster.replica(store, SHARD) ?? assert.fail(`${store} has no replica`)
}

function advanceCounter(cluster: TestCluster, store: string, revision: number): void {
  replicaOn(cluster, store).machine.absorb?.(encodeState(revision, 0, undefined))
}

/** Only s3 is right. The leader, s1, and s2 have a stale value, a lost key and a deleted key that came back. */
function withDivergence(body: (cluster: TestCluster) => Promise<void>): Promise<void> {
  const options = { placement: { schedulers: [] }, raft: { compactEntries: 8 } }
  return TestCluster.with(options, async (cluster) => {
    await cluster.router.admin.transferLeader(SHARD, 's1')
    for (const key of ['stale', 'lost']) await cluster.client.put(key, 'right')
    await cluster.agree(SHARD)
    for (const store of ['s1', 's2']) {
      const { data } = cluster.store(store).options
      for (const key of ['stale', 'returned']) data.put(SHARD, key, encodeRecord(1, Buffer.from('wrong')))
      data.delete(SHARD, 'lost')
      data.setState(SHARD, replicaOn(cluster, store).stateRecord())
      await data.flush()
    }
    await body(cluster)
  })
}

function start(cluster: TestCluster, target?: string, keep = 's3') {
  return cluster.router.admin.rebuild({ shard: SHARD, keep, target })
}

function outcome(cluster: TestCluster): Promise<string> {
  return poll('the end of the rebuild', 2 * WAIT_MS, async () => {
    const { state = 'idle' } = (await cluster.router.admin.rebuildProgress(SHARD, 's3')) ?? {}
    return state === 'running' ? undefined : state
  })
}

async function rebuild(cluster: TestCluster, target: string): Promise<void> {
  await poll('the start of the rebuild', WAIT_MS, () => start(cluster, target))
  assert.equal(await outcome(cluster), 'finished')
}

async function isRight(cluster: TestCluster, store: string): Promise<boolean> {
  const records = await cluster.store(store).options.data.getMany(['stale', 'lost', 'returned'])
  return records.map((record) => record && Buffer.from(record).toString().slice(-5)).join() === 'right,right,'
}

async function repair(cluster: TestCluster): Promise<void> {
  for (const target of ['s1', 's2']) await rebuild(cluster, target)
  for (const store of STORES) assert.ok(await isRight(cluster, store), store)
}

type Phase = 'received' | 'released' | 'installed'

/** Starts to rebuild s1, and suspends it after `phase`. Resolves with a function that resumes it. */
async function suspendAt(cluster: TestCluster, phase: Phase): Promise<() => void> {
  const { data } = cluster.store('s1').options
  const importSnapshot = data.importSnapshot.bind(data)
  let resume: (() => void) | undefined
  const pass = async (reached: Phase): Promise<void> => {
    if (reached !== phase) return
    await new Promise<void>((resolve) => {
      resume = resolve
    })
  }
  data.importSnapshot = (group) => {
    data.importSnapshot = importSnapshot
    const sink = importSnapshot(group)
    return {
      ...sink,
      finish: () => pass('received').then(() => sink.finish()),
      install: (range, state) =>
        pass('released')
          .then(() => sink.install(range, state))
          .then(() => pass('installed')),
    }
  }
  await poll('the start of the rebuild', WAIT_MS, () => start(cluster, 's1'))
  return await poll(`the phase ${phase}`, WAIT_MS, () => resume)
}

test('a minority follower is kept under load, without a membership change', () =>
  withDivergence(async (cluster) => {
    const { shard } = replicaOn(cluster, 's1')
    const load = cluster.load('rebuild', KEYS, 4, 20)
    await load.succeed(50)
    await repair(cluster)
    await load.succeed(50)
    await load.stop()
    await load.verify()
    await cluster.agree(SHARD)
    assert.deepEqual(replicaOn(cluster, 's1').shard, shard)
  }))

test('a rebuilt replica keeps its vote, and the entries that it acknowledged during the transfer', () =>
  withDivergence(async (cluster) => {
    const resume = await suspendAt(cluster, 'received')
    for (let i = 0; i < 40; i++) await cluster.client.put(`during-${i}`, 'v')
    await cluster.ask('s1', { kind: 'upkeep', compact: SHARD })
    const old = replicaOn(cluster, 's1')
    const before = old.raft.status()
    cluster.store('s1').onReplicasChanged = () => cluster.hub.partition(['s1'], ['s2', 's3'])
    resume()
    await poll('the new replica', WAIT_MS, () => old.isRetired)
    const { id, term, votedFor, lastIndex } = replicaOn(cluster, 's1').raft.status()
    assert.deepEqual([id, term, votedFor], [before.id, before.term, replicaOn(cluster, 's3').id])
    assert.ok(lastIndex >= before.lastIndex)
  }))

for (const phase of ['received', 'released', 'installed'] as const) {
  for (const victim of STORES) {
    test(`a repair can be repeated after ${victim} crashes when the snapshot is ${phase}`, () =>
      withDivergence(async (cluster) => {
        const load = cluster.load('rebuild-crash', KEYS, 2, 400)
        const resume = await suspendAt(cluster, phase)
        await load.succeed(10)
        await cluster.restart(victim)
        if (victim !== 's1') resume()
        await outcome(cluster)
        await repair(cluster)
        await load.stop()
        await load.verify()
        await cluster.agree(SHARD)
      }))
  }
}

test('a change of leader to a diverged replica aborts the rebuild, and spreads no wrong data', () =>
  withDivergence(async (cluster) => {
    const resume = await suspendAt(cluster, 'received')
    await cluster.router.admin.transferLeader(SHARD, 's2')
    resume()
    assert.equal(await outcome(cluster), 'failed')
    await repair(cluster)
  }))

test('a kept replica that is overwritten by an ordinary snapshot no longer reports its rebuilds', () =>
  withDivergence(async (cluster) => {
    await rebuild(cluster, 's1')
    await cluster.router.admin.transferLeader(SHARD, 's2')
    cluster.hub.partition(['s3'], ['s1', 's2'])
    for (let i = 0; i < 100; i++) await cluster.client.put('a', 'v')
    await delay(10_000)
    cluster.hub.heal()
    await poll('s3 to be overwritten', WAIT_MS, async () => !(await isRight(cluster, 's3')))
    assert.equal(await outcome(cluster), 'idle')
  }))

test('a split during the transfer aborts the rebuild', () =>
  withDivergence(async (cluster) => {
    const resume = await suspendAt(cluster, 'received')
    await cluster.split(SHARD, 'w')
    await delay(500)
    resume()
    assert.equal(await outcome(cluster), 'failed')
    await repair(cluster)
    await cluster.settle(2)
  }))

test('a membership change during the transfer aborts the rebuild', () =>
  withDivergence(async (cluster) => {
    const resume = await suspendAt(cluster, 'received')
    await cluster.member(SHARD, { kind: 'enter-joint', promote: [], demote: ['s2'], lagEntriesMax: 9, votersMin: 2 })
    await cluster.member(SHARD, { kind: 'leave-joint' })
    await delay(500)
    resume()
    assert.equal(await outcome(cluster), 'failed')
  }))

test('a replica that the quorum needs is not rebuilt, and resumes applying', () =>
  withDivergence(async (cluster) => {
    const resume = await suspendAt(cluster, 'received')
    cluster.crash('s2')
    await delay(5_000)
    resume()
    assert.equal(await outcome(cluster), 'failed')
    await assert.rejects(start(cluster, 's1'), { code: 'UNAVAILABLE' })
    await cluster.client.put('a', 'v')
    const { appliedIndex } = replicaOn(cluster, 's3')
    await poll('s1 to apply the write', WAIT_MS, () => replicaOn(cluster, 's1').appliedIndex >= appliedIndex)
  }))

test('an identical request joins a running rebuild, and any other conflicts with it', () =>
  withDivergence(async (cluster) => {
    await Promise.all([start(cluster), start(cluster)])
    const resume = await suspendAt(cluster, 'released')
    assert.deepEqual(await start(cluster, 's1'), { target: 's1', state: 'running', reason: undefined })
    const others = await Promise.allSettled([start(cluster, 's2'), start(cluster, 's3', 's2')])
    resume()
    assert.deepEqual(
      others.map((other) => other.status === 'rejected' && other.reason.code),
      ['NOT_READY', 'OPERATOR_CONFLICT'],
    )
    assert.equal(await outcome(cluster), 'finished')
  }))

test('the kept replica leads only with a counter above those of all replicas', () =>
  withDivergence(async (cluster) => {
    advanceCounter(cluster, 's2', 2 ** 30)
    const { admin } = cluster.router
    const transferLeader = admin.transferLeader.bind(admin)
    admin.transferLeader = (shard, store) => transferLeader(shard, store).then(() => assert.fail('interrupted'))
    await assert.rejects(start(cluster), /interrupted/)
    assert.ok((await cluster.client.put('a', 'v')).revision > 2 ** 30)
  }))

test('revisions that the rebuilt replica issued during the transfer are not used again', () =>
  withDivergence(async (cluster) => {
    const resume = await suspendAt(cluster, 'received')
    advanceCounter(cluster, 's1', 2 ** 30)
    resume()
    assert.equal(await outcome(cluster), 'finished')
    assert.ok((await cluster.client.put('a', 'v')).revision > 2 ** 30)
  }))

test('a retry receives the result that the kept replica recorded, from a rebuilt leader too', () =>
  withDivergence(async (cluster) => {
    await start(cluster)
    // Only s3 lacks the key, so the other replicas record a failed condition.
    const create = () => cluster.client.put('returned', 'new', { ifAbsent: true, idempotencyKey: 'create' })
    const { revision } = await create()
    await rebuild(cluster, 's1')
    await poll('s1 to lead', WAIT_MS, () => cluster.router.admin.transferLeader(SHARD, 's1').then(() => true))
    assert.equal((await create()).revision, revision)
  }))

test('a watch of the discarded history ends, and one that starts later continues', () =>
  withDivergence(async (cluster) => {
    const open = async () => {
      const watch = cluster.client.text().watch({ prefix: 'a' })
      await watch.next()
      return watch
    }
    const firstKey = async (watch: Awaited<ReturnType<typeof open>>) => {
      for await (const event of watch) if ('key' in event) return event.key
      return undefined
    }
    const earlier = await open()
    await start(cluster)
    await cluster.client.put('a1', 'v')
    await assert.rejects(firstKey(earlier), { code: 'WATCH_COMPACTED' })
    const later = await open()
    await repair(cluster)
    await cluster.client.put('a2', 'v')
    assert.equal(await firstKey(later), 'a2')
  }))

test('a dry run and an invalid order change nothing', () =>
  withDivergence(async (cluster) => {
    const { admin } = cluster.router
    const order = { shard: SHARD, keep: 's3', target: 's1' }
    const { appliedIndex } = replicaOn(cluster, 's1')
    await admin.rebuild({ ...order, dryRun: true })
    await assert.rejects(admin.rebuild({ ...order, shard: 1 }), { code: 'SHARD_NOT_FOUND' })
    await assert.rejects(admin.rebuild({ ...order, epoch: { membership: 9, range: 9 } }), {
      code: 'PRECONDITION_FAILED',
    })
    for (const wrong of [{ keep: 's9' }, { target: 's9' }, { target: 's3' }])
      await assert.rejects(admin.rebuild({ ...order, ...wrong }), { code: 'INVALID_ARGUMENT' })
    assert.equal(replicaOn(cluster, 's1').appliedIndex, appliedIndex)
  }))

for (const first of ['write', 'split']) {
  test(`the kept replica reissues no revision if the coordinator dies and its first proposal is a ${first}`, () =>
    withDivergence(async (cluster) => {
      const { admin } = cluster.router
      const transferLeader = admin.transferLeader.bind(admin)
      let issued = 0
      admin.transferLeader = async (shard, store) => {
        // The kept replica has the key, so it rejects this write.
        issued = (await cluster.client.put('lost', 'old leader', { ifAbsent: true })).revision
        await transferLeader(shard, store)
        assert.fail('interrupted')
      }
      await assert.rejects(start(cluster), /interrupted/)
      if (first === 'split') await cluster.split(SHARD, 'c')
      assert.ok((await cluster.client.put('lost', 'new leader')).revision > issued)
    }))
}

test('the kept replica reissues no revision if it crashes just before it becomes the leader', () =>
  withDivergence(async (cluster) => {
    const { admin } = cluster.router
    const transferLeader = admin.transferLeader.bind(admin)
    admin.transferLeader = () => {
      cluster.crash('s3')
      assert.fail('interrupted')
    }
    await assert.rejects(start(cluster), /interrupted/)
    await cluster.start('s3')
    await delay(1_500)
    const { revision } = await cluster.client.put('lost', 'old leader', { ifAbsent: true })
    await transferLeader(SHARD, 's3')
    assert.ok((await cluster.client.put('lost', 'new leader')).revision > revision)
  }))
