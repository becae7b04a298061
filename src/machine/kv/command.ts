/**
 * The table of key-value command formats. A router encodes a command once; it then passes unchanged through the wire
 * and the log, except for its time field, and every replica decodes it. All commands share this header:
 *
 *   0  1  format, the index into `COMMANDS`
 *   1  1  flags, which depend on the format; 128 marks an extended command (`extended-commands.ts`), 64
 *         a limit on the bytes that it reads (`read-limit.ts`), and 32 a revision for its touches
 *   2  4  range epoch
 *   6  2  depends on the format
 *   8  6  if the command needs it: cluster time, set by the leader
 */

import { LIMITS, unreachable } from '../../base/index.ts'
import type { TransactionStep } from '../machine.ts'
import {
  decodeDeleteRange,
  decodeOperations,
  decodeRaise,
  decodeWatched,
  encodeDeleteRange,
  encodeOperations,
  encodeRaise,
  encodeWatched,
  FLAG_ATOMIC,
  FLAG_HAS_END,
  FLAG_READS,
  FLAG_WITH_PREVIOUS,
  FORMAT_DELETE_RANGE,
  FORMAT_OPERATIONS,
  FORMAT_RAISE_REVISION,
  FORMAT_TTL_OPERATIONS,
  FORMAT_WATCHED,
  HEADER_BYTES,
  TIME_BYTES,
} from './basic-commands.ts'
import { decodeExpire, encodeExpire, FLAG_METADATA, FORMAT_EXPIRE } from './expire-command.ts'
import {
  FLAG_EXTENDED,
  FLAG_TOUCH_REVISION,
  flagsOf,
  hasExtendedFlag,
  hasReadLimit,
  hasTouchRevision,
  needsExtendedFlag,
} from './extended-commands.ts'
import {
  decodeIdempotent,
  encodeIdempotent,
  FLAG_TRANSACTION,
  FORMAT_IDEMPOTENT,
  innerFormat,
} from './idempotency/envelope.ts'
import { decodeIngest, encodeIngest, FLAG_BLOCK_TTLS, FORMAT_BLOCK } from './ingest-command.ts'
import { addsData, isWrite } from './operation-table.ts'
import { decodeTransaction, encodeTransaction, FLAG_TTL, FORMAT_TRANSACTION } from './txn/transaction-command.ts'
import {
  decodeDecide,
  decodeFinish,
  decodePrepare,
  encodeDecide,
  encodeFinish,
  encodePrepare,
  FLAG_COMMIT,
  FLAG_RECEIPTS,
  FLAG_STAGED_RECEIPTS,
  FORMAT_DECIDE,
  FORMAT_FINISH,
  FORMAT_PREPARE,
} from './txn/two-phase-commands.ts'
import type { KvCommand, KvIdempotentWrite, KvOperation, KvTransaction } from './types.ts'

const TIME_OFFSET = 8

interface CommandSpec {
  /** Higher flag values come from a newer release. */
  readonly flagsMax: number
  /** Set if this release defines the flags of `extended-commands.ts` for the format. */
  readonly isExtensible?: true
  readonly needsTime: (flags: number) => boolean
  /** If false, `commandPuts` need not decode the command. */
  readonly mayPut: boolean
  /** Returns the command or an error message. */
  readonly decode: (bytes: Uint8Array) => KvCommand | string
}

const always = (): boolean => true
const never = (): boolean => false

const COMMANDS: Readonly<Record<number, CommandSpec>> = {
  [FORMAT_OPERATIONS]: {
    isExtensible: true,
    flagsMax: FLAG_ATOMIC | FLAG_READS,
    needsTime: never,
    mayPut: true,
    decode: (bytes) => decodeOperations(bytes, false),
  },
  [FORMAT_TTL_OPERATIONS]: {
    isExtensible: true,
    flagsMax: FLAG_ATOMIC | FLAG_READS,
    needsTime: always,
    mayPut: true,
    decode: (bytes) => decodeOperations(bytes, true),
  },
  [FORMAT_DELETE_RANGE]: {
    isExtensible: true,
    flagsMax: FLAG_HAS_END,
    needsTime: never,
    mayPut: false,
    decode: decodeDeleteRange,
  },
  [FORMAT_EXPIRE]: {
    flagsMax: FLAG_METADATA,
    needsTime: never,
    mayPut: false,
    decode: decodeExpire,
  },
  [FORMAT_PREPARE]: {
    isExtensible: true,
    flagsMax: FLAG_STAGED_RECEIPTS,
    needsTime: always,
    mayPut: true,
    decode: decodePrepare,
  },
  [FORMAT_DECIDE]: {
    isExtensible: true,
    flagsMax: FLAG_COMMIT | FLAG_RECEIPTS,
    needsTime: (flags) => flags !== 0,
    mayPut: true,
    decode: decodeDecide,
  },
  [FORMAT_FINISH]: {
    isExtensible: true,
    flagsMax: FLAG_COMMIT,
    needsTime: never,
    mayPut: true,
    decode: decodeFinish,
  },
  [FORMAT_WATCHED]: {
    flagsMax: FLAG_WITH_PREVIOUS,
    needsTime: never,
    mayPut: false,
    decode: decodeWatched,
  },
  [FORMAT_IDEMPOTENT]: {
    isExtensible: true,
    flagsMax: FLAG_TRANSACTION,
    needsTime: always,
    mayPut: true,
    decode: decodeWrapped,
  },
  [FORMAT_TRANSACTION]: {
    isExtensible: true,
    flagsMax: FLAG_TTL,
    needsTime: (flags) => flags === FLAG_TTL,
    mayPut: true,
    decode: decodeTransaction,
  },
  [FORMAT_RAISE_REVISION]: {
    flagsMax: 0,
    needsTime: never,
    mayPut: false,
    decode: decodeRaise,
  },
  [FORMAT_BLOCK]: {
    flagsMax: FLAG_BLOCK_TTLS,
    needsTime: (flags) => flags === FLAG_BLOCK_TTLS,
    mayPut: true,
    decode: decodeIngest,
  },
}

