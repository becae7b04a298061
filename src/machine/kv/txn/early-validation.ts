/**
 * Early validation on the shard leader. Revisions never repeat, so a transaction that has read an overwritten revision
 * is certain to fail and can be rejected without a log entry.
 */

import { isBytes } from '../../../base/index.ts'
import { decodeKvCommand, transactionOf, transactionStepOf } from '../command.ts'
import { recordRevision } from '../record.ts'
import type { Comparison, KvCheck, KvTransaction } from '../types.ts'
import { FORMAT_TRANSACTION } from './transaction-command.ts'

/**
 * Returns undefined for a command without reads, and for an idempotent one, whose retry must get the original result.
 */
export function comparisonOf(command: Uint8Array): Comparison | undefined {
  const transaction = transactionIn(command)
  if (transaction === undefined) return undefined
  const { checks, ranges, operations } = transaction
  if (checks.length + ranges.length === 0) return undefined
  return { checks, ranges, written: operations.map(({ key }) => key) }
}

/**
 * Whether the record is newer than the revision read. If the key was or is absent, only applying the entry can decide.
 */
export function isInvalidated({ revision }: KvCheck, record: Uint8Array | null | undefined): boolean {
  return revision > 0 && isBytes(record) && (recordRevision(record) ?? 0) > revision
}

function transactionIn(command: Uint8Array): KvTransaction | undefined {
  if (command[0] !== FORMAT_TRANSACTION && transactionStepOf(command) === undefined) return undefined
  const decoded = decodeKvCommand(command)
  if (decoded.kind === 'malformed' || (decoded.kind === 'decide' && decoded.commit?.once !== undefined))
    return undefined
  return transactionOf(decoded)
}
