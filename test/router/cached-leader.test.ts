/** The cached leader of a key, from which a gateway builds its leader hints. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ShardMap } from '../../shard-map/index.ts'
import { answer, makeRouter, twoShards } from './answering.ts'

const INITIAL = twoShards()
const LEADER = { id: 's2', address: '', labels: {}, incarnation: 'y', version: '1', state: 'up' } as const
const CURRENT = { ...INITIAL, version: 2, stores: [...INITIAL.stores, LEADER] }
const LEADERS = Object.fromEntries(CURRENT.shards.map(({ id }) => [id, LEADER.id]))
const OUTDATED_STORES: Record<string, ShardMap['stores']> = {
  'the leader': INITIAL.stores,
  "the leader's incarnation": [...INITIAL.stores, { ...LEADER, incarnation: '', state: 'registered' }],
}

/** A router that cached `map` a second ago. The stores return `served.map` from then on. */
async function routerWith(map: ShardMap, leaders = LEADERS) {
  const served = { map, fetches: 0 }
  const serveMap = (): ShardMap => {
    served.fetches++
    return served.map
  }
  const { router, clock } = makeRouter(() => undefined, serveMap, undefined, leaders)
  await answer(clock, router.admin.map())
  clock.advance(1_000)
  served.fetches = 0
  return { router, clock, served }
}

for (const [missing, stores] of Object.entries(OUTDATED_STORES)) {
  test(`a map without ${missing} is refreshed at a limited rate until it is complete`, async () => {
    const { router, clock, served } = await routerWith({ ...INITIAL, stores })
    for (let lookup = 0; lookup < 10; lookup++) {
      assert.equal(router.cachedLeader('k'), undefined)
      clock.advance(5)
    }
    assert.equal(served.fetches, 1)

    served.map = CURRENT
    clock.advance(1_000)
    assert.equal(router.cachedLeader('k'), undefined)
    clock.advance(1_000)
    assert.deepEqual(router.cachedLeader('k')?.leader, LEADER)
    assert.equal(served.fetches, 2)
  })
}

test('a shard without a known leader causes no refresh', async () => {
  const { router, served } = await routerWith(CURRENT, {})
  assert.equal(router.cachedLeader('k'), undefined)
  assert.equal(served.fetches, 0)
})
