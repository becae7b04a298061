/**
 * The state machine of a data shard. Besides the records, its state consists of a revision counter, the highest cluster
 * time seen in its log, and the lock table. It rejects commands routed with an old range epoch. On a split or merge,
 * every replica restores a new machine from the old state at the same log index.
 *
 * - Revisions: each put and each deletion of an existing key takes the next revision. Failed conditions and no-ops take
 *   none. A split copies the counter and a merge takes the larger one, so a key never repeats a revision, even after
 *   deletion. The touches of a flagged command together take one revision, which no record carries.
 * - Locks: a command that conflicts with a cross-shard transaction has no effect (`txn/participant.ts`).
 * - Idempotency: a write and its deduplication record are stored by the same entry (`idempotency/`).
 * - TTLs: a record stays visible until an `expire` command with its exact expiry time deletes it. A key that was
 *   rewritten or touched therefore survives, and replicas agree regardless of their clocks.
 */

import {
  isMetadataRow,
  LIMITS,
  ownerOfRow,
  present,
  rangeContains,
  revisionFloor,
  unreachable,
} from '../../base/index.ts'
import type { SortedRun } from '../../storage/index.ts'
import type { FoundKey, MachineData, Needs, StateMachine, TransactionStep } from '../machine.ts'
import {
  commandNeedsTime,
  commandPuts,
  commandReads,
  decodeKvCommand,
  isForeignCommand,
  transactionStepOf,
  withClusterTime,
} from './command.ts'
import { addNeeds } from './command-needs.ts'
import { type DecodedCommand, DecodedCommands } from './decoded-commands.ts'
import { hasReadLimit, hasTouchRevision, needsExtendedFlag } from './extended-commands.ts'
import { applyIdempotent, dedupRowsOf, type WriteExecutor } from './idempotency/apply.ts'
import { recordsOfBlock } from './ingest-command.ts'
import { encodeState, readState } from './machine-state.ts'
import { limitedBytesOf, OVERSIZED, valueKeysOf } from './read-limit.ts'
import { recordExpiry } from './record.ts'
import { forgetDue, RecordWriter } from './record-writer.ts'
import { comparisonOf } from './txn/early-validation.ts'
import { deletable, operationsConflict, transactionConflict } from './txn/lock-conflicts.ts'
import type { LockSet } from './txn/lock-set.ts'
import { clipLockSet, type LockConflict, LockTable } from './txn/lock-table.ts'
import { Participant } from './txn/participant.ts'
import { firstInvalidRead } from './txn/read-set.ts'
import type { Comparison, KvCommand, KvIdempotentWrite, KvResult, KvTransaction } from './types.ts'

/** The fields of the shard descriptor that the machine needs. */
export interface KvShard {
  readonly start: string
  readonly end: string | undefined
  readonly epoch: { readonly range: number }
}

const STALE_EPOCH: KvResult = { kind: 'stale-epoch' }
const DONE: KvResult = { kind: 'operations', results: [] }

const UNSTAMPED: KvResult = { kind: 'malformed', reason: 'the leader has not set the command time' }

export class KvMachine implements StateMachine<KvResult> {
  readonly #shard: KvShard
  readonly #writer: RecordWriter
  readonly #participant: Participant
  #clockMs: number
  readonly #decoded = new DecodedCommands()
  /** Executes idempotent writes that have no deduplication record yet. */
  readonly #executor: WriteExecutor = {
    whole: (command, data) => this.#write(command, data),
    single: (operation, data) => this.#writer.operation(operation, data),
    rejection: (operations) => {
      if (this.#writer.isOversized && operations.length > 0) return OVERSIZED
      const { locks } = this.#participant
      const conflict = locks && operationsConflict(operations, locks)
      return conflict && { kind: 'locked', ...conflict }
    },
  }

