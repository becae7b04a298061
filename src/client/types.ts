/**
 * The public client: the same interface whether the data is in this process, behind NATS or behind HTTP. Keys and values are text
 * (taken as UTF-8) or bytes going in, always bytes coming out. Every rejection is a FlotillaError.
 */
// For programs whose own settings do not know `AsyncDisposable`.
/// <reference lib="esnext.disposable" preserve="true" />
import type { FlotillaError } from '../protocol/index.ts'

export type Bytes = string | Uint8Array

/** The global `AbortSignal`, spelled so that programs compile that have neither the types of Node nor those of browsers. */
export type Signal = typeof globalThis extends { AbortSignal: { prototype: infer Known } } ? Known : never

export interface RequestOptions {
  readonly signal?: Signal
  /** Milliseconds, 1 to 60,000; 10,000 when absent. */
  readonly timeout?: number
  /** Of the caller's span (W3C Trace Context): where the cluster traces, what it does for this request becomes a part of that trace. Ignored when it is malformed. */
  readonly traceparent?: string
}

export interface ReadOptions extends RequestOptions {
  /** `stale` reads any replica, without asking the leader. */
  readonly consistency?: 'linearizable' | 'stale'
}

export interface RepeatableOptions extends RequestOptions {
  /**
   * A name for this request, 1 to 256 printable ASCII characters. Asked again with the same one within ten minutes, by whatever client, it happens once and is answered like the first time. The same name on another
   * request rejects with IDEMPOTENCY_KEY_REUSED.
   */
  readonly idempotencyKey?: string
}

export interface WriteOptions extends RepeatableOptions {
  /** The write happens only if the key's revision is this one; 0 is that of a key that does not exist. */
  readonly ifRevision?: number
  /** The write happens only if the key does not exist. */
  readonly ifAbsent?: boolean
}

export interface PutOptions extends WriteOptions {
  /** Seconds after which the key goes by itself, 1 to 1,000,000,000. Without it the key stays, also one that had a lifetime before. */
  readonly ttl?: number
}

export interface TouchOptions extends RepeatableOptions {
  /** Seconds from now on. */
  readonly ttl: number
  /** Only if the key's revision is this one: it is what you have written, and not what somebody else has since. */
  readonly ifRevision?: number
}

export interface LockOptions extends RequestOptions {
  /** Seconds after which others can have the lock when its holder dies, 1 to 1,000,000,000. */
  readonly ttl: number
  /** Milliseconds to wait while somebody else has the lock, or the cluster cannot be asked; 10,000 when absent, 0 tries once, Infinity waits for ever. */
  readonly wait?: number
  /** Who you are, for people. */
  readonly holder?: string
}

/** A lock that this client has taken. It ends by itself where it cannot be extended, and when the client is closed. */
export interface Lock extends AsyncDisposable {
  /** Larger for each later holder: a system that refuses smaller ones cannot be spoiled by a holder that stood still. */
  readonly token: number
  /** Aborts when the lock is lost, before anybody else can have it, and when it is released. */
  readonly signal: Signal
  /** The same as of this very moment, also in a process that has just stood still. */
  readonly isHeld: boolean
  /** Lets others have it. Never rejects. */
  release(): Promise<void>
}

export interface ScanOptions extends ReadOptions {
  readonly prefix?: Bytes
  /** Inclusive. */
  readonly start?: Bytes
  /** Exclusive. */
  readonly end?: Bytes
  readonly reverse?: boolean
  /** At most this many records; all of the range when absent. */
  readonly limit?: number
}

export interface SnapshotOptions extends RequestOptions {
  readonly prefix?: Bytes
  /** Inclusive. */
  readonly start?: Bytes
  /** Exclusive. */
  readonly end?: Bytes
}

export type SnapshotScanOptions = Omit<ScanOptions, 'consistency'>

/**
 * Keys as they all were at one moment, whatever is written since. It is given up when nobody has read it for a minute; a read rejects with SNAPSHOT_LOST then, and when a store that has a part of it was
 * restarted.
 */
