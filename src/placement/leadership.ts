import { PLACEMENT_SHARD, type StoreId } from '../../shard-map/index.ts'
import { type Call, LocalCall, notLeader, type Replica, type RequestContext, respondWithError } from '../store/index.ts'
import { driverLost } from './errors.ts'

/**
 * Leadership checks for requests to the placement driver. Admin reads are linearizable, because a deposed leader may
 * not know that it was replaced, and a new leader may not have applied all earlier entries.
 */

/** The maximum age of a leader hint. Older hints could make two stores redirect a client to each other. */
const LEADER_HINT_AGE_MS_MAX = 3_000
/** Far longer than an election, so a group without a leader for this long has lost its quorum. */
const LEADERLESS_MS_MAX = 3_000

/**
 * Continues after a linearizable read of group 1, so that the response reflects every change that this or an earlier
 * driver has acknowledged.
 */
export function whenConfirmed(store: RequestContext, call: Call, proceed: (replica: Replica) => void): void {
  const nowMs = store.options.clock.nowMs()
  const request = { kind: 'read-shard', shard: PLACEMENT_SHARD } as const
  const read = new LocalCall(request, nowMs, Math.max(1, call.deadlineMs - nowMs), (reply) => {
    const replica = store.replicas.get(PLACEMENT_SHARD)
    if (reply.kind === 'error') respondWithError(call, reply.error)
    // The read is still valid after losing leadership, but this store can no longer act on the request.
    else if (replica?.isLeader !== true) rejectAsNonLeader(store, call)
    else proceed(replica)
  })
  store.submit(read)
}

/** Rejects a request on a non-leader. After quorum loss, admin requests fail fast instead of being redirected. */
export function rejectAsNonLeader(store: RequestContext | undefined, call: Call): void {
  const replica = store?.replicas.get(PLACEMENT_SHARD)
  const sinceMs = replica?.leaderlessSinceMs
  const leaderlessMs = sinceMs === undefined || store === undefined ? 0 : store.options.clock.nowMs() - sinceMs
  if (replica !== undefined && leaderlessMs <= LEADERLESS_MS_MAX) {
    respondWithError(call, notLeader(PLACEMENT_SHARD, replica.leaderStore))
    return
  }
  // A replica that missed its own removal sees no leader, but its store may know one from heartbeat responses.
  const leader = store === undefined ? undefined : remoteLeader(store)
  const isFromStore = call.request.kind === 'store-heartbeat' || call.request.kind === 'allocate-ids'
  if (leader !== undefined || replica === undefined || isFromStore)
    respondWithError(call, notLeader(PLACEMENT_SHARD, leader))
  else respondWithError(call, driverLost(leaderlessMs))
}

/** The remote leader of group 1 according to recent heartbeat responses. */
function remoteLeader(store: RequestContext): StoreId | undefined {
  const leader = store.unansweredMs > LEADER_HINT_AGE_MS_MAX ? undefined : store.map.leaders[PLACEMENT_SHARD]
  return leader === store.id ? undefined : leader
}
