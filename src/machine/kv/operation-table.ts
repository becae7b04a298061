/**
 * The single-key operations. The codec, prefetching and the disk-full check are driven by this table, so a new
 * operation needs a row here, its semantics in `record-writer.ts`, and its result in `result-codec.ts`.
 */

import type { Key } from '../../../shard-map/index.ts'
import type { Increment } from '../../base/index.ts'
import type { KvCondition, KvOperation } from './types.ts'

/** The fields that any operation may have. Its `OperationSpec` says which of them are meaningful. */
export interface OperationFields extends Partial<Increment> {
  readonly kind: KvOperation['kind']
  readonly key: Key
  readonly condition?: KvCondition
  readonly value?: Uint8Array
  readonly ttlSeconds?: number | undefined
  readonly keepTtl?: boolean | undefined
}

export interface OperationSpec {
  /** The opcode without a TTL, or 0 if a TTL is required. Opcodes are stored in logs and range from 1 to 15. */
  readonly code: number
  /** The opcode with a TTL, or 0 if the operation takes none. */
  readonly ttlCode: number
  /** Writes take a condition and conflict with read locks. */
  readonly isWrite: boolean
  readonly hasValue: boolean
  /** Whether it has a delta and bounds. With a delta or a value it can add data, and is rejected on a full disk. */
  readonly hasDelta: boolean
  /** Whether it requires the extended flag; see `extended-commands.ts`. */
  readonly isExtended: boolean
  /** How much of the current record an unconditional operation reads. A condition needs at least the header. */
  readonly reads: 'nothing' | 'header' | 'record'
  /** Builds a decoded operation. `ttlSeconds` is 0 if there is no TTL. */
  readonly create: (
    key: Key,
    condition: KvCondition,
    value: Uint8Array,
    ttlSeconds: number,
    increment: Increment,
  ) => KvOperation
}

export const OPERATIONS: Readonly<Record<KvOperation['kind'] | 'putKeepingTtl', OperationSpec>> = {
  put: {
    code: 1,
    ttlCode: 5,
    isWrite: true,
    hasValue: true,
    hasDelta: false,
    isExtended: false,
    reads: 'nothing',
    create: (key, condition, value, ttlSeconds) =>
      ttlSeconds === 0 ? { kind: 'put', key, value, condition } : { kind: 'put', key, value, condition, ttlSeconds },
  },
  delete: {
    code: 2,
    ttlCode: 0,
    isWrite: true,
    hasValue: false,
    hasDelta: false,
    isExtended: false,
    reads: 'header',
    create: (key, condition) => ({ kind: 'delete', key, condition }),
  },
  get: {
    code: 3,
    ttlCode: 0,
    isWrite: false,
    hasValue: false,
    hasDelta: false,
    isExtended: false,
    reads: 'record',
    create: (key) => ({ kind: 'get', key }),
  },
  touch: {
    code: 0,
    ttlCode: 4,
    isWrite: true,
    hasValue: false,
    hasDelta: false,
    isExtended: false,
    reads: 'record',
    create: (key, condition, _value, ttlSeconds) => ({ kind: 'touch', key, condition, ttlSeconds }),
  },
  putKeepingTtl: {
    code: 6,
    ttlCode: 0,
    isWrite: true,
    hasValue: true,
    hasDelta: false,
    isExtended: true,
    reads: 'header',
    create: (key, condition, value) => ({ kind: 'put', key, value, condition, keepTtl: true }),
  },
  increment: {
    code: 7,
    ttlCode: 8,
    isWrite: true,
    hasValue: false,
    hasDelta: true,
    isExtended: true,
    reads: 'record',
    create: (key, condition, _value, ttlSeconds, { delta, min, max }) => ({
      kind: 'increment',
      key,
      condition,
      delta,
      min,
      max,
      ttlSeconds: ttlSeconds === 0 ? undefined : ttlSeconds,
    }),
  },
}

export function specOf({ kind, keepTtl }: OperationFields): OperationSpec {
  // Puts dominate the log, and a string comparison is cheaper than a lookup by a variable key.
  if (kind !== 'put') return OPERATIONS[kind]
  return keepTtl === true ? OPERATIONS.putKeepingTtl : OPERATIONS.put
}

export function addsData(operation: OperationFields): boolean {
  const { hasValue, hasDelta } = specOf(operation)
  return hasValue || hasDelta
}

/** Whether the operation can abort an atomic command. */
export function canFail(operation: OperationFields): boolean {
  return isConditional(operation) || operation.kind === 'increment'
}

export function isWrite(operation: OperationFields): boolean {
  return specOf(operation).isWrite
}

export function isConditional(operation: OperationFields): boolean {
  return operation.condition !== undefined && operation.condition.kind !== 'none' && isWrite(operation)
}

/** Whether the key's current record, or its header, must be fetched before the operation is applied. */
export function needsRecord(operation: OperationFields): boolean {
  return specOf(operation).reads !== 'nothing' || isConditional(operation)
}

export function ttlOf(operation: OperationFields): number | undefined {
  return operation.ttlSeconds !== undefined && specOf(operation).ttlCode !== 0 ? operation.ttlSeconds : undefined
}

/** The bytes of key and value, which count towards the size limit of a command. */
export function dataBytesOf(operation: OperationFields): number {
  const { key, value } = operation
  return key.length + (value !== undefined && specOf(operation).hasValue ? value.length : 0)
}
