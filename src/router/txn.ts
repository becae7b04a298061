/**
 * If, then, else in one step. Where the conditions are such that a shard can judge them, the first branch is sent at once, and they go with it. Otherwise what the conditions name is read here, one branch is
 * chosen, and it is done if all of that is still so; when it is not, everything begins anew.
 */
import type { Key } from '../../shard-map/index.ts'
import { compareBytes, extended, LIMITS } from '../base/index.ts'
import type { KvCheck, KvOperation, KvOperationResult, KvRangeCheck, KvWrite } from '../machine/index.ts'
import { FlotillaError, type Found } from '../protocol/index.ts'
import { unwrittenReads, withReads } from './reads-between.ts'
import { deadlineOf, until } from './route.ts'
import type { RoutingContext } from './routing-context.ts'
import type {
  CallOptions,
  CommitAnswer,
  CommitRequest,
  Router,
  TxnAnswer,
  TxnCondition,
  TxnRequest,
  WriteCallOptions,
} from './types.ts'
import { conflict } from './write-shapes.ts'

type Reader = Pick<Router, 'getMany' | 'scan' | 'commit'>

/** Each time somebody else has written something in between, so that the cluster as a whole gets on. */
const ATTEMPTS_MAX = 10
const PAUSE_MS_MAX = 100

export async function runTxn(
  context: Pick<RoutingContext, 'clock'>,
  router: Reader,
  request: TxnRequest,
  options: WriteCallOptions,
): Promise<TxnAnswer> {
  const deadlineMs = deadlineOf(context, options)
  const hasElse = request.whenFalse.length > 0
  let direct = directCommit(request)
  if (options.idempotencyKey !== undefined && (direct === undefined || hasElse)) throw unrepeatable()
  for (let attempt = 1; ; attempt++) {
    const left = attempt === 1 ? options : until(context, options, deadlineMs)
    try {
      if (direct !== undefined) {
        const answer = await commitDirectly(router, direct, left)
        if (answer.succeeded || !hasElse) return answer
        direct = undefined
      }
      return await new Decision(router, left).take(request)
    } catch (error) {
      const pauseMs = Math.min(2 ** attempt, PAUSE_MS_MAX)
      const isLate = context.clock.nowMs() + pauseMs >= deadlineMs
      if (!isConflict(error) || attempt >= ATTEMPTS_MAX || isLate) throw error
      await new Promise<void>((resolve) => void context.clock.after(pauseMs, resolve))
    }
  }
}

/** The first branch with its conditions as one commit; undefined where a shard could not judge them, or is asked for values. */
function directCommit({ conditions, whenTrue }: TxnRequest): CommitRequest | undefined {
  const checks: KvCheck[] = []
  const ranges: KvRangeCheck[] = []
  for (const condition of conditions) {
    if (condition.kind === 'revision') checks.push(condition)
    else if (condition.kind === 'range') ranges.push(condition)
    else return undefined
  }
  const operations = whenTrue.filter(isWrite)
  // What can be judged by one read needs no commit.
  const isRead = operations.length === 0 && ranges.length === 0 && checks.length <= 1
  return isRead || operations.length < whenTrue.length ? undefined : { checks, ranges, operations }
}

/** Rejects with a conflict when somebody was in the way, so that nobody knows whether the conditions hold. */
function commitDirectly(router: Reader, request: CommitRequest, options: WriteCallOptions): Promise<TxnAnswer> {
  return router.commit(request, options).then(asSucceeded, asFailed)
}

function asSucceeded({ results }: CommitAnswer): TxnAnswer {
  return { succeeded: true, results }
}

function asFailed(error: unknown): TxnAnswer {
  if (isConflict(error) && error.index !== undefined) return { succeeded: false, results: [] }
  throw error
}

