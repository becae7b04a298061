import { LIMITS, unreachable } from '../base/index.ts'
import type { KvCondition, KvOperation } from '../machine/index.ts'
import { invalid, toKey, toList, toValue } from './arguments.ts'
import { checkOperation } from './options.ts'
import type { BatchOperation, WriteOptions } from './types.ts'

/** Converts public batch operations and conditions to those of the key-value state machine. */

/**
 * Converts type-checked `ifRevision` and `ifAbsent`. Revisions start at 1 and, as in etcd, 0 denotes an absent key, so
 * `ifRevision: entry?.revision ?? 0` is a complete compare-and-swap.
 */
export function toCondition({ ifRevision, ifAbsent }: Pick<WriteOptions, 'ifRevision' | 'ifAbsent'>): KvCondition {
  if (ifRevision !== undefined && ifAbsent === true)
    throw invalid('INVALID_ARGUMENT', 'ifRevision and ifAbsent must not be combined')
  if (ifAbsent === true || ifRevision === 0) return { kind: 'absent' }
  return ifRevision === undefined ? { kind: 'none' } : { kind: 'revision', revision: ifRevision }
}

/** Returns the mandatory TTL of a touch. */
export function toTtl({ ttl }: { readonly ttl?: number }): number {
  if (ttl === undefined) throw invalid('INVALID_ARGUMENT', 'a touch must have a ttl, in seconds')
  return ttl
}

/** Converts a batch. One invalid operation rejects all of it. */
export function toOperations(operations: readonly BatchOperation[]): KvOperation[] {
  const parsed = toList(operations, 'operations', LIMITS.batchOpsMax).map(toOperation)
  let bytes = 0
  for (const operation of parsed)
    bytes += operation.key.length + (operation.kind === 'put' ? operation.value.length : 0)
  if (bytes <= LIMITS.batchBytesMax) return parsed
  const most = `the keys and values of a batch must total at most ${LIMITS.batchBytesMax} bytes`
  throw invalid('BATCH_TOO_LARGE', `${most}, but total ${bytes}`)
}

function toOperation(operation: BatchOperation): KvOperation {
  checkOperation(operation)
  const key = toKey(operation.key)
  switch (operation.op) {
    case 'put':
      return {
        kind: 'put',
        key,
        value: toValue(operation.value),
        condition: toCondition(operation),
        ttlSeconds: operation.ttl,
      }
    case 'touch':
      return { kind: 'touch', key, condition: toCondition(operation), ttlSeconds: toTtl(operation) }
    case 'delete':
      return { kind: 'delete', key, condition: toCondition(operation) }
    case 'get':
      return { kind: 'get', key }
    default:
      return unreachable(operation)
  }
}
