/**
 * Random keys, operations and commands for property tests: few distinct keys, so that operations meet.
 */
import * as fc from 'fast-check'
import { METADATA_DEDUP, metadataRowOf } from '../../../src/base/index.ts'
import type {
  KvAttempt,
  KvCheck,
  KvCommand,
  KvCondition,
  KvIdempotentWrite,
  KvOperation,
  KvOperationResult,
  KvRangeCheck,
  KvTransaction,
  KvWrite,
  PreparedParticipant,
} from '../../../src/machine/index.ts'
import { blockOf } from '../../../src/machine/index.ts'
import { FLAG_READ_LIMIT, FLAG_TOUCH_REVISION } from '../../../src/machine/kv/extended-commands.ts'

export const key: fc.Arbitrary<string> = fc.oneof(
  fc.constantFrom('a', 'b', 'c', 'd'),
  fc.uint8Array({ minLength: 1, maxLength: 40 }).map((bytes) => String.fromCharCode(...bytes)),
  fc.integer({ min: 1, max: 4096 }).map((length) => 'k\u00ff'.repeat(2048).slice(0, length)),
)

export const condition: fc.Arbitrary<KvCondition> = fc.oneof(
  { weight: 3, arbitrary: fc.constant<KvCondition>({ kind: 'none' }) },
  { weight: 1, arbitrary: fc.constantFrom<KvCondition>({ kind: 'absent' }, { kind: 'exists' }) },
  {
    weight: 1,
    arbitrary: fc
      .oneof(fc.integer({ min: 0, max: 20 }), fc.constant(Number.MAX_SAFE_INTEGER))
      .map((revision): KvCondition => ({ kind: 'revision', revision })),
  },
)

/** Operations on the given keys. */
export function operationOn(keys: fc.Arbitrary<string>): fc.Arbitrary<KvOperation> {
  return fc.oneof(
    fc.record({
      kind: fc.constant('put' as const),
      key: keys,
      value: fc.uint8Array({ maxLength: 300 }),
      condition,
    }),
    fc.record({ kind: fc.constant('delete' as const), key: keys, condition }),
    fc.record({ kind: fc.constant('get' as const), key: keys }),
  )
}

const ttlSeconds = fc.oneof(fc.integer({ min: 1, max: 100 }), fc.constant(1_000_000_000))
const moment = fc.oneof(fc.nat(), fc.constant(2 ** 48 - 1))

/** Operations that set TTLs. */
export function limitedOperationOn(keys: fc.Arbitrary<string>): fc.Arbitrary<KvOperation> {
  return fc.oneof(
    fc.record({
      kind: fc.constant('put' as const),
      key: keys,
      value: fc.uint8Array({ maxLength: 300 }),
      condition,
      ttlSeconds,
    }),
    fc.record({ kind: fc.constant('touch' as const), key: keys, condition, ttlSeconds }),
  )
}

/** An expiring record or deduplication record. */
const dueKey = fc.oneof(
  key,
  fc
    .tuple(key, fc.string({ unit: 'grapheme-ascii', minLength: 1 }))
    .map(([owner, id]) => metadataRowOf(owner, METADATA_DEDUP, id)),
)

const check: fc.Arbitrary<KvCheck> = fc
  .tuple(key, fc.oneof(fc.integer({ min: 0, max: 20 }), fc.constant(Number.MAX_SAFE_INTEGER)))
  .map(([key, revision]) => ({ key, revision }))

/** With what was found between its bounds. */
const rangeCheck: fc.Arbitrary<KvRangeCheck> = fc
  .tuple(fc.uniqueArray(key, { minLength: 1, maxLength: 6 }), fc.boolean(), fc.boolean(), fc.nat(20))
  .map(([keys, isOpen, isWide, revision]) => {
    const sorted = keys.toSorted()
    const last = sorted.length > 1 && !isOpen ? sorted.pop() : undefined
    const found = sorted.map((key, i) => ({ key, revision: revision + i + 1 }))
    return { start: isWide ? '' : (sorted[0] ?? ''), end: last, found }
  })

