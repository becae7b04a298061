/** What stores tell V8. Its flags come and go between releases of Node, so CI runs this on each of them. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { inlineProgram } from '../support/places.ts'

/** Suits V8 to a small heap, then to a large one, then to a small one again, and prints after each look a number that depends on V8's flags. */
const PROGRAM = `
  import { cachedDataVersionTag } from 'node:v8'
  import { suitV8ToStore } from './src/server/v8-settings.ts'
  let look
  suitV8ToStore({ after: (_, run) => { look = run } })
  const tags = [cachedDataVersionTag()]
  globalThis.ballast = Array.from({ length: 300 }, () => new Array(1 << 17).fill(0.5))
  look()
  tags.push(cachedDataVersionTag())
  globalThis.ballast = undefined
  gc()
  look()
  console.log(JSON.stringify([...tags, cachedDataVersionTag()]))`

test('V8 knows every flag that a store sets, and those for a small heap return after a large one', () => {
  const { status, stdout, stderr } = spawnSync(process.execPath, ['--expose-gc', ...inlineProgram(PROGRAM)], {
    encoding: 'utf8',
  })
  // V8 reports a flag that it does not know here, and goes on.
  assert.equal(stderr, '')
  assert.equal(status, 0)
  const [small, large, smallAgain] = JSON.parse(stdout) as readonly number[]
  assert.notEqual(large, small)
  assert.equal(smallAgain, small)
})
