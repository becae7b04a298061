import { LIMITS, unreachable } from '../base/index.ts'
import type { KvCondition, KvOperation } from '../machine/index.ts'
import { invalid, invalidArgument, toKey, toList, toValue } from './arguments.ts'
import type { Operation } from './backend.ts'
import { checkOperation } from './options.ts'
import type { BatchOperation, Bytes, IncrementOptions, PutOptions, WriteOptions } from './types.ts'

/** Converts public batch operations and conditions to those of the key-value state machine. */

/**
 * Converts type-checked `ifRevision` and `ifAbsent`. Revisions start at 1 and, as in etcd, 0 denotes an absent key, so
 * `ifRevision: entry?.revision ?? 0` is a complete compare-and-swap.
 */
export function toCondition({ ifRevision, ifAbsent }: Pick<WriteOptions, 'ifRevision' | 'ifAbsent'>): KvCondition {
  if (ifRevision !== undefined && ifAbsent === true)
    throw invalidArgument('ifRevision and ifAbsent must not be combined')
  if (ifAbsent === true || ifRevision === 0) return { kind: 'absent' }
  return ifRevision === undefined ? { kind: 'none' } : { kind: 'revision', revision: ifRevision }
}

/** Returns the mandatory TTL of a touch. */
export function toTtl({ ttl }: { readonly ttl?: number }): number {
  if (ttl === undefined) throw invalidArgument('a touch must have a ttl, in seconds')
  return ttl
}

/** Converts a put whose options are type-checked. */
export function toPut(key: Bytes, value: Bytes, options: PutOptions): Operation<'put'> {
  const { ttl, keepTtl } = options
  const put = {
    kind: 'put',
    key: toKey(key),
    value: toValue(value),
    condition: toCondition(options),
    ttlSeconds: ttl,
  } as const
  if (keepTtl !== true) return put
  if (ttl !== undefined) throw invalidArgument('ttl and keepTtl must not be combined')
  return { ...put, keepTtl }
}

/** Only an omitted delta defaults to 1. An undefined one usually comes from a missing field. */
export function toDelta(given: readonly [delta?: number | undefined, ...unknown[]]): number {
  const delta = given.length === 0 ? 1 : given[0]
  if (delta !== undefined) return delta
  throw invalidArgument('the amount of an increment must not be undefined', 'to add 1, pass 1 or omit the amount')
}

/** Converts an increment whose options are type-checked. */
export function toIncrement(key: Bytes, delta: number, { ttl, min, max }: IncrementOptions): Operation<'increment'> {
  if (!Number.isSafeInteger(delta)) throw invalidArgument('delta must be a safe integer')
  if (min !== undefined && max !== undefined && min > max) throw invalidArgument('min must not exceed max')
  return { kind: 'increment', key: toKey(key), condition: { kind: 'none' }, delta, min, max, ttlSeconds: ttl }
}

/** Converts a batch. One invalid operation rejects all of it. */
export function toOperations(operations: readonly BatchOperation[], isAtomic = false): KvOperation[] {
  const parsed = toList(operations, 'operations', isAtomic ? LIMITS.atomicBatchOpsMax : LIMITS.batchOpsMax).map(
    toOperation,
  )
  if (parsed.length > LIMITS.batchOpsMax)
    toList(
      parsed.filter(({ kind }) => kind === 'get'),
      'gets',
      LIMITS.batchOpsMax,
    )
  let bytes = 0
  for (const operation of parsed)
    bytes += operation.key.length + (operation.kind === 'put' ? operation.value.length : 0)
  if (bytes <= LIMITS.batchBytesMax) return parsed
  const most = `the keys and values of a batch must total at most ${LIMITS.batchBytesMax} bytes`
  throw invalid('BATCH_TOO_LARGE', `${most}, but total ${bytes}`)
}

export function toOperation(operation: BatchOperation): KvOperation {
  checkOperation(operation)
  const { key } = operation
  switch (operation.op) {
    case 'put':
      return toPut(key, operation.value, operation)
    case 'increment':
      return toIncrement(key, toDelta('delta' in operation ? [operation.delta] : []), operation)
    case 'touch':
      return { kind: 'touch', key: toKey(key), condition: toCondition(operation), ttlSeconds: toTtl(operation) }
    case 'delete':
      return { kind: 'delete', key: toKey(key), condition: toCondition(operation) }
    case 'get':
      return { kind: 'get', key: toKey(key) }
    default:
      return unreachable(operation)
  }
}

/**
 * A replay evaluates gets and failed conditions again, after the writes of the first attempt. A single-use key makes only
 * the failure of the first write final.
 */
export function isReplayable(operations: readonly KvOperation[], atomic: boolean): boolean {
  if (operations.some(({ kind }) => kind === 'get')) return false
  if (atomic) return true
  const canFail = (each: KvOperation): boolean =>
    each.kind === 'increment' || (each.kind !== 'get' && each.condition.kind !== 'none')
  return !operations.slice(1).some(canFail) && new Set(operations.map(({ key }) => key)).size === operations.length
}
