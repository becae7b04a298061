/**
 * One transaction in several shards, as each of them sees it. The router that commits it has every shard but one `prepare` its part: what was read and will be written is locked, and what will be
 * written lies ready beside its keys. Then the shard of the home key decides: the entry that writes its part also says that the attempt is committed, and that is the moment at which all of it
 * happens. `finish` makes what lies ready into records, or drops it, and ends the locks.
 *
 * A request that finds a lock has the home shard asked. So it must never forget a decision that somebody may still need, and a decision must never be taken for that of another time:
 *  1. A part is known by the number that its shard gave it. A `prepare` that comes again after its part was given up gets another one, which no decision names.
 *  2. An aborted attempt is remembered until its deadline, and from then on `decide` does not commit any more, by the clock of the log that also deletes the row.
 */
import type { Key } from '../../../shard-map/index.ts'
import { appended, LIMITS, NONE } from '../../base/index.ts'
import type { MachineData, Needs } from '../machine.ts'
import { brokenCheck } from './checks.ts'
import { decisionRow, decodeDecision, encodeDecision } from './decision.ts'
import { type KvHold, newHold } from './hold.ts'
import { KeptRecord } from './kept-record.ts'
import { holdBytes } from './lock-codec.ts'
import { LockTable } from './lock-table.ts'
import type { KvAttempt, KvHolder, KvPartName } from './lock-types.ts'
import { modesOf, obstacleToTransaction } from './obstacles.ts'
import { isWelcome, KEPT_MS as OUTCOME_KEPT_MS } from './once.ts'
import { decodeOutcome, encodeOutcome, outcomeRow } from './outcome.ts'
import { currentRevision, recordDue, withRevision } from './record.ts'
import { forgetDue, type RecordWriter } from './record-writer.ts'
import { decodeStaged, encodeStaged, type StagedWrite, stagedRow } from './staged.ts'
import type { KvCheck, KvCommand, KvCommit, KvOperationResult, KvResult, KvTransaction } from './types.ts'

/** Attempts last ten seconds. A router that names a deadline further away has a wrong idea of the time, and what is remembered for it would be kept for too long. */
const AHEAD_MS_MAX = 60_000
/** Holds keep copies of their records only while that is little memory, and cheap to decide. */
const KEPT_RECORD_BYTES_MAX = 4096
const KEPT_TABLE_BYTES_MAX = 16 * 1024
const KEPT_CHECKS_MAX = 32

type Prepare = KvCommand & { kind: 'prepare' }
type Decide = KvCommand & { kind: 'decide' }
type Finish = KvCommand & { kind: 'finish' }

export class Parts {
  readonly #writer: RecordWriter
  /** Undefined while nothing is held, which is nearly always. */
  locks: LockTable | undefined

  constructor(writer: RecordWriter, locks: LockTable | undefined) {
    this.#writer = writer
    this.locks = locks
  }

  prepare({ attempt, part, transaction }: Prepare, clockMs: number, data: MachineData): KvResult {
    const held = this.locks?.holdOf(attempt.id, part)
    if (held === undefined) {
      const refusal = untimely(attempt, clockMs) ?? this.#busy(transaction, attempt)
      if (refusal !== undefined) return refusal
    }
    const broken = brokenCheck(transaction, data)
    if (broken !== undefined) return { kind: 'conflict', index: broken }
    const draft = this.#writer.draft(transaction.operations, data)
    if (draft.kind === 'aborted') return draft
    const results = draft.results.map(withoutRevision)
    // Asked again: nothing that it was judged by can have changed since.
    if (held !== undefined) return { kind: 'prepared', number: held.holder.number, results }
    const before = this.#writer.revision
    const { id, home, deadlineMs } = attempt
    const holder: KvHolder = { id, home, deadlineMs, part, number: before + 1 }
    const hold = holdOf(holder, transaction)
    if ((this.locks?.bytes ?? 0) + holdBytes(hold) > LIMITS.lockBytesMax) return { kind: 'locks-full' }
    this.#writer.nextRevision()
    this.locks ??= new LockTable()
    this.locks.add(hold)
    const keepsRecords = this.locks.bytes <= KEPT_TABLE_BYTES_MAX && transaction.checks.length <= KEPT_CHECKS_MAX
    for (const written of hold.written) {
      const { key } = written
      const drafted = draft.records.get(key)
      if (drafted === undefined) continue
      const write = stagedOf(drafted, before)
      const record = keepsRecords ? recordToKeep(key, write, transaction.checks, data) : undefined
      if (record === undefined) data.putBeside(stagedRow(key, holder), encodeStaged(write))
      else written.kept = new KeptRecord(key, holder, record, data)
    }
    return { kind: 'prepared', number: holder.number, results }
  }

