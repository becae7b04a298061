/**
 * Cluster identity: which cluster this store belongs to, and which stores on the broker share it.
 *
 * Stores find each other by the cluster's name, but emptied stores can bootstrap a second cluster under that name. Its
 * groups have the same ids and other logs, so no Raft message may pass between the two. Each cluster therefore has an
 * identity, and `PeerGate` admits traffic by it.
 *
 * ## Life cycle
 *
 * 1. Agreement. A placement leader that finds no identity proposes the cluster setting `cluster.identity`, conditional
 *    on the settings version. A new cluster draws it at random, before its first shard map. An upgraded one hashes its
 *    stores' incarnations.
 * 2. Adoption. A store takes the identity from its placement replica or its cluster settings, or from a peer's beacon
 *    if `mayAdopt` allows it. It copies the identity to its directory (`cluster-record.ts`).
 * 3. Beacons. Every frame carries its sender's incarnation, and a beacon ties that incarnation to a cluster. A store
 *    broadcasts its beacon every five seconds, on each change, and on request. `relation.ts` compares two beacons.
 *
 * ## Invariants
 *
 * - A store adopts an identity once. A leader whose directory already records one proposes that one, so an unsafe
 *   recovery cannot change it.
 * - A process adopts a peer's identity only after it has claimed its store id.
 * - Without a beacon, `PeerGate` admits only a store that the shard map has registered. A lost message therefore never
 *   admits a store.
 *
 * ## Failures
 *
 * - A starting store finds only another cluster, with at least two stores: it exits with STORE_MISMATCH (`survey.ts`).
 * - Two running clusters meet: they ignore each other and report `cluster-conflict`, and the smaller one is
 *   outnumbered. A cluster's size is the number of its stores that send beacons.
 * - The record is lost, or the directory predates identities: the store proves its cluster by `relation.ts`.
 *
 * An identity in every frame would need no beacons, but would change the frame format.
 */
import type { ShardMap, StoreId } from '../../../shard-map/index.ts'
import {
  alignedDelayMs,
  type Clock,
  type EventSink,
  fnv1a,
  type Logger,
  type Random,
  type Timer,
} from '../../base/index.ts'
import {
  BEACON_TOPICS,
  type Beacon,
  type Condition,
  decodeBeacon,
  encodeBeacon,
  sharesIncarnation,
} from '../../protocol/index.ts'
import type { SmallRecord } from '../../storage/index.ts'
import type { Transport } from '../../transport/index.ts'
import { BEACON_INTERVAL_MS, BeaconTable } from './beacon-table.ts'
import { ClusterRecord } from './cluster-record.ts'
import { describeConflict, largestCluster } from './conflict.ts'
import type { LocalState } from './local-state.ts'
import { hasCluster, mayAdopt, type Relation, relationOf } from './relation.ts'

export interface ClusterMembershipOptions {
  readonly id: StoreId
  readonly incarnation: string
  readonly release: string
  /** The cluster's name, for messages. */
  readonly cluster: string
  /** Empty if this store may not bootstrap. */
  readonly initialMembers: readonly StoreId[]
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly events: EventSink
  readonly file: SmallRecord | undefined
  readonly local: Pick<LocalState, 'stage' | 'members' | 'identity' | 'hasDriver'>
}

/** How often the local state is checked for changes while the store has no placement driver. */
const EAGER_CHECK_MS = 100
const CHECK_MS = 1_000
const FIRST_WAIT_REPORT_MS = 5_000
const WAIT_REPORT_MS = 60_000

export class ClusterMembership {
  readonly peers: BeaconTable
  /** Called when the relation to the sender of a beacon, or without one to any peer, may have changed. */
  onChange: (beacon?: Beacon) => void = () => {}
  readonly #options: ClusterMembershipOptions
  readonly #record: ClusterRecord
  /** The beacons that were foreign when they arrived. One can also become foreign later, through a change of this store. */
  readonly #reported = new WeakSet<Beacon>()
  /** Undefined until the store id is claimed, and for a store without a broker. */
  #transport: Transport | undefined
  #session = 0
  #sequence = 0
  #isListedWithCluster = false
  #isOutnumbered = false
  #hasNotifiedClients = false
  #broadcastState = ''
  #broadcastMs = 0
  #waitReportMs = 0
  #timer: Timer | undefined
  #isClosed = false

