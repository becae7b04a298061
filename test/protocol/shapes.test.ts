/** Hot-path objects must keep one hidden class, because each new one makes V8 deoptimise. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { joinWords, unboxed } from '../../src/base/index.ts'
import { ByteReader, ByteWriter } from '../../src/machine/index.ts'
import { decodeRequest, encodeVouched, type Request } from '../../src/protocol/index.ts'
import { RunIndex } from '../../src/storage/segment-log/run-index.ts'

setFlagsFromString('--allow-natives-syntax')
const haveSameShape = new Function('a', 'b', 'return %HaveSameMap(a, b)') as (a: object, b: object) => boolean

/** Whether V8 stores the number as a Smi. Each call uses a fresh function, to avoid allocation-site feedback. */
function isUnboxed(value: number): boolean {
  const source = `/* ${Math.random()} */ const list = []; list.push(value); return %HasSmiElements(list)`
  return (new Function('value', source) as (value: number) => boolean)(value)
}

test('small decoded numbers are Smis', {
  skip: Boolean(process.env.NODE_V8_COVERAGE) && 'coverage changes how V8 stores numbers',
}, () => {
  const bytes = new ByteWriter(14).u48(7).u53(8).finish()
  const reader = new ByteReader(bytes)
  const runs = new RunIndex()
  runs.push(1, 2, 3, 4, 5, 6, 7)
  const { first, last, term, segment, offset, recordBytes, dataBytes } = runs.at(0)
  const read = [reader.u48(), reader.u53(), first, last, term, segment, offset, recordBytes, dataBytes]
  assert.deepEqual(read, [7, 8, 1, 2, 3, 4, 5, 6, 7])
  assert.deepEqual(
    read.map(isUnboxed),
    read.map(() => true),
  )
  assert.equal(isUnboxed(new Float64Array([7])[0] as number), false, 'this test can tell')
})

test('numbers that are not small stay what they are', () => {
  assert.equal(joinWords(1, 2), 2 ** 32 + 2)
  assert.equal(joinWords(0, 2 ** 32 - 1), 2 ** 32 - 1)
  for (const value of [2 ** 31, -(2 ** 31) - 1, 2 ** 53 - 1, 0.5, Number.NaN, Number.POSITIVE_INFINITY])
    assert.equal(unboxed(value), value)
})

test('forwarded reads share a hidden class', () => {
  const read = (shard: number, unseen: number): Request => {
    const request: Request = {
      kind: 'get',
      shard,
      rangeEpoch: 1,
      consistency: 'linearizable',
      keys: ['key'],
      withTtls: true,
    }
    const decoded = decodeRequest(encodeVouched(request, { replica: 4, term: 5, unseen }))
    assert.ok(decoded.ok)
    return decoded.value
  }
  assert.deepEqual(read(3, 6), {
    kind: 'get',
    shard: 3,
    rangeEpoch: 1,
    consistency: 'linearizable',
    keys: ['key'],
    voucher: { replica: 4, term: 5, unseen: 6 },
    withTtls: true,
  })
  read(1, 1)
  assert.ok(haveSameShape(read(2, 2), read(3, 3)))
})
