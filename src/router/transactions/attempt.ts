/**
 * Two-phase commit for transactions and atomic batches that span shards. This is the coordinator of one *attempt*,
 * which has a random id, a deadline 10 s ahead in cluster time, and a *primary key* (`KvAttempt.home`): the first key
 * written, or the instance key of a machine command. The coordinator is a router, which may run in a client and vanish
 * at any time. Classic 2PC would block until it returned with its log. Instead, as in Percolator, the commit point is a
 * *transaction record* beside the primary key, so any router can complete an attempt. Unlike Percolator, there are no
 * timestamps or versions: reads are validated by revision.
 *
 * Each step is one Raft entry in its shard (`src/machine/kv/txn/participant.ts`):
 *
 * 1. `prepare` goes to all shards except the primary, in parallel. Each validates its reads, takes shared locks on them
 *    and exclusive locks on its writes, and stores write intents. It consumes one revision, the *prepare revision*. If
 *    a range has changed, its share is partitioned again, and each new piece becomes a participant.
 * 2. `decide` goes to the primary shard, which validates and writes its own share, and stores the record with the
 *    prepare revisions. The first decision wins. The caller can have its response now, unless it needs the revisions.
 * 3. `finish` applies or discards the intents, and releases the locks. Revisions are assigned only now, because watches
 *    may already have advanced past the prepare revision.
 *
 * A read-only transaction needs no decision. It prepares all shards, and succeeds if `finish` finds all locks still
 * held.
 *
 * Invariants:
 *
 * - Intents are applied only if the record is a commit and lists their prepare revision. A delayed duplicate `prepare`
 *   after the release gets a new one, so its intents can never be mistaken for committed ones.
 * - Only the clock in the primary shard's log decides that an attempt has expired. An abort record is kept until that
 *   deadline, after which the same clock rejects any commit. A commit record is kept until ten minutes after the
 *   deadline, and until no participant holds locks.
 * - Locks, intents and records are replicated state, and follow their keys through splits and merges.
 * - A request that waits for a lock holds none, so there are no deadlocks. A conflicting attempt releases its locks,
 *   and `cross-shard-commit.ts` retries when it is the oldest contender in all of its shards, which prevents livelock.
 *
 * Failures:
 *
 * - If the reply to `decide` is lost, the coordinator sends an abort, which returns the actual decision. If the primary
 *   shard applied an increment, the record includes its results, so that the abort returns the sums too. If the abort
 *   fails as well, the outcome is unknown, and the locks await resolution.
 * - If the coordinator dies or `finish` is lost, `lock-resolver.ts` completes the attempt from its record.
 *
 * `src/store/contention/contention-manager.ts` lists what saves work on hot keys. Safety does not depend on any of it.
 */
import type { Key, Shard } from '../../../shard-map/index.ts'
import { present, rangeContains } from '../../base/index.ts'
import {
  ATTEMPT_ID_CHARS,
  COMMIT_RETENTION_MS,
  encodeKvCommand,
  type InstanceReceipts,
  type KvAttempt,
  type KvCheck,
  type KvCommand,
  type KvCommit,
  type KvOperationResult,
  type KvResult,
  type KvTransaction,
  type ParticipantId,
} from '../../machine/index.ts'
import {
  errorValue,
  FlotillaError,
  type KeySpan,
  type ReplyTo,
  type RequestOf,
  staleEpoch,
} from '../../protocol/index.ts'
import type { IdempotentRetry } from '../idempotent-retry.ts'
import { unlessLate, until } from '../route.ts'
import { type CallFailure, type CallTarget, RoutedCall } from '../routed-call.ts'
import type { RoutingContext } from '../routing-context.ts'
import type { WriteCallOptions } from '../types.ts'
import { keyReused } from '../write-shapes.ts'
import { type Finished, resolveIntents } from './finish.ts'
import { coversSpan, type Partition, repartition } from './partition.ts'

export interface Shared {
  readonly transaction: KvTransaction
  readonly receipts?: InstanceReceipts
  readonly options: WriteCallOptions
  /** On the router's monotonic clock. */
  readonly deadlineMs: number
  readonly retry: IdempotentRetry | undefined
  /** Maps each operation of the caller's request to its index in the transaction; undefined for a read. */
  readonly positions: readonly (number | undefined)[]
}

/** The result of an attempt. Only `committed` and `remembered` mean that the writes took effect. */
export type AttemptResult =
  /** Results are in operation order. `written` supplies the revisions that other shards assign when they finish. */
  | {
      readonly kind: 'committed'
      readonly results: readonly KvOperationResult[]
      readonly written: Promise<readonly KvCheck[]>
    }
  /** An earlier request with this idempotency key committed. The results cover all operations of the request. */
  | { readonly kind: 'remembered'; readonly results: readonly KvOperationResult[] }
  /** Validation or a condition failed, so another attempt with the same transaction would fail too. */
  | {
      readonly kind: 'refused'
      readonly result: KvResult & { readonly kind: 'conflict' | 'aborted' }
      readonly shard: Shard
    }
  /** A transient failure. If it `isContended`, a barrier, a reservation or a lock on `key` was in the way. */
  | { readonly kind: 'again'; readonly reason: string; readonly isContended: boolean; readonly key?: Key | undefined }

