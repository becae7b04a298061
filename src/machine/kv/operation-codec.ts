/**
 * Encodes one operation. Opcodes and the fields of each operation come from `operation-table.ts`.
 *
 *   1  opcode + 16 * condition (0 none, 1 absent, 2 exists, 3 revision)
 *   2  length of the key
 *   4  length of the value, if the operation has one
 *   4  TTL in seconds, for a TTL opcode
 *   8  revision, for condition 3
 *      for an increment: 9 delta (1 negative, 8 magnitude), then for min and max: 1 present, 9 bound if present
 *      key, value
 */
import { AssertionFailure, EMPTY_BYTES, type Increment, LIMITS, unreachable } from '../../base/index.ts'
import type { ByteReader } from '../byte-reader.ts'
import type { ByteWriter } from '../byte-writer.ts'
import { OPERATIONS, type OperationFields, specOf, ttlOf } from './operation-table.ts'
import type { KvCondition, KvOperation } from './types.ts'

const CONDITION_NONE: KvCondition = { kind: 'none' }
const CONDITION_ABSENT: KvCondition = { kind: 'absent' }
const CONDITION_EXISTS: KvCondition = { kind: 'exists' }
const NO_INCREMENT: Increment = { delta: 0 }

const SPEC_BY_OPCODE = Array.from({ length: 16 }, (_, opcode) =>
  Object.values(OPERATIONS).find(({ code, ttlCode }) => opcode !== 0 && (code === opcode || ttlCode === opcode)),
)

/** The encoded size. Asserts the key and value limits, which the sender must have validated. */
export function operationBytes(operation: OperationFields): number {
  const spec = specOf(operation)
  const keyBytes = operation.key.length
  if (keyBytes < 1 || keyBytes > LIMITS.keyBytesMax) limitExceeded(`a key of ${keyBytes} bytes`)
  let bytes = 3 + keyBytes
  if (spec.hasValue) {
    const valueBytes = (operation.value as Uint8Array).length
    if (valueBytes > LIMITS.valueBytesMax) limitExceeded(`a value of ${valueBytes} bytes`)
    bytes += 4 + valueBytes
  }
  if (ttlOf(operation) !== undefined) bytes += 4
  if (spec.isWrite && operation.condition?.kind === 'revision') bytes += 8
  if (spec.hasDelta) bytes += 11 + (operation.min === undefined ? 0 : 9) + (operation.max === undefined ? 0 : 9)
  return bytes
}

/** Fails an assertion for a limit that the sender did not validate. */
export function limitExceeded(description: string): never {
  throw new AssertionFailure(`cannot encode a command with ${description}`)
}

export function writeOperation(writer: ByteWriter, operation: OperationFields): void {
  const spec = specOf(operation)
  const condition = spec.isWrite ? (operation.condition as KvCondition) : CONDITION_NONE
  const value = spec.hasValue ? operation.value : undefined
  const ttlSeconds = ttlOf(operation)
  const opcode = ttlSeconds === undefined ? spec.code : spec.ttlCode
  writer.u8(opcode | (conditionCode(condition) << 4)).u16(operation.key.length)
  if (value !== undefined) writer.u32(value.length)
  if (ttlSeconds !== undefined) writer.u32(ttlSeconds)
  if (condition.kind === 'revision') writer.u53(condition.revision)
  if (spec.hasDelta) writeIncrement(writer, operation as Increment)
  writer.latin1(operation.key)
  if (value !== undefined) writer.bytes(value)
}

function writeIncrement(writer: ByteWriter, { delta, min, max }: Increment): void {
  writer.i53(delta).flag(min !== undefined)
  if (min !== undefined) writer.i53(min)
  writer.flag(max !== undefined)
  if (max !== undefined) writer.i53(max)
}

function readIncrement(reader: ByteReader): Increment {
  const delta = reader.i53()
  const min = reader.flag() ? reader.i53() : undefined
  const max = reader.flag() ? reader.i53() : undefined
  return { delta, min, max }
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

/** Returns the next operation or an error message. `allowsTtl` is false in the command format that predates TTLs. */
export function readOperation(reader: ByteReader, allowsTtl: boolean, likelyKey?: string): KvOperation | string {
  const code = reader.u8()
  const opcode = code & 0x0f
  const spec = SPEC_BY_OPCODE[opcode]
  if (spec === undefined) return reader.failed ? 'truncated input' : `unknown kind ${code}`
  const hasTtl = opcode === spec.ttlCode
  if ((hasTtl && !allowsTtl) || (code !== opcode && !spec.isWrite)) return `unknown kind ${code}`
  const keyBytes = reader.u16()
  const valueBytes = spec.hasValue ? reader.u32() : 0
  if (keyBytes < 1 || keyBytes > LIMITS.keyBytesMax) return `a key of ${keyBytes} bytes`
  if (valueBytes > LIMITS.valueBytesMax) return `a value of ${valueBytes} bytes`
  const ttlSeconds = hasTtl ? reader.u32() : 0
  if (hasTtl && (ttlSeconds < 1 || ttlSeconds > LIMITS.ttlSecondsMax)) return `a ttl of ${ttlSeconds} s`
  const condition = readCondition(reader, code >>> 4)
  if (condition === undefined) return `unknown condition ${code >>> 4}`
  const increment = spec.hasDelta ? readIncrement(reader) : NO_INCREMENT
  const key = reader.latin1(keyBytes, likelyKey)
  const value = spec.hasValue ? reader.bytes(valueBytes) : EMPTY_BYTES
  return reader.failed ? 'truncated input' : spec.create(key, condition, value, ttlSeconds, increment)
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
