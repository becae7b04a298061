import type { Shard, StoreId } from '../../../shard-map/index.ts'
import { LIMITS } from '../../base/index.ts'
import {
  type ErrorValue,
  errorValue,
  FlotillaError,
  type KeySpan,
  type PinnedReply,
  type Reply,
  type Request,
} from '../../protocol/index.ts'
import type { RequestFailure } from '../../transport/index.ts'
import { deadlineOf } from '../route.ts'
import type { RoutingContext } from '../routing-context.ts'
import type { CallOptions, SnapshotCallOptions } from '../types.ts'

/**
 * The coordinator of a cross-shard snapshot (see `src/protocol/kv/view-requests.ts`). It retries if any store rejects a
 * step. If one store leads the whole range, a single request suffices and no write waits. Otherwise each phase goes to
 * all leaders in parallel:
 *
 * 1. `drain` completes pending work, to keep the write barrier short.
 * 2. `pin` starts the barrier and pins a view. When the last reply arrives, all shards are paused.
 * 3. `release` confirms that each barrier held since its pin. All views therefore equal the cluster's state at the
 *    instant between phases 2 and 3.
 */

/** One store's view within a snapshot. */
export interface SnapshotPart {
  readonly store: StoreId
  readonly pinned: PinnedReply
}

/** The limit on failed write barriers, each of which delays writes. */
const TRIES_MAX = 5
const BARRIER_MS_FIRST = LIMITS.restMsMax / 5
/** The reply timeout, in addition to the duration of the barrier. */
const RESPONSE_MS = 1_000
const PAUSE_MS_MIN = 10
const PAUSE_MS_MAX = 200
const MANY_SHARDS = 4

interface Attempt {
  readonly isBackup: boolean
  readonly tokenName: string | undefined
  readonly deadlineMs: number
  readonly round: number
  readonly restMs: number
  /** True until an attempt has used a write barrier. */
  readonly isFirst: boolean
}

interface LeaderShards {
  readonly store: StoreId
  readonly shards: readonly Shard[]
}

/** The reason why an attempt failed. */
interface Refusal {
  readonly error: ErrorValue
  /** True if a retry cannot help. */
  readonly isFinal: boolean
  /** Whether the attempt used or requires a write barrier. */
  readonly usedBarrier: boolean
}

export function takeSnapshot(
  context: RoutingContext,
  range: KeySpan,
  options: SnapshotCallOptions,
): Promise<readonly SnapshotPart[]> {
  return withRetries(context, options, 'no snapshot could be taken', (each) => attempt(context, range, each))
}

/** Reads the revisions of all shards with one request per store, without a barrier or a view. */
export function fetchRevisions(
  context: RoutingContext,
  range: KeySpan,
  isLinearizable: boolean,
  options: CallOptions,
): Promise<readonly SnapshotPart[]> {
  return withRetries(context, options, 'the position is unavailable', async ({ deadlineMs, round }) => {
    const targets = byLeader(context, range, round)
    const timeoutMs = Math.min(2 * RESPONSE_MS, deadlineMs - context.clock.nowMs())
    const replies = await Promise.all(
      targets.map(({ store, shards }) =>
        send(context, store, { kind: 'revisions', shards: shards.map(nameOf), ...range, isLinearizable }, timeoutMs),
      ),
    )
    const parts = partsIn(targets, replies)
    const failure = rejectionIn(context, targets, replies, 'pinned') ?? holeIn(range, parts)
    return failure === undefined ? parts : { ...failure, usedBarrier: false }
  })
}

