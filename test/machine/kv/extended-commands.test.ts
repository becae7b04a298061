/** The commands of cluster format 8: increments, puts that keep a TTL, and large atomic batches. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LIMITS } from '../../../src/base/index.ts'
import {
  ByteReader,
  ByteWriter,
  decodeKvCommand,
  decodeRecord,
  encodeKvCommand,
  type KvCommand,
  type KvCommit,
  type KvResult,
  type KvWrite,
} from '../../../src/machine/index.ts'
import { hasExtendedFlag } from '../../../src/machine/kv/extended-commands.ts'
import { kvResultBytes, readKvResult, writeKvResult } from '../../../src/protocol/kv/kv-result-codec.ts'
import { Host } from '../host.ts'

const MAX = Number.MAX_SAFE_INTEGER
const condition = { kind: 'none' } as const
const add = (delta: number, more = {}): KvWrite => ({ kind: 'increment', key: 'k', condition, delta, ...more })
const put = (value: string, more = {}): KvWrite => ({
  kind: 'put',
  key: 'k',
  condition,
  value: Buffer.from(value),
  ...more,
})
const many = (count: number, prefix = 'k') => Array.from({ length: count }, (_, i) => put('', { key: prefix + i }))
const writing = (operations: KvWrite[]) => ({ checks: [], ranges: [], operations })
const step = (id: string) => ({
  rangeEpoch: 1,
  proposedMs: 0,
  attempt: { id: id.repeat(16), home: 'k', deadlineMs: 1_010_000 },
})
const prepare = (id: string, writes: KvWrite[]): KvCommand => ({
  kind: 'prepare',
  ...step(id),
  part: 0,
  transaction: writing(writes),
})
const decide = (id: string, commit?: KvCommit): KvCommand => ({ kind: 'decide', ...step(id), commit })
const ONCE = { key: 'request', fingerprint: 1, askedMs: 1_000_000 }
const REMOTE_SUM = { kind: 'increment', sum: -7, revision: 0 } as const
const WITH_REMOTE_SUM = {
  parts: [],
  transaction: writing([put('')]),
  once: { ...ONCE, results: [undefined, REMOTE_SUM] },
}

function overWire(result: KvResult): KvResult {
  const writer = new ByteWriter(kvResultBytes(result))
  writeKvResult(writer, result)
  return readKvResult(new ByteReader(writer.finish()))
}

test('an increment accepts only decimal safe integers and results within its bounds', () => {
  const invalid = ['', '-', ' 1', '1\n', '+1', '1.0', '1e3', '0x1', `${MAX + 1}`, '0'.repeat(17)]
  const cases: readonly (readonly [string | undefined, KvWrite, number | string])[] = [
    [undefined, add(-3), -3],
    ['007', add(1), 8],
    ['-0', add(-0), 0],
    [`${-MAX}`, add(MAX), 0],
    [`${MAX - 1}`, add(1), MAX],
    ['1', add(-3, { min: -2, max: -2 }), -2],
    [`${MAX}`, add(1), 'out-of-range'],
    [`${-MAX}`, add(-1), 'out-of-range'],
    ['1', add(-2, { min: 0 }), 'out-of-range'],
    [undefined, add(1, { max: 0 }), 'out-of-range'],
    ...invalid.map((text) => [text, add(-1), 'not-an-integer'] as const),
  ]
  for (const [stored, increment, expected] of cases) {
    const host = new Host()
    if (stored !== undefined) host.run(host.operations([put(stored)]))
    const { revision } = host.machine
    const result =
      typeof expected === 'number'
        ? { kind: 'increment', sum: expected, revision: revision + 1 }
        : { kind: 'condition-failed', reason: expected, revision: revision || undefined }
    assert.deepEqual(overWire(host.run(host.operations([increment]))), { kind: 'operations', results: [result] })
    assert.equal(host.data.text('k'), typeof expected === 'number' ? `${expected}` : stored)
  }
})

test('increments and keepTtl preserve the exact expiry time', () => {
  const host = new Host()
  host.run(host.operations([put('1', { keepTtl: true }), add(1, { ttlSeconds: 10 })]))
  const dueMs = host.nowMs + 10_000
  for (const write of [add(1), add(1, { ttlSeconds: 99 }), put('x', { keepTtl: true })]) {
    host.nowMs += 4_000
    host.run(host.operations([write], true))
    assert.equal(decodeRecord(host.data.records.get('k') ?? assert.fail())?.dueMs, dueMs)
  }
  host.expire()
  assert.deepEqual([host.data.records.size, host.data.due.size], [0, 0])
})

test('a failed increment aborts an atomic command', () => {
  const host = new Host()
  const result = host.run(host.operations([put('', { key: 'other' }), add(2, { max: 1 })], true))
  assert.deepEqual(overWire(result), { kind: 'aborted', index: 1, revision: undefined, reason: 'out-of-range' })
  assert.deepEqual([host.data.records.size, host.machine.revision], [0, 0])
})

test('a coordinator that missed the commit reply learns the sums from its abort', () => {
  const host = new Host()
  const committed = host.run(decide('a', { parts: [], transaction: writing([add(5)]) }))
  host.run(host.operations([add(1)]))
  assert.deepEqual(host.run(decide('a')), committed)
})

test('the deduplication record of a transaction has the sums of other shards', () => {
  const host = new Host()
  host.run(decide('a', WITH_REMOTE_SUM))
  assert.deepEqual(host.run(decide('b', WITH_REMOTE_SUM)), {
    kind: 'operations',
    results: [{ kind: 'put', revision: 1 }, REMOTE_SUM],
  })
})

test('a prepared increment has no revision, and counts as growth on a full disk', () => {
  const host = new Host()
  assert.deepEqual(host.run(prepare('a', [add(-7)])), { kind: 'prepared', number: 1, results: [REMOTE_SUM] })
  assert.equal(host.machine.grows(encodeKvCommand(host.operations([add(1)]))), true)
})

test('commands that older releases cannot decode need format 8, and are malformed without their flag', () => {
  const host = new Host()
  const commands = [[add(1)], [add(1, { ttlSeconds: 1 })], [put('', { keepTtl: true })], many(1_001)].flatMap(
    (writes): KvCommand[] => [
      host.operations(writes, true),
      { kind: 'transaction', rangeEpoch: 1, ...writing(writes) },
      {
        kind: 'once',
        rangeEpoch: 1,
        proposedMs: 0,
        once: { ...ONCE, positions: [] },
        command: host.operations(writes, true),
      },
      prepare('a', writes),
      decide('a', { parts: [], transaction: writing(writes) }),
    ],
  )
  for (const command of [...commands, decide('a', WITH_REMOTE_SUM), prepare('a', many(40, 'k'.repeat(4_000)))]) {
    const bytes = encodeKvCommand(command)
    assert.deepEqual([hasExtendedFlag(bytes), host.machine.unknown(bytes)], [true, undefined])
    assert.equal(decodeKvCommand(bytes).kind, command.kind)
    for (let cut = 1; cut < 12; cut++) assert.equal(decodeKvCommand(bytes.subarray(0, -cut)).kind, 'malformed')
    assert.equal(decodeKvCommand(bytes.with(1, (bytes[1] as number) & 0x7f)).kind, 'malformed')
  }
  assert.equal(hasExtendedFlag(encodeKvCommand(host.operations(many(LIMITS.batchOpsMax), true))), false)
})

test('large lock sets have their own bounded budget, also after a restart', () => {
  const first = new Host()
  const large = (id: string) => prepare(id, many(3_000, id.repeat(1_000)))
  assert.equal(first.run(large('a')).kind, 'prepared')
  const host = new Host(undefined, first)
  assert.equal(host.run(large('b')).kind, 'locks-full')
  assert.equal(host.run(prepare('c', [put('')])).kind, 'prepared')
  host.run({ kind: 'finish', rangeEpoch: 1, id: 'a'.repeat(16), part: 0, number: 1, isCommitted: false })
  assert.equal(host.run(large('b')).kind, 'prepared')
})

test('only an extended range delete removes expiry index entries', () => {
  for (const [keysMax, left] of [
    [LIMITS.rangeDeleteKeysMax, 1],
    [LIMITS.extendedRangeDeleteKeysMax, 0],
  ] as const) {
    const host = new Host()
    host.run(host.operations([put('', { ttlSeconds: 9 })]))
    host.run({ kind: 'delete-range', rangeEpoch: 1, start: '', end: undefined, keysMax })
    assert.deepEqual([host.data.records.size, host.data.due.size], [0, left])
  }
})