/** The fields by which leaders order the steps of contending transactions. */
type Priority = Pick<RequestOf<'write'>, 'ticket' | 'isOverdue'>

interface Prepared {
  readonly name: ParticipantId
  readonly partition: Partition
  readonly results: readonly KvOperationResult[]
}

/** Builds the command for the range epoch of the shard that receives it. */
type Step = (rangeEpoch: number) => KvCommand & { readonly kind: 'prepare' | 'decide' }

interface StepResponse {
  readonly result: KvResult
  readonly shard: Shard
}

/** The deadline of an attempt, after which it cannot commit. */
const ATTEMPT_TTL_MS = 10_000
/** If `decide` gets no reply within this time, the coordinator tries to abort. */
const DECISION_MS = 2_000

/** Thrown to end an attempt that has had no effect. */
class AttemptAborted {
  readonly result: AttemptResult

  constructor(result: AttemptResult) {
    this.result = result
  }
}

export class Attempt {
  readonly #context: RoutingContext
  readonly #shared: Shared
  /** The transaction, partitioned by shard. */
  readonly #partitions: readonly Partition[]
  readonly #attempt: KvAttempt
  readonly #prepared: Prepared[] = []
  readonly #defersFinish: boolean
  /** The receipts, if `prepare` carries them instead of `decide`. */
  readonly #staged: InstanceReceipts | undefined
  readonly #priority: Priority
  #parts = 0

  /** With `defersFinish`, leaders may batch the `finish` of a committed attempt with their store's next write. */
  constructor(
    context: RoutingContext,
    shared: Shared,
    partitions: readonly Partition[],
    priority: Priority,
    defersFinish: boolean,
  ) {
    const { operations, checks, ranges } = shared.transaction
    this.#context = context
    this.#shared = shared
    this.#partitions = partitions
    this.#priority = priority
    this.#defersFinish = defersFinish
    this.#staged = receiptsToStage(shared, partitions)
    const instance = this.#staged === undefined ? shared.receipts?.instance : undefined
    const primaryKey = instance ?? operations[0]?.key ?? checks[0]?.key ?? ranges[0]?.start
    this.#attempt = newAttempt(context, present(primaryKey, 'a key'))
  }

