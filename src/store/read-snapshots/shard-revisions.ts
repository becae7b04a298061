/** Reports the revisions of this store's leaders, which are its part of a position in the change stream. */
import type { Clock, ClusterTime } from '../../base/index.ts'
import type { ErrorValue, KeySpan, PinnedReply, Reply, ViewRequest } from '../../protocol/index.ts'
import type { DataKey } from '../../storage/index.ts'
import { type Call, LocalCall, respondWithError } from '../replica/call.ts'
import { notReady, timeUnknown } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import type { StoreContext } from '../store-context.ts'

type Store = Pick<StoreContext, 'id' | 'loop'>

/** Each replica must lead a serving shard. */
export function serveRevisions(
  { store, clock, time }: { readonly store: Store; readonly clock: Clock; readonly time: ClusterTime },
  call: Call,
  replicas: readonly Replica[],
  request: ViewRequest & { readonly kind: 'revisions' },
): void {
  const epochs = replicas.map(({ shard }) => shard.epoch.range)
  let failure = retainHistory(store, replicas)
  const respond = (): void => {
    const moved = replicas.find(({ shard, isRetired }, index) => isRetired || shard.epoch.range !== epochs[index])
    if (moved !== undefined) failure ??= notReady(moved.group, `shard ${moved.group} has changed its range`)
    if (time.high() === undefined) failure ??= timeUnknown(replicas[0]?.group ?? 0, store.id)
    if (failure === undefined) call.respond({ kind: 'pinned', view: 0, ...revisionsOf(replicas, request, time) })
    else respondWithError(call, failure)
  }
  let waiting = failure === undefined && request.isLinearizable ? replicas.length : 0
  if (waiting === 0) {
    respond()
    return
  }
  const confirmed = (reply: Reply): void => {
    if (reply.kind === 'error') failure ??= reply.error
    if (--waiting === 0) respond()
  }
  const nowMs = clock.nowMs()
  for (const replica of replicas) {
    const read = { kind: 'read-shard', shard: replica.group } as const
    store.loop.submitRead(replica, new LocalCall(read, nowMs, Math.max(1, call.deadlineMs - nowMs), confirmed))
  }
}

/** Starts or renews retention. Returns an error until every later change is certain to be recorded. */
function retainHistory({ loop }: Store, replicas: readonly Replica[]): ErrorValue | undefined {
  let failure: ErrorValue | undefined
  for (const replica of replicas) {
    failure = loop.polls.ensureRetention(replica, false) ?? failure
    if (replica.changes === undefined) failure ??= notReady(replica.group, 'the change history has not started yet')
  }
  return failure
}

export function revisionsOf(
  replicas: readonly Replica[],
  { start, end }: KeySpan,
  time: ClusterTime,
): Required<Pick<PinnedReply, 'spans' | 'revision' | 'cut'>> {
  const shards = replicas.map(({ shard, machine }) => ({ start: shard.start, revision: machine.revision ?? 0 }))
  const clusterMs = time.high() ?? Math.max(0, ...replicas.map(({ machine }) => machine.clockMs ?? 0))
  return {
    spans: spansOf(replicas, start, end),
    revision: Math.max(0, ...shards.map(({ revision }) => revision)),
    cut: { clusterMs: Math.ceil(clusterMs), shards },
  }
}

/** The intersection of the shards with the range, with adjacent spans merged. */
function spansOf(replicas: readonly Replica[], start: DataKey, end: DataKey | undefined): KeySpan[] {
  const spans: KeySpan[] = []
  const shards = replicas.map(({ shard }) => shard).sort((one, other) => (one.start < other.start ? -1 : 1))
  for (const shard of shards) {
    const from = shard.start > start ? shard.start : start
    const to = shard.end === undefined || (end !== undefined && end < shard.end) ? end : shard.end
    const last = spans.at(-1)
    if (last?.end === from) spans[spans.length - 1] = { start: last.start, end: to }
    else spans.push({ start: from, end: to })
  }
  return spans
}
