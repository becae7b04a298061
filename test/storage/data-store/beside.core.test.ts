/** Metadata rows and expiry index entries move with their keys and are invisible to range reads. */
import assert from 'node:assert/strict'
import { describe, type TestContext, test } from 'node:test'
import * as fc from 'fast-check'
import { ownerOfRow } from '../../../src/base/index.ts'
import {
  belongsTo,
  EXPIRY_INDEX,
  expiryRowKey,
  expiryRowsFrom,
  metadataRowKey,
  metadataRowsOf,
  readExpiryRowKey,
} from '../../../src/storage/data-keys.ts'
import type { DataEngine, DataKey, DataStore, KeyRange } from '../../../src/storage/index.ts'
import { DATA_RANGE, dataKeyOf, engineKey, engineRange, userPart } from '../../../src/storage/layout.ts'
import { bytes, text } from '../../support/bytes.ts'
import { engines, openKv, openStore } from '../../support/storage/data-stores.ts'
import { expiring, transfer } from '../../support/storage/records.ts'

/** Keys that are prefixes of each other and contain escaped bytes. */
const key = fc.string({ unit: fc.constantFrom('\0', '\u0001', 'a', '\u00fe', '\u00ff'), minLength: 1, maxLength: 4 })
const bound = fc.oneof(fc.constant(''), key)
const range = fc.record({ start: bound, end: fc.option(bound, { nil: undefined }) })
const kind = fc.integer({ min: 1, max: 254 })

/** The key of a metadata row. */
function sideRow(owner: DataKey, kind = 1, id = ''): DataKey {
  return metadataRowKey(`${owner.replaceAll('\0', '\0\u00ff')}\0${String.fromCharCode(kind)}${id}`)
}

const has = (row: DataKey, { start, end }: KeyRange): boolean => row >= start && (end === undefined || row < end)

test('a metadata row is in a range exactly if its key is', async () => {
  await fc.assert(
    fc.property(key, kind, bound, range, (owner, kind, id, range) => {
      const row = sideRow(owner, kind, id)
      assert.equal(has(row, metadataRowsOf(range)), has(owner, range))
      assert.equal(belongsTo(row, range), has(owner, range))
      assert.equal(has(engineKey(row), engineRange(metadataRowsOf(range))), has(owner, range))
      assert.equal(has(row, EXPIRY_INDEX), false)
    }),
    { numRuns: 5_000 },
  )
})

test('expiry index entries are ordered by time and belong to their key’s range', async () => {
  const moment = fc.oneof(fc.nat(), fc.integer({ min: 0, max: 2 ** 48 - 1 }))
  await fc.assert(
    fc.property(key, fc.boolean(), moment, moment, range, (owner, isBeside, dueMs, otherMs, range) => {
      const key = isBeside ? sideRow(owner, 2, owner) : owner
      const row = expiryRowKey(dueMs, key)
      assert.deepEqual(readExpiryRowKey(row), { dueMs, key })
      assert.deepEqual(readExpiryRowKey(dataKeyOf(engineKey(row))), { dueMs, key })
      assert.equal(has(row, expiryRowsFrom(otherMs)), dueMs >= otherMs)
      assert.equal(belongsTo(row, range), has(owner, range))
      assert.equal(has(row, metadataRowsOf(range)), false)
    }),
    { numRuns: 2_000 },
  )
})

test('a lost engine range maps to at least the affected user keys', async () => {
  const row = fc.oneof(
    key,
    key.map((owner) => sideRow(owner)),
    fc.tuple(key, fc.nat()).map(([owner, dueMs]) => expiryRowKey(dueMs, owner)),
    fc.tuple(key, fc.nat()).map(([owner, dueMs]) => expiryRowKey(dueMs, sideRow(owner))),
  )
  const ownerOf = (row: DataKey): DataKey | undefined =>
    row < '\u0100' ? row : row >= '\u0101' ? ownerOfRow(readExpiryRowKey(row).key) : undefined
  await fc.assert(
    fc.property(row, row, row, (a, b, c) => {
      const [first, middle, last] = [a, b, c].sort() as [DataKey, DataKey, DataKey]
      const part = userPart({ start: engineKey(first), end: `${engineKey(last)}\0` })
      assert.ok(part !== undefined)
      for (const lost of [first, middle, last]) {
        const owner = ownerOf(lost)
        if (owner !== undefined) assert.ok(has(owner, part), `${JSON.stringify([first, last])} lacks one`)
        else assert.ok(belongsTo(lost, part), `${JSON.stringify([first, last])} lacks a side row`)
      }
    }),
    { numRuns: 5_000 },
  )
  assert.equal(userPart({ start: '\x01', end: '\x05' }), undefined)
})

