import { isBootstrapped, locate, type Shard, type ShardMap, shardsById } from '../../../shard-map/index.ts'
import { type Clock, type Timer, untilBeat } from '../../base/index.ts'
import { askStore, type Reply } from '../../protocol/index.ts'
import { hasAbsorbed, type Replica } from '../replica/replica.ts'
import { isWholeRound, type LivelyReplicas } from '../turn/lively-replicas.ts'
import { DamagedReplicas, type DamagedReplicasOptions, whomToAsk } from './damaged-replicas.ts'

/**
 * Finds replicas that do not belong here any more and could not hear of it: a member that was removed gets no more messages, and a shard that was
 * merged away has no members left to send any. The map only says which replicas to ask about. The group's leader decides, by a linearizable read,
 * or a store that has seen the shard merged away. Without such an answer nothing is deleted.
 */
export interface GarbageCollectionOptions extends DamagedReplicasOptions {
  readonly clock: Clock
  readonly lively: Pick<LivelyReplicas, 'all'>
}

const INTERVAL_MS = 1_000
const ANSWER_TIMEOUT_MS = 3_000
/** Questions at the same time: where thousands have no leader, that is not because they were forgotten. */
const ASKED_AT_ONCE = 32
/** A replica without a leader, or without a state, for this long is asked about although the map says nothing against it. */
const FORLORN_AFTER_MS = 5_000

export class GarbageCollection {
  readonly #options: GarbageCollectionOptions
  /** Replicas that cannot ask for themselves any more. */
  readonly #damaged: DamagedReplicas
  readonly #asking = new Set<number>()
  #timer: Timer | undefined
  #round = 0
  /** Of the last look. Invariant: all replicas were looked at with this map. */
  #suspects: Replica[] = []
  #lookedAt: ShardMap | undefined

  constructor(options: GarbageCollectionOptions) {
    this.#options = options
    this.#damaged = new DamagedReplicas(options)
  }

  start(): void {
    const { clock } = this.#options
    this.#timer = clock.after(untilBeat(clock, INTERVAL_MS), () => {
      this.look()
      this.#damaged.look()
      this.start()
    })
  }

  stop(): void {
    this.#timer?.cancel()
  }

  /** Asks about every replica that looks superfluous. */
  look(): void {
    const map = this.#options.map()
    if (!isBootstrapped(map)) return
    this.#round++
    const { table, lively } = this.#options
    const isWhole = map !== this.#lookedAt || isWholeRound(this.#round, table.replicas.size)
    this.#lookedAt = map
    const looked = isWhole ? table.replicas.values() : new Set([...this.#suspects, ...lively.all])
    this.#suspects = []
    for (const replica of looked) {
      if (replica.isRetired || replica.isLeader) continue
      const mapped = shardsById(map).get(replica.group)
      if (!this.#isSuspect(replica, mapped)) continue
      this.#suspects.push(replica)
      if (!this.#asking.has(replica.group) && this.#asking.size < ASKED_AT_ONCE) this.#ask(replica, mapped)
    }
  }

  #isSuspect(replica: Replica, mapped: Shard | undefined): boolean {
    const { leaderlessSinceMs, bornMs } = replica
    const nowMs = this.#options.clock.nowMs()
    if (nowMs - (replica.isInitialised ? (leaderlessSinceMs ?? nowMs) : bornMs) > FORLORN_AFTER_MS) return true
    if (mapped === undefined) {
      // A learner never notices that its leader is gone. One that was removed, and whose shard was merged away before it heard of that, has no other sign.
      const isOld = nowMs - bornMs > FORLORN_AFTER_MS
      return isOld || (leaderlessSinceMs !== undefined && nowMs - leaderlessSinceMs > INTERVAL_MS)
    }
    const isListed = mapped.replicas.some((member) => member.id === replica.id)
    return replica.isInitialised && !isListed && mapped.epoch.membership > replica.shard.epoch.membership
  }

  #ask(replica: Replica, mapped: Shard | undefined): void {
    const { group } = replica
    const { transport, storeId, leaderOf } = this.#options
    const map = this.#options.map()
    // Where the shard was merged away, only those know who were members then. They need not be the ones that this replica knew.
    const likely = mapped ?? locate(map, replica.shard.start)
    const stores = new Set([...(likely?.replicas ?? []), ...replica.shard.replicas].map((member) => member.store))
    if (mapped === undefined) for (const { id } of map.stores) stores.add(id)
    stores.delete(storeId)
    // The leader first; when that leads nowhere, the other stores that may know, one after the other.
    const target = whomToAsk(this.#round, storeId, leaderOf(group), [...stores])
    if (target === undefined) return
    this.#asking.add(group)
    askStore(transport, target, { kind: 'read-shard', shard: group }, ANSWER_TIMEOUT_MS, (reply) => {
      this.#asking.delete(group)
      if (reply !== undefined) this.#answered(replica, reply)
    })
    transport.flush()
  }

  #answered(replica: Replica, reply: Reply): void {
    if (this.#options.table.replicas.get(replica.group) !== replica || replica.isLeader) return
    if (reply.kind === 'merged') {
      if (this.#mayForget(replica, reply.into)) this.#options.destruction.buryMerged(replica, reply.into)
      return
    }
    const [shard] = reply.kind === 'shards' ? reply.shards : []
    if (shard === undefined) return
    // Ids are used once: what is not a member in a newer epoch than its own will never be one again.
    const isNewer = shard.epoch.membership >= replica.shard.epoch.membership
    if (shard.id !== replica.group || !isNewer || shard.replicas.some((member) => member.id === replica.id)) return
    this.#options.destruction.destroy(replica, shard.epoch.membership, 'the group has removed it')
  }

  /**
   * The replica here of the shard that took this one in may be behind, and then needs it to apply that; so does the one that it was split off, where even
   * that is not applied yet: the left neighbour.
   */
  #mayForget({ group, shard, isInitialised }: Replica, into: number): boolean {
    for (const other of this.#options.table.replicas.values()) {
      const isTaker = other.group === into || (isInitialised && other.isInitialised && other.shard.end === shard.start)
      if (isTaker && other.group !== group && !hasAbsorbed(other, group)) return false
    }
    return true
  }
}
