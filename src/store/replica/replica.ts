import { PLACEMENT_SHARD, type Shard, type ShardId, type StoreId } from '../../../shard-map/index.ts'
import { assert, DEFAULTS, type EventSink, LIMITS, type Random } from '../../base/index.ts'
import type { KvResult, StateMachine } from '../../machine/index.ts'
import type { Reply } from '../../protocol/index.ts'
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
import type { Call } from './call.ts'
import { corruptionIn } from './corruption.ts'
import { FollowerReads } from './follower-reads.ts'
import { Freshness } from './freshness.ts'
import { LoadMeter } from './load-meter.ts'
import { MemberHealth } from './member-health.ts'
import { raftTrace } from './raft-trace.ts'
import { ReplicaLog } from './replica-log.ts'
import {
  type Absorbed,
  encodeDescriptor,
  encodeStateRecord,
  type Merging,
  type StateRecord,
  type Watched,
} from './state-record.ts'
import type { WaitingPolls } from './waiting-polls.ts'
import { WaitingReads } from './waiting-reads.ts'
import { WaitingWrites } from './waiting-writes.ts'
import type { WriteBarrier } from './write-barrier.ts'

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
  /** Undefined unless it is configured. Unlike the default, a configured limit also applies to absent members. */
  readonly compactEntries: number | undefined
  /** With `lease`, leaders rely on their clocks instead of confirming each read with a quorum. */
  readonly reads: 'lease' | 'readIndex'
}

export const RAFT_SETTINGS_DEFAULT: RaftSettings = {
  ...DEFAULTS.raft,
  compactEntries: undefined,
  maxUncommittedBytes: LIMITS.uncommittedBytesMax,
}

/**
 * A follower's promise not to campaign or vote against a leader. It holds while this store supports the leader's store.
 */
export interface Fortification {
  readonly store: StoreId
  readonly leader: ReplicaId
  readonly term: number
}

/**
 * A follower that fortifies this leader for the duration of one support epoch. `index` is the commit index it knows.
 */
export interface Supporter {
  readonly supportEpoch: number
  readonly term: number
  readonly index: number
}

