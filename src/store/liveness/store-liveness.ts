/**
 * Store liveness and leader leases. With Raft's heartbeats, every idle group would cost messages and ticks, and a lease
 * that they renew would keep it awake. Instead, stores that share groups exchange *support*, at a few messages per
 * second and pair, regardless of the number of groups. The loop calls this class on each tick and for each message on
 * the `control` lane. `support-table.ts` keeps the times, and `src/raft/fortification.ts` has the rules for one group.
 *
 * 1. Every 200 ms, a store requests support from each peer. The peer promises it for 500 ms on its own monotonic clock.
 *    The requester relies on it for 425 ms from before the request, which tolerates 5% drift in each clock.
 * 2. A leader asks each follower to *fortify* it: not to campaign or vote while the follower's store supports the
 *    leader's. An interruption starts a new support epoch, which voids the fortification. Followers that do not fortify
 *    receive ordinary heartbeats.
 * 3. While a quorum's support lasts, no other replica can be elected. The leader then holds a *lease*. With
 *    `raft.reads: lease`, it serves reads without a ReadIndex round (`leasedReadIndex`).
 * 4. Once a quorum fortifies the leader, and all followers on reachable stores do so and are up to date, the group
 *    *quiesces*: it gets no ticks until its next message or request.
 * 5. When support expires, the followers of that store's leaders campaign, two ticks apart by rank and paced by
 *    `ElectionLimiter`. They wait up to a second longer for a peer that has recently been slow, unless the broker
 *    reports that it is gone.
 *
 * A lease is safe because it ends at the leader before the promise ends at any follower:
 *
 * - A lease is void once the leader has sent `TimeoutNow`, because that election ignores fortification.
 * - Promises are not persisted. A restarted store neither campaigns nor votes until any promise of its previous process
 *   has expired, and a new replica honours those of its predecessor. The exception is a group's sole member, if its
 *   unapplied log has no membership change: another leader could have been added only through that log.
 * - The 500 ms are not configurable, so stores with different settings or releases agree on them.
 * - A suspension of the machine, as shown by the wall clock, counts against the support that the store relies on.
 *   A pause that stops the wall clock too goes unnoticed, which is why reads do not use leases by default.
 *
 * The simulator checks every lease after every event. Failures and slow peers:
 *
 * - A leader that steps down, or a member that is removed, sends a notice until it is acknowledged, because its store
 *   remains live (`defortification-notices.ts`).
 * - A store whose log write takes a second stops requesting and confirming support, so that others take over its
 *   groups.
 * - After a stall of its own process, a store gives its peers another 500 ms, because their requests may be unread.
 * - With a peer more than 20 ms away, a store requests support every 100 ms and responds at once. That closes gaps
 *   between leases without lengthening any.
 */
import type { StoreId } from '../../../shard-map/index.ts'
import type { Clock, Random, SuspendAwareClock } from '../../base/index.ts'
import {
  type DefortificationNotice,
  decodeSupportItem,
  encodeSupportItem,
  type FortifiedGroup,
  type SupportItem,
  type SupportResponse,
} from '../../protocol/index.ts'
import type { ReplicaId } from '../../raft/index.ts'
import type { Transport } from '../../transport/index.ts'
import type { Replica } from '../replica/replica.ts'
import { DefortificationNotices } from './defortification-notices.ts'
import { PeerPresence } from './peer-presence.ts'
import { INHERITED_PROMISE_MS, SUPPORT_MS, SupportTable } from './support-table.ts'

/** The exchange of cluster time, by which a store learns that its clocks were stopped. See `ClusterClock`. */
export interface SharedTime {
  /** The lower bound, if it is recent. Unlike `ClusterTime.low`, this does not count as a use of the time. */
  lowForPeers(): number | undefined
  observePeer(lowMs: number): void
}

export interface LivenessOptions {
  readonly storeId: StoreId
  readonly clock: Clock
  readonly suspendAwareClock: SuspendAwareClock
  readonly time: SharedTime
  readonly random: Random
  readonly transport: Pick<Transport, 'send' | 'isAbsent' | 'isTaken' | 'joinFramesTo' | 'selector'>
  readonly replicas: ReadonlyMap<number, Replica>
  readonly electionMs: number
  readonly tickMs: number
  /** Whether lease reads are enabled. */
  readonly isLeasing: boolean
  readonly wake: (replica: Replica) => void
  /** Stops a replica whose stored state contradicts what it has acknowledged to its leader. */
  readonly isolateFault: (replica: Replica, error: unknown) => void
  /** Whether a log write has stalled. Such a store stops requesting support, so that it loses its leaderships. */
  readonly isLogStalled: () => boolean
}

