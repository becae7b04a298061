/** Resolving cached intents and resolving stored intents after a restart must write the same data. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  decodeRecord,
  encodeKvCommand,
  type KvCommand,
  type KvWrite,
  type Needs,
} from '../../../../src/machine/index.ts'
import { Host } from '../../host.ts'

const KEYS = ['a', 'b', 'c', 'd']
const NONE = { kind: 'none' } as const
const ID = 'i'.repeat(16)

const key = fc.constantFrom(...KEYS)
const value = fc.constantFrom(0, 1, 100, 5_000).map((length) => Buffer.alloc(length, length))
const ttlSeconds = fc.option(fc.integer({ min: 1, max: 9 }), { nil: undefined, freq: 2 })
const write: fc.Arbitrary<KvWrite> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant('put' as const), key, value, ttlSeconds, condition: fc.constant(NONE) }),
  },
  fc.record({ kind: fc.constant('delete' as const), key, condition: fc.constant(NONE) }),
  fc.record({ kind: fc.constant('touch' as const), key, ttlSeconds: fc.constant(20), condition: fc.constant(NONE) }),
)

function put(key: string, bytes = 1): KvWrite {
  return { kind: 'put', key, value: Buffer.alloc(bytes), condition: NONE }
}

/** Returns the command that resolves the participant. */
function prepare(
  host: Host,
  read: readonly string[],
  operations: readonly KvWrite[],
  part = 0,
): KvCommand & { kind: 'finish' } {
  const checks = read.map((key) => {
    const record = host.data.records.get(key)
    return { key, revision: (record && decodeRecord(record)?.revision) ?? 0 }
  })
  const attempt = { id: ID, home: 'home', deadlineMs: host.nowMs + 10_000 }
  const transaction = { checks, ranges: [], operations }
  const result = host.run({ kind: 'prepare', rangeEpoch: 1, attempt, part, proposedMs: 0, transaction })
  assert.ok(result.kind === 'prepared', result.kind)
  return { kind: 'finish', rangeEpoch: 1, id: ID, part, number: result.number, isCommitted: true }
}

/** How many rows and records `finish` has the store read. */
function readsOf(host: Host, finish: KvCommand, wantsPrevious = false): number {
  const needs: Needs = { keys: [], heads: [], ranges: [], wantsPrevious }
  host.machine.needs(encodeKvCommand(finish), needs)
  return needs.keys.length + needs.heads.length
}

test('intents resolve identically with and without a restart', async () => {
  const writes = fc.array(write, { minLength: 1, maxLength: 5 })
  await fc.assert(
    fc.property(writes, fc.subarray(KEYS), writes, fc.boolean(), (before, read, operations, isCommitted) => {
      const [running, restarted] = [false, true].map((restarts) => {
        const first = new Host()
        for (const each of before) first.run(first.operations([each]))
        const finish = prepare(first, read, operations)
        const host = restarts ? new Host(undefined, first) : first
        host.run(host.operations([put('other')]))
        const result = host.run({ ...finish, isCommitted })
        return { result, records: host.data.records, due: host.data.due, state: host.machine.save() }
      })
      assert.deepEqual({ ...running, due: undefined }, { ...restarted, due: undefined })
      // Only a blind put may leave a stale entry in the expiry index, as it does within one shard. A later
      // operation on its key meets that put, not the stored record.
      const isBlind = (name: string): boolean =>
        !read.includes(name) && (operations.find(({ key }) => key === name)?.kind ?? 'put') === 'put'
      for (const [name, entry] of restarted?.due ?? []) assert.deepEqual(running?.due.get(name), entry)
      for (const [name, { key }] of running?.due ?? []) assert.ok(restarted?.due.has(name) || isBlind(key), name)
    }),
    { numRuns: 500 },
  )
})

test('resolving small puts needs no reads, unless a watch wants previous values', () => {
  const host = new Host()
  host.run(host.operations([put('a')]))
  const finish = prepare(host, ['a'], [put('a'), put('b')])
  assert.equal(readsOf(host, finish), 0)
  assert.equal(readsOf(host, finish, true), 2)
  assert.equal(readsOf(new Host(undefined, host), finish), 4)
})

test('resolution does not modify an intent that a flush may be writing', () => {
  const host = new Host()
  const finish = prepare(host, ['a'], [put('a')])
  const [staged = assert.fail('nothing is staged')] = host.data.records.values()
  const copy = Buffer.from(staged)
  host.run(host.operations([put('other')]))
  host.run(finish)
  assert.deepEqual(staged, copy)
})

test('large records, and those of very many locks, are not kept in memory', () => {
  const host = new Host()
  assert.equal(readsOf(host, prepare(host, ['large'], [put('large', 5_000)])), 2)
  const finishes = Array.from({ length: 1_000 }, (_, i) => prepare(host, [`key ${i}`], [put(`key ${i}`)], i + 1))
  const kept = finishes.filter((finish) => readsOf(host, finish) === 0).length
  assert.ok(kept > 100 && kept < 400, `${kept} are kept`)
})
