import { isBootstrapped, locate, type Shard, type ShardMap, shardsById } from '../../../shard-map/index.ts'
import { alignedDelayMs, type Clock, type Timer } from '../../base/index.ts'
import { callStore, type Reply } from '../../protocol/index.ts'
import { hasAbsorbed, type Replica } from '../replica/replica.ts'
import { isFullScanRound, type RecentlyActive } from '../turn/recently-active.ts'
import { type CleanupOptions, CorruptReplicaCleanup, chooseQueryTarget } from './corrupt-replica-cleanup.ts'

/**
 * Replica garbage collection. A removed member receives no more messages, and a merged shard has no members left to
 * send any, so a replica may never learn that it is obsolete.
 *
 * The shard map only selects candidates. Deletion requires a linearizable read at the group's leader, or confirmation
 * from a store that has seen the merge.
 */
export interface GarbageCollectionOptions extends CleanupOptions {
  readonly clock: Clock
  readonly recentlyActive: Pick<RecentlyActive, 'all'>
}

const INTERVAL_MS = 1_000
const REQUEST_TIMEOUT_MS = 3_000
/** Limits concurrent queries. Thousands of leaderless replicas indicate an outage rather than garbage. */
const QUERIES_MAX = 32
/** A replica that has had no leader or no state for this long is a candidate regardless of the map. */
const ORPHANED_AFTER_MS = 5_000

export class GarbageCollection {
  readonly #options: GarbageCollectionOptions
  readonly #damaged: CorruptReplicaCleanup
  readonly #querying = new Set<number>()
  #timer: Timer | undefined
  #round = 0
  /** Candidates from the last pass. Every replica has been checked against `#checkedMap`. */
  #suspects: Replica[] = []
  #checkedMap: ShardMap | undefined

  constructor(options: GarbageCollectionOptions) {
    this.#options = options
    this.#damaged = new CorruptReplicaCleanup(options)
  }

  start(): void {
    const { clock } = this.#options
    this.#timer = clock.after(alignedDelayMs(clock, INTERVAL_MS), () => {
      this.sweep()
      this.#damaged.sweep()
      this.start()
    })
  }

  stop(): void {
    this.#timer?.cancel()
  }

  /** Queries the group of every replica that appears to be obsolete. */
  sweep(): void {
    const map = this.#options.map()
    if (!isBootstrapped(map)) return
    this.#round++
    const { table, recentlyActive } = this.#options
    const isFullScan = map !== this.#checkedMap || isFullScanRound(this.#round, table.replicas.size)
    this.#checkedMap = map
    const candidates = isFullScan ? table.replicas.values() : new Set([...this.#suspects, ...recentlyActive.all])
    this.#suspects = []
    for (const replica of candidates) {
      if (replica.isRetired || replica.isLeader) continue
      const mapped = shardsById(map).get(replica.group)
      if (!this.#isSuspect(replica, mapped)) continue
      this.#suspects.push(replica)
      if (!this.#querying.has(replica.group) && this.#querying.size < QUERIES_MAX) this.#query(replica, mapped)
    }
  }

  #isSuspect(replica: Replica, mapped: Shard | undefined): boolean {
    const { leaderlessSinceMs, createdMs } = replica
    const nowMs = this.#options.clock.nowMs()
    if (nowMs - (replica.isInitialised ? (leaderlessSinceMs ?? nowMs) : createdMs) > ORPHANED_AFTER_MS) return true
    if (mapped === undefined) {
      // A learner never notices a missing leader. If it was removed and its shard then merged, age is the only sign.
      const isOld = nowMs - createdMs > ORPHANED_AFTER_MS
      return isOld || (leaderlessSinceMs !== undefined && nowMs - leaderlessSinceMs > INTERVAL_MS)
    }
    const isListed = mapped.replicas.some((member) => member.id === replica.id)
    return replica.isInitialised && !isListed && mapped.epoch.membership > replica.shard.epoch.membership
  }

  #query(replica: Replica, mapped: Shard | undefined): void {
    const { group } = replica
    const { transport, storeId, leaderOf } = this.#options
    const map = this.#options.map()
    // Only the members at the time of a merge know of it, and they may differ from those this replica knows.
    const likely = mapped ?? locate(map, replica.shard.start)
    const stores = new Set([...(likely?.replicas ?? []), ...replica.shard.replicas].map((member) => member.store))
    if (mapped === undefined) for (const { id } of map.stores) stores.add(id)
    stores.delete(storeId)
    const target = chooseQueryTarget(this.#round, storeId, leaderOf(group), [...stores])
    if (target === undefined) return
    this.#querying.add(group)
    callStore(transport, target, { kind: 'read-shard', shard: group }, REQUEST_TIMEOUT_MS, (reply) => {
      this.#querying.delete(group)
      if (reply !== undefined) this.#onReply(replica, reply)
    })
    transport.flush()
  }

  #onReply(replica: Replica, reply: Reply): void {
    if (this.#options.table.replicas.get(replica.group) !== replica || replica.isLeader) return
    if (reply.kind === 'merged') {
      if (this.#mayForget(replica, reply.into)) this.#options.destruction.destroyMerged(replica, reply.into)
      return
    }
    const [shard] = reply.kind === 'shards' ? reply.shards : []
    if (shard === undefined) return
    // Replica ids are never reused, so a replica absent from an equal or newer epoch can never be a member again.
    const isNewer = shard.epoch.membership >= replica.shard.epoch.membership
    if (shard.id !== replica.group || !isNewer || shard.replicas.some((member) => member.id === replica.id)) return
    this.#options.destruction.destroy(replica, shard.epoch.membership, 'the group has removed it')
  }

  /**
   * Whether a merge source can be deleted. A lagging local replica of the target still needs it to apply the merge. So
   * does the left neighbour, if the target has yet to be split off from it.
   */
  #mayForget({ group, shard, isInitialised }: Replica, into: number): boolean {
    for (const other of this.#options.table.replicas.values()) {
      const isTarget = other.group === into || (isInitialised && other.isInitialised && other.shard.end === shard.start)
      if (isTarget && other.group !== group && !hasAbsorbed(other, group)) return false
    }
    return true
  }
}
