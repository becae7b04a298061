/**
 * One attempt to commit a transaction over several shards. `src/machine/kv/txn/participant.ts` says what the shards do with each step; this is who takes the steps:
 *
 *  1. All shards but that of the home key prepare their parts, at once. Where shards have changed their ranges, a part is cut anew, and its pieces are parts of their own.
 *  2. When all of them have, the shard of the home key decides. Without an answer nobody knows what became of that, and nobody guesses: the same shard is asked to give the attempt up, and says what
 *     became of it.
 *  3. All parts are finished, as was decided. Should this process die on the way, the next request that meets a lock sees to the rest (`settler.ts`).
 */
import type { Key, Shard } from '../../../shard-map/index.ts'
import { AssertionFailure, appended, extended, present } from '../../base/index.ts'
import {
  ATTEMPT_ID_CHARS,
  COMMIT_RETENTION_MS,
  encodeKvCommand,
  type KvAttempt,
  type KvCheck,
  type KvCommand,
  type KvCommit,
  type KvOperationResult,
  type KvResult,
  type KvTransaction,
  type ParticipantId,
} from '../../machine/index.ts'
import { errorValue, FlotillaError, type KeySpan, type Reply, staleEpoch } from '../../protocol/index.ts'
import type { Repetition } from '../repetition.ts'
import { unlessLate, until } from '../route.ts'
import { type CallTarget, RoutedCall } from '../routed-call.ts'
import type { RoutingContext } from '../routing-context.ts'
import type { CallOptions } from '../types.ts'
import { keyReused } from '../write-shapes.ts'
import { coversSpan, cutAgain, type Piece } from './cut.ts'
import { type Finished, finishParts } from './finish.ts'

export interface Shared {
  readonly transaction: KvTransaction
  readonly options: CallOptions
  /** By the router's clock. */
  readonly deadlineMs: number
  readonly repetition: Repetition | undefined
  /** For each operation of the request as its caller made it, where it stands in the transaction; undefined for one that only reads. */
  readonly places: readonly (number | undefined)[]
}

/** How an attempt ended. Only one that was committed, or was the second one with its idempotency key, has left anything. */
export type Ending =
  /** Results in the order of the transaction's operations. What other shards have written gets its revisions when it is finished there, and `written` has those that this router has heard. */
  | {
      readonly kind: 'committed'
      readonly results: readonly KvOperationResult[]
      readonly written: Promise<readonly KvCheck[]>
    }
  /** An earlier request with this idempotency key did it: results of all of its operations. */
  | { readonly kind: 'remembered'; readonly results: readonly KvOperationResult[] }
  /** By what was read, or by a condition: another attempt with the same transaction would end the same way. */
  | {
      readonly kind: 'refused'
      readonly result: KvResult & { readonly kind: 'conflict' | 'aborted' }
      readonly shard: Shard
    }
  /** Somebody was in the way, who holds `key` where that is known; `isMistimed`: only this router's idea of the time. */
  | { readonly kind: 'again'; readonly why: string; readonly isMistimed: boolean; readonly key: Key | undefined }

interface Prepared {
  readonly name: ParticipantId
  readonly piece: Piece
  readonly results: readonly KvOperationResult[]
  /** It happens with the decision, and is only held so that nobody else comes first. */
  readonly isHome: boolean
}

/** For the shard that takes it, which has this range epoch. */
type Step = (rangeEpoch: number) => KvCommand & { readonly kind: 'prepare' | 'decide' }

interface Answer {
  readonly result: KvResult
  readonly shard: Shard
}

/** Attempts that nobody ends are over then. */
const LASTS_MS = 10_000
/** Without an answer to the decision for so long, the home key's shard is asked what became of it. */
const DECISION_MS = 2_000

/** What ends an attempt before anything has happened. */
class GivenUp {
  readonly ending: Ending

  constructor(ending: Ending) {
    this.ending = ending
  }
}

export class Attempt {
  readonly #context: RoutingContext
  readonly #shared: Shared
  readonly #attempt: KvAttempt
  #prepared: Prepared[] = []
  readonly #defersFinish: boolean
  #parts = 0

  /** `defersFinish`: once it is committed, its parts may be finished with the next writes of their stores. */
  constructor(context: RoutingContext, shared: Shared, defersFinish: boolean) {
    const { operations, checks, ranges } = shared.transaction
    const { random, time } = context
    this.#context = context
    this.#shared = shared
    this.#defersFinish = defersFinish
    let id = ''
    while (id.length < ATTEMPT_ID_CHARS) id += fourChars(random.below(2 ** 32))
    const home = operations[0]?.key ?? checks[0]?.key ?? ranges[0]?.start
    this.#attempt = { id, home: present(home, 'a key'), deadlineMs: time.nowMs + LASTS_MS }
  }