export const transaction: fc.Arbitrary<KvTransaction> = fc.record({
  checks: fc.array(check, { maxLength: 4 }),
  ranges: fc.array(rangeCheck, { maxLength: 3 }),
  operations: fc
    .array(fc.oneof(operationOn(key), limitedOperationOn(key)), { maxLength: 5 })
    .map((operations) => operations.filter((operation): operation is KvWrite => operation.kind !== 'get')),
})

export const epoch = fc.integer({ min: 0, max: 0xffff_ffff })

const anyEpoch: fc.Arbitrary<KvCommand> = fc.oneof(
  fc.record({
    kind: fc.constant('operations' as const),
    rangeEpoch: epoch,
    atomic: fc.boolean(),
    operations: fc.array(operationOn(key), { maxLength: 6 }),
  }),
  fc.record({
    kind: fc.constant('delete-range' as const),
    rangeEpoch: epoch,
    start: fc.oneof(fc.constant(''), key),
    end: fc.option(key, { nil: undefined }),
    keysMax: fc.integer({ min: 1, max: 512 }),
  }),
  fc
    .tuple(limitedOperationOn(key), fc.array(fc.oneof(operationOn(key), limitedOperationOn(key)), { maxLength: 5 }))
    .chain(([one, others]) =>
      fc.record({
        kind: fc.constant('operations' as const),
        rangeEpoch: epoch,
        atomic: fc.boolean(),
        operations: fc.constant([...others, one]),
        ttlStartMs: moment,
      }),
    ),
  fc.tuple(moment, fc.array(fc.record({ key: dueKey, dueMs: moment }), { maxLength: 5 })).chain(([clockMs, rows]) =>
    fc.record({
      kind: fc.constant('expire' as const),
      rangeEpoch: epoch,
      clockMs: fc.constant(clockMs),
      rows: fc.constant(rows.map((row) => ({ ...row, dueMs: Math.min(row.dueMs, clockMs) }))),
    }),
  ),
  fc.record({ kind: fc.constant('watched' as const), rangeEpoch: epoch, withPrevious: fc.boolean() }),
  fc.tuple(transaction, epoch, moment).map(([transaction, rangeEpoch, ttlStartMs]): KvCommand => {
    const hasLifetimes = transaction.operations.some((operation) => 'ttlSeconds' in operation)
    return { kind: 'transaction', rangeEpoch, ...transaction, ...(hasLifetimes ? { ttlStartMs } : {}) }
  }),
)

const text16 = fc.uint8Array({ minLength: 16, maxLength: 16 }).map((bytes) => String.fromCharCode(...bytes))
export const attempt: fc.Arbitrary<KvAttempt> = fc.record({ id: text16, home: key, deadlineMs: moment })
const number = fc.oneof(fc.nat(), fc.constant(Number.MAX_SAFE_INTEGER))
const part = fc.nat(0xffff)
const bound = fc.option(key, { nil: undefined })
export const preparedPart: fc.Arbitrary<PreparedParticipant> = fc.record({
  part,
  number,
  span: fc.record({ start: key, end: bound }),
})
const laterResult: fc.Arbitrary<KvOperationResult | undefined> = fc.constantFrom(
  undefined,
  { kind: 'put', revision: 0 },
  { kind: 'delete', deleted: true, revision: 0 },
  { kind: 'delete', deleted: false, revision: 0 },
  { kind: 'touch', found: true, revision: 0 },
  { kind: 'touch', found: false, revision: 0 },
  { kind: 'get', found: false },
)
const callersKey = fc.string({ unit: 'grapheme-ascii', minLength: 1, maxLength: 256 })
const fingerprint = fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER })

