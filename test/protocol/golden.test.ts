/**
 * The bytes of every request and reply, as the previous release reads them. Stores of different releases exchange
 * them, so a line may change only by trailing fields that it does not need. Each line of `golden/` is one of:
 *
 *   value, bytes, decoded?   the value encodes to the bytes, which decode to `decoded` or else to the value
 *   bytes, resent            a shorter, longer or altered form is accepted, and its value encodes to `resent`
 *   bytes, error             the bytes are rejected
 *
 * To record a new message, add a line with its `name`, a `value` and empty `bytes`. The failure shows the bytes.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { type Decoded, decodeReply, decodeRequest, encodeReply, encodeRequest } from '../../src/protocol/index.ts'
import { kindsFor } from '../../src/protocol/messages/table.ts'
import { ROOT } from '../support/places.ts'
import { hex, plain } from './plain.ts'

interface Line {
  readonly name: string
  readonly bytes: string
  readonly value?: unknown
  readonly decoded?: unknown
  readonly resent?: string
  readonly error?: unknown
}

/** Restores the values that JSON lacks, which are recorded as `{ $: type, of: content }`. */
function revived(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(revived)
  if (typeof value !== 'object' || value === null) return value
  const { $: type, of: content } = value as { $?: unknown; of?: unknown }
  if (type === 'undefined') return undefined
  if (type === 'bytes') return Buffer.from(content as string, 'hex')
  if (type === 'map') return new Map(revived(content) as [unknown, unknown][])
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, revived(field)]))
}

function check<T>(file: string, encode: (value: T) => Uint8Array, decode: (bytes: Uint8Array) => Decoded<T>): void {
  const text = readFileSync(path.join(ROOT, 'test/protocol/golden', file), 'utf8')
  for (const json of text.trimEnd().split('\n')) {
    const { name, bytes, value, decoded = value, resent, error } = JSON.parse(json) as Line
    if (value !== undefined) assert.deepEqual([name, hex(encode(revived(value) as T))], [name, bytes])
    const result = decode(Buffer.from(bytes, 'hex'))
    if (error !== undefined) assert.deepEqual([name, result], [name, { ok: false, error }])
    else if (!result.ok) assert.fail(`${name}: ${result.error.message}`)
    else if (value === undefined) assert.deepEqual([name, hex(encode(result.value))], [name, resent])
    else assert.deepEqual([name, plain(result.value)], [name, plain(revived(decoded))])
  }
}

test('requests have their recorded bytes', () => check('requests.ndjson', encodeRequest, decodeRequest))

test('replies have their recorded bytes', () => check('replies.ndjson', encodeReply, decodeReply))

test('every request has recorded bytes', () => {
  const text = readFileSync(path.join(ROOT, 'test/protocol/golden/requests.ndjson'), 'utf8')
  const kinds = [...kindsFor('store'), ...kindsFor('service'), ...kindsFor('driver')]
  const missing = kinds.filter((kind) => !text.includes(`"value":{"kind":"${kind}"`))
  assert.deepEqual(missing, [])
})