  decide({ attempt, commit }: Decide, clockMs: number, data: MachineData): KvResult {
    const row = decisionRow(attempt)
    const stored = data.get(row)
    const known = stored && decodeDecision(stored)
    if (known !== undefined) return { kind: 'decided', isCommitted: known.isCommitted, clockMs, results: [] }
    const isOver = clockMs >= attempt.deadlineMs
    if (commit === undefined || isOver) {
      if (!isOver) data.putBeside(row, encodeDecision({ isCommitted: false }, attempt.deadlineMs))
      return { kind: 'decided', isCommitted: false, clockMs, results: [] }
    }
    const { transaction, parts, once } = commit
    const refusal =
      untimely(attempt, clockMs) ?? answerOfBefore(attempt, once, clockMs, data) ?? this.#busy(transaction, attempt)
    if (refusal !== undefined) return refusal
    const broken = brokenCheck(transaction, data)
    if (broken !== undefined) return { kind: 'conflict', index: broken }
    const result = this.#writer.atomic(transaction.operations, data)
    if (result.kind !== 'operations') return result
    data.putBeside(row, encodeDecision({ isCommitted: true, parts }, attempt.deadlineMs))
    if (once !== undefined) {
      const own = result.results.values()
      const results = once.results.map((known) => known ?? own.next().value ?? NOTHING_READ)
      const outcome = encodeOutcome(once.fingerprint, { kind: 'operations', results }, clockMs + OUTCOME_KEPT_MS)
      data.putBeside(outcomeRow(attempt.home, 0, once.key), outcome)
    }
    return { kind: 'decided', isCommitted: true, clockMs, results: result.results }
  }

  finish(part: Finish, data: MachineData): KvResult {
    const hold = this.locks?.get(part)
    if (hold === undefined) return { kind: 'finished', isHeld: false, written: [] }
    let written: KvCheck[] = []
    for (const { key, kept } of hold.written) {
      const revision = kept === undefined ? this.#finishRow(key, part, data) : this.#finishKept(kept, part, data)
      if (revision !== undefined) written = appended(written, { key, revision })
    }
    this.locks?.release(part)
    if (this.locks?.isEmpty === true) this.locks = undefined
    return { kind: 'finished', isHeld: true, written }
  }

  /** What `finish` reads: only the shard knows that. What is held keeps its keys until then; what is not may be so when everything before the command has been applied. */
  needsOfFinish(name: KvPartName, needs: Needs): void {
    const hold = this.locks?.get(name)
    if (hold === undefined) {
      needs.isOfState = true
      return
    }
    for (const { key, kept } of hold.written) {
      if (kept === undefined) needs.keys.push(stagedRow(key, name))
      if (kept === undefined || needs.wantsPrevious === true) needs.heads.push(key)
    }
  }

