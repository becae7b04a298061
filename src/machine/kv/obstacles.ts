/** Which locks are in the way of what. Pure questions about a lock table, for the machine that is about to apply a command. */
import { KeyMap } from '../../base/index.ts'
import type { FoundKey } from '../machine.ts'
import type { LockTable, Met } from './lock-table.ts'
import type { LockMode } from './lock-types.ts'
import type { KvCommand, KvOperation, KvTransaction } from './types.ts'

/** What a transaction does to each key that it names, found keys of ranges aside. */
export function modesOf({ checks, operations }: KvTransaction): KeyMap<LockMode> {
  const modes = new KeyMap<LockMode>()
  for (const { key } of checks) modes.set(key, 'read')
  for (const { key } of operations) modes.set(key, 'write')
  return modes
}

/** Who keeps a transaction from relying on what it has read, or from writing; `but`: the attempt that it belongs to. */
export function obstacleToTransaction(transaction: KvTransaction, locks: LockTable, but?: string): Met | undefined {
  // Seldom is any of its keys held at all.
  if (locks.hasAny(transaction.checks) || locks.hasAny(transaction.operations)) {
    for (const [key, mode] of modesOf(transaction)) {
      const holder = locks.against(key, mode, but)
      if (holder !== undefined) return { key, holder }
    }
  }
  for (const range of transaction.ranges) {
    const [met] = locks.within(range, 'read', but)
    if (met !== undefined) return met
  }
  return undefined
}

export function obstacleToOperations(operations: readonly KvOperation[], locks: LockTable): Met | undefined {
  for (const { kind, key } of operations) {
    const holder = locks.against(key, kind === 'get' ? 'read' : 'write')
    if (holder !== undefined) return { key, holder }
  }
  return undefined
}

/** A range delete goes as far as to the first lock: how many of the keys in its way may go, and whose the lock is, if there is one. */
export function deletable(
  { start, end, keysMax }: KvCommand & { readonly kind: 'delete-range' },
  found: readonly FoundKey[],
  locks: LockTable | undefined,
): { readonly count: number; readonly met: Met | undefined } {
  const count = Math.min(found.length, keysMax)
  const [met] = locks?.within({ start, end }, 'write') ?? []
  if (met === undefined) return { count, met }
  const free = found.findIndex(({ key }) => key >= met.key)
  const isBeyond = found.length > keysMax && (free < 0 || free >= count)
  return isBeyond ? { count, met: undefined } : { count: free < 0 ? count : free, met }
}