  constructor(options: ClusterMembershipOptions) {
    this.#options = options
    this.peers = new BeaconTable(options.clock)
    this.#record = new ClusterRecord(options.file)
    // The process ended between its decision to bootstrap and the creation of its replica.
    if (options.local.stage === 'empty') this.#record.founders = []
    this.#record.identity ||= options.local.identity
  }

  /** Empty until the store has adopted one. */
  get identity(): string {
    return this.#record.identity
  }

  get isOutnumbered(): boolean {
    return this.#isOutnumbered
  }

  get self(): Beacon {
    const { id: store, incarnation, release, initialMembers, local } = this.#options
    const { identity, founders } = this.#record
    const { stage, members, hasDriver } = local
    return {
      store,
      incarnation,
      session: this.#session,
      sequence: this.#sequence,
      identity,
      stage: stage === 'empty' && founders.length > 0 ? 'founding' : stage,
      initialMembers: initialMembers.join(),
      founders,
      members,
      hasDriver,
      isOutnumbered: this.#isOutnumbered,
      release,
    }
  }

  /** Undefined if the directory has sent no beacon. */
  relationTo(incarnation: string): Relation | undefined {
    const beacon = this.peers.of(incarnation)
    return beacon && relationOf(this.self, beacon)
  }

  /** Filters beacons, by default those of the running stores. */
  related(relation: Relation, beacons = this.peers.running): Beacon[] {
    const { self } = this
    return beacons.filter((beacon) => relationOf(self, beacon) === relation)
  }

  /** The running stores of this store's cluster or, if it has none, of one that it could join. */
  get contacts(): Beacon[] {
    const { self } = this
    return this.peers.running.filter(
      (beacon) =>
        hasCluster(beacon) && (hasCluster(self) ? relationOf(self, beacon) === 'same' : !beacon.isOutnumbered),
    )
  }

  /** Whether a map is not provably that of this store's cluster or, if it has none, is that of a stray store. */
  isForeignMap({ stores }: ShardMap): boolean {
    const { self } = this
    const isOf = ({ members }: Beacon): boolean => sharesIncarnation(members, stores)
    if (hasCluster(self)) return ![self, ...this.contacts].some(isOf)
    return this.peers.running.some((beacon) => beacon.isOutnumbered && isOf(beacon))
  }