/** One attempt: what it has read, and what its commit relies on. */
class Decision {
  readonly #router: Reader
  readonly #options: CallOptions
  readonly #known = new Map<Key, Found | undefined>()
  readonly #checks = new Map<Key, KvCheck>()
  readonly #ranges: KvRangeCheck[] = []

  constructor(router: Reader, options: CallOptions) {
    this.#router = router
    this.#options = options
  }

  async take({ conditions, whenTrue, whenFalse }: TxnRequest): Promise<TxnAnswer> {
    await this.#read(conditions.flatMap((condition) => (condition.kind === 'range' ? [] : [condition.key])))
    const broken = await this.#firstBroken(conditions)
    const succeeded = broken === undefined
    // One condition that does not hold is reason enough, whatever becomes of the others.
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
    const found = await this.#router.getMany(unknown, extended(this.#options, { consistency: 'linearizable' }))
    for (const [i, key] of unknown.entries()) this.#known.set(key, found[i])
  }

  #rely(key: Key): void {
    const now = this.#now(key)
    // Found in a range, and read again since.
    if ((this.#checks.get(key) ?? now).revision !== now.revision) throw conflict()
    this.#checks.set(key, now)
  }

  #now(key: Key): KvCheck {
    return { key, revision: this.#known.get(key)?.revision ?? 0 }
  }

  /** A key as it is now, by which one of the conditions does not hold; undefined when all do. */
  async #firstBroken(conditions: readonly TxnCondition[]): Promise<KvCheck | undefined> {
    for (const condition of conditions) {
      const isRange = condition.kind === 'range'
      if (!isRange && this.#holds(condition)) continue
      const broken = isRange ? differenceOf(condition.found, await this.#look(condition)) : this.#now(condition.key)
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

  /** As much of a range as tells whether it holds more than is expected. */
  async #look({ start, end, found }: KvRangeCheck): Promise<readonly KvCheck[]> {
    const keys: KvCheck[] = []
    let next: Key | undefined = start
    while (next !== undefined && keys.length <= found.length) {
      const itemsMax = Math.min(found.length + 1 - keys.length, LIMITS.scanPageItemsMax)
      const range = { start: next, end, reverse: false, keysOnly: true, itemsMax, consistency: 'linearizable' } as const
      const page = await this.#router.scan(range, this.#options)
      for (const { key, revision } of page.items) keys.push({ key, revision })
      next = page.next
    }
    return keys
  }

  async #commit(operations: readonly KvOperation[]): Promise<KvOperationResult[]> {
    const writes = operations.filter(isWrite)
    // One key alone was read at one moment anyway.
    const isProven = writes.length === 0 && this.#checks.size <= 1 && this.#ranges.length === 0
    const request = { checks: [...this.#checks.values()], ranges: this.#ranges, operations: writes }
    const written = isProven ? [] : await this.#send(request, operations)
    return withReads(operations, written, this.#known)
  }

  async #send(request: CommitRequest, operations: readonly KvOperation[]): Promise<readonly KvOperationResult[]> {
    try {
      return (await this.#router.commit(request, this.#options)).results
    } catch (error) {
      if (!(error instanceof FlotillaError) || error.code !== 'PRECONDITION_FAILED') throw error
      // Its caller counts reads, too.
      const failed = request.operations[error.index ?? -1]
      const index = failed === undefined ? -1 : operations.indexOf(failed)
      throw index < 0 ? error : new FlotillaError({ ...error, message: error.message, index })
    }
  }
}

function isWrite(operation: KvOperation): operation is KvWrite {
  return operation.kind !== 'get'
}

/** The first key in which a range differs from what is expected of it, as it is now. Both are ascending. */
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

function unrepeatable(): FlotillaError {
  return new FlotillaError({
    code: 'INVALID_ARGUMENT',
    message: 'an idempotency key needs conditions on revisions alone, no reads, and no `else`',
    outcome: 'none',
    retryable: false,
    hint: 'write a key that says it was done, with the condition that it does not exist',
  })
}