  /** `holds` may extend beyond the shard after a split, and are clipped to its range. */
  constructor(shard: KvShard, revision = 0, clockMs = 0, holds: readonly LockSet[] = []) {
    this.#shard = shard
    this.#writer = new RecordWriter(revision)
    this.#participant = new Participant(
      this.#writer,
      lockTableOf(holds.flatMap((lockSet) => clipLockSet(lockSet, shard) ?? [])),
    )
    this.#clockMs = clockMs
  }

  /** Restores a machine from the output of `save`, or returns the reason why the bytes are invalid. */
  static restore(
    saved: Uint8Array,
    shard: KvShard,
  ): KvMachine | { readonly kind: 'malformed'; readonly reason: string } {
    const state = readState(saved)
    if (state !== undefined) return new KvMachine(shard, state.revision, state.clockMs, state.holds)
    return { kind: 'malformed', reason: `invalid key-value state of format ${saved[0]} (${saved.length} bytes)` }
  }

  /** The revision of the last applied write, 0 before the first. */
  get revision(): number {
    return this.#writer.revision
  }

  get clockMs(): number {
    return this.#clockMs
  }

  /** Undefined while no locks are held. */
  get locks(): LockTable | undefined {
    return this.#participant.locks
  }

  /** Merges a neighbour's state: takes the higher revision and clock, and the union of the locks. */
  absorb(saved: Uint8Array): void {
    const { revision, clockMs, holds } = present(readState(saved), "the merged shard's state in a supported format")
    this.#writer.revision = Math.max(this.#writer.revision, revision)
    this.#clockMs = Math.max(this.#clockMs, clockMs)
    this.#participant.locks = lockTableOf([...(this.#participant.locks?.holds ?? []), ...holds])
  }

  skipAhead(wallMs: number): void {
    this.#writer.revision = revisionFloor(this.#writer.revision, wallMs)
  }

  valueKeys(command: Uint8Array): readonly string[] {
    return valueKeysOf(command)
  }

  needsTime(command: Uint8Array): boolean {
    return commandNeedsTime(command)
  }

  stamped(command: Uint8Array, ttlStartMs: number): Uint8Array {
    return withClusterTime(command, ttlStartMs)
  }

  unknown(command: Uint8Array): string | undefined {
    if (!isForeignCommand(command)) return undefined
    return `a command of format ${command[0]} with flags ${command[1]} is unknown to this release; upgrade this store`
  }

  transactionStep(command: Uint8Array): TransactionStep | undefined {
    return transactionStepOf(command)
  }

  comparison(command: Uint8Array): Comparison | undefined {
    return comparisonOf(command)
  }

  grows(command: Uint8Array): boolean {
    return commandPuts(command)
  }

  /**
   * Declares the data that `command` reads. Earlier commands of the same turn may not be applied yet, so this depends
   * only on the command, unless it sets `isOfState`.
   */
  needs(command: Uint8Array, needs: Needs): void {
    if (!commandReads(command)) return
    if (hasReadLimit(command)) needs.isLimited = true
    addNeeds(this.#decoded.ahead(command), needs, this.#participant)
  }

  apply(command: Uint8Array, data: MachineData): KvResult {
    // `needs` does not decode commands without reads, so they are not cached.
    const decoded = commandReads(command) ? this.#decoded.take(command) : decodeKvCommand(command)
    if (hasReadLimit(command)) this.#writer.isOversized = this.#exceedsReadLimit(decoded, data)
    const result = this.#apply(decoded, data)
    if (this.#writer.hasTouched && hasTouchRevision(command)) this.#writer.nextRevision()
    this.#writer.endCommand()
    return result
  }

  #exceedsReadLimit(decoded: DecodedCommand, data: MachineData): boolean {
    const needs: Needs = { keys: [], heads: [], ranges: [] }
    addNeeds(decoded, needs, this.#participant)
    let bytes = 0
    for (const key of needs.keys) {
      bytes += limitedBytesOf(key, data.get(key))
      if (bytes > LIMITS.commandReadBytesMax) return true
    }
    return false
  }

  #apply(decoded: DecodedCommand, data: MachineData): KvResult {
    switch (decoded.kind) {
      case 'malformed':
        return decoded
      case 'delete-range':
      case 'operations':
      case 'transaction':
        return this.#write(decoded, data)
      case 'prepare':
      case 'decide':
        return this.#twoPhaseStep(decoded, data)
      case 'finish':
        return decoded.rangeEpoch === this.#shard.epoch.range
          ? this.#participant.finish(decoded, this.#clockMs, data)
          : STALE_EPOCH
      case 'ingest':
        return this.#ingest(decoded, data)
      case 'expire':
        return this.#expire(decoded, data)
      case 'watched':
        if (decoded.rangeEpoch !== this.#shard.epoch.range) return STALE_EPOCH
        data.keepChanges(decoded.withPrevious)
        return DONE
      case 'raise-revision':
        if (decoded.rangeEpoch !== this.#shard.epoch.range) return STALE_EPOCH
        this.#writer.revision = Math.max(this.#writer.revision, decoded.revision)
        return DONE
      case 'once':
        return this.#idempotentWrite(decoded, data)
      default:
        return unreachable(decoded)
    }
  }

  save(): Uint8Array {
    return this.saveLater()()
  }

  saveLater(): () => Uint8Array {
    const { revision } = this.#writer
    const clockMs = this.#clockMs
    const holds = this.#participant.locks?.holds
    return () => encodeState(revision, clockMs, holds)
  }

  #covers(key: string): boolean {
    return rangeContains(this.#shard, key)
  }

  /** Whether the command has the current range epoch and all of its keys are in the shard. */
  #isRoutedCorrectly(command: KvIdempotentWrite): boolean {
    if (command.rangeEpoch !== this.#shard.epoch.range) return false
    if (command.kind === 'delete-range')
      return (command.end !== undefined && command.end <= command.start) || this.#coversRange(command)
    if (command.kind === 'transaction') return this.#coversTransaction(command)
    for (const { key } of command.operations) if (!this.#covers(key)) return false
    return true
  }

  #coversTransaction({ operations, checks, ranges }: KvTransaction): boolean {
    for (const { key } of operations) if (!this.#covers(key)) return false
    for (const { key } of checks) if (!this.#covers(key)) return false
    return ranges.every((range) => this.#coversRange(range))
  }

  #coversRange(range: Pick<KvShard, 'start' | 'end'>): boolean {
    const { start, end } = this.#shard
    return range.start >= start && (end === undefined || (range.end !== undefined && range.end <= end))
  }

  #idempotentWrite(idempotent: KvCommand & { kind: 'once' }, data: MachineData): KvResult {
    const { command, proposedMs } = idempotent
    if (!this.#isRoutedCorrectly(command)) return STALE_EPOCH
    if (proposedMs === 0) return UNSTAMPED
    this.#advanceClock(proposedMs)
    this.#writer.ttlStartMs = proposedMs
    const result = applyIdempotent(idempotent, this.#clockMs, data, this.#executor)
    if (result !== OVERSIZED) return result
    // The values may have grown since an earlier attempt was applied.
    const isRetry = dedupRowsOf(idempotent).some((row) => row !== undefined && data.get(row) !== undefined)
    return isRetry ? { ...OVERSIZED, oversized: 'unknown' } : result
  }

  /** Applies `prepare` or `decide` of a two-phase commit. */
  #twoPhaseStep(command: KvCommand & { kind: 'prepare' | 'decide' }, data: MachineData): KvResult {
    const { rangeEpoch, proposedMs, attempt } = command
    const transaction = command.kind === 'prepare' ? command.transaction : command.commit?.transaction
    if (rangeEpoch !== this.#shard.epoch.range) return STALE_EPOCH
    if (transaction !== undefined && !this.#coversTransaction(transaction)) return STALE_EPOCH
    if (command.kind === 'decide' && !this.#covers(attempt.home)) return STALE_EPOCH
    // An abort does not require cluster time.
    if (proposedMs === 0 && transaction !== undefined) return UNSTAMPED
    this.#advanceClock(proposedMs)
    this.#writer.ttlStartMs = proposedMs
    if (command.kind === 'prepare') return this.#participant.prepare(command, this.#clockMs, data)
    return this.#participant.decide(command, this.#clockMs, data)
  }

  #write(command: KvIdempotentWrite, data: MachineData): KvResult {
    if (!this.#isRoutedCorrectly(command)) return STALE_EPOCH
    if (command.kind === 'delete-range') return this.#deleteRange(command, data)
    const { locks } = this.#participant
    const conflict = locks && conflictWith(command, locks)
    if (conflict !== undefined) return { kind: 'locked', ...conflict }
    const { ttlStartMs, operations } = command
    if (ttlStartMs !== undefined) {
      if (ttlStartMs === 0) return UNSTAMPED
      this.#writer.ttlStartMs = ttlStartMs
      this.#advanceClock(ttlStartMs)
    }
    if (command.kind === 'transaction') return this.#transaction(command, data)
    return command.atomic ? this.#writer.atomic(operations, data) : this.#writer.each(operations, data)
  }

  #transaction(transaction: KvTransaction, data: MachineData): KvResult {
    if (this.#writer.isOversized) return OVERSIZED
    const index = firstInvalidRead(transaction, data)
    return index === undefined ? this.#writer.atomic(transaction.operations, data) : { kind: 'conflict', index }
  }

  #ingest(command: KvCommand & { kind: 'ingest' }, data: MachineData): KvResult {
    const { rangeEpoch, block, ttlStartMs } = command
    const [start, last] = [present(block.keys[0], 'a key'), present(block.keys.at(-1), 'a key')]
    if (rangeEpoch !== this.#shard.epoch.range || !this.#covers(start) || !this.#covers(last)) return STALE_EPOCH
    const conflict = this.#participant.locks?.againstAny(block.keys, 'write')
    if (conflict !== undefined) return { kind: 'locked', ...conflict }
    if (ttlStartMs === 0) return UNSTAMPED
    if (ttlStartMs !== undefined) this.#advanceClock(ttlStartMs)
    const firstRevision = this.#writer.reserveRevisions(block.keys.length)
    data.writeRun(recordsOfBlock(command, firstRevision), firstRevision)
    return DONE
  }

  #deleteRange(command: KvCommand & { kind: 'delete-range' }, data: MachineData): KvResult {
    const { start, end, keysMax } = command
    if (end !== undefined && end <= start) return { kind: 'delete-range', deleted: 0, more: false }
    const keys = present(data.found[0], 'the keys of a range')
    const { count: deleted, conflict } = deletable(command, keys, this.#participant.locks)
    if (conflict !== undefined && deleted === 0) return { kind: 'locked', ...conflict }
    // Stale expiry index entries would delay other keys' expiry. The original command leaves them, and cannot change.
    const removed = keys.slice(0, deleted)
    if (needsExtendedFlag(command)) for (const { key, head } of removed) forgetDue(key, head, data)
    if (deleted > 0) data.writeRun(deletionsOf(removed), this.#writer.reserveRevisions(deleted))
    if (conflict === undefined && keys.length <= keysMax) return { kind: 'delete-range', deleted, more: false }
    return { kind: 'delete-range', deleted, more: true, next: `${keys[deleted - 1]?.key}\0` }
  }

  /** Deletes expired records and stale index entries. Locked keys are skipped and reported with `more`. */
  #expire({ rangeEpoch, clockMs, rows }: KvCommand & { kind: 'expire' }, data: MachineData): KvResult {
    if (rangeEpoch !== this.#shard.epoch.range) return STALE_EPOCH
    for (const { key } of rows) if (!this.#covers(ownerOfRow(key))) return STALE_EPOCH
    this.#advanceClock(clockMs)
    let deleted = 0
    let more = false
    for (const { key, dueMs } of rows) {
      if (this.#participant.locks?.against(key, 'write') !== undefined) {
        more = true
        continue
      }
      const stored = data.get(key)
      const isDue = stored !== undefined && recordExpiry(stored) === dueMs
      data.forgetDue(key, dueMs)
      if (!isDue) continue
      if (isMetadataRow(key)) data.deleteMetadata(key)
      else data.delete(key, this.#writer.nextRevision(), true)
      deleted++
    }
    return { kind: 'delete-range', deleted, more }
  }

  /** Advances the shard's clock, which is monotonic even if cluster time is not. */
  #advanceClock(clockMs: number): void {
    if (clockMs > this.#clockMs) this.#clockMs = clockMs
  }
}

function deletionsOf(found: readonly FoundKey[]): SortedRun {
  const keys = found.map(({ key }) => key)
  const deletedBytes = found.reduce((sum, { recordBytes = 0 }) => sum + recordBytes, 0)
  return {
    keys,
    bytes: keys.reduce((sum, key) => sum + key.length, 0),
    deletedBytes,
    mayExpire: false,
    valueAt: deletion,
  }
}

function deletion(): null {
  return null
}

function lockTableOf(holds: readonly LockSet[]): LockTable | undefined {
  return holds.length === 0 ? undefined : new LockTable(holds)
}

function conflictWith(
  command: KvCommand & { kind: 'operations' | 'transaction' },
  locks: LockTable,
): LockConflict | undefined {
  return command.kind === 'transaction'
    ? transactionConflict(command, locks)
    : operationsConflict(command.operations, locks)
}
