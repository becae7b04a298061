/** How considerate a backup, an export and a mirror are: few large values at a time, many small ones, never none; and rests between them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LIMITS } from '../../src/base/index.ts'
import { restMs } from '../../tools/backup/pace.ts'
import { PageSize } from '../../tools/transfer/page-size.ts'

/** What is asked for after some pages of values of this length. */
function keysFor(valueLength: number, pages = 6): number {
  const size = new PageSize()
  for (let page = 0; page < pages; page++)
    size.learn(Array.from({ length: size.keys }, () => ({ key: 'k', value: 'v'.repeat(valueLength) })))
  return size.keys
}

test('a page holds as many keys as come to some 128 KiB', () => {
  assert.equal(keysFor(10), LIMITS.scanPageItemsMax)
  const large = keysFor(10_240)
  assert.ok(large >= 10 && large <= 13, `${large}`)
  assert.equal(keysFor(1_000_000), 1)
})

test('it grows again after large values, and learns nothing from an empty page', () => {
  const size = new PageSize()
  size.learn([{ key: 'large', value: 'v'.repeat(1_000_000) }])
  assert.equal(size.keys, 1)
  size.learn([])
  assert.equal(size.keys, 1)
  for (let page = 0; page < 6; page++) size.learn([{ key: 'without a value' }])
  assert.ok(size.keys > 500, `${size.keys}`)
})

test('a backup rests after a page for as long as that took, unless a rate was asked for', () => {
  const pace = { bytesPerSecond: 1_000_000, isPolite: true }
  assert.equal(restMs(pace, 10_000, 500, 40), 40)
  assert.equal(restMs(pace, 10_000, 500, 20_000), 1_000, 'a store was away meanwhile')
  assert.equal(restMs(pace, 1_000_000, 400, 40), 600, 'it is ahead of its rate')
  const fast = { ...pace, isPolite: false }
  assert.equal(restMs(fast, 10_000, 500, 40), 0)
  assert.equal(restMs(fast, 1_000_000, 400, 40), 600)
})