  /**
   * `pieces`: the transaction along the shard map, as it was a moment ago. `isOrdered`: one shard after the other, and everybody in the same order, so that of those who are in one another's way one goes on.
   * Rejects where a shard cannot be reached, and where nobody can say what became of the transaction.
   */
  async run(pieces: readonly Piece[], isOrdered: boolean): Promise<Ending> {
    const isReading = this.#shared.transaction.operations.length === 0
    const home = present(
      pieces.find(({ span }) => isWithin(this.#attempt.home, span)),
      'the piece with the home key',
    )
    try {
      if (isOrdered) for (const piece of pieces) await this.#prepare(piece, piece === home && !isReading)
      else await all(pieces.filter((piece) => piece !== home || isReading).map((piece) => this.#prepare(piece, false)))
      return isReading ? await this.#compare() : await this.#decide(home)
    } catch (error) {
      // Only where it is certain that the transaction has not happened, and never will.
      const isOver = error instanceof GivenUp || (error instanceof FlotillaError && error.outcome === 'none')
      if (isOver) void this.finish(false)
      if (error instanceof GivenUp) return error.ending
      throw error
    }
  }

  async #prepare(piece: Piece, isHome: boolean): Promise<void> {
    const part = this.#parts++
    const { transaction } = piece
    const attempt = this.#attempt
    const answer = await this.#send(piece.span, true, (rangeEpoch) => ({
      kind: 'prepare',
      rangeEpoch,
      attempt,
      part,
      proposedMs: 0,
      transaction,
    }))
    if (answer === undefined) {
      await all(cutAgain(piece, this.#context.view).map((smaller) => this.#prepare(smaller, isHome)))
      return
    }
    const { result } = answer
    if (result.kind !== 'prepared') throw this.#hindrance(answer, piece)
    const name = { id: attempt.id, part, number: result.number }
    this.#prepared = appended(this.#prepared, { name, piece, results: result.results, isHome })
  }

  /** Nothing has to be decided: what was read was true at one moment if all of it was held at once. */
  async #compare(): Promise<Ending> {
    const finished = await unlessLate(this.#context, this.finish(false), this.#shared.deadlineMs)
    if (finished === undefined)
      throw new FlotillaError(
        errorValue('TIMEOUT', 'nobody could confirm in time that what was read is still so', { outcome: 'none' }),
      )
    if (!finished.isHeld) return again(ENDED)
    return { kind: 'committed', results: [], written: Promise.resolve([]) }
  }

  async #decide(home: Piece): Promise<Ending> {
    const { deadlineMs, repetition } = this.#shared
    const elsewhere = this.#prepared.filter(({ isHome }) => !isHome)
    const parts = elsewhere.map(({ name: { part, number }, piece: { span } }) => ({ part, number, span }))
    const once = repetition && extended(repetition.once(), { results: this.#resultsForLater(elsewhere) })
    const commit = { parts, transaction: home.transaction, once }
    const attempt = this.#attempt
    const timeoutMs = Math.min(DECISION_MS, (deadlineMs - this.#context.clock.nowMs()) / 2)
    const decision = this.#send(home.span, false, decide(attempt, commit), timeoutMs)
    const answer = await decision.catch((error: unknown) => {
      if (error instanceof FlotillaError && error.outcome === 'unknown') return this.#giveUp()
      throw error
    })
    if (answer === undefined) throw new GivenUp(again('the shard of its first key was split meanwhile'))
    const { result } = answer
    if (result.kind === 'operations') throw new GivenUp({ kind: 'remembered', results: result.results })
    if (result.kind !== 'decided') throw this.#hindrance(answer, home)
    if (!result.isCommitted) throw new GivenUp(again(ENDED))
    const results = this.#shared.transaction.operations.map(() => UNKNOWN)
    for (const { piece, results: own } of elsewhere) fillIn(results, piece, own)
    fillIn(results, home, result.results)
    return { kind: 'committed', results, written: this.finish(true).then(({ written }) => written) }
  }

  /** Nobody has answered. From now on the decision can only be what this brings back. */
  async #giveUp(): Promise<Answer> {
    const attempt = this.#attempt
    const span = { start: attempt.home, end: `${attempt.home}\0` }
    const answer = await this.#send(span, true, decide(attempt, undefined)).catch((error: unknown) => {
      throw error instanceof FlotillaError ? undecided() : error
    })
    const result = answer?.result
    // A decision to commit may have come and gone while this machine slept.
    const isSure = result?.kind === 'decided' && result.clockMs < attempt.deadlineMs + COMMIT_RETENTION_MS
    if (answer === undefined || !isSure) throw undecided()
    return answer
  }

  /** What the home key's shard remembers for a repetition of the request: undefined for what happens there itself. */
  #resultsForLater(elsewhere: readonly Prepared[]): readonly (KvOperationResult | undefined)[] {
    const known = new Map(
      elsewhere.flatMap(({ piece, results }) => piece.operations.map((position, i) => [position, results[i]] as const)),
    )
    return this.#shared.places.map((place) => (place === undefined ? READ : known.get(place)))
  }

  /** Ends what is held, in whatever shards that is by now. Where it fails, the next request that meets the locks does it. */
  finish(isCommitted: boolean): Promise<Finished> {
    const parts = this.#prepared.map(({ name, piece, isHome }) => ({
      name,
      span: piece.span,
      isCommitted: isCommitted && !isHome,
    }))
    return finishParts(this.#context, parts, isCommitted && this.#defersFinish ? true : undefined)
  }

  /**
   * Undefined where the keys do not lie in one shard any more, and nothing has happened. `isRepeatable`: whatever was taken before, the shard answers the same again. Only a decision to
   * commit may not come late.
   */
  #send(
    span: KeySpan,
    isRepeatable: boolean,
    step: Step,
    timeoutMs = Number.POSITIVE_INFINITY,
  ): Promise<Answer | undefined> {
    const context = this.#context
    const { options, deadlineMs } = this.#shared
    const target: CallTarget = {
      shard: () => context.view.locate(span.start),
      request: (shard) => {
        const rangeEpoch = shard.epoch.range
        if (!coversSpan(shard, span)) return new FlotillaError(staleEpoch(shard.id, []))
        return { kind: 'write', shard: shard.id, rangeEpoch, command: encodeKvCommand(step(rangeEpoch)) }
      },
      isRead: isRepeatable,
      anyReplica: false,
    }
    const left = until(context, options, Math.min(deadlineMs, context.clock.nowMs() + timeoutMs))
    return new Promise((resolve, reject) => {
      const answered = (reply: Reply, shard: Shard): void => {
        if (reply.kind === 'write') resolve({ result: reply.result, shard })
        else reject(new AssertionFailure(`a step of a transaction was answered with ${reply.kind}`))
      }
      const failed = (error: FlotillaError): void => (error.code === 'STALE_EPOCH' ? resolve(undefined) : reject(error))
      new RoutedCall(context, target, left, answered, failed).start()
    })
  }

  /** Why a shard does not take its part. */
  #hindrance({ result, shard }: Answer, piece: Piece): GivenUp | FlotillaError {
    const { time, meet } = this.#context
    switch (result.kind) {
      case 'conflict': {
        const { checks, ranges } = piece
        const isCheck = result.index < checks.length
        const place = isCheck ? checks[result.index] : ranges[result.index - checks.length]
        const index = (isCheck ? 0 : this.#shared.transaction.checks.length) + (place ?? 0)
        return new GivenUp({ kind: 'refused', result: { kind: 'conflict', index }, shard })
      }
      case 'aborted': {
        const index = piece.operations[result.index] ?? 0
        return new GivenUp({ kind: 'refused', result: { ...result, index }, shard })
      }
      case 'busy':
        meet(result)
        return new GivenUp(again('other transactions hold its keys', result.key))
      case 'locks-full':
        return new GivenUp(again(`shard ${shard.id} takes no more locks for now`))
      case 'late':
        if (this.#shared.repetition?.corrected(result.clockMs) === undefined) time.heard(result.clockMs)
        return new GivenUp({ ...again(ENDED), isMistimed: true })
      case 'key-reused':
        return keyReused('none')
      default:
        return new FlotillaError(errorValue('INVALID_ARGUMENT', `shard ${shard.id} answered with ${result.kind}`))
    }
  }
}

