/** The router's status queries, against scripted stores. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Shard, ShardMap } from '../../shard-map/index.ts'
import { mapTagOf, type Reply, type Request } from '../../src/protocol/index.ts'
import { answer, makeRouter, mapOf } from './answering.ts'

const LOAD = { readsPerSecond: 0, writesPerSecond: 0 }
const MAP = mapOf(2)
const FIRST = MAP.shards[0] ?? assert.fail()
const INFO = MAP.stores[0] ?? assert.fail()
const SHARD: Shard = {
  ...FIRST,
  replicas: ['s1', 's2', 's3'].map((store, i) => ({ id: 10 + i, store, role: 'voter' })),
}

/** The reply of a store that leads `SHARD`. */
function leaderReply(term: number): Reply {
  const usage = { bytes: 0, load: LOAD, isSized: true }
  const store = { ...usage, info: INFO, replicas: 1, leaders: 1, lag: {}, uptimeSeconds: 1, notReady: [] }
  return { kind: 'describe', store, shards: [], terms: [{ shard: SHARD.id, term }] }
}

function statusReply(request: Request, map: ShardMap, leaders = {}): Reply {
  assert(request.kind === 'placement-status')
  const sent = request.cachedMap === mapTagOf(map) ? undefined : map
  return { kind: 'placement-status', status: { term: 1, leader: 's1', map: sent, leaders, stores: [] } }
}

test('the leader with the highest term is reported', async () => {
  const requests: Request[] = []
  const { router, clock } = makeRouter((request, to) => {
    requests.push(request)
    return leaderReply(to === 's2' ? 8 : 7)
  })
  const [found] = await answer(clock, router.admin.findLeaders([SHARD]))
  assert.equal(found?.leader, 's2')
  assert.deepEqual(requests, Array(3).fill({ kind: 'describe', shards: [SHARD.id], leadersOnly: true }))
})

test('a placement status without a map still updates the cached leaders', async () => {
  let leader = 's2'
  const queried: string[] = []
  const { router, clock } = makeRouter((request, to) => {
    if (request.kind !== 'describe') return statusReply(request, MAP, { [SHARD.id]: leader })
    queried.push(to)
    return leaderReply(1)
  })
  await answer(clock, router.admin.placementStatus())
  leader = 's3'
  await answer(clock, router.admin.placementStatus())
  await answer(clock, router.admin.findLeaders([SHARD]))
  assert.deepEqual(queried, ['s3'])
})

test("the placement status has the driver's map, even if the routing cache differs at the same version", async () => {
  let map = MAP
  const { router, clock } = makeRouter(
    (request) => statusReply(request, map),
    () => mapOf(3),
  )
  const shardCount = async () => (await answer(clock, router.admin.placementStatus())).map.shards.length
  assert.deepEqual([await shardCount(), await shardCount()], [2, 2])
  map = { ...mapOf(4), stores: [{ ...INFO, incarnation: 'after a new bootstrap' }] }
  assert.deepEqual([await shardCount(), await shardCount()], [4, 4])
})

test('the routing cache adopts the map of a new bootstrap that has the same version', async () => {
  const next = { ...mapOf(4), stores: [{ ...INFO, incarnation: 'after a new bootstrap' }] }
  const { router, clock } = makeRouter(
    () => undefined,
    (_, { cachedMap }) => (cachedMap === mapTagOf(MAP) ? next : MAP),
  )
  assert.equal((await answer(clock, router.admin.map())).shards.length, 4)
})

test('a late reply does not roll back the routing cache', async () => {
  const versions = [1, 1, 3, 2]
  const { router, clock } = makeRouter(
    () => undefined,
    () => ({ ...MAP, version: versions.shift() ?? assert.fail() }),
  )
  await answer(clock, router.admin.map())
  const maps = await answer(clock, Promise.all([router.admin.map(), router.admin.map()]))
  assert.deepEqual([versions, maps.map(({ version }) => version)], [[], [3, 3]])
})
