import type { Epoch, Key, Shard, ShardId, ShardMap, StoreId, StoreInfo } from '../../shard-map/index.ts'
import type { CancelSignal, Reservation, TraceContext } from '../base/index.ts'
import type {
  InstanceReceipts,
  KvCondition,
  KvOperation,
  KvOperationResult,
  KvRangeCheck,
  KvTransaction,
  ReceiptConflict,
} from '../machine/index.ts'
import type { TurnRequest } from '../protocol/calls/index.ts'
import type { OperationName } from '../protocol/coordination/index.ts'
import type {
  Change,
  Consistency,
  DiagnosticsTopic,
  ErrorValue,
  Found,
  Item,
  KeySpan,
  LockResolver,
  MachineCommand,
  OperateRequest,
  PlacementStatus,
  RequestTiming,
  ShardDescription,
  StoreDescription,
  UsageReply,
  ViewChunkReply,
  ViewRequest,
} from '../protocol/index.ts'

/**
 * The router's interface. Requests go to the leader of their key's shard, are retried where that is safe, and end at
 * their deadline. All promises reject with FlotillaError.
 */
export interface CallOptions {
  /** Milliseconds until the call fails with TIMEOUT; LIMITS.requestTimeoutMsDefault when absent. */
  readonly timeoutMs?: number
  readonly signal?: CancelSignal | undefined
  /** The parent span, if the call is traced. */
  readonly trace?: TraceContext | undefined
  /** Observes the shard requests made for this call. */
  readonly witness?: CallWitness | undefined
  /** Grows by the stored data that the call returns. The caller releases it. */
  readonly memory?: Reservation | undefined
  /** The caller's access token. Stores charge writes, snapshots and queued commands to its share. */
  readonly tokenName?: string | undefined
  /** Set if the caller's token is a stored one. Each attempt is sent only while it is valid. */
  readonly authority?: Authority | undefined
  /** Admits the write at the disk reserve, because it leads to deletions. */
  readonly usesReserve?: boolean | undefined
  /** Marks a write that may renew or release a lease. The router recognises a conditional `touch` by itself. */
  readonly isControl?: boolean | undefined
}

/** The current state of a stored token. See `store/heartbeats/revocations.ts`. */
export interface Authority {
  /** `uncertain` while this process knows of a revocation that its list of tokens lacks. */
  readonly state: 'valid' | 'uncertain' | 'revoked'
  /** The latest revocation in that list. */
  readonly revocation: number
}

/** Collects shard requests for the slow-request log. It only keeps references, so fast requests cost little. */
export interface CallWitness {
  sent(call: CallAccount): void
}

/** A live view of one shard request. */
export interface CallAccount {
  /** On the router's clock. */
  readonly startedMs: number
  /** The time at which the last attempt was sent, or 0. */
  readonly sentMs: number
  /** The time at which a get or a single write received its result, or 0. */
  readonly repliedMs: number
  /** The target of the last attempt. */
  readonly shard: ShardId | undefined
  readonly store: StoreId | undefined
  readonly isRead: boolean
  /** The timing from a successful reply. */
  readonly timing?: RequestTiming | undefined
  /** The most recent failed attempts, oldest first. */
  readonly detours: readonly Detour[]
}

/** A failed attempt, with its error code or a transport failure such as `no-answer`. */
export interface Detour {
  readonly store: StoreId
  readonly reason: string
  readonly tookMs: number
}

export interface WriteCallOptions extends CallOptions {
  /**
   * 1 to `LIMITS.idempotencyKeyCharsMax` printable ASCII characters. For at least ten minutes, a write with the same
   * key is applied once and returns the original result. The router retries unknown outcomes until the deadline. Using
   * the key for a different request rejects with IDEMPOTENCY_KEY_REUSED.
   */
  readonly idempotencyKey?: string | undefined
  /**
   * If false, a cross-shard `commit` or `txn` returns at its commit point, one round earlier, and writes outside the
   * primary shard may report revision 0. Later requests for those keys wait for the locks as usual.
   */
  readonly revisions?: boolean | undefined
  /** Set by a caller that runs its transaction again after a conflict. The conflict is then reported in its turn. */
  readonly turn?: TurnRequest | undefined
}

