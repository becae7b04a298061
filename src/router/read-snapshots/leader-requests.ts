/** Sends a step of a snapshot to the leaders of a range, and interprets their replies. */
import type { Shard, StoreId } from '../../../shard-map/index.ts'
import {
  type ErrorValue,
  errorValue,
  type KeySpan,
  type PinnedReply,
  type Reply,
  type Request,
} from '../../protocol/index.ts'
import type { RequestFailure } from '../../transport/index.ts'
import { namingOlderStore } from '../older-store.ts'
import type { RoutingContext } from '../routing-context.ts'

/** One store's view within a snapshot. */
export interface SnapshotPart {
  readonly store: StoreId
  readonly pinned: PinnedReply
}

/** The reply timeout, in addition to the duration of the barrier. */
export const RESPONSE_MS = 1_000
const MANY_SHARDS = 4

export interface LeaderShards {
  readonly store: StoreId
  readonly shards: readonly Shard[]
}

/** The reason why an attempt failed. */
export interface Refusal {
  readonly error: ErrorValue
  /** True if a retry cannot help. */
  readonly isFinal: boolean
  /** Whether the attempt used or requires a write barrier. */
  readonly usedBarrier: boolean
}

export type AttemptResult = readonly SnapshotPart[] | Refusal

/** Sends one request to each store, in parallel. The call needs `withinDeadline`. */
export function sendAll(
  context: RoutingContext,
  targets: readonly LeaderShards[],
  request: (shards: readonly ReturnType<typeof nameOf>[], position: number) => Request,
  timeoutMs: number,
): Promise<(Reply | RequestFailure)[]> {
  // The call has ended at its deadline, so no barrier or view may follow.
  if (timeoutMs <= 0 && context.channel.isCongested) return Promise.resolve(targets.map(() => 'not-sent'))
  return Promise.all(
    targets.map(({ store, shards }, i) => send(context, store, request(shards.map(nameOf), i), timeoutMs)),
  )
}

export function partsIn(
  targets: readonly LeaderShards[],
  replies: readonly (Reply | RequestFailure)[],
): SnapshotPart[] {
  return replies.flatMap((reply, i) => {
    const { store } = targets[i] as LeaderShards
    return typeof reply !== 'string' && reply.kind === 'pinned' ? [{ store, pinned: reply }] : []
  })
}

function nameOf({ id, epoch }: Shard) {
  return { shard: id, rangeEpoch: epoch.range }
}

/** Groups the range's shards by their cached leader. A wrong guess is corrected by the rejection. */
export function byLeader({ cache, channel }: RoutingContext, range: KeySpan, round: number): readonly LeaderShards[] {
  const parts = new Map<StoreId, Shard[]>()
  for (const shard of cache.covering(range.start, range.end)) {
    const known = channel.leaderTarget(shard.id) ?? cache.leaderOf(shard.id)
    const isUseful = known !== undefined && !channel.isAbsent(known)
    const store = isUseful ? known : (channel.pickStore(cache.storesOf(shard), round) ?? channel.anyStore)
    const part = parts.get(store)
    if (part === undefined) parts.set(store, [shard])
    else part.push(shard)
  }
  return [...parts].map(([store, shards]) => ({ store, shards }))
}

/** For `congestedTimeoutMs`, see `Channel.request`. */
export function send(
  { channel }: RoutingContext,
  store: StoreId,
  request: Request,
  timeoutMs: number,
  congestedTimeoutMs?: number,
): Promise<Reply | RequestFailure> {
  return new Promise((resolve) => {
    channel.request(store, request, Math.max(1, timeoutMs), resolve, congestedTimeoutMs)
  })
}

/** Returns the first unexpected reply as a failure, and updates the cache from the rejections. */
export function rejectionIn(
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
  { cache, channel }: RoutingContext,
  store: StoreId,
  shards: readonly Shard[],
  isClosed: boolean,
): Refusal {
  if (isClosed) return { error: channel.closedError, isFinal: true, usedBarrier: false }
  for (const { id } of shards) if (cache.leaderOf(id) === store) cache.learnLeader(id, undefined)
  const error = errorValue('NO_LEADER', `store ${store} did not respond`)
  return { error, isFinal: false, usedBarrier: false }
}

function refused({ cache, refresher }: RoutingContext, { store, shards }: LeaderShards, error: ErrorValue): Refusal {
  const rejection = { error, isFinal: false, usedBarrier: false }
  switch (error.code) {
    case 'NOT_LEADER':
      if (error.shard !== undefined) cache.learnLeader(error.shard, error.leader === store ? undefined : error.leader)
      // A rejection corrects one shard, but the leaders of hundreds may have changed.
      if (shards.length > MANY_SHARDS) refresher.refresh(RESPONSE_MS, () => {})
      return rejection
    case 'STALE_EPOCH':
    case 'SHARD_NOT_FOUND':
      cache.learnShards(error.shards ?? [])
      // Also refresh the map for the next round, in case those descriptors are not enough.
      refresher.refresh(RESPONSE_MS, () => {})
      return rejection
    case 'INVALID_ARGUMENT':
      return { ...rejection, error: namingOlderStore(error, store), isFinal: true }
    case 'OVERLOADED':
      return { ...rejection, isFinal: true }
    default:
      return { ...rejection, usedBarrier: true, isFinal: error.reason === 'upgrade-required' }
  }
}

/** A split or merge between two replies can leave a range that no view covers. */
export function holeIn({ start, end }: KeySpan, parts: readonly SnapshotPart[]): Refusal | undefined {
  const spans = parts.flatMap(({ pinned }) => pinned.spans).sort((one, other) => (one.start < other.start ? -1 : 1))
  let covered: string | undefined = start
  for (const span of spans) {
    if (span.start !== covered) break
    covered = span.end
  }
  if (covered === end) return undefined
  return { error: errorValue('NOT_READY', 'shards are changing their ranges'), isFinal: false, usedBarrier: true }
}

/**
 * Ends the round's drains and views, also those that a stalled store creates only when it resumes. Best effort, because
 * both expire.
 */
export function abandonRound(context: RoutingContext, targets: readonly LeaderShards[], round: number): void {
  void sendAll(context, targets, () => ({ kind: 'end-drain', round }), RESPONSE_MS)
}

/** Best effort, because an unclosed view expires. */
export function closeParts(context: RoutingContext, parts: readonly SnapshotPart[]): void {
  for (const { store, pinned } of parts)
    void send(context, store, { kind: 'view', view: pinned.view, step: 'close' }, RESPONSE_MS)
}
