/**
 * The participant side of two-phase commit: `prepare`, `decide` and `finish` as commands of a shard's state machine.
 * `src/router/transactions/attempt.ts` describes the protocol and its invariants.
 *
 * The lock table is part of the machine's state, and intents and transaction records are metadata rows of their keys.
 * They therefore survive leader changes, restarts and Raft snapshots. Small intents are also cached in memory. After a
 * restart, split or merge, a replica reads the stored rows instead, and writes the same data.
 *
 * A lock table holds 256 KiB. Lock sets with over 1,000 writes or 128 KiB of keys have a separate budget of 5 MiB, so a
 * large batch does not block transactions on other keys.
 */
import type { Key } from '../../../../shard-map/index.ts'
import type { MachineData, Needs } from '../../machine.ts'
import { RETENTION_MS as DEDUP_RETENTION_MS, isInRetryWindow } from '../idempotency/apply.ts'
import { decodeDedupRecord, dedupRow, encodeDedupRecord } from '../idempotency/dedup-record.ts'
import { checkReceipts, storeReceipts } from '../idempotency/receipts.ts'
import { OVERSIZED } from '../read-limit.ts'
import { currentRevision, recordExpiry, withRevision } from '../record.ts'
import { forgetDue, type RecordWriter } from '../record-writer.ts'
import type {
  InstanceReceipts,
  KvCheck,
  KvCommand,
  KvCommit,
  KvOperationResult,
  KvResult,
  KvTransaction,
} from '../types.ts'
import { CachedIntent } from './cached-intent.ts'
import { modesOf, transactionConflict } from './lock-conflicts.ts'
import { type LockSet, newLockSet } from './lock-set.ts'
import { fitsBudget, LockTable } from './lock-table.ts'
import type { KvAttempt, KvHolder, ParticipantId } from './lock-types.ts'
import { firstInvalidRead } from './read-set.ts'
import { decodeStaged, encodeReceiptsIntent } from './receipts-intent.ts'
import { decodeTransactionRecord, encodeTransactionRecord, transactionRecordRow } from './transaction-record.ts'
import { encodeIntent, intentRow, type WriteIntent } from './write-intent.ts'

/**
 * Attempts last ten seconds. A much later deadline indicates a wrong clock and would retain its record for too long.
 */
const AHEAD_MS_MAX = 60_000
/** Intents are cached only if that takes little memory and the eligibility check is cheap. */
const CACHED_RECORD_BYTES_MAX = 4096
const CACHED_TABLE_BYTES_MAX = 16 * 1024
const CACHED_CHECKS_MAX = 32

type Prepare = KvCommand & { kind: 'prepare' }
type Decide = KvCommand & { kind: 'decide' }
type Finish = KvCommand & { kind: 'finish' }

export class Participant {
  readonly #writer: RecordWriter
  /** Undefined while no locks are held, which is the usual case. */
  locks: LockTable | undefined

  constructor(writer: RecordWriter, locks: LockTable | undefined) {
    this.#writer = writer
    this.locks = locks
  }

