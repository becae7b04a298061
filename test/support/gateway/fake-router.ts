/**
 * An in-memory router with several shards, so that scans paginate and batches span shards. Tests can delay or fail its
 * responses.
 */

import {
  type Key,
  PLACEMENT_SHARD,
  type Replica,
  type Shard,
  type ShardMap,
  type StoreInfo,
} from '../../../shard-map/index.ts'
import { compareBytes, latin1ToBytes } from '../../../src/base/index.ts'
import type { RouterWithFeatures } from '../../../src/features/index.ts'
import type { RecoverySurvey } from '../../../src/features/unsafe-recovery/router/recovery-survey.ts'
import {
  type DiagnosticsTopic,
  type ErrorValue,
  FlotillaError,
  type OperateRequest,
  type PlacementStatus,
  type ShardDescription,
  type StoreDescription,
} from '../../../src/protocol/index.ts'
import { Backoffs } from '../../../src/router/backoffs.ts'
import type {
  BatchItemResponse,
  CallOptions,
  CommitRequest,
  CommitResponse,
  Router,
  ScanRequest,
  ScanResponse,
  Served,
  Snapshot,
  TxnRequest,
  TxnResponse,
  Watch,
  WatchRequest,
  WriteResponse,
} from '../../../src/router/index.ts'
import { lookUp } from '../../../src/router/look-up.ts'
import { runTxn } from '../../../src/router/txn.ts'
import { systemClock } from '../../../src/system/adapters.ts'
import { ScriptedWatch } from './scripted-watch.ts'

type Operation = Parameters<Router['batch']>[0][number]
type OperationResult = WriteResponse['result']
type Condition = Parameters<Router['put']>[2]

interface Record {
  readonly value: Uint8Array
  readonly revision: number
  /** The original TTL, since time does not advance here. */
  readonly expiresInSeconds?: number
}

const STORES = ['s1', 's2', 's3']

export class FakeRouter implements RouterWithFeatures {
  readonly stats = { calls: 0, attempts: 0, failures: 0 }
  readonly records = new Map<Key, Record>()
  readonly shards: readonly Shard[]
  readonly placement: Shard
  leaderOf = new Map<number, string>()
  /** Awaited before each answer; throw or reject in it to fail the call. */
  before: (call: string, options: CallOptions | undefined) => Promise<void> | void = () => {}
  /** Calls that reached the router, by name. */
  readonly calls: string[] = []
  /** Handles placement driver requests. Throw to reject one. */
  onOperate: (request: OperateRequest) => unknown = ({ what }) => {
    if (what === 'show-operator' || what === 'cancel-operator')
      throw failure({ code: 'OPERATOR_NOT_FOUND', message: 'there is no such operator' })
    if (what === 'show-consistency')
      return { intervalSeconds: 86_400, oldestCheckAgeSeconds: 60, uncheckedShards: 0, findings: [] }
    return { operators: [] }
  }
  readonly operated: OperateRequest[] = []
  /** Handles history queries to other stores. Throw to simulate an unreachable store. */
  onRecall: (store: string, what: DiagnosticsTopic, query: unknown) => unknown = (store) => {
    throw failure({ code: 'UNAVAILABLE', message: `store ${store} does not answer` })
  }
  onLosses: (lost: readonly string[]) => RecoverySurvey = () => {
    throw failure({ code: 'NOT_READY', message: 'this fake has lost nothing' })
  }
  stalenessMs = 0
  /** Pages of a scan hold at most this many items, as a router that bounds the bytes of a page would do. */
  pageItemsMax = 1000
  #revision = 0

  constructor(bounds: readonly Key[] = ['g', 'n', 't']) {
    const starts = ['', ...bounds]
    this.shards = starts.map((start, i) => shard(i + 2, start, starts[i + 1]))
    this.placement = shard(PLACEMENT_SHARD, '', undefined)
    for (const [i, { id }] of [this.placement, ...this.shards].entries()) this.leaderOf.set(id, STORES[i % 3] as string)
  }