  /** Rejects if a shard is unreachable or the outcome is unknown. */
  async run(): Promise<AttemptResult> {
    const partitions = this.#partitions
    const isReading = this.#shared.transaction.operations.length === 0 && this.#shared.receipts === undefined
    const primary = present(
      partitions.find(({ span }) => rangeContains(span, this.#attempt.home)),
      'the piece with the primary key',
    )
    try {
      await all(partitions.filter((each) => each !== primary || isReading).map((each) => this.#prepare(each)))
      return isReading ? await this.#validateReadOnly() : await this.#decide(primary)
    } catch (error) {
      // Release the locks only if it is certain that the attempt can never commit.
      const isOver = error instanceof AttemptAborted || (error instanceof FlotillaError && error.outcome === 'none')
      if (isOver) void this.finish(false)
      if (error instanceof AttemptAborted) return error.result
      throw error
    }
  }

  async #prepare(partition: Partition): Promise<void> {
    const part = this.#parts++
    const { transaction } = partition
    const attempt = this.#attempt
    const response = await this.#send(partition.span, true, (rangeEpoch) => ({
      kind: 'prepare',
      rangeEpoch,
      attempt,
      part,
      proposedMs: 0,
      transaction,
      receipts: this.#staged && rangeContains(partition.span, this.#staged.instance) ? this.#staged : undefined,
    }))
    if (response === undefined) {
      await all(repartition(partition, this.#context.cache).map((smaller) => this.#prepare(smaller)))
      return
    }
    const { result } = response
    if (result.kind !== 'prepared') throw this.#failureOf(response, partition)
    const name = { id: attempt.id, part, number: result.number }
    this.#prepared.push({ name, partition, results: result.results })
  }

  /** A read-only transaction needs no decision: its reads are consistent if all locks were held at the same time. */
  async #validateReadOnly(): Promise<AttemptResult> {
    const finished = await unlessLate(this.#context, this.finish(false), this.#shared.deadlineMs)
    if (finished === undefined)
      throw new FlotillaError(
        errorValue('TIMEOUT', 'the reads of the transaction could not be validated in time', { outcome: 'none' }),
      )
    if (!finished.isHeld) return retryResult(TIMED_OUT)
    return { kind: 'committed', results: [], written: Promise.resolve([]) }
  }

  async #decide(primary: Partition): Promise<AttemptResult> {
    const { deadlineMs, retry } = this.#shared
    const elsewhere = this.#prepared
    const parts = elsewhere.map(({ name: { part, number }, partition: { span } }) => ({ part, number, span }))
    const once = retry && { ...retry.envelope(), results: this.#resultsToStore(elsewhere) }
    const receipts = this.#staged === undefined ? this.#shared.receipts?.items : undefined
    const commit = { parts, transaction: primary.transaction, once, receipts }
    const attempt = this.#attempt
    const { clock } = this.#context
    const sentMs = clock.nowMs()
    const timeoutMs = Math.min(DECISION_MS, (deadlineMs - sentMs) / 2)
    const decision = this.#send(primary.span, false, decide(attempt, commit), timeoutMs)
    const response = await decision.catch((error: unknown) => {
      if (!(error instanceof FlotillaError)) throw error
      if (error.outcome === 'unknown') return this.#tryAbort()
      // Only this step has timed out, for example during a pause of this process. The call has time for another attempt.
      const hasExpired = error.code === 'TIMEOUT' || clock.nowMs() - sentMs >= timeoutMs
      throw hasExpired && error.retryable && timeoutMs === DECISION_MS
        ? new AttemptAborted(retryResult(TIMED_OUT))
        : error
    })
    if (response === undefined) throw new AttemptAborted(retryResult('its primary shard was split'))
    const { result } = response
    if (result.kind !== 'decided') throw this.#failureOf(response, primary)
    // An attempt without other participants learns only here that the router's estimate of cluster time is behind.
    if (result.clockMs >= attempt.deadlineMs) this.#context.time.observe(result.clockMs)
    if (!result.isCommitted) throw new AttemptAborted(retryResult(TIMED_OUT))
    const results = this.#shared.transaction.operations.map(() => UNKNOWN)
    for (const { partition, results: own } of elsewhere) fillIn(results, partition, own)
    fillIn(results, primary, result.results)
    return { kind: 'committed', results, written: this.finish(true).then(({ written }) => written) }
  }

  /** Tries to abort after `decide` got no reply. The result is the final decision, which may be a commit. */
  async #tryAbort(): Promise<StepResponse> {
    const attempt = this.#attempt
    const span = { start: attempt.home, end: `${attempt.home}\0` }
    const response = await this.#send(span, true, decide(attempt, undefined)).catch((error: unknown) => {
      throw error instanceof FlotillaError ? undecided() : error
    })
    const result = response?.result
    // After a long pause of this process, a commit record may already have expired.
    const isSure = result?.kind === 'decided' && result.clockMs < attempt.deadlineMs + COMMIT_RETENTION_MS
    if (response === undefined || !isSure) throw undecided()
    return response
  }

  /** The results for the deduplication record. Those of the primary shard are undefined; it fills them in. */
  #resultsToStore(elsewhere: readonly Prepared[]): readonly (KvOperationResult | undefined)[] {
    const known = new Map(
      elsewhere.flatMap(({ partition, results }) =>
        partition.operations.map((position, i) => [position, results[i]] as const),
      ),
    )
    return this.#shared.positions.map((index) => (index === undefined ? READ : known.get(index)))
  }

  /** Finishes all participants in their current shards. On failure, lock resolution does it later. */
  finish(isCommitted: boolean): Promise<Finished> {
    const parts = this.#prepared.map(({ name, partition }) => ({ name, span: partition.span, isCommitted }))
    return resolveIntents(this.#context, parts, isCommitted && this.#defersFinish ? true : undefined)
  }

  /**
   * Sends a step. Resolves to undefined, without any effect, if the span is no longer in one shard. `isIdempotent`
   * allows resending after a lost reply, which applies to every step except a commit decision.
   */
  #send(
    span: KeySpan,
    isIdempotent: boolean,
    step: Step,
    timeoutMs = Number.POSITIVE_INFINITY,
  ): Promise<StepResponse | undefined> {
    const context = this.#context
    const { options, deadlineMs } = this.#shared
    const target: CallTarget<'write'> = {
      shard: () => context.cache.locate(span.start),
      request: (shard) => {
        const rangeEpoch = shard.epoch.range
        if (!coversSpan(shard, span)) return new FlotillaError(staleEpoch(shard.id, []))
        const { ticket, isOverdue } = this.#priority
        const command = encodeKvCommand(step(rangeEpoch))
        return { kind: 'write', shard: shard.id, rangeEpoch, command, ticket, isOverdue }
      },
      isRead: isIdempotent,
      anyReplica: false,
    }
    const left = until(context, options, Math.min(deadlineMs, context.clock.nowMs() + timeoutMs))
    return new Promise((resolve, reject) => {
      const onReply = ({ result }: ReplyTo<'write'>, shard: Shard): void => resolve({ result, shard })
      const failed = (error: CallFailure): void =>
        error instanceof FlotillaError && error.code === 'STALE_EPOCH' ? resolve(undefined) : reject(error)
      new RoutedCall(context, target, left, onReply, failed).start()
    })
  }

  /** Converts a shard's rejection into the end of the attempt or an error. */
  #failureOf({ result, shard }: StepResponse, partition: Partition): AttemptAborted | FlotillaError {
    const { time, resolveConflict } = this.#context
    switch (result.kind) {
      case 'conflict': {
        const { checks, ranges } = partition
        const isCheck = result.index < checks.length
        const position = isCheck ? checks[result.index] : ranges[result.index - checks.length]
        const index = (isCheck ? 0 : this.#shared.transaction.checks.length) + (position ?? 0)
        return new AttemptAborted({ kind: 'refused', result: { kind: 'conflict', index }, shard })
      }
      case 'aborted': {
        const index = partition.operations[result.index] ?? 0
        return new AttemptAborted({ kind: 'refused', result: { ...result, index }, shard })
      }
      case 'operations':
        return new AttemptAborted({ kind: 'remembered', results: result.results })
      case 'busy':
        resolveConflict(result, 0)
        return new AttemptAborted(contended('other transactions have locked its keys', result.key))
      case 'locks-full':
        return new AttemptAborted(contended(`shard ${shard.id} is not accepting new locks`))
      case 'late':
        if (this.#shared.retry?.corrected(result.clockMs) === undefined) time.observe(result.clockMs)
        return new AttemptAborted(retryResult(TIMED_OUT))
      case 'key-reused':
        return keyReused('none')
      default:
        return new FlotillaError(
          errorValue('INVALID_ARGUMENT', `unexpected result ${result.kind} from shard ${shard.id}`),
        )
    }
  }
}

