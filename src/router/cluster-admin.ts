import {
  compareEpochs,
  EMPTY_MAP,
  type Shard,
  type ShardId,
  type ShardMap,
  type StoreId,
  shardById,
} from '../../shard-map/index.ts'
import { LIMITS, unreachable } from '../base/index.ts'
import {
  type DiagnosticsTopic,
  FlotillaError,
  isFromOlderStore,
  isReplyTo,
  mapTagOf,
  type OperateRequest,
  type PlacementStatus,
  type Reply,
  type ReplyTo,
  type RequestKind,
  type RequestOf,
  type ShardDescription,
  type StoreDescription,
  unexpectedReply,
} from '../protocol/index.ts'
import { namingOlderStore } from './older-store.ts'
import { deadlineOf, until } from './route.ts'
import { type CallFailure, RoutedCall } from './routed-call.ts'
import type { RoutingContext } from './routing-context.ts'
import type { AdminRouter, CallOptions, ShardLeadership } from './types.ts'

/** Cluster-wide admin queries and commands, sent to shard leaders and to the placement driver. */
const DESCRIBE_TIMEOUT_MS = 2_000
/** Long enough for most elections of the placement driver. After that, the cached map is used. */
export const DRIVER_WAIT_MS = 2_000
/** The longest that one unresponsive store can delay a status query. */
const MAP_WAIT_MS = 500
/** The shorter wait for a store that is already known to be unreachable. */
const ABSENT_WAIT_MS = 250

/** What a feature needs to add methods to `Router.admin`; see `RouterOptions.addAdmin`. */
export interface AdminHooks {
  readonly context: RoutingContext
  readonly admin: AdminRouter
  /** Sends a request to one store, once. */
  query<Kind extends RequestKind>(store: StoreId, request: RequestOf<Kind>, timeoutMs?: number): Promise<ReplyTo<Kind>>
  /** Like `query`, but rejects with NOT_READY if the store's release does not know the request. */
  queryUpgraded<Kind extends RequestKind>(
    store: StoreId,
    request: RequestOf<Kind>,
    timeoutMs?: number,
  ): Promise<ReplyTo<Kind>>
  /** Sends a request that is safe to repeat to the placement driver. */
  toPlacement<Kind extends RequestKind>(request: RequestOf<Kind>, options: CallOptions): Promise<ReplyTo<Kind>>
}

export class ClusterAdmin implements AdminRouter {
  readonly #context: RoutingContext
  /** The map of the last placement status. The routing cache cannot replace it, because patches keep its version. */
  #statusMap = EMPTY_MAP

  constructor(context: RoutingContext) {
    this.#context = context
  }

  get hooks(): AdminHooks {
    return {
      context: this.#context,
      admin: this,
      query: (store, request, timeoutMs) => this.#query(store, request, timeoutMs),
      queryUpgraded: (store, request, timeoutMs) => this.#queryUpgraded(store, request, timeoutMs),
      toPlacement: (request, options) => this.#toPlacement(request, options),
    }
  }

  /**
   * Reads the map linearizably from the placement driver, so that a finished operator is visible through every gateway.
   * Without a driver no operator can finish, and the stores' cached map is returned instead.
   */
  async map(options: CallOptions & { readonly allowsCached?: boolean } = {}): Promise<ShardMap> {
    const { cache, clock } = this.#context
    const deadlineMs = clock.nowMs() + (options.timeoutMs ?? LIMITS.requestTimeoutMsDefault)
    const leftMs = (): number => Math.max(1, deadlineMs - clock.nowMs())
    await this.#whenKnown(options)
    const request = {
      kind: 'map',
      since: cache.map.version,
      isConfirmed: true,
      cachedMap: mapTagOf(cache.map),
    } as const
    const timeoutMs = Math.min(DRIVER_WAIT_MS, leftMs())
    // Any failure here is a routing failure and leads to the same fallback.
    const driverReply =
      options.allowsCached === true ? undefined : this.#toPlacement(request, { ...options, timeoutMs })
    const reply = await driverReply?.catch(() => undefined)
    if (reply !== undefined) {
      // Every change raises the version, so a different map that is not newer belongs to a new bootstrap.
      if (reply.map !== undefined && reply.map.version <= request.since) cache.forget()
      cache.learn(reply.map, reply.leaders)
    } else await this.#fetchCachedMap(leftMs())
    return cache.map
  }