async function rowsIn(store: DataStore, range: KeyRange): Promise<DataKey[]> {
  const page = await store.scan({ ...range, reverse: false, itemsMax: 1000, bytesMax: 1 << 20, keysOnly: true })
  return page.items.map((item) => item.key)
}

const EVERYTHING: KeyRange = { start: '', end: undefined }

function fill(store: DataStore, group: number, owners: readonly string[]): void {
  for (const owner of owners) {
    store.put(group, owner, expiring(1000 + owner.charCodeAt(0), owner))
    store.put(group, sideRow(owner), bytes(`beside ${owner}`))
  }
  store.setState(group, bytes(`state of ${group}`))
}

for (const engine of engines) {
  describe(`metadata rows on ${engine.name}`, { skip: engine.missing ?? false }, () => {
    const open = async (t: TestContext, place: DataEngine = engine.place()): Promise<DataStore> => {
      const store = await openStore(place)
      t.after(() => store.close().catch(() => {}))
      return store
    }

    test('an open range ends before them, in memory and in the engine, forwards and backwards', async (t) => {
      const store = await open(t)
      fill(store, 7, ['a', 'b\0', 'b\u00ff'])
      for (const where of ['memory', 'engine'] as const) {
        if (where === 'engine') await store.flush()
        assert.deepEqual(await rowsIn(store, EVERYTHING), ['a', 'b\0', 'b\u00ff'], where)
        const options = { ...EVERYTHING, reverse: true, itemsMax: 1, bytesMax: 100, keysOnly: false }
        const last = await store.scan(options)
        assert.deepEqual([last.items.map((item) => item.key), last.more], [['b\u00ff'], true], where)
        assert.equal((await store.scanSize(EVERYTHING, 1, 1000)).keys, 3, where)
        assert.deepEqual((await rowsIn(store, EXPIRY_INDEX)).map(readExpiryRowKey), [
          { dueMs: 1097, key: 'a' },
          { dueMs: 1098, key: 'b\0' },
          { dueMs: 1098, key: 'b\u00ff' },
        ])
        assert.equal(text((await store.getMany([sideRow('b\0')]))[0]), 'beside b\0', where)
      }
    })

    test('they are deleted with their keys, and those of others stay', async (t) => {
      const place = engine.place()
      const store = await open(t, place)
      fill(store, 7, ['a', 'b', 'b\0'])
      fill(store, 8, ['c', 'd'])
      await store.flush()
      // These are still in the overlay.
      fill(store, 7, ['ab', 'bb'])
      fill(store, 8, ['cc'])
      await store.destroyGroup(7, { start: '', end: 'c' })
      const left = ['c', 'cc', 'd']
      const check = async (store: DataStore): Promise<void> => {
        assert.deepEqual(await rowsIn(store, EVERYTHING), left)
        assert.deepEqual(
          await rowsIn(store, metadataRowsOf(EVERYTHING)),
          left.map((owner) => sideRow(owner)),
        )
        const due = (await rowsIn(store, EXPIRY_INDEX)).map((row) => readExpiryRowKey(row).key)
        assert.deepEqual(due.sort(), left)
      }
      await check(store)
      await store.close()
      await check(await open(t, place))
    })

    test('the Bloom filter excludes absent rows and has no false negatives', async (t) => {
      const place = engine.place()
      const before = await open(t, place)
      const rows = Array.from({ length: 3000 }, (_, i) => sideRow(`owner ${i % 7}`, 2, `id ${i}`))
      const [first = '', second = '', ...others] = rows
      for (const row of others) before.put(7, row, bytes('there'))
      before.setState(7, bytes('one'))
      await before.close()
      const store = await open(t, place)
      store.put(7, first, bytes('there'))
      store.setState(7, bytes('two'))
      const flushing = store.flush()
      const absent = (i: number): string => sideRow(`owner ${i % 7}`, 2, `another ${i}`)
      const whenKnown = async (): Promise<void> => {
        for (let tries = 0; store.peek(absent(0)) !== null; tries++) {
          assert.ok(tries < 1000, 'it is not known yet')
          await new Promise((resolve) => setTimeout(resolve, 5))
        }
      }
      // It is asked for the first time while a flush is on its way.
      await whenKnown()
      await flushing
      store.put(7, second, bytes('there'))
      store.put(7, absent(1), bytes('for a moment'))
      store.delete(7, absent(1))
      store.setState(7, bytes('three'))
      // So often that memory has forgotten what it was.
      for (let i = 0; i < 6; i++) {
        await store.flush()
        store.setState(7, bytes('later'))
      }
      const isThere = async (rows: readonly DataKey[]): Promise<void> => {
        for (const row of rows) assert.notEqual(store.peek(row), null, row)
        for (const value of await store.getMany(rows)) assert.equal(text(value), 'there')
      }
      await isThere(rows)
      const known = rows.filter((_, i) => store.peek(absent(i)) === null)
      assert.ok(known.length > 0.9 * rows.length, `${known.length} of ${rows.length} are known to be absent`)
      assert.equal((await rowsIn(store, metadataRowsOf(EVERYTHING))).length, 1000)

      // A snapshot brings others, which no flush has written.
      const from = await open(t)
      from.put(9, absent(0), bytes('there'))
      from.setState(9, bytes('nine'))
      await transfer(from, store, 9, { start: 'owner 0', end: 'owner 1' })
      await isThere([absent(0)])
      for (let tries = 0; store.peek(absent(1)) !== null && tries < 1000; tries++)
        await new Promise((resolve) => setTimeout(resolve, 5))
      assert.equal(store.peek(absent(1)), null)
      await isThere([absent(0)])
    })

    test('a snapshot carries metadata rows and rebuilds the expiry index', async (t) => {
      const from = await open(t)
      fill(from, 7, ['a', 'k', 'k\0', 'l', 'm'])
      // Stale index entries are not transferred.
      from.put(7, 'k', expiring(5000, 'k'))
      const outcome = sideRow('l', 2, 'id')
      from.put(7, outcome, expiring(6000, 'what became of a write'))
      from.setState(7, bytes('later'))
      const place = engine.place()
      const to = await open(t, place)
      fill(to, 7, ['kk', 'l'])
      fill(to, 8, ['a', 'z'])
      await to.flush()
      fill(to, 7, ['kkk'])
      await transfer(from, to, 7, { start: 'k', end: 'm' })
      const check = async (store: DataStore): Promise<void> => {
        const there = ['a', 'k', 'k\0', 'l', 'z']
        assert.deepEqual(await rowsIn(store, EVERYTHING), there)
        assert.deepEqual(
          await rowsIn(store, metadataRowsOf(EVERYTHING)),
          there.flatMap((owner) => (owner === 'l' ? [sideRow(owner), outcome] : [sideRow(owner)])),
        )
        assert.deepEqual((await rowsIn(store, EXPIRY_INDEX)).map(readExpiryRowKey), [
          { dueMs: 1097, key: 'a' },
          { dueMs: 1107, key: 'k\0' },
          { dueMs: 1108, key: 'l' },
          { dueMs: 1122, key: 'z' },
          { dueMs: 5000, key: 'k' },
          { dueMs: 6000, key: outcome },
        ])
      }
      await check(to)
      await to.close()
      await check(await open(t, place))
    })

    test('they take no space on disk or in snapshots if unused', async (t) => {
      const place = engine.place()
      const store = await open(t, place)
      for (const owner of ['a', 'b']) store.put(7, owner, bytes(`\u0001 ${owner}`))
      store.setState(7, bytes('state'))
      const chunks = await transfer(store, await open(t), 7, EVERYTHING)
      // One chunk each: header, state, records, trailer.
      assert.deepEqual(
        chunks.map((chunk) => chunk[8]),
        [1, 2, 3, 4],
      )
      await store.close()
      const kv = await openKv(place)
      const iterator = kv.iterate(
        { start: '\x11', end: DATA_RANGE.end },
        { reverse: false, keysOnly: true, pageBytes: 1000 },
      )
      assert.deepEqual(await iterator.next(1), [])
      await iterator.close()
      await kv.close()
    })

    test('reports the earliest expiry time once', async (t) => {
      const store = await open(t)
      store.put(7, 'a', bytes('stays'))
      assert.equal(store.takeEarliestExpiry(), Number.POSITIVE_INFINITY)
      store.put(7, 'b', expiring(3000, ''))
      store.put(7, 'c', expiring(2000, ''))
      store.put(7, 'd', expiring(4000, ''))
      assert.equal(store.takeEarliestExpiry(), 2000)
      assert.equal(store.takeEarliestExpiry(), Number.POSITIVE_INFINITY)
    })
  })
}