export interface CoordinateOptions extends WriteCallOptions {
  /** The prefixes of the caller's token, to which a list of queues is restricted. All keys by default. */
  readonly prefixes?: readonly Key[] | undefined
}

/** The origin of a result, for response headers and diagnostics. */
export interface Served {
  readonly shard: ShardId
  readonly epoch: Epoch
  readonly leader: StoreId | undefined
  readonly routeMs: number
  readonly raftMs: number
  readonly applyMs: number
}

export interface GetResponse {
  readonly found: Found | undefined
  readonly served: Served
  /**
   * An upper bound on the age of the result: 0 for linearizable reads, and `Number.MAX_SAFE_INTEGER` if the replica
   * cannot bound it, for example before it has reached a leader.
   */
  readonly stalenessMs: number
}

export interface WriteResponse {
  /** A failed condition is returned as a result, with the current revision, instead of being thrown. */
  readonly result: KvOperationResult
  readonly served: Served
}

export type BatchItemResponse =
  { readonly ok: true; readonly result: KvOperationResult } | { readonly ok: false; readonly error: ErrorValue }

/** A read set to validate and writes to apply atomically. */
export type CommitRequest = KvTransaction

export interface CommitResponse {
  /** In the order of the operations. */
  readonly results: readonly KvOperationResult[]
}

export type TxnCondition =
  /** 0 for a key that does not exist. */
  | { readonly kind: 'revision'; readonly key: Key; readonly revision: number }
  | { readonly kind: 'exists'; readonly key: Key }
  | { readonly kind: 'value'; readonly key: Key; readonly value: Uint8Array }
  | ({ readonly kind: 'range' } & KvRangeCheck)

/** Runs `whenTrue` if all conditions hold, and the other branch otherwise. */
export interface TxnRequest {
  readonly conditions: readonly TxnCondition[]
  readonly whenTrue: readonly KvOperation[]
  readonly whenFalse: readonly KvOperation[]
}

export interface TxnResponse {
  /** Whether the conditions held. */
  readonly succeeded: boolean
  /** The results of the chosen branch, in order. */
  readonly results: readonly KvOperationResult[]
}

export interface ScanRequest {
  readonly start: Key
  readonly end: Key | undefined
  readonly reverse: boolean
  readonly keysOnly: boolean
  readonly itemsMax: number
  readonly consistency: Consistency
  readonly withTtls?: boolean
}

export interface ScanResponse {
  readonly items: readonly Item[]
  /** Where the next page begins (its `start`, or with `reverse` its `end`); undefined at the end of the range. */
  readonly next: Key | undefined
  readonly stalenessMs: number
  /** Set if one read of one shard gave the page, which therefore shows a single point in time. */
  readonly isAtomic?: true
}

/** See `look-up.ts`. */
export interface LookupRequest extends Pick<ScanRequest, 'start' | 'end' | 'reverse' | 'itemsMax'> {
  /** The prefix that turns the value of an entry into the key of its target. */
  readonly targets: Key
  /** A further key, which is read with the targets. */
  readonly guard: Key
  /** Receives the keys of the guard and the targets before they are read, and throws to prevent that. */
  readonly admit?: (keys: readonly Key[]) => void
}

export interface LookupEntry {
  readonly key: Key
  /** The entry's value, with one character per byte. Empty if that cannot complete a key. */
  readonly name: Key
  /** The value of the key that it names. */
  readonly target: Uint8Array | undefined
}

export interface LookupResponse extends Pick<ScanResponse, 'next'> {
  readonly entries: readonly LookupEntry[]
  readonly guard: Found | undefined
}

export type CountRequest = Pick<ScanRequest, 'start' | 'end' | 'consistency'>

export interface CountResponse {
  readonly count: number
  /** The start of the uncounted remainder, if any. */
  readonly next: Key | undefined
}

