/**
 * The public client API, which is the same in-process, over NATS and over HTTP. Keys and values are accepted as UTF-8
 * strings or bytes, and returned as bytes. Calls reject with `FlotillaError`.
 */
// For projects whose `lib` setting lacks `AsyncDisposable`.
/// <reference lib="esnext.disposable" preserve="true" />
import type { FlotillaError } from '../protocol/error-api/index.ts'

import type { Admin } from './admin/types.ts'
import type { Bytes, OwnedBytes, RequestOptions, Signal } from './basic-types.ts'
import type { Schema } from './views/schema.ts'

export type { Bytes, OwnedBytes, RequestOptions, Signal } from './basic-types.ts'

export interface ReadOptions extends RequestOptions {
  /** Defaults to `linearizable`. A `stale` read may be served by any replica and may miss recent writes. */
  readonly consistency?: 'linearizable' | 'stale'
}

export interface RepeatableOptions extends RequestOptions {
  /**
   * 1 to 256 printable ASCII characters. A retry with the same key within ten minutes, from any client, is not applied
   * again and returns the original result. Using the key for a different request rejects with IDEMPOTENCY_KEY_REUSED.
   */
  readonly idempotencyKey?: string
}

export interface FencedOptions {
  /**
   * Write only if the cluster still records this lock as held. Otherwise the call rejects with PRECONDITION_FAILED and
   * the `reason` `lease-lost`. A batch must be atomic, and can then have 1,000 operations. `undefined`, which a failed
   * `tryAcquire` returns, rejects with INVALID_ARGUMENT.
   */
  readonly ifHolding?: Lock
}

export interface WriteOptions extends RepeatableOptions, FencedOptions {
  /** Write only if the key has this revision. 0 means that the key must not exist. Must not be `undefined`. */
  readonly ifRevision?: number
  /** Write only if the key does not exist. Must not be `undefined`. */
  readonly ifAbsent?: boolean
}

export interface PutOptions extends WriteOptions {
  /** Seconds until the key expires, from 1 to 1,000,000,000. A put without a TTL removes any existing one. */
  readonly ttl?: number
  /** Keeps the key's existing TTL. Cannot be combined with `ttl`. */
  readonly keepTtl?: boolean
}

export interface IncrementOptions extends RepeatableOptions, FencedOptions {
  /** Seconds until the key expires. Applies only if the key has no TTL yet. */
  readonly ttl?: number
  /** The lowest allowed result. */
  readonly min?: number
  /** The highest allowed result. */
  readonly max?: number
}

export interface TouchOptions extends RepeatableOptions {
  /** The new TTL in seconds, counted from now. */
  readonly ttl: number
  /** Set the TTL only if the key has this revision. */
  readonly ifRevision?: number
}

export interface LockOptions extends RequestOptions {
  /** Seconds after which the lock expires if its holder stops renewing it, from 1 to 1,000,000,000. */
  readonly ttl: number
  /**
   * Milliseconds to wait while the lock is held or the cluster is unreachable. Defaults to 10,000; 0 tries once, and
   * Infinity waits indefinitely.
   */
  readonly wait?: number
  /** A name for the holder, shown in the key's value and in other clients' errors. */
  readonly holder?: string
}

/** An acquired lock, renewed automatically. It is lost if renewal fails for too long or the client is closed. */
export interface Lock extends AsyncDisposable {
  /**
   * Fencing token; increases with each new holder. Send it with writes to other systems, so that they can reject a
   * holder whose lock expired while it was paused.
   */
  readonly token: number
  /** Aborts when the lock is released or lost. */
  readonly signal: Signal
  /** Whether the lease is still valid. Evaluated on access, so it is correct immediately after a process pause. */
  readonly isHeld: boolean
  /** Releases the lock. Never rejects: it retries for up to 10 seconds, and then in the background. */
  release(): Promise<void>
}

