/**
 * The state machine of a data shard: applies key-value commands to the shard's records. Its own state is a counter, the revision
 * of the last applied write, the latest moment of the cluster's clock that a command has named, and who holds which keys. It knows the shard's range and epoch only to refuse what was routed by an older picture; where they change, the
 * store restores a new machine from the old one's state in that very place of the log, so that every replica decides alike.
 *
 * Revisions: each put, each delete of a present key and each key of a range delete takes the next number. A failed condition, an
 * aborted command and the delete of an absent key take none. A split copies the counter, a merge continues from the
 * larger one: two writes of one key never share a revision, also when the key was deleted in between. `raise-revision` lets some out.
 *
 * Keys that transactions over several shards hold are left alone by everybody else (`parts.ts`).
 *
 * Writes that may be repeated leave what became of them beside their keys, in the same entry (`outcome.ts`). A repetition finds it there and changes nothing.
 *
 * Lifetimes: a record says when it is to go, and goes by `expire` alone, which names that moment. So a key that was written or touched since stays, and what is in the log decides, on all
 * replicas alike, whatever their clocks say. Until then it is there for everybody.
 */
import { isSideRow, KeyMap, ownerOfRow, present, revisionFloor, unreachable } from '../../base/index.ts'
import type { MachineData, Needs, StateMachine, TransactionStep } from '../machine.ts'
import { brokenCheck, needRanges } from './checks.ts'
import {
  commandFormat,
  commandNeedsTime,
  commandPuts,
  commandReads,
  decodeKvCommand,
  isForeignCommand,
  transactionStepOf,
  withLifetimesFrom,
} from './command.ts'
import { comparisonOf } from './comparison.ts'
import { decisionRow } from './decision.ts'
import { type DecodedCommand, DecodedCommands } from './decoded-commands.ts'
import type { KvHold } from './hold.ts'
import { cutHold, LockTable, type Met } from './lock-table.ts'
import { encodeState, readState } from './machine-state.ts'
import { deletable, obstacleToOperations, obstacleToTransaction } from './obstacles.ts'
import { applyOnce, outcomeRowsOf, type Performer } from './once.ts'
import { needsRecord } from './operation-codec.ts'
import { outcomeRow } from './outcome.ts'
import { Parts } from './parts.ts'
import { recordDue } from './record.ts'
import { RecordWriter } from './record-writer.ts'
import type { Comparison, KvCheck, KvCommand, KvOperation, KvRepeatable, KvResult, KvTransaction } from './types.ts'

/** What the machine wants to know of its shard. */
export interface KvShard {
  readonly start: string
  readonly end: string | undefined
  readonly epoch: { readonly range: number }
}

const STALE_EPOCH: KvResult = { kind: 'stale-epoch' }
const DONE: KvResult = { kind: 'operations', results: [] }

const UNSTAMPED: KvResult = { kind: 'malformed', reason: 'nobody has said from when on its lifetimes count' }

