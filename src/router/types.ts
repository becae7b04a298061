import type { Epoch, Key, Shard, ShardId, ShardMap, StoreId } from '../../shard-map/index.ts'
import type { CancelSignal, TraceContext } from '../base/index.ts'
import type { KvCondition, KvOperation, KvOperationResult, KvRangeCheck, KvTransaction } from '../machine/index.ts'
import type {
  Consistency,
  ErrorValue,
  Found,
  Item,
  OperateRequest,
  PlacementStatus,
  Recalled,
  RequestTiming,
  ShardDescription,
  StoreDescription,
} from '../protocol/index.ts'
import type { RecoveryRequest, RecoveryView } from './recovery/recovery-view.ts'

/**
 * The interface of the router: requests by key that go to the leader of the key's shard, are retried where that is safe, and end at
 * their deadline. Every promise rejects with a FlotillaError and nothing else.
 */
export interface CallOptions {
  /** Milliseconds until the call fails with TIMEOUT; LIMITS.requestTimeoutMsDefault when absent. */
  readonly timeoutMs?: number
  readonly signal?: CancelSignal
  /** The span that asks; undefined for what is not traced. */
  readonly trace?: TraceContext | undefined
  /** Learns which requests to shards are made for the call. */
  readonly witness?: CallWitness | undefined
}

/** For who wants to know, when all is over, where the time went. A call that nobody asks about costs a reference. */
export interface CallWitness {
  sent(call: CallAccount): void
}

/** One request to one shard, as it is now. */
export interface CallAccount {
  /** On the router's clock. */
  readonly startedMs: number
  /** When the last attempt left; 0 before the first. */
  readonly sentMs: number
  /** Where the last attempt went. */
  readonly shard: ShardId | undefined
  readonly store: StoreId | undefined
  readonly isRead: boolean
  /** As its answer said; undefined while there is none, and where it failed. */
  readonly timing: RequestTiming | undefined
  /** The last attempts that did not bring an answer, oldest first. */
  readonly detours: readonly Detour[]
}

/** An attempt that ended with a code, or without an answer (`no-answer` and the like). */
export interface Detour {
  readonly store: StoreId
  readonly reason: string
  readonly tookMs: number
}

export interface WriteCallOptions extends CallOptions {
  /**
   * 1 to LIMITS.idempotencyKeyCharsMax printable ASCII characters. A write with the same key as an earlier one happens once and is answered like the first time, for ten minutes at least; one whose outcome
   * is unknown is then repeated here, until the deadline. The same key on another request rejects with IDEMPOTENCY_KEY_REUSED.
   */
  readonly idempotencyKey?: string | undefined
  /**
   * False: a transaction over several shards is answered as soon as it is decided, one round earlier, and its writes in other shards than the first key's may have revision 0.
   * Whoever wants those keys meanwhile waits for their locks, as always. For `commit` and `txn`.
   */
  readonly revisions?: boolean | undefined
}

/** Where an answer came from, for response headers and curious people. */
export interface Served {
  readonly shard: ShardId
  readonly epoch: Epoch
  readonly leader: StoreId | undefined
  readonly routeMs: number
  readonly raftMs: number
  readonly applyMs: number
}

export interface GetAnswer {
  readonly found: Found | undefined
  readonly served: Served
  /**
   * How old the answer may be at most; 0 for linearizable reads, Number.MAX_SAFE_INTEGER where the replica that answered cannot know, because it
   * has reached no leader since it started.
   */
  readonly stalenessMs: number
}

export interface WriteAnswer {
  /** A failed condition is a result here, not an exception, because it is an ordinary answer with a revision. */
  readonly result: KvOperationResult
  readonly served: Served
}

export type BatchItemAnswer =
  | { readonly ok: true; readonly result: KvOperationResult }
  | { readonly ok: false; readonly error: ErrorValue }

/** What was read and must still be so, and what is written then: all of it at one moment. */
export type CommitRequest = KvTransaction

export interface CommitAnswer {
  /** In the order of the operations. */
  readonly results: readonly KvOperationResult[]
}

export type TxnCondition =
  /** 0 for a key that does not exist. */
  | { readonly kind: 'revision'; readonly key: Key; readonly revision: number }
  | { readonly kind: 'exists'; readonly key: Key }
  | { readonly kind: 'value'; readonly key: Key; readonly value: Uint8Array }
  | ({ readonly kind: 'range' } & KvRangeCheck)

