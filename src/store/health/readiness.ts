import {
  isBootstrapped,
  isRegistered,
  PLACEMENT_SHARD,
  type Shard,
  type ShardMap,
  type StoreInfo,
} from '../../../shard-map/index.ts'
import { alignedDelayMs, type Clock, type Timer } from '../../base/index.ts'
import { encodeRequest } from '../../protocol/index.ts'
import { UNKNOWN_GROUP } from '../../storage/index.ts'
import type { Transport } from '../../transport/index.ts'
import type { DiskStall } from '../disk/stall-detector.ts'
import { INITIAL_INDEX } from '../replica/initial-state.ts'
import type { Replica } from '../replica/replica.ts'
import type { StoreService } from '../service.ts'

/**
 * The readiness check; see docs/operations/monitoring.md. A leaderless shard is unavailable through every store, so it
 * does not make a store unready. Only a starting store waits for leaders, for a limited time. A new cluster is
 * therefore ready once it can serve, and a rolling restart proceeds once the restarted store has caught up.
 */
export interface ReadinessOptions {
  readonly storeId: string
  readonly info: Pick<StoreInfo, 'id' | 'incarnation'>
  readonly clock: Clock
  readonly transport: Transport
  readonly state: () => string
  readonly map: () => ShardMap
  readonly replicas: ReadonlyMap<number, Replica>
  /** The initial members of the placement group. */
  readonly initialMembers: readonly string[]
  /** The reason for each group whose local replica is stopped by corruption or data loss. */
  readonly damaged: ReadonlyMap<number, string>
  readonly stall: () => DiskStall | undefined
  readonly mergedInto: (shard: number) => number | undefined
  /** Makes the replica request the commit index from its leader. The result appears in `Freshness`. */
  readonly refresh: (replica: Replica) => void
  /** When another store last answered a request for support. */
  readonly supportedMs: () => number
  /** Whether a leader steps down when it loses contact with a quorum. */
  readonly checkQuorum: boolean
  /** Called once, when all replicas have caught up after the start. */
  readonly onCaughtUp: () => void
}

export interface ReadinessCause {
  readonly code:
    | 'not-running'
    | 'corrupt'
    | 'disk-stalled'
    | 'isolated'
    | 'no-map'
    | 'unregistered'
    | 'no-replica'
    | 'no-leader'
    | 'catching-up'
  readonly message: string
  /** 0 for corrupt data that belongs to no known group. */
  readonly shard?: number
}

const CHECK_MS = 1_000
/** The check interval during catch-up after a start. It repeats lost requests; progress itself is reported by events. */
const EAGER_CHECK_MS = 50
/** Added to that interval per pending replica, to bound the cost of checking. */
const CHECK_MS_PER_REPLICA = 0.1
/** Longer than a broker switch, and short enough for clients to leave an isolated store within five seconds. */
const SILENCE_MS_MAX = 3_000
/** Peers are probed after this much silence. Store heartbeats normally get a response every second. */
const PROBE_AFTER_MS = 1_250
const PROBES_PER_ROUND = 3
const ANSWER_TIMEOUT_MS = 2_000
/** Longer than a reconnect to another broker takes. */
const DISCONNECTED_MS_MAX = 2_000
/**
 * Elections take one or two seconds, even for many groups on a busy machine. A shard that is leaderless for longer
 * depends on other stores.
 */
const LEADERLESS_MS_MAX = 30_000
const NAMED_MAX = 10
/** No shard has this id, so the probe gets the smallest possible response. */
const NO_SHARD = 0

export class Readiness implements StoreService {
  readonly #options: ReadinessOptions
  #timer: Timer | undefined
  /** When another store last responded to a heartbeat or a probe. */
  #lastResponseMs: number
  #disconnectedSinceMs: number | undefined
  #probedMs = Number.NEGATIVE_INFINITY
  #nextProbed = 0
  /** Every replica whose shard had a leader has caught up once since the start. */
  #isCaughtUp = false
  /** The shards that the last check found not caught up, less those that have caught up since. */
  #pending = new Set<number>()
  readonly #listeners = new Set<() => void>()
  /** The shard map has listed this store at some time since the start. */
  #isRegistered = false
  readonly #caughtUp = new Set<number>()
  /** When the wait for leaderless shards began. */
  #waitingSinceMs: number

  constructor(options: ReadinessOptions) {
    this.#options = options
    this.#lastResponseMs = options.clock.nowMs()
    this.#waitingSinceMs = this.#lastResponseMs
  }

