import type { Key, ShardId } from '../../shard-map/index.ts'
import { LIMITS, present, type TraceContext } from '../base/index.ts'
import type { KvOperationResult } from '../machine/index.ts'
import { FlotillaError } from '../protocol/index.ts'
import type { BatchItemAnswer, GetAnswer, Router } from '../router/index.ts'
import { invalid, toKey, toList, toOneRange, toRange, toValue, toWatchedRange } from './arguments.ts'
import { entryOf, ownBytes } from './entries.ts'
import { Locks } from './locks.ts'
import { toCondition, toOperations, toTtl } from './operations.ts'
import { type Call, toCallOptions } from './options.ts'
import { type ClientTracing, tracedCall } from './request-trace.ts'
import { RouterSnapshot } from './router-snapshot.ts'
import { type ClientWorld, Transactions } from './transactions.ts'
import { isRepeatable, toTxn } from './txn.ts'
import type {
  BatchOperation,
  BatchResult,
  Bytes,
  Client,
  EntryOf,
  Lock,
  LockOptions,
  PutOptions,
  ReadOptions,
  RepeatableOptions,
  RequestOptions,
  ScanOptions,
  Snapshot,
  SnapshotOptions,
  TouchOptions,
  TransactOptions,
  Tx,
  TxnOptions,
  TxnRequest,
  TxnResult,
  WatchEvent,
  WatchOptions,
  WriteOptions,
} from './types.ts'
import { WatchIterator } from './watch-iterator.ts'

/**
 * The client over a router: straight to the leaders' stores, no HTTP in between. Used in the store's own process and over NATS.
 */
export class RouterClient implements Client {
  readonly #router: Router
  readonly #close: () => Promise<void>
  readonly #tracing: ClientTracing | undefined
  readonly #locks: Locks | undefined
  readonly #transactions: Transactions | undefined
  /** How closing goes, once it has begun. */
  #closed: Promise<void> | undefined

  readonly #newKey: (() => string) | undefined

  /**
   * `close` ends what was opened for this client. Without `tracing` nothing is traced that begins here; without `world` it takes no locks and runs no functions as transactions. `newKey` makes a name for each write that has none, so that it can be repeated.
   */
  constructor(
    router: Router,
    close: () => Promise<void>,
    tracing?: ClientTracing,
    world?: ClientWorld,
    newKey?: () => string,
  ) {
    this.#router = router
    this.#newKey = newKey
    this.#close = close
    this.#tracing = tracing
    this.#locks = world && new Locks(this, world)
    this.#transactions = world && new Transactions(this, world)
  }

  async get(key: Bytes, options: ReadOptions = {}): Promise<Uint8Array | undefined> {
    this.#check()
    const { found } = await this.#read('get', toKey(key), options, false)
    return found === undefined ? undefined : ownBytes(found.value)
  }

  async getEntry(key: Bytes, options: ReadOptions = {}): Promise<EntryOf | undefined> {
    this.#check()
    const name = toKey(key)
    const { found } = await this.#read('getEntry', name, options, true)
    return found === undefined ? undefined : entryOf(name, found)
  }

