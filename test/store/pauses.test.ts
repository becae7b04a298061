/** Writes that wait for a paused store, or that a pause interrupts. The store's clock jumps, and its caller's does not. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineMachine } from '../../src/client/index.ts'
import { Queue } from '../../src/recipes/index.ts'
import type { Router } from '../../src/router/index.ts'
import { delay } from '../../tools/dev/cluster/poll.ts'
import { TestCluster } from '../support/cluster/test-cluster.ts'

const VALUE = Uint8Array.of(1)
const UNCONDITIONAL = { kind: 'none' } as const
const SETTLE_MS = 2_000
const WRITING = defineMachine({ name: 'writing', apply: (tx, key) => tx.put(key, VALUE) })

/** The machine `pausing` writes its key, and pauses the store during its first evaluation. */
function onOneStore(name: string, body: (cluster: TestCluster) => Promise<void>): void {
  let unpaused: TestCluster | undefined
  const machine = defineMachine({
    name: 'pausing',
    apply(tx, key) {
      unpaused?.skipTime('s1', 4_000)
      unpaused = undefined
      tx.put(key, VALUE)
    },
  })
  test(name, () =>
    TestCluster.with({ stores: 1, machines: () => [machine, WRITING] }, async (cluster) => {
      unpaused = cluster
      // Teaches both routers the map and the leader.
      for (const router of [cluster.router, cluster.routerOf('s1')]) await router.put('other', VALUE, UNCONDITIONAL, {})
      await body(cluster)
    }),
  )
}

async function assertAbsent({ client }: TestCluster, key: string): Promise<void> {
  await delay(SETTLE_MS)
  assert.equal(await client.get(key), undefined)
}

/** Returns the store's own router. */
function pauseAfterNextRead(cluster: TestCluster) {
  const router = cluster.routerOf('s1')
  const { getMany } = router
  router.getMany = (...call) => {
    router.getMany = getMany
    return router.getMany(...call).finally(() => cluster.skipTime('s1', 4_000))
  }
  return router
}

onOneStore('a write whose caller gave up during a pause of the store is dropped', async (cluster) => {
  const caller = new AbortController()
  const written = cluster.router.put('k', VALUE, UNCONDITIONAL, { timeoutMs: 2_000, signal: caller.signal })
  cluster.skipTime('s1', 3_000)
  caller.abort()
  await assert.rejects(written, { code: 'ABORTED', outcome: 'unknown' })
  await assertAbsent(cluster, 'k')
})

for (const [timeoutMs, attempts] of [
  [10_000, 1],
  [4_000, 2],
  [2_000, 2],
] as const)
  onOneStore(
    `after a pause of 3 s, a write with ${timeoutMs} ms left succeeds in attempt ${attempts}`,
    async (cluster) => {
      const before = cluster.router.stats.attempts
      const written = cluster.router.put('k', VALUE, UNCONDITIONAL, { timeoutMs })
      cluster.skipTime('s1', 3_000)
      await written
      assert.equal(cluster.router.stats.attempts - before, attempts)
    },
  )

onOneStore('a write that was queued before a pause is not proposed after its deadline', async (cluster) => {
  const written = cluster.routerOf('s1').put('k', VALUE, UNCONDITIONAL, { timeoutMs: 2_000 })
  cluster.skipTime('s1', 3_000)
  await assert.rejects(written, { code: 'TIMEOUT', outcome: 'none' })
  await assertAbsent(cluster, 'k')
})

onOneStore('a txn that is paused after its reads does not commit', async (cluster) => {
  const router = pauseAfterNextRead(cluster)
  const whenTrue = [{ kind: 'put', key: 'k', value: VALUE, condition: UNCONDITIONAL }] as const
  const request = { conditions: [{ kind: 'exists', key: 'other' }], whenTrue, whenFalse: [] } as const
  await assert.rejects(router.txn(request, { timeoutMs: 2_000 }), { code: 'TIMEOUT', outcome: 'none' })
  await assertAbsent(cluster, 'k')
})

onOneStore('a machine command that is paused during its evaluation does not commit', async (cluster) => {
  const command = { machine: 'pausing', key: 'k', command: 'null', namespaceBytes: 0, prefixes: [] }
  await assert.rejects(cluster.routerOf('s1').execute(command, { timeoutMs: 2_000 }), { code: 'TIMEOUT' })
  await assertAbsent(cluster, 'k')
})

onOneStore('a push that is paused during its evaluation does not commit', async (cluster) => {
  const queue = new Queue(cluster.client, 'jobs')
  const push = { value: btoa('late'), id: 'late' }
  const pushed = pauseAfterNextRead(cluster).coordinate('queues/push', 'jobs', push, { timeoutMs: 2_000 })
  await assert.rejects(pushed, { code: 'TIMEOUT' })
  await delay(SETTLE_MS)
  assert.equal((await queue.counts()).waiting, 0)
})

type Send = (router: Router, timeoutMs: number) => Promise<unknown>

const GROUPED: Record<string, Send> = {
  pushes: (router, timeoutMs) => router.coordinate('queues/push', 'jobs', { value: '' }, { timeoutMs }),
  'machine commands': (router, timeoutMs) =>
    router.execute(
      { machine: 'writing', key: 'jobs/items/', command: 'null', namespaceBytes: 0, prefixes: [] },
      { timeoutMs },
    ),
}

for (const [name, send] of Object.entries(GROUPED))
  onOneStore(`${name} share a commit and its timeout only if their deadlines are similar`, async (cluster) => {
    const router = cluster.routerOf('s1')
    const timeouts: number[] = []
    const { commit } = router
    router.commit = (request, options) => {
      if (request.operations.some(({ key }) => key.startsWith('jobs/items/'))) timeouts.push(options.timeoutMs ?? 0)
      return commit.call(router, request, options)
    }
    await Promise.all([1_900, 500, 1_500, 500].map((timeoutMs) => send(router, timeoutMs)))
    assert.deepEqual(
      timeouts.map((timeoutMs) => Math.ceil(timeoutMs / 100)),
      [19, 10],
    )
  })

onOneStore('a backlog of pushes keeps its order, and delays no other operation of its queue', async (cluster) => {
  const router = cluster.routerOf('s1')
  const { commit } = router
  let commits = 0
  router.commit = async (request, options) => {
    commits++
    await delay(300)
    return await commit.call(router, request, options)
  }
  const push = (i: number) => router.coordinate('queues/push', 'jobs', { value: btoa(`${i}`) }, { timeoutMs: 10_000 })
  const numbers = Array.from({ length: 2_600 }, (_, i) => i)
  const pushes = numbers.slice(0, -10).map(push)
  await delay(1_200)
  pushes.push(...numbers.slice(-10).map(push))
  const before = commits
  await router.coordinate('queues/pause', 'jobs', {}, { timeoutMs: 10_000 })
  assert(commits - before <= 2, `${commits - before} commits`)
  await Promise.all(pushes)
  const jobs = await Array.fromAsync(new Queue(cluster.client, 'jobs').jobs())
  assert.deepEqual(
    jobs.map(({ value }) => Number(Buffer.from(value))),
    numbers,
  )
})
