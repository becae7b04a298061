/** A damaged backup block is rejected or read unchanged, and the reader always advances. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeBlock, encodeBlock, readBlock } from '../../src/chunks/binary-block.ts'
import { encodeMember, readMember } from '../../src/chunks/gzip-member.ts'

const LINES = Array.from({ length: 8 }, (_, i) => `{"key":"k${i}","value":"v"}`)
const CONTENT = Buffer.from(`${LINES.join('\n')}\n`)

/** Every truncation and every single-bit error. */
function* damaged(intact: Buffer): Generator<Buffer> {
  for (const [offset, byte] of intact.entries()) {
    if (offset > 0) yield intact.subarray(0, offset)
    for (let bit = 0; bit < 8; bit++) yield Buffer.from(intact).fill(byte ^ (1 << bit), offset, offset + 1)
  }
}

test('binary blocks', async () => {
  for (const intact of [encodeBlock(CONTENT, true), encodeBlock(CONTENT, false)]) {
    assert.deepEqual(await decodeBlock(intact), CONTENT)
    for (const bytes of damaged(intact)) {
      assert.deepEqual((await decodeBlock(bytes)) ?? CONTENT, CONTENT)
      assert((await readBlock(bytes, 0)).end > 0)
    }
  }
})

test('gzip members', async () => {
  const intact = encodeMember(CONTENT, LINES.length)
  assert.deepEqual(await readMember(intact, 0), { isWhole: true, lines: LINES, end: intact.length })
  for (const bytes of damaged(intact)) {
    const found = await readMember(bytes, 0)
    assert(found.end > 0)
    if (found.isWhole) assert.deepEqual(found.lines, LINES)
  }
})
