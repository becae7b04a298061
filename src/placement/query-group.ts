import type { Shard, ShardId, StoreId } from '../../shard-map/index.ts'
import type { Clock } from '../base/index.ts'
import type { Reply, ShardDescription } from '../protocol/index.ts'
import type { LeaderCalls } from './leader-calls.ts'

/**
 * Queries a shard's Raft group for its current leader and descriptor. Heartbeat data can be a second old, which is
 * acceptable for schedulers but not for responses to administrators. All members are queried in parallel, so a dead or
 * outdated member adds no delay. Queries are not retried.
 */
export type GroupState =
  /** A quorum confirmed this leader after the query started. */
  | { readonly kind: 'led'; readonly leader: StoreId; readonly description: ShardDescription }
  | { readonly kind: 'merged'; readonly into: ShardId }
  /** `isLost` is true if the quorum is lost, so that waiting for an election is pointless. */
  | { readonly kind: 'leaderless'; readonly reason: string; readonly isLost: boolean }

/** The shorter timeout for a store that is already known to be unreachable. */
const ABSENT_TIMEOUT_MS = 250

/** Calls `done` once. `timeoutMs` applies separately to the leadership check and to the describe request after it. */
export function queryGroup(
  { id, replicas }: Shard,
  calls: Pick<LeaderCalls, 'callStore' | 'isAbsent'>,
  timeoutMs: number,
  done: (response: GroupState) => void,
): void {
  const queried = new Set<StoreId>()
  const silent: StoreId[] = []
  let open = 0
  let lost: string | undefined
  let isOver = false

  const end = (response: GroupState): void => {
    if (isOver) return
    isOver = true
    done(response)
  }
  const onDone = (): void => {
    open--
    if (open === 0) end(leaderless(id, queried, silent, lost))
  }
  const describe = (leader: StoreId): void => {
    calls.callStore(leader, { kind: 'describe', shards: [id] }, timeoutMs, (reply) => {
      const description = reply?.kind === 'describe' ? reply.shards.find(({ shard }) => shard.id === id) : undefined
      if (description === undefined) onDone()
      else end({ kind: 'led', leader, description })
    })
  }
  const onReply = (store: StoreId, reply: Reply | undefined): void => {
    if (reply?.kind === 'shards') {
      describe(store)
      return
    }
    if (reply?.kind === 'merged') end(reply)
    else if (reply === undefined) silent.push(store)
    else if (reply.kind === 'error') {
      const { code, message, leader, shards = [] } = reply.error
      if (code === 'QUORUM_LOST') lost = message
      // The map may be stale. Follow the leader and member hints, which former members also provide.
      if (leader !== undefined) query(leader)
      for (const shard of shards) if (shard.id === id) for (const member of shard.replicas) query(member.store)
    }
    onDone()
  }
  const query = (store: StoreId): void => {
    if (queried.has(store) || isOver) return
    queried.add(store)
    open++
    const storeTimeoutMs = calls.isAbsent(store) ? Math.min(ABSENT_TIMEOUT_MS, timeoutMs) : timeoutMs
    calls.callStore(store, { kind: 'read-shard', shard: id }, storeTimeoutMs, (reply) => onReply(store, reply))
  }

  // The local store can respond synchronously, so hold the count above zero until all requests are sent.
  open++
  for (const { store } of replicas) query(store)
  onDone()
}

/** The time to wait for the first election of a new shard. */
const FIRST_LEADER_MS_MAX = 3_000
const FIRST_LEADER_POLL_MS = 20

/** Calls `done` when every shard has a leader or the wait has timed out. */
export function waitForLeaders(
  shards: readonly Shard[],
  { calls, clock }: { readonly calls: Pick<LeaderCalls, 'callStore' | 'isAbsent'>; readonly clock: Clock },
  done: () => void,
): void {
  const untilMs = clock.nowMs() + FIRST_LEADER_MS_MAX
  let open = shards.length
  if (open === 0) done()
  const poll = (shard: Shard): void =>
    queryGroup(shard, calls, FIRST_LEADER_MS_MAX, ({ kind }) => {
      if (kind === 'leaderless' && clock.nowMs() < untilMs) clock.after(FIRST_LEADER_POLL_MS, () => poll(shard))
      else if (--open === 0) done()
    })
  for (const shard of shards) poll(shard)
}

function leaderless(
  id: ShardId,
  queried: ReadonlySet<StoreId>,
  silent: readonly StoreId[],
  lost: string | undefined,
): GroupState {
  const names = `${silent.length === 1 ? 'store' : 'stores'} ${silent.join(', ')}`
  const reason =
    silent.length === 0 ? (lost ?? `shard ${id} has no leader`) : `shard ${id} has no leader: no response from ${names}`
  return { kind: 'leaderless', reason, isLost: lost !== undefined || silent.length === queried.size }
}
