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
