import type { Key } from '../../../shard-map/index.ts'
import { decodeKvCommand, operationsOf, transactionOf } from './command.ts'
import type { KvCommand } from './types.ts'

/** Decodes a command's keys. A range delete is represented by its start key, and a malformed command has no keys. */
export function commandKeys(bytes: Uint8Array): readonly Key[] {
  const { command } = decodeWithoutEnvelope(bytes)
  return command === undefined ? [] : itemsOf(command).map(({ key }) => key)
}

export interface Footprint {
  /** The keys of `commandKeys`, with the values of single puts. */
  readonly items: readonly { readonly key: Key; readonly value?: Uint8Array | undefined }[]
  /** The keys that it checks or writes atomically, in order. A split between them would make it a cross-shard transaction. */
  readonly together?: readonly Key[]
  readonly idempotencyKey?: string | undefined
}

/** Describes a command for load sampling. It decodes the command, so call it only for sampled commands. */
export function commandFootprint(bytes: Uint8Array): Footprint {
  const { command, idempotencyKey } = decodeWithoutEnvelope(bytes)
  if (command === undefined) return { items: [] }
  return { items: itemsOf(command), together: keysTogether(command).sort(), idempotencyKey }
}

function decodeWithoutEnvelope(bytes: Uint8Array): { readonly command?: KvCommand; readonly idempotencyKey?: string } {
  const command = decodeKvCommand(bytes)
  if (command.kind === 'malformed') return {}
  return command.kind === 'once' ? { command: command.command, idempotencyKey: command.once.key } : { command }
}

function itemsOf(command: KvCommand): Footprint['items'] {
  if (command.kind === 'ingest') return command.block.keys.map((key) => ({ key }))
  return command.kind === 'delete-range' ? [{ key: command.start }] : operationsOf(command)
}

function keysTogether(command: KvCommand): Key[] {
  const { checks, operations } = transactionOf(command) ?? { checks: [], operations: [] }
  const atomic = command.kind === 'operations' && command.atomic ? command.operations : operations
  return [...checks, ...atomic].map(({ key }) => key)
}