/** The steps of two-phase commit. */
export const partCommand: fc.Arbitrary<KvCommand> = fc.oneof(
  fc.record({
    kind: fc.constant('prepare' as const),
    rangeEpoch: epoch,
    attempt,
    part,
    proposedMs: moment,
    transaction,
  }),
  fc.record({
    kind: fc.constant('decide' as const),
    rangeEpoch: epoch,
    attempt,
    proposedMs: moment,
    commit: fc.record(
      {
        parts: fc.array(preparedPart, { maxLength: 3 }),
        transaction,
        once: fc.record({
          key: callersKey,
          fingerprint,
          askedMs: moment,
          results: fc.array(laterResult, { maxLength: 5 }),
        }),
      },
      { requiredKeys: ['parts', 'transaction'] },
    ),
  }),
  fc.record({
    kind: fc.constant('decide' as const),
    rangeEpoch: epoch,
    attempt,
    proposedMs: fc.constant(0),
    commit: fc.constant(undefined),
  }),
  fc.record({
    kind: fc.constant('finish' as const),
    rangeEpoch: epoch,
    isCommitted: fc.boolean(),
    id: text16,
    part,
    number,
  }),
  fc.record({
    kind: fc.constant('raise-revision' as const),
    rangeEpoch: epoch,
    revision: fc.integer({ min: 0, max: 2 ** 52 }),
  }),
)

/** The puts of one block. */
export const sortedPuts = fc
  .uniqueArray(
    fc.record({
      kind: fc.constant('put' as const),
      key,
      value: fc.uint8Array({ maxLength: 20 }),
      condition: fc.constant({ kind: 'none' } as const),
      ttlSeconds: fc.option(fc.integer({ min: 1, max: 1e9 }), { nil: undefined, freq: 2 }),
    }),
    { minLength: 1, maxLength: 6, selector: ({ key }) => key },
  )
  .map((puts) => puts.toSorted((one, other) => (one.key < other.key ? -1 : 1)))

const ingest = fc.tuple(epoch, sortedPuts.map(blockOf), moment).map(
  ([rangeEpoch, block, ttlStartMs]): KvCommand => ({
    kind: 'ingest',
    rangeEpoch,
    block,
    ...(block.ttlSeconds && { ttlStartMs }),
  }),
)

/** The same, with some wrapped as idempotent writes. */
export const command: fc.Arbitrary<KvCommand> = fc.oneof(
  { weight: 3, arbitrary: anyEpoch },
  { weight: 1, arbitrary: partCommand },
  { weight: 1, arbitrary: ingest },
  {
    weight: 1,
    arbitrary: fc
      .record({
        inner: anyEpoch.filter(isRepeatable),
        key: callersKey,
        fingerprint,
        askedMs: moment,
        proposedMs: moment,
        firstPosition: fc.nat(900),
      })
      .map(({ inner, key, fingerprint, askedMs, proposedMs, firstPosition }): KvCommand => {
        const isOperations = inner.kind === 'operations'
        const parts = isOperations && !inner.atomic ? inner.operations.filter(({ kind }) => kind !== 'get') : []
        const positions = parts.map((_, i) => firstPosition + 2 * i)
        const hasLifetimes = inner.kind !== 'delete-range' && inner.ttlStartMs !== undefined
        const command = hasLifetimes ? { ...inner, ttlStartMs: proposedMs } : inner
        const once = { key, fingerprint, askedMs, positions }
        return { kind: 'once', rangeEpoch: inner.rangeEpoch, once, proposedMs, command }
      }),
  },
)

function isRepeatable(command: KvCommand): command is KvIdempotentWrite {
  if (command.kind === 'delete-range') return command.end === undefined || command.end > command.start
  return command.kind === 'operations' || command.kind === 'transaction'
}

/** Clears the flag that the leader sets, which is not part of a decoded command. */
export function withoutLeaderFlags(command: Uint8Array): Buffer {
  return Buffer.from(command.map((byte, i) => (i === 1 ? byte & ~(FLAG_READ_LIMIT | FLAG_TOUCH_REVISION) : byte)))
}
