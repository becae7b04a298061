import type { Key } from '../../../shard-map/index.ts'
import { decodeKvCommand, operationsOf, transactionOf } from './command.ts'
import type { KvCommand } from './types.ts'

/** Decodes a command's keys. A range delete is represented by its start key, and a malformed command has no keys. */
export function commandKeys(bytes: Uint8Array): readonly Key[] {
  const command = unwrapped(bytes)
  return command === undefined ? [] : itemsOf(command).map(({ key }) => key)
}

export interface Footprint {
  /** The keys of `commandKeys`, with the values of single puts. */
  readonly items: readonly { readonly key: Key; readonly value?: Uint8Array | undefined }[]
  /** Set for an atomic multi-key command. A split inside the span would turn it into a cross-shard transaction. */
  readonly span?: { readonly first: Key; readonly last: Key } | undefined
}

/** Describes a command for load sampling. It decodes the command, so call it only for sampled commands. */
export function commandFootprint(bytes: Uint8Array): Footprint {
  const command = unwrapped(bytes)
  return command === undefined ? { items: [] } : { items: itemsOf(command), span: spanOf(command) }
}

function unwrapped(bytes: Uint8Array): KvCommand | undefined {
  const command = decodeKvCommand(bytes)
  if (command.kind === 'malformed') return undefined
  return command.kind === 'once' ? command.command : command
}

function itemsOf(command: KvCommand): Footprint['items'] {
  if (command.kind === 'ingest') return command.block.keys.map((key) => ({ key }))
  return command.kind === 'delete-range' ? [{ key: command.start }] : operationsOf(command)
}

function spanOf(command: KvCommand): Footprint['span'] {
  const keys = keysTogether(command).sort()
  const [first] = keys
  const last = keys.at(-1)
  return first === undefined || last === undefined || first === last ? undefined : { first, last }
}

function keysTogether(command: KvCommand): Key[] {
  const { checks, operations } = transactionOf(command) ?? { checks: [], operations: [] }
  const atomic = command.kind === 'operations' && command.atomic ? command.operations : operations
  return [...checks, ...atomic].map(({ key }) => key)
}
