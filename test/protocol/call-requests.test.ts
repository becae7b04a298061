/** The HTTP client's request encoder, compared with the MessagePack library that the gateway uses. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decode, encode } from '@msgpack/msgpack'
import { encodeRequest, type RequestValue } from '../../src/protocol/calls/index.ts'

test('each type is encoded as the library encodes it, on both sides of each size boundary', () => {
  for (const size of [0, 1, 15, 16, 31, 32, 127, 128, 255, 256, 65_535, 65_536]) {
    const numbers = Array.from({ length: size }, (_, index) => index)
    const map = Object.fromEntries(numbers.map((number) => [`k${number}`, null]))
    const values: RequestValue[] = [size, size + 0.5, numbers, map, Uint8Array.from(numbers), Buffer.from(numbers)]
    for (const value of [...values, ...['a', '\x80', '€', '😀'].map((text) => text.repeat(size))])
      assert.equal(Buffer.compare(encodeRequest([value, undefined]), encode([value, undefined])), 0, `size ${size}`)
  }
})

test('numbers outside the unsigned 32-bit range keep their values', () => {
  const numbers = [2 ** 31, 2 ** 32 - 1, 2 ** 32, -1, Number.POSITIVE_INFINITY]
  assert.deepEqual(decode(encodeRequest(numbers)), numbers)
})

test('a request is not changed by later requests of any size', () => {
  const requests = [10, 2 ** 21, 2_040, 10].map((size, index) => [new Uint8Array(size).fill(index), 0.5])
  for (const [index, encoded] of requests.map(encodeRequest).entries())
    assert.deepEqual(decode(encoded), requests[index])
})
