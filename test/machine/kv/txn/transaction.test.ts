/** Single-shard transactions commit only if their read set is valid. Covers lost updates, write skew and phantoms. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { LIMITS } from '../../../../src/base/index.ts'
import {
  decodeKvCommand,
  encodeKvCommand,
  type KvCheck,
  type KvCommand,
  type KvIdempotentWrite,
  type KvRangeCheck,
  type KvResult,
  type KvTransaction,
  type KvWrite,
  recordRevision,
} from '../../../../src/machine/index.ts'
import { Host } from '../../host.ts'

const NONE = { kind: 'none' } as const
const put = (key: string, value = 'v', condition: KvWrite['condition'] = NONE): KvWrite => ({
  kind: 'put',
  key,
  value: Buffer.from(value),
  condition,
})
const del = (key: string): KvWrite => ({ kind: 'delete', key, condition: NONE })
const done = (...results: unknown[]) => ({ kind: 'operations', results })

/** An optimistic client. */
class Reader {
  readonly #host: Host
  readonly checks: KvCheck[] = []
  readonly ranges: KvRangeCheck[] = []

  constructor(host: Host) {
    this.#host = host
  }

  get(key: string): string | undefined {
    this.checks.push({ key, revision: revisionOf(this.#host, key) })
    return this.#host.data.text(key)
  }

  scan(start: string, end: string | undefined): readonly string[] {
    const keys = [...this.#host.data.records.keys()]
      .filter((key) => key >= start && (end === undefined || key < end))
      .sort()
    this.ranges.push({ start, end, found: keys.map((key) => ({ key, revision: revisionOf(this.#host, key) })) })
    return keys
  }

  command(...operations: readonly KvWrite[]): KvIdempotentWrite {
    const { checks, ranges } = this
    return { kind: 'transaction', rangeEpoch: this.#host.epoch, checks, ranges, operations }
  }

  commit(...operations: readonly KvWrite[]): KvResult {
    return this.#host.run(this.command(...operations))
  }
}

function revisionOf(host: Host, key: string): number {
  const record = host.data.records.get(key)
  return record === undefined ? 0 : (recordRevision(record) ?? assert.fail('no record'))
}

function hostWith(...keys: readonly string[]): Host {
  const host = new Host()
  host.run(host.operations(keys.map((key) => put(key, '1'))))
  return host
}

test('no lost update: of two that add to the same number, the second must read again', () => {
  const host = hostWith('n')
  const [one, other] = [new Reader(host), new Reader(host)]
  const sum = (reader: Reader): string => String(Number(reader.get('n')) + 1)
  const [first, second] = [sum(one), sum(other)]
  assert.deepEqual(one.commit(put('n', first)), done({ kind: 'put', revision: 2 }))
  assert.deepEqual(other.commit(put('n', second)), { kind: 'conflict', index: 0 })
  assert.deepEqual([host.data.text('n'), host.machine.revision], ['2', 2])
})

test('no write skew: two that each rely on what the other one changes', () => {
  const host = hostWith('alice on call', 'bob on call')
  const leave = (who: string): { reader: Reader; writes: KvWrite } => {
    const reader = new Reader(host)
    const both = [reader.get('alice on call'), reader.get('bob on call')]
    assert.deepEqual(both, ['1', '1'])
    return { reader, writes: del(`${who} on call`) }
  }
  const [alice, bob] = [leave('alice'), leave('bob')]
  assert.equal(alice.reader.commit(alice.writes).kind, 'operations')
  assert.deepEqual(bob.reader.commit(bob.writes), { kind: 'conflict', index: 0 })
  assert.equal(host.data.text('bob on call'), '1')
})

test('no phantom: inserts, deletes and updates invalidate a scanned range, and adjacent keys do not', () => {
  const changes: [string, KvWrite, boolean][] = [
    ['came first', put('b/0'), true],
    ['came between', put('b/15'), true],
    ['came last', put('b/9'), true],
    ['went', del('b/1'), true],
    ['changed', put('b/2', '1'), true],
    ['before', put('b'), false],
    ['behind', put('b0'), false],
  ]
  for (const [name, change, isNoticed] of changes) {
    const host = hostWith('a', 'b/1', 'b/2', 'c')
    const reader = new Reader(host)
    assert.deepEqual(reader.scan('b/', 'b0'), ['b/1', 'b/2'])
    assert.deepEqual(reader.scan('x', undefined), [])
    host.run(host.operations([change]))
    const result = reader.commit(put('total', '2'))
    assert.equal(result.kind, isNoticed ? 'conflict' : 'operations', name)
    assert.equal(host.data.text('total'), isNoticed ? undefined : '2', name)
  }
  const host = hostWith('a')
  const reader = new Reader(host)
  reader.get('a')
  reader.scan('b', 'c')
  assert.deepEqual(reader.scan('x', undefined), [])
  host.run(host.operations([put('z')]))
  assert.deepEqual(reader.commit(put('total')), { kind: 'conflict', index: 2 }, 'the empty range is named')
})

test('replacing a key with another of the same revision is a phantom too', () => {
  const host = hostWith('b/1')
  const found = [{ key: 'b/0', revision: 1 }]
  const check = { kind: 'transaction', rangeEpoch: 1, checks: [], operations: [put('x')] } as const
  assert.equal(host.run({ ...check, ranges: [{ start: 'b', end: 'c', found }] }).kind, 'conflict')
})

test('a key read as absent must be absent at commit, regardless of interim writes', () => {
  const host = new Host()
  const reader = new Reader(host)
  assert.equal(reader.get('a'), undefined)
  host.run(host.operations([put('a')]))
  assert.deepEqual(reader.commit(put('b')), { kind: 'conflict', index: 0 })
  host.run(host.operations([del('a')]))
  assert.equal(reader.commit(put('b')).kind, 'operations')
})

test('write conditions are evaluated in order, and one failure aborts all', () => {
  const host = hostWith('a')
  const reader = new Reader(host)
  reader.get('a')
  const create = put('b', '1', { kind: 'absent' })
  assert.deepEqual(reader.commit(del('a'), create, create), { kind: 'aborted', index: 2, revision: 3 })
  assert.deepEqual([host.data.text('a'), host.data.text('b'), host.machine.revision], ['1', undefined, 1])
  const results = [
    { kind: 'delete', deleted: true, revision: 2 },
    { kind: 'put', revision: 3 },
  ]
  assert.deepEqual(reader.commit(del('a'), create), done(...results))
})

test('TTLs count from the proposal, and other transactions need no timestamp', () => {
  const host = hostWith('a')
  const { machine } = host
  const plain = encodeKvCommand(new Reader(host).command(put('a')))
  const limited = new Reader(host).command({ kind: 'touch', key: 'a', condition: NONE, ttlSeconds: 60 })
  assert.deepEqual([machine.needsTime(plain), machine.needsTime(encodeKvCommand(limited))], [false, true])
  assert.deepEqual(machine.stamped(plain, 5), plain)
  const unstamped = machine.apply(encodeKvCommand(limited), host.data.view({ keys: ['a'], heads: [], ranges: [] }))
  assert(unstamped.kind === 'malformed')
  assert.match(unstamped.reason, /has not set the command time/)
  assert.equal(host.run(limited).kind, 'operations')
  assert.deepEqual(
    [...host.data.due.values()].map(({ dueMs }) => dueMs),
    [host.nowMs + 60_000],
  )
})

test('a retry returns the original result, although the commit invalidated its read set', () => {
  const host = hostWith('n')
  const reader = new Reader(host)
  reader.get('n')
  reader.scan('m', undefined)
  const add = reader.command(put('n', '2'), put('log', 'added', { kind: 'absent' }))
  const first = host.once('k', add)
  assert.equal(first.kind, 'operations')
  host.run(host.operations([put('n', '3')]))
  assert.deepEqual(host.once('k', add), first)
  assert.equal(host.data.text('n'), '3')
  assert.deepEqual(host.once('l', add), { kind: 'conflict', index: 0 }, 'another key, another transaction')
  assert.deepEqual(host.once('l', new Reader(host).command(put('x'))), done({ kind: 'put', revision: 5 }))
  assert.deepEqual(host.once('k', add, { fingerprint: 2 }), { kind: 'key-reused' })
})

test('a transaction with a stale epoch or a key outside the shard has no effect', () => {
  const host = new Host({ start: 'b', end: 'm', epoch: { range: 3 } })
  const nothing = { kind: 'transaction', rangeEpoch: 3, checks: [], ranges: [], operations: [] } as const
  const run = (parts: Partial<KvTransaction & { rangeEpoch: number }>): string =>
    host.run({ ...nothing, ...parts }).kind
  assert.equal(
    run({ checks: [{ key: 'b', revision: 0 }], ranges: [{ start: 'b', end: 'm', found: [] }] }),
    'operations',
  )
  assert.equal(run({ operations: [put('c')], rangeEpoch: 2 }), 'stale-epoch')
  assert.equal(run({ operations: [put('m')] }), 'stale-epoch')
  assert.equal(run({ checks: [{ key: 'a', revision: 0 }] }), 'stale-epoch')
  assert.equal(run({ ranges: [{ start: 'a', end: 'c', found: [] }] }), 'stale-epoch')
  assert.equal(run({ ranges: [{ start: 'c', end: 'n', found: [] }] }), 'stale-epoch')
  assert.equal(run({ ranges: [{ start: 'c', end: undefined, found: [] }] }), 'stale-epoch')
  assert.equal(host.machine.revision, 0)
})

test('an idempotent command flags the transaction that it wraps', () => {
  const host = new Host()
  const { machine } = host
  const add = new Reader(host).command(put('a'))
  const once = { key: 'k', fingerprint: 1, askedMs: 1, positions: [] }
  const repeated = encodeKvCommand({ kind: 'once', rangeEpoch: 1, once, proposedMs: 0, command: add })
  const batch = encodeKvCommand({
    kind: 'once',
    rangeEpoch: 1,
    once,
    proposedMs: 0,
    command: host.operations([], true),
  })
  assert.deepEqual([batch[1], repeated[1]], [0, 1])
  const unflagged = Buffer.from(repeated)
  unflagged[1] = 0
  assert.equal(decodeKvCommand(unflagged).kind, 'malformed')
  const newer = Buffer.from(encodeKvCommand(add))
  newer[1] = 2
  assert.match(machine.unknown(newer) ?? '', /format 10 with flags 2/)
  assert.equal(machine.unknown(repeated), undefined)
  assert.deepEqual(
    [machine.grows(repeated), machine.grows(encodeKvCommand(new Reader(host).command(del('a'))))],
    [true, false],
  )
})

test('the decoder enforces the limits too', () => {
  const check = (i: number): KvCheck => ({ key: String(i).padStart(5, '0'), revision: 1 })
  const checks = Array.from({ length: LIMITS.transactionFoundMax + 1 }, (_, i) => check(i))
  const command = { kind: 'transaction', rangeEpoch: 1, checks: [], ranges: [], operations: [] } as const
  const range = (found: readonly KvCheck[]): KvRangeCheck => ({ start: '', end: undefined, found })
  const half = [range(checks.slice(0, 500)), range(checks.slice(500))]
  for (const tooMuch of [{ checks }, { ranges: half }, { ranges: Array(101).fill(range([])) }])
    assert.throws(() => encodeKvCommand({ ...command, ...tooMuch } as KvCommand), /a command with 1\d+ /)
  const bytes = (parts: Partial<KvTransaction>): Buffer => Buffer.from(encodeKvCommand({ ...command, ...parts }))
  const whole = bytes({ checks: checks.slice(0, 1_000) })
  assert.equal(decodeKvCommand(whole).kind, 'transaction')
  const oneMore = Buffer.concat([whole, whole.subarray(19, 34)])
  oneMore.writeUInt16BE(1_001, 14)
  assert.deepEqual(decodeKvCommand(oneMore), { kind: 'malformed', reason: '1001 keys that were read' })
  // Found twice, and outside of the range.
  const [a, b] = [
    { key: 'a', revision: 1 },
    { key: 'b', revision: 1 },
  ]
  for (const ranges of [
    [range([b, a])],
    [range([a, a])],
    [{ start: 'b', end: undefined, found: [a] }],
    [{ start: 'a', end: 'b', found: [b] }],
  ])
    assert.equal(decodeKvCommand(bytes({ ranges })).kind, 'malformed')
})

/** What a random client does next: read, or commit what it has read. */
type Step =
  | { readonly who: number; readonly kind: 'get'; readonly key: string }
  | { readonly who: number; readonly kind: 'scan'; readonly start: string; readonly end: string | undefined }
  | { readonly who: number; readonly kind: 'commit'; readonly key: string; readonly isDelete: boolean }

test('property: a transaction commits exactly if its reads are current', async () => {
  const keys = fc.constantFrom('a', 'b', 'c', 'd', 'e')
  const who = fc.nat(2)
  const step: fc.Arbitrary<Step> = fc.oneof(
    fc.record({ who, kind: fc.constant('get' as const), key: keys }),
    fc
      .tuple(who, keys, fc.option(keys, { nil: undefined }))
      .filter(([, start, end]) => end === undefined || start < end)
      .map(([who, start, end]) => ({ who, kind: 'scan' as const, start, end })),
    fc.record({ who, kind: fc.constant('commit' as const), key: keys, isDelete: fc.boolean() }),
  )
  let commits = 0
  let conflicts = 0
  await fc.assert(
    fc.property(fc.array(step, { minLength: 20, maxLength: 40 }), (steps) => {
      const host = hostWith('b', 'd')
      /** The state of everything that each client has read, as text. */
      const seen = [0, 1, 2].map(() => ({ reader: new Reader(host), reads: [] as [() => string, string][] }))
      for (const step of steps) {
        const client = seen[step.who] ?? assert.fail('nobody')
        const { reader, reads } = client
        if (step.kind === 'commit') {
          const isTrue = reads.every(([read, text]) => read() === text)
          const result = reader.commit(step.isDelete ? del(step.key) : put(step.key))
          assert.equal(result.kind, isTrue ? 'operations' : 'conflict')
          if (isTrue) commits++
          else conflicts++
          seen[step.who] = { reader: new Reader(host), reads: [] }
          continue
        }
        const { start, end } = step.kind === 'get' ? { start: step.key, end: `${step.key}\0` } : step
        const read = (): string => {
          const found = [...host.data.records.keys()].filter((key) => key >= start && (end === undefined || key < end))
          return found
            .sort()
            .map((key) => `${key}@${revisionOf(host, key)}`)
            .join()
        }
        if (step.kind === 'get') reader.get(step.key)
        else reader.scan(step.start, step.end)
        reads.push([read, read()])
      }
    }),
    { numRuns: 500 },
  )
  assert.ok(commits > 100 && conflicts > 100, `${commits} commits and ${conflicts} conflicts`)
})
