/**
 * Binds a client's transport to one cluster identity. The client stays with that cluster while any of its stores
 * responds, and otherwise follows another cluster of the same name that has a placement driver.
 */
import type { ShardMap } from '../../shard-map/index.ts'
import type { Clock, Timer } from '../base/index.ts'
import { BEACON_TOPICS, type Beacon, decodeBeacon, encodeBeacon, sharesIncarnation } from '../protocol/index.ts'
import type { Transport } from '../transport/index.ts'

export interface FollowerOptions {
  readonly clock: Clock
  readonly transport: Transport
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

export class ClusterFollower {
  /** Empty until a store has sent one. */
  identity = ''
  /** Resolves when the client is bound, or no store has offered an identity. */
  readonly started: Promise<void>
  readonly #options: FollowerOptions
  #onStarted: () => void = () => {}
  #timer: Timer | undefined
  #queriedMs = Number.NEGATIVE_INFINITY
  /** The results of the current round. */
  #hasOwnResponded = false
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

  #receive(beacon: Beacon | undefined): void {
    if (beacon === undefined) return
    if (this.#isOwn(beacon)) {
      this.#hasOwnResponded = true
      if (this.identity === '' && beacon.identity !== '') this.#bind(beacon, false)
    } else if (beacon.identity !== '' && beacon.hasDriver && !beacon.isOutnumbered) {
      if (!this.#isQuerying && !this.#isOwnActive(PAUSE_MS)) this.#query()
      this.#candidate = beacon
    }
  }

  #isOwn({ identity, members, isOutnumbered }: Beacon): boolean {
    if (this.identity !== '') return identity === this.identity
    const { stores } = this.#options.map()
    return stores.length === 0 ? !isOutnumbered : sharesIncarnation(stores, members)
  }

  /** Stores of earlier releases send no beacons. Other clusters send a bound client no frames. */
  #isOwnActive(withinMs: number): boolean {
    const { clock, transport, map } = this.#options
    const sinceMs = clock.nowMs() - withinMs
    return (
      this.identity !== '' &&
      map().stores.some(({ id }) => transport.lastFrameMs(id) > sinceMs && !transport.isAbsent(id))
    )
  }

  #query(): void {
    const { clock, transport } = this.#options
    if (transport.state === 'closed') return
    this.#isQuerying = true
    this.#queriedMs = clock.nowMs()
    this.#hasOwnResponded = false
    this.#candidate = undefined
    const replyTo = BEACON_TOPICS.replyTo(transport.address)
    transport.announce(BEACON_TOPICS.stores, encodeBeacon({ replyTo, beacon: undefined }))
    this.#timer?.cancel()
    this.#timer = clock.after(ROUND_MS, () => this.#endRound())
  }

  #endRound(): void {
    const candidate = this.#hasOwnResponded || this.#isOwnActive(ROUND_MS) ? undefined : this.#candidate
    this.#isQuerying = false
    this.#onStarted()
    if (candidate === undefined) {
      this.#silentRounds = 0
      if (this.identity === '') this.#timer = this.#options.clock.after(UNBOUND_PAUSE_MS, () => this.#query())
    } else if (++this.#silentRounds < SILENT_ROUNDS) this.#query()
    else this.#bind(candidate, true)
  }

  #bind(beacon: Beacon, isReplacement: boolean): void {
    const { transport, onReplaced } = this.#options
    this.identity = beacon.identity
    this.#silentRounds = 0
    if (isReplacement) onReplaced(beacon)
    transport.bindToCluster(beacon.identity, isReplacement)
    this.#onStarted()
  }
}
