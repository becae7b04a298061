/**
 * The items of a snapshot transfer: round trips, golden bytes, damaged input.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { decodeSnapshotItem, encodeSnapshotItem, type SnapshotItem } from '../../../src/protocol/index.ts'
import { u48 } from '../../support/builders/protocol-arbitraries.ts'
import { scaled } from '../../support/scale.ts'
import { hex, plain } from '../plain.ts'

const item: fc.Arbitrary<SnapshotItem> = fc.oneof(
  fc.record({
    kind: fc.constant('begin' as const),
    transfer: u48,
    group: u48,
    from: u48,
    to: u48,
    term: u48,
    index: u48,
    indexTerm: u48,
    state: fc.uint8Array(),
  }),
  fc.record({ kind: fc.constant('chunk' as const), transfer: u48, sequence: u48, bytes: fc.uint8Array() }),
  fc.record({ kind: fc.constant('end' as const), transfer: u48, chunks: u48 }),
  fc.record({ kind: fc.constant('acknowledged' as const), transfer: u48, sequence: u48 }),
  fc.record({ kind: fc.constant('aborted' as const), transfer: u48, reason: fc.string() }),
  fc.record({
    kind: fc.constant('aborted' as const),
    transfer: u48,
    reason: fc.string(),
    isBusy: fc.constant(true as const),
  }),
)

test('every item round-trips', async () => {
  await fc.assert(
    fc.property(item, (original) => {
      assert.deepEqual(plain(decodeSnapshotItem(encodeSnapshotItem(original))), plain(original))
    }),
    { numRuns: scaled(50) },
  )
})

test('the encoding matches the golden bytes', () => {
  assert.equal(
    hex(encodeSnapshotItem({ kind: 'chunk', transfer: 3, sequence: 4, bytes: Uint8Array.of(5) })),
    '94020304c40105',
  )
  assert.equal(hex(encodeSnapshotItem({ kind: 'aborted', transfer: 3, reason: 'no' })), '930503a26e6f')
})

test('damaged or random inputs give an item or undefined', async () => {
  const check = (bytes: Uint8Array): void => {
    const decoded = decodeSnapshotItem(bytes)
    if (decoded !== undefined) {
      assert.deepEqual(plain(decodeSnapshotItem(encodeSnapshotItem(decoded))), plain(decoded))
    }
  }
  await fc.assert(
    fc.property(item, fc.nat(), fc.integer({ min: 0, max: 255 }), (original, at, byte) => {
      const bytes = Buffer.from(encodeSnapshotItem(original))
      bytes[at % bytes.length] = byte
      check(bytes)
    }),
    { numRuns: scaled(1_000) },
  )
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => check(bytes)),
    { numRuns: scaled(1_000) },
  )
})