/** Does the one thing if all conditions hold, and the other if not. */
export interface TxnRequest {
  readonly conditions: readonly TxnCondition[]
  readonly whenTrue: readonly KvOperation[]
  readonly whenFalse: readonly KvOperation[]
}

export interface TxnAnswer {
  /** Whether the conditions held. */
  readonly succeeded: boolean
  /** Of the operations that this led to, in their order. */
  readonly results: readonly KvOperationResult[]
}

export interface ScanRequest {
  readonly start: Key
  readonly end: Key | undefined
  readonly reverse: boolean
  readonly keysOnly: boolean
  readonly itemsMax: number
  readonly consistency: Consistency
  readonly withLifetimes?: boolean
}

export interface ScanAnswer {
  readonly items: readonly Item[]
  /** Where the next page begins (its `start`, or with `reverse` its `end`); undefined at the end of the range. */
  readonly next: Key | undefined
  readonly stalenessMs: number
}

/** Cluster-wide views for status pages, tables and debugging. */
export interface AdminRouter {
  /**
   * Of now, also for callers that heard elsewhere that an operator has finished; while nobody acts as the placement driver, what was heard last. `isHeardEnough`:
   * the driver is not asked.
   */
  map(options?: CallOptions & { readonly isHeardEnough?: boolean }): Promise<ShardMap>
  placementStatus(options?: CallOptions): Promise<PlacementStatus>
  /** Live descriptions of the given shards from their leaders; a shard whose leader does not answer is described from the map, with no leader. */
  describeShards(shards: readonly Shard[], options?: CallOptions): Promise<ShardDescription[]>
  describeStore(store: StoreId, options?: CallOptions): Promise<StoreDescription>
  describeReplica(store: StoreId, shard: ShardId, options?: CallOptions): Promise<unknown>
  /** Asks a store what it remembers; `query` and the answer are JSON. Rejects with INVALID_ARGUMENT where it cannot tell, as stores of older releases do. */
  recall(store: StoreId, what: Recalled, query: unknown, options?: CallOptions): Promise<unknown>
  /** Asks the placement driver for what people may ask of it; resolves with the document that they are shown. */
  operate(request: OperateRequest, options?: CallOptions): Promise<unknown>
  /** Resolves when `store` leads. */
  transferLeader(shard: ShardId, store: StoreId, options?: CallOptions): Promise<void>
  /** What is left of each shard where stores do not answer, as all that do have it. Needs neither a shard map nor a placement driver. */
  surveyLosses(lost: readonly StoreId[]): Promise<RecoveryView>
  /**
   * Begins shards anew whose majority was lost with the stores that the request names. Answers how things are when all serve, or when the time is over: then it has to be asked again.
   */
  recover(request: RecoveryRequest, options?: CallOptions): Promise<RecoveryView>
}

/** What a router counts. */
export interface RouterStats {
  calls: number
  /** Retries among them. */
  attempts: number
  failures: number
}

export interface WatchRequest {
  readonly start: Key
  readonly end: Key | undefined
  /** The token of an earlier event of a watch of the same keys: this one goes on behind it. */
  readonly from: string | undefined
  /** What is there is told first; where the past is gone, all of it again. */
  readonly initial: boolean
  /** Changes bring what was there before. */
  readonly previous: boolean
}

export interface WatchEvent {
  readonly type: 'put' | 'delete' | 'progress' | 'synced' | 'restart'
  readonly key?: Key
  readonly value?: Uint8Array
  readonly revision?: number
  readonly previous?: Uint8Array
  readonly expired?: true
  /** A watch that begins from it goes on behind this event. */
  readonly token: string
}

/** For each key of its range every change after its start, in order, once, until it ends. */
export interface Watch {
  /** What has happened since the last call, or happens next; undefined once it is closed. Rejects with a FlotillaError when the watch cannot go on. One call at a time. */
  next(): Promise<readonly WatchEvent[] | undefined>
  /** The same without waiting: empty when nothing has happened. Throws where `next` rejects. */
  poll(): readonly WatchEvent[] | undefined
  /** Calls `listener` in a turn of its own whenever there is something to poll, in place of `next`: thousands of quiet watches then keep no promise each. */
  listen(listener: () => void): void
  close(): void
}

export type SnapshotScan = Omit<ScanRequest, 'consistency' | 'withLifetimes'>

