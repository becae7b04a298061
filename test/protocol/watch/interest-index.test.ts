/** The index of watched spans, against a plain list. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { InterestIndex, type KeySpan } from '../../../src/protocol/index.ts'

function found(index: InterestIndex<KeySpan>, key: string): KeySpan[] {
  const spans: KeySpan[] = []
  index.find(key, (subscriptions) => spans.push(...subscriptions))
  return spans
}

test('after any additions and removals, a key finds exactly the spans that contain it', async () => {
  const keys = ['', 'a', 'a\0', 'ab', 'b', 'b\0', 'c', 'd', 'e', 'f', '\xff']
  const key = fc.constantFrom(...keys)
  const span = fc
    .record({ start: key, end: fc.option(key, { nil: undefined }) })
    .filter(({ start, end }) => end === undefined || start < end)
  const steps = fc.array(fc.oneof(span, span, fc.nat()), { maxLength: 80, size: 'max' })
  await fc.assert(
    fc.property(steps, (all) => {
      const index = new InterestIndex<KeySpan>()
      const model: KeySpan[] = []
      for (const step of all) {
        if (typeof step === 'number') for (const gone of model.splice(step % model.length, 1)) index.remove(gone, gone)
        else {
          const added = { ...step }
          const isNew = !model.some(({ start, end }) => start === added.start && end === added.end)
          assert.equal(index.add(added, added), isNew)
          model.push(added)
        }
        for (const each of keys) {
          const expected = model.filter(({ start, end }) => start <= each && (end === undefined || each < end))
          const actual = found(index, each)
          assert.ok(actual.length === expected.length && expected.every((one) => actual.includes(one)))
        }
      }
      assert.equal(index.distinctSpans.length, new Set(model.map((each) => JSON.stringify(each))).size)
    }),
  )
})

test('the comparisons of a change and a lookup do not grow with the number of spans', () => {
  const index = new InterestIndex<KeySpan>()
  let comparisons = 0
  // Each comparison converts this key to a string.
  const counted = (text: string): string =>
    Object.assign(Object.create(null), {
      [Symbol.toPrimitive]: () => {
        comparisons++
        return text
      },
    })
  const spanOf = (i: number): KeySpan => ({ start: counted(`u/${100_000 + i}/`), end: `u/${100_000 + i}0` })
  const spans = Array.from({ length: 10_000 }, (_, i) => spanOf(i))
  for (const span of spans) index.add(span, span)
  comparisons = 0
  for (const [i, old] of spans.slice(0, 20).entries()) {
    const span = spanOf(spans.length + i)
    index.add(span, span)
    index.remove(old, old)
    assert.deepEqual(found(index, `u/${100_000 + spans.length + i}/x`), [span])
  }
  assert.ok(comparisons > 0 && comparisons < 20 * 300, `${comparisons} comparisons`)
})
