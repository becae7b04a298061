import type {
  FollowedShard,
  ReplicaDescription,
  Reply,
  Request,
  ShardDescription,
  StoreDescription,
} from '../../protocol/index.ts'
import type { Replica } from '../replica/replica.ts'
import type { RequestContext } from './request-context.ts'

/** Builds the store and replica descriptions for the admin and debug APIs. */

/** Describes the store and its replicas of `shards`. An empty list selects all shards that it leads. */
export function describeAll(store: RequestContext, { shards, leadersOnly }: Request & { kind: 'describe' }): Reply {
  const requested = new Set(shards)
  const replicas = [...store.replicas.values()].filter(({ group }) => requested.size === 0 || requested.has(group))
  const followed =
    requested.size === 0 ? [] : replicas.filter(({ isLeader, isInitialised }) => !isLeader && isInitialised)
  const led = replicas.filter(({ isLeader }) => isLeader)
  const nowMs = store.options.clock.nowMs()
  return {
    kind: 'describe',
    store: describeStore(store),
    shards: leadersOnly ? [] : led.map(describeShard),
    ...(leadersOnly && { terms: led.map(({ group, raft }) => ({ shard: group, term: raft.term })) }),
    followed: followed.map((replica) => describeFollowed(replica, nowMs)),
  }
}

function describeShard(replica: Replica): ShardDescription {
  const status = replica.raft.status()
  const replicas: ReplicaDescription[] = replica.shard.replicas.map((member) => {
    const progress = status.progress?.get(member.id)
    return {
      store: member.store,
      role: member.role === 'learner' ? 'learner' : 'voter',
      matchIndex: progress?.matchIndex ?? null,
      state: progress?.state ?? null,
    }
  })
  return {
    shard: replica.shard,
    leader: replica.leaderStore,
    term: status.term,
    commitIndex: status.commitIndex,
    appliedIndex: replica.appliedIndex,
    replicas,
    bytes: replica.bytes,
    keys: replica.keys,
    load: replica.load.rates,
    merging: replica.merging?.target,
    absorbed: replica.absorbed.map(({ shard }) => shard),
    isSized: replica.isSized,
  }
}

function describeFollowed(replica: Replica, nowMs: number): FollowedShard {
  const { group, raft, appliedIndex, bytes, keys, leaderlessSinceMs } = replica
  return {
    shard: group,
    term: raft.term,
    commitIndex: raft.commitIndex,
    appliedIndex,
    size: replica.isSized ? { bytes, keys } : undefined,
    leaderlessMs: leaderlessSinceMs === undefined ? 0 : nowMs - leaderlessSinceMs,
  }
}

function describeStore(store: RequestContext): StoreDescription {
  let bytes = 0
  let leaders = 0
  let readsPerSecond = 0
  let writesPerSecond = 0
  const lag: Record<string, number> = {}
  for (const replica of store.replicas.values()) {
    bytes += replica.bytes
    const load = replica.load.servedHere
    readsPerSecond += load.readsPerSecond
    writesPerSecond += load.writesPerSecond
    if (!replica.isLeader) continue
    leaders++
    const { progress, lastIndex } = replica.raft.status()
    for (const member of replica.shard.replicas) {
      if (member.store === store.id) continue
      const behind = lastIndex - (progress?.get(member.id)?.matchIndex ?? 0)
      lag[member.store] = (lag[member.store] ?? 0) + Math.max(0, behind)
    }
  }
  const tokenPolicy = store.conditions.tokenPolicy?.()
  return {
    ...(tokenPolicy && { tokenPolicy }),
    formats: { reads: store.formats.reads, inUse: store.formats.inUse },
    info: store.options.info,
    replicas: store.replicas.size,
    leaders,
    bytes,
    load: { readsPerSecond, writesPerSecond },
    lag,
    uptimeSeconds: store.uptimeSeconds,
    notReady: store.readiness.reasons(),
    disk: store.disk.figures,
    conditions: store.conditions.list(),
    isSized: store.isSized,
  }
}

/** Returns the full Raft and store state of one replica, for debugging. */
export function describeReplica(store: RequestContext, replica: Replica): unknown {
  const status = replica.raft.status()
  return {
    store: store.id,
    group: replica.group,
    replica: replica.id,
    shard: { ...replica.shard, end: replica.shard.end ?? null },
    role: status.role,
    term: status.term,
    votedFor: status.votedFor,
    leader: { replica: status.leader, store: replica.leaderStore ?? null },
    firstIndex: replica.log.firstIndex(),
    lastIndex: status.lastIndex,
    commitIndex: status.commitIndex,
    appliedIndex: replica.appliedIndex,
    flushedIndex: replica.log.flushed.index,
    logBytes: replica.log.log.bytes,
    logTail: logTail(replica),
    membership: replica.membership,
    progress: [...(status.progress ?? [])].map(([id, progress]) => ({
      replica: id,
      store: replica.storeOf(id) ?? null,
      ...progress,
    })),
    waiting: { writes: replica.writes.size, reads: replica.reads.size, apply: replica.queue.length },
    installing: replica.installing,
    load: replica.load.rates,
  }
}

const TAIL_ENTRIES = 16
const TAIL_BYTES_MAX = 64 * 1024

/** Returns metadata of the last log entries, without user data. */
function logTail({ log }: Replica): unknown[] {
  const last = log.lastIndex()
  const first = Math.max(log.firstIndex(), last - TAIL_ENTRIES + 1)
  const entries = last < first ? [] : log.entries(first, last + 1, TAIL_BYTES_MAX)
  if (typeof entries === 'string') return []
  return entries.map(({ index, term, type, data }) => ({ index, term, type, bytes: data.length }))
}
