import { PLACEMENT_SHARD, type Shard, type ShardId, type StoreId } from '../../../shard-map/index.ts'
import { assert, DEFAULTS, type EventSink, LIMITS, type Random } from '../../base/index.ts'
import type { StateMachine } from '../../machine/index.ts'
import {
  type HardState,
  type InitialState,
  type MembershipState,
  NO_REPLICA,
  RaftNode,
  type ReplicaId,
  type Role,
} from '../../raft/index.ts'
import type { GroupLog, GroupState } from '../../storage/index.ts'
import type { ChangeBuffer } from '../changes/change-buffer.ts'
import { ApplyQueue } from './apply-queue.ts'
import { campaignRank } from './campaign-rank.ts'
import type { Contention } from './contention.ts'
import { FollowerReads } from './follower-reads.ts'
import { Freshness } from './freshness.ts'
import { LoadMeter } from './load-meter.ts'
import { MemberHealth } from './member-health.ts'
import { raftTrace } from './raft-trace.ts'
import { ReplicaLog } from './replica-log.ts'
import type { ShardRest } from './shard-rest.ts'
import {
  type Absorbed,
  encodeDescriptor,
  encodeStateRecord,
  type Merging,
  type StateRecord,
  type Watched,
} from './state-record.ts'
import type { WaitingQuestions } from './waiting-questions.ts'
import { WaitingReads } from './waiting-reads.ts'
import { WaitingWrites } from './waiting-writes.ts'

/** The settings of every group's Raft core, from the configuration section `raft`. */
export interface RaftSettings {
  readonly tickMs: number
  readonly electionTicks: number
  readonly heartbeatTicks: number
  readonly preVote: boolean
  readonly checkQuorum: boolean
  readonly maxInflight: number
  readonly maxMessageBytes: number
  readonly maxUncommittedBytes: number
  readonly compactEntries: number
  /** `readIndex`: a leader asks a quorum before it answers reads, instead of relying on its support. */
  readonly reads?: 'lease' | 'readIndex'
}

export const RAFT_SETTINGS_DEFAULT: RaftSettings = {
  ...DEFAULTS.raft,
  maxUncommittedBytes: LIMITS.uncommittedBytesMax,
}

/** This replica's promise to support the leader of a term. It lasts while this store supports the leader's store. */
export interface Pledge {
  readonly store: StoreId
  readonly leader: ReplicaId
  readonly term: number
}

/** Another member's promise to support this leader, while its store's support has the same series. `index`: the commit index it knows. */
export interface Watcher {
  readonly series: number
  readonly term: number
  readonly index: number
}

/**
 * One store's member of one group: the Raft core, the group's log and state machine, and the requests that wait for either. It
 * holds state and keeps it consistent; the loop decides when something happens, and performs all effects.
 */
export class Replica {
  readonly group: number
  readonly id: ReplicaId
  readonly raft: RaftNode
  readonly log: ReplicaLog
  /** Replaced when a snapshot is installed, and when a split or merge changes the shard. */
  machine: StateMachine
  readonly writes = new WaitingWrites()
  readonly reads = new WaitingReads()
  readonly queue = new ApplyQueue()
  readonly members = new MemberHealth()
  /** The shard's requests per second. A replica that a split creates gets its part of the parent's. */
  load: LoadMeter
  /** Has something to do. Invariant: true while it is in the loop's list of these. */
  dirty = false
  /** Gets ticks; the others are idle while their leaders' stores are watched, or wait for their turn to campaign. Invariant: true while it is in the loop's set of these. */
  isTicking = false
  /** The leader that it last promised to support; `raft.isPledged` says whether that lasts. Undefined also for promises made before a restart. */
  pledge: Pledge | undefined
  /** The other members that support this leader; see `StoreLiveness`. Invariant: empty on a follower. */
  readonly watchers = new Map<ReplicaId, Watcher>()
  /** Its queued writes wait for the end of the running log write. Invariant: true while it is in the loop's list of these. */
  held = false
  /** A snapshot is being installed. Invariant: meanwhile no Ready is taken and nothing is applied. */
  installing = false
  /** The newest hard state, to be stored with the next write. Invariant: only its commit index differs from the stored one. */
  unwrittenState: HardState | undefined
  /** Leader and role as last seen by the loop. */
  leader: ReplicaId = NO_REPLICA
  role: Role = 'follower'
  /** Since when this replica has known no leader, on the store's clock; undefined while it knows one. */
  leaderlessSinceMs: number | undefined
  readonly freshness = new Freshness()
  readonly followerReads = new FollowerReads()
  /** Bytes and keys of the shard as last estimated, and the `changedIndex` they hold for. Invariant: they count only if `isSized`. */
  bytes = 0
  keys = 0
  isSized: boolean
  estimatedIndex = -1
  /** When it was last estimated, on the store's clock, and the bytes of the commands that were applied since. */
  sizedMs = 0
  unsizedBytes = 0
  /** When this object was made, on the store's clock. */
  readonly bornMs: number
  /** Grows when the data under this replica is replaced or deleted: a read that began before is refused. */
  dataGeneration = 0
  /** What changes, for those who watch; undefined while nobody does. `ChangeKeeper` begins and ends it. */
  changes: ChangeBuffer | undefined
  /** Those who ask for changes that have not happened yet; undefined when there are none. */
  questions: WaitingQuestions | undefined
  /** While a snapshot is being taken its leader proposes nothing; undefined otherwise. `Rests` begins and ends it. */
  rest: ShardRest | undefined
  /** While transactions are in one another's way; undefined otherwise. The applier begins it; `proposeWrites` ends it, and the loop where the replica ceases to lead. */
  contention: Contention | undefined
  /** Shards split off this one since the process started, as they were then, newest first. Invariant: none overlaps it. */
  splitOff: readonly Shard[] = []
  #isRetired = false
  #shard: Shard
  #membership: MembershipState
  #descriptor: Uint8Array
  #appliedIndex: number
  #appliedTerm: number
  /** The latest run of empty entries that were applied: those after the one index, up to the other. */
  #emptyAfter = 0
  #emptyUpTo = 0
  #merging: Merging | undefined
  #absorbed: readonly Absorbed[]
  #watched: Watched | undefined
  #storeOf: Map<ReplicaId, StoreId>