export interface DeleteRangeOptions extends WriteCallOptions {
  /** The gateway's client, for the audit log. */
  readonly caller?: {
    readonly address: string
    readonly requestId: string
    readonly token?: string
    readonly retryId?: string
  }
  /** The most keys to delete. It requires `idempotencyKey`, because a repeated request would delete further keys. */
  readonly limit?: number | undefined
  /** The keys that earlier calls have deleted towards `limit`. */
  readonly deletedBefore?: number
  /** Resumes at the `next` of an earlier call for the same range. */
  readonly from?: Key | undefined
  /**
   * Called between slices; returning false ends the call early. If it is set, `timeoutMs` applies to each slice instead
   * of the whole call.
   */
  readonly shouldContinue?: (() => boolean) | undefined
}

export interface DeleteRangeResponse {
  readonly deleted: number
  /** The start of the remainder, if `shouldContinue` ended the call. */
  readonly next?: Key
}

export type ShardLeadership = Pick<ShardDescription, 'shard' | 'leader' | 'lastKnown'>

/** Cluster-wide views for status pages, tables and debugging. */
export interface AdminRouter {
  /**
   * Reads the map linearizably, or returns the cached map while there is no placement driver. With `allowsCached`, the
   * driver is not contacted.
   */
  map(options?: CallOptions & { readonly allowsCached?: boolean }): Promise<ShardMap>
  placementStatus(options?: CallOptions): Promise<PlacementStatus>
  /** Describes shards through their leaders. If a leader does not respond, the description comes from the map. */
  describeShards(shards: readonly Shard[], options?: CallOptions): Promise<ShardDescription[]>
  /** Like `describeShards`, but much cheaper, because the leaders only confirm that they lead. */
  findLeaders(shards: readonly Shard[], options?: CallOptions): Promise<ShardLeadership[]>
  describeStore(store: StoreId, options?: CallOptions): Promise<StoreDescription>
  describeReplica(store: StoreId, shard: ShardId, options?: CallOptions): Promise<unknown>
  /** Sends a JSON diagnostics query. Rejects with INVALID_ARGUMENT if the store does not support it. */
  queryDiagnostics(store: StoreId, topic: DiagnosticsTopic, query: unknown, options?: CallOptions): Promise<unknown>
  /** Sends an admin request to the placement driver and resolves with its response body. */
  operate(request: OperateRequest, options?: CallOptions): Promise<unknown>
  /** Resolves once `store` is the leader. */
  transferLeader(shard: ShardId, store: StoreId, options?: CallOptions): Promise<void>
}

/** The router's counters. */
export interface RouterStats {
  calls: number
  /** Includes retries. */
  attempts: number
  failures: number
}

export interface WatchRequest {
  readonly start: Key
  readonly end: Key | undefined
  /** The resume token of an earlier event for the same range. The watch continues after that event. */
  readonly from: string | undefined
  /** Send the existing keys first, and again if the required history is compacted. */
  readonly initial: boolean
  /** Include previous values in change events. */
  readonly previous: boolean
}

export interface WatchCallOptions extends CallOptions {
  /** An event whose token would be longer gets one from which no watch can resume. */
  readonly tokenCharsMax?: number
}

export interface WatchEvent {
  readonly type: 'put' | 'delete' | 'progress' | 'synced' | 'restart'
  readonly key?: Key
  readonly value?: Uint8Array
  readonly revision?: number
  readonly previous?: Uint8Array
  readonly expired?: true
  /** The resume token for continuing after this event. */
  readonly token: string
}

/** Delivers every change to each key in its range exactly once and in order. */
export interface Watch {
  /** Waits for the next events. Resolves to undefined once closed, and rejects on failure. Calls must not overlap. */
  next(): Promise<readonly WatchEvent[] | undefined>
  /** Like `next`, but returns an empty array instead of waiting, and throws instead of rejecting. */
  poll(): readonly WatchEvent[] | undefined
  /** Whether the last result was only a part of the events that were available. The rest follow in later turns. */
  readonly hasRemainder: boolean
  /**
   * Calls `listener` asynchronously whenever `poll` has a result. Unlike `next`, this keeps no promise per idle watch.
   */
  listen(listener: () => void): void
  /** Ends the watch within half a second. An established watch first gets a progress event with its newest position. */
  finish(): void
  close(): void
}

export type SnapshotScan = Omit<ScanRequest, 'consistency' | 'withTtls'>

export type ChunkRequest = Omit<ViewRequest & { readonly kind: 'export-view' }, 'kind' | 'view'>

