/**
 * The bytes of what a transaction does in one shard: what it relies on, and what it writes. The commands that carry it call this.
 *
 *   2  number of keys that were read, 1 number of ranges that were, 2 number of operations
 *      the keys, each:    8 revision (0: there was none), 2 length of key, key
 *      the ranges, each:  1 whether it has an end, 2 length of start, 2 length of end, 2 number of keys found, start, end, and these keys as above
 *      the operations, see `operation-codec.ts`
 */
import { appended, LIMITS } from '../../base/index.ts'
import type { ByteReader } from '../byte-reader.ts'
import type { ByteWriter } from '../byte-writer.ts'
import { dataBytesOf, operationBytes, readOperation, tooMuch, writeOperation } from './operation-codec.ts'
import type { KvCheck, KvRangeCheck, KvTransaction, KvWrite } from './types.ts'

const HEADER_BYTES = 5
const CHECK_BYTES = 10
const RANGE_BYTES = 7
/** A bound may be the successor of the longest key. */
const BOUND_BYTES_MAX = LIMITS.keyBytesMax + 1

/** How many bytes `writeTransaction` will write. Invariant: the transaction keeps the limits; its sender checked them. */
export function transactionBytes(transaction: KvTransaction): number {
  const reason = excessOf(transaction)
  if (reason !== undefined) tooMuch(reason)
  let bytes = HEADER_BYTES
  for (const { key } of transaction.checks) bytes += CHECK_BYTES + key.length
  for (const { start, end = '', found } of transaction.ranges) {
    bytes += RANGE_BYTES + start.length + end.length
    for (const { key } of found) bytes += CHECK_BYTES + key.length
  }
  for (const operation of transaction.operations) bytes += operationBytes(operation)
  return bytes
}

/** What is too much about it, by the limits of a transaction as a whole; undefined when nothing is. */
export function excessOf({ checks, ranges, operations }: KvTransaction): string | undefined {
  if (checks.length > LIMITS.transactionChecksMax) return `${checks.length} keys that were read`
  if (ranges.length > LIMITS.transactionRangesMax) return `${ranges.length} ranges`
  if (operations.length > LIMITS.batchOpsMax) return `${operations.length} operations`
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

/** Or what is wrong with it. Every limit is checked, so whatever comes out can be applied. */
export function readTransaction(reader: ByteReader): KvTransaction | string {
  const checkCount = reader.u16()
  const rangeCount = reader.u8()
  const operationCount = reader.u16()
  let checks: KvCheck[] = []
  const ranges: KvRangeCheck[] = []
  let operations: KvWrite[] = []
  for (let i = 0; i < checkCount && !reader.failed; i++) checks = appended(checks, readCheck(reader))
  for (let i = 0; i < rangeCount && !reader.failed; i++) {
    const range = readRange(reader)
    if (typeof range === 'string') return `range ${i}: ${range}`
    ranges.push(range)
  }
  if (reader.failed) return 'cut short'
  for (let i = 0; i < operationCount; i++) {
    // Most transactions write what they have read, in the same order.
    const operation = readOperation(reader, true, i < checks.length ? checks[i]?.key : undefined)
    if (typeof operation === 'string') return `operation ${i}: ${operation}`
    if (operation.kind === 'get') return `operation ${i} writes nothing`
    operations = appended(operations, operation)
  }
  const transaction = { checks, ranges, operations }
  return excessOf(transaction) ?? transaction
}

function writeCheck(writer: ByteWriter, { key, revision }: KvCheck): void {
  if (key.length < 1 || key.length > LIMITS.keyBytesMax) tooMuch(`a key of ${key.length} bytes`)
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
  if (startBytes > BOUND_BYTES_MAX || endBytes > BOUND_BYTES_MAX) return 'a bound that is too long'
  const start = reader.latin1(startBytes)
  const bound = reader.latin1(endBytes)
  if (hasEnd ? bound <= start : endBytes > 0) return 'an end that is none'
  const end = hasEnd ? bound : undefined
  const found: KvCheck[] = []
  let from = start
  for (let i = 0; i < count && !reader.failed; i++) {
    const check = readCheck(reader)
    const isNext = i === 0 ? check.key >= from : check.key > from
    if (check.revision === 0 || !isNext || (end !== undefined && check.key >= end)) return 'keys that it cannot have'
    from = check.key
    found.push(check)
  }
  return { start, end, found }
}