/**
 * One store's member of a Raft group: its core, log, state machine and pending requests. This class only holds state;
 * the loop schedules all work and performs all effects.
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
  /** A split child starts with its share of the parent's load. */
  load: LoadMeter
  /** True exactly while the replica is in the loop's dirty list. */
  dirty = false
  /** True exactly while it is in the loop's ticking set. Other replicas are quiescent or queued for an election. */
  isTicking = false
  /** The last leader it fortified since the process started. The Raft core knows whether the promise still holds. */
  fortification: Fortification | undefined
  /** The followers that fortify this leader (see `StoreLiveness`). Empty on a follower. */
  readonly supporters = new Map<ReplicaId, Supporter>()
  /** True exactly while it is in the loop's list of replicas whose writes wait for the running log write. */
  held = false
  /** While a snapshot is being installed, no Ready is taken and nothing is applied. */
  installing = false
  /** The index of an incoming snapshot that will rebuild this replica. Later entries must stay in the log. */
  rebuildIndex: number | undefined
  /** Set shortly before a rebuild. The replica still votes and appends entries. */
  isApplyPaused = false
  /** Hard state to persist with the next append. It differs from the stored one only in its commit index. */
  unwrittenState: HardState | undefined
  /** Leader and role as last seen by the loop. */
  leader: ReplicaId = NO_REPLICA
  role: Role = 'follower'
  /** The term of the last applied entry, as last seen by the loop. */
  seenAppliedTerm = 0
  /** The local time since which no leader has been known; undefined while one is known. */
  leaderlessSinceMs: number | undefined
  /** The local time at which the log last had all that its leader had committed. Only for recovery plans, not reads. */
  upToDateMs: number | undefined
  readonly freshness = new Freshness()
  readonly followerReads = new FollowerReads()
  /** The last size estimate, valid only if `isSized`. `estimatedIndex` is the `changedIndex` that it reflects. */
  bytes = 0
  keys = 0
  isSized: boolean
  estimatedIndex = -1
  /** The local time of the last estimate. `unsizedBytes` counts the command bytes applied since. */
  sizedMs = 0
  unsizedBytes = 0
  /** The local time at which this object was created. */
  readonly createdMs: number
  /** Incremented when the replica's data is replaced or deleted, which invalidates reads in flight. */
  dataGeneration = 0
  /** The change history, present while the shard is watched. Managed by `ChangeRetention`. */
  changes: ChangeBuffer | undefined
  /** Long-poll requests that wait for changes, if any. */
  polls: WaitingPolls | undefined
  /** Present while a cross-shard snapshot holds back this leader's proposals. Managed by `src/store/read-snapshots/`. */
  barrier: WriteBarrier | undefined
  /** Receives each applied command while a comparison waits for its checkpoint. Managed by `ReplicaHasher`. */
  onApplied: ((command: Uint8Array) => void) | undefined
  /** Children split off since the process started, as of their split, newest first. None overlaps this shard. */
  splitOff: readonly Shard[] = []
  #isRetired = false
  #shard: Shard
  #membership: MembershipState
  #descriptor: Uint8Array
  #appliedIndex: number
  #appliedTerm: number
  /** The latest run of applied empty entries is the index range (`#emptyAfter`, `#emptyUpTo`]. */
  #emptyAfter = 0
  #emptyUpTo = 0
  #merging: Merging | undefined
  #absorbed: readonly Absorbed[]
  #watched: Watched | undefined
  #comparedMs: number | undefined
  #revisionFloor: number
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
    mayHaveFortified = false,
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
    this.#comparedMs = record.comparedMs
    this.#revisionFloor = record.revisionFloor ?? 0
    this.#descriptor = encodeDescriptor(record)
    this.createdMs = nowMs
    // The placement group holds no user data, so its size is always zero.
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
      isFortifying: mayHaveFortified,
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

  /** The last applied index that may have changed data, which excludes the empty entries of new leaders. */
  get changedIndex(): number {
    return this.#appliedIndex === this.#emptyUpTo ? this.#emptyAfter : this.#appliedIndex
  }

  get appliedTerm(): number {
    return this.#appliedTerm
  }

  /** Dispatches a confirmed ReadIndex round to `freshness` or `reads`, whichever started it. */
  roundConfirmed(readId: number, index: number): void {
    if (!this.freshness.roundConfirmed(readId, index)) this.reads.roundConfirmed(readId, index)
  }

  get isLeader(): boolean {
    return this.role === 'leader'
  }

  /** Whether the next tick starts an election. */
  get wantsCampaign(): boolean {
    return !this.#isRetired && this.raft.isAboutToCampaign
  }

  /** Whether it is campaigning, or has won but is not yet fortified by any follower. */
  get isSeekingSupport(): boolean {
    return this.isTicking && this.raft.role !== 'follower' && this.supporters.size === 0
  }

  /** See `campaignRank`. */
  get rank(): number {
    return campaignRank(this.group, this.#membership.voters, this.id, this.leader)
  }

  /** False for a replica created by a message that has no state yet. It covers no keys and must not serve requests. */
  get isInitialised(): boolean {
    return this.#appliedIndex > 0
  }

  /** Whether the applied configuration includes this replica. */
  get isMember(): boolean {
    const { voters, votersOutgoing, learners } = this.#membership
    return voters.includes(this.id) || votersOutgoing.includes(this.id) || learners.includes(this.id)
  }

  /** Whether the log holds no membership change beyond `membership`. It reads all unapplied entries. */
  hasFinalMembership(): boolean {
    try {
      return !this.raft.hasPendingMembershipChange()
    } catch (error) {
      if (corruptionIn(error) === undefined) throw error
      // The loop quarantines the replica when it reads these entries.
      return false
    }
  }

  /** Set while the shard is frozen as the source of a merge. */
  get merging(): Merging | undefined {
    return this.#merging
  }

  /** The shards most recently merged into this one. */
  get absorbed(): readonly Absorbed[] {
    return this.#absorbed
  }

  /** The history retained for watches. It is persisted, so that retention survives restarts, splits and snapshots. */
  get watched(): Watched | undefined {
    return this.#watched
  }

  set watched(watched: Watched | undefined) {
    if (watched === this.#watched) return
    this.#watched = watched
    this.#describe()
  }

  /** See `ReplicaDescriptor`. */
  get comparedMs(): number | undefined {
    return this.#comparedMs
  }

  set comparedMs(wallMs: number | undefined) {
    this.#comparedMs = wallMs
    this.#describe()
  }

  /** See `ReplicaDescriptor`. */
  get revisionFloor(): number {
    return this.#revisionFloor
  }

  raiseRevisionFloor(revision: number): void {
    this.#revisionFloor = Math.max(this.#revisionFloor, revision)
    this.#describe()
  }

  /** This shard and its recent split children, returned to requests that were routed with a stale map. */
  get successors(): readonly Shard[] {
    return this.splitOff.length === 0 ? [this.#shard] : [this.#shard, ...this.splitOff]
  }

  /** Whether this object has been removed from the replica table. A retired replica must do no further work. */
  get isRetired(): boolean {
    return this.#isRetired
  }

  /** Whether local reads are safe: the data is not being replaced, and no merge may have transferred its keys. */
  get isReadable(): boolean {
    return !this.#isRetired && !this.installing && this.#merging === undefined
  }

  retire(): void {
    this.#isRetired = true
    this.dataGeneration++
  }

  /** Records the store of a member that this lagging replica does not know yet, so that replies can reach it. */
  learnStore(replica: ReplicaId, store: StoreId): void {
    this.#storeOf.set(replica, store)
  }

  /** Returns undefined for an unknown member. */
  storeOf(replica: ReplicaId): StoreId | undefined {
    return this.#storeOf.get(replica)
  }

  replicaOn(store: StoreId): ReplicaId | undefined {
    return this.#shard.replicas.find((replica) => replica.store === store)?.id
  }

  get leaderStore(): StoreId | undefined {
    return this.leader === NO_REPLICA ? undefined : this.#storeOf.get(this.leader)
  }

  /** Advances the applied position. */
  appliedTo(index: number, term: number): void {
    if (index <= this.#appliedIndex) assert(false, `group ${this.group}: applied ${index} after ${this.#appliedIndex}`)
    this.#appliedIndex = index
    this.#appliedTerm = term
  }

  /** Records that the last applied entry was empty. */
  appliedNothing(): void {
    if (this.#emptyUpTo !== this.#appliedIndex - 1) this.#emptyAfter = this.#appliedIndex - 1
    this.#emptyUpTo = this.#appliedIndex
  }

  /** Records an applied membership change. */
  describe(shard: Shard, membership: MembershipState): void {
    this.#membership = membership
    this.reshape(shard, this.#merging, this.#absorbed)
  }

  /** Records an applied split or merge step. */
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
      comparedMs: this.#comparedMs,
      revisionFloor: this.#revisionFloor,
    })
  }

  /** Adopts the state of an installed snapshot. No write may still be waiting for an entry that it skipped. */
  restored(record: StateRecord): void {
    this.#appliedIndex = record.appliedIndex
    this.#appliedTerm = record.appliedTerm
    this.#membership = record.membership
    this.#watched = record.watched ?? this.#watched
    this.#comparedMs = record.comparedMs
    this.splitOff = []
    this.reshape(record.shard, record.merging, record.absorbed)
  }

  stateRecord(): Uint8Array {
    return encodeStateRecord(this.#appliedIndex, this.#appliedTerm, this.#descriptor, this.machine.save())
  }

  /** Like `stateRecord`, but encoded lazily, and only if it is still the latest state at a flush. */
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

/** Whether the replica has applied a recent merge with `group` as its source. */
export function hasAbsorbed({ absorbed }: Pick<Replica, 'absorbed'>, group: ShardId): boolean {
  return absorbed.some(({ shard }) => shard === group)
}

/** Builds the response to a write that is rejected without a log entry, and counts the write as load. */
export function unloggedWriteReply({ shard, load }: Replica, call: Call, result: KvResult): Reply {
  if (call.request.kind === 'write') load.wrote(call.request.command, result)
  return { kind: 'write', result, timing: { raftMs: 0, applyMs: 0 }, epoch: shard.epoch }
}

/** Fibonacci hashing constant (2^32 divided by the golden ratio). It also spreads every third or fourth id evenly. */
const GOLDEN = 0x9e3779b9

/**
 * Returns the zero-based rank of `own` among the voters, skipping the `leader` that is being replaced. Every voter
 * computes the same order locally, which avoids split votes.
 *
 * The order is rotated per group to spread leaders. The group id is hashed because bootstrap assigns replicas
 * round-robin; rotating by the plain id would cancel that out and rank the same store first everywhere.
 */
export function campaignRank(group: number, voters: readonly ReplicaId[], own: ReplicaId, leader: ReplicaId): number {
  const candidates = voters.filter((voter) => voter === own || voter !== leader)
  const index = candidates.indexOf(own)
  if (index < 0) return candidates.length
  const shift = Math.floor(((Math.imul(group, GOLDEN) >>> 0) / 2 ** 32) * candidates.length)
  return (index + shift) % candidates.length
}