  prepare({ attempt, part, transaction, receipts }: Prepare, clockMs: number, data: MachineData): KvResult {
    const held = this.locks?.lockSetOf(attempt.id, part)
    if (held === undefined) {
      const rejection =
        checkDeadline(attempt, clockMs) ??
        (receipts && this.#rejectReceipts(receipts, attempt, clockMs, data)) ??
        this.#busy(transaction, attempt)
      if (rejection !== undefined) return rejection
    }
    if (this.#writer.isOversized) return OVERSIZED
    const broken = firstInvalidRead(transaction, data)
    if (broken !== undefined) return { kind: 'conflict', index: broken }
    const draft = this.#writer.draft(transaction.operations, data)
    if (draft.kind !== 'draft') return draft
    const results = draft.results.map(withoutRevision)
    // A duplicate prepare has the same result, because the locks have kept its inputs unchanged.
    if (held !== undefined) return { kind: 'prepared', number: held.holder.number, results }
    const before = this.#writer.revision
    const { id, home, deadlineMs } = attempt
    const holder: KvHolder = { id, home, deadlineMs, part, number: before + 1 }
    const lockSet = lockSetFor(holder, transaction, receipts?.instance)
    if (!fitsBudget(lockSet, this.locks)) return { kind: 'locks-full' }
    this.#writer.nextRevision()
    this.locks ??= new LockTable()
    this.locks.add(lockSet)
    const keepsRecords =
      this.locks.bytes <= CACHED_TABLE_BYTES_MAX &&
      transaction.checks.length <= CACHED_CHECKS_MAX &&
      draft.forgotten.length === 0
    for (const written of lockSet.written) {
      const { key } = written
      const drafted = draft.records.get(key)
      const write = drafted === undefined ? undefined : intentOf(drafted, before)
      if (key === receipts?.instance) {
        data.putMetadata(intentRow(key, holder), encodeReceiptsIntent(receipts.items, write))
        continue
      }
      if (write === undefined) continue
      const record = keepsRecords ? recordToCache(key, write, transaction.checks, data) : undefined
      if (record === undefined) data.putMetadata(intentRow(key, holder), encodeIntent(write))
      else written.cached = new CachedIntent(key, holder, record, data)
    }
    return { kind: 'prepared', number: holder.number, results }
  }

  decide({ attempt, commit }: Decide, clockMs: number, data: MachineData): KvResult {
    const row = transactionRecordRow(attempt)
    const stored = data.get(row)
    const known = stored && decodeTransactionRecord(stored)
    if (known !== undefined)
      return { kind: 'decided', isCommitted: known.isCommitted, clockMs, results: known.results ?? [] }
    const isOver = clockMs >= attempt.deadlineMs
    if (commit === undefined || isOver) {
      if (!isOver) data.putMetadata(row, encodeTransactionRecord({ isCommitted: false }, attempt.deadlineMs))
      return { kind: 'decided', isCommitted: false, clockMs, results: [] }
    }
    const { transaction, parts, once, receipts } = commit
    const rejection =
      checkDeadline(attempt, clockMs) ??
      previousResult(attempt, once, clockMs, data) ??
      (receipts && checkReceipts(attempt.home, receipts, clockMs, data)) ??
      this.#busy(transaction, attempt)
    if (rejection !== undefined) return rejection
    if (this.#writer.isOversized) return OVERSIZED
    const broken = firstInvalidRead(transaction, data)
    if (broken !== undefined) return { kind: 'conflict', index: broken }
    const result = this.#writer.atomic(transaction.operations, data)
    if (result.kind !== 'operations') return result
    // A coordinator that misses this reply has no other way to learn the sums.
    const kept = result.results.some(({ kind }) => kind === 'increment') ? result.results : undefined
    data.putMetadata(row, encodeTransactionRecord({ isCommitted: true, parts }, attempt.deadlineMs, kept))
    if (receipts !== undefined) storeReceipts(attempt.home, receipts, clockMs, data)
    if (once !== undefined) {
      const own = result.results.values()
      const results = once.results.map((known) => known ?? own.next().value ?? NOTHING_READ)
      const outcome = encodeDedupRecord(once.fingerprint, { kind: 'operations', results }, clockMs + DEDUP_RETENTION_MS)
      data.putMetadata(dedupRow(attempt.home, 0, once.key), outcome)
    }
    return { kind: 'decided', isCommitted: true, clockMs, results: result.results }
  }

  finish(part: Finish, clockMs: number, data: MachineData): KvResult {
    const lockSet = this.locks?.get(part)
    if (lockSet === undefined) return { kind: 'finished', isHeld: false, written: [] }
    const written: KvCheck[] = []
    for (const { key, cached } of lockSet.written) {
      const revision =
        cached === undefined ? this.#finishRow(key, part, clockMs, data) : this.#finishCached(cached, part, data)
      if (revision !== undefined) written.push({ key, revision })
    }
    this.locks?.release(part)
    if (this.locks?.isEmpty === true) this.locks = undefined
    return { kind: 'finished', isHeld: true, written }
  }

  /**
   * Declares the reads of `finish`, which come from the lock set. If there is none, an earlier entry that is not yet
   * applied may still create it.
   */
  needsOfFinish(name: ParticipantId, needs: Needs): void {
    const lockSet = this.locks?.get(name)
    if (lockSet === undefined) {
      needs.isOfState = true
      return
    }
    for (const { key, cached } of lockSet.written) {
      if (cached === undefined) needs.keys.push(intentRow(key, name))
      if (cached === undefined || needs.wantsPrevious === true) needs.heads.push(key)
    }
  }

  #busy(transaction: KvTransaction, { id }: KvAttempt): KvResult | undefined {
    const conflict = this.locks && transactionConflict(transaction, this.locks, id)
    return conflict && { kind: 'busy', ...conflict }
  }

  /** Staged receipts need an exclusive lock on the instance key, even if the transaction only reads it. */
  #rejectReceipts(
    { instance, items }: InstanceReceipts,
    { id }: KvAttempt,
    clockMs: number,
    data: MachineData,
  ): KvResult | undefined {
    const holder = this.locks?.against(instance, 'write', id)
    return checkReceipts(instance, items, clockMs, data) ?? (holder && { kind: 'busy', key: instance, holder })
  }

  /** Resolves a stored intent. Returns the key's revision if it was written. */
  #finishRow(key: Key, part: Finish, clockMs: number, data: MachineData): number | undefined {
    const row = intentRow(key, part)
    const staged = data.get(row)
    if (staged === undefined) return undefined
    const intent = part.isCommitted ? decodeStaged(staged) : undefined
    if (intent?.receipts !== undefined) storeReceipts(key, intent.receipts, clockMs, data)
    const revision = intent?.write && this.#write(key, intent.write, data)
    data.deleteMetadata(row)
    return revision
  }

