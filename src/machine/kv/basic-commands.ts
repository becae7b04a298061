/**
 * Encodes batches of operations, range deletes and the two control commands. Decoders return the command or an error
 * message. Each command starts with the header defined in `command.ts`.
 *
 *   operations: format 1, or 3 with TTLs; flags: 1 atomic, 2 reads a current record
 *   6   2  number of operations
 *   8   6  format 3 only: the start time of the TTLs, set by the leader
 *          operations, see `operation-codec.ts`
 *
 *   delete-range: format 2; flags: 1 has an end
 *   6   2  maximum number of keys to delete
 *   8   2  length of start
 *   10  2  length of end
 *   12     start, end
 *
 *   watched: format 8; flags: 1 with previous values
 *   6   2  0
 *
 *   raise-revision: format 11
 *   6   2  0
 *   8   8  revision
 */

import { assert, LIMITS } from '../../base/index.ts'
import { ByteReader } from '../byte-reader.ts'
import { ByteWriter } from '../byte-writer.ts'
import { flagsOf } from './extended-commands.ts'
import { limitExceeded, operationBytes, readOperation, writeOperation } from './operation-codec.ts'
import { dataBytesOf, needsRecord, ttlOf } from './operation-table.ts'
import type { KvCommand, KvOperation } from './types.ts'

export const FORMAT_OPERATIONS = 1
export const FORMAT_DELETE_RANGE = 2
export const FORMAT_TTL_OPERATIONS = 3
export const FORMAT_WATCHED = 8
export const FORMAT_RAISE_REVISION = 11
export const FLAG_ATOMIC = 1
export const FLAG_READS = 2
export const FLAG_HAS_END = 1
export const FLAG_WITH_PREVIOUS = 1
export const HEADER_BYTES = 8
export const TIME_BYTES = 6
const DELETE_RANGE_HEADER_BYTES = 12
/** A bound may be the successor of the longest key. */
const BOUND_BYTES_MAX = LIMITS.keyBytesMax + 1

function operationsMax(atomic: boolean): number {
  return atomic ? LIMITS.atomicBatchOpsMax : LIMITS.batchOpsMax
}

export function encodeOperations(command: KvCommand & { kind: 'operations' }): Uint8Array {
  const { operations } = command
  if (operations.length > operationsMax(command.atomic)) limitExceeded(`${operations.length} operations`)
  let bytes = HEADER_BYTES
  let dataBytes = 0
  let reads = false
  let isTtlFormat = false
  for (const operation of operations) {
    bytes += operationBytes(operation)
    dataBytes += dataBytesOf(operation)
    isTtlFormat ||= ttlOf(operation) !== undefined
    reads ||= needsRecord(operation)
  }
  if (dataBytes > LIMITS.batchBytesMax) limitExceeded(`${dataBytes} bytes of keys and values`)
  const writer = new ByteWriter(isTtlFormat ? bytes + TIME_BYTES : bytes)
    .u8(isTtlFormat ? FORMAT_TTL_OPERATIONS : FORMAT_OPERATIONS)
    .u8((command.atomic ? FLAG_ATOMIC : 0) | (reads ? FLAG_READS : 0))
    .u32(command.rangeEpoch)
    .u16(operations.length)
  if (isTtlFormat) writer.u48(command.ttlStartMs ?? 0)
  for (const operation of operations) writeOperation(writer, operation)
  return writer.finish()
}

export function decodeOperations(bytes: Uint8Array, isTtlFormat: boolean): KvCommand | string {
  const flags = flagsOf(bytes)
  if (flags > (FLAG_ATOMIC | FLAG_READS)) return `unknown flags ${flags}`
  const reader = new ByteReader(bytes, 2)
  const rangeEpoch = reader.u32()
  const count = reader.u16()
  const ttlStartMs = isTtlFormat ? reader.u48() : undefined
  const atomic = (flags & FLAG_ATOMIC) !== 0
  if (count > operationsMax(atomic)) return `${count} operations, at most ${operationsMax(atomic)}`
  const operations: KvOperation[] = []
  let dataBytes = 0
  let reads = false
  let hasTtl = false
  for (let i = 0; i < count; i++) {
    const operation = readOperation(reader, isTtlFormat)
    if (typeof operation === 'string') return `operation ${i}: ${operation}`
    hasTtl ||= isTtlFormat && ttlOf(operation) !== undefined
    dataBytes += dataBytesOf(operation)
    reads ||= needsRecord(operation)
    operations.push(operation)
  }
  if (!reader.isComplete) return 'the length does not match the contents'
  if (dataBytes > LIMITS.batchBytesMax) return `${dataBytes} bytes of keys and values`
  if (reads !== ((flags & FLAG_READS) !== 0)) return 'the reads flag does not match the operations'
  if (hasTtl !== isTtlFormat) return 'format 3 requires a TTL'
  if (ttlStartMs === undefined) return { kind: 'operations', rangeEpoch, atomic, operations }
  return { kind: 'operations', rangeEpoch, atomic, operations, ttlStartMs }
}

