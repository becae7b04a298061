/** FNV-1a is part of stored formats, so its results are pinned. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fnv1a } from '../../src/base/index.ts'

test('matches the standard 32-bit test vectors', () => {
  assert.deepEqual([fnv1a(''), fnv1a('a'), fnv1a('foobar')], [0x811c9dc5, 0xe40c292c, 0xbf9cf968])
})

test('continues from a seed, and skips a prefix', () => {
  assert.equal(fnv1a('bar', fnv1a('foo')), 0xbf9cf968)
  assert.equal(fnv1a('-foobar', undefined, 1), 0xbf9cf968)
})