const TIMED_OUT = 'it took too long and was aborted'
const READ: KvOperationResult = { kind: 'get', found: false }
const UNKNOWN: KvOperationResult = { kind: 'put', revision: 0 }

/** The primary shard takes no locks, so a counter that many instances share is a better primary than the instance. */
function receiptsToStage(
  { receipts, transaction: { operations } }: Shared,
  partitions: readonly Partition[],
): InstanceReceipts | undefined {
  if (receipts === undefined) return undefined
  const [first] = operations
  if (first?.kind !== 'increment') return undefined
  const isTogether = partitions.some(
    ({ span }) => rangeContains(span, first.key) && rangeContains(span, receipts.instance),
  )
  return isTogether ? undefined : receipts
}

function decide(attempt: KvAttempt, commit: KvCommit | undefined): Step {
  return (rangeEpoch) => ({ kind: 'decide', rangeEpoch, attempt, proposedMs: 0, commit })
}

function fillIn(results: KvOperationResult[], { operations }: Partition, own: readonly KvOperationResult[]): void {
  for (let i = 0; i < operations.length; i++) results[operations[i] as number] = own[i] ?? UNKNOWN
}

export function newAttempt({ random, time }: RoutingContext, primaryKey: Key): KvAttempt {
  let id = ''
  while (id.length < ATTEMPT_ID_CHARS) id += fourChars(random.below(2 ** 32))
  return { id, home: primaryKey, deadlineMs: time.nowMs + ATTEMPT_TTL_MS }
}

function fourChars(bits: number): string {
  return String.fromCharCode(bits >>> 24, (bits >>> 16) & 0xff, (bits >>> 8) & 0xff, bits & 0xff)
}

function retryResult(reason: string): AttemptResult {
  return { kind: 'again', reason, isContended: false }
}

function contended(reason: string, key?: Key): AttemptResult {
  return { kind: 'again', reason, isContended: true, key }
}

function undecided(): FlotillaError {
  const message = 'the transaction may have been committed: its primary shard did not respond'
  return new FlotillaError(errorValue('TIMEOUT', message, { outcome: 'unknown' }))
}

/** Waits for all steps even after a failure, so that none is still in flight. Permanent failures take precedence. */
function all(steps: readonly Promise<void>[]): Promise<void> {
  return steps.length === 1 ? (steps[0] as Promise<void>) : allOfSeveral(steps)
}

async function allOfSeveral(steps: readonly Promise<void>[]): Promise<void> {
  const failures = (await Promise.allSettled(steps))
    .filter((step) => step.status === 'rejected')
    .map(({ reason }) => reason)
  if (failures.length === 0) return
  throw (
    failures.find((failure) => !(failure instanceof AttemptAborted) || failure.result.kind === 'refused') ?? failures[0]
  )
}
