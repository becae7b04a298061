/** The array operations of hot paths against the plain ones. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { appended, removeAt, sortBy } from '../../src/base/index.ts'

const texts = fc.array(fc.constantFrom('', 'a', 'a\0', 'b', '\u00ff'), { maxLength: 6 })

test('appended keeps what was there, undefined too', async () => {
  await fc.assert(
    fc.property(fc.array(fc.option(fc.nat(), { nil: undefined }), { maxLength: 20 }), (items) => {
      let list: (number | undefined)[] = []
      for (const item of items) list = appended(list, item)
      assert.deepEqual(list, [...items])
    }),
  )
})

test('removeAt keeps the order of the rest', () => {
  for (let position = 0; position < 4; position++) {
    const list = [0, 1, 2, 3]
    removeAt(list, position)
    assert.deepEqual(
      list,
      [0, 1, 2, 3].filter((item) => item !== position),
    )
  }
})

test('sortBy sorts by code units', async () => {
  await fc.assert(
    fc.property(texts, (list) =>
      assert.deepEqual(
        sortBy([...list], (text) => text),
        [...list].sort(),
      ),
    ),
  )
})
