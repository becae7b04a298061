/** Data types of the Raft core. All values are immutable and may be shared. */

/** Identifies a replica; 0 means none. Ids are never reused: a store that rejoins a group gets a new one. */
export type ReplicaId = number

export const NO_REPLICA: ReplicaId = 0

/**
 * - `membership`: a general membership change.
 * - `membership-v1`: a single operation that never enters a joint configuration.
 * - `shard`: a split or merge. The core rejects membership changes until it is applied, and broadcasts its commit
 *   immediately.
 */
export type EntryType = 'normal' | 'membership' | 'membership-v1' | 'shard'

/** A log entry. Indexes are consecutive. `data` is opaque to the core and is encoded once, before the proposal. */
export interface Entry {
  readonly index: number
  readonly term: number
  readonly type: EntryType
  readonly data: Uint8Array
}

/** Persistent state (Raft, Figure 2). The commit index is included only to speed up restarts. */
export interface HardState {
  readonly term: number
  readonly votedFor: ReplicaId
  readonly commitIndex: number
}

/** A group's configuration. Lists are ascending. `votersOutgoing` is non-empty exactly in a joint configuration. */
export interface MembershipState {
  readonly voters: readonly ReplicaId[]
  readonly votersOutgoing: readonly ReplicaId[]
  readonly learners: readonly ReplicaId[]
  readonly learnersNext: readonly ReplicaId[]
  readonly autoLeave: boolean
}

export interface MembershipOperation {
  readonly kind: 'add-voter' | 'add-learner' | 'remove' | 'update'
  readonly replica: ReplicaId
}

/** `auto` enters a joint configuration if there are several operations, and leaves one if there are none. */
export interface MembershipChange {
  readonly transition: 'auto' | 'joint-implicit' | 'joint-explicit'
  readonly operations: readonly MembershipOperation[]
  /** Opaque to the core; available to the host when it applies the change. */
  readonly context: Uint8Array
}

/** Metadata of a Raft snapshot. The host transfers the data. */
export interface SnapshotMeta {
  readonly index: number
  readonly term: number
  readonly membership: MembershipState
}

interface Addressed {
  readonly from: ReplicaId
  readonly to: ReplicaId
  /** 0 for forwarded requests (Propose, ReadIndex, TransferLeader), otherwise positive. */
  readonly term: number
}

/** Messages between replicas, named as in the Raft paper. */
export type Message =
  | (Addressed & {
      readonly type: 'RequestVote' | 'PreVote'
      readonly lastLogIndex: number
      readonly lastLogTerm: number
      /** Set if the leader requested this election (Thesis §3.10), which overrides leader stickiness. */
      readonly leadershipTransfer: boolean
    })
  | (Addressed & {
      readonly type: 'RequestVoteReply' | 'PreVoteReply'
      readonly granted: boolean
      /** The sender's commit index if it rejects the vote and cannot become leader itself, otherwise 0. */
      readonly commitIndex: number
      readonly commitTerm: number
    })
  | (Addressed & {
      readonly type: 'AppendEntries'
      readonly prevLogIndex: number
      readonly prevLogTerm: number
      readonly entries: readonly Entry[]
      readonly leaderCommit: number
    })
  | (Addressed & {
      readonly type: 'AppendEntriesReply'
      /** Accepted: last index known to match. Rejected: the prevLogIndex that did not match. */
      readonly index: number
      readonly rejected: boolean
      /** On rejection, the highest index that may match. `hintTerm` is the follower's term there, or 0 if unknown. */
      readonly hintIndex: number
      readonly hintTerm: number
    })
  | (Addressed & {
      readonly type: 'Heartbeat'
      readonly commitIndex: number
      /** The highest ReadIndex id that a response to this heartbeat confirms, or 0. */
      readonly readId: number
    })
  | (Addressed & { readonly type: 'HeartbeatReply'; readonly readId: number })
  | (Addressed & { readonly type: 'InstallSnapshot'; readonly snapshot: SnapshotMeta })
  | (Addressed & { readonly type: 'TimeoutNow' })
  | (Addressed & { readonly type: 'TransferLeader'; readonly transferee: ReplicaId })
  | (Addressed & { readonly type: 'Propose'; readonly entries: readonly Pick<Entry, 'type' | 'data'>[] })
  /** `senderTerm` is the voucher: the term of `from` when it sent the request, or 0 if omitted. */
  | (Addressed & { readonly type: 'ReadIndex'; readonly readId: number; readonly senderTerm: number })
  | (Addressed & { readonly type: 'ReadIndexReply'; readonly readId: number; readonly index: number })

export type MessageType = Message['type']

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader'

export interface SoftState {
  readonly leader: ReplicaId
  readonly role: Role
}

/** The linearizable read `readId` may be served once `index` is applied. */
export interface ReadState {
  readonly readId: number
  readonly index: number
}

/** Read access to the durable part of the log. It excludes writes in progress. */
export interface StableLog {
  /** Index of the first entry that has not been compacted. */
  firstIndex(): number
  /** Index of the last stored entry, or `firstIndex() - 1` if the log is empty. */
  lastIndex(): number
  /** Returns the term of an entry. Must also work for `firstIndex() - 1`. */
  term(index: number): number | 'compacted' | 'unavailable'
  /** Returns the entries in [low, high), limited to `bytesMax` of data but at least one entry. */
  entries(low: number, high: number, bytesMax: number): readonly Entry[] | 'compacted' | 'unavailable'
  /** The snapshot that can be sent to a follower, or undefined if none is available yet. The core retries later. */
  snapshot(): SnapshotMeta | undefined
}

/** The persisted state from which a replica starts. */
export interface InitialState {
  readonly hardState: HardState
  readonly membership: MembershipState
  /** The last index reflected in the state machine. */
  readonly appliedIndex: number
  /** Set if the replica may have fortified a leader before a restart. It cannot campaign or vote until released. */
  readonly isFortifying?: boolean
}