  constructor(
    group: number,
    record: StateRecord,
    log: GroupLog,
    machine: StateMachine,
    settings: RaftSettings,
    random: Random,
    nowMs: number,
    events: EventSink,
    mayHavePledged = false,
  ) {
    assert(
      record.replica === log.replica,
      `group ${group}: data of replica ${record.replica}, log of replica ${log.replica}`,
    )
    this.group = group
    this.id = record.replica
    this.load = new LoadMeter(random)
    this.machine = machine
    this.#shard = record.shard
    this.#membership = record.membership
    this.#merging = record.merging
    this.#absorbed = record.absorbed
    this.#watched = record.watched
    this.#descriptor = encodeDescriptor(record)
    this.bornMs = nowMs
    // What the placement driver keeps is no data of users: it is never estimated, and counts for nothing.
    this.isSized = group === PLACEMENT_SHARD
    this.#appliedIndex = record.appliedIndex
    this.#appliedTerm = record.appliedTerm
    this.#storeOf = storesById(record.shard)
    this.leaderlessSinceMs = nowMs
    this.log = new ReplicaLog(log, {
      index: record.appliedIndex,
      term: record.appliedTerm,
      membership: record.membership,
    })
    const initial: InitialState = {
      hardState: log.hardState,
      membership: record.membership,
      appliedIndex: record.appliedIndex,
      isPledged: mayHavePledged,
    }
    this.raft = new RaftNode(
      {
        id: record.replica,
        electionTicks: settings.electionTicks,
        heartbeatTicks: settings.heartbeatTicks,
        preVote: settings.preVote,
        checkQuorum: settings.checkQuorum,
        readMode: 'safe',
        asyncStorage: true,
        maxMessageBytes: settings.maxMessageBytes,
        maxInflightMessages: settings.maxInflight,
        maxInflightBytes: settings.maxInflight * settings.maxMessageBytes,
        maxUncommittedBytes: settings.maxUncommittedBytes,
        maxCommittedBytesPerReady: 4 * settings.maxMessageBytes,
        forwardProposals: false,
        forwardReads: true,
        validateMembership: true,
        stepDownOnRemoval: true,
        batchAppends: true,
        quietCommits: true,
        vouchedReads: true,
        random,
        trace: raftTrace(this, events),
      },
      this.log,
      initial,
    )
  }

  get shard(): Shard {
    return this.#shard
  }

  get membership(): MembershipState {
    return this.#membership
  }

  get appliedIndex(): number {
    return this.#appliedIndex
  }

  /** The last applied entry that may have changed the data. The empty one that each new leader writes does not. */
  get changedIndex(): number {
    return this.#appliedIndex === this.#emptyUpTo ? this.#emptyAfter : this.#appliedIndex
  }

  get appliedTerm(): number {
    return this.#appliedTerm
  }

  /** The core has confirmed ReadIndex attempt `readId`, which was made for `freshness` or for `reads`. */
  roundConfirmed(readId: number, index: number): void {
    if (!this.freshness.roundConfirmed(readId, index)) this.reads.roundConfirmed(readId, index)
  }

  get isLeader(): boolean {
    return this.role === 'leader'
  }

  /** Its next tick begins an election. */
  get wantsCampaign(): boolean {
    return !this.#isRetired && this.raft.isAboutToCampaign
  }

  /** It campaigns, or has won and no member watches it yet. */
  get isSeekingSupport(): boolean {
    return this.isTicking && this.raft.role !== 'follower' && this.watchers.size === 0
  }

