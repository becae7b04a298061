/** A router must find a working replica when those that it knows do not respond. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_MAP, planBootstrap, type ShardMap } from '../../shard-map/index.ts'
import type { Router } from '../../src/router/index.ts'
import { answer, failure, makeRouter, twoShards } from './answering.ts'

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

test('newer maps do not send a read back to the silent leader', async () => {
  const { placement, shards } = planBootstrap({ stores, replicas: 3, shards: 2 }).change
  let unanswered = 0
  const { router, clock } = makeRouter(
    (_, store) => (store === 's1' ? void unanswered++ : { kind: 'error', error }),
    (version) => ({ ...EMPTY_MAP, version, placement, shards, stores }),
    undefined,
    Object.fromEntries(shards.map(({ id }) => [id, 's1'])),
  )
  await assert.rejects(answer(clock, router.get('a', { consistency: 'linearizable' })), { code: error.code })
  assert.equal(unanswered, 1)
})

const range = { start: 'a', end: 'b' }
const CALLS: Readonly<Record<string, (router: Router, timeoutMs: number) => Promise<unknown>>> = {
  reads: (router, timeoutMs) => router.get('a', { consistency: 'linearizable', timeoutMs }),
  'stale reads': (router, timeoutMs) => router.get('a', { consistency: 'stale', timeoutMs }),
  snapshots: (router, timeoutMs) => router.snapshot(range, { timeoutMs }),
  watches: (router, timeoutMs) =>
    router.watch({ ...range, from: undefined, initial: false, previous: false }, { timeoutMs }).next(),
}

for (const [name, call] of Object.entries(CALLS)) {
  test(`repeated ${name} with short timeouts find the new replicas`, async () => {
    for (const timeoutMs of [20, 100, 240]) {
      for (const absent of ['s3', undefined]) {
        let isFound = false
        const { router, clock } = makeRouter(
          (_, store) => {
            isFound ||= store === 's2'
            return store === 's2' ? { kind: 'error', error } : undefined
          },
          // The first refresh goes to a dead store.
          (question) => (question === 1 ? mapOn('s3', 1) : question > 2 && mapOn('s2', 2)),
          absent,
          { 2: 's3', 3: 's3' },
        )
        while (!isFound) {
          await failure(clock, call(router, timeoutMs))
          assert.ok(clock.nowMs() < 5_000, `timeout ${timeoutMs} ms, absent store ${absent}`)
        }
      }
    }
  })
}
