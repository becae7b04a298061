/**
 * Conditional transactions, as in etcd's Txn. If shards can evaluate the conditions, the `then` branch is committed
 * directly with them as its read set. Otherwise the router reads the keys, chooses a branch, and commits it
 * optimistically, starting again after a conflict.
 */
import type { Key } from '../../shard-map/index.ts'
import { compareBytes, exponentialBackoffMs, LIMITS } from '../base/index.ts'
import type { KvCheck, KvOperation, KvOperationResult, KvRangeCheck, KvWrite } from '../machine/index.ts'
import { FlotillaError, type Found } from '../protocol/index.ts'
import { unwrittenReads, withReads } from './batch-reads.ts'
import { deadlineOf, until } from './route.ts'
import type { RoutingContext } from './routing-context.ts'
import type {
  CallOptions,
  CommitRequest,
  CommitResponse,
  Router,
  TxnCondition,
  TxnRequest,
  TxnResponse,
  WriteCallOptions,
} from './types.ts'
import { conflict } from './write-shapes.ts'

type Reader = Pick<Router, 'getMany' | 'scan' | 'commit'>

/** Each retry is caused by another successful write, so the cluster as a whole makes progress. */
const ATTEMPTS_MAX = 10
const PAUSE_MS_MAX = 100

export async function runTxn(
  context: Pick<RoutingContext, 'clock' | 'backoffs'>,
  router: Reader,
  request: TxnRequest,
  options: WriteCallOptions,
): Promise<TxnResponse> {
  const deadlineMs = deadlineOf(context, options)
  const hasElse = request.whenFalse.length > 0
  let direct = directCommit(request)
  if (options.idempotencyKey !== undefined && (direct === undefined || hasElse)) throw notIdempotentError()
  const remaining = (): WriteCallOptions => until(context, options, deadlineMs)
  for (let attempt = 1; ; attempt++) {
    try {
      if (direct !== undefined) {
        const response = await commitDirectly(router, direct, attempt === 1 ? options : remaining())
        if (response.succeeded || !hasElse) return response
        direct = undefined
      }
      return await new TxnAttempt(router, remaining).take(request)
    } catch (error) {
      const pauseMs = exponentialBackoffMs(attempt, 1, PAUSE_MS_MAX)
      const isLate = context.clock.nowMs() + pauseMs >= deadlineMs
      if (!isConflict(error) || attempt >= ATTEMPTS_MAX || isLate) throw error
      if (!(await context.backoffs.pause(pauseMs))) throw error
    }
  }
}

/** The `then` branch as one commit. Undefined if it has gets, or conditions that a shard cannot evaluate. */
function directCommit({ conditions, whenTrue }: TxnRequest): CommitRequest | undefined {
  const checks: KvCheck[] = []
  const ranges: KvRangeCheck[] = []
  for (const condition of conditions) {
    if (condition.kind === 'revision') checks.push(condition)
    else if (condition.kind === 'range') ranges.push(condition)
    else return undefined
  }
  const operations = whenTrue.filter(isWrite)
  // A single linearizable read needs no commit.
  const isRead = operations.length === 0 && ranges.length === 0 && checks.length <= 1
  return isRead || operations.length < whenTrue.length ? undefined : { checks, ranges, operations }
}

/** Rejects with a conflict if locks prevented the conditions from being evaluated. */
function commitDirectly(router: Reader, request: CommitRequest, options: WriteCallOptions): Promise<TxnResponse> {
  return router.commit(request, options).then(asSucceeded, asFailed)
}

function asSucceeded({ results }: CommitResponse): TxnResponse {
  return { succeeded: true, results }
}

function asFailed(error: unknown): TxnResponse {
  if (isConflict(error) && error.index !== undefined) return { succeeded: false, results: [] }
  throw error
}

/** One optimistic attempt, with its cached reads and read set. */
class TxnAttempt {
  readonly #router: Reader
  /** Returns the options with the time that is left, so that the reads do not extend the commit's deadline. */
  readonly #options: () => CallOptions
  readonly #known = new Map<Key, Found | undefined>()
  readonly #checks = new Map<Key, KvCheck>()
  readonly #ranges: KvRangeCheck[] = []

  constructor(router: Reader, options: () => CallOptions) {
    this.#router = router
    this.#options = options
  }

