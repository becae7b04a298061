import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '@msgpack/msgpack'
import * as fc from 'fast-check'
import { decodeMsgpack, type MsgpackRules } from '../../src/machine/index.ts'
import { TEST_SEED } from '../support/seed.ts'

const RULES: MsgpackRules = { depthMax: 16, containersMax: 1000, isStrict: true }

function resultOf(hex: string, rules: Partial<MsgpackRules> = {}): unknown {
  const decoded = decodeMsgpack(Buffer.from(hex, 'hex'), { ...RULES, ...rules })
  return decoded.ok ? decoded.value : decoded.failure
}

const text = fc.oneof(
  fc.string({ unit: fc.constantFrom('a', 'b', 'A'), maxLength: 4 }),
  fc.string({ unit: 'binary', maxLength: 300, size: 'max' }).map((rest) => `\ufeff${rest}`),
  fc.string({ maxLength: 300, size: 'max' }),
)
const { document } = fc.letrec((tie) => ({
  document: fc.oneof(
    { maxDepth: 3 },
    fc.oneof(text, fc.uint8Array(), fc.constantFrom(null, true, false), fc.maxSafeInteger(), fc.integer()),
    fc.double().filter((number) => !Object.is(number, -0)),
    fc.array(tie('document')),
    fc
      .array(fc.tuple(text, tie('document')))
      .map((entries) =>
        Object.fromEntries(entries.filter(([key]) => !['__proto__', 'constructor', 'prototype'].includes(key))),
      ),
  ),
}))

test('an encoded document decodes to itself, and none of its prefixes decodes', async () => {
  const rules = { ...RULES, containersMax: Number.POSITIVE_INFINITY }
  const property = fc.property(document, fc.nat(), (value, cut) => {
    const bytes = encode(value)
    assert.deepEqual(decodeMsgpack(bytes, rules), { ok: true, value })
    assert.deepEqual(decodeMsgpack(bytes.subarray(0, cut % bytes.length), rules), { ok: false, failure: 'malformed' })
  })
  await fc.assert(property, { seed: TEST_SEED, numRuns: 300 })
})

test('every width of a number and of a length is decoded', () => {
  const cases = {
    e0: -32, ccff: 255, cdffff: 65_535, ceffffffff: 2 ** 32 - 1, cf001fffffffffffff: 2 ** 53 - 1, d080: -128, d07f: 127,
    d18000: -32_768, d280000000: -(2 ** 31), d3ffffffffffffffff: -1, ca3fc00000: 1.5, d90161: 'a', da000161: 'a',
    db0000000161: 'a', c5000107: Buffer.of(7), c60000000107: Buffer.of(7), dc000101: [1], dd0000000101: [1],
    de00010102: { 1: 2 }, df00000001a16102: { a: 2 },
  } // biome-ignore format: one table
  for (const [hex, value] of Object.entries(cases)) assert.deepEqual(resultOf(hex), value, hex)
})

test('invalid UTF-8 is rejected in values and in map keys', () => {
  for (const hex of ['a26be4', '81a26bf601', 'a3eda080', 'a2c080', `d9ff${'61'.repeat(254)}ff`])
    assert.equal(resultOf(hex), 'invalid-text', hex)
  assert.equal(resultOf('a3efbfbd'), '\ufffd')
})

test('impossible lengths, extensions, unsafe keys and trailing bytes are rejected', () => {
  for (const hex of ['', 'c1', 'ddffffffff', 'dfffffffff', 'dbffffffff', 'c6ffffffff', 'd6ff00000000', 'c70001'])
    assert.equal(resultOf(hex), 'malformed', hex)
  for (const hex of ['81c001', '819001', `81a9${Buffer.from('__proto__').toString('hex')}80`])
    assert.equal(resultOf(hex), 'invalid-key', hex)
  assert.equal(resultOf('0101'), 'trailing-bytes')
})

test('the depth and the number of containers are bounded', () => {
  assert.deepEqual(resultOf('919101', { depthMax: 2 }), [[1]])
  assert.equal(resultOf('91'.repeat(100_000), { depthMax: 2 }), 'too-complex')
  assert.deepEqual(resultOf('929080', { containersMax: 3 }), [[], {}])
  assert.equal(resultOf('93908090', { containersMax: 3 }), 'too-complex')
})
