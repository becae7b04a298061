/**
 * Parses operations and formats results for batches and transactions. One malformed operation rejects the whole request
 * before anything runs.
 */
import type { Key } from '../../../../shard-map/index.ts'
import { integerBytes, LIMITS, unreachable } from '../../../base/index.ts'
import { type DocumentType, Fields } from '../../encoding/document.ts'
import { jsonValue } from '../../encoding/json-bytes.ts'
import { keyField, valueBytes } from '../../encoding/values.ts'
import { conditionFailed, invalidArgument, rejection } from '../../failures.ts'
import { type Problem, problemOf } from '../../http/problem.ts'
import { type Grant, outOfScope } from '../../middleware/access.ts'
import type { KvCondition, KvOperation, KvOperationResult } from '../../ports/router-types.ts'

const FIELDS_OF = {
  put: ['op', 'key', 'keyEncoding', 'value', 'encoding', 'ttl', 'keepTtl', 'ifRevision', 'ifAbsent'],
  increment: ['op', 'key', 'keyEncoding', 'delta', 'min', 'max', 'ttl'],
  touch: ['op', 'key', 'keyEncoding', 'ttl', 'ifRevision'],
  delete: ['op', 'key', 'keyEncoding', 'ifRevision', 'ifAbsent'],
  get: ['op', 'key', 'keyEncoding'],
} as const
const ALL_FIELDS: readonly string[] = [...new Set(Object.values(FIELDS_OF).flat())]

/** Parses the list of operations in the field `name`. */
export function operationsField(
  fields: Fields,
  name: string,
  valueBytesMax: number,
  isAtomic = false,
): readonly KvOperation[] {
  const ops = fields.get(name)
  if (!Array.isArray(ops)) throw fields.wrongType(name, 'a list of operations')
  const opsMax = isAtomic ? LIMITS.atomicBatchOpsMax : LIMITS.batchOpsMax
  if (ops.length > opsMax)
    throw rejection('BATCH_TOO_LARGE', `${name} has ${ops.length} operations; at most ${opsMax} are allowed`)
  let bytes = 0
  let gets = 0
  const operations = ops.map((op: unknown, index): KvOperation => {
    const operation = parseOperation(new Fields(op, name, undefined, index), valueBytesMax)
    bytes += operation.key.length + (operation.kind === 'put' ? operation.value.length : 0)
    if (operation.kind === 'get') gets++
    return operation
  })
  if (gets > LIMITS.batchOpsMax)
    throw rejection('BATCH_TOO_LARGE', `${name} has ${gets} gets; at most ${LIMITS.batchOpsMax} are allowed`)
  if (bytes <= LIMITS.batchBytesMax) return operations
  throw rejection(
    'BATCH_TOO_LARGE',
    `${name} has ${bytes} bytes of keys and values; at most ${LIMITS.batchBytesMax} are allowed`,
  )
}

export function isWrite({ kind }: KvOperation): boolean {
  return kind !== 'get'
}

/** One forbidden operation rejects the whole request. */
export function authorizeOperations(grant: Grant, name: string, operations: readonly KvOperation[]): void {
  for (const [index, operation] of operations.entries()) {
    if (operation.kind !== 'get' && !grant.includes('write')) {
      throw rejection('PERMISSION_DENIED', `${name}[${index}] is a write, but the token is read-only`)
    }
    if (!grant.covers(operation.key)) throw outOfScope(`the token does not cover the key of ${name}[${index}]`)
  }
}

