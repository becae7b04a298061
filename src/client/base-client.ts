/** The implementation of `Client`. It validates arguments and adds locks and transactions on top of a `Backend`. */

import { Cancellation, EMPTY_BYTES, type KeyRange, LIMITS, present } from '../base/index.ts'
import type { KvOperation } from '../machine/index.ts'
import type { TurnRequest } from '../protocol/calls/index.ts'
import { isQuery, isWaiting } from '../protocol/coordination/index.ts'
import { clusterReplaced, FlotillaError, isClusterReplaced } from '../protocol/error-api/index.ts'
import { type Admin, AdminApi } from './admin/index.ts'
import {
  clientClosed,
  invalidArgument,
  requireBound,
  toKey,
  toList,
  toOneRange,
  toRange,
  toWatchedRange,
} from './arguments.ts'
import type { Backend, CallContext, OpenBackend, Reader, SnapshotReader } from './backend.ts'
import { leaseLost, leaseOf } from './internals.ts'
import { CLIENT_SCOPE, type ClientScope } from './locking/client-scope.ts'
import type { SendOperation } from './locking/leader-operations.ts'
import { Locks } from './locking/locks.ts'
import { checkInstanceKey, toJsonText, toMachineName } from './machines.ts'
import { isReplayable, toCondition, toDelta, toIncrement, toOperations, toPut, toTtl } from './operations.ts'
import { type Call, rejectConditions, throwIfAborted, toCallOptions } from './options.ts'
import type { TxClient } from './transactions.ts'
import { type ClientWorld, transact } from './transactions.ts'
import { hasRevisionCondition, supportsIdempotencyKey, toTxn } from './txn.ts'
import type {
  BatchOperation,
  BatchResult,
  Bytes,
  Client,
  CountOptions,
  DeleteRangeOptions,
  EntryOf,
  Lock,
  LockOptions,
  Machine,
  OwnedBytes,
  PutOptions,
  ReadOptions,
  RepeatableOptions,
  ScanOptions,
  Snapshot,
  SnapshotOptions,
  TouchOptions,
  TransactOptions,
  Tx,
  TxnOptions,
  TxnRequest,
  TxnResult,
  View,
  WatchEvent,
  WatchOptions,
  WriteOptions,
} from './types.ts'
import { jsonCodec, TEXT } from './views/codecs.ts'
import { KeyPrefix } from './views/key-prefix.ts'
import { createNamespace, type Execute } from './views/namespace.ts'
import type { Schema } from './views/schema.ts'
import { snapshotClosed, withViews } from './views/snapshot-views.ts'
import { clientView } from './views/typed-views.ts'

export interface BaseClientOptions {
  /** Required for `lock` and `transact`. */
  readonly world?: ClientWorld | undefined
  /** Generates an idempotency key for each write that has none. */
  readonly newKey?: (() => string) | undefined
  /** Gives an attempt id, instead of a generated key, to a write whose results cannot be replayed. */
  readonly identifiesAttempts?: boolean
  /** Returns the error for calls on a client that has closed itself, if it has. */
  readonly failure?: (() => Error | undefined) | undefined
}

/**
 * Whether a call may move to a cluster that has replaced its own. A `read` may, and so may a `write` that had no effect.
 * A `bound` call carries a revision or lease, which could recur in the new cluster.
 */
type CallKind = 'read' | 'write' | 'bound'

export class BaseClient implements Client {
  readonly admin: Admin = new AdminApi(async (request) => {
    this.#checkOpen()
    return await this.#backend.admin(request)
  })
  #backend: Backend
  readonly #world: ClientWorld | undefined
  #locks: Locks | undefined
  readonly #newKey: (() => string) | undefined
  readonly #identifiesAttempts: boolean
  readonly #failure: BaseClientOptions['failure']
  readonly #closed = new Cancellation()
  #closing: Promise<void> | undefined

