/** Commits a cross-shard transaction, retrying two-phase commit with backoff after lock conflicts. */
import { LIMITS, present } from '../../base/index.ts'
import type { KvOperationResult } from '../../machine/index.ts'
import { errorValue, FlotillaError } from '../../protocol/index.ts'
import { unlessLate } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import { refusalOf } from '../write-shapes.ts'
import { Attempt, type AttemptResult, type Shared } from './attempt.ts'
import { HotKeyTicket } from './hot-key-ticket.ts'
import { type Piece, partitionTransaction } from './partition.ts'

const ATTEMPTS_MAX = 10
/** After this many attempts, shards are locked in key order to prevent livelock. */
const ORDERED_FROM = 2
/** The initial bound of the jittered exponential backoff. Locks are typically held for about ten milliseconds. */
const PAUSE_MS = 10
const PAUSE_MS_MAX = 320
/** One rejection is enough to learn cluster time, unless the router's clock jumps. */
const MISTIMED_MAX = 3

export interface CrossShardCommit extends Shared {
  /** Whether to wait for `finish`, which assigns the revisions in the other shards. */
  readonly wantsRevisions: boolean
  /** Looks up the results of an earlier request with the same idempotency key. */
  readonly remembered: () => Promise<readonly KvOperationResult[] | undefined>
}

type Refusal = (AttemptResult & { readonly kind: 'refused' })['result']

export interface AcrossAnswer {
  /** Results of the transaction's writes or, with `isRemembered`, the stored results of the whole request. */
  readonly results: readonly KvOperationResult[]
  readonly isRemembered: boolean
}

export async function commitCrossShard(context: RoutingContext, across: CrossShardCommit): Promise<AcrossAnswer> {
  let pieces = partitionTransaction(across.transaction, context.view)
  const excess = excessOf(pieces)
  if (excess !== undefined) throw new FlotillaError(errorValue('BATCH_TOO_LARGE', excess))
  const ticket = new HotKeyTicket(context)
  let mistimed = 0
  for (let attempts = 1; ; attempts++) {
    if (attempts > 1) pieces = partitionTransaction(across.transaction, context.view)
    const outdated = await ticket.ask(across.transaction, across.options, across.deadlineMs)
    const isOrdered = attempts > ORDERED_FROM
    // An ordered attempt also locks the primary's keys, and only `finish` releases them.
    const handsOver = !across.wantsRevisions && !isOrdered && ticket.endsWithDecision(pieces)
    const ending = outdated ?? (await new Attempt(context, across, pieces, handsOver).run(isOrdered))
    noteContended(context, across, ending)
    if (ending.kind === 'refused' && outdated === undefined) ticket.release()
    switch (ending.kind) {
      case 'committed': {
        // Delay the winner of a hot key, or it would always return ahead of the waiting transactions.
        if (handsOver) await ticket.giveHeadStart(across.deadlineMs)
        const waits = across.wantsRevisions || (ticket.isContested && !handsOver)
        return { results: waits ? await withRevisions(context, across, ending) : ending.results, isRemembered: false }
      }
      case 'remembered':
        return { results: ending.results, isRemembered: true }
      case 'refused': {
        // The conflicting write may be an earlier request with the same idempotency key.
        const results = await across.remembered()
        if (results !== undefined) return { results, isRemembered: true }
        throw refusalOf(inRequest(ending.result, across), ending.shard)
      }
      default:
        if (ending.isMistimed && mistimed++ < MISTIMED_MAX) attempts--
        else if (!(await pauseAfter(context, across, attempts))) {
          ticket.release()
          // An earlier request with the same idempotency key may have committed before the keys were locked.
          const results = await across.remembered()
          if (results !== undefined) return { results, isRemembered: true }
          throw new FlotillaError(
            errorValue('TRANSACTION_CONFLICT', `nothing was written after ${attempts} attempts: ${ending.why}`),
          )
        }
    }
  }
}

/** Marks the key that caused a conflict as contended. */
function noteContended(
  { contended, clock }: RoutingContext,
  { transaction }: CrossShardCommit,
  ending: AttemptResult,
): void {
  let key = ending.kind === 'again' ? ending.key : undefined
  if (ending.kind === 'refused' && ending.result.kind === 'conflict') key = transaction.checks[ending.result.index]?.key
  if (key !== undefined) contended.note(key, clock.nowMs())
}

/** Translates the index of a failed write to its position in the caller's request. */
function inRequest(result: Refusal, { places }: CrossShardCommit): Refusal {
  return result.kind === 'aborted' ? { ...result, index: places.indexOf(result.index) } : result
}

async function withRevisions(
  context: RoutingContext,
  { transaction, deadlineMs }: CrossShardCommit,
  { results, written }: AttemptResult & { readonly kind: 'committed' },
): Promise<readonly KvOperationResult[]> {
  // The transaction has committed, so return at the deadline even without the revisions.
  const heard = (await unlessLate(context, written, deadlineMs)) ?? []
  const revisions = new Map(heard.map(({ key, revision }) => [key, revision]))
  // Several writes to a key form one intent, so only the last has a revision.
  const lastOf = new Map(transaction.operations.map(({ key }, position) => [key, position]))
  return results.map((result, position) => {
    if (result.kind === 'get' || result.kind === 'condition-failed' || result.revision > 0) return result
    const { key } = present(transaction.operations[position], 'an operation')
    return lastOf.get(key) === position ? { ...result, revision: revisions.get(key) ?? 0 } : result
  })
}

/** Backs off before the next attempt. Returns false if no attempt or time is left. */
async function pauseAfter(
  { clock, random }: RoutingContext,
  { deadlineMs, options }: CrossShardCommit,
  attempts: number,
): Promise<boolean> {
  const bound = Math.min(PAUSE_MS_MAX, PAUSE_MS * 2 ** attempts)
  const pauseMs = 1 + random.below(bound)
  if (attempts >= ATTEMPTS_MAX || options.signal?.aborted === true || clock.nowMs() + pauseMs >= deadlineMs)
    return false
  await new Promise<void>((resolve) => clock.after(pauseMs, resolve))
  return true
}

/** Describes the cross-shard limit that the transaction exceeds, if any. */
function excessOf(pieces: readonly Piece[]): string | undefined {
  if (pieces.length > LIMITS.transactionShardsMax)
    return `a transaction over ${pieces.length} shards; the limit is ${LIMITS.transactionShardsMax}`
  return undefined
}
