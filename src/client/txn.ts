/** Validates an if/then/else transaction and converts it to the router's form. */
import { LIMITS, rangeContains } from '../base/index.ts'
import type { KvCheck } from '../machine/index.ts'
import type { TxnCondition as RoutedCondition, TxnRequest as RoutedRequest } from '../router/index.ts'
import { invalidArgument, toKey, toList, toOneRange, toValue } from './arguments.ts'
import { toOperations } from './operations.ts'
import { rejectUnknownFields } from './options.ts'
import type { TxnCondition, TxnRequest } from './types.ts'

/** The allowed fields of each kind of condition. */
const FIELDS_OF = {
  revision: ['key', 'revision'],
  exists: ['key', 'exists'],
  value: ['key', 'value'],
  holds: ['prefix', 'start', 'end', 'holds'],
} as const

const FIELDS = [...new Set(Object.values(FIELDS_OF).flat())]
const COMPARISONS = ['revision', 'exists', 'value', 'holds'] as const

export function checkTxnFields(request: TxnRequest): void {
  rejectUnknownFields(request, 'a transaction', ['if', 'then', 'else'])
}

export function toTxn(request: TxnRequest): RoutedRequest {
  checkTxnFields(request)
  const { if: conditions = [], then: whenTrue, else: whenFalse = [] } = request
  return {
    conditions: toList(conditions, 'conditions', LIMITS.transactionChecksMax + LIMITS.transactionRangesMax).map(
      toRouted,
    ),
    whenTrue: toOperations(whenTrue),
    whenFalse: toOperations(whenFalse),
  }
}

/** Whether the transaction supports an idempotency key; see `Router.txn`. */
export function supportsIdempotencyKey({ conditions, whenTrue, whenFalse }: RoutedRequest): boolean {
  const comparesRevisions = conditions.every(({ kind }) => kind === 'revision' || kind === 'range')
  return (
    comparesRevisions && whenFalse.length === 0 && whenTrue.length > 0 && whenTrue.every(({ kind }) => kind !== 'get')
  )
}

/** Revision 0 does not count, because it denotes an absent key in any cluster. */
export function hasRevisionCondition({ conditions }: RoutedRequest): boolean {
  return conditions.some((each) =>
    each.kind === 'range' ? each.found.length > 0 : each.kind === 'revision' && each.revision > 0,
  )
}

function toRouted(condition: TxnCondition): RoutedCondition {
  rejectUnknownFields(condition, 'a condition', FIELDS)
  let target: (typeof COMPARISONS)[number] | undefined
  for (const name of COMPARISONS) {
    if (!(name in condition)) continue
    const expected = (condition as { readonly [name]?: unknown })[name]
    if (expected === undefined || expected === null) {
      const hint = 'to require that the key does not exist, compare exists: false, or give the write ifAbsent: true'
      throw invalidArgument(`${name} must not be ${expected} in a condition`, hint)
    }
    target ??= name
  }
  if (target === undefined) throw invalidArgument('a condition must have one of revision, exists, value or holds')
  rejectUnknownFields(condition, `a condition on ${target}`, FIELDS_OF[target])
  if ('holds' in condition) return toRangeCondition(condition)
  const key = toKey(condition.key)
  if ('value' in condition) return { kind: 'value', key, value: toValue(condition.value) }
  if ('revision' in condition) return { kind: 'revision', key, revision: toRevision(condition.revision) }
  if (typeof condition.exists !== 'boolean') throw invalidArgument('exists must be true or false')
  return condition.exists ? { kind: 'exists', key } : { kind: 'revision', key, revision: 0 }
}

function toRangeCondition(condition: Extract<TxnCondition, { readonly holds: unknown }>): RoutedCondition {
  const { start, end } = toOneRange(condition)
  const found: KvCheck[] = []
  for (const item of toList(condition.holds, 'keys of a range', LIMITS.transactionFoundMax)) {
    const check = { key: toKey(item.key), revision: toRevision(item.revision) }
    const last = found.at(-1)?.key
    const isInside = rangeContains({ start, end }, check.key)
    if (!isInside || (last !== undefined && check.key <= last) || check.revision === 0)
      throw invalidArgument('holds must list keys of the range in ascending order, with positive revisions')
    found.push(check)
  }
  return { kind: 'range', start, end, found }
}

function toRevision(revision: number): number {
  if (Number.isSafeInteger(revision) && revision >= 0) return revision
  throw invalidArgument('revision must be a non-negative safe integer (0 for a key that does not exist)')
}