  #busy(transaction: KvTransaction, { id }: KvAttempt): KvResult | undefined {
    const met = this.locks && obstacleToTransaction(transaction, this.locks, id)
    return met && { kind: 'busy', ...met }
  }

  /** Returns the revision that the key has got, if it was written. */
  #finishRow(key: Key, part: Finish, data: MachineData): number | undefined {
    const row = stagedRow(key, part)
    const staged = data.get(row)
    if (staged === undefined) return undefined
    const revision = part.isCommitted ? this.#write(key, staged, data) : undefined
    data.deleteBeside(row)
    return revision
  }

  /** The same for a record that the hold has kept. */
  #finishKept(kept: KeptRecord, part: Finish, data: MachineData): number | undefined {
    const revision = part.isCommitted ? this.#writer.nextRevision() : undefined
    if (revision !== undefined) kept.commit(revision, data)
    kept.unstage(data)
    return revision
  }

  /** The record that lies ready becomes the key's. */
  #write(key: Key, staged: Uint8Array, data: MachineData): number {
    const write = decodeStaged(staged)
    forgetDue(key, data.get(key), data)
    if (write.kind === 'touch') {
      data.put(key, write.record)
      return currentRevision(write.record) ?? 0
    }
    const revision = this.#writer.nextRevision()
    if (write.kind === 'put') data.put(key, withRevision(write.record, revision))
    else data.delete(key, revision)
    return revision
  }
}

/**
 * The record, where all that `finish` has to do is to put it: the key's present record, which the lock keeps as it is, is known to have no lifetime to forget. Replicas
 * without the copy read the staged row, and write the same.
 */
function recordToKeep(
  key: Key,
  write: StagedWrite,
  checks: readonly KvCheck[],
  data: MachineData,
): Uint8Array | undefined {
  if (write.kind !== 'put' || write.record.length > KEPT_RECORD_BYTES_MAX) return undefined
  for (const check of checks) {
    if (check.key !== key) continue
    const stored = data.get(key)
    return stored === undefined || recordDue(stored) === undefined ? write.record : undefined
  }
  return undefined
}

const NOTHING_READ: KvOperationResult = { kind: 'get', found: false }
const WRITTEN: KvOperationResult = { kind: 'put', revision: 0 }

/** Of a request that may be repeated: what it did the first time, or why that cannot be told. Undefined where it is the first. */
function answerOfBefore(
  { home }: KvAttempt,
  once: KvCommit['once'],
  clockMs: number,
  data: MachineData,
): KvResult | undefined {
  if (once === undefined) return undefined
  if (!isWelcome(once.askedMs, clockMs)) return { kind: 'late', clockMs }
  const stored = data.get(outcomeRow(home, 0, once.key))
  if (stored === undefined) return undefined
  const { fingerprint, outcome } = decodeOutcome(stored)
  return fingerprint === once.fingerprint ? outcome : { kind: 'key-reused' }
}

/** A record that an operation has put has a revision above `before`, and one that it has only touched its own. */
function stagedOf(written: Uint8Array | number, before: number): StagedWrite {
  if (typeof written === 'number') return { kind: 'delete' }
  return { kind: (currentRevision(written) ?? 0) > before ? 'put' : 'touch', record: written }
}

/** Whether the attempt is over by the shard's clock, or was begun by somebody who goes by another. */
function untimely({ deadlineMs }: KvAttempt, clockMs: number): KvResult | undefined {
  return clockMs >= deadlineMs || deadlineMs > clockMs + AHEAD_MS_MAX ? { kind: 'late', clockMs } : undefined
}

function holdOf(holder: KvHolder, transaction: KvTransaction): KvHold {
  const ranges = transaction.ranges.length === 0 ? NONE : transaction.ranges.map(({ start, end }) => ({ start, end }))
  return newHold(holder, modesOf(transaction), ranges)
}

/** The revision is given when the transaction is finished. */
function withoutRevision(result: KvOperationResult): KvOperationResult {
  if (result.kind === 'put') return WRITTEN
  return result.kind === 'delete' ? { kind: 'delete', deleted: result.deleted, revision: 0 } : result
}