const REQUEST_INTERVAL_MS = 200
/**
 * A lease has gaps unless the request interval, the round trip and the delay of the response fit into its 425 ms. With
 * a peer beyond this round-trip time, a store responds at once and requests twice as often. The duration of a lease
 * never changes, so its safety does not depend on what other stores measure or which release they run.
 */
const DISTANT_RTT_MS = 20
/** A response is piggybacked on the next request if that is due within this time. */
const RESPONSE_DELAY_MS = REQUEST_INTERVAL_MS / 2
/** Minimum interval between scans of all groups for peers. A new group uses heartbeats until the next scan. */
const PEERS_TTL_MS = 1_000
/** The scan interval while groups and memberships are unchanged. */
const UNCHANGED_PEERS_TTL_MS = 100_000
/** Groups per message, about 60 KB. */
const GROUPS_MAX = 2_000
/** Staggers the campaigns of a group's members by the duration of an election. */
const TICKS_PER_RANK = 2
const NO_REPLICAS: readonly ReplicaId[] = []
const FRAMES: SupportItem = { kind: 'frames', framesPerMessage: 2 }
const noSupport = (): boolean => false

export class StoreLiveness {
  readonly presence = new PeerPresence()
  readonly #options: LivenessOptions
  readonly #table: SupportTable
  readonly #responses = new Map<StoreId, SupportResponse>()
  readonly #notices = new DefortificationNotices()
  readonly #fortifyRequests = new Map<StoreId, FortifiedGroup[]>()
  /** By group, the time until which a promise made by an earlier replica or process may still be in force. */
  readonly #inheritedUntilMs = new Map<number, number>()
  /** Stores that had no subscriber at the broker and have been silent since. */
  readonly #absent = new Set<StoreId>()
  #restartedUntilMs = Number.NEGATIVE_INFINITY
  #requestedMs = Number.NEGATIVE_INFINITY
  /** The time of the last check for expired support. */
  #expiryCheckedMs = Number.POSITIVE_INFINITY
  /** A new de-fortification notice is pending, so the next tick sends a request regardless of the interval. */
  #hasNewNotice = false
  /** Stores that share a group with this one. */
  #peers: ReadonlySet<StoreId> = new Set()
  #peersMs = Number.NEGATIVE_INFINITY
  /** The number of groups at the last scan for peers. */
  #groups = 0
  #requestIntervalMs = REQUEST_INTERVAL_MS
  #havePeersChanged = false
  #respondedMs = Number.NEGATIVE_INFINITY
  /** The leader that waits for its first lease; see `acquireLease`. */
  #acquiring: { readonly replica: Replica; readonly onAcquired: () => void } | undefined

  constructor(options: LivenessOptions) {
    this.#options = options
    this.#table = new SupportTable(options.clock, options.suspendAwareClock, options.random)
  }

  // Replica lifecycle

  /** Records a restart. The previous process may have promised support to any store. */
  restarted(): void {
    this.#restartedUntilMs = this.#options.clock.nowMs() + INHERITED_PROMISE_MS
  }

  /** Records a start without data. A previous process whose data is lost may have fortified this group's leader. */
  restartedEmpty(group: number): void {
    this.#inheritedUntilMs.set(group, this.#options.clock.nowMs() + INHERITED_PROMISE_MS)
  }

