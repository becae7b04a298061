/** The records of shard requests that the router gives to the slow-request log. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_MAP, planBootstrap } from '../../shard-map/index.ts'
import type { CallAccount } from '../../src/router/index.ts'
import { answer, makeRouter, TIMING } from './answering.ts'

test('a witness receives a plain record, which cannot retain the values that were read', async () => {
  const stores = [{ id: 's1', address: '', labels: {}, incarnation: 's1', version: '1', state: 'up' as const }]
  const { placement, shards } = planBootstrap({ stores, replicas: 1, shards: 1 }).change
  const values = [{ value: new Uint8Array(1 << 20), revision: 1 }]
  const { router, clock } = makeRouter(
    () => ({ kind: 'get', values, epoch: { membership: 1, range: 1 }, stalenessMs: 0, timing: TIMING }),
    () => ({ ...EMPTY_MAP, version: 1, placement, shards, stores }),
  )
  await answer(clock, router.get('a', { consistency: 'linearizable' }))
  const accounts: CallAccount[] = []
  const witness = { sent: (account: CallAccount) => void accounts.push(account) }
  const nowMs = clock.nowMs()
  await answer(clock, router.get('a', { consistency: 'linearizable', witness }))
  assert.deepEqual(accounts, [
    { startedMs: nowMs, sentMs: nowMs, shard: shards[0]?.id, store: 's1', isRead: true, timing: TIMING, detours: [] },
  ])
})