  start(): void {
    this.#check()
  }

  stop(): void {
    this.#timer?.cancel()
  }

  /** Calls `listener` after each check and whenever the store may have become ready. Returns a function to unsubscribe. */
  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  notify(): void {
    for (const listener of this.#listeners) listener()
  }

  mapChanged(): void {
    this.#catchUp(this.#options.clock.nowMs())
    this.notify()
  }

  /** Called when a replica has a new leader, has applied an entry of a new term, or has a new staleness bound. */
  replicaAdvanced(replica: Replica): void {
    if (this.#isCaughtUp || !this.#pending.has(replica.group)) return
    this.#advance(replica)
    if (this.#pending.size > 0) return
    this.#catchUp(this.#options.clock.nowMs())
    this.notify()
  }

  leadershipChanged(replica: Replica): void {
    this.replicaAdvanced(replica)
  }

  /** Records any response from another store, including an error. */
  recordResponse(): void {
    this.#lastResponseMs = this.#options.clock.nowMs()
  }

  /** Returns the reasons why this store is not ready; empty if it is ready. */
  reasons(): string[] {
    return this.causes().map(({ message }) => message)
  }

  causes(): ReadinessCause[] {
    const { state, damaged, map } = this.#options
    const causes: ReadinessCause[] = []
    if (state() !== 'running') causes.push({ code: 'not-running', message: `the store is ${state()}` })
    for (const [shard, reason] of damaged) {
      const message = `${nameOf(shard)} is damaged on this store: ${reason}${this.#hintWithoutPeers(shard)}`
      causes.push({ code: 'corrupt', shard, message })
    }
    const stall = this.#options.stall()
    if (stall !== undefined) {
      const message = `a write to the ${stall.disk}'s disk has not completed for ${Math.round(stall.durationMs / 1000)} s`
      causes.push({ code: 'disk-stalled', message })
    }
    const cut = this.#isolationReason(this.#options.clock.nowMs())
    if (cut !== undefined) causes.push({ code: 'isolated', message: cut })
    if (!isBootstrapped(map()))
      causes.push({ code: 'no-map', message: 'no shard map yet: the placement driver has not answered' })
    else if (!this.#hasJoined())
      causes.push({ code: 'unregistered', message: 'the placement driver has not registered this store yet' })
    else if (!this.#isCaughtUp) causes.push(...this.#pendingReplicas())
    return causes
  }

  /** The cluster does not use a store until it is registered. */
  #hasJoined(): boolean {
    const { info, map } = this.#options
    this.#isRegistered ||= isRegistered(map(), info)
    return this.#isRegistered
  }

  /** Returns a hint for the operator if no other store has a replica of the shard. */
  #hintWithoutPeers(group: number): string {
    const { storeId, map, initialMembers } = this.#options
    const { placement, shards } = map()
    const shard = placement?.id === group ? placement : shards.find(({ id }) => id === group)
    const holders = shard?.replicas.map(({ store }) => store) ?? initialMembers
    if (holders.some((store) => store !== storeId)) return ''
    // Without a shard map, stores that joined after bootstrap are unknown.
    const detail = shard === undefined ? 'unless other stores have joined, none' : 'no other store'
    return `; ${detail} has a copy, and none of its keys can be read: keep the data directory, and restore a backup into a new one`
  }

  #check(): void {
    const { clock, transport } = this.#options
    const nowMs = clock.nowMs()
    if (transport.state === 'open') this.#disconnectedSinceMs = undefined
    else this.#disconnectedSinceMs ??= nowMs
    if (this.#silentMs(nowMs) >= PROBE_AFTER_MS && nowMs >= this.#probedMs + CHECK_MS) this.#probePeers(nowMs)
    this.#catchUp(nowMs)
    const eagerMs = Math.min(CHECK_MS, EAGER_CHECK_MS + this.#pending.size * CHECK_MS_PER_REPLICA)
    this.#timer = clock.after(this.#isCaughtUp ? alignedDelayMs(clock, CHECK_MS) : eagerMs, () => this.#check())
    this.notify()
  }

  #catchUp(nowMs: number): void {
    if (this.#isCaughtUp) return
    const { map, replicas, onCaughtUp } = this.#options
    if (!isBootstrapped(map()) || this.#isolationReason(nowMs) !== undefined) {
      this.#waitingSinceMs = nowMs
      return
    }
    const awaited = this.awaited()
    this.#pending = new Set(awaited.map(({ id }) => id))
    for (const { id } of awaited) {
      const replica = replicas.get(id)
      if (replica !== undefined) this.#advance(replica)
    }
    const isInGracePeriod = nowMs - this.#waitingSinceMs < LEADERLESS_MS_MAX
    // A missing replica is created when its leader, if any, contacts this store.
    this.#isCaughtUp = awaited.every(
      ({ id }) => this.#caughtUp.has(id) || (!isInGracePeriod && replicas.get(id)?.leaderStore === undefined),
    )
    if (this.#isCaughtUp) onCaughtUp()
  }

  #advance(replica: Replica): void {
    if (Number.isFinite(replica.freshness.asOfMs)) {
      this.#caughtUp.add(replica.group)
      this.#pending.delete(replica.group)
      return
    }
    // Until its first entry is acknowledged, a new group's leader might ask a member that does not exist yet.
    if (!replica.isLeader || replica.appliedIndex !== INITIAL_INDEX) this.#options.refresh(replica)
  }

  /**
   * Shards whose local replica has not caught up since the start. Learners are not needed for a quorum and are ignored.
   */
  awaited(): readonly Shard[] {
    const { storeId, map, damaged, mergedInto } = this.#options
    const { placement, shards } = map()
    return (placement === undefined ? shards : [placement, ...shards]).filter(
      ({ id, replicas }) =>
        !this.#caughtUp.has(id) &&
        !damaged.has(id) &&
        // The map may lag behind a merge.
        mergedInto(id) === undefined &&
        replicas.some(({ store, role }) => store === storeId && role !== 'learner'),
    )
  }

  #pendingReplicas(): ReadinessCause[] {
    const awaited = this.awaited()
    const causes = awaited.slice(0, NAMED_MAX).map(({ id: shard }): ReadinessCause => {
      const replica = this.#options.replicas.get(shard)
      const name = nameOf(shard)
      if (replica === undefined) return { code: 'no-replica', shard, message: `${name} has no replica here yet` }
      if (replica.leaderStore === undefined) return { code: 'no-leader', shard, message: `${name} has no leader yet` }
      return { code: 'catching-up', shard, message: `${name} has not caught up here yet` }
    })
    if (awaited.length > NAMED_MAX)
      causes.push({ code: 'catching-up', message: `${awaited.length - NAMED_MAX} more shards are not ready` })
    return causes
  }

  /**
   * Returns a reason if no store responds and this store leads no group that it can serve. Isolation cannot be
   * distinguished from the failure of all other stores.
   */
  #isolationReason(nowMs: number): string | undefined {
    const { transport } = this.#options
    if (this.#others().length === 0 || this.#leads()) return undefined
    const disconnectedMs = nowMs - (this.#disconnectedSinceMs ?? nowMs)
    if (transport.state !== 'open' && disconnectedMs > DISCONNECTED_MS_MAX)
      return `there has been no connection to the broker for ${Math.round(disconnectedMs / 1000)} s`
    const silentMs = this.#silentMs(nowMs)
    if (silentMs <= SILENCE_MS_MAX) return undefined
    return `no other store has answered for ${Math.round(silentMs / 1000)} s`
  }

  /**
   * Only responses count. Leadership does not prove recent contact, because an isolated leader takes seconds to step
   * down.
   */
  #silentMs(nowMs: number): number {
    return nowMs - Math.max(this.#lastResponseMs, this.#options.supportedMs())
  }

  #leads(): boolean {
    for (const { isLeader, membership } of this.#options.replicas.values())
      if (isLeader && (membership.voters.length === 1 || this.#options.checkQuorum)) return true
    return false
  }

  #others(): string[] {
    const { map, storeId } = this.#options
    return map()
      .stores.filter(({ id, state }) => id !== storeId && state !== 'gone' && state !== 'registered')
      .map(({ id }) => id)
  }

  #probePeers(nowMs: number): void {
    this.#probedMs = nowMs
    const { transport } = this.#options
    const others = this.#others()
    const request = encodeRequest({ kind: 'describe-replica', shard: NO_SHARD })
    for (let count = Math.min(PROBES_PER_ROUND, others.length); count > 0; count--) {
      const other = others[this.#nextProbed++ % others.length] as string
      transport.request(other, request, ANSWER_TIMEOUT_MS, (response) => {
        if (typeof response !== 'string') this.recordResponse()
      })
    }
    transport.flush()
  }
}

function nameOf(group: number): string {
  if (group === UNKNOWN_GROUP) return 'data of an unknown group'
  return group === PLACEMENT_SHARD ? 'the placement group' : `shard ${group}`
}