export interface ScanOptions extends ReadOptions {
  readonly prefix?: Bytes
  /** Inclusive. */
  readonly start?: Bytes
  /** Exclusive. */
  readonly end?: Bytes
  readonly reverse?: boolean
  /** The maximum number of entries. Unlimited by default. */
  readonly limit?: number
}

export type CountOptions = Omit<ScanOptions, 'reverse' | 'limit'>

export type DeleteRangeOptions = RepeatableOptions & Pick<ScanOptions, 'prefix' | 'start' | 'end' | 'limit'>

export interface SnapshotOptions extends RequestOptions {
  readonly prefix?: Bytes
  /** Inclusive. */
  readonly start?: Bytes
  /** Exclusive. */
  readonly end?: Bytes
}

export type SnapshotScanOptions = Omit<ScanOptions, 'consistency'>

/**
 * A point-in-time view of a key range. It expires after a minute without reads. Reads reject with SNAPSHOT_LOST after
 * that, or after a store that holds part of it has restarted or needed its disk space.
 */
export interface Snapshot extends AsyncDisposable {
  /** Identifies the snapshot at any gateway, as in `GET /kv?snapshot=ID`. */
  readonly id: string
  /** Returns the value, or undefined if the key did not exist. */
  get(key: Bytes, options?: RequestOptions): Promise<OwnedBytes | undefined>
  /** Returns the values in the order of `keys`. */
  getMany(keys: readonly Bytes[], options?: RequestOptions): Promise<(OwnedBytes | undefined)[]>
  /** Iterates in key order. `expiresIn` is relative to the time of the snapshot. */
  scan(options?: SnapshotScanOptions): AsyncIterableIterator<EntryOf>
  /**
   * See `Client.json`. A snapshot has no input, but `json` can be called on a union with `Client` or `Tx` only if all
   * have the same type parameters.
   */
  json<Value = unknown, _Input = Value>(schema?: Schema<Value, unknown>): SnapshotView<Value>
  text(): SnapshotView<string>
  /**
   * Returns the same snapshot with keys relative to `prefix`. Closing the result leaves this snapshot open.
   * @example
   * const ada = await snapshot.namespace('user/').json().get('1')
   */
  namespace(prefix: Bytes): Snapshot
  /** Releases the snapshot on the stores. */
  close(): Promise<void>
}

export interface EntryOf<Key = OwnedBytes, Value = OwnedBytes> {
  readonly key: Key
  readonly value: Value
  /** Increases with each write to this key. Revisions of different keys are not comparable. */
  readonly revision: number
  /** The remaining TTL in whole seconds; the key does not expire sooner. Absent if it has no TTL. */
  readonly expiresIn?: number
  /** For a stale `getEntry` or `scan`: an upper bound of the age of the data, in milliseconds. */
  readonly stalenessMs?: number
}

export interface WatchOptions extends RequestOptions {
  /** Watches a single key. Cannot be combined with `prefix`, `start` or `end`. */
  readonly key?: Bytes
  readonly prefix?: Bytes
  /** Inclusive. */
  readonly start?: Bytes
  /** Exclusive. */
  readonly end?: Bytes
  /** Resumes after the event with this `token`, which must come from a watch of the same keys. */
  readonly from?: string
  /**
   * First emits a `put` for each existing key, followed by `synced`. If the history is compacted, the watch emits
   * `restart` and repeats the initial scan instead of failing.
   */
  readonly initial?: boolean
  /** Includes previous values. Every write to the watched shards must then read the old value. */
  readonly previous?: boolean
}

export type WatchEvent<Key = OwnedBytes, Value = OwnedBytes> =
  | {
      readonly type: 'put'
      readonly key: Key
      readonly value: Value
      readonly revision: number
      readonly previous?: Value
      readonly token: string
    }
  | {
      readonly type: 'delete'
      readonly key: Key
      readonly revision: number
      readonly previous?: Value
      /** Set if the key was deleted because its TTL expired. */
      readonly expired?: true
      readonly token: string
    }
  | { readonly type: 'progress' | 'synced' | 'restart'; readonly token: string }

