import type {
  Epoch,
  Key,
  KeySample,
  ReplicaId,
  Shard,
  ShardId,
  ShardMap,
  StoreId,
  StoreInfo,
} from '../../shard-map/index.ts'
import type { DiskFigures, DiskState, TraceContext } from '../base/index.ts'
import type { ClusterConfig, KvResult, LockConflict, TransactionRecord } from '../machine/index.ts'
import type { ErrorValue } from './errors.ts'
import type { Item } from './item.ts'
import type { Life } from './life.ts'
import type { OperateAnswer, OperateRequest } from './operate.ts'
import type { KeySpan, Positions } from './positions.ts'
import type { Recalled } from './recall.ts'
import type { RecoveryStep, StoreSurvey } from './recovery.ts'
import type { PinnedReply, ViewItemsReply, ViewRequest } from './view-requests.ts'

/**
 * What routers, tools and stores ask of a store, and the answers. The union is closed; the codec beside it gives each its bytes.
 * A request names its shard and the epoch the sender believes in; a store that knows better answers STALE_EPOCH with the cure.
 */
export type Consistency = 'linearizable' | 'stale'

/**
 * Of a transaction that has read `revision` of the one key of a get, and wants to be the next that writes it: the key's leader answers when it is, or when somebody else was. Revision 0: it wants that no more.
 */
export interface Precedence {
  /** By which the leader knows the transaction. */
  readonly name: number
  readonly revision: number
}

/**
 * One step on the way from one set of replicas to another (Raft §6). A voter is never removed: it is demoted in a joint step and removed as
 * the learner it then is.
 */
export type MembershipStep =
  /** `replica` is a number that the placement driver allocated and nobody has used. */
  | { readonly kind: 'add-learner'; readonly store: StoreId; readonly replica: ReplicaId }
  /** Refused while one of `promote` is more than `lagEntriesMax` entries behind the leader. */
  | {
      readonly kind: 'enter-joint'
      readonly promote: readonly StoreId[]
      readonly demote: readonly StoreId[]
      readonly lagEntriesMax: number
      /** Refused when fewer voters would be left: the replication factor, or less where the driver means to lower it. */
      readonly votersMin: number
    }
  | { readonly kind: 'leave-joint' }
  | { readonly kind: 'remove-learner'; readonly store: StoreId }

/** Where a shard is cut: `key` becomes the first key of a new shard, whose replicas are numbered in the order of the shard's own. */
export interface ShardCut {
  readonly key: Key
  readonly shard: ShardId
  readonly replicas: readonly ReplicaId[]
}

/**
 * A change of one shard, asked of its leader by the placement driver. `epoch` is the shard as the asker knows it: a leader whose shard has
 * gone on answers STALE_EPOCH with what it is now. Each may be asked again after an answer was lost: what is done already is answered as done.
 */
export type ShardRequest =
  | {
      readonly kind: 'change-membership'
      readonly shard: ShardId
      readonly epoch: Epoch
      readonly step: MembershipStep
    }
  /** Keys in ascending order. */
  | { readonly kind: 'split'; readonly shard: ShardId; readonly epoch: Epoch; readonly cuts: readonly ShardCut[] }
  /**
   * To the shard that will go, the right one of two neighbours: it stops, and waits to be taken in by `target`, whose epoch from now on must not
   * change until then.
   */
  | { readonly kind: 'prepare-merge'; readonly shard: ShardId; readonly epoch: Epoch; readonly target: Shard }
  /** To the left neighbour: takes in the prepared `source`, as its `prepare-merge` answered it. */
  | { readonly kind: 'commit-merge'; readonly shard: ShardId; readonly epoch: Epoch; readonly source: Shard }
  /**
   * To the left neighbour, before a rollback: from the answer on it can no longer take in `source`, which was prepared for `epoch`. Refused when
   * it has done so.
   */
  | { readonly kind: 'fence-merge'; readonly shard: ShardId; readonly epoch: Epoch; readonly source: ShardId }
  /** To the prepared shard: serves again. `target` is the left neighbour as its `fence-merge` answered it. */
  | { readonly kind: 'rollback-merge'; readonly shard: ShardId; readonly epoch: Epoch; readonly target: Shard }

/**
 * The word of the asking store with a linearizable read: after the read was asked for, its own voter `replica` of the shard's group was in `term`. A
 * leader of that term that makes a quorum with this voter needs no round to know that it still leads.
 */
