import type { StoreId } from '../../../shard-map/index.ts'
import type { Clock, Random, SuspendAwareClock } from '../../base/index.ts'
import {
  decodeSupportItem,
  type Ended,
  encodeSupportItem,
  type SupportAnswer,
  type SupportItem,
  type WatchedGroup,
} from '../../protocol/index.ts'
import type { ReplicaId } from '../../raft/index.ts'
import type { Transport } from '../../transport/index.ts'
import type { Replica } from '../replica/replica.ts'
import { Endings } from './endings.ts'
import { FORGOTTEN_MS, SUPPORT_MS, SupportTable } from './support-table.ts'

/**
 * Watches stores instead of groups. A leader that has won its members over (`watch`, `watching`) sends them no heartbeats: they support it for as long as their store supports its
 * store, and that costs two stores the same few messages a second however many groups they share. A group where nothing happens costs nothing then, not even time
 * (`rests`), and a leader that a quorum supports answers reads without asking anybody (`leasedReadIndex`).
 *
 * When support ends, the store that gave it wakes the replicas that it concerns, and they elect. A leader that steps down, and a member that goes, say so (`ended`): their store
 * lives on, so nobody would notice. What is to be said is repeated until it is answered (`endings.ts`).
 *
 * Called by the loop: in each tick, and with what arrives in the lane `control`.
 */
export interface LivenessOptions {
  readonly storeId: StoreId
  readonly clock: Clock
  readonly passed: SuspendAwareClock
  readonly random: Random
  readonly transport: Pick<Transport, 'send' | 'isAbsent' | 'isTaken' | 'joinFramesTo' | 'selector'>
  readonly replicas: ReadonlyMap<number, Replica>
  readonly electionMs: number
  readonly tickMs: number
  /** Whether leaders may answer reads because they are supported. */
  readonly isLeasing: boolean
  readonly wake: (replica: Replica) => void
  /** What this replica stored does not fit what its leader knows of it. */
  readonly contain: (replica: Replica, error: unknown) => void
  /** Whether the log has been writing for so long that the disk may stand still: such a store must not go on to lead. */
  readonly isStuck: () => boolean
}

const ASK_EVERY_MS = 200
/**
 * A lease has gaps unless the request interval, the round trip and the delay of the response fit into its 425 ms. With
 * a peer beyond this round-trip time, a store responds at once and requests twice as often. The duration of a lease
 * never changes, so its safety does not depend on what other stores measure or which release they run.
 */
const DISTANT_RTT_MS = 20
/** An answer waits for the next question when that is soon. */
const ANSWER_WAITS_MS = ASK_EVERY_MS / 2
/** There may be thousands of groups to look at, and a new one has heartbeats until then. */
const PEERS_LAST_MS = 1_000
/** While no group comes, goes or changes its members. */
const SAME_PEERS_LAST_MS = 100_000
/** Groups in one message: some 60 KB. */
const GROUPS_MAX = 2_000
/** Between the campaigns of two members of a group: an election is over by then. */
const TICKS_PER_RANK = 2
const NOBODY: readonly ReplicaId[] = []
const FRAMES: SupportItem = { kind: 'frames', inOneMessage: 2 }

export class StoreLiveness {
  readonly #options: LivenessOptions
  readonly #table: SupportTable
  readonly #answers = new Map<StoreId, SupportAnswer>()
  readonly #endings = new Endings()
  readonly #watches = new Map<StoreId, WatchedGroup[]>()
  /** Replicas that may have promised something to somebody that nobody knows, and until when, by group. */
  readonly #bound = new Map<number, number>()
  /** Stores of which the broker knew no process, and that have been silent since. */
  readonly #gone = new Set<StoreId>()
  #restartedUntilMs = Number.NEGATIVE_INFINITY
  #askedMs = Number.NEGATIVE_INFINITY
  /** When it last looked for support that has run out. */
  #lookedMs = Number.POSITIVE_INFINITY
  /** Something has ended since the last question: the next tick says so, whenever the last one was. */
  #hasNews = false
  /** Stores that share a group with this one. */
  #peers: ReadonlySet<StoreId> = new Set()
  #peersMs = Number.NEGATIVE_INFINITY
  /** When they were found, by the number of groups. */
  #groups = 0
  #askEveryMs = ASK_EVERY_MS
  #havePeersChanged = false
  #answeredMs = Number.NEGATIVE_INFINITY

  constructor(options: LivenessOptions) {
    this.#options = options
    this.#table = new SupportTable(options.clock, options.passed, options.random)
  }

  // ---- replicas come and go ------------------------------------------------------------------------------------------