export type BatchOperation<Value = Bytes> =
  | {
      readonly op: 'put'
      readonly key: Bytes
      readonly value: Value
      readonly ifRevision?: number
      readonly ifAbsent?: boolean
      /** Seconds until the key expires. */
      readonly ttl?: number
      readonly keepTtl?: boolean
    }
  | {
      readonly op: 'increment'
      readonly key: Bytes
      /** 1 if omitted. Must not be `undefined`. */
      readonly delta?: number
      /** Seconds until the key expires. Applies only if the key has no TTL yet. */
      readonly ttl?: number
      readonly min?: number
      readonly max?: number
    }
  /** `ttl` is the new TTL in seconds. */
  | { readonly op: 'touch'; readonly key: Bytes; readonly ttl: number; readonly ifRevision?: number }
  | { readonly op: 'delete'; readonly key: Bytes; readonly ifRevision?: number; readonly ifAbsent?: boolean }
  | { readonly op: 'get'; readonly key: Bytes }

export type BatchResult<Value = OwnedBytes> =
  | {
      readonly ok: true
      readonly revision?: number
      readonly value?: Value
      readonly found?: boolean
      readonly deleted?: 0 | 1
      /** The result of an increment, which `value` holds as decimal text. */
      readonly number?: number
    }
  | { readonly ok: false; readonly error: FlotillaError }

/** Compares a key's revision (0 if absent), existence or value, or the exact keys and revisions in a range. */
export type TxnCondition =
  | { readonly key: Bytes; readonly revision: number }
  | { readonly key: Bytes; readonly exists: boolean }
  | { readonly key: Bytes; readonly value: Bytes }
  | {
      readonly prefix?: Bytes
      /** Inclusive. */
      readonly start?: Bytes
      /** Exclusive. */
      readonly end?: Bytes
      /** All keys of the range, in ascending order. */
      readonly holds: readonly { readonly key: Bytes; readonly revision: number }[]
    }

export interface TxnRequest {
  /** The conditions, all of which must hold. */
  readonly if?: readonly TxnCondition[]
  readonly then: readonly BatchOperation[]
  readonly else?: readonly BatchOperation[]
}

export interface TxnResult {
  /** Whether the conditions held. If so, `results` belongs to `then`; otherwise to `else`. */
  readonly succeeded: boolean
  readonly results: readonly Extract<BatchResult, { readonly ok: true }>[]
}

export interface TxnOptions extends RepeatableOptions {
  /**
   * With `false`, a cross-shard transaction returns one round earlier, but writes outside the first key's shard may
   * report revision 0.
   */
  readonly revisions?: boolean
}

export interface TransactOptions extends RequestOptions, FencedOptions {
  /** The maximum number of times to run the function. By default, only `timeout` limits the attempts. */
  readonly attempts?: number
}

/** An open transaction. Writes are buffered until commit, and are visible only to its own reads until then. */
export interface Tx {
  get(key: Bytes): Promise<OwnedBytes | undefined>
  /** Returns the values in the order of `keys`. */
  getMany(keys: readonly Bytes[]): Promise<(OwnedBytes | undefined)[]>
  /** Iterates in key order, including the transaction's writes made before the iteration started. */
  scan(
    options?: Pick<ScanOptions, 'prefix' | 'start' | 'end' | 'reverse' | 'limit'>,
  ): AsyncIterableIterator<{ readonly key: OwnedBytes; readonly value: OwnedBytes }>
  put(key: Bytes, value: Bytes, options?: Pick<PutOptions, 'ttl' | 'keepTtl'>): void
  /**
   * Increments the key at commit without adding it to the read set, so other writes to it cause no retry. If the
   * increment fails, the transaction rejects with PRECONDITION_FAILED and `details.key`, and writes nothing. Consecutive
   * increments of a key count as one write. `delta` is 1 if omitted, and must not be `undefined`.
   */
  increment(key: Bytes, delta?: number, options?: Pick<IncrementOptions, 'ttl' | 'min' | 'max'>): void
  del(key: Bytes): void
  /** See `Client.json`. A schema must be synchronous to validate a put. */
  json<Value = unknown, Input = Value>(schema?: Schema<Value, Input>): TxView<Value, Input>
  text(): TxView<string>
  /**
   * Returns the same transaction with keys relative to `prefix`. It shares the reads, writes, limits and commit.
   * @example
   * tx.namespace('user/').json().put('1', { name: 'Ada' })
   */
  namespace(prefix: Bytes): Tx
}

