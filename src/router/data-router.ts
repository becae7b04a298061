import type { Key, Shard, StoreId } from '../../shard-map/index.ts'
import { assert, LIMITS, present } from '../base/index.ts'
import { type KvCondition, type KvIdempotentWrite, type KvOperation, transactionExcess } from '../machine/index.ts'
import {
  type Consistency,
  FlotillaError,
  type Item,
  type KeySpan,
  type LockResolver,
  type MachineCommand,
  type ReplyTo,
  storedBytesOf,
} from '../protocol/index.ts'
import { sendAtomicBatch } from './atomic-batch.ts'
import { withReservation } from './backpressure.ts'
import { ingest } from './bulk/ingest.ts'
import { ClusterAdmin } from './cluster-admin.ts'
import { commit } from './commit.ts'
import { coordinate } from './coordinate.ts'
import { Execution } from './execute.ts'
import { IdempotentRetry } from './idempotent-retry.ts'
import { lookUp } from './look-up.ts'
import { raiseRevisions } from './raise-revisions.ts'
import { countPage, deleteRange, usagePage } from './range-operations.ts'
import { BarrierRounds } from './read-snapshots/barrier-rounds.ts'
import { Snapshots } from './read-snapshots/snapshots.ts'
import { deadlineOf, route, until } from './route.ts'
import { type CallTarget, RoutedCall } from './routed-call.ts'
import type { RoutingContext } from './routing-context.ts'
import { scatter } from './scatter.ts'
import { withFinalRejection } from './single-use-key.ts'
import { commitReceipts } from './transactions/cross-shard-commit.ts'
import { giveUpTurns } from './transactions/turns.ts'
import { runTxn } from './txn.ts'
import type {
  BatchItemResponse,
  CallOptions,
  ChangesPage,
  CommitRequest,
  CommitResponse,
  CountRequest,
  CountResponse,
  DeleteRangeOptions,
  DeleteRangeResponse,
  GetManyOptions,
  GetResponse,
  LookupRequest,
  LookupResponse,
  PositionConsistency,
  RouterStats,
  ScanRequest,
  ScanResponse,
  Served,
  Snapshot,
  SnapshotCallOptions,
  StoreRouter,
  StreamPosition,
  TxnRequest,
  TxnResponse,
  Watch,
  WatchCallOptions,
  WatchRequest,
  WriteCallOptions,
  WriteResponse,
} from './types.ts'
import { fetchChanges, fetchPosition } from './watch/change-stream.ts'
import { WatchHub } from './watch/watch-hub.ts'
import {
  asBatchItem,
  fingerprintOf,
  keyReused,
  responseTooLarge,
  resultsOf,
  transactionTooLarge,
  writeRequest,
} from './write-shapes.ts'

type Source = Pick<Served, 'shard' | 'leader'>

/** The write positions of a single-operation request. */
const SINGLE_POSITION = [0]

/**
 * The router's data operations. An operation on one key becomes one request to one shard; batches, scans and range
 * deletes may span shards, are split along the shard map, and their results put together again. Callers validate their
 * arguments first.
 */
export class DataRouter implements StoreRouter {
  readonly admin: ClusterAdmin
  readonly stats: Readonly<RouterStats>
  readonly #context: RoutingContext
  readonly #close: () => Promise<void>
  readonly #watches: WatchHub
  /** The lock resolver, which the local store also uses. */
  readonly locks: LockResolver
  readonly #rounds: BarrierRounds
  readonly #snapshots: Snapshots

  /** `close` releases the resources that this router owns. */
  constructor(context: RoutingContext, locks: LockResolver, close: () => Promise<void>) {
    this.locks = locks
    this.#context = context
    this.stats = context.stats
    this.#close = close
    this.admin = new ClusterAdmin(context)
    this.#watches = new WatchHub(context)
    this.#rounds = new BarrierRounds(context)
    this.#snapshots = new Snapshots(context, this.#rounds)
  }

