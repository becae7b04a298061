/** Cross-shard transactions on one hot key proceed in turn, and waiting is cheap. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FlotillaError } from '../../../src/protocol/index.ts'
import { ContendedKeys } from '../../../src/router/transactions/contended-keys.ts'
import { TestCluster } from '../../support/cluster/test-cluster.ts'

const NONE = { kind: 'none' } as const
const WORKERS = 8
const WINS = 60

async function compete(revisions: boolean): Promise<void> {
  await TestCluster.with({ shards: 4, placement: { schedulers: [] } }, async (cluster) => {
    const { router } = cluster
    const entries = (): number => {
      const { map } = cluster.store('s1').map
      // The participant shard with `x`.
      const shard = map.shards.find(({ start, end }) => start <= 'x' && (end === undefined || end > 'x'))
      const replicas = cluster.runningStores().map((store) => store.replicas.get(shard?.id ?? 0))
      return Math.max(...replicas.map((replica) => replica?.raft.status().lastIndex ?? 0))
    }
    await router.put('a', Buffer.from('0'), NONE, {})
    const before = entries()
    let wins = 0
    let conflicts = 0
    const written = new Map<number, Buffer>()
    const work = async (worker: number): Promise<void> => {
      while (wins < WINS) {
        const { found } = await router.get('a', { consistency: 'linearizable' })
        const value = Buffer.from(String(Number(Buffer.from(found?.value ?? '0').toString()) + 1))
        const operations = ['a', `x${worker}`].map((key) => ({ kind: 'put', key, value, condition: NONE }) as const)
        const checks = [{ key: 'a', revision: found?.revision ?? 0 }]
        try {
          await router.commit({ checks, ranges: [], operations }, { timeoutMs: 30_000, revisions })
          wins++
          written.set(worker, value)
        } catch (error) {
          if (!(error instanceof FlotillaError) || error.code !== 'TRANSACTION_CONFLICT') throw error
          conflicts++
        }
      }
    }
    await Promise.all(Array.from({ length: WORKERS }, (_, worker) => work(worker)))
    const { found } = await router.get('a', { consistency: 'linearizable' })
    assert.equal(Buffer.from(found?.value ?? '').toString(), String(wins))
    for (const [worker, value] of written) {
      const own = await router.get(`x${worker}`, { consistency: 'linearizable' })
      assert.deepEqual(Buffer.from(own.found?.value ?? ''), value)
    }
    assert.ok(conflicts > 0, 'nobody was in the way')
    // A participant is prepared and resolved even if the attempt aborts.
    const parts = (entries() - before) / 2
    assert.ok(parts < 1.5 * wins, `${parts} parts for ${wins} transactions, and ${conflicts} conflicts`)
  })
}

for (const revisions of [true, false]) {
  const name = `all of them count, and those that have to begin anew have prepared nothing (revisions: ${revisions})`
  test(name, { timeout: 120_000 }, () => compete(revisions))
}

test('a bounded number of keys count as contended for ten seconds after a conflict', () => {
  const keys = new ContendedKeys()
  keys.mark('a', 0)
  keys.mark('b', 1)
  keys.mark('a', 5_000)
  assert.deepEqual([keys.has('a', 14_999), keys.has('b', 10_001), keys.has('c', 1)], [true, false, false])
  assert.equal(keys.has('a', 15_000), false)
  for (let i = 0; i <= 1_000; i++) keys.mark(`k${i}`, 20_000)
  assert.deepEqual([keys.has('k0', 20_001), keys.has('k1', 20_001)], [false, true])
})
