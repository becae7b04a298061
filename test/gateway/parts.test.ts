/** The pure parts of the gateway by themselves. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '@msgpack/msgpack'
import * as fc from 'fast-check'
import { AssertionFailure, type Clock } from '../../src/base/index.ts'
import { decodeCursor, encodeCursor } from '../../src/gateway/encoding/cursor.ts'
import { checkJsonShape, decodeBoundedMsgpack } from '../../src/gateway/encoding/document-shape.ts'
import { base64UrlDecode, percentDecode, percentEncode } from '../../src/gateway/encoding/percent.ts'
import { preferredType } from '../../src/gateway/http/request-headers.ts'
import { parseTarget } from '../../src/gateway/http/target.ts'
import { realClock } from '../support/clocks/real-clock.ts'
import { startHarness } from '../support/gateway/harness.ts'

const key = fc.uint8Array({ maxLength: 30 }).map((bytes) => Buffer.from(bytes).toString('latin1'))

test('keys round-trip through percent-encoding and base64url', async () => {
  await fc.assert(
    fc.property(key, (text) => {
      assert.equal(percentDecode(percentEncode(text)), text)
      assert.match(percentEncode(text), /^[A-Za-z0-9._~%-]*$/)
      assert.equal(base64UrlDecode(Buffer.from(text, 'latin1').toString('base64url')), text)
    }),
  )
})

test("percent-decoding is Node's for valid UTF-8 and refuses what Node refuses, never more bytes than escapes", async () => {
  await fc.assert(
    fc.property(fc.string({ unit: fc.constantFrom('%', '0', '4', 'a', 'F', 'g', '+', '/') }), (text) => {
      const decoded = percentDecode(text)
      const isMalformed = /%(?![0-9a-fA-F]{2})/.test(text)
      assert.equal(decoded === undefined, isMalformed)
      if (decoded !== undefined) assert.equal(decoded.length, text.replace(/%../g, 'x').length)
    }),
  )
})

test('a target keeps every byte of a key, whatever stands before it', async () => {
  await fc.assert(
    fc.property(
      fc.constantFrom('', 'http://h', 'HTTPS://h:1', 'http://u@h'),
      fc.stringMatching(/^[!-~]*$/),
      (authority, rest) => {
        const target = parseTarget(`${authority}/kv/${rest}`)
        assert.equal(target.kind, 'key')
        const mark = rest.indexOf('?')
        assert.equal(target.kind === 'key' && target.encodedKey, mark < 0 ? rest : rest.slice(0, mark))
        assert.equal(target.query, mark < 0 ? '' : rest.slice(mark + 1))
      },
    ),
  )
})

test('a cursor is valid only for its own query and detects modification', async () => {
  await fc.assert(
    fc.property(fc.string(), fc.string(), key, fc.nat(), (query, other, position, flip) => {
      const cursor = encodeCursor(query, position)
      assert.equal(decodeCursor(query, cursor), position)
      if (other !== query) assert.throws(() => decodeCursor(other, cursor), { code: 'INVALID_ARGUMENT' })
      const bytes = Buffer.from(cursor, 'base64url')
      const at = flip % bytes.length
      bytes[at] = (bytes[at] ?? 0) ^ 1
      assert.throws(() => decodeCursor(query, bytes.toString('base64url')), { code: 'INVALID_ARGUMENT' })
    }),
  )
})

test('the shape check lets every ordinary document through', async () => {
  await fc.assert(
    fc.property(fc.jsonValue({ maxDepth: 8 }), (value) => {
      checkJsonShape(JSON.stringify(value).padEnd(5000))
      decodeBoundedMsgpack(encode(value))
    }),
  )
  checkJsonShape(JSON.stringify({ text: `${'\\"[{'.repeat(20_000)}\\` }))
  decodeBoundedMsgpack(encode({ a: new Uint8Array(70_000), b: 'x'.repeat(300), c: [1.5, -7, 2 ** 40, null, true] }))
})

test('the shape check rejects excessive depth and element counts', async () => {
  for (const text of ['['.repeat(5000), '{"a":'.repeat(2000), '[],'.repeat(60_000), `"\\\\"${'['.repeat(5000)}`]) {
    assert.throws(() => checkJsonShape(text), { code: 'INVALID_ARGUMENT' })
  }
  await fc.assert(
    fc.property(fc.jsonValue({ maxDepth: 4 }), fc.nat(), (value, cut) => {
      const bytes = encode(value)
      assert.throws(() => decodeBoundedMsgpack(bytes.subarray(0, cut % bytes.length)), { code: 'INVALID_ARGUMENT' })
      assert.throws(() => decodeBoundedMsgpack(Buffer.concat([bytes, Buffer.from([0xc0])])), {
        code: 'INVALID_ARGUMENT',
      })
    }),
  )
})

test('Accept chooses by quality and specificity, and falls back to the first offer', () => {
  const offers = ['a/raw', 'a/json'] as const
  const cases: readonly (readonly [string | undefined, string])[] = [
    [undefined, 'a/raw'], ['', 'a/raw'], ['*/*', 'a/raw'], ['a/json', 'a/json'], ['A/JSON; charset=x', 'a/json'], ['text/html', 'a/raw'],
    ['a/json;q=0', 'a/raw'], ['a/raw;q=0.1, a/json;q=0.2', 'a/json'], ['a/json;q=0.5, */*', 'a/raw'], ['a/*;q=0.2, a/json;q=0.1', 'a/raw'],
    ['*/*;q=0.1, a/json', 'a/json'], ['a/json;q=x', 'a/raw'], [',,;', 'a/raw'],
  ] // biome-ignore format: one list
  for (const [accept, type] of cases) assert.equal(preferredType(accept, offers), type, String(accept))
})

test('a failed assertion is answered, and then stops the process', async (t) => {
  const thrown: unknown[] = []
  const soon: Clock['soon'] = (run) =>
    realClock.soon(() => {
      try {
        run()
      } catch (error) {
        thrown.push(error)
      }
    })
  const h = await startHarness(t, { clock: { ...realClock, soon } })
  const failure = new AssertionFailure('1 is not 2')
  h.router.before = () => {
    throw failure
  }
  await h.problem('/kv/a', {}, 500, 'INTERNAL')
  await new Promise<void>((resolve) => realClock.soon(resolve))
  assert.deepEqual(thrown, [failure])
})
