import type { StoreId } from '../../../shard-map/index.ts'
import { sleep } from '../../base/index.ts'
import { callStore, type Request } from '../../protocol/index.ts'
import { type Message, NO_REPLICA } from '../../raft/index.ts'
import { type Call, respondWithError } from '../replica/call.ts'
import { draining } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import type { StoreService } from '../service.ts'
import type { StoreContext } from '../store-context.ts'

/**
 * Leadership draining for a graceful shutdown. The store announces that it is stopping, transfers all its leaderships
 * and accepts no new ones. It tracks other stores' announcements, so that leadership does not circulate when a whole
 * cluster stops. Draining is time-limited: a leader without a successor stops anyway. A store with a hung disk uses
 * the same announcement.
 */
const DRAIN_MS = 3_000
const DRAIN_POLL_MS = 50
/** A live store responds in about a millisecond, and a dead one never does. */
const ANNOUNCE_TIMEOUT_MS = 100
/** Validity of an announcement; longer than a shutdown takes. A store that restarts sooner revokes it. */
const LEAVING_MS = 10_000

export class Shutdown implements StoreService {
  readonly #store: StoreContext
  /** Stopping stores, and when each announcement expires. */
  readonly #leaving = new Map<StoreId, number>()
  #isLeaving = false

  constructor(store: StoreContext) {
    this.#store = store
  }

  start(): void {
    this.returned()
  }

  /** Whether to drop a message that would make this stopping store a leader. */
  refuses(message: Message): boolean {
    return this.#isLeaving && message.type === 'TimeoutNow'
  }

  /** Whether `store` has recently announced its shutdown or a disk stall. */
  isLeaving(store: StoreId): boolean {
    return (this.#leaving.get(store) ?? Number.NEGATIVE_INFINITY) > this.#store.options.clock.nowMs()
  }

  /** Handles a peer's announcement or revocation. Responds with `DRAINING` if this store is stopping too. */
  onAnnouncement(call: Call, { store, isBack }: Request & { readonly kind: 'store-leaves' }): void {
    if (isBack) this.#leaving.delete(store)
    else this.#markLeaving(store)
    if (this.#isLeaving) respondWithError(call, draining('none'))
    else call.respond({ kind: 'done' })
  }

  /**
   * Revokes the announcement at startup or after a disk stall. Otherwise a fast rolling restart would leave no eligible
   * transfer target. If the message is lost, the announcement expires.
   */
  returned(): void {
    if (!this.#isLeaving) void this.#announce(true)
  }

  /** Starts transferring all leaderships, and asks peers to send none. Must be repeated to stay in effect. */
  shedLeaders(): void {
    void this.#announce(false)
    for (const replica of this.#store.replicas.values()) if (replica.isLeader) this.transferLeadership(replica)
  }

  async drainLeaders(): Promise<void> {
    const { clock } = this.#store.options
    this.#isLeaving = true
    await this.#announce(false)
    const deadlineMs = clock.nowMs() + DRAIN_MS
    const waiting = new Set([...this.#store.replicas.values()].filter((replica) => replica.isLeader))
    for (const replica of waiting) if (!this.transferLeadership(replica)) waiting.delete(replica)
    while (waiting.size > 0 && clock.nowMs() < deadlineMs) {
      await sleep(clock, DRAIN_POLL_MS)
      for (const replica of waiting) {
        // The core aborts a transfer after an election timeout. Retry with the replica that is now most up to date.
        if (replica.isLeader) {
          if (!this.transferLeadership(replica)) waiting.delete(replica)
        }
        // Wait until this replica's proposals are applied under the new leader, so that their outcome is known.
        else if (replica.writes.size === 0) waiting.delete(replica)
      }
    }
  }

  /** Notifies the members of group 1 and of all local groups. Resolves on their responses or after a short timeout. */
  #announce(isBack: boolean): Promise<void> {
    const { options, id, replicas, map } = this.#store
    const { transport, clock } = options
    const peers = new Set([...replicas.values()].flatMap(({ shard }) => shard.replicas.map(({ store }) => store)))
    for (const { store } of map.map.placement?.replicas ?? []) peers.add(store)
    peers.delete(id)
    if (peers.size === 0) return Promise.resolve()
    const request = { kind: 'store-leaves', store: id, isBack } as const
    return new Promise((resolve) => {
      let open = peers.size
      clock.after(ANNOUNCE_TIMEOUT_MS, resolve)
      for (const peer of peers) {
        callStore(transport, peer, request, ANNOUNCE_TIMEOUT_MS, (reply) => {
          if (reply?.kind === 'error' && reply.error.code === 'DRAINING') this.#markLeaving(peer)
          if (--open === 0) resolve()
        })
      }
      transport.flush()
    })
  }

  #markLeaving(store: StoreId): void {
    this.#leaving.set(store, this.#store.options.clock.nowMs() + LEAVING_MS)
  }

  /** Starts or continues a leadership transfer. Returns false if no member is eligible. */
  transferLeadership(replica: Replica): boolean {
    const { transferee } = replica.raft.status()
    const successor = transferee === NO_REPLICA ? undefined : replica.storeOf(transferee)
    if (successor !== undefined && !this.isLeaving(successor)) return true
    const target = this.#mostCaughtUp(replica)
    // A transfer to itself aborts the current one, which unblocks writes.
    replica.raft.transferLeader(target ?? replica.id)
    this.#store.loop.wake(replica)
    return target !== undefined
  }

  /** Returns the most up-to-date voter that is reachable and not stopping. */
  #mostCaughtUp(replica: Replica): number | undefined {
    let best: { readonly id: number; readonly matchIndex: number } | undefined
    for (const [id, { heardLately, matchIndex }] of replica.raft.status().progress ?? []) {
      if (id === replica.id || !replica.membership.voters.includes(id) || !heardLately) continue
      if (this.isLeaving(replica.storeOf(id) ?? '')) continue
      if (best === undefined || matchIndex > best.matchIndex) best = { id, matchIndex }
    }
    return best?.id
  }
}
