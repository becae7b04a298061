/** TTLs in the key-value machine: expiry, renewal and completeness of the expiry index. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { LIMITS } from '../../../src/base/index.ts'
import {
  decodeRecord,
  encodeKvCommand,
  expandRun,
  type KvCommand,
  type KvExpiry,
  KvMachine,
  type KvOperation,
  type KvResult,
  type MachineData,
  type Needs,
} from '../../../src/machine/index.ts'
import { expiryOf } from '../../../src/storage/data-keys.ts'
import { limitedOperationOn, operationOn } from '../../support/builders/machine-arbitraries.ts'

import { checkNamedOnce, headOf } from '../found-in.ts'

const SHARD = { start: '', end: undefined, epoch: { range: 1 } }
const NONE = { kind: 'none' } as const

class Host {
  readonly records = new Map<string, Uint8Array>()
  /** The time and key of each expiry index entry. */
  readonly rows = new Set<string>()
  readonly expired: string[] = []
  machine = new KvMachine(SHARD)

  run(command: KvCommand): KvResult {
    const bytes = encodeKvCommand(command)
    const needs: Needs = { keys: [], heads: [], ranges: [] }
    this.machine.needs(bytes, needs)
    checkNamedOnce(needs)
    const known = new Set([...needs.keys, ...needs.heads])
    const heads = new Set(needs.heads)
    const data: MachineData = {
      found: [],
      get: (key) => {
        assert.ok(known.has(key), `${key} was not named`)
        const record = this.records.get(key)
        return heads.has(key) ? headOf(record) : record
      },
      put: (key, value) => {
        known.add(key)
        heads.delete(key)
        this.records.set(key, value)
        const dueMs = expiryOf(key, value)
        if (dueMs !== undefined) this.rows.add(`${dueMs} ${key}`)
      },
      delete: (key, _revision, isExpired) => {
        known.add(key)
        heads.delete(key)
        this.records.delete(key)
        if (isExpired === true) this.expired.push(key)
      },
      writeRun: (run, firstRevision) => expandRun(run, firstRevision, data),
      keepChanges: () => assert.fail('nobody watches'),
      forgetDue: (key, dueMs) => {
        this.rows.delete(`${dueMs} ${key}`)
      },
      putMetadata: () => assert.fail('nothing here is repeated'),
      deleteMetadata: () => assert.fail('nothing here is repeated'),
      putLazily: () => assert.fail('nothing here is prepared'),
      deleteLazily: () => assert.fail('nothing here is prepared'),
    }
    return this.machine.apply(bytes, data)
  }

  at(nowMs: number, ...operations: readonly KvOperation[]): KvResult {
    return this.run({ kind: 'operations', rangeEpoch: 1, atomic: false, operations, ttlStartMs: nowMs })
  }

  expire(clockMs: number, ...rows: readonly KvExpiry[]): KvResult {
    return this.run({ kind: 'expire', rangeEpoch: 1, clockMs, rows })
  }

  dueMs(key: string): number | undefined {
    return decodeRecord(this.records.get(key) ?? assert.fail(`${key} is gone`))?.dueMs
  }
}

const put = (key: string, ttlSeconds?: number): KvOperation => ({
  kind: 'put',
  key,
  value: Buffer.from(key),
  condition: NONE,
  ttlSeconds,
})
const touch = (
  key: string,
  ttlSeconds: number,
  condition: { kind: 'revision'; revision: number } | typeof NONE = NONE,
) => ({ kind: 'touch', key, ttlSeconds, condition }) as const

test('a record is deleted by an expire command for its expiry time, and no earlier', () => {
  const host = new Host()
  assert.deepEqual(host.at(5_000, put('a', 10)), { kind: 'operations', results: [{ kind: 'put', revision: 1 }] })
  assert.equal(host.dueMs('a'), 15_000)
  assert.deepEqual(host.expire(15_000, { key: 'a', dueMs: 14_999 }), { kind: 'delete-range', deleted: 0, more: false })
  assert.ok(host.records.has('a'))
  assert.deepEqual(host.expire(15_000, { key: 'a', dueMs: 15_000 }), { kind: 'delete-range', deleted: 1, more: false })
  assert.deepEqual([...host.records.keys(), ...host.rows], [])
  assert.deepEqual(host.expired, ['a'])
  // Expiry takes a revision.
  assert.equal(host.machine.revision, 2)
})

test('a key that was written or touched since stays', () => {
  const host = new Host()
  host.at(0 + 1, put('written', 10), put('kept', 10), put('touched', 10), put('deleted', 10))
  const rows = ['written', 'kept', 'touched', 'deleted'].map((key) => ({ key, dueMs: 10_001 }))
  host.at(2_000, put('written', 10), touch('touched', 10))
  host.run({
    kind: 'operations',
    rangeEpoch: 1,
    atomic: false,
    operations: [put('kept'), { kind: 'delete', key: 'deleted', condition: NONE }],
  })
  assert.deepEqual(host.expire(11_000, ...rows), { kind: 'delete-range', deleted: 0, more: false })
  assert.deepEqual([...host.records.keys()].sort(), ['kept', 'touched', 'written'])
  assert.equal(host.dueMs('kept'), undefined, 'a write without a lifetime removes it')
  assert.deepEqual([...host.rows].sort(), ['12000 touched', '12000 written'], 'what has gone is looked for no more')
})