export interface Voucher {
  readonly replica: ReplicaId
  readonly term: number
  /** Reads of the shard that the asking store has answered itself since it last passed one on: they count for the shard's load. */
  readonly unseen?: number
}

/** The caller wants to know how long the keys have left. Older releases could not read an answer that says so unasked. */
export type WithLifetimes = boolean | undefined

/**
 * What has changed in a shard since somebody looked. Any replica that keeps changes answers, at once when there is something, otherwise when there is or after `waitMs`; an
 * answer without changes is the word of the shard's leader, given after the question came. WATCH_COMPACTED: this replica does not have all of them, another one may.
 */
export interface ChangesRequest {
  readonly kind: 'changes'
  readonly shard: ShardId
  readonly rangeEpoch: number
  /** A number that the asker gives to all questions that follow one another: a new one ends the one before. */
  readonly feed: number
  /** What was there before each change is wanted, too. */
  readonly withPrevious: boolean
  /** The first change always fits. */
  readonly bytesMax: number
  readonly waitMs: number
  /** Of all keys that are asked for. Empty: only where the shard is now, as its leader has it. */
  readonly after: Positions
  /** The keys that are asked for, ascending and apart from one another. */
  readonly spans: readonly KeySpan[]
}

/** A page of a shard's records, linearizable, with the revision that the shard was at: what changes after that is not in the page. */
export interface ListRequest {
  readonly kind: 'list'
  readonly shard: ShardId
  readonly rangeEpoch: number
  readonly start: Key
  readonly end: Key | undefined
  readonly itemsMax: number
  readonly bytesMax: number
}

/** What became of an attempt at a transaction over several shards, linearizable, from the shard of its home key. */
export interface DecisionRequest {
  readonly kind: 'decision'
  readonly shard: ShardId
  readonly rangeEpoch: number
  readonly home: Key
  /** The attempt's. */
  readonly id: string
}

/** What transactions hold in a shard, linearizable. */
export interface LocksRequest {
  readonly kind: 'locks'
  readonly shard: ShardId
  readonly rangeEpoch: number
}

