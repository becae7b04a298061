/**
 * The bytes of a key-value command: written once, where the command enters the cluster, then carried untouched through
 * wire and log, and decoded by every replica that applies it. Decoding never throws and enforces every limit again, since
 * the bytes may come from another version of the program.
 *
 *   operations                                     delete-range
 *   0   1  format: 1                               0   1  format: 2
 *   1   1  flags: 1 atomic, 2 reads                1   1  flags: 1 has an end
 *   2   4  range epoch                             2   4  range epoch
 *   6   2  number of operations                    6   2  most keys to remove
 *   8      the operations, see                     8   2  length of start
 *          `operation-codec.ts`                    10  2  length of end
 *                                                  12     start, end
 *
 * Operations of which one gives a lifetime have format 3. Between the number of operations and the first of them there are 6 more bytes: the moment from which lifetimes count, which the shard's
 * leader fills in.
 *
 * Format 4 is `expire`, see `expire-command.ts`; format 9 is a write that may be repeated, see `once-command.ts`; format 10 is a transaction, see `transaction-command.ts`; formats 5 to 7 are the steps of one that
 * spans shards, see `part-commands.ts`. What a cluster may write is
 * not for this file: `commandFormat` says what it takes.
 *
 *   watched
 *   0   1  format: 8
 *   1   1  flags: 1 with what was there before
 *   2   4  range epoch
 *   6   2  0
 *
 *   raise-revision
 *   0   1  format: 11
 *   1   1  flags: 0
 *   2   4  range epoch
 *   6   2  0
 *   8   8  revision
 *
 * The flag `reads` says that at least one operation must see the current record, so that all others cost one look at one byte.
 */
import {
  assert,
  extended,
  FORMAT_FIRST,
  FORMAT_LIFETIMES,
  FORMAT_LOCKS,
  FORMAT_OUTCOMES,
  FORMAT_REVISIONS,
  FORMAT_TRANSACTIONS,
  FORMAT_WATCH,
  LIMITS,
  unreachable,
} from '../../base/index.ts'
import { ByteReader } from '../byte-reader.ts'
import { ByteWriter } from '../byte-writer.ts'
import type { TransactionStep } from '../machine.ts'
import { decodeExpire, encodeExpire, FLAG_METADATA, FORMAT_EXPIRE } from './expire-command.ts'
import { decodeIdempotent, encodeIdempotent, FLAG_TRANSACTION, FORMAT_IDEMPOTENT } from './idempotency/envelope.ts'
import {
  dataBytesOf,
  limitExceeded,
  needsRecord,
  operationBytes,
  readOperation,
  ttlOf,
  writeOperation,
} from './operation-codec.ts'
import { decodeTransaction, encodeTransaction, FLAG_TTL, FORMAT_TRANSACTION } from './txn/transaction-command.ts'
import {
  decodeDecide,
  decodeFinish,
  decodePrepare,
  encodeDecide,
  encodeFinish,
  encodePrepare,
  FLAG_COMMIT,
  FLAG_ONCE as FLAG_DECIDE_ONCE,
  FORMAT_DECIDE,
  FORMAT_FINISH,
  FORMAT_PREPARE,
} from './txn/two-phase-commands.ts'
import type { KvCommand, KvOperation, KvRepeatable, KvTransaction } from './types.ts'

const FORMAT_OPERATIONS = 1
const FORMAT_DELETE_RANGE = 2
const FORMAT_LIMITED_OPERATIONS = 3
const FORMAT_WATCHED = 8
const FORMAT_RAISE_REVISION = 11
const FLAG_ATOMIC = 1
const FLAG_READS = 2
const FLAG_HAS_END = 1
const FLAG_WITH_PREVIOUS = 1
const HEADER_BYTES = 8
const DELETE_RANGE_HEADER_BYTES = 12
/** Where commands of formats 3, 9 and 10 say from when on lifetimes count. */
const LIFETIMES_FROM_AT = 8
const LIFETIMES_FROM_BYTES = 6

/** A bound may be the successor of the longest key. */
const BOUND_BYTES_MAX = LIMITS.keyBytesMax + 1