async function withRetries(
  context: RoutingContext,
  options: SnapshotCallOptions,
  failure: string,
  run: (attempt: Attempt) => Promise<readonly SnapshotPart[] | Refusal>,
): Promise<readonly SnapshotPart[]> {
  const { clock, refresher } = context
  const deadlineMs = deadlineOf(context, options)
  await refresher.whenKnown(options.timeoutMs)
  let tries = 0
  for (let round = 0; ; round++) {
    const restMs = Math.min(LIMITS.restMsMax, BARRIER_MS_FIRST * 2 ** tries)
    const result = await run({
      deadlineMs,
      round,
      restMs,
      isFirst: tries === 0,
      isBackup: options.isBackup === true,
      tokenName: options.tokenName,
    })
    if (!('error' in result)) return result
    const { error, isFinal, usedBarrier } = result
    if (options.signal?.aborted === true)
      throw new FlotillaError(errorValue('ABORTED', 'the request was aborted', { retryable: true }))
    if (isFinal) throw new FlotillaError(error)
    if (usedBarrier) tries++
    const pauseMs = Math.min(PAUSE_MS_MAX, PAUSE_MS_MIN * 2 ** round)
    if (tries >= TRIES_MAX || clock.nowMs() + pauseMs >= deadlineMs) throw notTaken(failure, error)
    if (!(await context.backoffs.pause(pauseMs))) throw new FlotillaError(context.channel.closedError)
  }
}

async function attempt(
  context: RoutingContext,
  range: KeySpan,
  { deadlineMs, round, restMs, isFirst, isBackup, tokenName }: Attempt,
): Promise<readonly SnapshotPart[] | Refusal> {
  const targets = byLeader(context, range, round)
  const isOne = targets.length === 1 && isFirst
  const sendAll = (
    request: (shards: readonly Shard[], position: number) => Request,
    answerMsMax = Number.POSITIVE_INFINITY,
  ): Promise<(Reply | RequestFailure)[]> => {
    const timeoutMs = Math.min(answerMsMax, deadlineMs - context.clock.nowMs())
    return Promise.all(targets.map(({ store, shards }, i) => send(context, store, request(shards, i), timeoutMs)))
  }

  if (!isOne) {
    const drained = await sendAll((shards) => ({ kind: 'drain', shards: shards.map(nameOf) }))
    const undrained = rejectionIn(context, targets, drained, 'done')
    if (undrained !== undefined) return { ...undrained, usedBarrier: false }
  }
  const pins = await sendAll(
    (shards) => ({
      kind: 'pin',
      shards: shards.map(nameOf),
      ...range,
      restMs: isOne ? 0 : restMs,
      ...(isBackup ? { isBackup } : {}),
      tokenName,
    }),
    restMs + RESPONSE_MS,
  )
  const parts = partsIn(targets, pins)
  const unpinned = rejectionIn(context, targets, pins, 'pinned') ?? holeIn(range, parts)
  if (unpinned !== undefined) {
    closeParts(context, parts)
    return unpinned
  }
  if (isOne) return parts
  const released = await sendAll((_, i) => {
    const { view } = (parts[i] as SnapshotPart).pinned
    return { kind: 'view', view, step: 'release' }
  }, RESPONSE_MS)
  const unreleased = rejectionIn(context, targets, released, 'done')
  if (unreleased === undefined) return parts
  closeParts(context, parts)
  return unreleased
}

function partsIn(targets: readonly LeaderShards[], replies: readonly (Reply | RequestFailure)[]): SnapshotPart[] {
  return replies.flatMap((reply, i) => {
    const { store } = targets[i] as LeaderShards
    return typeof reply !== 'string' && reply.kind === 'pinned' ? [{ store, pinned: reply }] : []
  })
}

function nameOf({ id, epoch }: Shard) {
  return { shard: id, rangeEpoch: epoch.range }
}

/** Groups the range's shards by their cached leader. A wrong guess is corrected by the rejection. */
function byLeader({ view, channel }: RoutingContext, range: KeySpan, round: number): readonly LeaderShards[] {
  const parts = new Map<StoreId, Shard[]>()
  for (const shard of view.covering(range.start, range.end)) {
    const known = channel.leaderTarget(shard.id) ?? view.leaderOf(shard.id)
    const isUseful = known !== undefined && !channel.isAbsent(known)
    const store = isUseful ? known : (channel.pickStore(view.storesOf(shard), round) ?? channel.anyStore)
    const part = parts.get(store)
    if (part === undefined) parts.set(store, [shard])
    else part.push(shard)
  }
  return [...parts].map(([store, shards]) => ({ store, shards }))
}

export function send(
  { channel }: RoutingContext,
  store: StoreId,
  request: Request,
  timeoutMs: number,
): Promise<Reply | RequestFailure> {
  return new Promise((resolve) => {
    channel.request(store, request, Math.max(1, timeoutMs), resolve)
  })
}

