/** Watch positions and the change codec. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  ChangeScan,
  changeWithin,
  decodeChanges,
  encodeChange,
  lowestWithin,
  type Positions,
  positionAt,
  positionsWithin,
  raiseWithin,
} from '../../../src/protocol/index.ts'
import { change } from '../../support/builders/protocol-arbitraries.ts'
import { plain } from '../plain.ts'

/** The range ends with g. */
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']
const bound = fc.constantFrom(...KEYS, 'g')
const span = fc
  .tuple(fc.constantFrom(...KEYS), fc.option(bound, { nil: undefined }))
  .map(([start, end]) => ({ start, end: end !== undefined && end <= start ? undefined : end }))
const positions: fc.Arbitrary<Positions> = fc
  .tuple(fc.integer({ min: 0, max: 5 }), fc.array(fc.tuple(span, fc.integer({ min: 0, max: 20 })), { maxLength: 5 }))
  .map(([first, raised]) =>
    raised.reduce<Positions>(
      (list, [at, revision]) => raiseWithin(list, at, revision, 'g'),
      [{ start: 'a', revision: first }],
    ),
  )

const isInside = (at: { start: string; end: string | undefined }, name: string): boolean =>
  name >= at.start && (at.end === undefined || name < at.end)

test('positions act as one revision per key and stay minimal', async () => {
  await fc.assert(
    fc.property(positions, span, fc.integer({ min: 0, max: 30 }), (before, at, revision) => {
      const raised = raiseWithin(before, at, revision, 'g')
      const doubled = changeWithin(before, at, (each) => each * 2 + 1, 'g')
      for (const name of KEYS) {
        const was = positionAt(before, name)
        assert.equal(positionAt(raised, name), isInside(at, name) ? Math.max(was, revision) : was)
        assert.equal(positionAt(doubled, name), isInside(at, name) ? was * 2 + 1 : was)
      }
      const inside = KEYS.filter((name) => isInside(at, name))
      assert.equal(lowestWithin(before, at), Math.min(...inside.map((name) => positionAt(before, name))))
      for (const name of inside) assert.equal(positionAt(positionsWithin(before, at), name), positionAt(before, name))
      for (const list of [before, raised, doubled, positionsWithin(before, at)])
        for (let i = 1; i < list.length; i++) {
          assert.ok((list[i - 1]?.start ?? '') < (list[i]?.start ?? ''))
          assert.notEqual(list[i - 1]?.revision, list[i]?.revision)
        }
    }),
    { numRuns: 1000 },
  )
})

test('consecutive changes round-trip and can be skipped without decoding', async () => {
  await fc.assert(
    fc.property(fc.array(change, { maxLength: 5 }), (changes) => {
      const pieces = changes.map(encodeChange)
      const bytes = Buffer.concat(pieces)
      assert.deepEqual(plain(decodeChanges(bytes)), plain(changes))
      const scan = new ChangeScan()
      let at = 0
      for (const [place, each] of changes.entries()) {
        scan.read(bytes, at)
        assert.deepEqual([scan.key, scan.revision, scan.end - at], [each.key, each.revision, pieces[place]?.length])
        at = scan.end
      }
      if (bytes.length > 0) assert.equal(decodeChanges(bytes.subarray(0, bytes.length - 1)), undefined)
    }),
    { numRuns: 500 },
  )
})
