/** What a store has yet to tell another one of leaders and members that have ended is kept until that one has heard it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Endings } from '../../src/store/liveness/endings.ts'

const ENDED = { group: 2, replica: 5, term: 3 }

test('only the answer to a question that has said all of it ends the repetition', () => {
  const endings = new Endings()
  endings.add('s2', ENDED, 0)
  assert.deepEqual(endings.tell('s2', 7), [ENDED])
  endings.answered('s2', 6)
  const other = { ...ENDED, group: 3 }
  endings.add('s2', other, 100)
  assert.deepEqual(endings.tell('s2', 8), [ENDED, other])
  endings.answered('s2', 7)
  assert.deepEqual(endings.due(200), ['s2'])
  endings.answered('s2', 8)
  assert.deepEqual(endings.due(200), [])
})

test('a store that was silent for long is told again when it asks, the latest of each replica', () => {
  const endings = new Endings()
  for (const term of [3, 5, 4]) endings.add('s2', { ...ENDED, term }, 0)
  endings.tell('s2', 7)
  assert.deepEqual(endings.due(60_000), [])
  // Of a question that said nothing.
  endings.answered('s2', 300)
  endings.renewing('s2', 60_000)
  assert.deepEqual(endings.due(60_000), ['s2'])
  assert.deepEqual(endings.tell('s2', 301), [{ ...ENDED, term: 5 }])
})
