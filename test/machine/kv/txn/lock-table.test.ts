/** Compares the lock table with a linear list of lock sets. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { KeyMap } from '../../../../src/base/index.ts'
import { ByteReader } from '../../../../src/machine/index.ts'
import { encodeLockSets, lockSetBytes, readLockSets } from '../../../../src/machine/kv/txn/lock-codec.ts'
import { type LockSet, newLockSet } from '../../../../src/machine/kv/txn/lock-set.ts'
import { clipLockSet, LockTable } from '../../../../src/machine/kv/txn/lock-table.ts'
import type { LockMode } from '../../../../src/machine/kv/txn/lock-types.ts'

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']
const MODES: readonly LockMode[] = ['read', 'write']
const id = (name: string): string => name.padEnd(16, '\u00ff')
const bound = fc.constantFrom(...KEYS)
const range = fc
  .tuple(bound, fc.option(bound, { nil: undefined }))
  .filter(([start, end]) => end === undefined || start < end)
  .map(([start, end]) => ({ start, end }))
const hold: fc.Arbitrary<LockSet> = fc
  .record({
    id: fc.constantFrom('one', 'two', 'three').map(id),
    part: fc.integer({ min: 0, max: 2 }),
    number: fc.integer({ min: 1, max: 2 }),
    keys: fc.uniqueArray(fc.tuple(bound, fc.constantFrom(...MODES)), { selector: ([key]) => key }),
    ranges: fc.array(range, { maxLength: 2 }),
  })
  .filter(({ keys, ranges }) => keys.length + ranges.length > 0)
  .map(({ id, part, number, keys, ranges }) =>
    newLockSet({ id, home: 'home', deadlineMs: 10_000, part, number }, new KeyMap(keys), ranges),
  )
/** What is held under one name is added once. */
const holds = fc.uniqueArray(hold, { selector: ({ holder: { id, part, number } }) => `${id}${part}/${number}` })

const has = ({ start, end }: { start: string; end: string | undefined }, key: string): boolean =>
  key >= start && (end === undefined || key < end)

/** Whether a hold keeps others from reading or writing the key. */
function blocks({ keys, ranges }: LockSet, key: string, mode: LockMode): boolean {
  if (keys.get(key) === 'write') return true
  return mode === 'write' && (keys.get(key) === 'read' || ranges.some((range) => has(range, key)))
}

test('lock conflicts are found for keys and ranges', async () => {
  await fc.assert(
    fc.property(holds, fc.constantFrom(undefined, id('one')), range, (all, but, asked) => {
      const table = new LockTable(all)
      const others = all.filter(({ holder }) => holder.id !== but)
      for (const mode of MODES) {
        for (const key of KEYS) {
          const expected = others.some((hold) => blocks(hold, key, mode))
          assert.equal(table.against(key, mode, but) !== undefined, expected, `${mode} ${key}`)
        }
        const expected = KEYS.filter((key) => has(asked, key) && others.some((hold) => blocks(hold, key, mode)))
        const met = table.within(asked, mode, but)
        assert.equal(met[0]?.key, expected[0])
        assert.deepEqual(
          met.map(({ key }) => key),
          met.map(({ key }) => key).sort(),
        )
        assert.ok(met.every(({ key }) => expected.includes(key)))
      }
    }),
  )
})

test('the table round-trips, without released locks', async () => {
  await fc.assert(
    fc.property(holds, (all) => {
      const bytes = encodeLockSets(all)
      assert.equal(
        bytes.length,
        all.reduce((sum, hold) => sum + lockSetBytes(hold), 2),
      )
      const reader = new ByteReader(bytes)
      const read = readLockSets(reader)
      assert.ok(reader.isComplete)
      assert.deepEqual(read, all)
      const table = new LockTable(read)
      assert.equal(table.bytes, bytes.length)
      for (const [position, { holder }] of all.entries()) {
        assert.equal(table.get(holder)?.holder.number, holder.number)
        table.release(holder)
        assert.equal(table.get(holder), undefined)
        assert.equal(table.bytes, encodeLockSets(table.holds).length)
        const left = all.slice(position + 1)
        for (const key of KEYS)
          assert.equal(
            table.against(key, 'write') !== undefined,
            left.some((hold) => blocks(hold, key, 'write')),
          )
      }
      assert.ok(table.isEmpty)
    }),
  )
})

test('a lock set has the same conflicts after a split and a merge', async () => {
  await fc.assert(
    fc.property(hold, bound, (hold, cut) => {
      const left = { start: '', end: cut }
      const right = { start: cut, end: undefined }
      const parts = [left, right].map((side) => clipLockSet(hold, side))
      for (const [position, side] of [left, right].entries())
        assert.ok((parts[position]?.keys.keys ?? []).every((key) => has(side, key)))
      const [one, other] = [new LockTable([hold]), new LockTable(parts.flatMap((part) => part ?? []))]
      for (const mode of MODES)
        for (const key of KEYS)
          assert.equal(other.against(key, mode) !== undefined, one.against(key, mode) !== undefined, `${mode} ${key}`)
      assert.equal([...other.holds].length, 1, 'what one part of an attempt holds stays one')
    }),
  )
})