  async take({ conditions, whenTrue, whenFalse }: TxnRequest): Promise<TxnResponse> {
    await this.#read(conditions.flatMap((condition) => (condition.kind === 'range' ? [] : [condition.key])))
    const broken = await this.#firstBroken(conditions)
    const succeeded = broken === undefined
    // The `else` branch depends only on the one condition that failed.
    if (!succeeded) this.#checks.set(broken.key, broken)
    else {
      for (const condition of conditions) {
        if (condition.kind === 'range') this.#ranges.push(condition)
        else this.#rely(condition.key)
      }
    }
    const operations = succeeded ? whenTrue : whenFalse
    const reads = unwrittenReads(operations)
    await this.#read(reads)
    for (const key of reads) this.#rely(key)
    return { succeeded, results: await this.#commit(operations) }
  }

  async #read(keys: readonly Key[]): Promise<void> {
    const unknown = [...new Set(keys)].filter((key) => !this.#known.has(key))
    if (unknown.length === 0) return
    const found = await this.#router.getMany(unknown, { ...this.#options(), consistency: 'linearizable' })
    for (const [i, key] of unknown.entries()) this.#known.set(key, found[i])
  }

  #rely(key: Key): void {
    const now = this.#now(key)
    // The key was seen in a range scan and has changed since.
    if ((this.#checks.get(key) ?? now).revision !== now.revision) throw conflict()
    this.#checks.set(key, now)
  }

  #now(key: Key): KvCheck {
    return { key, revision: this.#known.get(key)?.revision ?? 0 }
  }

  /** Returns the current revision of a key that fails a condition, or undefined if all conditions hold. */
  async #firstBroken(conditions: readonly TxnCondition[]): Promise<KvCheck | undefined> {
    for (const condition of conditions) {
      const isRange = condition.kind === 'range'
      if (!isRange && this.#holds(condition)) continue
      const broken = isRange
        ? differenceOf(condition.found, await this.#scanRange(condition))
        : this.#now(condition.key)
      if (broken !== undefined) return broken
    }
    return undefined
  }

  #holds(condition: Exclude<TxnCondition, { kind: 'range' }>): boolean {
    const found = this.#known.get(condition.key)
    if (condition.kind === 'revision') return (found?.revision ?? 0) === condition.revision
    if (condition.kind === 'exists') return found !== undefined
    return found !== undefined && compareBytes(found.value, condition.value) === 0
  }

  /** Scans just enough of a range to detect an unexpected key. */
  async #scanRange({ start, end, found }: KvRangeCheck): Promise<readonly KvCheck[]> {
    const keys: KvCheck[] = []
    let next: Key | undefined = start
    while (next !== undefined && keys.length <= found.length) {
      const itemsMax = Math.min(found.length + 1 - keys.length, LIMITS.scanPageItemsMax)
      const range = { start: next, end, reverse: false, keysOnly: true, itemsMax, consistency: 'linearizable' } as const
      const page = await this.#router.scan(range, this.#options())
      for (const { key, revision } of page.items) keys.push({ key, revision })
      next = page.next
    }
    return keys
  }

  async #commit(operations: readonly KvOperation[]): Promise<KvOperationResult[]> {
    const writes = operations.filter(isWrite)
    // A read of one key is atomic and needs no validation.
    const isProven = writes.length === 0 && this.#checks.size <= 1 && this.#ranges.length === 0
    const request = { checks: [...this.#checks.values()], ranges: this.#ranges, operations: writes }
    const written = isProven ? [] : await this.#send(request, operations)
    return withReads(operations, written, this.#known)
  }

  async #send(request: CommitRequest, operations: readonly KvOperation[]): Promise<readonly KvOperationResult[]> {
    try {
      return (await this.#router.commit(request, this.#options())).results
    } catch (error) {
      if (!(error instanceof FlotillaError) || error.code !== 'PRECONDITION_FAILED') throw error
      // Translate the index, because the caller's operations include gets.
      const failed = request.operations[error.index ?? -1]
      const index = failed === undefined ? -1 : operations.indexOf(failed)
      throw index < 0 ? error : new FlotillaError({ ...error, message: error.message, index })
    }
  }
}

function isWrite(operation: KvOperation): operation is KvWrite {
  return operation.kind !== 'get'
}

/** The current state of the first key at which two sorted lists differ. */
function differenceOf(expected: readonly KvCheck[], now: readonly KvCheck[]): KvCheck | undefined {
  for (let i = 0; i < Math.max(expected.length, now.length); i++) {
    const [was, is] = [expected[i], now[i]]
    if (was === undefined || is?.key === was.key) {
      if (is?.revision !== was?.revision) return is
    } else if (is !== undefined && is.key < was.key) return is
    else return { key: was.key, revision: 0 }
  }
  return undefined
}

function isConflict(error: unknown): error is FlotillaError {
  return error instanceof FlotillaError && error.code === 'TRANSACTION_CONFLICT'
}

function notIdempotentError(): FlotillaError {
  return new FlotillaError({
    code: 'INVALID_ARGUMENT',
    message: 'with an idempotency key, a txn must have only revision or range conditions, no gets, and no `else`',
    outcome: 'none',
    retryable: false,
    hint: 'instead, write a marker key on the condition that it does not exist',
  })
}