  readonly admin: RouterWithFeatures['admin'] = {
    map: (options) => this.#call('map', options, () => this.#map()),
    placementStatus: (options) => this.#call('placementStatus', options, () => this.#placementStatus()),
    findLeaders: (shards, options) =>
      this.#call('findLeaders', options, () => shards.map((s) => this.#describeShard(s))),
    describeShards: (shards, options) =>
      this.#call('describeShards', options, () => shards.map((s) => this.#describeShard(s))),
    rebuild: ({ target }, options) =>
      this.#call('rebuild', options, () =>
        target === undefined ? undefined : { target, state: 'running' as const, reason: undefined },
      ),
    rebuildProgress: (_shard, _keep, options) => this.#call('rebuildProgress', options, () => undefined),
    describeStore: (store, options) => this.#call('describeStore', options, () => this.#describeStore(store)),
    compare: (_store, _checkpoint, _step, options) =>
      this.#call('compare', options, () => ({ what: 'pending' as const })),
    compactStore: (_store, starts, options) =>
      this.#call('compactStore', options, () => ({
        kind: 'compact-store' as const,
        state: starts ? ('running' as const) : ('finished' as const),
        startedAtMs: 0,
        bytesBefore: 9_000,
        bytes: starts ? 9_000 : 1_000,
        reason: undefined,
      })),
    describeReplica: (store, shardId, options) =>
      this.#call('describeReplica', options, () => ({ store, shard: shardId })),
    queryDiagnostics: (store, what, query, options) =>
      this.#call('recall', options, () => this.onRecall(store, what, query)),
    operate: (request, options) =>
      this.#call('operate', options, () => {
        this.operated.push(request)
        return this.onOperate(request)
      }),
    transferLeader: (shardId, store, options) =>
      this.#call('transferLeader', options, () => {
        this.leaderOf.set(shardId, store)
      }),
    inspectLosses: (lost) => this.#call('surveyLosses', undefined, () => this.onLosses(lost)),
    recover: ({ lost }, options) => this.#call('recover', options, () => this.onLosses(lost)),
  }

  get(key: Key, options: CallOptions): ReturnType<Router['get']> {
    return this.#call('get', options, () => ({
      found: this.records.get(key),
      served: this.#served(key),
      stalenessMs: this.stalenessMs,
    }))
  }

  /** The opened watches. Tests supply their events. */
  readonly watches: ScriptedWatch[] = []

  watch(request: WatchRequest, options?: CallOptions): Watch {
    this.calls.push('watch')
    const watch = new ScriptedWatch(request)
    options?.signal?.addEventListener('abort', () => watch.close())
    this.onWatch(watch)
    this.watches.push(watch)
    return watch
  }

  /** Called before a watch is returned. Throw to reject it. */
  onWatch: (watch: ScriptedWatch) => void = () => {}

  get watchers(): number {
    return this.watches.filter(({ isClosed }) => !isClosed).length
  }

  getMany(keys: readonly Key[], options: CallOptions): ReturnType<Router['getMany']> {
    return this.#call('getMany', options, () => keys.map((key) => this.records.get(key)))
  }

  put(
    key: Key,
    value: Uint8Array,
    condition: Condition,
    options: CallOptions & { readonly ttlSeconds?: number | undefined },
  ): Promise<WriteResponse> {
    return this.#call('put', options, () => ({
      result: this.#apply({ kind: 'put', key, value, condition, ttlSeconds: options.ttlSeconds }),
      served: this.#served(key),
    }))
  }

  touch(key: Key, ttlSeconds: number, condition: Condition, options: CallOptions): Promise<WriteResponse> {
    return this.#call('touch', options, () => ({
      result: this.#apply({ kind: 'touch', key, condition, ttlSeconds }),
      served: this.#served(key),
    }))
  }

  delete(key: Key, condition: Condition, options: CallOptions): Promise<WriteResponse> {
    return this.#call('delete', options, () => ({
      result: this.#apply({ kind: 'delete', key, condition }),
      served: this.#served(key),
    }))
  }

  batch(
    operations: readonly Operation[],
    options: CallOptions & { readonly atomic: boolean },
  ): Promise<BatchItemResponse[]> {
    return this.#call('batch', options, () => {
      if (options.atomic) this.#checkAtomic(operations)
      return operations.map((operation): BatchItemResponse => ({ ok: true, result: this.#apply(operation) }))
    })
  }

  commit(request: CommitRequest, options: CallOptions): Promise<CommitResponse> {
    return this.#call('commit', options, () => {
      const revisionOf = (key: Key): number => this.records.get(key)?.revision ?? 0
      const isBroken = [
        ...request.checks.map(({ key, revision }) => revisionOf(key) !== revision),
        ...request.ranges.map(({ start, end, found }) => {
          const now = this.#keysIn(start, end).map((key) => `${key}@${revisionOf(key)}`)
          return now.join() !== found.map(({ key, revision }) => `${key}@${revision}`).join()
        }),
      ]
      const index = isBroken.indexOf(true)
      if (index >= 0)
        throw failure({ code: 'TRANSACTION_CONFLICT', message: 'something has changed', index, retryable: true })
      this.#checkAtomic(request.operations)
      return { results: request.operations.map((operation) => this.#apply(operation)) }
    })
  }

  txn(request: TxnRequest, options: CallOptions): Promise<TxnResponse> {
    this.calls.push('txn')
    return runTxn({ clock: systemClock, backoffs: new Backoffs(systemClock) }, this, request, options)
  }

  scan(request: ScanRequest, options: CallOptions): Promise<ScanResponse> {
    return this.#call('scan', options, () => {
      const itemsMax = Math.min(request.itemsMax, this.pageItemsMax)
      const keys = this.#keysIn(request.start, request.end)
      if (request.reverse) keys.reverse()
      const page = keys.slice(0, itemsMax)
      const last = page.at(-1)
      const more = keys.length > page.length && last !== undefined
      return {
        items: page.map((key) => {
          const record = this.records.get(key) as Record
          return { key, ...record, value: request.keysOnly ? new Uint8Array(0) : record.value }
        }),
        next: more ? (request.reverse ? last : `${last}\0`) : undefined,
        stalenessMs: this.stalenessMs,
      }
    })
  }

  lookUp(request: Parameters<Router['lookUp']>[0], options: CallOptions): ReturnType<Router['lookUp']> {
    const scan = (page: Omit<ScanRequest, 'consistency'>) =>
      this.scan({ ...page, consistency: 'linearizable' }, options)
    return lookUp(
      { scan, get: async (key) => this.records.get(key), getMany: (keys) => this.getMany(keys, options) },
      request,
    )
  }

  /** Snapshots that are open, by id; tests may lose them. */
  readonly snapshots = new Map<string, Snapshot>()

  snapshot(range: Pick<Snapshot, 'start' | 'end'>, options?: CallOptions): Promise<Snapshot> {
    return this.#call('snapshot', options, () => {
      const frozen = new FakeRouter()
      for (const [key, record] of this.records) frozen.records.set(key, record)
      frozen.pageItemsMax = this.pageItemsMax
      const id = `snapshot-${this.calls.length}`
      const snapshot: Snapshot = {
        ...range,
        id,
        revision: this.#revision,
        parts: [range],
        getMany: (keys, own) => frozen.getMany(keys, own),
        scan: (request, own) => frozen.scan({ ...request, consistency: 'linearizable' }, own),
        lookUp: (request, own) => frozen.lookUp(request, own),
        chunk: () => Promise.reject(new Error('chunks are tested against real stores')),
        discard: () => Promise.reject(new Error('discards are tested against real stores')),
        close: async () => void this.snapshots.delete(id),
      }
      this.snapshots.set(id, snapshot)
      return snapshot
    })
  }

  usage(): never {
    throw failure({ code: 'NOT_READY', message: 'this router does not measure prefixes' })
  }

  position(): never {
    throw failure({ code: 'NOT_READY', message: 'this router has no change stream', reason: 'upgrade-required' })
  }

  changes(): never {
    return this.position()
  }

  findSnapshot(id: string, options?: CallOptions): Promise<Snapshot> {
    return this.#call('findSnapshot', options, () => {
      const snapshot = this.snapshots.get(id)
      if (snapshot === undefined) throw failure({ code: 'SNAPSHOT_LOST', message: 'the snapshot is gone' })
      return snapshot
    })
  }

  /** Behaves like a cluster whose leaders lack the operation. */
  async coordinate(): Promise<object> {
    throw new FlotillaError({
      code: 'NOT_READY',
      reason: 'upgrade-required',
      message: 'no executor',
      outcome: 'none',
      retryable: true,
    })
  }

  async execute(): Promise<string> {
    throw new FlotillaError({ code: 'MACHINE_NOT_FOUND', message: 'no machines', outcome: 'none', retryable: false })
  }

  async count(request: Parameters<Router['count']>[0], options: CallOptions): ReturnType<Router['count']> {
    const { items, next } = await this.scan({ ...request, reverse: false, keysOnly: true, itemsMax: 1000 }, options)
    return { count: items.length, next }
  }

  deleteRange(
    start: Key,
    end: Key | undefined,
    options: Parameters<RouterWithFeatures['deleteRange']>[2],
  ): Promise<{ readonly deleted: number }> {
    return this.#call('deleteRange', options, () => {
      const keys = this.#keysIn(start, end)
      for (const key of keys) this.records.delete(key)
      return { deleted: keys.length }
    })
  }

  async ingest(puts: Parameters<Router['ingest']>[0], options: CallOptions): Promise<void> {
    await this.batch(puts, { ...options, atomic: false })
  }

  raiseRevisions(revision: number, options?: CallOptions): Promise<void> {
    return this.#call('raiseRevisions', options, () => {
      this.#revision = Math.max(this.#revision, revision)
    })
  }

  locate(key: Key, options?: CallOptions): Promise<Shard> {
    return this.#call('locate', options, () => this.#shardOf(key))
  }

  cachedLeader(key: Key): ReturnType<Router['cachedLeader']> {
    const shard = this.#shardOf(key)
    const leader = this.#map().stores.find(({ id }) => id === this.leaderOf.get(shard.id))
    return leader === undefined ? undefined : { shard, leader }
  }

  async close(): Promise<void> {}

  async #call<T>(name: string, options: CallOptions | undefined, answer: () => T): Promise<T> {
    this.calls.push(name)
    await this.before(name, options)
    return answer()
  }

  #apply(operation: Operation): OperationResult {
    const current = this.records.get(operation.key)
    if (operation.kind === 'get') {
      return current === undefined ? { kind: 'get', found: false } : { kind: 'get', found: true, ...current }
    }
    if (!holds(operation.condition, current)) return { kind: 'condition-failed', revision: current?.revision }
    if (operation.kind === 'touch') {
      if (current === undefined) return { kind: 'touch', found: false, revision: 0 }
      this.records.set(operation.key, { ...current, expiresInSeconds: operation.ttlSeconds })
      return { kind: 'touch', found: true, revision: current.revision }
    }
    const revision = ++this.#revision
    if (operation.kind === 'put') {
      const lifetime = operation.ttlSeconds === undefined ? {} : { expiresInSeconds: operation.ttlSeconds }
      this.records.set(operation.key, { value: Uint8Array.from(operation.value), revision, ...lifetime })
      return { kind: 'put', revision }
    }
    return { kind: 'delete', deleted: this.records.delete(operation.key), revision }
  }

  #checkAtomic(operations: readonly Operation[]): void {
    const shards = new Set(operations.map((operation) => this.#shardOf(operation.key).id))
    if (shards.size > 1) throw failure({ code: 'CROSS_SHARD', message: 'the operations belong to several shards' })
    for (const [index, operation] of operations.entries()) {
      const current = this.records.get(operation.key)
      if (operation.kind === 'get' || holds(operation.condition, current)) continue
      throw failure({
        code: 'PRECONDITION_FAILED',
        message: 'a condition failed',
        index,
        revision: current?.revision ?? null,
      })
    }
  }

  #keysIn(start: Key, end: Key | undefined): Key[] {
    return [...this.records.keys()]
      .filter((key) => key >= start && (end === undefined || key < end))
      .sort((a, b) => compareBytes(latin1ToBytes(a), latin1ToBytes(b)))
  }

  #shardOf(key: Key): Shard {
    return this.shards.find(({ start, end }) => key >= start && (end === undefined || key < end)) as Shard
  }

  #served(key: Key): Served {
    const { id, epoch } = this.#shardOf(key)
    return { shard: id, epoch, leader: this.leaderOf.get(id), routeMs: 0.125, raftMs: 1.5, applyMs: 0.25 }
  }

  #map(): ShardMap {
    return { version: 7, placement: this.placement, shards: this.shards, stores: STORES.map(storeInfo) }
  }

  #placementStatus(): PlacementStatus {
    return {
      term: 3,
      leader: this.leaderOf.get(PLACEMENT_SHARD) ?? '',
      map: this.#map(),
      leaders: Object.fromEntries(this.leaderOf),
      stores: STORES.map((id) => ({
        id,
        liveness: 'up',
        lastHeartbeatAgoMs: 10,
        replicas: this.shards.length,
        bytes: 0,
        load: { readsPerSecond: 0, writesPerSecond: 0 },
        uptimeSeconds: 5,
      })),
    }
  }

  #describeShard(described: Shard): ShardDescription {
    return {
      shard: described,
      leader: this.leaderOf.get(described.id),
      term: 4,
      commitIndex: 10,
      appliedIndex: 10,
      replicas: described.replicas.map(({ store }) => ({ store, role: 'voter', matchIndex: 10, state: 'replicate' })),
      bytes: 100,
      keys: 2,
      load: { readsPerSecond: 1, writesPerSecond: 2 },
      merging: undefined,
      absorbed: [],
    }
  }

  #describeStore(store: string): StoreDescription {
    return {
      info: storeInfo(store),
      replicas: this.shards.length + 1,
      leaders: [...this.leaderOf.values()].filter((leader) => leader === store).length,
      bytes: 400,
      load: { readsPerSecond: 1, writesPerSecond: 2 },
      lag: Object.fromEntries(STORES.filter((other) => other !== store).map((other) => [other, 0])),
      uptimeSeconds: 12,
      notReady: [],
      disk: DISK,
    }
  }
}

/** Of every store. */
export const DISK = { capacityBytes: 1_000, availableBytes: 400, reserveBytes: 50, state: 'ample' } as const

export function failure(value: Partial<ErrorValue> & Pick<ErrorValue, 'code' | 'message'>): FlotillaError {
  return new FlotillaError({ outcome: 'none', retryable: false, ...value })
}

function holds(condition: Condition, current: Record | undefined): boolean {
  switch (condition.kind) {
    case 'none':
      return true
    case 'absent':
      return current === undefined
    case 'exists':
      return current !== undefined
    case 'revision':
      return current?.revision === condition.revision
  }
}

function shard(id: number, start: Key, end: Key | undefined): Shard {
  const replicas = STORES.map((store, i): Replica => ({ id: id * 10 + i, store, role: 'voter' }))
  return { id, start, end, epoch: { membership: 3, range: id }, replicas }
}

function storeInfo(id: string): StoreInfo {
  return {
    id,
    address: `127.0.0.1:${8079 + Number(id.slice(1))}`,
    labels: { zone: 'z1' },
    incarnation: `i-${id}`,
    version: '0.1.0',
    state: 'up',
  }
}