  /** This store had another process before, which may have promised support to anybody. */
  restarted(): void {
    this.#restartedUntilMs = this.#options.clock.nowMs() + FORGOTTEN_MS
  }

  /** Whether a replica of this group that is made now may have promised support in a former life. Then it keeps still for a moment. */
  mayHavePledged(group: number): boolean {
    const untilMs = Math.max(this.#bound.get(group) ?? Number.NEGATIVE_INFINITY, this.#restartedUntilMs)
    if (this.#options.clock.nowMs() >= untilMs) return false
    this.#bound.set(group, untilMs)
    return true
  }

  membershipChanged(): void {
    this.#havePeersChanged = true
  }

  /** A replica has left the store: nobody must rely on it, and one that takes its place keeps its promises. */
  gone(replica: Replica): void {
    const { raft, group } = replica
    if (raft.isFortifying) this.#bound.set(group, this.#options.clock.nowMs() + FORGOTTEN_MS)
    if (raft.isFortifying && replica.pledge !== undefined)
      this.#say(replica.pledge.store, { group, replica: replica.id, term: replica.pledge.term })
    // The core may know already that it leads no more, and the loop not yet.
    if (replica.isLeader || raft.isLeader) this.leadershipLost(replica, raft.term)
  }

  /** This replica has ceased to lead in `term`, or in an earlier one. */
  leadershipLost(replica: Replica, term: number): void {
    replica.supporters.clear()
    for (const { store } of replica.shard.replicas)
      if (store !== this.#options.storeId) this.#say(store, { group: replica.group, replica: replica.id, term })
  }

  #say(store: StoreId, ended: Ended): void {
    this.#endings.add(store, ended, this.#options.clock.nowMs())
    this.#hasNews = true
  }

  // ---- time ----------------------------------------------------------------------------------------------------------

  /** For how long a tick would find nothing to do: until the next question is due, or support ends. */
  restMs(nowMs: number): number {
    if (this.#hasNews || this.#bound.size > 0) return 0
    return Math.max(0, Math.min(this.#askedMs + this.#askEveryMs - nowMs, this.#table.restMs()))
  }

  /** Before the replicas of the store are ticked. */
  tick(nowMs: number): void {
    for (const store of this.#table.takeOverdue()) void this.#lookFor(store)
    this.#expire()
    for (const store of this.#table.takeLapsed()) this.#unwatchAll(store)
    this.#forget(nowMs)
    if ((this.#hasNews || nowMs - this.#askedMs >= this.#askEveryMs) && !this.#options.isStuck()) this.#ask(nowMs)
  }

  /** A store that has died deserves no patience, and the broker can tell it from one that is late. */
  async #lookFor(store: StoreId): Promise<void> {
    this.#options.transport.selector?.suspect()
    if ((await this.#options.transport.isTaken(store)) === false && this.#table.gone(store)) this.#gone.add(store)
  }

  #expire(): void {
    const { clock, tickMs } = this.#options
    const nowMs = clock.nowMs()
    // Even a store that rests has a tick for each of its questions.
    if (nowMs - this.#lookedMs > ASK_EVERY_MS + 2 * tickMs) this.#table.stoodStill()
    this.#lookedMs = nowMs
    for (const store of this.#table.takeExpired())
      this.#release(({ pledge }) => pledge?.store === store, this.#gone.has(store) ? 0 : this.#table.patienceMs(store))
  }

  /** Another member asks this replica for its vote, before the core hears of it. */
  askedToVote(replica: Replica, member: ReplicaId): void {
    // That member does not follow this leader any more, and heartbeats will find out why.
    this.unwatch(replica, member)
    // Support for a dead store ends everywhere at about the same time. Waiting for the next tick would make the first candidate ask in vain.
    if (replica.pledge !== undefined) this.#expire()
  }

  /** What former lives may have promised has run out. */
  #forget(nowMs: number): void {
    if (this.#bound.size === 0) return
    const free = new Set<number>()
    for (const [group, untilMs] of this.#bound) if (nowMs >= untilMs) free.add(group)
    if (free.size === 0) return
    for (const group of free) this.#bound.delete(group)
    this.#release(({ group, pledge }) => pledge === undefined && free.has(group))
    for (const group of free) {
      const { raft, pledge } = this.#options.replicas.get(group) ?? {}
      if (pledge !== undefined) raft?.narrowFortification(pledge.term)
    }
  }

  #release(isConcerned: (replica: Replica) => boolean, patienceMs = 0): void {
    const laterTicks = Math.ceil(patienceMs / this.#options.tickMs)
    for (const replica of this.#options.replicas.values())
      if (replica.raft.isFortifying && isConcerned(replica)) this.#releaseOne(replica, laterTicks)
  }

  #releaseOne(replica: Replica, laterTicks: number): void {
    replica.pledge = undefined
    // What it promised in a former life ends by time alone.
    if (this.#bound.has(replica.group)) return
    replica.raft.defortify(this.#delayTicks(replica) + laterTicks)
    this.#options.wake(replica)
  }

  #delayTicks({ rank }: Replica): number {
    const { electionMs, tickMs } = this.#options
    // Who wants more patience than a promise lasts gets it here.
    return Math.max(0, Math.ceil((electionMs - SUPPORT_MS) / tickMs)) + 1 + rank * TICKS_PER_RANK
  }

  /** A store gives its support for the first time, or again. */
  #returned(store: StoreId): void {
    const { replicas, wake } = this.#options
    for (const replica of replicas.values())
      if (replica.isLeader && !replica.isTicking && replica.replicaOn(store) !== undefined) wake(replica)
  }

  #unwatchAll(store: StoreId): void {
    for (const replica of this.#options.replicas.values()) {
      for (const member of replica.supporters.keys())
        if (replica.storeOf(member) === store) this.unwatch(replica, member)
    }
  }

  // ---- support between stores ----------------------------------------------------------------------------------------

  /** When another store last answered a request for support. */
  get answeredMs(): number {
    return this.#answeredMs
  }

  #ask(nowMs: number): void {
    this.#askedMs = nowMs
    this.#hasNews = false
    const arePeersOld = this.#havePeersChanged || this.#options.replicas.size !== this.#groups
    if (nowMs - this.#peersMs >= (arePeersOld ? PEERS_LAST_MS : SAME_PEERS_LAST_MS)) this.#findPeers(nowMs)
    for (const store of this.#answers.keys()) this.#endings.renewing(store, nowMs)
    const told = this.#endings.due(nowMs)
    const asked = told.length === 0 ? this.#peers : new Set([...this.#peers, ...told])
    if (asked.size === 0) return
    const ask = this.#table.ask()
    this.#askEveryMs = ASK_EVERY_MS
    for (const peer of asked) {
      if (this.#isDistant(peer)) this.#askEveryMs = ASK_EVERY_MS / 2
      const ended = told.includes(peer) ? this.#endings.tell(peer, ask.id) : []
      this.#send(peer, { kind: 'exchange', ask, answer: this.#answers.get(peer), ended })
      // Again each time, because its process may be another one.
      this.#send(peer, FRAMES)
      this.#answers.delete(peer)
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

  /** Something else has come from this store. */
  heard(store: StoreId): void {
    this.#gone.delete(store)
    this.#table.heard(store)
  }

  receive(from: StoreId, bytes: Uint8Array): void {
    this.#gone.delete(from)
    const item = decodeSupportItem(bytes)
    if (item?.kind === 'watch') this.#watch(from, item.groups)
    else if (item?.kind === 'watching') this.#watching(from, item.series, item.groups)
    else if (item?.kind === 'frames') {
      if (item.inOneMessage > 1) this.#options.transport.joinFramesTo(from)
    } else if (item?.kind === 'exchange') {
      // Before the support of its store is renewed.
      for (const ended of item.ended) this.#ended(from, ended)
      if (item.answer !== undefined) this.#answered(from, item.answer)
      if (item.ask === undefined) return
      const nowMs = this.#options.clock.nowMs()
      const answer = this.#table.give(from, item.ask)
      if (answer === undefined) return
      this.#answers.set(from, answer)
      // It travels with our own question when that is due anyway, or will be soon.
      if (nowMs - this.#askedMs >= ANSWER_WAITS_MS && !this.#options.isStuck()) this.#ask(nowMs)
      else if (this.#isDistant(from) && !this.#options.isStuck())
        this.#send(from, { kind: 'exchange', ask: undefined, answer, ended: [] })
    }
  }

  #answered(from: StoreId, answer: SupportAnswer): void {
    const series = this.#table.seriesOf(from)
    if (!this.#table.answered(from, answer)) return
    this.#answeredMs = this.#options.clock.nowMs()
    if (series === undefined) this.#returned(from)
    else if (series !== answer.series) this.#unwatchAll(from)
    this.#endings.answered(from, answer.id)
  }

  #ended(from: StoreId, { group, replica: other, term }: Ended): void {
    const replica = this.#options.replicas.get(group)
    if (replica === undefined) return
    const { pledge } = replica
    this.unwatch(replica, other)
    if (pledge?.store === from && pledge.leader === other && pledge.term <= term) this.#releaseOne(replica, 0)
  }

  /** A member has given up its support of this leader, or seems to have: it is sent heartbeats again. */
  unwatch(replica: Replica, member: ReplicaId): void {
    if (!replica.supporters.delete(member)) return
    replica.raft.setFortifiedBy(member, false)
    this.#options.wake(replica)
  }

  // ---- groups --------------------------------------------------------------------------------------------------------

  /**
   * Whether this replica can do without ticks from now on. A leader's members are asked to watch where they do not yet, or do not know what is committed; `watch`: it is time for
   * that, as it would be for heartbeats.
   */
  rests(replica: Replica, watch: boolean): boolean {
    const { raft, shard } = replica
    if (!raft.isLeader) return raft.isFortifying
    const { commitIndex, term } = raft
    let isWatched = true
    let away: readonly ReplicaId[] = NOBODY
    for (const { id, store } of shard.replicas) {
      if (id === replica.id) continue
      if (this.#isAway(store)) {
        away = [...away, id]
        continue
      }
      const watcher = replica.supporters.get(id)
      if (watcher !== undefined && watcher.term === term && watcher.index === commitIndex) continue
      isWatched = false
      if (!watch || this.#table.seriesOf(store) === undefined) continue
      const entry = { group: replica.group, leader: replica.id, member: id, term, index: raft.committedAt(id) }
      const groups = this.#watches.get(store)
      if (groups === undefined) this.#watches.set(store, [entry])
      else groups.push(entry)
    }
    return isWatched && raft.canQuiesce(away)
  }

  /** Groups do not wait for a store that is gone: its return wakes them, as a message of its replicas does. */
  #isAway(store: StoreId): boolean {
    return (
      this.#table.seriesOf(store) === undefined && (this.#gone.has(store) || this.#options.transport.isAbsent(store))
    )
  }

  /** After the replicas were ticked: what `rests` found to be asked leaves, together for each store. */
  flush(): void {
    for (const [store, groups] of this.#watches) {
      for (let i = 0; i < groups.length; i += GROUPS_MAX)
        this.#send(store, { kind: 'watch', groups: groups.slice(i, i + GROUPS_MAX) })
    }
    this.#watches.clear()
  }

  #watch(from: StoreId, groups: readonly WatchedGroup[]): void {
    const series = this.#table.givenTo(from)
    if (series === undefined) return
    const watched = groups.filter((each) => this.#pledge(from, each))
    if (watched.length > 0) this.#send(from, { kind: 'watching', series, groups: watched })
  }

  #pledge(from: StoreId, { group, leader, member, term, index }: WatchedGroup): boolean {
    const { replicas, wake, contain } = this.#options
    const replica = replicas.get(group)
    if (replica === undefined || replica.id !== member || replica.installing) return false
    try {
      if (!replica.raft.fortify(leader, term, index)) return false
    } catch (error) {
      contain(replica, error)
      return false
    }
    replica.pledge = { store: from, leader, term }
    if (replica.raft.hasReady()) wake(replica)
    return true
  }

  #watching(from: StoreId, series: number, groups: readonly WatchedGroup[]): void {
    // Of a series that has ended, or whose first answer is still to come: it is asked again.
    if (this.#table.seriesOf(from) !== series) return
    for (const { group, leader, member, term, index } of groups) {
      const replica = this.#options.replicas.get(group)
      if (replica?.id !== leader || !replica.raft.isLeader || replica.raft.term !== term) continue
      if (replica.storeOf(member) !== from) continue
      replica.supporters.set(member, { series, term, index })
      replica.raft.setFortifiedBy(member, true)
    }
  }

  // ---- reads ---------------------------------------------------------------------------------------------------------

  /** What a read that has arrived by now must wait for, where a quorum supports this leader at this moment; undefined where a round has to find that out. */
  leasedReadIndex(replica: Replica): number | undefined {
    return this.#options.isLeasing ? this.#supportedReadIndex(replica) : undefined
  }

  /** Whether a quorum supports this leader at this moment, so that no other replica can lead. */
  isSupported(replica: Replica): boolean {
    return this.#supportedReadIndex(replica) !== undefined
  }

  #supportedReadIndex(replica: Replica): number | undefined {
    const { term } = replica.raft
    return replica.raft.supportedReadIndex((member) => {
      const watcher = replica.supporters.get(member)
      const store = replica.storeOf(member)
      if (watcher === undefined || watcher.term !== term || store === undefined) return false
      return this.#table.isSupportedBy(store, watcher.series)
    })
  }
}