export type Request =
  | ShardRequest
  | ChangesRequest
  | DecisionRequest
  | LocksRequest
  | ListRequest
  | ViewRequest
  /** `command` is an encoded machine command; it enters the log as it is. */
  | {
      readonly kind: 'write'
      readonly shard: ShardId
      readonly rangeEpoch: number
      readonly command: Uint8Array
      /** The span that what is done for it belongs to, where it is traced. */
      readonly trace?: TraceContext
      /** A range delete wants to know where what is left of the range begins, so that it does not delete again what is written before that place. */
      readonly withPlace?: true | undefined
      /** Nobody waits for the answer, so the leader may keep it for some milliseconds and propose it with the store's next write. */
      readonly isDeferrable?: true | undefined
    }
  | {
      readonly kind: 'get'
      readonly shard: ShardId
      readonly rangeEpoch: number
      readonly consistency: Consistency
      readonly keys: readonly Key[]
      readonly trace?: TraceContext
      readonly voucher?: Voucher
      readonly withLifetimes?: WithLifetimes
      readonly precedence?: Precedence
    }
  | {
      readonly kind: 'scan'
      readonly shard: ShardId
      readonly rangeEpoch: number
      readonly consistency: Consistency
      readonly start: Key
      readonly end: Key | undefined
      readonly reverse: boolean
      readonly keysOnly: boolean
      readonly itemsMax: number
      readonly bytesMax: number
      readonly trace?: TraceContext
      readonly voucher?: Voucher
      readonly withLifetimes?: WithLifetimes
    }
  /**
   * The shard map if it is newer than `since`. Any store answers from what it knows; with `isConfirmed` only the placement driver does, and what it answers was
   * true after the question was asked: where that is older than `since`, the cluster was founded anew.
   */
  | { readonly kind: 'map'; readonly since: number; readonly isConfirmed?: true }
  /** Live details of shards this store leads (all of them when `shards` is empty), and of the store itself. */
  | { readonly kind: 'describe'; readonly shards: readonly ShardId[] }
  /** Debug view of one replica on this store. */
  | { readonly kind: 'describe-replica'; readonly shard: ShardId }
  | { readonly kind: 'transfer-leader'; readonly shard: ShardId; readonly store: StoreId }
  /** The shard as its leader has it, linearizable. */
  | { readonly kind: 'read-shard'; readonly shard: ShardId }
  /** A key that has about half of the shard's bytes, or of its requests, on either side. */
  | { readonly kind: 'find-middle'; readonly shard: ShardId; readonly by: 'size' | 'load' }
  /** To the placement driver's leader. */
  | { readonly kind: 'store-heartbeat'; readonly heartbeat: StoreHeartbeat }
  | { readonly kind: 'placement-status' }
  | { readonly kind: 'allocate-ids'; readonly count: number }
  | { readonly kind: 'operate'; readonly request: OperateRequest }
  /** From the placement driver: what the cluster is to go by from now on. Older settings than the store has change nothing, but tell it who leads group 1. */
  | { readonly kind: 'learn-settings'; readonly config: ClusterConfig }
  /**
   * To any store: the one that asks stops in an orderly way, or has come back from that. `done`, or DRAINING where the asked one stops, too; older stores
   * refuse it.
   */
  | { readonly kind: 'store-leaves'; readonly store: StoreId; readonly isBack: boolean }
  /**
   * To any store: how the disk of the one that asks is. Said again and again while its reserve is touched, with what it has of the shards that the asked one leads, and once when
   * that is over. Older stores refuse it.
   */
  | {
      readonly kind: 'store-room'
      readonly store: StoreId
      readonly state: DiskState
      readonly bytes: readonly (readonly [shard: ShardId, bytes: number])[]
    }
  /**
   * To any store, from a process that wants to run as `store` and does not speak under that name yet: who lives under it, as far as is known? Older stores refuse it,
   * which is a sign of life, too.
   */
  | { readonly kind: 'identify'; readonly store: StoreId }
  /** To any store: make durable what is applied, and then shorten the log of the group `compact`. Done when that is so. */
  | { readonly kind: 'upkeep'; readonly compact: ShardId | undefined }
  /** To any store: what it remembers. `query` is JSON. Older stores refuse it. */
  | { readonly kind: 'recall'; readonly what: Recalled; readonly query: unknown }
  /** To any store, after others were lost for good. Older stores refuse it. */
  | { readonly kind: 'recover'; readonly step: RecoveryStep }

export interface RequestTiming {
  /** Milliseconds from the request's arrival at the leader's store until its entry was committed, or its read confirmed. */
  readonly raftMs: number
  readonly applyMs: number
}

/** A value that may be absent. */
export interface Found {
  readonly value: Uint8Array
  readonly revision: number
  /** It goes by itself, and not sooner than that; absent for what stays, and where nobody asked. */
  readonly expiresInSeconds?: number
}

/** Between `start` and `end`, everything up to `revision` has now been told: `changes` has what came after the position that was asked from, by revision. */
export interface ChangesSection extends KeySpan {
  readonly revision: number
  /** As `encodeChange` writes them, one after the other. */
  readonly changes: Uint8Array
}

export interface ChangesReply {
  readonly kind: 'changes'
  /** There are more already; otherwise the sections reach the replica's present. */
  readonly more: boolean
  /** To be taken one after the other. Empty where another question of the same feed came. */
  readonly sections: readonly ChangesSection[]
}

export interface ListReply {
  readonly kind: 'list'
  readonly more: boolean
  readonly revision: number
  readonly items: readonly Item[]
}

