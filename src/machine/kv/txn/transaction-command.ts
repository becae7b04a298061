/**
 * Encodes a single-shard transaction.
 *
 *   0   1  format: 10
 *   1   1  flags: 1 sets TTLs
 *   2   4  range epoch
 *   6   2  0
 *   8   6  with flag 1: the start time of the TTLs, set by the leader; otherwise 0
 *   14     read and write sets, see `transaction-codec.ts`
 */

import { ByteReader } from '../../byte-reader.ts'
import { ByteWriter } from '../../byte-writer.ts'
import { flagsOf } from '../extended-commands.ts'
import { ttlOf } from '../operation-table.ts'
import type { KvCommand, KvWrite } from '../types.ts'
import { readTransaction, transactionBytes, writeTransaction } from './transaction-codec.ts'

export const FORMAT_TRANSACTION = 10
export const FLAG_TTL = 1
const HEADER_BYTES = 14

type Transaction = KvCommand & { kind: 'transaction' }

export function encodeTransaction(command: Transaction): Uint8Array {
  const hasTtl = setsTtl(command.operations)
  const writer = new ByteWriter(HEADER_BYTES + transactionBytes(command))
    .u8(FORMAT_TRANSACTION)
    .u8(hasTtl ? FLAG_TTL : 0)
    .u32(command.rangeEpoch)
    .u16(0)
    .u48(hasTtl ? (command.ttlStartMs ?? 0) : 0)
  writeTransaction(writer, command)
  return writer.finish()
}

/** Returns the command or an error message. */
export function decodeTransaction(bytes: Uint8Array): Transaction | string {
  const flags = flagsOf(bytes)
  if (flags > FLAG_TTL) return `unknown flags ${flags}`
  const reader = new ByteReader(bytes, 2)
  const rangeEpoch = reader.u32()
  const isPadded = reader.u16() === 0
  const ttlStartMs = reader.u48()
  const transaction = readTransaction(reader)
  if (typeof transaction === 'string') return transaction
  if (!isPadded || !reader.isComplete) return 'the length does not match the contents'
  const { checks, ranges, operations } = transaction
  const hasTtl = flags === FLAG_TTL
  if (setsTtl(operations) !== hasTtl) return 'the TTL flag does not match the operations'
  if (hasTtl) return { kind: 'transaction', rangeEpoch, ttlStartMs, checks, ranges, operations }
  if (ttlStartMs !== 0) return 'a start time requires a TTL'
  return { kind: 'transaction', rangeEpoch, checks, ranges, operations }
}

function setsTtl(operations: readonly KvWrite[]): boolean {
  return operations.some((operation) => ttlOf(operation) !== undefined)
}