export function encodeDeleteRange(command: KvCommand & { kind: 'delete-range' }): Uint8Array {
  const end = command.end ?? ''
  assert(command.start.length <= BOUND_BYTES_MAX, `start of ${command.start.length} bytes`)
  assert(end.length <= BOUND_BYTES_MAX, `end of ${end.length} bytes`)
  assert(
    command.keysMax >= 1 && command.keysMax <= LIMITS.extendedRangeDeleteKeysMax,
    `a range delete of ${command.keysMax} keys`,
  )
  return new ByteWriter(DELETE_RANGE_HEADER_BYTES + command.start.length + end.length)
    .u8(FORMAT_DELETE_RANGE)
    .u8(command.end === undefined ? 0 : FLAG_HAS_END)
    .u32(command.rangeEpoch)
    .u16(command.keysMax)
    .u16(command.start.length)
    .u16(end.length)
    .latin1(command.start)
    .latin1(end)
    .finish()
}

export function decodeDeleteRange(bytes: Uint8Array): KvCommand | string {
  const flags = flagsOf(bytes)
  if (flags > FLAG_HAS_END) return `unknown flags ${flags}`
  const reader = new ByteReader(bytes, 2)
  const rangeEpoch = reader.u32()
  const keysMax = reader.u16()
  const startBytes = reader.u16()
  const endBytes = reader.u16()
  if (keysMax < 1 || keysMax > LIMITS.extendedRangeDeleteKeysMax) return `a range delete of ${keysMax} keys`
  if (startBytes > BOUND_BYTES_MAX) return `start of ${startBytes} bytes`
  if (endBytes > BOUND_BYTES_MAX) return `end of ${endBytes} bytes`
  const start = reader.latin1(startBytes)
  const end = reader.latin1(endBytes)
  if (!reader.isComplete) return 'the length does not match the contents'
  if (flags === 0 && endBytes > 0) return 'an end key requires its flag'
  return { kind: 'delete-range', rangeEpoch, start, end: flags === FLAG_HAS_END ? end : undefined, keysMax }
}

export function encodeWatched(command: KvCommand & { kind: 'watched' }): Uint8Array {
  return new ByteWriter(HEADER_BYTES)
    .u8(FORMAT_WATCHED)
    .u8(command.withPrevious ? FLAG_WITH_PREVIOUS : 0)
    .u32(command.rangeEpoch)
    .u16(0)
    .finish()
}

export function decodeWatched(bytes: Uint8Array): KvCommand | string {
  const flags = bytes[1] as number
  if (flags > FLAG_WITH_PREVIOUS) return `unknown flags ${flags}`
  const reader = new ByteReader(bytes, 2)
  const rangeEpoch = reader.u32()
  if (reader.u16() !== 0 || !reader.isComplete) return 'the length does not match the contents'
  return { kind: 'watched', rangeEpoch, withPrevious: flags === FLAG_WITH_PREVIOUS }
}

export function encodeRaise(command: KvCommand & { kind: 'raise-revision' }): Uint8Array {
  return new ByteWriter(HEADER_BYTES + 8)
    .u8(FORMAT_RAISE_REVISION)
    .u8(0)
    .u32(command.rangeEpoch)
    .u16(0)
    .u53(command.revision)
    .finish()
}

export function decodeRaise(bytes: Uint8Array): KvCommand | string {
  if (bytes[1] !== 0) return `unknown flags ${bytes[1]}`
  const reader = new ByteReader(bytes, 2)
  const rangeEpoch = reader.u32()
  const isZero = reader.u16() === 0
  const revision = reader.u53()
  if (!isZero || !reader.isComplete) return 'the length does not match the contents'
  if (revision > LIMITS.raisedRevisionMax) return `revision ${revision}, at most ${LIMITS.raisedRevisionMax}`
  return { kind: 'raise-revision', rangeEpoch, revision }
}