export class KvMachine implements StateMachine<KvResult> {
  readonly #shard: KvShard
  readonly #writer: RecordWriter
  readonly #parts: Parts
  #clockMs: number
  readonly #decoded = new DecodedCommands()
  /** For writes that may be repeated: what they do when they have not happened yet. */
  readonly #performer: Performer = {
    whole: (command, data) => this.#repeatable(command, data),
    single: (operation, data) => this.#writer.operation(operation, data),
    refusal: (operations) => {
      const { locks } = this.#parts
      const met = locks && obstacleToOperations(operations, locks)
      return met && { kind: 'locked', ...met }
    },
  }

  /** `holds`: what is locked, here or elsewhere. */
  constructor(shard: KvShard, revision = 0, clockMs = 0, holds: readonly KvHold[] = []) {
    this.#shard = shard
    this.#writer = new RecordWriter(revision)
    this.#parts = new Parts(this.#writer, lockTableOf(holds.flatMap((hold) => cutHold(hold, shard) ?? [])))
    this.#clockMs = clockMs
  }

  /** The machine as `save` described it, or why the bytes describe none. */
  static restore(
    saved: Uint8Array,
    shard: KvShard,
  ): KvMachine | { readonly kind: 'malformed'; readonly reason: string } {
    const state = readState(saved)
    if (state !== undefined) return new KvMachine(shard, state.revision, state.clockMs, state.holds)
    return { kind: 'malformed', reason: `${saved.length} bytes of format ${saved[0]} are no key-value state` }
  }

  /** The revision of the last applied write, 0 before the first. */
  get revision(): number {
    return this.#writer.revision
  }

  get clockMs(): number {
    return this.#clockMs
  }

  /** Undefined while nothing is. */
  get locks(): LockTable | undefined {
    return this.#parts.locks
  }

  /** Goes on from the larger revision, since any key may have been written with it, and from the later moment. What is locked there stays so. */
  absorb(saved: Uint8Array): void {
    const { revision, clockMs, holds } = present(readState(saved), "a neighbour's state in a format this version knows")
    this.#writer.revision = Math.max(this.#writer.revision, revision)
    this.#clockMs = Math.max(this.#clockMs, clockMs)
    this.#parts.locks = lockTableOf([...(this.#parts.locks?.holds ?? []), ...holds])
  }

  skipAhead(wallMs: number): void {
    this.#writer.revision = revisionFloor(this.#writer.revision, wallMs)
  }

  format(command: Uint8Array): number {
    return commandFormat(command)
  }

  needsTime(command: Uint8Array): boolean {
    return commandNeedsTime(command)
  }

  stamped(command: Uint8Array, lifetimesFromMs: number): Uint8Array {
    return withLifetimesFrom(command, lifetimesFromMs)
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
   * Says what `command` reads. A function of the command alone and not of the shard, because an earlier command of the same turn
   * may still change the shard; where that is not possible, it says so.
   */
  needs(command: Uint8Array, needs: Needs): void {
    if (!commandReads(command)) return
    const decoded = this.#decoded.ahead(command)
    if (decoded.kind !== 'once') {
      this.#needs(decoded, needs)
      return
    }
    for (const row of outcomeRowsOf(decoded)) if (row !== undefined) needs.keys.push(row)
    const { command: asked } = decoded
    // Also what the command itself writes before: it may have done so already, and does not do it again.
    if (asked.kind === 'operations') addReads(asked.operations, needs, true)
    else this.#needs(asked, needs)
  }

  #needs(decoded: Exclude<DecodedCommand, { kind: 'once' }>, needs: Needs): void {
    switch (decoded.kind) {
      case 'malformed':
        return
      case 'delete-range':
        // One more than it may remove, to know whether something is left.
        needs.ranges.push({ start: decoded.start, end: decoded.end, itemsMax: decoded.keysMax + 1, isWritten: true })
        return
      case 'operations':
        addReads(decoded.operations, needs)
        return
      case 'transaction':
        needTransaction(decoded, needs)
        return
      case 'prepare':
        needTransaction(decoded.transaction, needs)
        return
      case 'decide':
        needs.keys.push(decisionRow(decoded.attempt))
        if (decoded.commit !== undefined) needTransaction(decoded.commit.transaction, needs)
        if (decoded.commit?.once !== undefined)
          needs.keys.push(outcomeRow(decoded.attempt.home, 0, decoded.commit.once.key))
        return
      case 'finish':
        this.#parts.needsOfFinish(decoded, needs)
        return
      case 'expire':
        // Each once: a key may have had several lifetimes that are over.
        for (const key of new Set(decoded.rows.map((row) => row.key))) needs.heads.push(key)
        return
      case 'watched':
      case 'raise-revision':
        return
      default:
        unreachable(decoded)
    }
  }

  apply(command: Uint8Array, data: MachineData): KvResult {
    // Nobody has looked into what reads nothing.
    const decoded = commandReads(command) ? this.#decoded.take(command) : decodeKvCommand(command)
    switch (decoded.kind) {
      case 'malformed':
        return decoded
      case 'delete-range':
      case 'operations':
      case 'transaction':
        return this.#repeatable(decoded, data)
      case 'prepare':
      case 'decide':
        return this.#part(decoded, data)
      case 'finish':
        return decoded.rangeEpoch === this.#shard.epoch.range ? this.#parts.finish(decoded, data) : STALE_EPOCH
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
        return this.#once(decoded, data)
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
    const holds = this.#parts.locks?.holds
    return () => encodeState(revision, clockMs, holds)
  }

  #covers(key: string): boolean {
    const { start, end } = this.#shard
    return key >= start && (end === undefined || key < end)
  }

  /** Whether the command was routed by the shard as it is. */
  #isMeant(command: KvRepeatable): boolean {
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

  #once(repeatable: KvCommand & { kind: 'once' }, data: MachineData): KvResult {
    const { command, proposedMs } = repeatable
    if (!this.#isMeant(command)) return STALE_EPOCH
    if (proposedMs === 0) return UNSTAMPED
    this.#passed(proposedMs)
    this.#writer.lifetimesFromMs = proposedMs
    return applyOnce(repeatable, this.#clockMs, data, this.#performer)
  }

  /** A step of a transaction over several shards. */
  #part(command: KvCommand & { kind: 'prepare' | 'decide' }, data: MachineData): KvResult {
    const { rangeEpoch, proposedMs, attempt } = command
    const transaction = command.kind === 'prepare' ? command.transaction : command.commit?.transaction
    if (rangeEpoch !== this.#shard.epoch.range) return STALE_EPOCH
    if (transaction !== undefined && !this.#coversTransaction(transaction)) return STALE_EPOCH
    if (command.kind === 'decide' && !this.#covers(attempt.home)) return STALE_EPOCH
    // An abort needs no time.
    if (proposedMs === 0 && transaction !== undefined) return UNSTAMPED
    this.#passed(proposedMs)
    this.#writer.lifetimesFromMs = proposedMs
    if (command.kind === 'prepare') return this.#parts.prepare(command, this.#clockMs, data)
    return this.#parts.decide(command, this.#clockMs, data)
  }

  #repeatable(command: KvRepeatable, data: MachineData): KvResult {
    if (!this.#isMeant(command)) return STALE_EPOCH
    if (command.kind === 'delete-range') return this.#deleteRange(command, data)
    const { locks } = this.#parts
    const met = locks && obstacleTo(command, locks)
    if (met !== undefined) return { kind: 'locked', ...met }
    const { lifetimesFromMs, operations } = command
    if (lifetimesFromMs !== undefined) {
      if (lifetimesFromMs === 0) return UNSTAMPED
      this.#writer.lifetimesFromMs = lifetimesFromMs
      this.#passed(lifetimesFromMs)
    }
    if (command.kind === 'transaction') return this.#transaction(command, data)
    return command.atomic ? this.#writer.atomic(operations, data) : this.#writer.each(operations, data)
  }

  #transaction(transaction: KvTransaction, data: MachineData): KvResult {
    const index = brokenCheck(transaction, data)
    return index === undefined ? this.#writer.atomic(transaction.operations, data) : { kind: 'conflict', index }
  }

  #deleteRange(command: KvCommand & { kind: 'delete-range' }, data: MachineData): KvResult {
    const { start, end, keysMax } = command
    if (end !== undefined && end <= start) return { kind: 'delete-range', deleted: 0, more: false }
    const keys = present(data.found[0], 'the keys of a range')
    const { count: deleted, met } = deletable(command, keys, this.#parts.locks)
    if (met !== undefined && deleted === 0) return { kind: 'locked', ...met }
    for (let i = 0; i < deleted; i++) {
      data.delete(present(keys[i], `key ${i}`).key, this.#writer.nextRevision())
    }
    if (met === undefined && keys.length <= keysMax) return { kind: 'delete-range', deleted, more: false }
    return { kind: 'delete-range', deleted, more: true, next: `${keys[deleted - 1]?.key}\0` }
  }

  /** Due rows that name what has gone, or has another lifetime by now, go as well. What a transaction holds is left for later, and then there is more. */
  #expire({ rangeEpoch, clockMs, rows }: KvCommand & { kind: 'expire' }, data: MachineData): KvResult {
    if (rangeEpoch !== this.#shard.epoch.range) return STALE_EPOCH
    for (const { key } of rows) if (!this.#covers(ownerOfRow(key))) return STALE_EPOCH
    this.#passed(clockMs)
    let deleted = 0
    let more = false
    for (const { key, dueMs } of rows) {
      if (this.#parts.locks?.against(key, 'write') !== undefined) {
        more = true
        continue
      }
      const stored = data.get(key)
      const isDue = stored !== undefined && recordDue(stored) === dueMs
      data.forgetDue(key, dueMs)
      if (!isDue) continue
      if (isSideRow(key)) data.deleteBeside(key)
      else data.delete(key, this.#writer.nextRevision(), true)
      deleted++
    }
    return { kind: 'delete-range', deleted, more }
  }

  /** The shard's clock never goes back, whatever the cluster's does. */
  #passed(clockMs: number): void {
    if (clockMs > this.#clockMs) this.#clockMs = clockMs
  }
}

function lockTableOf(holds: readonly KvHold[]): LockTable | undefined {
  return holds.length === 0 ? undefined : new LockTable(holds)
}

function obstacleTo(command: KvCommand & { kind: 'operations' | 'transaction' }, locks: LockTable): Met | undefined {
  return command.kind === 'transaction'
    ? obstacleToTransaction(command, locks)
    : obstacleToOperations(command.operations, locks)
}

function needTransaction(transaction: KvTransaction, needs: Needs): void {
  addReads(transaction.operations, needs, false, transaction.checks)
  needRanges(transaction, needs)
}

/** Each once. */
function addEach(checks: readonly KvCheck[], keys: string[]): void {
  if (checks.length === 1) {
    keys.push((checks[0] as KvCheck).key)
    return
  }
  const seen = new KeyMap<true>()
  for (const { key } of checks) if (seen.set(key, true) === undefined) keys.push(key)
}

/**
 * Keys whose record is read before the command itself has certainly written them, each once. `isRepeated`: what the command writes it may have written already, and does not write again. `checks`: keys whose
 * revisions are compared before.
 */
function addReads(
  operations: readonly KvOperation[],
  { keys, heads }: Needs,
  isRepeated = false,
  checks: readonly KvCheck[] = [],
): void {
  const [only] = operations
  if (operations.length === 1 && only !== undefined && checks.length === 0) {
    if (needsRecord(only)) keys.push(only.key)
    return
  }
  if (checks.length > 0 && !operations.some(needsRecord)) {
    // Nearly every transaction: it writes what it has read.
    addEach(checks, heads)
    return
  }
  const whole = new Set<string>()
  const compared = new Set(checks.map(({ key }) => key))
  const written = new Set<string>()
  for (const operation of operations) {
    const { kind, key } = operation
    if (written.has(key)) continue
    if (kind === 'get' || kind === 'touch') whole.add(key)
    else if (needsRecord(operation)) compared.add(key)
    if (kind === 'put' && operation.condition.kind === 'none' && !isRepeated) written.add(key)
  }
  for (const key of whole) keys.push(key)
  for (const key of compared) if (!whole.has(key)) heads.push(key)
}