/** `next` is the start of the rest of the range, or undefined at its end. */
export type ChunkResponse = Omit<ViewChunkReply, 'kind' | 'more'> & { readonly next: Key | undefined }

/** A point-in-time snapshot of a key range across shards. Remaining TTLs are relative to that point. */
export interface Snapshot {
  /** Lets any router of the cluster read the snapshot. */
  readonly id: string
  readonly start: Key
  readonly end: Key | undefined
  /** The ranges held by the individual stores, in key order. */
  readonly parts: readonly { readonly start: Key; readonly end: Key | undefined }[]
  /** The highest revision of any shard in the snapshot. */
  readonly revision: number
  /** Rejects with SNAPSHOT_LOST if one of its stores has restarted or released it. */
  getMany(keys: readonly Key[], options: CallOptions): Promise<(Found | undefined)[]>
  scan(request: SnapshotScan, options: CallOptions): Promise<ScanResponse>
  lookUp(request: LookupRequest, options: CallOptions): Promise<LookupResponse>
  /** Returns the first chunk of a range, which may be empty. */
  chunk(request: ChunkRequest, options: CallOptions): Promise<ChunkResponse>
  /**
   * Gives up a range, so that the stores need not keep its old values. Later reads that overlap it reject with
   * SNAPSHOT_LOST.
   */
  discard(range: KeySpan, options: CallOptions): Promise<void>
  /** Rejects only if `options.authority` does not permit it. */
  close(options?: CallOptions): Promise<void>
}

export interface GetManyOptions extends CallOptions {
  readonly consistency: Consistency
  readonly withTtls?: boolean | undefined
  /** Fails with BATCH_TOO_LARGE as soon as the values exceed `answerValuesBytesMax`. */
  readonly onlyIfSmall?: boolean
}