/** Why bytes are no command. */
export interface MalformedCommand {
  readonly kind: 'malformed'
  readonly reason: string
}

/** Invariant: the command keeps the limits; its sender checked them. */
export function encodeKvCommand(command: KvCommand): Uint8Array {
  switch (command.kind) {
    case 'operations':
      return encodeOperations(command)
    case 'delete-range': {
      const end = command.end ?? ''
      assert(command.start.length <= BOUND_BYTES_MAX, `start of ${command.start.length} bytes`)
      assert(end.length <= BOUND_BYTES_MAX, `end of ${end.length} bytes`)
      assert(
        command.keysMax >= 1 && command.keysMax <= LIMITS.rangeDeleteKeysMax,
        `a range delete of ${command.keysMax} keys`,
      )
      return new ByteWriter(DELETE_RANGE_HEADER_BYTES + command.start.length + end.length)
        .u8(FORMAT_DELETE_RANGE)
        .u8(command.end === undefined ? 0 : FLAG_HAS_END)
        .u32(command.rangeEpoch)
        .u16(command.keysMax)
        .u16(command.start.length)
        .u16(end.length)
        .latin1(command.start)
        .latin1(end)
        .finish()
    }
    case 'transaction':
      return encodeTransaction(command)
    case 'prepare':
      return encodePrepare(command)
    case 'decide':
      return encodeDecide(command)
    case 'finish':
      return encodeFinish(command)
    case 'expire':
      return encodeExpire(command)
    case 'watched':
      return new ByteWriter(HEADER_BYTES)
        .u8(FORMAT_WATCHED)
        .u8(command.withPrevious ? FLAG_WITH_PREVIOUS : 0)
        .u32(command.rangeEpoch)
        .u16(0)
        .finish()
    case 'raise-revision':
      return new ByteWriter(HEADER_BYTES + 8)
        .u8(FORMAT_RAISE_REVISION)
        .u8(0)
        .u32(command.rangeEpoch)
        .u16(0)
        .u53(command.revision)
        .finish()
    case 'once':
      return encodeIdempotent(command.rangeEpoch, command.once, command.proposedMs, encodeAsked(command.command))
    default:
      return unreachable(command)
  }
}

/** Inside of what may be repeated: the moment from which lifetimes count stands outside. */
function encodeAsked(command: KvRepeatable): Uint8Array {
  const hasLifetimes = command.kind !== 'delete-range' && command.lifetimesFromMs !== undefined
  return encodeKvCommand(hasLifetimes ? extended(command, { lifetimesFromMs: 0 }) : command)
}

function encodeOperations(command: KvCommand & { kind: 'operations' }): Uint8Array {
  const { operations } = command
  if (operations.length > LIMITS.batchOpsMax) limitExceeded(`${operations.length} operations`)
  let bytes = HEADER_BYTES
  let dataBytes = 0
  let reads = false
  let isLimited = false
  for (const operation of operations) {
    bytes += operationBytes(operation)
    dataBytes += dataBytesOf(operation)
    isLimited ||= ttlOf(operation) !== undefined
    reads ||= needsRecord(operation)
  }
  if (dataBytes > LIMITS.batchBytesMax) limitExceeded(`${dataBytes} bytes of keys and values`)
  const writer = new ByteWriter(isLimited ? bytes + LIFETIMES_FROM_BYTES : bytes)
    .u8(isLimited ? FORMAT_LIMITED_OPERATIONS : FORMAT_OPERATIONS)
    .u8((command.atomic ? FLAG_ATOMIC : 0) | (reads ? FLAG_READS : 0))
    .u32(command.rangeEpoch)
    .u16(operations.length)
  if (isLimited) writer.u48(command.lifetimesFromMs ?? 0)
  for (const operation of operations) writeOperation(writer, operation)
  return writer.finish()
}

/**
 * Whether applying the command reads anything, at the price of two bytes looked at. True for what is malformed in a way that a look
 * does not show; `decodeKvCommand` then says so.
 */
export function commandReads(command: Uint8Array): boolean {
  const hasFlag = command[0] === FORMAT_OPERATIONS || command[0] === FORMAT_LIMITED_OPERATIONS
  return !hasFlag || ((command[1] as number) & FLAG_READS) !== 0
}