  /**
   * Whether a new replica of this group may be bound by an earlier promise. If so, it must not vote or campaign yet.
   */
  mayHaveFortified(group: number): boolean {
    const untilMs = Math.max(this.#inheritedUntilMs.get(group) ?? Number.NEGATIVE_INFINITY, this.#restartedUntilMs)
    if (this.#options.clock.nowMs() >= untilMs) return false
    this.#inheritedUntilMs.set(group, untilMs)
    return true
  }

  membershipChanged(): void {
    this.#havePeersChanged = true
  }

  /** Handles the removal of a replica: peers must stop relying on it, and a successor must honour its promises. */
  replicaRemoved(replica: Replica): void {
    const { raft, group } = replica
    if (raft.isFortifying) this.#inheritedUntilMs.set(group, this.#options.clock.nowMs() + INHERITED_PROMISE_MS)
    if (raft.isFortifying && replica.fortification !== undefined)
      this.#notify(replica.fortification.store, { group, replica: replica.id, term: replica.fortification.term })
    // The Raft core may have changed role before the loop has observed it.
    if (replica.isLeader || raft.isLeader) this.leadershipLost(replica, raft.term)
  }

  /** Notifies followers that this replica no longer leads in `term` or any earlier term. */
  leadershipLost(replica: Replica, term: number): void {
    replica.supporters.clear()
    if (this.#acquiring?.replica === replica) this.#acquiring = undefined
    for (const { store } of replica.shard.replicas)
      if (store !== this.#options.storeId) this.#notify(store, { group: replica.group, replica: replica.id, term })
  }

  #notify(store: StoreId, notice: DefortificationNotice): void {
    this.#notices.add(store, notice, this.#options.clock.nowMs())
    this.#hasNewNotice = true
  }

  // Ticks

  /** Returns the time until a tick is needed: the next request is due, or support expires. */
  idleMs(nowMs: number): number {
    if (this.#hasNewNotice || this.#inheritedUntilMs.size > 0) return 0
    return Math.max(0, Math.min(this.#requestedMs + this.#requestIntervalMs - nowMs, this.#table.idleMs()))
  }

  /** Runs before the replicas are ticked. */
  tick(nowMs: number): void {
    for (const store of this.#table.takeOverdue()) void this.#checkWithBroker(store)
    this.#expire()
    for (const store of this.#table.takeLapsed()) this.#dropSupportersOn(store)
    this.#expireInherited(nowMs)
    if ((this.#hasNewNotice || nowMs - this.#requestedMs >= this.#requestIntervalMs) && !this.#options.isLogStalled())
      this.#sendRequests(nowMs)
  }

  /** Asks the broker whether the store is still connected. A dead store gets no grace period, unlike a slow one. */
  async #checkWithBroker(store: StoreId): Promise<void> {
    this.#options.transport.selector?.suspect()
    if ((await this.#options.transport.isTaken(store)) === false && this.#table.markAbsent(store))
      this.#absent.add(store)
  }

  #expire(): void {
    const { clock, tickMs } = this.#options
    const nowMs = clock.nowMs()
    // Even a quiescent store ticks once per request, so a longer gap means that this process stalled.
    if (nowMs - this.#expiryCheckedMs > REQUEST_INTERVAL_MS + 2 * tickMs) this.#table.onLocalStall()
    this.#expiryCheckedMs = nowMs
    for (const store of this.#table.takeExpired())
      this.#release(
        ({ fortification }) => fortification?.store === store,
        this.#absent.has(store) ? 0 : this.#table.graceMs(store),
      )
  }

  /** Runs before the Raft core receives a vote request from `member`. */
  beforeVoteRequest(replica: Replica, member: ReplicaId): void {
    // The member no longer follows this leader, so resume its heartbeats.
    this.dropSupporter(replica, member)
    // Support for a dead store expires on all stores at about the same time. Check now, or the first candidate would be
    // rejected until the next tick.
    if (replica.fortification !== undefined) this.#expire()
  }

  /** Releases groups whose inherited promises have expired. */
  #expireInherited(nowMs: number): void {
    if (this.#inheritedUntilMs.size === 0) return
    const free = new Set<number>()
    for (const [group, untilMs] of this.#inheritedUntilMs) if (nowMs >= untilMs) free.add(group)
    if (free.size === 0) return
    for (const group of free) this.#inheritedUntilMs.delete(group)
    this.#release(({ group, fortification }) => fortification === undefined && free.has(group))
    for (const group of free) {
      const { raft, fortification } = this.#options.replicas.get(group) ?? {}
      if (fortification !== undefined) raft?.narrowFortification(fortification.term)
    }
  }

  #release(isAffected: (replica: Replica) => boolean, graceMs = 0): void {
    const graceTicks = Math.ceil(graceMs / this.#options.tickMs)
    for (const replica of this.#options.replicas.values())
      if (replica.raft.isFortifying && isAffected(replica)) this.#releaseOne(replica, graceTicks)
  }

  #releaseOne(replica: Replica, graceTicks: number): void {
    replica.fortification = undefined
    // An inherited promise ends only by expiry.
    if (this.#inheritedUntilMs.has(replica.group)) return
    replica.raft.defortify(this.#delayTicks(replica) + graceTicks)
    this.#options.wake(replica)
  }

  #delayTicks({ rank }: Replica): number {
    const { electionMs, tickMs } = this.#options
    // Add the part of the election timeout that exceeds the support duration.
    return Math.max(0, Math.ceil((electionMs - SUPPORT_MS) / tickMs)) + 1 + rank * TICKS_PER_RANK
  }

  /** Wakes the leaders with a member on a store that has started or resumed its support. */
  #wakeLeadersWithMemberOn(store: StoreId): void {
    const { replicas, wake } = this.#options
    for (const replica of replicas.values())
      if (replica.isLeader && !replica.isTicking && replica.replicaOn(store) !== undefined) wake(replica)
  }

  #dropSupportersOn(store: StoreId): void {
    for (const replica of this.#options.replicas.values()) {
      for (const member of replica.supporters.keys())
        if (replica.storeOf(member) === store) this.dropSupporter(replica, member)
    }
  }

  // Support between stores

  /** When another store last responded to a request for support. */
  get respondedMs(): number {
    return this.#respondedMs
  }

  #sendRequests(nowMs: number): void {
    this.#requestedMs = nowMs
    this.#hasNewNotice = false
    const arePeersStale = this.#havePeersChanged || this.#options.replicas.size !== this.#groups
    if (nowMs - this.#peersMs >= (arePeersStale ? PEERS_TTL_MS : UNCHANGED_PEERS_TTL_MS)) this.#findPeers(nowMs)
    for (const store of this.#responses.keys()) this.#notices.resume(store, nowMs)
    const notified = this.#notices.due(nowMs)
    const targets = notified.length === 0 ? this.#peers : new Set([...this.#peers, ...notified])
    if (targets.size === 0) return
    const request = this.#table.createRequest()
    this.#requestIntervalMs = REQUEST_INTERVAL_MS
    const lowMs = this.#options.time.lowForPeers()
    for (const peer of targets) {
      if (lowMs !== undefined) this.#send(peer, { kind: 'time', lowMs })
      if (this.#isDistant(peer)) this.#requestIntervalMs = REQUEST_INTERVAL_MS / 2
      const notices = notified.includes(peer) ? this.#notices.noticesFor(peer, request.id) : []
      this.#send(peer, { kind: 'exchange', request, response: this.#responses.get(peer), notices })
      // Sent every time, because the peer may have restarted.
      this.#send(peer, FRAMES)
      this.#responses.delete(peer)
    }
  }

  #isDistant(store: StoreId): boolean {
    return (this.#options.transport.selector?.rttMs(store) ?? 0) > DISTANT_RTT_MS
  }

  #findPeers(nowMs: number): void {
    const { storeId, replicas } = this.#options
    const peers = new Set<StoreId>()
    for (const { shard } of replicas.values()) for (const { store } of shard.replicas) peers.add(store)
    peers.delete(storeId)
    this.#peers = peers
    this.#peersMs = nowMs
    this.#groups = replicas.size
    this.#havePeersChanged = false
  }

  #send(to: StoreId, item: SupportItem): void {
    this.#options.transport.send(to, 'control', encodeSupportItem(item))
  }

  /** Records other traffic from this store. */
  recordTraffic(store: StoreId): void {
    this.#absent.delete(store)
    this.#table.recordTraffic(store)
  }

  receive(from: StoreId, bytes: Uint8Array): void {
    this.#absent.delete(from)
    const item = decodeSupportItem(bytes)
    if (item?.kind === 'fortify') this.#onFortifyRequest(from, item.groups)
    else if (item?.kind === 'fortified') this.#onFortifyResponse(from, item.supportEpoch, item.groups)
    else if (item?.kind === 'time') this.#options.time.observePeer(item.lowMs)
    else if (item?.kind === 'frames') {
      if (item.framesPerMessage > 1) this.#options.transport.joinFramesTo(from)
    } else if (item?.kind === 'exchange') {
      // Apply notices before renewing support.
      for (const notice of item.notices) this.#onNotice(from, notice)
      if (item.response !== undefined) this.#onResponse(from, item.response)
      if (item.request === undefined) return
      const nowMs = this.#options.clock.nowMs()
      const isNewEpoch = this.#table.grantedTo(from) === undefined
      const response = this.#table.grant(from, item.request)
      if (response === undefined) return
      this.#responses.set(from, response)
      if (this.#options.isLogStalled()) return
      // Piggyback the response on our own request if that is due soon, unless the peer is left without a lease meanwhile.
      if (nowMs - this.#requestedMs >= RESPONSE_DELAY_MS) this.#sendRequests(nowMs)
      else if (isNewEpoch || this.#isDistant(from))
        this.#send(from, { kind: 'exchange', request: undefined, response, notices: [] })
    }
  }

  #onResponse(from: StoreId, response: SupportResponse): void {
    const supportEpoch = this.#table.epochOf(from)
    if (!this.#table.onResponse(from, response)) return
    this.#respondedMs = this.#options.clock.nowMs()
    this.presence.recordResponse(from, this.#respondedMs)
    if (supportEpoch === undefined) this.#wakeLeadersWithMemberOn(from)
    else if (supportEpoch !== response.supportEpoch) this.#dropSupportersOn(from)
    this.#notices.onResponse(from, response.id)
    if (supportEpoch !== response.supportEpoch) this.#continueAcquiring()
  }

  #onNotice(from: StoreId, { group, replica: other, term }: DefortificationNotice): void {
    const replica = this.#options.replicas.get(group)
    if (replica === undefined) return
    const { fortification } = replica
    this.dropSupporter(replica, other)
    if (fortification?.store === from && fortification.leader === other && fortification.term <= term)
      this.#releaseOne(replica, 0)
  }

  /** Resumes heartbeats to a member that may no longer fortify this leader. */
  dropSupporter(replica: Replica, member: ReplicaId): void {
    if (!replica.supporters.delete(member)) return
    replica.raft.setFortifiedBy(member, false)
    this.#options.wake(replica)
  }

  // Fortification

  /**
   * Whether this replica can quiesce. If a heartbeat is due, a leader queues fortification requests for members that
   * are not fortified or lack the commit index.
   */
  tryQuiesce(replica: Replica, isHeartbeatDue: boolean): boolean {
    const { raft, shard } = replica
    if (!raft.isLeader) return raft.isFortifying
    const { commitIndex, term } = raft
    let isFortified = true
    let unreachable: readonly ReplicaId[] = NO_REPLICAS
    for (const { id, store } of shard.replicas) {
      if (id === replica.id) continue
      if (this.isUnreachable(store)) {
        unreachable = [...unreachable, id]
        continue
      }
      const supporter = replica.supporters.get(id)
      if (supporter !== undefined && supporter.term === term && supporter.index === commitIndex) continue
      isFortified = false
      if (!isHeartbeatDue || this.#table.epochOf(store) === undefined) continue
      this.#queueFortifyRequest(replica, id, store)
    }
    return isFortified && raft.canQuiesce(unreachable)
  }

  #queueFortifyRequest({ group, id, raft }: Replica, member: ReplicaId, store: StoreId): void {
    const entry = { group, leader: id, member, term: raft.term, index: raft.committedAt(member) }
    const groups = this.#fortifyRequests.get(store)
    if (groups === undefined) this.#fortifyRequests.set(store, [entry])
    else groups.push(entry)
  }

  /**
   * Requests support and fortification for a new leader now instead of at the next ticks, and calls `onAcquired` when a
   * quorum supports it. The messages and their rules are the same. Only one leader can wait at a time.
   */
  acquireLease(replica: Replica, onAcquired: () => void): void {
    const { storeId, clock, isLogStalled } = this.#options
    this.#acquiring = { replica, onAcquired }
    const lacksSupport = replica.shard.replicas.some(
      ({ store }) => store !== storeId && this.#table.epochOf(store) === undefined,
    )
    if (lacksSupport && !isLogStalled()) {
      this.#findPeers(clock.nowMs())
      this.#sendRequests(clock.nowMs())
    }
    this.#continueAcquiring()
  }

  #continueAcquiring(): void {
    if (this.#acquiring === undefined || this.#finishAcquiring()) return
    const { replica } = this.#acquiring
    // The Raft core may have changed role before the loop has observed it.
    if (!replica.raft.isLeader) return
    for (const { id, store } of replica.shard.replicas)
      if (!replica.supporters.has(id) && this.#table.epochOf(store) !== undefined)
        this.#queueFortifyRequest(replica, id, store)
    this.flush()
  }

  #finishAcquiring(): boolean {
    const acquiring = this.#acquiring
    if (acquiring === undefined || !this.isSupported(acquiring.replica)) return false
    this.#acquiring = undefined
    acquiring.onAcquired()
    return true
  }

  /** An unreachable store does not prevent quiescence. Its return, or a message from its replicas, wakes the groups. */
  isUnreachable(store: StoreId): boolean {
    return (
      this.#table.epochOf(store) === undefined && (this.#absent.has(store) || this.#options.transport.isAbsent(store))
    )
  }

  /** Whether a store has stopped responding, even if it is still connected to the broker. */
  isSilent(store: StoreId): boolean {
    return this.#table.isSilent(store)
  }

  /** Sends the fortification requests queued during this tick, batched per store. */
  flush(): void {
    for (const [store, groups] of this.#fortifyRequests) {
      for (let i = 0; i < groups.length; i += GROUPS_MAX)
        this.#send(store, { kind: 'fortify', groups: groups.slice(i, i + GROUPS_MAX) })
    }
    this.#fortifyRequests.clear()
  }

  #onFortifyRequest(from: StoreId, groups: readonly FortifiedGroup[]): void {
    const supportEpoch = this.#table.grantedTo(from)
    if (supportEpoch === undefined) return
    const fortified = groups.filter((each) => this.#fortify(from, each))
    if (fortified.length > 0) this.#send(from, { kind: 'fortified', supportEpoch, groups: fortified })
  }

  #fortify(from: StoreId, { group, leader, member, term, index }: FortifiedGroup): boolean {
    const { replicas, wake, isolateFault } = this.#options
    const replica = replicas.get(group)
    if (replica === undefined || replica.id !== member || replica.installing) return false
    try {
      if (!replica.raft.fortify(leader, term, index)) return false
    } catch (error) {
      isolateFault(replica, error)
      return false
    }
    replica.fortification = { store: from, leader, term }
    if (replica.raft.hasReady()) wake(replica)
    return true
  }

  #onFortifyResponse(from: StoreId, supportEpoch: number, groups: readonly FortifiedGroup[]): void {
    // The support epoch has ended or is not yet known here. The request will be repeated.
    if (this.#table.epochOf(from) !== supportEpoch) return
    for (const { group, leader, member, term, index } of groups) {
      const replica = this.#options.replicas.get(group)
      if (replica?.id !== leader || !replica.raft.isLeader || replica.raft.term !== term) continue
      if (replica.storeOf(member) !== from) continue
      replica.supporters.set(member, { supportEpoch, term, index })
      replica.raft.setFortifiedBy(member, true)
    }
    this.#finishAcquiring()
  }

  // Lease reads

  /**
   * Returns the read index, or undefined if a ReadIndex round is required. A sole voter never needs one, because its
   * leadership depends on no promise and no clock.
   */
  leasedReadIndex(replica: Replica): number | undefined {
    return this.#options.isLeasing ? this.#supportedReadIndex(replica) : replica.raft.supportedReadIndex(noSupport)
  }

  /** Whether a quorum supports this leader at this moment, so that no other replica can lead. */
  isSupported(replica: Replica): boolean {
    return this.#supportedReadIndex(replica) !== undefined
  }

  #supportedReadIndex(replica: Replica): number | undefined {
    const { term } = replica.raft
    return replica.raft.supportedReadIndex((member) => {
      const supporter = replica.supporters.get(member)
      const store = replica.storeOf(member)
      if (supporter === undefined || supporter.term !== term || store === undefined) return false
      return this.#table.isSupportedBy(store, supporter.supportEpoch)
    })
  }
}
