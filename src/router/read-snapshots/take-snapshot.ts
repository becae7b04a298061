/**
 * Takes a snapshot, and retries if a store rejects a step (see `src/protocol/messages/views.ts`). If one store leads
 * the whole range, a single request usually suffices and no write waits. Otherwise the call joins a round with a write
 * barrier; see `barrier-rounds.ts`.
 */
import { exponentialBackoffMs, onAbort } from '../../base/index.ts'
import { type ErrorValue, errorValue, FlotillaError, type KeySpan } from '../../protocol/index.ts'
import { authorized, awaitAuthority, requireAuthority } from '../authority.ts'
import { deadlineOf } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import type { CallOptions, SnapshotCallOptions } from '../types.ts'
import type { Attempt, BarrierRounds } from './barrier-rounds.ts'
import {
  type AttemptResult,
  abandonRound,
  byLeader,
  closeParts,
  holeIn,
  partsIn,
  RESPONSE_MS,
  rejectionIn,
  type SnapshotPart,
  sendAll,
} from './leader-requests.ts'

/** The limit on failed write barriers, each of which delays writes. */
const TRIES_MAX = 5
const PAUSE_MS_MIN = 10
const PAUSE_MS_MAX = 200

/** An abort rejects the call at once. Its round goes on for the other calls, so its views are closed when they arrive. */
export function takeSnapshot(
  context: RoutingContext,
  rounds: BarrierRounds,
  range: KeySpan,
  options: SnapshotCallOptions,
): Promise<readonly SnapshotPart[]> {
  const { signal } = options
  return new Promise((resolve, reject) => {
    const unsubscribe = onAbort(signal, () => reject(aborted()))
    pinViews(context, rounds, range, options)
      .then((parts) => (signal?.aborted === true ? closeParts(context, parts) : resolve(parts)), reject)
      .then(unsubscribe)
  })
}

function pinViews(
  context: RoutingContext,
  rounds: BarrierRounds,
  range: KeySpan,
  options: SnapshotCallOptions,
): Promise<readonly SnapshotPart[]> {
  const { isBackup, tokenName } = options
  const common = { start: range.start, end: range.end, ...(isBackup === true ? { isBackup } : {}), tokenName }
  return withRetries(context, options, 'no snapshot could be taken', async (attempt) => {
    const scope = { ...common, revocation: options.authority?.revocation }
    const targets = byLeader(context, range, attempt.retries)
    if (targets.length > 1 || attempt.failedBarriers > 0) return await rounds.join(scope, targets, attempt)
    const timeoutMs = Math.min(RESPONSE_MS, attempt.deadlineMs - context.clock.nowMs())
    const pin = { kind: 'pin', ...scope, restMs: 0, round: context.random.below(2 ** 32) } as const
    const pins = await sendAll(context, targets, (shards) => ({ ...pin, shards }), timeoutMs)
    if (pins.includes('no-answer')) abandonRound(context, targets, pin.round)
    const parts = partsIn(targets, pins)
    const failure = rejectionIn(context, targets, pins, 'pinned') ?? holeIn(range, parts)
    if (failure !== undefined) closeParts(context, parts)
    return failure ?? parts
  })
}

/** Reads the revisions of all shards with one request per store, without a barrier or a view. */
export function fetchRevisions(
  context: RoutingContext,
  range: KeySpan,
  isLinearizable: boolean,
  options: CallOptions,
): Promise<readonly SnapshotPart[]> {
  return withRetries(context, options, 'the position is unavailable', async ({ deadlineMs, retries }) => {
    const targets = byLeader(context, range, retries)
    const timeoutMs = Math.min(2 * RESPONSE_MS, deadlineMs - context.clock.nowMs())
    const replies = await sendAll(
      context,
      targets,
      (shards) => authorized({ kind: 'revisions', shards, ...range, isLinearizable }, options),
      timeoutMs,
    )
    const parts = partsIn(targets, replies)
    const failure = rejectionIn(context, targets, replies, 'pinned') ?? holeIn(range, parts)
    return failure === undefined ? parts : { ...failure, usedBarrier: false }
  })
}

async function withRetries(
  context: RoutingContext,
  options: CallOptions,
  failure: string,
  run: (attempt: Attempt) => Promise<AttemptResult>,
): Promise<readonly SnapshotPart[]> {
  const { clock, refresher } = context
  const deadlineMs = deadlineOf(context, options)
  await refresher.whenKnown(options.timeoutMs)
  const isAborted = (): boolean => options.signal?.aborted === true
  let failedBarriers = 0
  let cause: ErrorValue | undefined
  for (let retries = 0; ; retries++) {
    if (options.authority?.state === 'uncertain') await awaitAuthority(context, options, deadlineMs)
    requireAuthority(options)
    if (isAborted()) throw aborted()
    const isCutShort = deadlineMs - clock.nowMs() < RESPONSE_MS
    const result = await run({ deadlineMs, retries, failedBarriers })
    if (!('error' in result)) return result
    const { error, isFinal, usedBarrier } = result
    if (isAborted()) throw aborted()
    if (isFinal) throw new FlotillaError(error)
    if (usedBarrier) failedBarriers++
    // A store that had no time to respond or to admit the call says less than an earlier rejection.
    const isUnexplained = isCutShort && (error.code === 'NO_LEADER' || error.code === 'NOT_READY')
    if (cause?.code !== 'NOT_READY' || !isUnexplained) cause = error
    const pauseMs = exponentialBackoffMs(retries, PAUSE_MS_MIN, PAUSE_MS_MAX)
    if (failedBarriers >= TRIES_MAX || clock.nowMs() + pauseMs >= deadlineMs) throw notTaken(failure, cause)
    if (!(await context.backoffs.pause(pauseMs))) throw new FlotillaError(context.channel.closedError)
  }
}

function aborted(): FlotillaError {
  return new FlotillaError(errorValue('ABORTED', 'the request was aborted', { retryable: true }))
}

/** Outages keep their usual codes, on which scripts rely. */
const OUTAGES: ReadonlySet<ErrorValue['code']> = new Set(['NO_LEADER', 'QUORUM_LOST', 'TIMEOUT'])

function notTaken(failure: string, { code, message, shard }: ErrorValue): FlotillaError {
  const details = {
    hint: 'retry shortly',
    ...(shard === undefined ? {} : { shard }),
  }
  const known = OUTAGES.has(code) ? code : 'NOT_READY'
  return new FlotillaError(errorValue(known, `${failure}: ${message}`, details))
}