/** The format that a cluster must use before the command may be in one of its logs. */
export function commandFormat(command: Uint8Array): number {
  switch (command[0]) {
    case FORMAT_LIMITED_OPERATIONS:
      return FORMAT_LIFETIMES
    case FORMAT_EXPIRE:
      return command[1] === FLAG_METADATA ? FORMAT_OUTCOMES : FORMAT_LIFETIMES
    case FORMAT_IDEMPOTENT:
      return command[1] === FLAG_TRANSACTION ? FORMAT_TRANSACTIONS : FORMAT_OUTCOMES
    case FORMAT_TRANSACTION:
      return FORMAT_TRANSACTIONS
    case FORMAT_WATCHED:
      return FORMAT_WATCH
    case FORMAT_PREPARE:
    case FORMAT_DECIDE:
    case FORMAT_FINISH:
      return FORMAT_LOCKS
    case FORMAT_RAISE_REVISION:
      return FORMAT_REVISIONS
    default:
      return FORMAT_FIRST
  }
}

/** Whether the shard's leader must say what time it is. */
export function commandNeedsTime(command: Uint8Array): boolean {
  switch (command[0]) {
    case FORMAT_LIMITED_OPERATIONS:
    case FORMAT_IDEMPOTENT:
    case FORMAT_PREPARE:
      return true
    case FORMAT_DECIDE:
      return command[1] !== 0
    case FORMAT_TRANSACTION:
      return command[1] === FLAG_TTL
    default:
      return false
  }
}

/** The command with the moment from which its lifetimes count, where it has any. A copy: what its sender gave may be sent again, and must not change what is in a log by then. */
export function withClusterTime(command: Uint8Array, fromMs: number): Uint8Array {
  if (!commandNeedsTime(command) || command.length < LIFETIMES_FROM_AT + LIFETIMES_FROM_BYTES) return command
  const stamped = Buffer.from(command)
  stamped.writeUIntBE(fromMs, LIFETIMES_FROM_AT, LIFETIMES_FROM_BYTES)
  return stamped
}

const NEVER_PUT: readonly (number | undefined)[] = [
  FORMAT_DELETE_RANGE,
  FORMAT_EXPIRE,
  FORMAT_WATCHED,
  FORMAT_RAISE_REVISION,
]

/** Whether the command puts anything. What cannot be read counts as if it did; another lifetime is no more data, nor is what is remembered for some minutes. */
export function commandPuts(command: Uint8Array): boolean {
  if (NEVER_PUT.includes(command[0])) return false
  const decoded = decodeKvCommand(command)
  return decoded.kind === 'malformed' || operationsOf(decoded).some(({ kind }) => kind === 'put')
}

/** What a command has of a transaction: all of it, or this shard's part. */
export function transactionOf(command: KvCommand): KvTransaction | undefined {
  if (command.kind === 'transaction') return command
  if (command.kind === 'prepare') return command.transaction
  return command.kind === 'decide' ? command.commit?.transaction : undefined
}

/** Everything that a command was asked to do to single keys. */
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

/** What the command does in a transaction over several shards, at the price of a look at a byte. */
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

/** Whether it happens as a whole or not at all, so that nobody ever sees what it leaves in between. */
export function isAtomicCommand(command: Uint8Array): boolean {
  if (command[0] === FORMAT_IDEMPOTENT) {
    const decoded = decodeIdempotent(command)
    return typeof decoded !== 'string' && isAtomicCommand(decoded.inner)
  }
  if (command[0] === FORMAT_TRANSACTION || command[0] === FORMAT_DECIDE) return true
  const hasFlag = command[0] === FORMAT_OPERATIONS || command[0] === FORMAT_LIMITED_OPERATIONS
  return hasFlag && ((command[1] as number) & FLAG_ATOMIC) !== 0
}

/** The range epoch a command was routed by, without decoding the rest; undefined when the bytes are too short. */
export function commandRangeEpoch(command: Uint8Array): number | undefined {
  if (command.length < HEADER_BYTES) return undefined
  return new ByteReader(command, 2).u32()
}