test('touch changes only the TTL of its key', () => {
  const host = new Host()
  host.at(1_000, put('a', 10), put('b'))
  const result = host.at(
    2_000,
    touch('a', 100),
    touch('b', 5),
    touch('absent', 5),
    touch('a', 7, { kind: 'revision', revision: 9 }),
  )
  assert.deepEqual(result, {
    kind: 'operations',
    results: [
      { kind: 'touch', found: true, revision: 1 },
      { kind: 'touch', found: true, revision: 2 },
      { kind: 'touch', found: false, revision: 0 },
      { kind: 'condition-failed', revision: 1 },
    ],
  })
  assert.equal(host.machine.revision, 2)
  assert.deepEqual([host.dueMs('a'), host.dueMs('b')], [102_000, 7_000])
  assert.equal(Buffer.from(decodeRecord(host.records.get('a') as Uint8Array)?.value ?? []).toString(), 'a')
  assert.deepEqual([...host.rows].sort(), ['102000 a', '7000 b'])
})

test('a command with a stale epoch has no effect', () => {
  const host = new Host()
  host.at(1_000, put('a', 10))
  const before = host.machine.save()
  const rows = [{ key: 'a', dueMs: 11_000 }]
  assert.deepEqual(host.run({ kind: 'expire', rangeEpoch: 2, clockMs: 50_000, rows }), { kind: 'stale-epoch' })
  const operations = [put('a', 10)]
  const stale: KvCommand = { kind: 'operations', rangeEpoch: 0, atomic: false, operations, ttlStartMs: 60_000 }
  assert.deepEqual(host.run(stale), { kind: 'stale-epoch' })
  assert.deepEqual(host.machine.save(), before)
  assert.equal(host.dueMs('a'), 11_000)
})

test('a TTL without a start time and a premature expiry are rejected', () => {
  const host = new Host()
  assert.equal(host.at(0, put('a', 10)).kind, 'malformed')
  assert.equal(host.records.size, 0)
  assert.equal(host.expire(5, { key: 'a', dueMs: 6 }).kind, 'malformed')
})

test('the clock of a shard never goes back, and lives on in splits and merges', () => {
  const restored = (machine: KvMachine): KvMachine => {
    const copy = KvMachine.restore(machine.save(), SHARD)
    return copy instanceof KvMachine ? copy : assert.fail(copy.reason)
  }
  const host = new Host()
  assert.equal(host.machine.save().length, 8, 'where nobody uses lifetimes the state is what it was')
  host.at(7_000, put('a', 10))
  host.expire(3_000)
  assert.equal(host.machine.clockMs, 7_000)
  host.expire(9_000)
  const neighbour = new KvMachine(SHARD, 40)
  neighbour.absorb(host.machine.save())
  assert.deepEqual([neighbour.revision, neighbour.clockMs], [40, 9_000])
  const other = new Host()
  other.at(20_000, put('b', 1))
  other.machine.absorb(neighbour.save())
  assert.deepEqual([restored(other.machine).revision, restored(other.machine).clockMs], [40, 20_000])
})

test('the maximum TTL is encodable', () => {
  const host = new Host()
  host.at(2 ** 48 - 1, put('a', LIMITS.ttlSecondsMax))
  assert.equal(host.dueMs('a'), 2 ** 48 - 1)
})

test('property: keys expire when due, never early, and are always indexed', async () => {
  const keys = fc.constantFrom('a', 'b', 'c')
  const step = fc.oneof(
    fc.record({
      operations: fc.array(fc.oneof(operationOn(keys), limitedOperationOn(keys)), { maxLength: 5 }),
      atomic: fc.boolean(),
    }),
    fc.record({ isExpiry: fc.constant(true) }),
  )
  await fc.assert(
    fc.property(fc.array(fc.tuple(step, fc.integer({ min: 1, max: 40_000 })), { maxLength: 40 }), (history) => {
      const host = new Host()
      let nowMs = 1
      for (const [step, passedMs] of history) {
        nowMs += passedMs
        if ('operations' in step) {
          const { operations, atomic } = step
          const isLimited = operations.some((operation) => 'ttlSeconds' in operation)
          const command = { kind: 'operations', rangeEpoch: 1, atomic, operations } as const
          host.run(isLimited ? { ...command, ttlStartMs: nowMs } : command)
        } else {
          const dueKeys = [...host.records.keys()].filter((key) => (host.dueMs(key) ?? nowMs + 1) <= nowMs)
          const rows = [...host.rows].map((row) => ({
            dueMs: Number(row.split(' ')[0]),
            key: row.split(' ')[1] as string,
          }))
          const staying = [...host.records.keys()].filter((key) => !dueKeys.includes(key))
          host.expired.length = 0
          host.expire(nowMs, ...rows.filter(({ dueMs }) => dueMs <= nowMs))
          assert.deepEqual(host.expired.sort(), dueKeys.sort())
          assert.deepEqual([...host.records.keys()].sort(), staying.sort())
        }
        for (const key of host.records.keys()) {
          const dueMs = host.dueMs(key)
          if (dueMs !== undefined) assert.ok(host.rows.has(`${dueMs} ${key}`), `${key} would never go`)
        }
      }
    }),
    { numRuns: 500 },
  )
})