export type Reply =
  | ChangesReply
  | ListReply
  | PinnedReply
  | ViewItemsReply
  | { readonly kind: 'error'; readonly error: ErrorValue }
  /** `decision` is undefined when there is none, and then `clockMs` is the shard's time from before that was looked for: at the attempt's deadline or past it there will never be one. */
  | { readonly kind: 'decision'; readonly clockMs: number; readonly decision: TransactionRecord | undefined }
  /** Of each part of a transaction one of its keys. */
  | { readonly kind: 'locks'; readonly locks: readonly LockConflict[] }
  | { readonly kind: 'write'; readonly result: KvResult; readonly timing: RequestTiming; readonly epoch: Epoch }
  | {
      readonly kind: 'get'
      readonly values: readonly (Found | undefined)[]
      readonly timing: RequestTiming
      readonly epoch: Epoch
      readonly stalenessMs: number
    }
  | {
      readonly kind: 'scan'
      readonly items: readonly Item[]
      readonly more: boolean
      readonly timing: RequestTiming
      readonly epoch: Epoch
      readonly stalenessMs: number
    }
  /** `map` is undefined when the caller's version is current. Leaders are hints. */
  | { readonly kind: 'map'; readonly map: ShardMap | undefined; readonly leaders: Readonly<Record<number, StoreId>> }
  | {
      readonly kind: 'describe'
      readonly store: StoreDescription
      readonly shards: readonly ShardDescription[]
      /** Of the shards that were asked for by id, those that this store has and does not lead. Older releases say nothing of them. */
      readonly followed?: readonly FollowedShard[]
    }
  | { readonly kind: 'describe-replica'; readonly replica: unknown }
  | { readonly kind: 'done' }
  /** What has become of a shard: itself first, after a split the new ones. */
  | { readonly kind: 'shards'; readonly shards: readonly Shard[] }
  /** The shard that was asked about is gone for good: `into` has taken it in. */
  | { readonly kind: 'merged'; readonly into: ShardId }
  /** Undefined when the shard has no key to be cut at. */
  | { readonly kind: 'middle'; readonly key: Key | undefined }
  | { readonly kind: 'store-heartbeat'; readonly answer: StoreHeartbeatAnswer }
  | { readonly kind: 'placement-status'; readonly status: PlacementStatus }
  | { readonly kind: 'allocate-ids'; readonly first: number }
  | { readonly kind: 'operate'; readonly answer: OperateAnswer }
  /** Undefined when the store was never heard of, or only by releases that tell nothing of themselves. */
  | { readonly kind: 'identity'; readonly life: Life | undefined }
  /** JSON. */
  | { readonly kind: 'recall'; readonly document: unknown }
  | { readonly kind: 'survey'; readonly survey: StoreSurvey }

export interface Load {
  readonly readsPerSecond: number
  readonly writesPerSecond: number
}

export interface ReplicaDescription {
  readonly store: StoreId
  readonly role: 'voter' | 'learner'
  readonly matchIndex: number | null
  readonly state: 'probe' | 'replicate' | 'snapshot' | null
}

/** What is left to know of a shard that nobody leads: how it is on one of its members. */
export interface FollowedShard {
  readonly shard: ShardId
  readonly term: number
  readonly commitIndex: number
  readonly appliedIndex: number
  /** Undefined until they have been estimated. */
  readonly size: { readonly bytes: number; readonly keys: number } | undefined
  /** For how long this member has known no leader; 0 while it knows one. */
  readonly leaderlessMs: number
}

/** A shard as its leader sees it, or as the map has it where no leader answers: then all figures are 0 and mean nothing. */
export interface ShardDescription {
  readonly shard: Shard
  readonly leader: StoreId | undefined
  readonly term: number
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly replicas: readonly ReplicaDescription[]
  readonly bytes: number
  readonly keys: number
  readonly load: Load
  /** The neighbour that is to take this shard in, as it was when this one stopped for that; undefined while it serves. */
  readonly merging: Shard | undefined
  /** The shards it has taken in last. */
  readonly absorbed: readonly ShardId[]
  /** False: `bytes` and `keys` have not been estimated yet. */
  readonly isSized?: boolean
  /** Where no leader answers: the member that is furthest, of those that answer. */
  readonly lastKnown?: (FollowedShard & { readonly store: StoreId }) | undefined
}

export interface StoreDescription {
  readonly info: StoreInfo
  readonly replicas: number
  readonly leaders: number
  readonly bytes: number
  readonly load: Load
  /** Entries each other store is behind, over the groups this store leads. */
  readonly lag: Readonly<Record<StoreId, number>>
  readonly uptimeSeconds: number
  /** Why the store is not ready; empty when it is. */
  readonly notReady: readonly string[]
  /** Undefined where nobody knows, and from older stores. */
  readonly disk?: DiskFigures | undefined
  /** False: it has just started, and `bytes` means nothing yet. */
  readonly isSized?: boolean
}

