/** A router's view covers every key exactly once and never regresses, for any order of updates. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { EMPTY_MAP, locate, type Shard, type ShardMap, withShard } from '../../shard-map/index.ts'
import { bootstrapped, history, key } from '../support/builders/map-arbitraries.ts'

test('a view covers every key, includes its updates, and never lowers the epoch for a key', async () => {
  await fc.assert(
    fc.property(
      history,
      fc.array(key, { minLength: 1, maxLength: 8 }),
      fc.iterator(fc.nat(), { minLength: Number.POSITIVE_INFINITY }),
      (maps, keys, random) => {
        let view = maps[0] as ShardMap
        const told = maps.flatMap((map) => map.shards)
        for (let i = 0; i < 20; i++) {
          const shard = told[(random.next().value ?? 0) % told.length] as Shard
          const before = keys.map((key) => locate(view, key)?.epoch.range ?? -1)
          view = withShard(view, shard)
          let end: string | undefined = ''
          for (const piece of view.shards) {
            assert.equal(piece.start, end)
            end = piece.end
          }
          assert.equal(end, undefined)
          for (const [i, key] of keys.entries()) {
            const now = locate(view, key)?.epoch.range ?? -1
            assert.ok(now >= (before[i] as number))
          }
        }
        const now = maps.at(-1) as ShardMap
        for (const shard of now.shards) view = withShard(view, shard)
        assert.deepEqual(view.shards, now.shards)
        assert.equal(view.version, maps[0]?.version)
      },
    ),
  )
})

test('a repeated update, or an update to an empty view, has no effect', () => {
  const map = bootstrapped(3, 4)
  for (const shard of map.shards) assert.equal(withShard(map, shard), map)
  assert.equal(withShard(EMPTY_MAP, map.shards[0] as Shard), EMPTY_MAP)
})
