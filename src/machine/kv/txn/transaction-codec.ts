/**
 * Encodes the read and write sets of a transaction within one shard.
 *
 *   header      2 number of keys read, 1 number of ranges read, 2 number of operations
 *   each key    8 revision (0 if absent), 2 length, key
 *   each range  1 has an end, 2 length of start, 2 length of end, 2 number of keys found, start, end, keys
 *   operations  see `operation-codec.ts`
 */
import { LIMITS } from '../../../base/index.ts'
import type { ByteReader } from '../../byte-reader.ts'
import type { ByteWriter } from '../../byte-writer.ts'
import { limitExceeded, operationBytes, readOperation, writeOperation } from '../operation-codec.ts'
import { dataBytesOf } from '../operation-table.ts'
import type { KvCheck, KvRangeCheck, KvTransaction, KvWrite } from '../types.ts'

const HEADER_BYTES = 5
const CHECK_BYTES = 10
const RANGE_BYTES = 7
/** A bound may be the successor of the longest key. */
const BOUND_BYTES_MAX = LIMITS.keyBytesMax + 1

/** The encoded size. Asserts the limits, which the sender must have validated. */
export function transactionBytes(transaction: KvTransaction): number {
  const reason = excessOf(transaction, LIMITS.atomicBatchOpsMax)
  if (reason !== undefined) limitExceeded(reason)
  let bytes = HEADER_BYTES
  for (const { key } of transaction.checks) bytes += CHECK_BYTES + key.length
  for (const { start, end = '', found } of transaction.ranges) {
    bytes += RANGE_BYTES + start.length + end.length
    for (const { key } of found) bytes += CHECK_BYTES + key.length
  }
  for (const operation of transaction.operations) bytes += operationBytes(operation)
  return bytes
}

/** Describes the first transaction limit that is exceeded, if any. */
export function excessOf(
  { checks, ranges, operations }: KvTransaction,
  operationsMax: number = LIMITS.batchOpsMax,
): string | undefined {
  if (checks.length > LIMITS.transactionChecksMax) return `${checks.length} keys that were read`
  if (ranges.length > LIMITS.transactionRangesMax) return `${ranges.length} ranges`
  if (operations.length > operationsMax) return `${operations.length} operations`
  let found = 0
  let dataBytes = 0
  for (const { key } of checks) dataBytes += key.length
  for (const range of ranges) {
    found += range.found.length
    dataBytes += range.start.length + (range.end?.length ?? 0)
    for (const { key } of range.found) dataBytes += key.length
  }
  if (found > LIMITS.transactionFoundMax) return `${found} keys found in ranges`
  for (const operation of operations) dataBytes += dataBytesOf(operation)
  return dataBytes > LIMITS.batchBytesMax ? `${dataBytes} bytes of keys and values` : undefined
}

export function writeTransaction(writer: ByteWriter, { checks, ranges, operations }: KvTransaction): void {
  writer.u16(checks.length).u8(ranges.length).u16(operations.length)
  for (const check of checks) writeCheck(writer, check)
  for (const { start, end, found } of ranges) {
    writer
      .flag(end !== undefined)
      .u16(start.length)
      .u16(end?.length ?? 0)
      .u16(found.length)
      .latin1(start)
      .latin1(end ?? '')
    for (const check of found) writeCheck(writer, check)
  }
  for (const operation of operations) writeOperation(writer, operation)
}

/** Returns the transaction or an error message. Enforces all limits, so the result is safe to apply. */
export function readTransaction(reader: ByteReader): KvTransaction | string {
  const checkCount = reader.u16()
  const rangeCount = reader.u8()
  const operationCount = reader.u16()
  const checks: KvCheck[] = []
  const ranges: KvRangeCheck[] = []
  const operations: KvWrite[] = []
  for (let i = 0; i < checkCount && !reader.failed; i++) checks.push(readCheck(reader))
  for (let i = 0; i < rangeCount && !reader.failed; i++) {
    const range = readRange(reader)
    if (typeof range === 'string') return `range ${i}: ${range}`
    ranges.push(range)
  }
  if (reader.failed) return 'truncated input'
  for (let i = 0; i < operationCount; i++) {
    // Most transactions write the keys that they read, in the same order, so reuse those strings.
    const operation = readOperation(reader, true, i < checks.length ? checks[i]?.key : undefined)
    if (typeof operation === 'string') return `operation ${i}: ${operation}`
    if (operation.kind === 'get') return `operation ${i} must be a write`
    operations.push(operation)
  }
  const transaction = { checks, ranges, operations }
  return excessOf(transaction, LIMITS.atomicBatchOpsMax) ?? transaction
}

function writeCheck(writer: ByteWriter, { key, revision }: KvCheck): void {
  if (key.length < 1 || key.length > LIMITS.keyBytesMax) limitExceeded(`a key of ${key.length} bytes`)
  writer.u53(revision).u16(key.length).latin1(key)
}

function readCheck(reader: ByteReader): KvCheck {
  const revision = reader.u53()
  const keyBytes = reader.u16()
  if (keyBytes < 1 || keyBytes > LIMITS.keyBytesMax) reader.fail()
  return { key: reader.latin1(keyBytes), revision }
}

function readRange(reader: ByteReader): KvRangeCheck | string {
  const hasEnd = reader.flag()
  const startBytes = reader.u16()
  const endBytes = reader.u16()
  const count = reader.u16()
  if (startBytes > BOUND_BYTES_MAX || endBytes > BOUND_BYTES_MAX) return 'a range bound is too long'
  const start = reader.latin1(startBytes)
  const bound = reader.latin1(endBytes)
  if (hasEnd ? bound <= start : endBytes > 0) return 'invalid range end'
  const end = hasEnd ? bound : undefined
  const found: KvCheck[] = []
  let from = start
  for (let i = 0; i < count && !reader.failed; i++) {
    const check = readCheck(reader)
    const isNext = i === 0 ? check.key >= from : check.key > from
    if (check.revision === 0 || !isNext || (end !== undefined && check.key >= end))
      return 'found keys must exist, ascend and lie inside the range'
    from = check.key
    found.push(check)
  }
  return { start, end, found }
}