/** Returns the first unexpected reply as a failure, and updates the cache from the rejections. */
function rejectionIn(
  context: RoutingContext,
  targets: readonly LeaderShards[],
  replies: readonly (Reply | RequestFailure)[],
  kind: Reply['kind'],
): Refusal | undefined {
  let first: Refusal | undefined
  replies.forEach((reply, i) => {
    if (typeof reply !== 'string' && reply.kind === kind) return
    const { store, shards } = targets[i] as LeaderShards
    const rejection =
      typeof reply !== 'string' && reply.kind === 'error'
        ? refused(context, { store, shards }, reply.error)
        : unanswered(context, store, shards, reply === 'closed')
    // A permanent failure takes precedence.
    if (first === undefined || rejection.isFinal) first = rejection
  })
  return first
}

function unanswered(
  { view, channel }: RoutingContext,
  store: StoreId,
  shards: readonly Shard[],
  isClosed: boolean,
): Refusal {
  if (isClosed) return { error: channel.closedError, isFinal: true, usedBarrier: false }
  for (const { id } of shards) if (view.leaderOf(id) === store) view.learnLeader(id, undefined)
  const error = errorValue('NO_LEADER', `store ${store} did not respond`)
  return { error, isFinal: false, usedBarrier: false }
}

function refused({ view, refresher }: RoutingContext, { store, shards }: LeaderShards, error: ErrorValue): Refusal {
  const rejection = { error, isFinal: false, usedBarrier: false }
  switch (error.code) {
    case 'NOT_LEADER':
      if (error.shard !== undefined) view.learnLeader(error.shard, error.leader === store ? undefined : error.leader)
      // A rejection corrects one shard, but the leaders of hundreds may have changed.
      if (shards.length > MANY_SHARDS) refresher.refresh(RESPONSE_MS, () => {})
      return rejection
    case 'STALE_EPOCH':
    case 'SHARD_NOT_FOUND':
      view.learnShards(error.shards ?? [])
      // Also refresh the map for the next round, in case those descriptors are not enough.
      refresher.refresh(RESPONSE_MS, () => {})
      return rejection
    case 'INVALID_ARGUMENT': {
      // These requests are always valid, so the store must predate them. Released tools match "older release".
      const description = `store ${store} runs an older release, which does not support this request`
      return {
        ...rejection,
        error: errorValue('NOT_READY', description, {
          retryable: false,
          reason: 'upgrade-required',
          hint: 'upgrade that store',
        }),
        isFinal: true,
      }
    }
    case 'OVERLOADED':
      return { ...rejection, isFinal: true }
    default:
      return { ...rejection, usedBarrier: true, isFinal: error.reason === 'upgrade-required' }
  }
}

/** A split or merge between two replies can leave a range that no view covers. */
function holeIn({ start, end }: KeySpan, parts: readonly SnapshotPart[]): Refusal | undefined {
  const spans = parts.flatMap(({ pinned }) => pinned.spans).sort((one, other) => (one.start < other.start ? -1 : 1))
  let covered: string | undefined = start
  for (const span of spans) {
    if (span.start !== covered) break
    covered = span.end
  }
  if (covered === end) return undefined
  return { error: errorValue('NOT_READY', 'shards are changing their ranges'), isFinal: false, usedBarrier: true }
}

/** Best effort, because an unclosed view expires. */
export function closeParts(context: RoutingContext, parts: readonly SnapshotPart[]): void {
  for (const { store, pinned } of parts)
    void send(context, store, { kind: 'view', view: pinned.view, step: 'close' }, RESPONSE_MS)
}

/** Outages keep their usual codes, on which scripts rely. */
const OUTAGES: ReadonlySet<ErrorValue['code']> = new Set(['NO_LEADER', 'QUORUM_LOST', 'TIMEOUT'])

function notTaken(failure: string, { code, message, shard, reason }: ErrorValue): FlotillaError {
  const details = {
    hint: 'retry shortly',
    ...(reason === 'format-pending' ? { reason } : {}),
    ...(shard === undefined ? {} : { shard }),
  }
  const known = OUTAGES.has(code) ? code : 'NOT_READY'
  return new FlotillaError(errorValue(known, `${failure}: ${message}`, details))
}