  constructor(open: OpenBackend, { world, newKey, identifiesAttempts = false, failure }: BaseClientOptions) {
    this.#failure = failure
    this.#backend = open((successor) => {
      this.#backend = successor
      this.#locks?.clusterReplaced()
    })
    this.#newKey = newKey
    this.#identifiesAttempts = identifiesAttempts
    this.#world = world
  }

  async get(key: Bytes, options: ReadOptions = {}): Promise<OwnedBytes | undefined> {
    const call = this.#begin('get', options)
    return await this.#send('read', call, (backend, own) => backend.get(toKey(key), own))
  }

  async getEntry(key: Bytes, options: ReadOptions = {}): Promise<EntryOf | undefined> {
    const call = this.#begin('getEntry', options)
    return await this.#send('read', call, (backend, own) => backend.getEntry(toKey(key), own))
  }

  async getMany(keys: readonly Bytes[], options: ReadOptions = {}): Promise<(OwnedBytes | undefined)[]> {
    return await this.#send('read', this.#begin('getMany', options), (backend, own) => getMany(backend, keys, own))
  }

  async put(key: Bytes, value: Bytes, options: PutOptions = {}): Promise<{ readonly revision: number }> {
    const call = this.#begin('put', options, true)
    const put = toPut(key, value, options)
    if (options.ifHolding === undefined)
      return await this.#send(writeKind([put]), call, (backend, own) => backend.put(put, own))
    return { revision: present((await this.#fenced([put], options.ifHolding, call))[0]?.revision, 'a revision') }
  }

  async increment(...[key, ...rest]: Parameters<Client['increment']>): Promise<number> {
    const [, options = {}] = rest
    const call = this.#begin('increment', options, true)
    const increment = toIncrement(key, toDelta(rest), options)
    if (options.ifHolding === undefined)
      return await this.#send('write', call, (backend, own) => backend.increment(increment, own))
    return present((await this.#fenced([increment], options.ifHolding, call))[0]?.number, 'a sum')
  }

  async touch(key: Bytes, options: TouchOptions): Promise<boolean> {
    const call = this.#begin('touch', options, true)
    const touch = {
      kind: 'touch',
      key: toKey(key),
      ttlSeconds: toTtl(options),
      condition: toCondition(options),
    } as const
    return await this.#send(writeKind([touch]), call, (backend, own) => backend.touch(touch, own))
  }

  async del(key: Bytes, options: WriteOptions = {}): Promise<boolean> {
    const call = this.#begin('del', options, true)
    const deletion = { kind: 'delete', key: toKey(key), condition: toCondition(options) } as const
    if (options.ifHolding === undefined)
      return await this.#send(writeKind([deletion]), call, (backend, own) => backend.delete(deletion, own))
    return (await this.#fenced([deletion], options.ifHolding, call))[0]?.deleted === 1
  }

  async batch(
    operations: readonly BatchOperation[],
    options: Parameters<Client['batch']>[1] = {},
  ): Promise<BatchResult[]> {
    const call = this.#begin('batch', options, true)
    const { atomic = false, idempotencyKey, ifHolding } = options
    const parsed = toOperations(operations, atomic && ifHolding === undefined)
    if (ifHolding !== undefined) {
      if (!atomic) throw invalidArgument('a batch with ifHolding must be atomic')
      const isKeyed = parsed.length > 0 && isReplayable(parsed, true)
      return [...(await this.#fenced(parsed, ifHolding, isKeyed ? call : { ...call, idempotencyKey }))]
    }
    const keepsKey = !this.#identifiesAttempts || isReplayable(parsed, atomic)
    const context = keepsKey ? call : { ...call, idempotencyKey }
    return await this.#send(writeKind(parsed), context, (backend, own) => backend.batch(parsed, atomic, own))
  }

  txn(request: TxnRequest, options?: TxnOptions): Promise<TxnResult> {
    return this.#txn(request, options)
  }

  async #txn(request: TxnRequest, options: TxnOptions = {}, turn?: TurnRequest): Promise<TxnResult> {
    this.#checkOpen()
    const parsed = toTxn(request)
    const call = this.#begin('txn', options, supportsIdempotencyKey(parsed))
    const isBound = turn !== undefined
    const kind =
      isBound || hasRevisionCondition(parsed) ? 'bound' : writeKind([...parsed.whenTrue, ...parsed.whenFalse])
    return await this.#send(kind, call, (backend, own) =>
      backend.txn(parsed, { revisions: options.revisions, turn }, own),
    )
  }

  async transact<T>(run: (tx: Tx) => Promise<T>, options: TransactOptions = {}): Promise<T> {
    this.#checkOpen()
    const backend = this.#backend
    const client: TxClient = {
      batch: this.batch.bind(this),
      scan: this.scan.bind(this),
      // The revisions that it has read could recur in another cluster.
      txn: (...call) =>
        backend === this.#backend ? this.#txn(...call) : Promise.reject(new FlotillaError(clusterReplaced())),
    }
    return await transact(client, present(this.#world, 'the clock of this client'), run, options, this.#closed)
  }

  scan(options: ScanOptions = {}): AsyncIterableIterator<EntryOf> {
    return scan(this.#scanner, options, () => this.#begin('scan', options))
  }

  async *keys(options: ScanOptions = {}): AsyncIterableIterator<OwnedBytes> {
    for await (const { key } of scan(this.#scanner, options, () => this.#begin('keys', options), true)) yield key
  }

  readonly #scanner = { scan: this.#scanPages.bind(this) }

  /** A scan moves to a new cluster only before its first page. */
  async *#scanPages(...request: Parameters<Reader['scan']>): ReturnType<Reader['scan']> {
    let hasPages = false
    try {
      for await (const page of this.#backend.scan(...request)) {
        hasPages = true
        yield page
      }
    } catch (error) {
      if (hasPages || !isClusterReplaced(error)) throw error
      yield* this.#backend.scan(...request)
    }
  }

  async count(options: CountOptions = {}): Promise<number> {
    const call = this.#begin('count', options)
    return await this.#send('read', call, (backend, own) => backend.count(toRange(options), own))
  }

  async deleteRange(options: DeleteRangeOptions, extra?: never): Promise<number> {
    const call = this.#begin('deleteRange', options, true)
    rejectConditions('deleteRange', extra)
    const { start, end } = toRange(requireBound(options))
    // Gateways require a non-empty bound, and the zero byte is the lowest key.
    const range = { start: start || '\0', end, limit: toDeleteLimit(options) }
    if (range.limit === 0) return 0
    return await this.#send('write', call, (backend, own) => backend.deleteRange(range, own))
  }

  async snapshot(options: SnapshotOptions = {}): Promise<Snapshot> {
    const call = this.#begin('snapshot', options)
    const range = toOneRange(options)
    return this.#snapshotOf(await this.#send('read', call, (backend, own) => backend.snapshot(range, own)), range)
  }

  watch(options: WatchOptions = {}): AsyncIterableIterator<WatchEvent> {
    return this.#backend.watch(() => {
      const call = this.#begin('watch', options)
      const { from, initial = false, previous = false } = options
      return [{ ...toWatchedRange(options), from, initial, previous }, call]
    })
  }

  async lock(key: Bytes, options: LockOptions): Promise<Lock> {
    return await this[CLIENT_SCOPE]().locks.take(key, options)
  }

  readonly [CLIENT_SCOPE] = (): ClientScope => {
    this.#checkOpen()
    const world = present(this.#world, 'the clock of this client')
    this.#locks ??= new Locks(this, world, this.#coordinate)
    return {
      namespace: EMPTY_BYTES,
      world,
      locks: this.#locks,
      getEntries: async (keys, options) =>
        await this.#send('read', this.#begin('getMany', options), (backend, own) => backend.getEntries(keys, own)),
      scanAtOnce: async (options) => {
        const call = this.#begin('scan', options)
        const { reverse = false, limit = Number.POSITIVE_INFINITY } = options
        const range = { ...toRange(options), reverse, limit }
        return await this.#send('read', call, (backend, own) => backend.scanAtOnce(range, own))
      },
      lookUp: async (request, options = {}) =>
        await this.#send('read', this.#begin('getMany', options), (backend, own) => backend.lookUp(request, own)),
      cachedShard: (key) => this.#backend.cachedShard(key),
      track: (options, acquire) => acquire(options),
    }
  }

  readonly #coordinate: SendOperation = async (name, target, fields, options) => {
    // Closing the client withdraws its waiters.
    const isWithdrawal = name.endsWith('/abandon')
    if (!isWithdrawal) this.#checkOpen()
    const takesKey = name.startsWith('queues/') && !isWithdrawal && !isWaiting(name) && !isQuery(name)
    const call = this.#contextOf('execute', options, takesKey)
    const kind = name === 'queues/push' ? 'write' : 'bound'
    const first = this.#backend
    const result = await this.#send(kind, call, (backend, own) => backend.coordinate(name, target, fields, own))
    // A lock or job from a cluster that the client has left must not count as held in the new one.
    if (first !== this.#backend && isWaiting(name)) throw new FlotillaError(clusterReplaced())
    return result
  }

  async #fenced(whenTrue: readonly KvOperation[], lock: Lock, call: CallContext): Promise<TxnResult['results']> {
    const { key, revision } = leaseOf(lock)
    const conditions = [{ kind: 'revision', key: toKey(key), revision } as const]
    const { succeeded, results } = await this.#backend.txn({ conditions, whenTrue, whenFalse: [] }, {}, call)
    if (!succeeded) throw leaseLost()
    return results
  }

  execute<Command, Result>(
    machine: Machine<Command, Result> | string,
    key: string,
    command: Command,
    options?: RepeatableOptions,
  ): Promise<Result> {
    return this.#execute(EMPTY_BYTES, machine, key, command, options) as Promise<Result>
  }

  readonly #execute: Execute = async (namespace, machine, key, command, options = {}) => {
    const call = this.#begin('execute', options, true)
    checkInstanceKey(key)
    const request = {
      machine: toMachineName(machine),
      key: toKey(new KeyPrefix(namespace).key(key)),
      command: toJsonText(command ?? null, 'a command'),
      namespaceBytes: namespace.length,
      prefixes: [],
    }
    return await this.#send('write', call, (backend, own) => backend.execute(request, own))
  }

  json<Value, Input = Value>(schema?: Schema<Value, Input>): View<Value, Input> {
    return clientView(this, jsonCodec(schema))
  }

  text(): View<string> {
    return clientView(this, TEXT)
  }

  namespace(prefix: Bytes): Client {
    return createNamespace(this, this.#execute, prefix)
  }

  close(): Promise<void> {
    this.#closing ??= this.#locks?.close()?.then(() => this.#backend.close()) ?? this.#backend.close()
    this.#closed.abort()
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #snapshotOf(reader: SnapshotReader, range: KeyRange): Snapshot {
    let closing: Promise<void> | undefined
    const begin = (name: Call, options: ReadOptions): CallContext => {
      if (closing !== undefined) throw snapshotClosed()
      return this.#begin(name, options)
    }
    const close = (): Promise<void> => {
      closing ??= reader.close()
      return closing
    }
    const basic: Parameters<typeof withViews>[1] = {
      id: reader.id,
      get: async (key, options = {}) => (await getMany(reader, [key], begin('get', options)))[0],
      getMany: async (keys, options = {}) => await getMany(reader, keys, begin('getMany', options)),
      scan: (options = {}) => scan(reader, options, () => begin('scan', options)),
      close,
    }
    return withViews(range, basic, {
      owner: this.#world,
      lookUp: async (request, options = {}) => await reader.lookUp(request, begin('getMany', options)),
    })
  }

  #begin(name: Call, options: ReadOptions & RepeatableOptions, takesKey = false): CallContext {
    this.#checkOpen()
    return this.#contextOf(name, options, takesKey)
  }

  #contextOf(name: Call, options: ReadOptions & RepeatableOptions, takesKey: boolean): CallContext {
    const limits = toCallOptions(name, options)
    const {
      traceparent,
      consistency = 'linearizable',
      idempotencyKey = takesKey ? this.#newKey?.() : undefined,
    } = options
    return {
      limits,
      traceparent,
      consistency,
      idempotencyKey,
      hasCallerKey: options.idempotencyKey !== undefined,
    }
  }

  /** If the call's cluster turns out to be replaced and its kind allows it, repeats it in the remaining time. */
  async #send<T>(
    kind: CallKind,
    call: CallContext,
    send: (backend: Backend, call: CallContext) => Promise<T>,
  ): Promise<T> {
    const backend = this.#backend
    const { timeoutMs } = call.limits
    const clock = timeoutMs === undefined ? undefined : this.#world?.clock
    const startedMs = clock?.nowMs() ?? 0
    try {
      return await send(backend, call)
    } catch (error) {
      if (kind === 'bound' || !isClusterReplaced(error)) throw error
      const wasRejected = backend.followsOnRejection && backend !== this.#backend && error.outcome === 'none'
      if (kind === 'write' && (!wasRejected || call.hasCallerKey)) throw error
      this.#checkOpen()
      if (timeoutMs === undefined || clock === undefined) return await send(this.#backend, call)
      const leftMs = Math.max(1, Math.ceil(startedMs + timeoutMs - clock.nowMs()))
      return await send(this.#backend, { ...call, limits: { ...call.limits, timeoutMs: leftMs } })
    }
  }

  #checkOpen(): void {
    if (this.#closing !== undefined) throw this.#failure?.() ?? clientClosed()
  }
}

function writeKind(operations: readonly KvOperation[]): CallKind {
  return operations.some((each) => each.kind !== 'get' && each.condition.kind === 'revision') ? 'bound' : 'write'
}

async function getMany(reader: Reader, keys: readonly Bytes[], call: CallContext): Promise<(OwnedBytes | undefined)[]> {
  const names = toList(keys, 'keys', LIMITS.batchOpsMax).map(toKey)
  return names.length === 0 ? [] : await reader.getMany(names, call)
}

function toDeleteLimit({ limit }: DeleteRangeOptions): number | undefined {
  if (limit === undefined || limit === Number.POSITIVE_INFINITY) return undefined
  if (limit <= LIMITS.rangeDeleteLimitMax) return limit
  throw invalidArgument(`the limit of a range delete must be at most ${LIMITS.rangeDeleteLimitMax}`)
}

async function* scan(
  reader: Pick<Reader, 'scan'>,
  options: ScanOptions,
  begin: () => CallContext,
  keysOnly = false,
): AsyncGenerator<EntryOf, void> {
  const call = begin()
  const { reverse = false, limit = Number.POSITIVE_INFINITY } = options
  for await (const page of reader.scan({ ...toRange(options), reverse, limit, keysOnly }, call)) {
    for (const entry of page) {
      yield entry
      throwIfAborted(call.limits.signal)
    }
  }
}
