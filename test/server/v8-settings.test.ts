/** V8 flags change between Node releases, so CI checks the store's tuning on each of them. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { inlineProgram } from '../support/places.ts'

/** Tunes V8 for a small, a large and again a small heap, printing a fingerprint of its flags each time. */
const PROGRAM = `
  import { cachedDataVersionTag } from 'node:v8'
  import { tuneV8 } from './src/server/runtime/v8-settings.ts'
  let look
  tuneV8({ after: (_, run) => { look = run } })
  const tags = [cachedDataVersionTag()]
  globalThis.ballast = Array.from({ length: 300 }, () => new Array(1 << 17).fill(0.5))
  look()
  tags.push(cachedDataVersionTag())
  globalThis.ballast = undefined
  gc()
  look()
  console.log(JSON.stringify([...tags, cachedDataVersionTag()]))`

test('V8 accepts all flags, and the small-heap flags are restored after a large heap', () => {
  const { status, stdout, stderr } = spawnSync(process.execPath, ['--expose-gc', ...inlineProgram(PROGRAM)], {
    encoding: 'utf8',
  })
  // V8 only prints a message for an unknown flag.
  assert.equal(stderr, '')
  assert.equal(status, 0)
  const [small, large, smallAgain] = JSON.parse(stdout) as readonly number[]
  assert.notEqual(large, small)
  assert.equal(smallAgain, small)
})
