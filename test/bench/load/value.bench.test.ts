/** Self-describing values expose any corruption. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { compress } from 'snappyjs'
import { BULK_SHAPE, Workload } from '../../../bench/bulk/workload.ts'
import { documentText, isValueOfKey, VALUE_BYTES_MIN, ValueCodec, type ValueKind } from '../../../bench/load/index.ts'

const shape = fc.record({
  bytes: fc.integer({ min: VALUE_BYTES_MIN, max: 600 }),
  key: fc.nat(9_999_999),
  write: fc.integer({ min: 1, max: 2 ** 47 }),
})

function written(bytes: number, key: number, write: number, runId = 5): { codec: ValueCodec; value: Buffer } {
  const codec = new ValueCodec(bytes, runId)
  const value = codec.createBuffer()
  codec.write(value, key, write)
  return { codec, value }
}

test('a value says which write of which key made it', async () => {
  await fc.assert(
    fc.property(shape, ({ bytes, key, write }) => {
      const { codec, value } = written(bytes, key, write)
      assert.equal(value.length, bytes)
      assert.deepEqual(codec.read(value), { kind: 'own', key, write })
    }),
  )
})

test('any changed bit is corruption', async () => {
  await fc.assert(
    fc.property(shape, fc.nat(), fc.integer({ min: 0, max: 7 }), ({ bytes, key, write }, place, bit) => {
      const { codec, value } = written(bytes, key, write)
      const at = place % bytes
      value[at] = (value[at] ?? 0) ^ (1 << bit)
      assert.equal(codec.read(value).kind, 'corrupt')
    }),
    { numRuns: 1000 },
  )
})

test('a value that is cut, extended or not ours at all is corrupt', () => {
  const { codec, value } = written(64, 1, 2)
  for (let length = 0; length < 64; length++) assert.equal(codec.read(value.subarray(0, length)).kind, 'corrupt')
  assert.equal(codec.read(Buffer.concat([value, Buffer.from([0])])).kind, 'corrupt')
  assert.equal(codec.read(Buffer.alloc(64)).kind, 'corrupt')
})

test('a value of another run is recognised, whatever its size', () => {
  const { value } = written(100, 1, 2, 6)
  assert.deepEqual(new ValueCodec(64, 5).read(value), { kind: 'foreign' })
})

/** Each generator returns the value with a number. */
const GENERATORS: Readonly<Record<string, (kind: ValueKind) => (number: number) => Buffer>> = {
  'checksummed values': (kind) => {
    const codec = new ValueCodec(512, 5, kind)
    return (number) => {
      const value = codec.createBuffer()
      codec.write(value, number, number + 1)
      assert(isValueOfKey(value, number))
      return value
    }
  },
  'bulk values': (values) => {
    const workload = new Workload(undefined as never, 0, { ...BULK_SHAPE, values })
    return (number) => Buffer.from(workload.entry(number)[1])
  },
}

for (const [name, generatorOf] of Object.entries(GENERATORS)) {
  test(`${name} compress like documents if they are JSON, and otherwise too little for LevelDB`, () => {
    const ratioOf = (kind: ValueKind): number => {
      const valueFor = generatorOf(kind)
      const block = Buffer.concat(Array.from({ length: 32 }, (_, i) => valueFor(1_000 + i)))
      return compress(block).length / block.length
    }
    const [json, random] = [ratioOf('json'), ratioOf('random')]
    assert(json > 0.3 && json < 0.65, `JSON shrinks to ${json}`)
    assert(random > 7 / 8, `random values shrink to ${random}`)
  })
}

test('the JSON text has no padding', () => {
  for (const bytes of [1, 257, 100_000]) assert.match(documentText(bytes).toString(), /^[ -~]+$/)
})