  /** Fetches the cached map of the local store or, without one, of any store. */
  async #fetchCachedMap(timeoutMs: number): Promise<void> {
    const { refresher, cache, channel } = this.#context
    const { localId } = channel
    if (localId === undefined) {
      await new Promise<void>((done) => refresher.refresh(Math.min(MAP_WAIT_MS, timeoutMs), done))
      return
    }
    // A closing store no longer responds. The router's own cache is used in that case.
    const request = { kind: 'map', since: cache.map.version } as const
    const reply = await this.#query(localId, request, timeoutMs).catch(() => undefined)
    if (reply !== undefined) cache.learn(reply.map, reply.leaders)
  }

  async placementStatus(options: CallOptions = {}): Promise<PlacementStatus> {
    await this.#whenKnown(options)
    const cached = this.#statusMap
    const reply = await this.#toPlacement({ kind: 'placement-status', cachedMap: mapTagOf(cached) }, options)
    const { map = cached, leaders } = reply.status
    this.#statusMap = map
    this.#context.cache.learn(map, leaders)
    return { ...reply.status, map }
  }

  async describeShards(shards: readonly Shard[], options: CallOptions = {}): Promise<ShardDescription[]> {
    const { leaders, followed } = await this.#queryLeaders(shards, {}, options)
    return shards.map((shard) => atLeast(shard, leaders.get(shard.id)?.description, followed.get(shard.id)))
  }

  async findLeaders(shards: readonly Shard[], options: CallOptions = {}): Promise<ShardLeadership[]> {
    const { leaders, followed } = await this.#queryLeaders(shards, { leadersOnly: true }, options)
    return shards.map((shard) => {
      const leader = leaders.get(shard.id)?.store
      return { shard, leader, lastKnown: leader === undefined ? followed.get(shard.id) : undefined }
    })
  }

  /** Collects, for each shard, the leader with the highest term and the follower with the highest applied index. */
  async #queryLeaders(shards: readonly Shard[], flags: { readonly leadersOnly?: true }, options: CallOptions) {
    const leaders = new Map<ShardId, { store: StoreId; term: number; description: ShardDescription | undefined }>()
    const followed = new Map<ShardId, NonNullable<ShardDescription['lastKnown']>>()
    const query = async (store: StoreId, ids: readonly ShardId[]): Promise<void> => {
      const reply = await this.#query(store, { kind: 'describe', shards: ids, ...flags }, options.timeoutMs).catch(
        () => undefined,
      )
      if (reply === undefined) return
      const addLeader = (shard: ShardId, term: number, description?: ShardDescription): void => {
        const known = leaders.get(shard)
        if (known === undefined || known.term < term) leaders.set(shard, { store, term, description })
      }
      for (const description of reply.shards) addLeader(description.shard.id, description.term, description)
      for (const { shard, term } of reply.terms ?? []) addLeader(shard, term)
      for (const member of reply.followed ?? []) {
        const known = followed.get(member.shard)
        if (known === undefined || known.appliedIndex < member.appliedIndex)
          followed.set(member.shard, { ...member, store })
      }
    }
    /** Sends each store one request for all shards that it may lead. It omits those that it does not lead. */
    const queryAll = async (
      wanted: readonly Shard[],
      storesOf: (shard: Shard) => readonly StoreId[],
    ): Promise<void> => {
      const shardsByStore = new Map<StoreId, ShardId[]>()
      for (const shard of wanted) {
        for (const store of storesOf(shard)) {
          const ids = shardsByStore.get(store)
          if (ids === undefined) shardsByStore.set(store, [shard.id])
          else ids.push(shard.id)
        }
      }
      await Promise.all([...shardsByStore].map(([store, ids]) => query(store, ids)))
    }
    const likely = new Map(shards.map((shard) => [shard, this.#mayLead(shard)]))
    await queryAll(shards, (shard) => likely.get(shard) ?? [])
    // The cached leaders of these shards were deposed or have failed.
    const missing = shards.filter((shard) => !leaders.has(shard.id))
    const isNew = (store: StoreId, shard: Shard): boolean => likely.get(shard)?.includes(store) !== true
    await queryAll(missing, (shard) => this.#context.cache.storesOf(shard).filter((store) => isNew(store, shard)))
    return { leaders, followed }
  }

  /** The cached leader or, if there is none, all stores with a replica. */
  #mayLead(shard: Shard): readonly StoreId[] {
    const { cache, channel } = this.#context
    const leader = cache.leaderOf(shard.id)
    return leader === undefined || channel.isAbsent(leader) ? cache.storesOf(shard) : [leader]
  }

  async describeStore(store: StoreId, options: CallOptions = {}): Promise<StoreDescription> {
    const reply = await this.#query(store, { kind: 'describe', shards: [NO_SHARD] }, options.timeoutMs)
    return reply.store
  }

  async describeReplica(store: StoreId, shard: ShardId, options: CallOptions = {}): Promise<unknown> {
    const reply = await this.#query(store, { kind: 'describe-replica', shard }, options.timeoutMs)
    return reply.replica
  }

  async queryDiagnostics(
    store: StoreId,
    topic: DiagnosticsTopic,
    query: unknown,
    options: CallOptions = {},
  ): Promise<unknown> {
    const reply = await this.#query(store, { kind: 'recall', what: topic, query }, options.timeoutMs)
    return reply.document
  }

  async operate(request: OperateRequest, options: CallOptions = {}): Promise<unknown> {
    const deadlineMs = deadlineOf(this.#context, options)
    await this.#whenKnown(options)
    const left = until(this.#context, options, deadlineMs)
    const reply = await this.#toPlacement({ kind: 'operate', request }, left, isIdempotent(request))
    const { answer } = reply
    if (!answer.ok) throw new FlotillaError(answer.error)
    return answer.document
  }

  async transferLeader(shard: ShardId, store: StoreId, options: CallOptions = {}): Promise<void> {
    await this.map(options)
    await new Promise((resolve, reject) => {
      const target = {
        shard: () => shardById(this.#context.cache.map, shard),
        request: (known: Shard): RequestOf<'transfer-leader'> => ({ kind: 'transfer-leader', shard: known.id, store }),
        isRead: true,
        anyReplica: false,
      }
      if (target.shard() === undefined) {
        reject(
          new FlotillaError({
            code: 'SHARD_NOT_FOUND',
            message: `there is no shard ${shard}`,
            outcome: 'none',
            retryable: false,
            shard,
          }),
        )
        return
      }
      new RoutedCall(this.#context, target, options, resolve, reject).start()
    })
    this.#context.cache.learnLeader(shard, store)
  }

  #toPlacement<Kind extends RequestKind>(
    request: RequestOf<Kind>,
    options: CallOptions,
    isRead = true,
  ): Promise<ReplyTo<Kind>> {
    return new Promise((resolve, fail) => {
      const reject = (error: CallFailure): void =>
        fail(
          isRead || !(error instanceof FlotillaError) || error.outcome === 'none' ? error : adminOutcomeUnknown(error),
        )
      const target = {
        shard: () => this.#context.cache.map.placement,
        request: () => request,
        isRead,
        anyReplica: false,
      }
      new RoutedCall<Kind>(this.#context, target, options, resolve, reject).start()
    })
  }

  #whenKnown({ timeoutMs }: CallOptions): Promise<void> {
    return this.#context.refresher.whenKnown(timeoutMs)
  }

  /** Rejects with the reason `upgrade-required` if the store lacks the request. */
  #queryUpgraded<Kind extends RequestKind>(
    store: StoreId,
    request: RequestOf<Kind>,
    timeoutMs?: number,
  ): Promise<ReplyTo<Kind>> {
    return this.#query(store, request, timeoutMs).catch((error: FlotillaError) => {
      throw isFromOlderStore(error) ? new FlotillaError(namingOlderStore(error, store)) : error
    })
  }

  #query<Kind extends RequestKind>(
    store: StoreId,
    request: RequestOf<Kind>,
    timeoutMs?: number,
  ): Promise<ReplyTo<Kind>> {
    const { channel } = this.#context
    const waitMs = channel.isAbsent(store) ? ABSENT_WAIT_MS : LIMITS.requestTimeoutMsMax
    const attemptMs = Math.min(timeoutMs ?? DESCRIBE_TIMEOUT_MS, waitMs)
    return new Promise((resolve, reject) => {
      const done = (reply: Reply | string): void => {
        if (typeof reply === 'string') reject(silent(store))
        else if (reply.kind === 'error') reject(new FlotillaError(reply.error))
        else if (isReplyTo<Kind>(request.kind, reply)) resolve(reply)
        else reject(unexpectedReply(request.kind, reply))
      }
      channel.request(store, request, attemptMs, done, Math.min(timeoutMs ?? LIMITS.requestTimeoutMsDefault, waitMs))
    })
  }
}

