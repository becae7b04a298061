/** A router whose cached replicas are all dead must find their replacements. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ShardMap } from '../../shard-map/index.ts'
import { answer, makeRouter, twoShards } from './answering.ts'

test('a read finds the new replicas when none of the cached ones responds', async () => {
  const before = twoShards()
  const shards = before.shards.map((shard) => ({
    ...shard,
    epoch: { ...shard.epoch, membership: shard.epoch.membership + 1 },
    replicas: shard.replicas.map((replica) => ({ ...replica, store: 's2' })),
  }))
  const stores = before.stores.flatMap((store) => [store, { ...store, id: 's2' }])
  const after: ShardMap = { ...before, version: 2, shards, stores }
  const error = { code: 'INVALID_ARGUMENT', message: 'from s2', outcome: 'none', retryable: false } as const
  const { router, clock } = makeRouter(
    (_, store) => (store === 's2' ? { kind: 'error', error } : undefined),
    (question) => (question === 1 ? before : after),
  )
  await assert.rejects(answer(clock, router.get('a', { consistency: 'linearizable' })), { code: error.code })
})