export interface Snapshot extends AsyncDisposable {
  /** By which `GET /kv?snapshot=` reads it, through every gateway. */
  readonly id: string
  /** The value, undefined when there was none. */
  get(key: Bytes, options?: RequestOptions): Promise<Uint8Array | undefined>
  /** In the order of the keys. */
  getMany(keys: readonly Bytes[], options?: RequestOptions): Promise<(Uint8Array | undefined)[]>
  /** Records in key order. `expiresIn` counts from the moment of the snapshot. */
  scan(options?: SnapshotScanOptions): AsyncIterableIterator<EntryOf>
  /** Lets the stores forget it. */
  close(): Promise<void>
}

export interface EntryOf {
  readonly key: Uint8Array
  readonly value: Uint8Array
  /** Grows with each write of this key; not comparable between keys. */
  readonly revision: number
  /** Whole seconds after which the key goes by itself, not sooner; absent for keys that stay. */
  readonly expiresIn?: number
}

export interface WatchOptions extends RequestOptions {
  /** Only this key. */
  readonly key?: Bytes
  readonly prefix?: Bytes
  /** Inclusive. */
  readonly start?: Bytes
  /** Exclusive. */
  readonly end?: Bytes
  /** The `token` of an earlier event of a watch of the same keys: this one goes on behind it. */
  readonly from?: string
  /** First a `put` for each key that is there, then `synced`, then what changes. Where the past is gone, the watch says `restart` and begins again by itself. */
  readonly initial?: boolean
  /** Changes bring what was there before. Every write of these shards then has to read it. */
  readonly previous?: boolean
}

export type WatchEvent =
  | {
      readonly type: 'put'
      readonly key: Uint8Array
      readonly value: Uint8Array
      readonly revision: number
      readonly previous?: Uint8Array
      readonly token: string
    }
  | {
      readonly type: 'delete'
      readonly key: Uint8Array
      readonly revision: number
      readonly previous?: Uint8Array
      /** It was due, and nobody deleted it. */
      readonly expired?: true
      readonly token: string
    }
  | { readonly type: 'progress' | 'synced' | 'restart'; readonly token: string }

export type BatchOperation =
  | {
      readonly op: 'put'
      readonly key: Bytes
      readonly value: Bytes
      readonly ifRevision?: number
      readonly ifAbsent?: boolean
      readonly ttl?: number
    }
  | { readonly op: 'touch'; readonly key: Bytes; readonly ttl: number; readonly ifRevision?: number }
  | { readonly op: 'delete'; readonly key: Bytes; readonly ifRevision?: number; readonly ifAbsent?: boolean }
  | { readonly op: 'get'; readonly key: Bytes }

export type BatchResult =
  | {
      readonly ok: true
      readonly revision?: number
      readonly value?: Uint8Array
      readonly found?: boolean
      readonly deleted?: 0 | 1
    }
  | { readonly ok: false; readonly error: FlotillaError }

/** What must hold: the revision of a key (0: it does not exist), whether it exists, its value; or what a range holds, as a scan has found it. */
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
      /** All keys of the range, in their order. */
      readonly holds: readonly { readonly key: Bytes; readonly revision: number }[]
    }

export interface TxnRequest {
  /** All of them must hold. */
  readonly if?: readonly TxnCondition[]
  readonly then: readonly BatchOperation[]
  readonly else?: readonly BatchOperation[]
}

export interface TxnResult {
  /** Whether the conditions held: then `results` are those of `then`, otherwise those of `else`. */
  readonly succeeded: boolean
  readonly results: readonly Extract<BatchResult, { readonly ok: true }>[]
}

export interface TxnOptions extends RepeatableOptions {
  /** `false`: over several shards the answer comes a round earlier, and writes in other shards than the first key's may have revision 0. */
  readonly revisions?: boolean
}

export interface TransactOptions extends RequestOptions {
  /** How often the function runs at most; 10 when absent. `timeout` is for all attempts together. */
  readonly attempts?: number
}

