/** The key-value command codec: round trips, golden bytes and malformed input. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  decodeKvCommand,
  decodeRecord,
  encodeKvCommand,
  encodeRecord,
  type KvCommand,
  KvMachine,
  recordRevision,
} from '../../../src/machine/index.ts'
import { command, withoutLeaderFlags } from '../../support/builders/machine-arbitraries.ts'
import { scaled } from '../../support/scale.ts'

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex')

/** Everything inside of it, too. */
function plainObjects(value: unknown): unknown {
  if (value instanceof Uint8Array) return hex(value)
  if (Array.isArray(value)) return value.map(plainObjects)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, plainObjects(field)]))
}

/** Buffers and plain arrays with the same bytes are the same to us; so are objects whatever their prototype. */
function plain(value: KvCommand): unknown {
  if (value.kind === 'prepare' || value.kind === 'decide' || value.kind === 'ingest') return plainObjects(value)
  if (value.kind === 'once') return { ...value, once: { ...value.once }, command: plain(value.command) }
  if (value.kind === 'expire') return { ...value, rows: value.rows.map((row) => ({ ...row })) }
  if (value.kind !== 'operations' && value.kind !== 'transaction') return { ...value }
  return {
    ...value,
    operations: value.operations.map((o) => (o.kind === 'put' ? { ...o, value: hex(o.value) } : { ...o })),
  }
}

test('every command round-trips', async () => {
  await fc.assert(
    fc.property(command, (original) => {
      const bytes = encodeKvCommand(original)
      const decoded = decodeKvCommand(bytes)
      assert.notEqual(decoded.kind, 'malformed')
      assert.deepEqual(plain(decoded as KvCommand), plain(original))
      // The same from the middle of a larger buffer, as it comes out of a frame.
      const frame = new Uint8Array(bytes.length + 20)
      frame.set(bytes, 7)
      assert.deepEqual(plain(decodeKvCommand(frame.subarray(7, 7 + bytes.length)) as KvCommand), plain(original))
    }),
    { numRuns: scaled(50) },
  )
})

test('the encoding matches the golden bytes', () => {
  const operations: KvCommand = {
    kind: 'operations',
    rangeEpoch: 3,
    atomic: true,
    operations: [
      { kind: 'put', key: 'a\u00ff', value: Uint8Array.of(1, 2, 3), condition: { kind: 'none' } },
      { kind: 'put', key: 'b', value: new Uint8Array(), condition: { kind: 'revision', revision: 2 ** 52 + 5 } },
      { kind: 'delete', key: 'c', condition: { kind: 'exists' } },
      { kind: 'get', key: 'd' },
    ],
  }
  assert.equal(
    hex(encodeKvCommand(operations)),
    [
      '0103000000030004',
      '0100020000000361ff010203',
      '3100010000000000100000000000' + '0562',
      '22000163',
      '03000164',
    ].join(''),
  )
  assert.equal(
    hex(encodeKvCommand({ kind: 'delete-range', rangeEpoch: 258, start: 'a', end: 'b\u0000', keysMax: 512 })),
    '0201000001020200' + '00010002' + '616200',
  )
  const limited: KvCommand = {
    kind: 'operations',
    rangeEpoch: 3,
    atomic: false,
    operations: [
      { kind: 'put', key: 'a', value: Uint8Array.of(1, 2), condition: { kind: 'absent' }, ttlSeconds: 30 },
      { kind: 'touch', key: 'b', condition: { kind: 'revision', revision: 7 }, ttlSeconds: 258 },
      { kind: 'get', key: 'd' },
    ],
    ttlStartMs: 2 ** 40 + 5,
  }
  const gets = ['15000100000002' + '0000001e' + '610102', '340001' + '00000102' + '0000000000000007' + '62', '03000164']
  assert.equal(hex(encodeKvCommand(limited)), ['0302000000030003' + '010000000005', ...gets].join(''))
  const unstamped = encodeKvCommand({ ...limited, ttlStartMs: 0 })
  const stamped = new KvMachine({ start: '', end: undefined, epoch: { range: 3 } }).stamped(unstamped, 2 ** 40 + 5)
  assert.deepEqual(hex(stamped), hex(encodeKvCommand(limited)))
  assert.notEqual(hex(unstamped), hex(stamped), 'what the sender has is left as it was')
  assert.equal(
    hex(encodeKvCommand({ kind: 'expire', rangeEpoch: 258, clockMs: 9, rows: [{ key: 'ab', dueMs: 8 }] })),
    '0400000001020001' + '000000000009' + '00000000000800026162',
  )
  assert.equal(hex(encodeRecord(2 ** 40 + 7, Uint8Array.of(0xaa))), '0100010000000007aa')
})

test('every byte cut off or added makes a command malformed', async () => {
  await fc.assert(
    fc.property(command, (original) => {
      const bytes = encodeKvCommand(original)
      for (let length = 0; length < bytes.length; length += Math.max(1, bytes.length >> 4)) {
        assert.equal(decodeKvCommand(bytes.subarray(0, length)).kind, 'malformed')
      }
      assert.equal(decodeKvCommand(Buffer.concat([bytes, Buffer.of(0)])).kind, 'malformed')
    }),
    { numRuns: scaled(10) },
  )
})

test('damaged or random inputs give a command or a reason, never an exception', async () => {
  await fc.assert(
    fc.property(command, fc.nat(), fc.integer({ min: 0, max: 255 }), (original, at, byte) => {
      const bytes = Buffer.from(encodeKvCommand(original))
      bytes[at % bytes.length] = byte
      const decoded = decodeKvCommand(bytes)
      // Every accepted input must be canonical.
      if (decoded.kind !== 'malformed') assert.equal(hex(encodeKvCommand(decoded)), hex(withoutLeaderFlags(bytes)))
    }),
    { numRuns: scaled(2_000) },
  )
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 64 }), fc.constantFrom(0, 1, 2, 3, 4), (bytes, format) => {
      if (bytes.length > 0) bytes[0] = format
      const decoded = decodeKvCommand(bytes)
      if (decoded.kind !== 'malformed') assert.equal(hex(encodeKvCommand(decoded)), hex(withoutLeaderFlags(bytes)))
    }),
    { numRuns: scaled(2_000) },
  )
})

test('limits hold on both sides', () => {
  const put = (bytes: number): KvCommand => ({
    kind: 'operations',
    rangeEpoch: 1,
    atomic: false,
    operations: [{ kind: 'put', key: 'k', value: new Uint8Array(bytes), condition: { kind: 'none' } }],
  })
  assert.equal(decodeKvCommand(encodeKvCommand(put(1 << 20))).kind, 'operations')
  assert.throws(() => encodeKvCommand(put((1 << 20) + 1)), { name: 'AssertionFailure' })
  const tooLarge = Buffer.from(encodeKvCommand(put(1 << 20)))
  tooLarge.writeUInt32BE((1 << 20) + 1, 11)
  assert.deepEqual(decodeKvCommand(Buffer.concat([tooLarge, Buffer.of(0)])), {
    kind: 'malformed',
    reason: 'operation 0: a value of 1048577 bytes',
  })
})

test('records round-trip, and unknown formats are rejected', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }), fc.uint8Array(), (revision, value) => {
      const record = encodeRecord(revision, value)
      assert.equal(recordRevision(record), revision)
      const decoded = decodeRecord(record)
      assert.equal(decoded?.revision, revision)
      assert.equal(hex(decoded?.value ?? new Uint8Array([0])), hex(value))
      record[0] = 3
      assert.equal(decodeRecord(record), undefined)
      assert.equal(decodeRecord(record.subarray(0, 7)), undefined)
    }),
  )
})
