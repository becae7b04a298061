/** Adaptive page sizes and throttling for backup, export and mirror. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LIMITS } from '../../../src/base/index.ts'
import { PageSize } from '../../../tools/transfer/page-size.ts'

/** Returns the page size after several pages with values of this length. */
function keysFor(valueLength: number, pages = 6): number {
  const size = new PageSize()
  for (let page = 0; page < pages; page++)
    size.learn(Array.from({ length: size.keys }, () => ({ key: 'k', value: 'v'.repeat(valueLength) })))
  return size.keys
}

test('targets about 128 KiB per page', () => {
  assert.equal(keysFor(10), LIMITS.scanPageItemsMax)
  const large = keysFor(10_240)
  assert.ok(large >= 10 && large <= 13, `${large}`)
  assert.equal(keysFor(1_000_000), 1)
})

test('grows again after large values, and ignores empty pages', () => {
  const size = new PageSize()
  size.learn([{ key: 'large', value: 'v'.repeat(1_000_000) }])
  assert.equal(size.keys, 1)
  size.learn([])
  assert.equal(size.keys, 1)
  for (let page = 0; page < 6; page++) size.learn([{ key: 'without a value' }])
  assert.ok(size.keys > 500, `${size.keys}`)
})
