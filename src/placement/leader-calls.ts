import { PLACEMENT_SHARD, type ShardId, type StoreId } from '../../shard-map/index.ts'
import { callStore, type Reply, type Request } from '../protocol/index.ts'
import type { RequestContext } from '../store/index.ts'
import type { Transport } from '../transport/index.ts'

/**
 * Routes the placement driver's requests to shard leaders. The target comes from NOT_LEADER hints, heartbeats or the
 * local replica, in that order. If no leader is known, the shard's stores are tried in rotation. The caller retries.
 */
export interface LeaderCallsOptions {
  readonly transport: Transport
  /** The leader according to heartbeats. */
  readonly leaderOf: (shard: ShardId) => StoreId | undefined
}

export class LeaderCalls {
  readonly #options: LeaderCallsOptions
  readonly #hints = new Map<ShardId, StoreId>()
  #store: RequestContext | undefined
  #turn = 0

  constructor(options: LeaderCallsOptions) {
    this.#options = options
  }

  start(store: RequestContext): void {
    this.#store = store
  }

  reset(): void {
    this.#hints.clear()
  }

  forget(shard: ShardId): void {
    this.#hints.delete(shard)
  }

  /**
   * Sends a request to the shard's leader. `stores` are its known members. `done` gets undefined if there is no reply.
   */
  callLeader(
    shard: ShardId,
    stores: readonly StoreId[],
    request: Request,
    timeoutMs: number,
    done: (reply: Reply | undefined) => void,
  ): void {
    const store = this.#store
    const target = this.#choose(shard, stores)
    if (store === undefined || target === undefined) {
      done(undefined)
      return
    }
    const answered = (reply: Reply | undefined): void => {
      if (reply === undefined || reply.kind === 'error')
        this.#learn(shard, target, reply?.error.code, reply?.error.leader)
      // A store describes only the shards that it leads, so an empty reply invalidates the hint.
      if (reply?.kind === 'describe' && reply.shards.length === 0) this.#hints.delete(shard)
      done(reply)
    }
    this.callStore(target, request, timeoutMs, answered)
  }

  /** Whether the store is unreachable or has announced its shutdown. */
  isAbsent(store: StoreId): boolean {
    return store !== this.#store?.id && this.#options.transport.isAbsent(store)
  }

  /** Sends a request to a specific store. `done` is called once, with undefined if there is no reply. */
  callStore(target: StoreId, request: Request, timeoutMs: number, done: (reply: Reply | undefined) => void): void {
    const store = this.#store
    if (store === undefined) {
      done(undefined)
      return
    }
    if (target === store.id) {
      store.request(request, timeoutMs, done)
      return
    }
    const { transport } = this.#options
    callStore(transport, target, request, timeoutMs, (reply) => done(reply))
    transport.flush()
  }

  #choose(shard: ShardId, stores: readonly StoreId[]): StoreId | undefined {
    if (shard === PLACEMENT_SHARD) return this.#store?.id
    const { transport, leaderOf } = this.#options
    const known = this.#hints.get(shard) ?? leaderOf(shard) ?? this.#store?.replicas.get(shard)?.leaderStore
    if (known !== undefined && !transport.isAbsent(known)) return known
    // Prefer reachable members, which can redirect to the leader.
    const present = stores.filter((store) => !transport.isAbsent(store))
    const choice = present.length > 0 ? present : stores
    return choice[this.#turn++ % choice.length] ?? known
  }

  #learn(shard: ShardId, target: StoreId, code: string | undefined, leader: StoreId | undefined): void {
    if (code === 'NOT_LEADER' && leader !== undefined && leader !== target) this.#hints.set(shard, leader)
    else if (code === undefined || code === 'NOT_LEADER' || code === 'SHARD_NOT_FOUND') this.#hints.delete(shard)
  }
}
