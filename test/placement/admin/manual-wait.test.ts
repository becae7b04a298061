/** A manual operator waits briefly for a scheduler's operator on the same shard. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { decodePlacementCommand } from '../../../src/machine/placement/command.ts'
import { LeaderCalls } from '../../../src/placement/leader-calls.ts'
import { systemClock } from '../../../src/system/adapters.ts'
import { ask, ended, type OperatorShown, onlyShard, start } from '../../support/cluster/admin.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

type Operators = { operators: OperatorShown[] }

/** Has the drain scheduler start a move that cannot finish, because its target is unreachable. */
async function stalledMove(cluster: TestCluster): Promise<OperatorShown> {
  const shard = await onlyShard(cluster)
  // The driver defers a move until a heartbeat has shown that the shard needs no first comparison.
  await sleep(2_000)
  const leaders = [await cluster.leaderStore(1), await cluster.leaderStore(shard)]
  const store = ['s1', 's2', 's3'].find((id) => !leaders.includes(id)) ?? assert.fail()
  await ask(cluster, { what: 'start', request: { kind: 'split', shard, key: 'm' }, dryRun: true })
  cluster.hub.partition(['s4'], ['s1', 's2', 's3'])
  await ask(cluster, { what: 'decommission', store, dryRun: false })
  const { operators } = await ask<Operators>(cluster, { what: 'rebalance', dryRun: false })
  return operators.find((operator) => operator.shard === shard) ?? assert.fail('no move was scheduled')
}

test('a split starts once the scheduled move of its shard has finished', async () => {
  await TestCluster.with({ stores: 4, placement: { schedulers: ['drain'] } }, async (cluster) => {
    const move = await stalledMove(cluster)
    systemClock.after(100, () => cluster.hub.heal())
    const split = await start(cluster, { kind: 'split', shard: move.shard, key: 'm' })
    assert.equal((await ended(cluster, move.id)).state, 'finished')
    assert.equal((await ended(cluster, split.id)).state, 'finished')
  })
})

test('a scheduled move that outlasts the wait is a conflict, even with a short timeout', async (t) => {
  await TestCluster.with({ stores: 4, placement: { schedulers: ['drain'] } }, async (cluster) => {
    const { shard } = await stalledMove(cluster)
    const request = { what: 'start', request: { kind: 'split', shard, key: 'm' }, dryRun: false } as const
    const { mock } = t.mock.method(LeaderCalls.prototype, 'callStore')
    for (const timeoutMs of [40, 8_000]) {
      const split = cluster.router.admin.operate(request, { timeoutMs })
      await assert.rejects(split, { code: 'OPERATOR_CONFLICT', outcome: 'none' })
    }
    // Each request queries the four members before its wait and after it.
    const queries = mock.calls.filter((call) => call.arguments[1].kind === 'read-shard').length
    assert(queries > 0 && queries <= 16, `${queries} queries`)
    cluster.hub.heal()
  })
})

test('a waiting split receives a definite response after the placement leader changes', async () => {
  await TestCluster.with({ stores: 4, placement: { schedulers: ['drain'] } }, async (cluster) => {
    const move = await stalledMove(cluster)
    const driver = await cluster.leaderStore(1)
    const successor = ['s1', 's2', 's3'].find((id) => id !== driver) ?? assert.fail()
    const split = start(cluster, { kind: 'split', shard: move.shard, key: 'm' })
    await Promise.all([
      assert.rejects(split, { code: 'OPERATOR_CONFLICT', outcome: 'none' }),
      sleep(100).then(() => cluster.router.admin.transferLeader(1, successor)),
    ])
    cluster.hub.heal()
  })
})

test('a split that arrives while a scheduling round is being committed waits for its transfer', async (t) => {
  await TestCluster.with({ shards: 6 }, async (cluster) => {
    const shards = cluster.store('s1').map.map.shards
    const driver = await cluster.leaderStore(1)
    for (const { id } of shards) await cluster.router.admin.transferLeader(id, driver)
    // Delays the driver's proposals, in order, from the first one that starts operators.
    const { loop } = cluster.store(driver)
    const submit = loop.submitWrite.bind(loop)
    await new Promise<void>((proposed) => {
      let isDelayed = false
      t.mock.method(loop, 'submitWrite', (...[replica, call]: Parameters<typeof submit>) => {
        const { request } = call
        isDelayed ||= request.kind === 'write' && decodePlacementCommand(request.command).kind === 'start-operators'
        if (!isDelayed) return submit(replica, call)
        systemClock.after(100, () => submit(replica, call))
        proposed()
      })
    })
    const splits = shards.map(({ id, start: first }) => start(cluster, { kind: 'split', shard: id, key: `${first}\0` }))
    for (const { id } of await Promise.all(splits)) assert.equal((await ended(cluster, id)).state, 'finished')
    assert.equal((await ended(cluster, '1')).kind, 'transfer-leader')
  })
})
