/** The ingest command has the effect of a batch of its puts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { LIMITS } from '../../../src/base/index.ts'
import { blockOf, commandKeys, decodeKvCommand, encodeKvCommand, type KvCommand } from '../../../src/machine/index.ts'
import { sortedPuts } from '../../support/builders/machine-arbitraries.ts'
import { scaled } from '../../support/scale.ts'
import { Host } from '../host.ts'

const DONE = { kind: 'operations', results: [] }
const SHARD = { start: 'b', end: 'f', epoch: { range: 1 } }

function put(key: string, ttlSeconds?: number) {
  return { kind: 'put', key, value: Buffer.from(key), condition: { kind: 'none' }, ttlSeconds } as const
}

function ingest(puts: Parameters<typeof blockOf>[0], rangeEpoch = 1): KvCommand {
  return { kind: 'ingest', rangeEpoch, block: blockOf(puts) }
}

test('blocks leave the same records, expiry index and state as batches of their puts', async () => {
  await fc.assert(
    fc.property(fc.array(sortedPuts, { minLength: 1, maxLength: 4 }), (blocks) => {
      const [ingested, batched] = [new Host(), new Host()]
      for (const puts of blocks) {
        assert.deepEqual(ingested.run(ingest(puts)), DONE)
        batched.run(batched.operations(puts))
        ingested.nowMs = batched.nowMs += 7
      }
      assert.deepEqual(ingested.data, batched.data)
      assert.deepEqual(ingested.machine.save(), batched.machine.save())
    }),
    { numRuns: scaled(50) },
  )
})

test('a block with an old epoch or a key outside the shard has no effect', () => {
  const host = new Host(SHARD)
  for (const command of [ingest([put('c')], 2), ingest([put('a'), put('c')]), ingest([put('c'), put('f')])])
    assert.deepEqual(host.run(command), { kind: 'stale-epoch' })
  assert.deepEqual([host.data.records.size, host.machine.revision], [0, 0])
})

test('a block waits for the locks on its keys, and for no others', () => {
  const host = new Host()
  const attempt = { id: 'i'.repeat(16), home: 'home', deadlineMs: host.nowMs + 10_000 }
  const transaction = {
    checks: [{ key: 'c', revision: 0 }],
    ranges: [{ start: 'm', end: 'n', found: [] }],
    operations: [put('e')],
  }
  assert.equal(
    host.run({ kind: 'prepare', rangeEpoch: 1, attempt, part: 0, proposedMs: 0, transaction }).kind,
    'prepared',
  )
  for (const key of ['c', 'e', 'mm']) {
    const result = host.run(ingest([put('a'), put(key), put('z')]))
    assert.equal(result.kind === 'locked' && result.key, key)
    assert.equal(host.data.text('a'), undefined)
  }
  assert.deepEqual(host.run(ingest([put('a'), put('d'), put('z')])), DONE)
})

test('a block with TTLs requires the time of its leader', () => {
  const host = new Host()
  host.nowMs = 0
  assert.equal(host.run(ingest([put('a', 5)])).kind, 'malformed')
  assert.equal(host.data.records.size, 0)
})

test('a store can tell the growth and keys of a block', () => {
  const { machine } = new Host()
  const bytes = encodeKvCommand(ingest([put('a', 5), put('b')]))
  assert.equal(machine.grows(bytes), true)
  assert.deepEqual(commandKeys(bytes), ['a', 'b'])
})

test('the encoding matches the golden bytes', () => {
  const hex = (command: KvCommand): string => Buffer.from(encodeKvCommand(command)).toString('hex')
  assert.equal(
    hex(ingest([put('a'), put('bc')], 3)),
    '0c00000000030002' + '00010002' + '0000000100000002' + '616263616263',
  )
  assert.equal(
    hex({ kind: 'ingest', rangeEpoch: 3, block: blockOf([put('a'), put('b', 258)]), ttlStartMs: 9 }),
    '0c01000000030002000000000009' + '00010001' + '0000000100000001' + '0000000000000102' + '61626162',
  )
})

test('the decoder rejects keys that do not ascend, and the encoder blocks beyond the limits', () => {
  for (const keys of ['ba', 'aa']) {
    const bytes = Buffer.from(encodeKvCommand(ingest([put('a'), put('b')])))
    bytes.write(keys, bytes.length - 4)
    assert.equal(decodeKvCommand(bytes).kind, 'malformed')
  }
  const many = Array.from({ length: LIMITS.batchOpsMax + 1 }, (_, i) => put(String(10_000 + i)))
  assert.equal(decodeKvCommand(encodeKvCommand(ingest(many.slice(1)))).kind, 'ingest')
  const large = (key: string, extra = 0) => ({ key, value: new Uint8Array(LIMITS.valueBytesMax + extra) })
  for (const puts of [[], many, [large('a', 1)], [...'abcd'].map((key) => large(key)), [put('k'.repeat(4097))]])
    assert.throws(() => encodeKvCommand(ingest(puts)), { name: 'AssertionFailure' })
})
