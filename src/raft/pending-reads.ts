/**
 * The queue of ReadIndex requests that wait for a quorum to confirm leadership (Thesis §6.4). Ids increase
 * monotonically, so confirming one id also confirms all earlier requests. The protocol is in `read-index.ts`.
 */
import { type Message, NO_REPLICA, type ReplicaId } from './types.ts'

export type RemoteRead = Extract<Message, { type: 'ReadIndex' }>

/** A follower has about two requests in progress. Further ones are dropped, and its host retries them. */
const POSTPONED_MAX = 16

export interface PendingRead {
  readonly readId: number
  /** The commit index at the time of the request. */
  readonly index: number
  /** The requesting follower, whose own id for the request is `remoteReadId`. Both are 0 for a local read. */
  readonly from: ReplicaId
  readonly remoteReadId: number
}

export class PendingReads {
  #pending: PendingRead[] = []
  /** Forwarded requests that arrived before the first commit of the term. */
  #postponed: RemoteRead[] = []
  /** The last id issued. It is never reset, so a confirmation from an earlier term cannot match a new request. */
  newestId = 0
  /** True if a request has not yet been included in a heartbeat round. */
  isRoundDue = false
  /** The recipients of the round that is due, or undefined for all voters. */
  roundVoters: readonly ReplicaId[] | undefined
  /** Ticks since this replica became leader; the clock for the lease. */
  ticks = 0
  /** The id of the outstanding lease renewal round, or 0. */
  leaseRoundId = 0
  leaseRoundSentTicks = 0
  /** No other leader can be elected before this tick. -1 if there is no lease. */
  leaseUntilTicks = -1
  /** Set once TimeoutNow is sent in this term. The recipient can be elected despite the lease (Thesis §6.4.1). */
  isLeaseBroken = false

  /** The id that a heartbeat must carry to confirm all pending requests, or 0 if there are none. */
  get newestPendingId(): number {
    return this.#pending.at(-1)?.readId ?? 0
  }

  get isEmpty(): boolean {
    return this.#pending.length === 0
  }

  has(readId: number): boolean {
    return this.#pending.some((read) => read.readId === readId)
  }

  /** Two requests that share a round send it to all voters. */
  requestRound(voters?: readonly ReplicaId[]): void {
    this.roundVoters = this.isRoundDue ? undefined : voters
    this.isRoundDue = true
  }

  nextId(): number {
    this.newestId += 1
    return this.newestId
  }

  add(read: PendingRead): void {
    this.#pending.push(read)
  }

  postpone(request: RemoteRead): void {
    if (this.#postponed.length < POSTPONED_MAX) this.#postponed.push(request)
  }

  takePostponed(): RemoteRead | undefined {
    return this.#postponed.shift()
  }

  /** Removes and returns the requests through `confirmedId`, oldest first. */
  take(confirmedId: number): readonly PendingRead[] {
    let count = 0
    while (count < this.#pending.length && (this.#pending[count] as PendingRead).readId <= confirmedId) count += 1
    if (count === 0) return []
    return this.#pending.splice(0, count)
  }

  /** Drops the lease and all pending requests on a role change. The host must retry the requests. */
  reset(): void {
    this.#pending = []
    this.#postponed = []
    this.isRoundDue = false
    this.ticks = 0
    this.leaseRoundId = 0
    this.leaseRoundSentTicks = 0
    this.leaseUntilTicks = -1
    this.isLeaseBroken = false
  }
}

/** The origin fields of a read requested by the local host. */
export const LOCAL_READ: Pick<PendingRead, 'from' | 'remoteReadId'> = { from: NO_REPLICA, remoteReadId: 0 }