/** Whether the bytes may be a command of another release: its format is not known, or says of itself what is not. Too few bytes are nobody's. */
export function isForeignCommand(bytes: Uint8Array): boolean {
  if (bytes.length < HEADER_BYTES) return false
  const flags = bytes[1] as number
  switch (bytes[0]) {
    case FORMAT_OPERATIONS:
    case FORMAT_LIMITED_OPERATIONS:
      return flags > (FLAG_ATOMIC | FLAG_READS)
    case FORMAT_EXPIRE:
      return flags > FLAG_METADATA
    case FORMAT_IDEMPOTENT:
      return flags > FLAG_TRANSACTION
    case FORMAT_TRANSACTION:
      return flags > FLAG_TTL
    case FORMAT_RAISE_REVISION:
      return flags > 0
    case FORMAT_DELETE_RANGE:
      return flags > FLAG_HAS_END
    case FORMAT_PREPARE:
      return flags > 0
    case FORMAT_DECIDE:
      return flags > (FLAG_COMMIT | FLAG_DECIDE_ONCE)
    case FORMAT_FINISH:
      return flags > FLAG_COMMIT
    case FORMAT_WATCHED:
      return flags > FLAG_WITH_PREVIOUS
    default:
      return true
  }
}

/** Values are parts of the input. Every limit is checked, so whatever comes out can be applied. */
export function decodeKvCommand(bytes: Uint8Array): KvCommand | MalformedCommand {
  if (bytes.length < HEADER_BYTES) return malformed(`${bytes.length} bytes are no command`)
  switch (bytes[0]) {
    case FORMAT_OPERATIONS:
      return decodeOperations(bytes, false)
    case FORMAT_LIMITED_OPERATIONS:
      return decodeOperations(bytes, true)
    case FORMAT_DELETE_RANGE:
      return decodeDeleteRange(bytes)
    case FORMAT_EXPIRE:
      return orMalformed(decodeExpire(bytes))
    case FORMAT_WATCHED:
      return decodeWatched(bytes)
    case FORMAT_IDEMPOTENT:
      return decodeRepeatable(bytes)
    case FORMAT_TRANSACTION:
      return orMalformed(decodeTransaction(bytes))
    case FORMAT_PREPARE:
      return orMalformed(decodePrepare(bytes))
    case FORMAT_DECIDE:
      return orMalformed(decodeDecide(bytes))
    case FORMAT_FINISH:
      return orMalformed(decodeFinish(bytes))
    case FORMAT_RAISE_REVISION:
      return decodeRaise(bytes)
    default:
      return malformed(`unknown format ${bytes[0]}`)
  }
}

function decodeOperations(bytes: Uint8Array, isLimited: boolean): KvCommand | MalformedCommand {
  const flags = bytes[1] as number
  if (flags > (FLAG_ATOMIC | FLAG_READS)) return malformed(`unknown flags ${flags}`)
  const reader = new ByteReader(bytes, 2)
  const rangeEpoch = reader.u32()
  const count = reader.u16()
  const lifetimesFromMs = isLimited ? reader.u48() : undefined
  if (count > LIMITS.batchOpsMax) return malformed(`${count} operations, at most ${LIMITS.batchOpsMax}`)
  const operations: KvOperation[] = []
  let dataBytes = 0
  let reads = false
  let hasLifetime = false
  for (let i = 0; i < count; i++) {
    const operation = readOperation(reader, isLimited)
    if (typeof operation === 'string') return malformed(`operation ${i}: ${operation}`)
    hasLifetime ||= isLimited && ttlOf(operation) !== undefined
    dataBytes += dataBytesOf(operation)
    reads ||= needsRecord(operation)
    operations.push(operation)
  }
  if (!reader.isComplete) return malformed('the length does not fit the contents')
  if (dataBytes > LIMITS.batchBytesMax) return malformed(`${dataBytes} bytes of keys and values`)
  if (reads !== ((flags & FLAG_READS) !== 0)) return malformed('the flag for reads is wrong')
  if (hasLifetime !== isLimited) return malformed('the format is that of lifetimes, and there is none')
  const atomic = (flags & FLAG_ATOMIC) !== 0
  if (lifetimesFromMs === undefined) return { kind: 'operations', rangeEpoch, atomic, operations }
  return { kind: 'operations', rangeEpoch, atomic, operations, lifetimesFromMs }
}

