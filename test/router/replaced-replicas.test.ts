/** A router must find a working replica when those that it knows do not respond. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_MAP, planBootstrap, type ShardMap } from '../../shard-map/index.ts'
import { answer, makeRouter, twoShards } from './answering.ts'

const error = { code: 'INVALID_ARGUMENT', message: 'from a working store', outcome: 'none', retryable: false } as const
const stores = twoShards().stores.flatMap((store) => ['s1', 's2', 's3'].map((id) => ({ ...store, id })))

function mapOn(store: string, version: number): ShardMap {
  const map = twoShards()
  const shards = map.shards.map((shard) => ({
    ...shard,
    epoch: { ...shard.epoch, membership: version },
    replicas: shard.replicas.map((replica) => ({ ...replica, store })),
  }))
  return { ...map, version, shards, stores }
}

test('a read finds the new replicas when none of the cached ones responds', async () => {
  const { router, clock } = makeRouter(
    (_, store) => (store === 's2' ? { kind: 'error', error } : undefined),
    (question) => (question === 1 ? mapOn('s3', 1) : mapOn('s2', 2)),
    's3',
  )
  await assert.rejects(answer(clock, router.get('a', { consistency: 'linearizable' })), { code: error.code })
})

test('a read tries another replica when the published leader is reachable but silent', async () => {
  const { placement, shards } = planBootstrap({ stores, replicas: 3, shards: 2 }).change
  const { router, clock } = makeRouter(
    (_, store) => (store === 's1' ? undefined : { kind: 'error', error }),
    () => ({ ...EMPTY_MAP, version: 1, placement, shards, stores }),
    undefined,
    Object.fromEntries(shards.map(({ id }) => [id, 's1'])),
  )
  await assert.rejects(answer(clock, router.get('a', { consistency: 'linearizable' })), { code: error.code })
})
