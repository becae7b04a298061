/** MessagePack for settings and documents. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pack, unpack } from '../../src/machine/msgpack.ts'

test('a map may have the keys that the library reserves, except __proto__', () => {
  const value = [{ prototype: 'true', ':a': { constructor: [Buffer.of(1)] }, é: 1 }]
  const unpacked = unpack(Buffer.from(pack(value)))
  assert.deepEqual(unpacked, { ok: true, value })
  assert.equal(unpack(pack(JSON.parse('{"prototype":1,"__proto__":{}}'))).ok, false)
})

test('text keeps a leading U+FEFF, and a stored lone surrogate stays readable', () => {
  const text = `\ufeff${'x'.repeat(300)}`
  assert.deepEqual(unpack(pack({ [text]: text })), { ok: true, value: { [text]: text } })
  assert.deepEqual(unpack(pack('a\ud800')), { ok: true, value: 'a\ufffd\ufffd\ufffd' })
})
