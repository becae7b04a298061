/** The store-liveness codec: round trips, golden bytes and malformed input. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { decodeSupportItem, encodeSupportItem } from '../../../src/protocol/index.ts'
import { supportItem } from '../../support/builders/protocol-arbitraries.ts'
import { hex, plain } from '../plain.ts'

test('every item round-trips', async () => {
  await fc.assert(
    fc.property(supportItem, (item) => {
      assert.deepEqual(decodeSupportItem(encodeSupportItem(item)), plain(item))
    }),
    { numRuns: 500 },
  )
})

test('the encoding matches the golden bytes', () => {
  const notices = [{ group: 4, replica: 5, term: 6 }]
  assert.equal(
    hex(
      encodeSupportItem({
        kind: 'exchange',
        request: { instanceId: 1, id: 2, forMs: 500 },
        response: undefined,
        notices,
      }),
    ),
    '01010100000000000000010000000000000002000001f40000000001000000000004000000000005000000000006',
  )
})

test('a newer format, a wrong count and trailing bytes are rejected', () => {
  const bytes = encodeSupportItem({ kind: 'fortify', groups: [{ group: 1, leader: 2, member: 3, term: 4, index: 5 }] })
  assert.notEqual(decodeSupportItem(bytes), undefined)
  assert.equal(decodeSupportItem(Uint8Array.of(2, ...bytes.subarray(1))), undefined)
  assert.equal(decodeSupportItem(Uint8Array.of(...bytes.subarray(0, 2), 0xff, ...bytes.subarray(3))), undefined)
  assert.equal(decodeSupportItem(Uint8Array.of(...bytes, 0)), undefined)
})