const ENDED = 'it took too long, and others have ended it'
const READ: KvOperationResult = { kind: 'get', found: false }
const UNKNOWN: KvOperationResult = { kind: 'put', revision: 0 }

function decide(attempt: KvAttempt, commit: KvCommit | undefined): Step {
  return (rangeEpoch) => ({ kind: 'decide', rangeEpoch, attempt, proposedMs: 0, commit })
}

function fillIn(results: KvOperationResult[], { operations }: Piece, own: readonly KvOperationResult[]): void {
  for (let i = 0; i < operations.length; i++) results[operations[i] as number] = own[i] ?? UNKNOWN
}

function fourChars(bits: number): string {
  return String.fromCharCode(bits >>> 24, (bits >>> 16) & 0xff, (bits >>> 8) & 0xff, bits & 0xff)
}

function again(why: string, key?: Key): Ending & { readonly kind: 'again' } {
  return { kind: 'again', why, isMistimed: false, key }
}

function undecided(): FlotillaError {
  const message = 'the transaction may have been committed: the shard of its first key does not answer'
  return new FlotillaError(errorValue('TIMEOUT', message, { outcome: 'unknown' }))
}

function isWithin(key: Key, { start, end }: KeySpan): boolean {
  return key >= start && (end === undefined || key < end)
}

/** Waits for all of them, so that nothing is under way any more when one has failed. What cannot be helped by another attempt comes first. */
function all(steps: readonly Promise<void>[]): Promise<void> {
  return steps.length === 1 ? (steps[0] as Promise<void>) : allOfSeveral(steps)
}

async function allOfSeveral(steps: readonly Promise<void>[]): Promise<void> {
  const failures = (await Promise.allSettled(steps))
    .filter((step) => step.status === 'rejected')
    .map(({ reason }) => reason)
  if (failures.length === 0) return
  throw failures.find((failure) => !(failure instanceof GivenUp) || failure.ending.kind === 'refused') ?? failures[0]
}
