import type { Key } from '../../../shard-map/index.ts'
import { decodeKvCommand, operationsOf, transactionOf } from './command.ts'
import type { KvCommand } from './types.ts'

/**
 * Returns a command's keys for load sampling. It decodes the command, so call it only for sampled commands. A range
 * delete is represented by its start key, and a malformed command has no keys.
 */
export function commandKeys(bytes: Uint8Array): readonly Key[] {
  const command = decodeKvCommand(bytes)
  if (command.kind === 'malformed') return []
  const inner = command.kind === 'once' ? command.command : command
  return inner.kind === 'delete-range' ? [inner.start] : operationsOf(inner).map(({ key }) => key)
}

/**
 * Returns the key span of an atomic multi-key command. A split inside that span would turn the command into a
 * cross-shard transaction. Returns undefined for other commands. Costs as much as `commandKeys`.
 */
export function commandSpan(bytes: Uint8Array): { readonly first: Key; readonly last: Key } | undefined {
  const command = decodeKvCommand(bytes)
  if (command.kind === 'malformed') return undefined
  const keys = keysTogether(command.kind === 'once' ? command.command : command).sort()
  const [first] = keys
  const last = keys.at(-1)
  return first === undefined || last === undefined || first === last ? undefined : { first, last }
}

function keysTogether(command: KvCommand): Key[] {
  const { checks, operations } = transactionOf(command) ?? { checks: [], operations: [] }
  const atomic = command.kind === 'operations' && command.atomic ? command.operations : operations
  return [...checks, ...atomic].map(({ key }) => key)
}
