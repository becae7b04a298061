/** Finds the locks that conflict with a command before it is applied. */
import { KeyMap } from '../../../base/index.ts'
import type { FoundKey } from '../../machine.ts'
import { isWrite } from '../operation-table.ts'
import type { KvCommand, KvOperation, KvTransaction } from '../types.ts'
import type { LockConflict, LockTable } from './lock-table.ts'
import type { LockMode } from './lock-types.ts'

/** The lock mode for each key in the read and write sets. Ranges are locked separately. */
export function modesOf({ checks, operations }: KvTransaction): KeyMap<LockMode> {
  const modes = new KeyMap<LockMode>()
  for (const { key } of checks) modes.set(key, 'read')
  for (const { key } of operations) modes.set(key, 'write')
  return modes
}

/** Returns a lock that conflicts with the transaction's reads or writes, ignoring locks of the attempt `except`. */
export function transactionConflict(
  transaction: KvTransaction,
  locks: LockTable,
  except?: string,
): LockConflict | undefined {
  // Conflicts are rare, so filter before building the mode map.
  if (locks.hasAny(transaction.checks) || locks.hasAny(transaction.operations)) {
    for (const [key, mode] of modesOf(transaction)) {
      const holder = locks.against(key, mode, except)
      if (holder !== undefined) return { key, holder }
    }
  }
  for (const range of transaction.ranges) {
    const [conflict] = locks.within(range, 'read', except)
    if (conflict !== undefined) return conflict
  }
  return undefined
}

export function operationsConflict(operations: readonly KvOperation[], locks: LockTable): LockConflict | undefined {
  for (const operation of operations) {
    const { key } = operation
    const holder = locks.against(key, isWrite(operation) ? 'write' : 'read')
    if (holder !== undefined) return { key, holder }
  }
  return undefined
}

/** A range delete stops at the first lock. Returns the number of keys that it may delete, and that lock, if any. */
export function deletable(
  { start, end, keysMax }: KvCommand & { readonly kind: 'delete-range' },
  found: readonly FoundKey[],
  locks: LockTable | undefined,
): { readonly count: number; readonly conflict: LockConflict | undefined } {
  const count = Math.min(found.length, keysMax)
  const [conflict] = locks?.within({ start, end }, 'write') ?? []
  if (conflict === undefined) return { count, conflict }
  const free = found.findIndex(({ key }) => key >= conflict.key)
  const isBeyond = found.length > keysMax && (free < 0 || free >= count)
  return isBeyond ? { count, conflict: undefined } : { count: free < 0 ? count : free, conflict }
}