function parseOperation(fields: Fields, valueBytesMax: number): KvOperation {
  const kind = fields.all.op
  switch (kind) {
    case 'get':
      return { kind, key: keyOf(fields, FIELDS_OF.get, 'a get') }
    case 'delete':
      return { kind, key: keyOf(fields, FIELDS_OF.delete, 'a delete'), condition: parseCondition(fields) }
    case 'put': {
      const key = keyOf(fields, FIELDS_OF.put, 'a put')
      const value = valueBytes(fields, valueBytesMax)
      const condition = parseCondition(fields)
      const ttlSeconds = parseTtl(fields)
      if (!fields.asBoolean('keepTtl', fields.all.keepTtl)) return { kind, key, value, condition, ttlSeconds }
      if (ttlSeconds !== undefined) throw invalidArgument('ttl and keepTtl cannot be used together')
      return { kind, key, value, condition, keepTtl: true }
    }
    case 'increment': {
      const key = keyOf(fields, FIELDS_OF.increment, 'an increment')
      const delta = parseInteger(fields, 'delta') ?? 1
      const min = parseInteger(fields, 'min')
      const max = parseInteger(fields, 'max')
      if (min !== undefined && max !== undefined && min > max) throw fields.refuse('min', 'at most max')
      return { kind, key, condition: { kind: 'none' }, delta, min, max, ttlSeconds: parseTtl(fields) }
    }
    case 'touch': {
      const key = keyOf(fields, FIELDS_OF.touch, 'a touch')
      const ttlSeconds = parseTtl(fields)
      if (ttlSeconds === undefined) throw fields.refuse('ttl', 'set to the new TTL in seconds')
      return { kind, key, condition: parseCondition(fields), ttlSeconds }
    }
    default:
      fields.allowOnly(ALL_FIELDS)
      throw fields.refuse('op', 'put, increment, touch, delete or get')
  }
}

/** Refuses unknown fields first: one of them may be a misspelt `key`. */
function keyOf(fields: Fields, known: readonly string[], kind: string): Key {
  fields.allowOnly(known, kind)
  return keyField(fields)
}

function parseInteger(fields: Fields, name: string): number | undefined {
  const value = fields.all[name]
  if (value === undefined || Number.isSafeInteger(value)) return value as number | undefined
  throw fields.refuse(name, 'an integer of magnitude below 2^53')
}

function parseTtl(fields: Fields): number | undefined {
  const ttl = fields.all.ttl
  if (ttl === undefined) return undefined
  if (typeof ttl === 'number' && Number.isInteger(ttl) && ttl >= 1 && ttl <= LIMITS.ttlSecondsMax) return ttl
  throw fields.refuse('ttl', `a whole number of seconds from 1 to ${LIMITS.ttlSecondsMax}`)
}

function parseCondition(fields: Fields): KvCondition {
  const ifAbsent = fields.asBoolean('ifAbsent', fields.all.ifAbsent)
  const revision = fields.all.ifRevision
  if (revision === undefined) return { kind: ifAbsent ? 'absent' : 'none' }
  if (ifAbsent) throw invalidArgument('ifRevision and ifAbsent cannot be used together')
  if (revision === null)
    throw invalidArgument(
      `${fields.where}.ifRevision must not be null`,
      'Use ifAbsent: true if the key must not exist.',
    )
  if (typeof revision !== 'number' || !Number.isSafeInteger(revision) || revision < 0) {
    throw fields.refuse('ifRevision', 'a revision (a whole number below 2^53)')
  }
  // Revision 0 means that the key is absent, as in etcd.
  return revision === 0 ? { kind: 'absent' } : { kind: 'revision', revision }
}

export type OperationResult =
  | {
      readonly ok: true
      readonly revision?: number
      readonly value?: string | Uint8Array
      readonly encoding?: string
      readonly deleted?: 0 | 1
      readonly found?: boolean
      readonly number?: number
      readonly expiresIn?: number | undefined
    }
  | { readonly ok: false; readonly error: Problem }

export function resultOf(result: KvOperationResult, type: DocumentType, requestId: string): OperationResult {
  switch (result.kind) {
    case 'put':
      return { ok: true, revision: result.revision }
    case 'increment': {
      const { revision, sum } = result
      if (type !== 'json') return { ok: true, revision, value: integerBytes(sum), number: sum }
      return { ok: true, revision, value: String(sum), encoding: 'utf8', number: sum }
    }
    case 'delete':
      return { ok: true, revision: result.revision, deleted: result.deleted ? 1 : 0 }
    case 'touch':
      return result.found ? { ok: true, found: true, revision: result.revision } : { ok: true, found: false }
    case 'get': {
      if (!result.found) return { ok: true, found: false }
      if (type !== 'json') return { ok: true, found: true, value: result.value, revision: result.revision }
      const { value, encoding } = jsonValue(result.value)
      return { ok: true, found: true, value, encoding, revision: result.revision }
    }
    case 'condition-failed':
      return { ok: false, error: problemOf(conditionFailed(result.revision), requestId) }
    default:
      return unreachable(result)
  }
}
