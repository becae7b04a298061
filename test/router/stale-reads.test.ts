/**
 * Reads that any replica may answer, where no store runs beside the router: they go to all replicas in turn, and past
 * one that is silent.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_MAP, planBootstrap, type ShardMap } from '../../shard-map/index.ts'
import { answer, makeRouter, TIMING } from './answering.ts'

function threeReplicas(): ShardMap {
  const stores = ['s1', 's2', 's3'].map((id) => ({
    id,
    address: '',
    labels: {},
    incarnation: id,
    version: '1',
    state: 'up' as const,
  }))
  const { change } = planBootstrap({ stores, replicas: 3, shards: 1 })
  return { ...EMPTY_MAP, version: 1, placement: change.placement, shards: change.shards, stores }
}

async function readersOf(count: number, absent?: string): Promise<Record<string, number>> {
  const asked: Record<string, number> = {}
  const { router, clock } = makeRouter(
    (request, to) => {
      assert.equal(request.kind, 'get')
      asked[to] = (asked[to] ?? 0) + 1
      return { kind: 'get', values: [undefined], epoch: { membership: 1, range: 1 }, stalenessMs: 5, timing: TIMING }
    },
    () => threeReplicas(),
    absent,
  )
  for (let read = 0; read < count; read++) await answer(clock, router.get('a', { consistency: 'stale' }))
  return asked
}

test('stale reads are spread over the replicas', async () => {
  assert.deepEqual(await readersOf(9), { s1: 3, s2: 3, s3: 3 })
  assert.deepEqual(await readersOf(8, 's2'), { s1: 4, s3: 4 })
})
