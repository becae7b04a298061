/** Range deletes with a limit, and the scans that stand in for a snapshot. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FlotillaLevel } from '../../src/adapters/level/index.ts'
import { LIMITS } from '../../src/base/index.ts'
import type { Client } from '../../src/index.ts'
import { testBothClients, times } from '../support/cluster/both-clients.ts'
import { TestCluster } from '../support/cluster/test-cluster.ts'

const INVALID = { code: 'INVALID_ARGUMENT' }
const keysOf = (db: Client) => Array.fromAsync(db.text().keys())
const numbered = (prefix: string, count: number) => times(count, (i) => prefix + String(i).padStart(5, '0'))

async function fill(db: Client, keys: readonly string[]): Promise<void> {
  await db.batch(
    keys.map((key) => ({ op: 'put', key, value: key })),
    { atomic: true },
  )
}

/** `read` returns its result, and whether it took a snapshot. */
function levelOn(db: Client) {
  let snapshots = 0
  const snapshot: Client['snapshot'] = (options) => {
    snapshots++
    return db.snapshot(options)
  }
  const member = (target: Client, name: keyof Client): unknown =>
    typeof target[name] === 'function' ? target[name].bind(target) : target[name]
  const client = new Proxy(db, {
    get: (target, name: keyof Client) => (name === 'snapshot' ? snapshot : member(target, name)),
  })
  const read = async <Result>(call: () => Promise<Result>): Promise<[Result, boolean]> => {
    const before = snapshots
    return [await call(), snapshots > before]
  }
  return { level: new FlotillaLevel(client, { prefix: '' }), read }
}

testBothClients('a range delete with a limit', {
  async 'deletes exactly the first keys, across slices and shards'(db) {
    const keys = [...numbered('0', 5_000), ...numbered('z', 1_500)]
    await fill(db, keys)
    let left = keys.length
    for (const limit of [0, 1, LIMITS.rangeDeleteKeysMax, LIMITS.extendedRangeDeleteKeysMax + 1, 1_000]) {
      assert.equal(await db.deleteRange({ start: '0', limit, idempotencyKey: `first-${limit}` }), limit)
      left -= limit
      assert.equal(await db.count(), left)
    }
    assert.deepEqual(await keysOf(db), keys.slice(-left))
    assert.equal(await db.deleteRange({ start: '0', limit: left + 1, idempotencyKey: 'rest' }), left)
  },

  async 'deletes nothing more when it is repeated, and therefore requires an idempotency key'(db) {
    const inner = db.namespace('n/')
    await fill(inner, ['a', 'b', 'c', 'd'])
    await assert.rejects(inner.deleteRange({ start: 'a', limit: 2 }), INVALID)
    for (const limit of [-1, 1.5, LIMITS.rangeDeleteLimitMax + 1])
      await assert.rejects(inner.deleteRange({ start: 'a', limit, idempotencyKey: 'bad' }), INVALID)
    for (let i = 0; i < 2; i++)
      assert.equal(await inner.deleteRange({ start: 'a', limit: 2, idempotencyKey: 'twice' }), 2)
    for (const other of [{ limit: 1 }, { limit: 3 }, {}])
      await assert.rejects(inner.deleteRange({ start: 'a', ...other, idempotencyKey: 'twice' }), {
        code: 'IDEMPOTENCY_KEY_REUSED',
      })
    assert.deepEqual(await keysOf(inner), ['c', 'd'])
  },

  async "serves the level adapter's clear, except in reverse"(db) {
    const keys = numbered('k', 2_300)
    await fill(db, keys)
    const { level } = levelOn(db)
    await level.clear({ gt: 'k00000', limit: 1_100 })
    await level.clear({ reverse: true, limit: 1_100 })
    assert.deepEqual(await keysOf(db), [keys[0], ...keys.slice(1_101, 1_200)])
  },
})

test('a further part of a range delete takes only what earlier parts have left of the limit', () =>
  TestCluster.with({ stores: 1 }, async ({ client, router }) => {
    await fill(client, ['c', 'd', 'e', 'f'])
    const part = { from: 'c', limit: 3, deletedBefore: 2, idempotencyKey: 'parts' }
    assert.deepEqual(await router.deleteRange('a', 'z', part), { deleted: 1 })
    assert.deepEqual(await keysOf(client), ['d', 'e', 'f'])
  }))

testBothClients('a level iterator', {
  async 'over the empty key alone returns nothing, also in a namespace'(db) {
    const level = new FlotillaLevel(db.namespace('n/'), { prefix: '' })
    await level.put('a', '1')
    assert.deepEqual([await level.keys({ lte: '' }).all(), await level.keys({ lte: '' }).next()], [[], undefined])
  },

  async 'takes no snapshot if one read of one shard gives its whole result'(db) {
    const inner = db.namespace('n/')
    await fill(inner, ['a', 'b', 'c'])
    await fill(db, ['m', 'n/', 'o'])
    const { level, read } = levelOn(inner)
    assert.deepEqual(await read(() => level.keys().all()), [['a', 'b', 'c'], false])
    assert.deepEqual(await read(() => level.values({ reverse: true, limit: 2 }).all()), [['c', 'b'], false])
    assert.deepEqual(await read(() => Array.fromAsync(level.iterator({ gt: 'a', limit: 1 }))), [[['b', 'b']], false])
  },

  async 'takes one if its result spans shards or pages'(db) {
    const many = numbered('z', 150)
    await fill(db, ['0', ...many])
    const { level, read } = levelOn(db)
    assert.deepEqual(await read(() => level.keys({ limit: 2 }).all()), [['0', many[0]], true])
    assert.deepEqual(await read(() => level.keys({ gte: 'z', lt: 'zz' }).all()), [many, true])
    const large = numbered('zz', 6)
    for (const key of large) await db.put(key, new Uint8Array(LIMITS.valueBytesMax))
    assert.deepEqual(await read(() => level.keys({ gte: 'zz', limit: 6 }).all()), [large, true])
  },

  async 'does not see a write that follows the start of its read'(db) {
    await fill(db, ['0a', 'za'])
    const { level } = levelOn(db)
    await level.open()
    const reads = [level.keys({ lt: '1' }).all(), level.keys().all()]
    await level.put('0b', '')
    assert.deepEqual(await Promise.all(reads), [['0a'], ['0a', 'za']])
  },
})