  /** Its place in the order in which the voters campaign. */
  get rank(): number {
    return campaignRank(this.group, this.#membership.voters, this.id, this.leader)
  }

  /** False for a replica that a first message created and that has no shard yet: it covers no key and must not be asked. */
  get isInitialised(): boolean {
    return this.#appliedIndex > 0
  }

  /** Whether this replica belongs to its group, as far as it has applied. */
  get isMember(): boolean {
    const { voters, votersOutgoing, learners } = this.#membership
    return voters.includes(this.id) || votersOutgoing.includes(this.id) || learners.includes(this.id)
  }

  /** Set while the shard has stopped and waits to be taken in by its neighbour. */
  get merging(): Merging | undefined {
    return this.#merging
  }

  /** The shards that were merged into this one last. */
  get absorbed(): readonly Absorbed[] {
    return this.#absorbed
  }

  /** What is kept for those who watch; written down, so that a replica that starts again, or begins from this one's state, goes on with it. */
  get watched(): Watched | undefined {
    return this.#watched
  }

  set watched(watched: Watched | undefined) {
    if (watched === this.#watched) return
    this.#watched = watched
    this.#describe()
  }

  /** The shard and those that were split off it lately: the answer to a request that was routed by an older map. */
  get successors(): readonly Shard[] {
    return this.splitOff.length === 0 ? [this.#shard] : [this.#shard, ...this.splitOff]
  }

  /** This object has left the replica table, perhaps for a new one of its group: it must not do anything any more. */
  get isRetired(): boolean {
    return this.#isRetired
  }

  /** Whether what is here may be read without asking the leader: not while it is being replaced, nor when another shard may have its keys. */
  get isReadable(): boolean {
    return !this.#isRetired && !this.installing && this.#merging === undefined
  }

  retire(): void {
    this.#isRetired = true
    this.dataGeneration++
  }

  /**
   * Notes the store of a replica that the applied membership does not name yet: it was added while this replica was behind, and must get
   * its answers all the same.
   */
  learnStore(replica: ReplicaId, store: StoreId): void {
    this.#storeOf.set(replica, store)
  }

  /** The store that holds a replica of this group, undefined for one that is not a member. */
  storeOf(replica: ReplicaId): StoreId | undefined {
    return this.#storeOf.get(replica)
  }

  replicaOn(store: StoreId): ReplicaId | undefined {
    return this.#shard.replicas.find((replica) => replica.store === store)?.id
  }

  get leaderStore(): StoreId | undefined {
    return this.leader === NO_REPLICA ? undefined : this.#storeOf.get(this.leader)
  }

  /** Everything up to (index, term) has gone through the state machine. */
  appliedTo(index: number, term: number): void {
    if (index <= this.#appliedIndex) assert(false, `group ${this.group}: applied ${index} after ${this.#appliedIndex}`)
    this.#appliedIndex = index
    this.#appliedTerm = term
  }

  /** The entry that was applied last was empty. */
  appliedNothing(): void {
    if (this.#emptyUpTo !== this.#appliedIndex - 1) this.#emptyAfter = this.#appliedIndex - 1
    this.#emptyUpTo = this.#appliedIndex
  }

  /** A new membership has been applied. */
  describe(shard: Shard, membership: MembershipState): void {
    this.#membership = membership
    this.reshape(shard, this.#merging, this.#absorbed)
  }

  /** A split, or a step of a merge, has been applied. */
  reshape(shard: Shard, merging: Merging | undefined, absorbed: readonly Absorbed[]): void {
    this.#shard = shard
    this.#merging = merging
    this.#absorbed = absorbed
    this.#describe()
    this.#storeOf = storesById(shard)
  }

  #describe(): void {
    this.#descriptor = encodeDescriptor({
      replica: this.id,
      shard: this.#shard,
      membership: this.#membership,
      merging: this.#merging,
      absorbed: this.#absorbed,
      watched: this.#watched,
    })
  }

  /** A snapshot has replaced the state. Invariant: no write waits for an entry that it skipped. */
  restored(record: StateRecord): void {
    this.#appliedIndex = record.appliedIndex
    this.#appliedTerm = record.appliedTerm
    this.#membership = record.membership
    this.#watched = record.watched ?? this.#watched
    this.splitOff = []
    this.reshape(record.shard, record.merging, record.absorbed)
  }

  stateRecord(): Uint8Array {
    return encodeStateRecord(this.#appliedIndex, this.#appliedTerm, this.#descriptor, this.machine.save())
  }

  /** The same, for the data store to encode if it is still the latest at a flush. */
  deferredStateRecord(): GroupState {
    const save = this.machine.saveLater?.()
    if (save === undefined) return this.stateRecord()
    const index = this.#appliedIndex
    const term = this.#appliedTerm
    const descriptor = this.#descriptor
    return () => encodeStateRecord(index, term, descriptor, save())
  }
}

function storesById(shard: Shard): Map<ReplicaId, StoreId> {
  return new Map(shard.replicas.map((replica) => [replica.id, replica.store]))
}

/** Whether this replica has taken in that shard, as far as it has applied. */
export function hasAbsorbed({ absorbed }: Pick<Replica, 'absorbed'>, group: ShardId): boolean {
  return absorbed.some(({ shard }) => shard === group)
}
