/** Commits a transaction whose keys lie in several shards: one attempt after the other, until one is not in anybody's way. */
import { LIMITS, present } from '../../base/index.ts'
import type { KvOperationResult } from '../../machine/index.ts'
import { errorValue, FlotillaError } from '../../protocol/index.ts'
import { unlessLate } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import { refusalOf } from '../write-shapes.ts'
import { Attempt, type Ending, type Shared } from './attempt.ts'
import { cutTransaction, type Piece } from './cut.ts'
import { Precedent } from './go-first.ts'

const ATTEMPTS_MAX = 10
/** From then on all shards are asked in the same order. */
const ORDERED_FROM = 2
/** Pauses are drawn below this, which doubles; a transaction holds its keys for some ten milliseconds. */
const PAUSE_MS = 10
const PAUSE_MS_MAX = 320
/** One is enough to learn the time, unless the router's clock has jumped. */
const MISTIMED_MAX = 3

export interface Across extends Shared {
  /** Whether the answer waits until all parts are finished, which is when their writes get revisions. */
  readonly wantsRevisions: boolean
  /** What an earlier request with the same idempotency key did; undefined where none did anything. */
  readonly remembered: () => Promise<readonly KvOperationResult[] | undefined>
}

type Refusal = (Ending & { readonly kind: 'refused' })['result']

export interface AcrossAnswer {
  /** Of the transaction's operations; of the whole request where `isRemembered`, because an earlier one with its idempotency key has done it. */
  readonly results: readonly KvOperationResult[]
  readonly isRemembered: boolean
}

export async function commitAcross(context: RoutingContext, across: Across): Promise<AcrossAnswer> {
  let pieces = cutTransaction(across.transaction, context.view)
  const excess = excessOf(pieces)
  if (excess !== undefined) throw new FlotillaError(errorValue('BATCH_TOO_LARGE', excess))
  const precedent = new Precedent(context)
  let mistimed = 0
  for (let attempts = 1; ; attempts++) {
    if (attempts > 1) pieces = cutTransaction(across.transaction, context.view)
    const outdated = await precedent.ask(across.transaction, across.options, across.deadlineMs)
    const isOrdered = attempts > ORDERED_FROM
    // An ordered attempt locks the home part too, and only its last step releases that.
    const handsOver = !across.wantsRevisions && !isOrdered && precedent.endsWithDecision(pieces)
    const ending = outdated ?? (await new Attempt(context, across, handsOver).run(pieces, isOrdered))
    noteContended(context, across, ending)
    if (ending.kind === 'refused' && outdated === undefined) precedent.release()
    switch (ending.kind) {
      case 'committed': {
        // Answered at once, the winner of a contested key would be back for it before the losers, again and again.
        if (handsOver) await precedent.giveHeadStart(across.deadlineMs)
        const waits = across.wantsRevisions || (precedent.isContested && !handsOver)
        return { results: waits ? await withRevisions(context, across, ending) : ending.results, isRemembered: false }
      }
      case 'remembered':
        return { results: ending.results, isRemembered: true }
      case 'refused': {
        // Its own first attempt may be what it fails by.
        const results = await across.remembered()
        if (results !== undefined) return { results, isRemembered: true }
        throw refusalOf(inRequest(ending.result, across), ending.shard)
      }
      default:
        if (ending.isMistimed && mistimed++ < MISTIMED_MAX) attempts--
        else if (!(await pauseAfter(context, across, attempts))) {
          precedent.release()
          // The transaction that was in the way may have been there after an earlier request with the same idempotency key.
          const results = await across.remembered()
          if (results !== undefined) return { results, isRemembered: true }
          throw new FlotillaError(
            errorValue('TRANSACTION_CONFLICT', `nothing was written after ${attempts} attempts: ${ending.why}`),
          )
        }
    }
  }
}

/** Others want the same key. */
function noteContended({ contended, clock }: RoutingContext, { transaction }: Across, ending: Ending): void {
  let key = ending.kind === 'again' ? ending.key : undefined
  if (ending.kind === 'refused' && ending.result.kind === 'conflict') key = transaction.checks[ending.result.index]?.key
  if (key !== undefined) contended.note(key, clock.nowMs())
}

/** With the place that a write has in the request as its caller made it. */
function inRequest(result: Refusal, { places }: Across): Refusal {
  return result.kind === 'aborted' ? { ...result, index: places.indexOf(result.index) } : result
}

async function withRevisions(
  context: RoutingContext,
  { transaction, deadlineMs }: Across,
  { results, written }: Ending & { readonly kind: 'committed' },
): Promise<readonly KvOperationResult[]> {
  // It has happened, and its caller need not wait for longer than he wants to.
  const heard = (await unlessLate(context, written, deadlineMs)) ?? []
  const revisions = new Map(heard.map(({ key, revision }) => [key, revision]))
  // What lies ready for a key becomes one record, so of several writes only the last has a revision.
  const lastOf = new Map(transaction.operations.map(({ key }, position) => [key, position]))
  return results.map((result, position) => {
    if (result.kind === 'get' || result.kind === 'condition-failed' || result.revision > 0) return result
    const { key } = present(transaction.operations[position], 'an operation')
    return lastOf.get(key) === position ? { ...result, revision: revisions.get(key) ?? 0 } : result
  })
}

/** False where another attempt would be one too many. */
async function pauseAfter(
  { clock, random }: RoutingContext,
  { deadlineMs, options }: Across,
  attempts: number,
): Promise<boolean> {
  const bound = Math.min(PAUSE_MS_MAX, PAUSE_MS * 2 ** attempts)
  const pauseMs = 1 + random.below(bound)
  if (attempts >= ATTEMPTS_MAX || options.signal?.aborted === true || clock.nowMs() + pauseMs >= deadlineMs)
    return false
  await new Promise<void>((resolve) => clock.after(pauseMs, resolve))
  return true
}

/** What is too much for the shards to hold; undefined when nothing is. */
function excessOf(pieces: readonly Piece[]): string | undefined {
  if (pieces.length > LIMITS.transactionShardsMax)
    return `a transaction over ${pieces.length} shards, at most ${LIMITS.transactionShardsMax}`
  for (const { transaction: piece } of pieces) {
    let bytes = 0
    for (const { key } of piece.checks) bytes += key.length
    for (const { key } of piece.operations) bytes += key.length
    if (2 * bytes > LIMITS.lockBytesMax)
      return `${bytes} bytes of keys in one shard, at most ${LIMITS.lockBytesMax / 2} in a transaction over several`
  }
  return undefined
}
