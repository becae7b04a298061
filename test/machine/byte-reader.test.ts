/** Short and long texts are read in different ways, with the same result. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteReader } from '../../src/machine/byte-reader.ts'

test('every byte is one code unit, at every length', () => {
  const bytes = Buffer.from(Array.from({ length: 320 }, (_, i) => i % 256))
  for (let length = 0; length <= 64; length++)
    for (let at = 0; at < 256; at++)
      assert.equal(new ByteReader(bytes, at).latin1(length), bytes.toString('latin1', at, at + length))
})