function decodeDeleteRange(bytes: Uint8Array): KvCommand | MalformedCommand {
  const flags = bytes[1] as number
  if (flags > FLAG_HAS_END) return malformed(`unknown flags ${flags}`)
  const reader = new ByteReader(bytes, 2)
  const rangeEpoch = reader.u32()
  const keysMax = reader.u16()
  const startBytes = reader.u16()
  const endBytes = reader.u16()
  if (keysMax < 1 || keysMax > LIMITS.rangeDeleteKeysMax) return malformed(`a range delete of ${keysMax} keys`)
  if (startBytes > BOUND_BYTES_MAX) return malformed(`start of ${startBytes} bytes`)
  if (endBytes > BOUND_BYTES_MAX) return malformed(`end of ${endBytes} bytes`)
  const start = reader.latin1(startBytes)
  const end = reader.latin1(endBytes)
  if (!reader.isComplete) return malformed('the length does not fit the contents')
  if (flags === 0 && endBytes > 0) return malformed('an end that the flags deny')
  return { kind: 'delete-range', rangeEpoch, start, end: flags === FLAG_HAS_END ? end : undefined, keysMax }
}

function decodeWatched(bytes: Uint8Array): KvCommand | MalformedCommand {
  const flags = bytes[1] as number
  if (flags > FLAG_WITH_PREVIOUS) return malformed(`unknown flags ${flags}`)
  const reader = new ByteReader(bytes, 2)
  const rangeEpoch = reader.u32()
  if (reader.u16() !== 0 || !reader.isComplete) return malformed('the length does not fit the contents')
  return { kind: 'watched', rangeEpoch, withPrevious: flags === FLAG_WITH_PREVIOUS }
}

function decodeRaise(bytes: Uint8Array): KvCommand | MalformedCommand {
  if (bytes[1] !== 0) return malformed(`unknown flags ${bytes[1]}`)
  const reader = new ByteReader(bytes, 2)
  const rangeEpoch = reader.u32()
  const isZero = reader.u16() === 0
  const revision = reader.u53()
  if (!isZero || !reader.isComplete) return malformed('the length does not fit the contents')
  if (revision > LIMITS.raisedRevisionMax) return malformed(`revision ${revision}, at most ${LIMITS.raisedRevisionMax}`)
  return { kind: 'raise-revision', rangeEpoch, revision }
}

function decodeRepeatable(bytes: Uint8Array): KvCommand | MalformedCommand {
  const decoded = decodeIdempotent(bytes)
  if (typeof decoded === 'string') return malformed(decoded)
  const { rangeEpoch, once, proposedMs } = decoded
  const command = decodeKvCommand(decoded.inner)
  if (command.kind === 'malformed') return command
  if (command.kind !== 'operations' && command.kind !== 'transaction' && command.kind !== 'delete-range')
    return malformed(`${command.kind}, repeated`)
  if (command.rangeEpoch !== rangeEpoch) return malformed(`range epochs ${rangeEpoch} and ${command.rangeEpoch}`)
  if (command.kind === 'delete-range' && command.end !== undefined && command.end <= command.start)
    return malformed('an empty range has no place for what became of it')
  const parts = command.kind === 'operations' && !command.atomic ? command.operations : []
  const writes = parts.filter(({ kind }) => kind !== 'get').length
  if (once.positions.length !== writes) return malformed(`${once.positions.length} positions of ${writes} writes`)
  if (command.kind === 'delete-range' || command.lifetimesFromMs === undefined)
    return { kind: 'once', rangeEpoch, once, proposedMs, command }
  if (command.lifetimesFromMs !== 0) return malformed('two moments from which lifetimes count')
  return { kind: 'once', rangeEpoch, once, proposedMs, command: extended(command, { lifetimesFromMs: proposedMs }) }
}

function orMalformed(command: KvCommand | string): KvCommand | MalformedCommand {
  return typeof command === 'string' ? malformed(command) : command
}

function malformed(reason: string): MalformedCommand {
  return { kind: 'malformed', reason }
}