/** A range of keys as it was at one moment, across shards. Lifetimes in its answers are what was left at that moment. */
export interface Snapshot {
  /** By which every process of the cluster can read it. */
  readonly id: string
  readonly start: Key
  readonly end: Key | undefined
  /** What different stores have, in key order. */
  readonly parts: readonly { readonly start: Key; readonly end: Key | undefined }[]
  /** The highest that any of its shards had given by then. */
  readonly revision: number
  /** Rejects with SNAPSHOT_LOST when a store that has a part of it was restarted, and when nobody has read it for a minute. */
  getMany(keys: readonly Key[], options: CallOptions): Promise<(Found | undefined)[]>
  scan(request: SnapshotScan, options: CallOptions): Promise<ScanAnswer>
  close(): Promise<void>
}

export interface Router {
  readonly stats: Readonly<RouterStats>
  /** `withLifetimes`: whether and when the key goes by itself is wanted, too. */
  get(
    key: Key,
    options: CallOptions & { readonly consistency: Consistency; readonly withLifetimes?: boolean },
  ): Promise<GetAnswer>
  /** Values in the order of the keys; one request per shard. */
  getMany(
    keys: readonly Key[],
    options: CallOptions & { readonly consistency: Consistency; readonly withLifetimes?: boolean },
  ): Promise<GetAnswer['found'][]>
  /** `ttlSeconds`: the key goes by itself so much later. */
  put(
    key: Key,
    value: Uint8Array,
    condition: KvCondition,
    options: WriteCallOptions & { readonly ttlSeconds?: number | undefined },
  ): Promise<WriteAnswer>
  /** Gives the key another lifetime, from now on. */
  touch(key: Key, ttlSeconds: number, condition: KvCondition, options: WriteCallOptions): Promise<WriteAnswer>
  delete(key: Key, condition: KvCondition, options: WriteCallOptions): Promise<WriteAnswer>
  /** Answers in the order of the operations. Atomic: rejects with PRECONDITION_FAILED (`index`). */
  batch(
    operations: readonly KvOperation[],
    options: WriteCallOptions & { readonly atomic: boolean },
  ): Promise<BatchItemAnswer[]>
  /**
   * Rejects with TRANSACTION_CONFLICT (`index` of the check, or behind all checks, of the range) when something that was read has changed, with PRECONDITION_FAILED (`index` of the operation) when the
   * condition of a write does not hold. Where others were in the way of a transaction over several shards all the time, TRANSACTION_CONFLICT has no `index`.
   */
  commit(request: CommitRequest, options: WriteCallOptions): Promise<CommitAnswer>
  /**
   * Conditions, reads and writes are of one moment. Rejects as `commit` does; with TRANSACTION_CONFLICT only when others are faster again and again. An idempotency key works where the conditions are revisions and
   * ranges, nothing is read, and nothing is to be done if they do not hold; other requests with one reject with INVALID_ARGUMENT.
   */
  txn(request: TxnRequest, options: WriteCallOptions): Promise<TxnAnswer>
  scan(request: ScanRequest, options: CallOptions): Promise<ScanAnswer>
  /**
   * A watch without `initial` says `progress` as soon as it hears of everything: what is written from then on is told. After that it says so again at least every 10 s in which
   * nothing else does. Ends with WATCH_COMPACTED where the history after `from` is gone. Throws INVALID_ARGUMENT for a token of another watch.
   */
  watch(request: WatchRequest, options?: CallOptions): Watch
  /**
   * All of a range at one moment. Writes there have to wait for some milliseconds meanwhile. Rejects with NOT_READY where shards do not come to rest, and with OVERLOADED where a store
   * keeps as many snapshots as it may.
   */
  snapshot(
    range: { readonly start: Key; readonly end: Key | undefined },
    options?: SnapshotCallOptions,
  ): Promise<Snapshot>
  /** One that was taken by whatever process. */
  findSnapshot(id: string, options?: CallOptions): Promise<Snapshot>
  /** Watches that go on now. */
  readonly watchers: number
  deleteRange(start: Key, end: Key | undefined, options: WriteCallOptions): Promise<{ readonly deleted: number }>
  /** Every write that begins after this takes a revision above `revision`, whatever its key. At most LIMITS.raisedRevisionMax. */
  raiseRevisions(revision: number, options?: CallOptions): Promise<void>
  /** The shard that holds a key, as the placement driver has it. */
  locate(key: Key, options?: CallOptions): Promise<Shard>
  readonly admin: AdminRouter
  close(): Promise<void>
}

export interface SnapshotCallOptions extends CallOptions {
  /** Allows the snapshot to use the capacity reserved for backups. */
  readonly isBackup?: boolean
}
