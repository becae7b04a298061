/**
 * Limits the stored bytes that one command reads and rewrites. The rejection changes a command's meaning, so it applies
 * only to commands that the leader has flagged. Logs hold unflagged ones too. The constants are part of the log's format.
 */
import { isMetadataRow, LIMITS } from '../../base/index.ts'
import { commandReads, decodeKvCommand, operationsOf } from './command.ts'
import { FLAG_READ_LIMIT } from './extended-commands.ts'
import { specOf } from './operation-table.ts'
import { RECORD_HEAD_BYTES } from './record.ts'
import type { KvResult } from './types.ts'

/** A command that reads at most this many values cannot exceed the limit. */
const SAFE_READS = LIMITS.commandReadBytesMax / LIMITS.valueBytesMax

export const OVERSIZED = {
  kind: 'malformed',
  reason: `the operations read or rewrite more than ${LIMITS.commandReadBytesMax} bytes of stored values in one shard`,
  oversized: 'none',
} as const satisfies KvResult

export function valueKeysOf(command: Uint8Array): readonly string[] {
  if (!commandReads(command)) return []
  const decoded = decodeKvCommand(command)
  if (decoded.kind === 'malformed') return []
  const keys: string[] = []
  for (const operation of operationsOf(decoded)) if (specOf(operation).reads === 'record') keys.push(operation.key)
  return keys
}

/** Returns a flagged copy of a command that could exceed the limit, and any other unchanged. */
export function withReadLimit(command: Uint8Array, valueReads = 0): Uint8Array {
  if (valueReads <= SAFE_READS) return command
  const flagged = Buffer.from(command)
  flagged[1] = (command[1] as number) | FLAG_READ_LIMIT
  return flagged
}

/** The bytes that a record counts towards the limit. A header alone counts nothing. */
export function limitedBytesOf(key: string, record: Uint8Array | undefined): number {
  return record === undefined || isMetadataRow(key) ? 0 : Math.max(0, record.length - RECORD_HEAD_BYTES)
}