  get(
    key: Key,
    options: CallOptions & { readonly consistency: Consistency; readonly withTtls?: boolean },
  ): Promise<GetResponse> {
    return new Promise((resolve, reject) => {
      const isStale = options.consistency === 'stale'
      const target: CallTarget<'get'> = {
        shard: () => this.#context.cache.locate(key),
        request: (shard) => ({
          kind: 'get',
          shard: shard.id,
          rangeEpoch: shard.epoch.range,
          consistency: options.consistency,
          keys: [key],
          withTtls: options.withTtls,
        }),
        isRead: true,
        anyReplica: isStale,
      }
      const call = new RoutedCall(
        this.#context,
        target,
        options,
        (reply, shard, store) => {
          resolve({
            found: reply.values[0],
            served: this.#served(call, reply, shard, isStale ? undefined : store),
            stalenessMs: reply.stalenessMs,
          })
        },
        reject,
      )
      call.start()
    })
  }

  put(
    key: Key,
    value: Uint8Array,
    condition: KvCondition,
    options: WriteCallOptions & { readonly ttlSeconds?: number | undefined; readonly keepTtl?: boolean | undefined },
  ): Promise<WriteResponse> {
    return this.#write(
      { kind: 'put', key, value, condition, ttlSeconds: options.ttlSeconds, keepTtl: options.keepTtl },
      options,
    )
  }

  touch(key: Key, ttlSeconds: number, condition: KvCondition, options: WriteCallOptions): Promise<WriteResponse> {
    return this.#write({ kind: 'touch', key, condition, ttlSeconds }, options)
  }

  delete(key: Key, condition: KvCondition, options: WriteCallOptions): Promise<WriteResponse> {
    return this.#write({ kind: 'delete', key, condition }, options)
  }

  getMany(keys: readonly Key[], options: GetManyOptions): Promise<GetResponse['found'][]> {
    return withReservation(this.#context, options, (reserved) =>
      this.#getMany(keys, reserved, options.consistency, options),
    )
  }

  #getMany(
    keys: readonly Key[],
    options: CallOptions,
    consistency: Consistency,
    { withTtls, onlyIfSmall = false }: Partial<GetManyOptions> = {},
    confirmed?: Source,
  ): Promise<GetResponse['found'][]> {
    const bytesMax = onlyIfSmall ? LIMITS.answerValuesBytesMax : LIMITS.batchAnswerBytesMax
    let bytes = 0
    return scatter<Key, GetResponse['found'], 'get'>(this.#context, {
      items: keys,
      keyOf: (key) => key,
      isRead: true,
      anyReplica: consistency === 'stale',
      isIndivisible: onlyIfSmall,
      options,
      request: (shard, part) => ({
        kind: 'get',
        shard: shard.id,
        rangeEpoch: shard.epoch.range,
        consistency,
        keys: part,
        withTtls,
        confirmedBy: shard.id === confirmed?.shard ? confirmed.leader : undefined,
      }),
      results: (reply) => {
        bytes += storedBytesOf(reply)
        if (bytes > bytesMax) throw responseTooLarge()
        return reply.values
      },
      failed: (error) => {
        throw error
      },
    })
  }

  batch(
    operations: readonly KvOperation[],
    options: WriteCallOptions & { readonly atomic: boolean },
  ): Promise<BatchItemResponse[]> {
    if (operations.length === 0) return Promise.resolve([])
    const first = operations.findIndex((operation) => operation.kind !== 'get')
    if (first < 0) return this.#batchOfGets(operations, options)
    const write = this.#batchWithWrites(operations, options)
    return withFinalRejection(this.#context, operations[first]?.key, options, write, (results) => {
      const result = results[first]
      return result?.ok === false && result.error.code === 'PRECONDITION_FAILED'
    })
  }

  async #batchWithWrites(
    operations: readonly KvOperation[],
    options: WriteCallOptions & { readonly atomic: boolean },
  ): Promise<BatchItemResponse[]> {
    const { atomic, idempotencyKey } = options
    const retry =
      idempotencyKey === undefined
        ? undefined
        : this.#newRetry(idempotencyKey, { kind: 'operations', rangeEpoch: 0, atomic, operations })
    if (atomic) return await sendAtomicBatch(this.#context, this, { operations, options, retry })
    let bytes = 0
    const responses = await scatter<KvOperation, BatchItemResponse, 'write'>(this.#context, {
      items: operations,
      keyOf: (operation) => operation.key,
      isRead: false,
      anyReplica: false,
      options,
      retry,
      request: (shard, part, which) =>
        writeRequest(shard, part, false, which.retry?.envelope(writesBefore(operations, which.positions))),
      results: (reply, which) => {
        const read = storedBytesOf(reply)
        bytes += read
        if (read > 0 && bytes > LIMITS.batchAnswerBytesMax) throw responseTooLarge('unknown')
        return resultsOf(reply.result).map((result) => asBatchItem(result, which.retry?.lost))
      },
      failed: (error) => ({ ok: false, error }),
    })
    if (retry !== undefined) rejectReused(responses)
    return responses
  }

  commit(request: CommitRequest, options: WriteCallOptions): Promise<CommitResponse> {
    return withFinalRejection(this.#context, request.operations[0]?.key, options, this.#commit(request, options))
  }

  #commit(request: CommitRequest, options: WriteCallOptions): Promise<CommitResponse> {
    const excess = transactionExcess(request)
    if (excess !== undefined) return Promise.reject(transactionTooLarge(excess))
    const { idempotencyKey } = options
    // A read-only transaction needs no deduplication record.
    const isIdempotent = idempotencyKey !== undefined && request.operations.length > 0
    const retry = isIdempotent
      ? this.#newRetry(idempotencyKey, { kind: 'transaction', rangeEpoch: 0, ...request })
      : undefined
    return commit(this.#context, this.admin, { request, options, retry })
  }

  commitReceipts(...call: Parameters<StoreRouter['commitReceipts']>): ReturnType<StoreRouter['commitReceipts']> {
    return commitReceipts(this.#context, ...call)
  }

  execute(command: MachineCommand, options: WriteCallOptions): Promise<string> {
    return new Execution(this.#context, command, options).run()
  }

  coordinate(...call: Parameters<StoreRouter['coordinate']>): Promise<object> {
    return coordinate(this.#context, ...call)
  }

  txn(request: TxnRequest, options: WriteCallOptions): Promise<TxnResponse> {
    if (options.turn?.isOver === true) return Promise.resolve(giveUpTurns(this.#context, request, options))
    // All attempts share the idempotency key, so it is retired only after the last.
    const steps = { getMany: this.getMany.bind(this), scan: this.scan.bind(this), commit: this.#commit.bind(this) }
    const write = runTxn(this.#context, steps, request, options)
    return withFinalRejection(this.#context, request.whenTrue[0]?.key, options, write, ({ succeeded }) => !succeeded)
  }

  scan(request: ScanRequest, options: CallOptions): Promise<ScanResponse> {
    return withReservation(this.#context, options, (reserved) => this.#scan(request, reserved))
  }

  /** `sources` receives the origin of each reply. */
  async #scan(request: ScanRequest, options: CallOptions, sources?: Source[]): Promise<ScanResponse> {
    const items: Item[] = []
    let { start, end } = request
    let stalenessMs = 0
    let bytes = 0
    const deadlineMs = deadlineOf(this.#context, options)
    let reads = 0
    const pageTo = (next: Key | undefined): ScanResponse =>
      reads === 1 ? { items, next, stalenessMs, isAtomic: true } : { items, next, stalenessMs }
    for (;;) {
      if (end !== undefined && start >= end) return pageTo(undefined)
      reads++
      const { reply, shard, store } = await this.#scanShard(
        request,
        start,
        end,
        request.itemsMax - items.length,
        until(this.#context, options, deadlineMs),
      )
      sources?.push({ shard: shard.id, leader: store })
      for (const item of reply.items) {
        items.push(item)
        bytes += item.key.length + item.value.length
      }
      stalenessMs = Math.max(stalenessMs, reply.stalenessMs)
      const last = reply.items[reply.items.length - 1]
      if (request.reverse) {
        if (reply.more && last !== undefined) end = last.key
        else if (shard.start === '' || shard.start <= start) return pageTo(undefined)
        else end = shard.start
      } else if (reply.more && last !== undefined) start = `${last.key}\0`
      else if (shard.end === undefined || (end !== undefined && shard.end >= end)) return pageTo(undefined)
      else start = shard.end
      if (items.length >= request.itemsMax || bytes >= LIMITS.scanPageBytesMax)
        return pageTo(request.reverse ? end : start)
    }
  }

  lookUp(
    request: LookupRequest,
    options: CallOptions & { readonly consistency: Consistency },
  ): Promise<LookupResponse> {
    const context = this.#context
    const { consistency } = options
    const deadlineMs = deadlineOf(context, options)
    const sources: Source[] = []
    return withReservation(context, options, (reserved) =>
      lookUp(
        {
          scan: (page) => this.#scan({ ...page, consistency }, reserved, sources),
          get: async (key) => {
            const { found, served } = await this.get(key, reserved)
            sources.push(served)
            return found
          },
          getMany: (keys) => {
            // A later part of the scan may have been read after the confirmation of an earlier one.
            const confirmed = sources.length === 1 && consistency !== 'stale' ? sources[0] : undefined
            return this.#getMany(keys, until(context, reserved, deadlineMs), consistency, undefined, confirmed)
          },
        },
        request,
      ),
    )
  }

  count(request: CountRequest, options: CallOptions): Promise<CountResponse> {
    return countPage(this.#context, request, options)
  }

  deleteRange(start: Key, end: Key | undefined, options: DeleteRangeOptions): Promise<DeleteRangeResponse> {
    return deleteRange(this.#context, start, end, options)
  }

  ingest(puts: Parameters<StoreRouter['ingest']>[0], options: CallOptions): Promise<void> {
    return ingest(this.#context, puts, options)
  }

  raiseRevisions(revision: number, options: CallOptions = {}): Promise<void> {
    return raiseRevisions(this.#context, revision, options)
  }

  async locate(key: Key, options: CallOptions = {}): Promise<Shard> {
    await this.admin.map(options)
    return present(this.#context.cache.locate(key), 'the shard of a key')
  }

  cachedLeader(key: Key): ReturnType<StoreRouter['cachedLeader']> {
    const { cache, refresher } = this.#context
    const shard = cache.locate(key)
    const id = shard && cache.leaderOf(shard.id)
    if (shard === undefined || id === undefined) return undefined
    const leader = cache.map.stores.find((store) => store.id === id)
    if (leader !== undefined && leader.incarnation !== '') return { shard, leader }
    // The map is from before the leader joined, and successful calls would never refresh it.
    refresher.revalidate()
    return undefined
  }

  watch(request: WatchRequest, options: WatchCallOptions = {}): Watch {
    return this.#watches.watch(request, options)
  }

  snapshot(range: KeySpan, options: SnapshotCallOptions = {}): Promise<Snapshot> {
    return this.#snapshots.take(range, options)
  }

  usage(prefix: Key, rest: KeySpan, options: CallOptions): ReturnType<typeof usagePage> {
    return usagePage(this.#context, prefix, rest, options)
  }

  position(range: KeySpan, consistency: PositionConsistency, options: CallOptions = {}): Promise<StreamPosition> {
    return fetchPosition(this.#context, this.#rounds, range, consistency, options)
  }

  changes(range: KeySpan, from: string, to: string, options: CallOptions = {}): Promise<ChangesPage> {
    return fetchChanges(this.#context, range, { from, to }, options)
  }

  findSnapshot(id: string, options: CallOptions = {}): Promise<Snapshot> {
    return this.#snapshots.find(id, options)
  }

  get watchers(): number {
    return this.#watches.size
  }

  /** Fails all calls, watches and snapshots, because another cluster has replaced this router's. */
  retire(): void {
    this.#context.channel.isRetired = true
    this.#watches.close()
  }

  close(): Promise<void> {
    this.#watches.close()
    this.#context.backoffs.close()
    return this.#close()
  }

  /** Creates the retry state of an idempotent request. */
  #newRetry(idempotencyKey: string, command: KvIdempotentWrite): IdempotentRetry {
    return new IdempotentRetry(idempotencyKey, fingerprintOf(command), this.#context.time)
  }

  #write(operation: KvOperation, options: WriteCallOptions): Promise<WriteResponse> {
    return withFinalRejection(this.#context, operation.key, options, this.#sendWrite(operation, options), hasFailed)
  }

  #sendWrite(operation: KvOperation, options: WriteCallOptions): Promise<WriteResponse> {
    const operations = [operation]
    const { idempotencyKey } = options
    const retry =
      idempotencyKey === undefined
        ? undefined
        : this.#newRetry(idempotencyKey, { kind: 'operations', rangeEpoch: 0, atomic: false, operations })
    return new Promise((resolve, reject) => {
      const target: CallTarget<'write'> = {
        shard: () => this.#context.cache.locate(operation.key),
        request: (shard) => writeRequest(shard, operations, false, retry?.envelope(SINGLE_POSITION)),
        isRead: false,
        anyReplica: false,
        retry,
      }
      const call = new RoutedCall(
        this.#context,
        target,
        options,
        (reply, shard, store) => {
          try {
            const [result] = resultsOf(reply.result)
            assert(result !== undefined, 'the write reply has no result')
            if (result.kind === 'condition-failed' && retry?.lost !== undefined) throw new FlotillaError(retry.lost)
            resolve({ result, served: this.#served(call, reply, shard, store) })
          } catch (error) {
            // Pass on both a FlotillaError for a malformed command and any unexpected exception.
            reject(error)
          }
        },
        reject,
      )
      call.start()
    })
  }

  async #batchOfGets(operations: readonly KvOperation[], options: CallOptions): Promise<BatchItemResponse[]> {
    const keys = operations.map((operation) => operation.key)
    const found = await withReservation(this.#context, options, (reserved) =>
      this.#getMany(keys, reserved, 'linearizable'),
    )
    return found.map((value) => ({
      ok: true,
      result:
        value === undefined
          ? { kind: 'get', found: false }
          : { kind: 'get', found: true, value: value.value, revision: value.revision },
    }))
  }

  #scanShard(request: ScanRequest, start: Key, end: Key | undefined, itemsMax: number, options: CallOptions) {
    return route(
      this.#context,
      {
        // A backward scan begins in the shard that holds the last key below `end`.
        shard: () =>
          request.reverse ? this.#context.cache.covering(start, end).at(-1) : this.#context.cache.locate(start),
        request: (shard) => ({
          kind: 'scan',
          shard: shard.id,
          rangeEpoch: shard.epoch.range,
          consistency: request.consistency,
          start,
          end,
          reverse: request.reverse,
          keysOnly: request.keysOnly,
          itemsMax,
          bytesMax: LIMITS.scanPageBytesMax,
          withTtls: request.withTtls,
        }),
        isRead: true,
        anyReplica: request.consistency === 'stale',
      },
      options,
    )
  }

  #served(
    call: Pick<RoutedCall<'get'>, 'account'>,
    reply: ReplyTo<'get' | 'write'>,
    shard: Shard,
    leader: StoreId | undefined,
  ): Served {
    const { raftMs, applyMs } = reply.timing
    const nowMs = this.#context.clock.nowMs()
    call.account.repliedMs = nowMs
    return {
      shard: shard.id,
      epoch: reply.epoch,
      leader: leader ?? this.#context.cache.leaderOf(shard.id),
      routeMs: Math.max(0, nowMs - call.account.startedMs - raftMs - applyMs),
      raftMs,
      applyMs,
    }
  }
}

/** For each write at `positions`, its index among all writes of the request. */
function writesBefore(operations: readonly KvOperation[], positions: readonly number[]): number[] {
  const wanted = new Set(positions)
  const before: number[] = []
  let writes = 0
  for (const [position, { kind }] of operations.entries()) {
    if (kind === 'get') continue
    if (wanted.has(position)) before.push(writes)
    writes++
  }
  return before
}

/** Reuse of an idempotency key fails the whole batch, not individual operations. */
function rejectReused(responses: readonly BatchItemResponse[]): void {
  const isReused = responses.some((response) => !response.ok && response.error.code === 'IDEMPOTENCY_KEY_REUSED')
  if (!isReused) return
  throw keyReused(responses.every((response) => !response.ok && response.error.outcome === 'none') ? 'none' : 'unknown')
}

function hasFailed({ result }: WriteResponse): boolean {
  return result.kind === 'condition-failed'
}