export interface Router {
  readonly stats: Readonly<RouterStats>
  /** With `withTtls`, the result includes the remaining TTL. */
  get(
    key: Key,
    options: CallOptions & { readonly consistency: Consistency; readonly withTtls?: boolean },
  ): Promise<GetResponse>
  /** Values in the order of the keys; one request per shard. */
  getMany(keys: readonly Key[], options: GetManyOptions): Promise<GetResponse['found'][]>
  /** With `ttlSeconds`, the key expires after that time. */
  put(
    key: Key,
    value: Uint8Array,
    condition: KvCondition,
    options: WriteCallOptions & { readonly ttlSeconds?: number | undefined; readonly keepTtl?: boolean | undefined },
  ): Promise<WriteResponse>
  /** Sets a new TTL, starting now. */
  touch(key: Key, ttlSeconds: number, condition: KvCondition, options: WriteCallOptions): Promise<WriteResponse>
  delete(key: Key, condition: KvCondition, options: WriteCallOptions): Promise<WriteResponse>
  /** Returns results in operation order. An atomic batch rejects with PRECONDITION_FAILED and the failed `index`. */
  batch(
    operations: readonly KvOperation[],
    options: WriteCallOptions & { readonly atomic: boolean },
  ): Promise<BatchItemResponse[]>
  /**
   * Rejects with PRECONDITION_FAILED and the operation's `index` if a condition fails. Rejects with
   * TRANSACTION_CONFLICT if a read was invalidated; `index` then counts the checks followed by the ranges. Persistent
   * lock conflicts reject with the same code and no `index`.
   */
  commit(request: CommitRequest, options: WriteCallOptions): Promise<CommitResponse>
  /**
   * Evaluates conditions, reads and writes atomically. Rejects like `commit`, but with TRANSACTION_CONFLICT only after
   * repeated conflicts. An idempotency key requires revision or range conditions, no gets and no `else` branch;
   * otherwise it rejects with INVALID_ARGUMENT.
   */
  txn(request: TxnRequest, options: WriteCallOptions): Promise<TxnResponse>
  /** Runs a command of an application state machine, and resolves with its result as JSON text. */
  execute(command: MachineCommand, options: WriteCallOptions): Promise<string>
  /**
   * Runs an operation, or one poll of it, on the lock or queue `target`. Rejects with the reason `upgrade-required` if
   * its leader lacks the operation.
   */
  coordinate(name: OperationName, target: Key, fields: object, options: CoordinateOptions): Promise<object>
  scan(request: ScanRequest, options: CallOptions): Promise<ScanResponse>
  /** Scans a page of index entries, and gets the keys that they name. */
  lookUp(request: LookupRequest, options: CallOptions & { readonly consistency: Consistency }): Promise<LookupResponse>
  /**
   * Without `initial`, a `progress` event signals that the watch is established and will see all later writes. An idle
   * watch gets another at least every 10 s. Fails with WATCH_COMPACTED if the history after `from` is gone, and throws
   * INVALID_ARGUMENT for a token of another range.
   */
  watch(request: WatchRequest, options?: WatchCallOptions): Watch
  /**
   * Takes a point-in-time snapshot, which can delay writes to the range by a few milliseconds. Rejects with NOT_READY
   * if the write barrier fails, and with OVERLOADED if a store has reached its snapshot limit.
   */
  snapshot(
    range: { readonly start: Key; readonly end: Key | undefined },
    options?: SnapshotCallOptions,
  ): Promise<Snapshot>
  /** Opens a snapshot that any router has taken. */
  findSnapshot(id: string, options?: CallOptions): Promise<Snapshot>
  /** Returns the current position of a non-empty range, and keeps its change history for at least five minutes. */
  position(range: KeySpan, consistency: PositionConsistency, options?: CallOptions): Promise<StreamPosition>
  /** Returns the first page of the changes after `from`, up to and including `to`. */
  changes(range: KeySpan, from: string, to: string, options?: CallOptions): Promise<ChangesPage>
  /** The number of active watches. */
  readonly watchers: number
  /** Measures the first page of `rest`, which is the remaining range of the prefix. */
  usage(prefix: Key, rest: KeySpan, options: CallOptions): Promise<UsageReply>
  /** Counts the first page of a range on its store. The caller continues at `next`. */
  count(request: CountRequest, options: CallOptions): Promise<CountResponse>
  /** Deletes a range in key order, one atomic slice at a time. */
  deleteRange(start: Key, end: Key | undefined, options: DeleteRangeOptions): Promise<DeleteRangeResponse>
  /** Writes unconditional puts with ascending keys, within `batchBytesMax`, yielding to other requests. Not atomic. */
  ingest(puts: readonly (KvOperation & { readonly kind: 'put' })[], options: CallOptions): Promise<void>
  /** Makes all later writes take revisions above `revision`, which must not exceed `LIMITS.raisedRevisionMax`. */
  raiseRevisions(revision: number, options?: CallOptions): Promise<void>
  /** The shard that contains a key, according to the placement driver. */
  locate(key: Key, options?: CallOptions): Promise<Shard>
  /** The shard that contains a key and its leader, if the cache has both. They may be stale. */
  cachedLeader(key: Key): { readonly shard: Shard; readonly leader: StoreInfo } | undefined
  readonly admin: AdminRouter
  close(): Promise<void>
}

/** The additional operations that a store needs from its local router. */
export interface StoreRouter extends Router {
  readonly locks: LockResolver
  /**
   * Like `commit`, but also stores receipts, provided that none exists. Otherwise it writes nothing, and resolves with
   * each receipt's conflict. The router must already have a shard map.
   */
  commitReceipts(
    request: CommitRequest,
    receipts: InstanceReceipts,
    options: WriteCallOptions,
  ): Promise<CommitResponse & { readonly conflicts?: readonly (ReceiptConflict | undefined)[] }>
}

export interface SnapshotCallOptions extends CallOptions {
  /** Allows the snapshot to use the capacity reserved for backups. */
  readonly isBackup?: boolean
}

/**
 * A `stale` position may omit recent writes. A `linearizable` one covers every write that was applied before the call.
 * A `snapshot` position is also a consistent cut: it covers all or none of each transaction.
 */
export type PositionConsistency = 'stale' | 'linearizable' | 'snapshot'

export interface StreamPosition {
  /** Has the format of a resume token. */
  readonly position: string
  /** The present time on the scale of `Change.dueMs`. */
  readonly clockMs: number
}

export interface ChangesPage {
  /** The position after these changes. */
  readonly position: string
  /** In order for each key. */
  readonly changes: readonly Change[]
}