  async getMany(keys: readonly Bytes[], options: ReadOptions = {}): Promise<(Uint8Array | undefined)[]> {
    this.#check()
    const names = toList(keys, 'keys', LIMITS.batchOpsMax).map(toKey)
    const call = toCallOptions('getMany', options)
    const { consistency = 'linearizable' } = options
    if (names.length === 0) return []
    const found = await this.#traced('getMany', options, (trace) =>
      this.#router.getMany(names, { ...call, ...trace, consistency }),
    )
    return found.map((entry) => (entry === undefined ? undefined : ownBytes(entry.value)))
  }

  async put(key: Bytes, value: Bytes, options: PutOptions = {}): Promise<{ readonly revision: number }> {
    this.#check()
    const call = toCallOptions('put', options)
    const { idempotencyKey = this.#newKey?.() } = options
    const [name, bytes, condition] = [toKey(key), toValue(value), toCondition(options)]
    const { result, served } = await this.#traced('put', options, (trace) =>
      this.#router.put(name, bytes, condition, { ...call, ...trace, idempotencyKey, ttlSeconds: options.ttl }),
    )
    if (result.kind === 'put') return { revision: result.revision }
    throw preconditionFailed(result, served.shard)
  }

  async touch(key: Bytes, options: TouchOptions): Promise<boolean> {
    this.#check()
    const call = toCallOptions('touch', options)
    const { idempotencyKey = this.#newKey?.() } = options
    const [name, ttl, condition] = [toKey(key), toTtl(options), toCondition(options)]
    const { result, served } = await this.#traced('touch', options, (trace) =>
      this.#router.touch(name, ttl, condition, { ...call, ...trace, idempotencyKey }),
    )
    if (result.kind === 'touch') return result.found
    throw preconditionFailed(result, served.shard)
  }

  async del(key: Bytes, options: WriteOptions = {}): Promise<boolean> {
    this.#check()
    const call = toCallOptions('del', options)
    const { idempotencyKey = this.#newKey?.() } = options
    const [name, condition] = [toKey(key), toCondition(options)]
    const { result, served } = await this.#traced('del', options, (trace) =>
      this.#router.delete(name, condition, { ...call, ...trace, idempotencyKey }),
    )
    if (result.kind === 'delete') return result.deleted
    throw preconditionFailed(result, served.shard)
  }

  async batch(
    operations: readonly BatchOperation[],
    options: RepeatableOptions & { readonly atomic?: boolean } = {},
  ): Promise<BatchResult[]> {
    this.#check()
    const call = toCallOptions('batch', options)
    const { idempotencyKey = this.#newKey?.() } = options
    const parsed = toOperations(operations)
    const answers = await this.#traced('batch', options, (trace) =>
      this.#router.batch(parsed, { ...call, ...trace, idempotencyKey, atomic: options.atomic ?? false }),
    )
    return answers.map(fromAnswer)
  }

  async txn(request: TxnRequest, options: TxnOptions = {}): Promise<TxnResult> {
    this.#check()
    const call = toCallOptions('txn', options)
    const parsed = toTxn(request)
    const { idempotencyKey = isRepeatable(parsed) ? this.#newKey?.() : undefined } = options
    const { succeeded, results } = await this.#traced('txn', options, (trace) =>
      this.#router.txn(parsed, { ...call, ...trace, idempotencyKey, revisions: options.revisions }),
    )
    return { succeeded, results: results.map(fromResult) }
  }

  async transact<T>(run: (tx: Tx) => Promise<T>, options: TransactOptions = {}): Promise<T> {
    this.#check()
    return await present(this.#transactions, 'what this client needs for transactions').run(run, options)
  }

  async *scan(options: ScanOptions = {}): AsyncIterableIterator<EntryOf> {
    this.#check()
    const call = toCallOptions('scan', options)
    let { start, end } = toRange(options)
    const { reverse = false, limit = Number.POSITIVE_INFINITY, consistency = 'linearizable' } = options
    let left = limit
    while (left > 0) {
      const asked = {
        start,
        end,
        reverse,
        keysOnly: false,
        itemsMax: Math.min(left, LIMITS.scanPageItemsMax),
        consistency,
        withLifetimes: true,
      }
      const page = await this.#traced('scan', options, (trace) => this.#router.scan(asked, { ...call, ...trace }))
      for (const item of page.items) yield entryOf(item.key, item)
      left -= page.items.length
      if (page.next === undefined) return
      if (reverse) end = page.next
      else start = page.next
    }
  }

  async snapshot(options: SnapshotOptions = {}): Promise<Snapshot> {
    this.#check()
    const call = toCallOptions('snapshot', options)
    const range = toOneRange(options)
    return new RouterSnapshot(await this.#traced('snapshot', options, () => this.#router.snapshot(range, call)))
  }

  watch(options: WatchOptions = {}): AsyncIterableIterator<WatchEvent> {
    return new WatchIterator(() => {
      this.#check()
      const call = toCallOptions('watch', options)
      const { from, initial = false, previous = false } = options
      return this.#router.watch({ ...toWatchedRange(options), from, initial, previous }, call)
    })
  }

  async lock(key: Bytes, options: LockOptions): Promise<Lock> {
    this.#check()
    return await present(this.#locks, 'what this client needs for locks').take(key, options)
  }

  close(): Promise<void> {
    this.#locks?.close()
    this.#closed ??= this.#close()
    return this.#closed
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #read(name: Call, key: Key, options: ReadOptions, withLifetimes: boolean): Promise<GetAnswer> {
    const call = toCallOptions(name, options)
    const { consistency = 'linearizable' } = options
    return this.#traced('get', options, (trace) =>
      this.#router.get(key, { ...call, ...trace, consistency, withLifetimes }),
    )
  }

  #traced<T>(
    operation: string,
    { traceparent }: RequestOptions,
    call: (trace: { readonly trace?: TraceContext | undefined }) => Promise<T>,
  ): Promise<T> {
    const tracing = this.#tracing
    if (tracing === undefined || !tracing.tracer.isOn) return call({})
    return tracedCall(tracing, operation, traceparent, (trace) => call({ trace }))
  }

  #check(): void {
    if (this.#closed !== undefined) throw invalid('CLOSED', 'the client is closed')
  }
}

function fromAnswer(answer: BatchItemAnswer): BatchResult {
  if (!answer.ok) return { ok: false, error: new FlotillaError(answer.error) }
  const { result } = answer
  return result.kind === 'condition-failed' ? { ok: false, error: preconditionFailed(result) } : fromResult(result)
}

function fromResult(result: KvOperationResult): TxnResult['results'][number] {
  switch (result.kind) {
    case 'put':
      return { ok: true, revision: result.revision }
    case 'delete':
      return { ok: true, deleted: result.deleted ? 1 : 0, revision: result.revision }
    case 'touch':
      return result.found ? { ok: true, found: true, revision: result.revision } : { ok: true, found: false }
    case 'get':
      return result.found
        ? { ok: true, found: true, value: ownBytes(result.value), revision: result.revision }
        : { ok: true, found: false }
    case 'condition-failed':
      throw preconditionFailed(result)
  }
}

function preconditionFailed(result: KvOperationResult, shard?: ShardId): FlotillaError {
  const revision = result.kind === 'condition-failed' ? result.revision : undefined
  return new FlotillaError({
    code: 'PRECONDITION_FAILED',
    message:
      revision === undefined
        ? 'the condition does not hold: the key does not exist'
        : `the condition does not hold: the key is at revision ${revision}`,
    outcome: 'none',
    retryable: false,
    revision: revision ?? null,
    ...(shard === undefined ? {} : { shard }),
  })
}