/** A snapshot with string keys and decoded values. */
export interface SnapshotView<Value> {
  get(key: string, options?: RequestOptions): Promise<Value | undefined>
  getMany(keys: readonly string[], options?: RequestOptions): Promise<(Value | undefined)[]>
  scan(options?: SnapshotScanOptions): AsyncIterableIterator<EntryOf<string, Value>>
  /** See `Snapshot.namespace`. */
  namespace(prefix: Bytes): SnapshotView<Value>
}

/** A transaction with string keys and decoded values. */
export interface TxView<Value, Input = Value> extends Pick<Tx, 'del' | 'increment'> {
  get(key: string): Promise<Value | undefined>
  getMany(keys: readonly string[]): Promise<(Value | undefined)[]>
  scan(options?: Parameters<Tx['scan']>[0]): AsyncIterableIterator<{ readonly key: string; readonly value: Value }>
  put(key: string, value: Input, options?: Parameters<Tx['put']>[2]): void
  /** See `Tx.namespace`. */
  namespace(prefix: Bytes): TxView<Value, Input>
}

/** A client with string keys and decoded values. `Input` differs from `Value` if the schema transforms values. */
export interface View<Value, Input = Value>
  extends Pick<Client, 'del' | 'touch' | 'increment' | 'count' | 'deleteRange'> {
  get(key: string, options?: ReadOptions): Promise<Value | undefined>
  getEntry(key: string, options?: ReadOptions): Promise<EntryOf<string, Value> | undefined>
  getMany(keys: readonly string[], options?: ReadOptions): Promise<(Value | undefined)[]>
  put(key: string, value: Input, options?: PutOptions): Promise<{ readonly revision: number }>
  scan(options?: ScanOptions): AsyncIterableIterator<EntryOf<string, Value>>
  keys(options?: ScanOptions): AsyncIterableIterator<string>
  watch(options?: WatchOptions): AsyncIterableIterator<WatchEvent<string, Value>>
  batch(
    operations: readonly BatchOperation<Input>[],
    options?: Parameters<Client['batch']>[1],
  ): Promise<BatchResult<Value>[]>
  transact<T>(run: (tx: TxView<Value, Input>) => Promise<T>, options?: TransactOptions): Promise<T>
}

/** An application state machine; see `defineMachine`. Commands and results are JSON values. */
export interface Machine<Command = unknown, Result = unknown> {
  /** 1 to 64 letters, digits, `.`, `_` and `-`. */
  readonly name: string
  /**
   * Evaluates a command for the instance `key`. Throwing rejects the command and discards its writes. The function may
   * run more than once for a command, so it must have no effects outside `tx`. It need not be deterministic.
   */
  apply(tx: Tx, key: string, command: Command): Result | Promise<Result>
  /** The time limit of `apply` in milliseconds, excluding reads. Defaults to 1,000, and is at most 30,000. */
  readonly timeout?: number
}

export type AnyMachine = Machine<never, unknown>