  /** Resolves a cached intent. */
  #finishCached(cached: CachedIntent, part: Finish, data: MachineData): number | undefined {
    const revision = part.isCommitted ? this.#writer.nextRevision() : undefined
    if (revision !== undefined) cached.commit(revision, data)
    cached.unstage(data)
    return revision
  }

  /** Applies a committed intent to its key. */
  #write(key: Key, write: WriteIntent, data: MachineData): number {
    forgetDue(key, data.get(key), data)
    if (write.kind === 'touch') {
      data.put(key, write.record)
      this.#writer.hasTouched = true
      return currentRevision(write.record) ?? 0
    }
    const revision = this.#writer.nextRevision()
    if (write.kind === 'put') data.put(key, withRevision(write.record, revision))
    else data.delete(key, revision)
    return revision
  }
}

/**
 * Returns the record to cache if `finish` will only have to put it. That is so unless the transaction has read the key and
 * found an expiry index entry to remove. As within one shard, a blind put leaves such an entry to the pruner. Replicas
 * without the cache read the intent row and write the same records.
 */
function recordToCache(
  key: Key,
  write: WriteIntent,
  checks: readonly KvCheck[],
  data: MachineData,
): Uint8Array | undefined {
  if (write.kind !== 'put' || write.record.length > CACHED_RECORD_BYTES_MAX) return undefined
  for (const check of checks) {
    if (check.key !== key) continue
    const stored = data.get(key)
    return stored === undefined || recordExpiry(stored) === undefined ? write.record : undefined
  }
  return write.record
}

const NOTHING_READ: KvOperationResult = { kind: 'get', found: false }
const WRITTEN: KvOperationResult = { kind: 'put', revision: 0 }

/** For an idempotent commit, returns the stored result or a rejection. Returns undefined for a first attempt. */
function previousResult(
  { home: primaryKey }: KvAttempt,
  once: KvCommit['once'],
  clockMs: number,
  data: MachineData,
): KvResult | undefined {
  if (once === undefined) return undefined
  if (!isInRetryWindow(once.askedMs, clockMs)) return { kind: 'late', clockMs }
  const stored = data.get(dedupRow(primaryKey, 0, once.key))
  if (stored === undefined) return undefined
  const { fingerprint, outcome } = decodeDedupRecord(stored)
  return fingerprint === once.fingerprint ? outcome : { kind: 'key-reused' }
}

/** A put has a revision above `before`, whereas a touch keeps the record's old revision. */
function intentOf(written: Uint8Array | number, before: number): WriteIntent {
  if (typeof written === 'number') return { kind: 'delete' }
  return { kind: (currentRevision(written) ?? 0) > before ? 'put' : 'touch', record: written }
}

/** Rejects an attempt whose deadline has passed, or is implausibly far ahead of the shard's clock. */
function checkDeadline({ deadlineMs }: KvAttempt, clockMs: number): KvResult | undefined {
  return clockMs >= deadlineMs || deadlineMs > clockMs + AHEAD_MS_MAX ? { kind: 'late', clockMs } : undefined
}

function lockSetFor(holder: KvHolder, transaction: KvTransaction, instance: Key | undefined): LockSet {
  const ranges = transaction.ranges.length === 0 ? [] : transaction.ranges.map(({ start, end }) => ({ start, end }))
  const modes = modesOf(transaction)
  if (instance !== undefined) modes.set(instance, 'write')
  return newLockSet(holder, modes, ranges)
}

/** Revisions are assigned by `finish`, so prepare results have none. */
function withoutRevision(result: KvOperationResult): KvOperationResult {
  if (result.kind === 'put') return WRITTEN
  if (result.kind === 'increment') return { kind: 'increment', sum: result.sum, revision: 0 }
  return result.kind === 'delete' ? { kind: 'delete', deleted: result.deleted, revision: 0 } : result
}