export interface MalformedCommand {
  readonly kind: 'malformed'
  readonly reason: string
}

/** Asserts the limits, which the sender must have validated. */
export function encodeKvCommand(command: KvCommand): Uint8Array {
  const bytes = encodeByKind(command)
  if (needsExtendedFlag(command)) bytes[1] = flagsOf(bytes) | FLAG_EXTENDED
  return bytes
}

function encodeByKind(command: KvCommand): Uint8Array {
  switch (command.kind) {
    case 'operations':
      return encodeOperations(command)
    case 'delete-range':
      return encodeDeleteRange(command)
    case 'transaction':
      return encodeTransaction(command)
    case 'prepare':
      return encodePrepare(command)
    case 'decide':
      return encodeDecide(command)
    case 'finish':
      return encodeFinish(command)
    case 'ingest':
      return encodeIngest(command)
    case 'expire':
      return encodeExpire(command)
    case 'watched':
      return encodeWatched(command)
    case 'raise-revision':
      return encodeRaise(command)
    case 'once':
      return encodeIdempotent(command.rangeEpoch, command.once, command.proposedMs, encodeInner(command.command))
    default:
      return unreachable(command)
  }
}

/** Clears the time of a wrapped command, because its idempotency envelope carries the time. */
function encodeInner(command: KvIdempotentWrite): Uint8Array {
  const hasTtl = command.kind !== 'delete-range' && command.ttlStartMs !== undefined
  return encodeKvCommand(hasTtl ? { ...command, ttlStartMs: 0 } : command)
}

/** Never throws, and enforces every limit because the sender may be another release. Values are views of `bytes`. */
export function decodeKvCommand(bytes: Uint8Array): KvCommand | MalformedCommand {
  if (bytes.length < HEADER_BYTES) return { kind: 'malformed', reason: `truncated header of ${bytes.length} bytes` }
  const command = COMMANDS[bytes[0] as number]?.decode(bytes) ?? `unknown format ${bytes[0]}`
  if (typeof command === 'string') return { kind: 'malformed', reason: command }
  if (needsExtendedFlag(command) === hasExtendedFlag(bytes)) return command
  return { kind: 'malformed', reason: 'the extended flag does not match the contents' }
}

function decodeWrapped(bytes: Uint8Array): KvCommand | string {
  const decoded = decodeIdempotent(bytes)
  if (typeof decoded === 'string') return decoded
  const { rangeEpoch, once, proposedMs } = decoded
  if (hasReadLimit(decoded.inner)) return 'the inner command must not have its own read limit'
  if (hasTouchRevision(decoded.inner)) return 'the inner command must not have its own touch revision'
  const command = decodeKvCommand(decoded.inner)
  if (command.kind === 'malformed') return command.reason
  if (command.kind !== 'operations' && command.kind !== 'transaction' && command.kind !== 'delete-range')
    return `${command.kind} cannot be idempotent`
  if (command.rangeEpoch !== rangeEpoch) return `range epochs ${rangeEpoch} and ${command.rangeEpoch}`
  if (command.kind === 'delete-range' && command.end !== undefined && command.end <= command.start)
    return 'an idempotent range delete must not be empty'
  const parts = command.kind === 'operations' && !command.atomic ? command.operations : []
  const writes = parts.filter(isWrite).length
  if (once.positions.length !== writes) return `${once.positions.length} positions of ${writes} writes`
  if (command.kind === 'delete-range' || command.ttlStartMs === undefined)
    return { kind: 'once', rangeEpoch, once, proposedMs, command }
  if (command.ttlStartMs !== 0) return 'the inner command must not have its own time'
  return { kind: 'once', rangeEpoch, once, proposedMs, command: { ...command, ttlStartMs: proposedMs } }
}