  /** Returns the identity to propose if the placement group has none. */
  identityToPropose(map: ShardMap): string {
    return this.identity || newIdentity(map, this.#options.random)
  }

  /** Commits this store to a bootstrap. Rejects if that cannot be made durable. */
  async recordFounders(founders: readonly string[]): Promise<void> {
    this.#record.founders = founders
    await this.#record.save()
    this.refresh()
  }

  /** Starts exchanging beacons under the store id. */
  start(transport: Transport, session: number): void {
    if (this.#isClosed) return
    this.#transport = transport
    this.#session = session
    this.#waitReportMs = this.#options.clock.nowMs() + FIRST_WAIT_REPORT_MS
    for (const topic of [BEACON_TOPICS.stores, BEACON_TOPICS.replyTo(transport.address)])
      transport.listen(topic, (bytes) => this.receive(bytes))
    this.#check()
    this.query()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    await this.#record.settled()
  }

  /** Exchanges beacons with one store, or with all. */
  query(store?: StoreId): void {
    const topic = store === undefined ? BEACON_TOPICS.stores : BEACON_TOPICS.replyTo(store)
    this.#send(topic, BEACON_TOPICS.replyTo(this.#options.id))
  }

  receive(bytes: Uint8Array): void {
    const message = decodeBeacon(bytes)
    if (message === undefined || this.#isClosed) return
    const { beacon, replyTo } = message
    if (beacon !== undefined && beacon.incarnation !== this.#options.incarnation) this.#learn(beacon)
    if (replyTo !== '') this.#send(replyTo)
  }

  /** Adopts a newly committed identity, and broadcasts any change of the local state. */
  refresh(): void {
    if (this.#isClosed) return
    if (this.identity === '') this.#adopt(this.#options.local.identity)
    if (this.#transport === undefined) return
    // An outage of the larger cluster must not hand its clients to this one.
    const foreign = this.related('foreign', this.#isOutnumbered ? this.peers.recent : this.peers.running)
    this.#isOutnumbered = foreign.length > 0 && largestCluster(foreign).length > 1 + this.related('same').length
    const { self } = this
    if (!this.#isListedWithCluster && hasCluster(self)) {
      this.#isListedWithCluster = true
      this.#transport.listen(BEACON_TOPICS.members, () => {})
    }
    const hasConflict = foreign.length > 0
    const state = [
      self.identity,
      self.stage,
      self.members.length > 0,
      self.hasDriver,
      self.isOutnumbered,
      hasConflict,
    ].join()
    if (state === this.#broadcastState) return
    this.#broadcastState = state
    this.#send(BEACON_TOPICS.stores)
    if ((hasConflict || !this.#hasNotifiedClients) && self.hasDriver && self.identity !== '') {
      this.#hasNotifiedClients = true
      this.#send(BEACON_TOPICS.clients)
    }
    this.onChange()
  }

  conditions(): Condition[] {
    const other = largestCluster(this.related('foreign', this.peers.recent))
    if (other.length === 0) return []
    const detail = describeConflict(this.#options.cluster, [this.self, ...this.related('same')], other)
    return [{ code: 'cluster-conflict', detail }]
  }

  #learn(beacon: Beacon): void {
    const previous = this.peers.of(beacon.incarnation)
    if (!this.peers.record(beacon)) return
    // A process that may still be refused leaves its directory unchanged.
    if (this.identity === '' && this.#transport !== undefined && beacon.session !== 0 && mayAdopt(this.self, beacon)) {
      this.#adopt(beacon.identity)
      this.refresh()
    }
    if (this.relationTo(beacon.incarnation) === 'foreign') this.#reported.add(beacon)
    if (this.#reported.has(beacon) && (previous === undefined || !this.#reported.has(previous))) {
      const data = { identity: this.identity, other: beacon.identity }
      this.#options.events.emit({ type: 'cluster_conflict', peer: beacon.store, data })
      this.refresh()
    }
    this.onChange(beacon)
  }

  #adopt(identity: string): void {
    if (identity === '') return
    this.#record.identity = identity
    this.#options.events.emit({ type: 'cluster_identified', data: { identity } })
    this.#save()
  }

  #save(): void {
    this.#record.save().catch((error: unknown) => {
      this.#options.logger.log('warn', 'could not save the identity of the cluster', { error: String(error) })
    })
  }

  #check(): void {
    const { clock, local, logger, cluster } = this.#options
    const nowMs = clock.nowMs()
    this.refresh()
    const isSearching = this.identity === '' && !local.hasDriver
    if (nowMs - this.#broadcastMs >= (isSearching ? CHECK_MS : BEACON_INTERVAL_MS)) {
      if (isSearching) this.query()
      else this.#send(BEACON_TOPICS.stores)
      this.#save()
    }
    if (!local.hasDriver && local.stage === 'empty' && nowMs >= this.#waitReportMs) {
      this.#waitReportMs = nowMs + WAIT_REPORT_MS
      const found =
        this.contacts.length > 0
          ? 'its placement driver has not registered this store'
          : 'no store with its data responds'
      logger.log('warn', `waiting to join cluster ${cluster}: ${found}`)
    }
    this.#timer = clock.after(alignedDelayMs(clock, local.hasDriver ? CHECK_MS : EAGER_CHECK_MS), () => this.#check())
  }

  #send(topic: string, replyTo = ''): void {
    this.#sequence++
    if (topic === BEACON_TOPICS.stores) this.#broadcastMs = this.#options.clock.nowMs()
    this.#transport?.announce(topic, encodeBeacon({ replyTo, beacon: this.self }))
  }
}

/**
 * A new cluster gets a random identity. An upgraded one derives it from its stores, so that it gets the same one again if
 * an unsafe recovery loses the command.
 */
export function newIdentity({ stores }: ShardMap, random: Random): string {
  const seed = stores.map(({ incarnation }) => incarnation).join('')
  const word = (salt: string): number => (seed === '' ? random.below(2 ** 31) : fnv1a(salt + seed))
  return ['high', 'low'].map((salt) => word(salt).toString(16).padStart(8, '0')).join('')
}
