/** Writes to outputs that are stalled or closed. */
import assert from 'node:assert/strict'
import { Writable } from 'node:stream'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { writeOrDrop } from '../../src/base/index.ts'

test('a stalled output buffers 16 MiB, and takes writes again when it has drained', async () => {
  let written = 0
  const output = new Writable({
    write(_chunk, _encoding, done) {
      written++
      done()
    },
  })
  const chunk = new Uint8Array(2 ** 20)
  output.cork()
  for (let count = 0; count < 100; count++) writeOrDrop(output, chunk)
  output.uncork()
  await setImmediate()
  writeOrDrop(output, chunk)
  assert.equal(written, 17)
})

test('a closed output raises no exception, and keeps no listener', async () => {
  const output = new Writable({ write: (_chunk, _encoding, done) => done(new Error('EPIPE')) })
  for (const chunk of ['a', 'b']) writeOrDrop(output, chunk)
  await setImmediate()
  assert.deepEqual([output.destroyed, output.listenerCount('error')], [true, 0])
})
