/**
 * Encodes placement commands. They are infrequent, so they use MessagePack after a format byte. Map changes use the
 * plain encoding of `shard-map`.
 *
 *   0  1  format: 1
 *   1     [0, change]                                                                     change
 *         [1, count]                                                                      allocate-ids
 *         [2, [[name, value], ...], expected version or null, by or null, atMs or null]   configure
 *         [3 to 6, ...]                                                                   see `operator-codec.ts`
 *         [7, ms]                                                                         note-time
 */
import { changeFromPlain, changeToPlain, foreignChange, isUnreadable, shown } from '../../../shard-map/index.ts'
import { isBytes, isCount, unreachable } from '../../base/index.ts'
import { pack, unpack } from '../msgpack.ts'
import { foreignOperatorCommand, operatorCommandFromPlain, operatorCommandToPlain } from './operator-codec.ts'
import type { JsonValue, PlacementCommand } from './types.ts'

const FORMAT = 1
/** The highest command kind that this release supports. */
const KIND_MAX = 7

/** Far more than the few ids that a split needs. */
export const IDS_PER_ALLOCATION_MAX = 100_000
const SETTINGS_PER_COMMAND_MAX = 1000
const NAME_CHARS_MAX = 200
const VALUE_DEPTH_MAX = 16
const NAME = /^[a-zA-Z][\w-]*(\.[\w-]+)*$/

export interface MalformedPlacementCommand {
  readonly kind: 'malformed'
  readonly reason: string
}

export function encodePlacementCommand(command: PlacementCommand): Uint8Array {
  const packed = pack(toPlain(command))
  const bytes = Buffer.allocUnsafe(1 + packed.length)
  bytes[0] = FORMAT
  bytes.set(packed, 1)
  return bytes
}

function toPlain(command: PlacementCommand): readonly unknown[] {
  switch (command.kind) {
    case 'change':
      return [0, changeToPlain(command.change)]
    case 'allocate-ids':
      return [1, command.count]
    case 'configure':
      return [2, command.settings, command.expectedVersion ?? null, command.by ?? null, command.atMs ?? null]
    case 'note-time':
      return [7, command.ms]
    case 'start-operators':
    case 'advance-operator':
    case 'unwind-operator':
    case 'pause-scheduler':
      return operatorCommandToPlain(command)
    default:
      return unreachable(command)
  }
}

/** Describes the part of a command that comes from a newer release, if any. */
export function foreignPlacementCommand(bytes: Uint8Array): string | undefined {
  if (bytes[0] !== FORMAT) return `format ${bytes[0]}`
  const unpacked = unpack(bytes.subarray(1))
  const plain = unpacked.ok && Array.isArray(unpacked.value) ? (unpacked.value as unknown[]) : []
  const [kind, first] = plain
  if (kind === 0) return foreignChange(first)
  return isCount(kind) && kind > KIND_MAX ? `kind ${kind}` : foreignOperatorCommand(plain)
}

/** Validates all limits and never throws. */
export function decodePlacementCommand(bytes: Uint8Array): PlacementCommand | MalformedPlacementCommand {
  if (bytes[0] !== FORMAT) return malformed(`unknown format ${bytes[0]}`)
  const unpacked = unpack(bytes.subarray(1))
  if (!unpacked.ok) return malformed(unpacked.reason)
  if (!Array.isArray(unpacked.value)) return malformed('a command must be an array')
  const [kind, first, second] = unpacked.value as unknown[]
  switch (kind) {
    case 0: {
      const change = changeFromPlain(first)
      return isUnreadable(change) ? malformed(change.unreadable) : { kind: 'change', change }
    }
    case 1: {
      if (!isCount(first) || first < 1 || first > IDS_PER_ALLOCATION_MAX)
        return malformed(`invalid id count ${shown(first)}`)
      return { kind: 'allocate-ids', count: first }
    }
    case 2:
      return configure(first, second, unpacked.value[3], unpacked.value[4])
    case 3:
    case 4:
    case 5:
    case 6:
      return operatorCommandFromPlain(unpacked.value) ?? malformed(`a command of kind ${kind} has invalid fields`)
    case 7:
      return isCount(first) ? { kind: 'note-time', ms: first } : malformed(`invalid time ${shown(first)}`)
    default:
      return malformed(`unknown kind ${shown(kind)}`)
  }
}

/** The author and the time are optional in the log. */
function configure(
  plain: unknown,
  expected: unknown,
  by: unknown,
  atMs: unknown,
): PlacementCommand | MalformedPlacementCommand {
  if (!Array.isArray(plain) || plain.length > SETTINGS_PER_COMMAND_MAX)
    return malformed('settings must be a bounded array')
  if (expected !== null && !isCount(expected)) return malformed('the expected version must be an integer')
  const settings = readSettings(plain)
  if (settings === undefined) return malformed('a setting must have a dotted name and a JSON value')
  return {
    kind: 'configure',
    settings,
    expectedVersion: expected ?? undefined,
    ...(typeof by === 'string' ? { by } : {}),
    ...(isCount(atMs) ? { atMs } : {}),
  }
}

/** Decodes name-value pairs. Returns undefined if any is invalid. */
export function readSettings(plain: readonly unknown[]): (readonly [string, JsonValue])[] | undefined {
  const settings: (readonly [string, JsonValue])[] = []
  for (const pair of plain) {
    if (!Array.isArray(pair) || pair.length !== 2) return undefined
    const [name, value] = pair as [unknown, unknown]
    if (typeof name !== 'string' || name.length > NAME_CHARS_MAX || !NAME.test(name)) return undefined
    if (!isJson(value, VALUE_DEPTH_MAX)) return undefined
    settings.push([name, value])
  }
  return settings
}

function isJson(value: unknown, depthMax: number): value is JsonValue {
  if (value === null || typeof value === 'boolean' || typeof value === 'string') return true
  if (typeof value === 'number') return Number.isFinite(value)
  if (typeof value !== 'object' || isBytes(value) || depthMax === 0) return false
  return Object.values(value).every((part) => isJson(part, depthMax - 1))
}

function malformed(reason: string): MalformedPlacementCommand {
  return { kind: 'malformed', reason }
}