function silent(store: StoreId): FlotillaError {
  return new FlotillaError({
    code: 'UNAVAILABLE',
    message: `store ${store} did not respond`,
    outcome: 'none',
    retryable: true,
    hint: 'check that its process is running and can reach NATS',
  })
}

/** Rewords an unknown outcome for admin requests, because the default hint is to read the key. */
function adminOutcomeUnknown(error: FlotillaError): FlotillaError {
  const message = 'the placement driver did not respond; the request may have been started'
  return new FlotillaError({ ...error, message, hint: 'check with flotilla operator ls' })
}

/** An unused shard id, which makes a describe request return only the store's totals. */
const NO_SHARD = 0

/** Whether the request is safe to retry after a lost reply. */
function isIdempotent(request: OperateRequest): boolean {
  switch (request.what) {
    case 'list-operators':
    case 'show-operator':
    case 'list-schedulers':
    case 'explain-shard':
    case 'explain-store':
    case 'hot':
    case 'heat-map':
    case 'heat-steps':
    case 'show-settings':
    case 'settings-history':
    case 'show-consistency':
    case 'start-comparison':
    case 'show-comparison':
    case 'release-comparison':
    case 'label-store':
    case 'pause-scheduler':
    case 'configure':
      return true
    case 'start':
    case 'drain':
    case 'decommission':
    case 'recommission':
    case 'rebalance':
    case 'snapshot':
    case 'compact':
      return request.dryRun
    case 'cancel-operator':
    case 'register-store':
    case 'forget-store':
      return false
    default:
      return unreachable(request)
  }
}

/** Prefers the map's descriptor if the leader has not applied it yet. */
function atLeast(
  shard: Shard,
  description: ShardDescription | undefined,
  lastKnown: ShardDescription['lastKnown'],
): ShardDescription {
  if (description === undefined) return undescribed(shard, lastKnown)
  return compareEpochs(description.shard.epoch, shard.epoch) === 'older' ? { ...description, shard } : description
}

function undescribed(shard: Shard, lastKnown: ShardDescription['lastKnown']): ShardDescription {
  return {
    shard,
    leader: undefined,
    term: 0,
    commitIndex: 0,
    appliedIndex: 0,
    replicas: shard.replicas.map((replica) => ({
      store: replica.store,
      role: replica.role === 'learner' ? 'learner' : 'voter',
      matchIndex: null,
      state: null,
    })),
    bytes: 0,
    keys: 0,
    load: { readsPerSecond: 0, writesPerSecond: 0 },
    merging: undefined,
    absorbed: [],
    lastKnown,
  }
}