/** What a transaction can do. Reads see what it has written itself; nobody else sees that before the end. */
export interface Tx {
  get(key: Bytes): Promise<Uint8Array | undefined>
  /** In the order of the keys. */
  getMany(keys: readonly Bytes[]): Promise<(Uint8Array | undefined)[]>
  /** In key order. It sees what the transaction had written when the loop began. */
  scan(
    options?: Pick<ScanOptions, 'prefix' | 'start' | 'end' | 'reverse' | 'limit'>,
  ): AsyncIterableIterator<{ readonly key: Uint8Array; readonly value: Uint8Array }>
  put(key: Bytes, value: Bytes, options?: { readonly ttl?: number }): void
  del(key: Bytes): void
}

export interface Client extends AsyncDisposable {
  /** The value, undefined when the key does not exist. */
  get(key: Bytes, options?: ReadOptions): Promise<Uint8Array | undefined>
  /** The value with its revision. */
  getEntry(key: Bytes, options?: ReadOptions): Promise<EntryOf | undefined>
  /** Values in the order of the keys. Each is linearizable; together they are not one snapshot. */
  getMany(keys: readonly Bytes[], options?: ReadOptions): Promise<(Uint8Array | undefined)[]>
  /** Rejects with PRECONDITION_FAILED (and the current `revision`) when the condition does not hold. */
  put(key: Bytes, value: Bytes, options?: PutOptions): Promise<{ readonly revision: number }>
  /** Gives the key another lifetime and leaves its value and revision as they are. False when it does not exist. */
  touch(key: Bytes, options: TouchOptions): Promise<boolean>
  /** Whether the key existed. */
  del(key: Bytes, options?: WriteOptions): Promise<boolean>
  /** One result per operation, in order. `atomic`: all or nothing, within one shard. */
  batch(
    operations: readonly BatchOperation[],
    options?: RepeatableOptions & { readonly atomic?: boolean },
  ): Promise<BatchResult[]>
  /**
   * Runs `run` and writes what it has written, all at one moment at which everything that it had read was still so. Otherwise it runs again: it must have no other effects. What it returns is the answer.
   * Rejects with TRANSACTION_CONFLICT when others were faster each time, and with whatever `run` throws: then nothing is written. The keys must lie in one shard.
   */
  transact<T>(run: (tx: Tx) => Promise<T>, options?: TransactOptions): Promise<T>
  /** Does the operations of `then` if all conditions hold, and otherwise those of `else`: all of it at one moment, and all or nothing. */
  txn(request: TxnRequest, options?: TxnOptions): Promise<TxnResult>
  /**
   * Takes the lock with this name, which is a key of its own. Rejects with PRECONDITION_FAILED when somebody else has it for longer than `wait`. The options `signal` and `timeout` concern
   * the waiting.
   */
  lock(key: Bytes, options: LockOptions): Promise<Lock>
  /** Records in key order, fetched page by page: each page is linearizable, the whole is not one snapshot. */
  scan(options?: ScanOptions): AsyncIterableIterator<EntryOf>
  /**
   * All keys of a range at one moment, across shards; without options all that there are. A reader that sees a write in it sees everything that was acknowledged before that write began. Writes to
   * these shards take some milliseconds longer while it is being taken, and none is slower while it is read. Close it: stores keep eight at a time.
   */
  snapshot(options?: SnapshotOptions): Promise<Snapshot>
  /**
   * For each key every change, in order, once, through splits, merges, moves and restarts of single stores, until the loop over it ends. It begins with the first step of that loop,
   * and says `progress` as soon as it hears of everything: what is written from then on is told. A quiet watch says so again at least every 10 s. `timeout` is how long it may take to begin.
   * Rejects with WATCH_COMPACTED where the history after `from` is gone.
   */
  watch(options?: WatchOptions): AsyncIterableIterator<WatchEvent>
  close(): Promise<void>
}