export interface Client extends AsyncDisposable {
  /**
   * Returns the value, or undefined if the key does not exist.
   * @example
   * const value = await db.get('user/1')
   */
  get(key: Bytes, options?: ReadOptions): Promise<OwnedBytes | undefined>
  /**
   * Returns the value with its revision and remaining TTL, or undefined if the key does not exist.
   * @example
   * const entry = await db.getEntry('user/1')
   * await db.put('user/1', 'Ada', { ifRevision: entry?.revision ?? 0 })
   */
  getEntry(key: Bytes, options?: ReadOptions): Promise<EntryOf | undefined>
  /**
   * Returns the values of up to 1,000 keys, in order. Each read is linearizable, but together they are not a snapshot.
   * @example
   * const [ada, grace] = await db.getMany(['user/1', 'user/2'])
   */
  getMany(keys: readonly Bytes[], options?: ReadOptions): Promise<(OwnedBytes | undefined)[]>
  /**
   * Writes a value of up to 1 MiB under a key of up to 4 KiB. Rejects with PRECONDITION_FAILED, and the current
   * `revision`, if a condition fails.
   * @example
   * const { revision } = await db.put('session/7', 'Ada', { ifAbsent: true, ttl: 60 })
   */
  put(key: Bytes, value: Bytes, options?: PutOptions): Promise<{ readonly revision: number }>
  /**
   * Atomically adds `delta` to a decimal safe integer and returns the new value. `delta` is 1 if omitted, and must not
   * be `undefined`. A missing key counts as 0, and an existing TTL is kept. Rejects with PRECONDITION_FAILED and the
   * `reason` `not-an-integer` or `out-of-range`, without changing the key.
   * @example
   * const requests = await db.increment('rate/ada', 1, { ttl: 60 })
   */
  increment(key: Bytes, delta?: number, options?: IncrementOptions): Promise<number>
  /**
   * Sets a new TTL without changing the value or revision. Returns false if the key does not exist.
   * @example
   * await db.touch('session/7', { ttl: 60 })
   */
  touch(key: Bytes, options: TouchOptions): Promise<boolean>
  /**
   * Deletes a key and returns whether it existed.
   * @example
   * const existed = await db.del('user/1')
   */
  del(key: Bytes, options?: WriteOptions): Promise<boolean>
  /**
   * Runs up to 1,000 operations, with up to 4 MiB of keys and values, and returns one result for each. With `atomic`,
   * all or none are applied, even across shards, and the limit is 50,000 operations, of which 1,000 may be gets.
   * @example
   * await db.batch([{ op: 'put', key: 'new', value: 'x' }, { op: 'delete', key: 'old' }], { atomic: true })
   */
  batch(
    operations: readonly BatchOperation[],
    options?: RepeatableOptions & FencedOptions & { readonly atomic?: boolean },
  ): Promise<BatchResult[]>
  /**
   * Runs an optimistic, serializable transaction, which may span up to 64 shards, and returns the result of `run`.
   * Reads are validated at commit. On a conflict `run` is retried, so it must have no side effects.
   *
   * Rejects with TRANSACTION_CONFLICT if conflicts use up `timeout` or `attempts`, or with the error that `run` throws.
   * Nothing is written in either case.
   * @example
   * await db.transact(async (tx) => {
   *   const job = await tx.get('todo/1')
   *   if (job === undefined) return
   *   tx.put('done/1', job)
   *   tx.del('todo/1')
   * })
   */
  transact<T>(run: (tx: Tx) => Promise<T>, options?: TransactOptions): Promise<T>
  /**
   * Atomically evaluates the conditions and runs `then` if all hold, or `else` otherwise.
   * @example
   * const { succeeded } = await db.txn({
   *   if: [{ key: 'state', value: 'open' }],
   *   then: [{ op: 'put', key: 'state', value: 'closed' }],
   * })
   */
  txn(request: TxnRequest, options?: TxnOptions): Promise<TxnResult>
  /**
   * Acquires the lock stored under `key`. Waiters are served in arrival order. Rejects with PRECONDITION_FAILED if it is
   * still held after `wait`. `signal` and `timeout` apply only to the acquisition.
   * @example
   * await using lock = await db.lock('locks/report', { ttl: 10 })
   * await buildReport({ signal: lock.signal })
   */
  lock(key: Bytes, options: LockOptions): Promise<Lock>
  /**
   * Iterates over a range in key order. Each page is linearizable, but the scan as a whole is not a snapshot.
   * @example
   * for await (const { key, value } of db.scan({ prefix: 'user/', limit: 10 })) console.log(key, value)
   */
  scan(options?: ScanOptions): AsyncIterableIterator<EntryOf>
  /**
   * Like `scan`, but returns only the keys and transfers no values.
   * @example
   * for await (const key of db.keys({ prefix: 'user/' })) console.log(key)
   */
  keys(options?: ScanOptions): AsyncIterableIterator<OwnedBytes>
  /**
   * Counts the keys of a range on the stores. As with `scan`, the result is not a snapshot, and `timeout` applies to
   * each page.
   * @example
   * const users = await db.count({ prefix: 'user/' })
   */
  count(options?: CountOptions): Promise<number>
  /**
   * Deletes a range of any size in key order and returns the number of keys deleted. It is not atomic, and `timeout`
   * applies to each step; use `signal` to limit the whole call. Requires `prefix`, `start` or `end`, none of
   * which may be empty or `undefined`. `start: '\0'` deletes all keys. `limit` requires an `idempotencyKey`.
   * @example
   * const deleted = await db.deleteRange({ prefix: 'session/' })
   */
  deleteRange(options: DeleteRangeOptions): Promise<number>
  /**
   * Takes a point-in-time snapshot of a range, by default of all keys. If it contains a write, it contains every write
   * acknowledged before that one began. Taking it delays writes by a few milliseconds; reading it does not block them.
   * Close it promptly, because a store keeps at most 1,024.
   * @example
   * await using snapshot = await db.snapshot({ prefix: 'account/' })
   * const [a, b] = await snapshot.getMany(['account/a', 'account/b'])
   */
  snapshot(options?: SnapshotOptions): Promise<Snapshot>
  /**
   * Delivers every change of each key once and in order, across splits, merges, moves and single-store restarts.
   *
   * The watch starts at the first step of the iteration, within `timeout`, and ends with it. Every write after the
   * first `progress` event is delivered. An idle watch receives `progress` at least every 10 s. Rejects with
   * WATCH_COMPACTED if the history after `from` is no longer retained.
   * @example
   * for await (const event of db.watch({ prefix: 'order/' })) {
   *   if (event.type === 'put') console.log(event.key, event.value)
   * }
   */
  watch(options?: WatchOptions): AsyncIterableIterator<WatchEvent>
  /**
   * Runs a command on the instance `key` of a state machine, and returns its result. A machine that returns nothing
   * yields null. Rejects with COMMAND_REJECTED if the machine throws, and with MACHINE_NOT_FOUND if no store has it.
   * @example
   * const { left } = await db.execute(stock, 'stock/anchor', { reserve: 2 }, { idempotencyKey: orderId })
   */
  execute<Command = unknown, Result = unknown>(
    machine: Machine<Command, Result> | string,
    key: string,
    command: Command,
    options?: RepeatableOptions,
  ): Promise<Result>
  /**
   * Returns a view with string keys and JSON values. An optional Standard Schema validator checks writes, which reject
   * with INVALID_ARGUMENT, and reads, which reject with INVALID_VALUE.
   * @example
   * const users = db.json<{ name: string }>()
   * await users.put('user/1', { name: 'Ada' })
   */
  json<Value = unknown, Input = Value>(schema?: Schema<Value, Input>): View<Value, Input>
  /**
   * Returns a view with string keys and values. Reading data that is not UTF-8 rejects with INVALID_VALUE.
   * @example
   * const greeting = await db.text().get('greeting')
   */
  text(): View<string>
  /**
   * Returns a client whose keys are relative to `prefix`. Closing it ends its watches and releases its locks, and leaves
   * this client open.
   * @example
   * const tenant = db.namespace('tenant/7/')
   * await tenant.put('plan', 'free')
   */
  namespace(prefix: Bytes): Client
  /** Cluster status and placement changes. Over HTTP, changes require a token with the `admin` role. */
  readonly admin: Admin
  /** Ends all watches and stops renewing locks. Later calls reject with CLOSED. */
  close(): Promise<void>
}