/** What a store tells the placement driver. Shards appear only when something about them changed since the last acknowledged heartbeat. */
export interface StoreHeartbeat {
  readonly info: StoreInfo
  /** Counts this process's heartbeats from 1, so that the driver notices one it missed. */
  readonly sequence: number
  /** Whether `led` is complete rather than a delta. */
  readonly full: boolean
  readonly mapVersion: number
  readonly replicas: number
  readonly bytes: number
  readonly uptimeSeconds: number
  readonly led: readonly LedShard[]
  readonly noLongerLed: readonly ShardId[]
  /** Snapshots being sent or received. */
  readonly snapshots: number
  /** Of the disk with the data; 0 where that is not known. */
  readonly capacityBytes: number
  readonly availableBytes: number
  /** Groups whose replica here does not run because its log or data cannot be read. */
  readonly damaged: readonly ShardId[]
  /** Of the cluster's settings that the store goes by. */
  readonly configVersion: number
  /** Free space below which the store takes nothing in that grows data; 0 where that is not known. */
  readonly reserveBytes?: number
  readonly diskState?: DiskState
  /** Absent where an older release speaks. */
  readonly formats?: StoreFormats | undefined
  /** Absent where an older release speaks. */
  readonly time?: StoreTime | undefined
  /** What a write of its log took since the last heartbeat, on average; undefined where there was none, or an older release speaks. */
  readonly syncMs?: number | undefined
}

/** The cluster's time as a store knows it; see `ClusterTime`. */
export interface StoreTime {
  /** Whether somebody there goes by it. */
  readonly isUsed: boolean
  /** Undefined while it has not heard any. */
  readonly bounds: { readonly low: number; readonly high: number } | undefined
}

/** How far a store is with formats of log and data; see `FormatsInUse`. */
export interface StoreFormats {
  /** The newest that its release reads. */
  readonly reads: number
  /** What its directory says that it may hold: older releases refuse it. */
  readonly marked: number
  /** What somebody needs there and the cluster does not use yet. */
  readonly wanted: number | undefined
}

/** What the leader of a shard tells of it, beside the shard itself. */
export interface ShardFigures {
  readonly bytes: number
  readonly keys: number
  readonly load: Load
  /** Members that have not answered for long, and those far behind. */
  readonly silent: readonly SilentMember[]
  readonly behind: readonly StoreId[]
  /** In key order, about equal in load, each named by its first key; empty unless the shard is among the busiest. */
  readonly samples: readonly KeySample[]
  readonly hotKeys: readonly HotKey[]
  /** The shard has stopped to go into this one. */
  readonly mergingInto?: ShardId | undefined
  /** Size or load may be far too low: the leader has not measured the shard yet, or has only begun to count its requests. */
  readonly isTentative?: boolean | undefined
}

export interface LedShard extends ShardFigures {
  readonly shard: Shard
  readonly term: number
}

export interface SilentMember {
  readonly store: StoreId
  readonly silentMs: number
}

/** A key with a large share of its shard's requests. */
export interface HotKey extends Load {
  readonly key: Key
}

export interface StoreHeartbeatAnswer {
  /** The driver missed something and wants a full heartbeat next. */
  readonly resend: boolean
  readonly map: ShardMap | undefined
  readonly leaders: Readonly<Record<number, StoreId>>
  /** The cluster's settings, where they are newer than the store's. */
  readonly config: ClusterConfig | undefined
  /** What the store's snapshots may use, in each direction; undefined leaves it as it is. */
  readonly snapshotBytesPerSecond: number | undefined
  /** Absent where an older release speaks. */
  readonly formats?: FormatsAnswer | undefined
  /** The cluster's time; undefined where the driver does not know it for sure, or is of an older release. */
  readonly timeMs?: number | undefined
}

export interface FormatsAnswer {
  /** What the store's directory must say that it may hold, before more is stored anywhere, or before the store is registered. */
  readonly mark: number
  /** For people: why the cluster does not use yet what this store wants. */
  readonly obstacle: string | undefined
}

export interface PlacementStatus {
  readonly term: number
  readonly leader: StoreId
  readonly map: ShardMap
  readonly leaders: Readonly<Record<number, StoreId>>
  readonly stores: readonly {
    readonly id: StoreId
    readonly liveness: 'up' | 'suspect' | 'down'
    readonly lastHeartbeatAgoMs: number
    readonly replicas: number
    readonly bytes: number
    readonly load: Load
    readonly uptimeSeconds: number
    /** As the store's last heartbeat said. */
    readonly disk?: DiskFigures | undefined
  }[]
}