/** Whether the format or flags come from a newer release. A truncated header is malformed in every release. */
export function isForeignCommand(bytes: Uint8Array): boolean {
  if (bytes.length < HEADER_BYTES) return false
  const spec = COMMANDS[bytes[0] as number]
  if (spec === undefined || flagsOf(bytes) > spec.flagsMax) return true
  return flagsOf(bytes) !== bytes[1] && spec.isExtensible !== true
}

/** Whether the leader must add cluster time to the command. */
export function commandNeedsTime(command: Uint8Array): boolean {
  return COMMANDS[command[0] as number]?.needsTime(flagsOf(command)) ?? false
}

/** Sets the time in a copy, because a retry of the original buffer must not modify an entry that is in the log. */
export function withClusterTime(command: Uint8Array, timeMs: number): Uint8Array {
  if (!commandNeedsTime(command) || command.length < TIME_OFFSET + TIME_BYTES) return command
  const stamped = Buffer.from(command)
  stamped.writeUIntBE(timeMs, TIME_OFFSET, TIME_BYTES)
  return stamped
}

/** Returns a flagged copy of a command that may touch a key. `valueReads` is undefined if it is unknown. */
export function withTouchRevision(command: Uint8Array, valueReads: number | undefined): Uint8Array {
  const mayTouch = command[0] === FORMAT_FINISH || (valueReads !== 0 && commandNeedsTime(command))
  if (!mayTouch) return command
  const flagged = Buffer.from(command)
  flagged[1] = (command[1] as number) | FLAG_TOUCH_REVISION
  return flagged
}

/** Does not decode the command, so it can be called for every write. */
export function isRangeDelete(bytes: Uint8Array): boolean {
  return (bytes[0] === FORMAT_IDEMPOTENT ? innerFormat(bytes) : bytes[0]) === FORMAT_DELETE_RANGE
}

/** Enlarges a full slice of a range delete to the extended limit. Other commands are returned unchanged. */
export function withLargerSlice(bytes: Uint8Array): Uint8Array {
  const outer = decodeKvCommand(bytes)
  const inner = outer.kind === 'once' ? outer.command : outer
  if (inner.kind !== 'delete-range' || inner.keysMax !== LIMITS.rangeDeleteKeysMax) return bytes
  const command = { ...inner, keysMax: LIMITS.extendedRangeDeleteKeysMax }
  return encodeKvCommand(outer.kind === 'once' ? { ...outer, command } : command)
}

/** Whether the command adds data, not counting TTL changes and temporary metadata. Assumed if it is malformed. */
export function commandPuts(command: Uint8Array): boolean {
  if (COMMANDS[command[0] as number]?.mayPut === false) return false
  const decoded = decodeKvCommand(command)
  return decoded.kind === 'malformed' || decoded.kind === 'ingest' || operationsOf(decoded).some(addsData)
}

/** False for a block or a batch of unconditional puts, which then needs no decoding before it is applied. */
export function commandReads(command: Uint8Array): boolean {
  if (command[0] === FORMAT_BLOCK) return false
  const hasFlag = command[0] === FORMAT_OPERATIONS || command[0] === FORMAT_TTL_OPERATIONS
  return !hasFlag || ((command[1] as number) & FLAG_READS) !== 0
}

/** Whether the command resolves a transaction's locks or expires keys. */
export function isCleanup(command: Uint8Array): boolean {
  return command[0] === FORMAT_EXPIRE || transactionStepOf(command) === 'finish'
}

/** The command's step in two-phase commit, if any. */
export function transactionStepOf(command: Uint8Array): TransactionStep | undefined {
  switch (command[0]) {
    case FORMAT_PREPARE:
      return 'prepare'
    case FORMAT_DECIDE:
      return 'decide'
    case FORMAT_FINISH:
      return 'finish'
    default:
      return undefined
  }
}

/** Whether the command is all-or-nothing, so that its intermediate states are never visible. */
export function isAtomicCommand(command: Uint8Array): boolean {
  if (command[0] === FORMAT_IDEMPOTENT) {
    const decoded = decodeIdempotent(command)
    return typeof decoded !== 'string' && isAtomicCommand(decoded.inner)
  }
  if (command[0] === FORMAT_TRANSACTION || command[0] === FORMAT_DECIDE) return true
  const hasFlag = command[0] === FORMAT_OPERATIONS || command[0] === FORMAT_TTL_OPERATIONS
  return hasFlag && ((command[1] as number) & FLAG_ATOMIC) !== 0
}

/** The command's read and write sets, if it is a transaction or one shard's share of one. */
export function transactionOf(command: KvCommand): KvTransaction | undefined {
  if (command.kind === 'transaction') return command
  if (command.kind === 'prepare') return command.transaction
  return command.kind === 'decide' ? command.commit?.transaction : undefined
}

/** All single-key operations of a command. */
export function operationsOf(command: KvCommand): readonly KvOperation[] {
  switch (command.kind) {
    case 'operations':
    case 'transaction':
      return command.operations
    case 'once':
      return operationsOf(command.command)
    case 'prepare':
      return command.transaction.operations
    case 'decide':
      return command.commit?.transaction.operations ?? []
    default:
      return []
  }
}
