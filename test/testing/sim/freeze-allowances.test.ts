import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Freezes } from '../../../src/testing/sim/freezes.ts'

test('the age of a stale read may omit only the freezes of one store that it reaches back to', () => {
  const freezes = new Freezes(0)
  freezes.add('s1', 1_000, 2_000, 0)
  freezes.add('s1', 4_000, 3_000, 0)
  freezes.add('s2', 4_000, 4_000, 0)
  assert.equal(freezes.omittedMs(0, 900), 0)
  assert.equal(freezes.omittedMs(8_100, 9_000), 0)
  assert.equal(freezes.omittedMs(7_500, 9_000), 4_000)
  assert.equal(freezes.omittedMs(5_500, 9_000), 5_000)
})

test('a TTL may be short by the freeze less a second, in a shard without another leader, until input arrives', () => {
  const freezes = new Freezes(0)
  freezes.add('s1', 1_000, 3_000, 300).ranges = [{ start: 'a', end: 'm' }]
  freezes.add('s2', 1_000, 3_100, 300)
  assert.equal(freezes.ttlShortfallMs(4_100, 4_200, 'b'), 2_000)
  assert.equal(freezes.ttlShortfallMs(4_100, 4_200), 2_000)
  assert.equal(freezes.ttlShortfallMs(4_100, 4_200, 'm'), 0)
  assert.equal(freezes.ttlShortfallMs(4_301, 4_400, 'b'), 0)
  assert.equal(freezes.ttlShortfallMs(500, 3_900, 'b'), 0)
})
