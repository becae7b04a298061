/**
 * The bytes of one operation, and what all operations of a command may hold. Commands that carry operations call it.
 *
 *   1  kind (1 put, 2 delete, 3 get) + 16 * condition (0 none, 1 absent, 2 exists, 3 revision)
 *   2  length of key
 *   4  length of value (put only)
 *   8  revision (condition 3 only)
 *      key, value
 *
 * And where lifetimes are known:
 *   4 touch                      2 length of key, 4 lifetime in seconds, 8 revision (condition 3 only), key
 *   5 put with a lifetime        as a put, with 4 bytes for its seconds behind the length of the value
 */
import { AssertionFailure, LIMITS, unreachable } from '../../base/index.ts'
import type { ByteReader } from '../byte-reader.ts'
import type { ByteWriter } from '../byte-writer.ts'
import type { KvCondition, KvOperation } from './types.ts'

const PUT = 1
const DELETE = 2
const GET = 3
const TOUCH = 4
const LIMITED_PUT = 5

const CONDITION_NONE: KvCondition = { kind: 'none' }
const CONDITION_ABSENT: KvCondition = { kind: 'absent' }
const CONDITION_EXISTS: KvCondition = { kind: 'exists' }

/** Whether an operation must see its key's current record: a delete answers whether there was one. */
export function needsRecord(operation: KvOperation): boolean {
  return operation.kind !== 'put' || operation.condition.kind !== 'none'
}

export function ttlOf(operation: KvOperation): number | undefined {
  return operation.kind === 'put' || operation.kind === 'touch' ? operation.ttlSeconds : undefined
}

/** The bytes of keys and values among them: what limits are about. */
export function dataBytesOf(operation: KvOperation): number {
  return operation.key.length + (operation.kind === 'put' ? operation.value.length : 0)
}

/** How many bytes `writeOperation` will write. Invariant: key and value keep their limits. */
export function operationBytes(operation: KvOperation): number {
  const keyBytes = operation.key.length
  if (keyBytes < 1 || keyBytes > LIMITS.keyBytesMax) limitExceeded(`a key of ${keyBytes} bytes`)
  let bytes = 3 + keyBytes
  if (operation.kind === 'put') {
    const valueBytes = operation.value.length
    if (valueBytes > LIMITS.valueBytesMax) limitExceeded(`a value of ${valueBytes} bytes`)
    bytes += 4 + valueBytes
  }
  if (ttlOf(operation) !== undefined) bytes += 4
  if (operation.kind !== 'get' && operation.condition.kind === 'revision') bytes += 8
  return bytes
}

/** The sender did not check a limit. */
export function limitExceeded(what: string): never {
  throw new AssertionFailure(`a command with ${what}`)
}

export function writeOperation(writer: ByteWriter, operation: KvOperation): void {
  const { key } = operation
  switch (operation.kind) {
    case 'put':
      writer
        .u8((operation.ttlSeconds === undefined ? PUT : LIMITED_PUT) | (conditionCode(operation.condition) << 4))
        .u16(key.length)
        .u32(operation.value.length)
      if (operation.ttlSeconds !== undefined) writer.u32(operation.ttlSeconds)
      if (operation.condition.kind === 'revision') writer.u53(operation.condition.revision)
      writer.latin1(key).bytes(operation.value)
      return
    case 'delete':
      writer.u8(DELETE | (conditionCode(operation.condition) << 4)).u16(key.length)
      if (operation.condition.kind === 'revision') writer.u53(operation.condition.revision)
      writer.latin1(key)
      return
    case 'touch':
      writer
        .u8(TOUCH | (conditionCode(operation.condition) << 4))
        .u16(key.length)
        .u32(operation.ttlSeconds)
      if (operation.condition.kind === 'revision') writer.u53(operation.condition.revision)
      writer.latin1(key)
      return
    case 'get':
      writer.u8(GET).u16(key.length).latin1(key)
      return
    default:
      unreachable(operation)
  }
}

function conditionCode(condition: KvCondition): number {
  switch (condition.kind) {
    case 'none':
      return 0
    case 'absent':
      return 1
    case 'exists':
      return 2
    case 'revision':
      return 3
    default:
      return unreachable(condition)
  }
}

/** The next operation, or what is wrong with it. `isLimited`: it may be about lifetimes. */
export function readOperation(reader: ByteReader, isLimited: boolean, likelyKey?: string): KvOperation | string {
  const code = reader.u8()
  const kind = code & 0x0f
  if (kind > GET && !isLimited) return `unknown kind ${code}`
  const conditionCode = code >>> 4
  const keyBytes = reader.u16()
  const isPut = kind === PUT || kind === LIMITED_PUT
  const valueBytes = isPut ? reader.u32() : 0
  if (keyBytes < 1 || keyBytes > LIMITS.keyBytesMax) return `a key of ${keyBytes} bytes`
  if (valueBytes > LIMITS.valueBytesMax) return `a value of ${valueBytes} bytes`
  const ttlSeconds = kind > GET ? reader.u32() : undefined
  if (ttlSeconds !== undefined && (ttlSeconds < 1 || ttlSeconds > LIMITS.ttlSecondsMax))
    return `a ttl of ${ttlSeconds} s`
  const condition = readCondition(reader, conditionCode)
  if (condition === undefined) return `unknown condition ${conditionCode}`
  const key = reader.latin1(keyBytes, likelyKey)
  const value = isPut ? reader.bytes(valueBytes) : undefined
  if (reader.failed) return 'cut short'
  if (value !== undefined)
    return ttlSeconds === undefined
      ? { kind: 'put', key, value, condition }
      : { kind: 'put', key, value, condition, ttlSeconds }
  if (kind === DELETE) return { kind: 'delete', key, condition }
  if (kind === GET && conditionCode === 0) return { kind: 'get', key }
  if (kind === TOUCH && ttlSeconds !== undefined) return { kind: 'touch', key, condition, ttlSeconds }
  return `unknown kind ${code}`
}

function readCondition(reader: ByteReader, code: number): KvCondition | undefined {
  switch (code) {
    case 0:
      return CONDITION_NONE
    case 1:
      return CONDITION_ABSENT
    case 2:
      return CONDITION_EXISTS
    case 3:
      return { kind: 'revision', revision: reader.u53() }
    default:
      return undefined
  }
}
