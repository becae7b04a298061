import type { ShardId, StoreId } from '../../shard-map/index.ts'
import { LIMITS } from '../base/index.ts'
import {
  clusterReplaced,
  decodeReply,
  type ErrorValue,
  encodeVouched,
  errorValue,
  isLinearizableRead,
  type Reply,
  type Request,
  type Voucher,
} from '../protocol/index.ts'
import type { RequestFailure, Transport } from '../transport/index.ts'

/**
 * Delivers a router's requests to stores: as a function call when the store runs in this process, as a message over the
 * transport otherwise. The transport detects stores that are silent or have left, and fails the requests that wait for
 * them.
 */
export interface LocalStore {
  readonly id: StoreId
  request(request: Request, timeoutMs: number, done: (reply: Reply) => void): void
  /**
   * The shard's leader according to the local replica, which learns of elections first, or this store if it knows none.
   * Undefined without a local replica.
   */
  leaderTarget(shard: ShardId): StoreId | undefined
  /** The target for the first attempt of a linearizable read: this store if it can serve a follower read. */
  readTarget(shard: ShardId): StoreId | undefined
  /** The local replica's voucher for a linearizable read that is about to be sent to the leader. */
  vouch(shard: ShardId): Voucher | undefined
}

export class Channel {
  readonly #transport: Transport
  readonly #local: LocalStore | undefined
  readonly #anyStore: () => StoreId

  /**
   * Called when a request finds no leader and learns of none that is reachable. If the shard has left all stores that
   * the router knows it on, nothing else reveals that.
   */
  onLeaderMissed: () => void = () => {}

  /** Set once the transport serves another cluster. Every request then fails with `closed`. */
  isRetired = false

  constructor(transport: Transport, local: LocalStore | undefined, anyStore: () => StoreId) {
    this.#transport = transport
    this.#local = local
    this.#anyStore = anyStore
  }

  /** A target for when no leader is known: the local store, or else a different store each time. */
  get anyStore(): StoreId {
    return this.#local?.id ?? this.#anyStore()
  }

  /** The error for a request that failed with `closed`. */
  get closedError(): ErrorValue {
    return this.isRetired ? clusterReplaced() : errorValue('CLOSED', 'the client is closed', { retryable: false })
  }

  /** The transport address of this process. */
  get address(): string {
    return this.#transport.address
  }

  get localId(): StoreId | undefined {
    return this.#local?.id
  }

  /**
   * See `LocalStore.leaderTarget`. Undefined without a local store. While the leader is unreachable, requests go to the
   * local replica, because a write sent to a dead store would have an unknown outcome.
   */
  leaderTarget(shard: ShardId): StoreId | undefined {
    return this.#unlessAbsent(this.#local?.leaderTarget(shard))
  }

  /** See `LocalStore.readTarget`. */
  readTarget(shard: ShardId): StoreId | undefined {
    return this.#unlessAbsent(this.#local?.readTarget(shard))
  }

  #unlessAbsent(store: StoreId | undefined): StoreId | undefined {
    return store !== undefined && this.isAbsent(store) ? this.localId : store
  }

  /** Whether the store is unreachable or has announced its shutdown. */
  isAbsent(store: StoreId): boolean {
    return store !== this.#local?.id && this.#transport.isAbsent(store)
  }

  /** See `Transport.isCongested`. */
  get isCongested(): boolean {
    return this.#transport.isCongested
  }

  /** Rotates through `stores` by `turn`, preferring reachable ones. Undefined if the list is empty. */
  pickStore(stores: readonly StoreId[], turn: number): StoreId | undefined {
    const present = stores.filter((store) => !this.isAbsent(store))
    const choice = present.length > 0 ? present : stores
    return choice[turn % choice.length]
  }

  /**
   * On a congested link, the request outlasts `timeoutMs`, because another attempt would only queue a second reply behind
   * the first. A caller that has no timer for its deadline passes the remaining time as `congestedTimeoutMs`.
   */
  request(
    store: StoreId,
    request: Request,
    timeoutMs: number,
    done: (reply: Reply | RequestFailure) => void,
    congestedTimeoutMs: number = LIMITS.requestTimeoutMsMax,
  ): void {
    if (store === this.#local?.id) {
      this.#local.request(request, timeoutMs, done)
      return
    }
    if (this.isRetired) {
      void Promise.resolve().then(() => done('closed'))
      return
    }
    const onResponse = (response: Uint8Array | RequestFailure): void => {
      if (typeof response === 'string') {
        // The map refresher handles the failures of its own requests.
        if (response !== 'closed' && (request.kind !== 'map' || request.isConfirmed === true)) this.onLeaderMissed()
        done(this.isRetired && response === 'no-answer' ? 'closed' : response)
        return
      }
      const reply = decodeReply(response)
      if (reply.ok && reply.value.kind === 'error' && reply.value.error.code === 'NOT_LEADER') {
        const { leader } = reply.value.error
        if (leader === undefined || this.isAbsent(leader)) this.onLeaderMissed()
      }
      // An undecodable reply is treated as lost, because the write may have been applied.
      done(reply.ok ? reply.value : 'no-answer')
    }
    const voucher = isLinearizableRead(request) ? this.#local?.vouch(request.shard) : undefined
    this.#transport.request(store, encodeVouched(request, voucher), timeoutMs, onResponse, congestedTimeoutMs)
  }
}
