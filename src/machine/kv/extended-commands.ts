/**
 * The extended flag marks a command with an operation or a size that the basic layouts do not allow. The contents
 * determine the flag, and a command whose flag does not match them is malformed.
 */
import { LIMITS } from '../../base/index.ts'
import { specOf } from './operation-table.ts'
import { LARGE_KEY_BYTES } from './txn/lock-set.ts'
import type { KvCommand, KvCommit, KvOperation, KvTransaction } from './types.ts'

export const FLAG_EXTENDED = 0x80
/** Set by the leader; see `read-limit.ts`. */
export const FLAG_READ_LIMIT = 0x40
/** Set by the leader: if the command touches a key, it takes one more shard revision. The key keeps its own. */
export const FLAG_TOUCH_REVISION = 0x20

/** The flags that the command's own format defines. */
export function flagsOf(command: Uint8Array): number {
  return (command[1] as number) & ~(FLAG_EXTENDED | FLAG_READ_LIMIT | FLAG_TOUCH_REVISION)
}

export function hasReadLimit(command: Uint8Array): boolean {
  return ((command[1] as number) & FLAG_READ_LIMIT) !== 0
}

export function hasTouchRevision(command: Uint8Array): boolean {
  return ((command[1] as number) & FLAG_TOUCH_REVISION) !== 0
}

export function hasExtendedFlag(command: Uint8Array): boolean {
  return ((command[1] as number) & FLAG_EXTENDED) !== 0
}

export function needsExtendedFlag(command: KvCommand): boolean {
  switch (command.kind) {
    case 'operations':
    case 'transaction':
      return areExtended(command.operations)
    case 'delete-range':
      return command.keysMax > LIMITS.rangeDeleteKeysMax
    case 'once':
      return needsExtendedFlag(command.command)
    case 'prepare':
      return areExtended(command.transaction.operations) || keyBytesOf(command.transaction) > LARGE_KEY_BYTES
    case 'decide':
      return command.commit !== undefined && isExtendedCommit(command.commit)
    default:
      return false
  }
}

function areExtended(operations: readonly KvOperation[]): boolean {
  for (const operation of operations) if (specOf(operation).isExtended) return true
  return operations.length > LIMITS.batchOpsMax
}

function isExtendedCommit({ transaction, once }: KvCommit): boolean {
  return areExtended(transaction.operations) || once?.results.some((result) => result?.kind === 'increment') === true
}

function keyBytesOf({ checks, operations }: KvTransaction): number {
  let bytes = 0
  for (const { key } of checks) bytes += key.length
  for (const { key } of operations) bytes += key.length
  return bytes
}
