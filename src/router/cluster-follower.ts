/**
 * Binds a client's transport to one cluster identity. The client stays with that cluster while any of its stores
 * responds, and otherwise follows another cluster of the same name that has a placement driver, unless it has seen the
 * two run side by side. It returns to the cluster that it left if that outnumbers the one that it followed.
 */
import type { ShardMap } from '../../shard-map/index.ts'
import type { Clock, Timer } from '../base/index.ts'
import {
  BEACON_TOPICS,
  type Beacon,
  callStore,
  decodeBeacon,
  encodeBeacon,
  provisionalIdentity,
  sharesIncarnation,
} from '../protocol/index.ts'
import type { Transport } from '../transport/index.ts'

export interface FollowerOptions {
  readonly clock: Clock
  readonly transport: Transport
  /** The client's own, which each query states to all stores. */
  readonly release: string
  /** Identifies a cluster that had no identity when the client connected. */
  readonly map: () => ShardMap
  /** Called before the transport fails the requests to the earlier cluster. */
  readonly onReplaced: (by: Beacon) => void
}

const ROUND_MS = 300
/** Silence is counted in rounds, so that a paused client does not take its own pause for it. */
const SILENT_ROUNDS = 5
/** Every store answers a query, so a client with failing requests pauses between them. */
const PAUSE_MS = 1_000
const UNBOUND_PAUSE_MS = 5_000
const RIVALS_MAX = 64

export class ClusterFollower {
  /** Empty until a store has sent one. */
  identity = ''
  /** Resolves when the client is bound, or no store has offered an identity. */
  readonly started: Promise<void>
  readonly #options: FollowerOptions
  #onStarted: () => void = () => {}
  #timer: Timer | undefined
  #queriedMs = Number.NEGATIVE_INFINITY
  /** The identity that the client has left. */
  #former = ''
  /** The identities that have run beside the client's own. */
  #rivals: string[] = []
  /** The results of the current round. */
  #hasOwnResponded = false
  #isOutnumbered = false
  readonly #strangers = new Set<string>()
  #formerBeacon: Beacon | undefined
  #candidate: Beacon | undefined
  #silentRounds = 0
  #isQuerying = false

  constructor(options: FollowerOptions) {
    const { transport } = options
    this.#options = options
    this.started = new Promise((resolve) => {
      this.#onStarted = resolve
    })
    for (const topic of [BEACON_TOPICS.clients, BEACON_TOPICS.replyTo(transport.address)])
      transport.listen(topic, (bytes) => this.#receive(decodeBeacon(bytes)?.beacon))
    this.#query()
    void transport.hasListeners(BEACON_TOPICS.members).then((hasMembers) => hasMembers === false && this.#onStarted())
  }

  /** Checks, after a failed request, whether the cluster has been replaced. */
  suspect(): void {
    if (!this.#isQuerying && this.#options.clock.nowMs() - this.#queriedMs >= PAUSE_MS) this.#query()
  }

  /** Keeps the requests for a cluster without an identity from reaching another. Called for each new map. */
  bindToMap(): void {
    if (this.identity !== '') return
    const { transport, map } = this.#options
    const member = map().stores.find(({ state, incarnation }) => state === 'up' && incarnation !== '')
    if (member !== undefined) transport.bindToCluster(provisionalIdentity(member.incarnation), false)
  }

  #receive(beacon: Beacon | undefined): void {
    if (beacon === undefined) return
    const { identity, hasDriver, isOutnumbered } = beacon
    if (this.#isOwn(beacon)) {
      if (!this.#isQuerying && isOutnumbered && this.#former !== '') this.#query()
      this.#hasOwnResponded = true
      this.#isOutnumbered = isOutnumbered
      if (this.identity === '' && identity !== '') this.#bind(beacon, false)
    } else if (identity !== '' && hasDriver) {
      const isRival = this.#rivals.includes(identity)
      if (!this.#isQuerying && (!isRival || identity === this.#former)) this.#query()
      if (!isRival) this.#strangers.add(identity)
      if (isOutnumbered) return
      if (!isRival) this.#candidate = beacon
      if (identity === this.#former) this.#formerBeacon = beacon
    }
  }

  #isOwn({ identity, members, isOutnumbered }: Beacon): boolean {
    if (this.identity !== '') return identity === this.identity
    const { stores } = this.#options.map()
    return stores.length === 0 ? !isOutnumbered : sharesIncarnation(stores, members)
  }

  /** Any frame counts, because a beacon can be lost and other clusters send a bound client none. */
  #isOwnActive(): boolean {
    const { transport, map } = this.#options
    return map().stores.some(({ id }) => transport.lastFrameMs(id) >= this.#queriedMs && !transport.isAbsent(id))
  }

  /** Makes the known stores send a frame, even if the client is idle. */
  #probeOwn(): void {
    const { transport, map } = this.#options
    const { stores, version } = map()
    for (const { id, state } of stores)
      if (state !== 'gone') callStore(transport, id, { kind: 'map', since: version }, ROUND_MS, () => {})
  }

  #query(): void {
    const { clock, transport } = this.#options
    if (transport.state === 'closed') return
    this.#isQuerying = true
    this.#queriedMs = clock.nowMs()
    this.#hasOwnResponded = false
    this.#isOutnumbered = false
    this.#candidate = undefined
    this.#formerBeacon = undefined
    const strangers = [...this.#strangers]
    this.#strangers.clear()
    if (strangers.length > 0) this.#probeOwn()
    const replyTo = BEACON_TOPICS.replyTo(transport.address)
    transport.announce(
      BEACON_TOPICS.stores,
      encodeBeacon({ replyTo, beacon: undefined, clientRelease: this.#options.release }),
    )
    this.#timer?.cancel()
    this.#timer = clock.after(ROUND_MS, () => this.#endRound(strangers))
  }

  /** `strangers` were running before the round began. */
  #endRound(strangers: readonly string[]): void {
    const isOwnRunning = this.#hasOwnResponded || this.#isOwnActive()
    if (isOwnRunning) this.#rivals = [...this.#rivals, ...strangers].slice(-RIVALS_MAX)
    for (const rival of this.#rivals) this.#strangers.delete(rival)
    const successor = isOwnRunning ? undefined : this.#candidate
    const candidate = this.#isOutnumbered ? this.#formerBeacon : successor
    this.#isQuerying = false
    this.#onStarted()
    if (candidate === undefined) {
      this.#silentRounds = 0
      if (isOwnRunning && this.#strangers.size > 0) this.#query()
      else if (this.identity === '') this.#timer = this.#options.clock.after(UNBOUND_PAUSE_MS, () => this.#query())
    } else if (++this.#silentRounds < SILENT_ROUNDS) this.#query()
    else this.#bind(candidate, true)
  }

  #bind(beacon: Beacon, isReplacement: boolean): void {
    const { transport, onReplaced } = this.#options
    this.#former = beacon.identity === this.#former ? '' : this.identity
    this.#strangers.delete(beacon.identity)
    this.identity = beacon.identity
    this.#silentRounds = 0
    if (isReplacement) onReplaced(beacon)
    transport.bindToCluster(beacon.identity, isReplacement)
    this.#onStarted()
  }
}
