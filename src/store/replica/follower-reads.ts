import type { Shard, StoreId } from '../../../shard-map/index.ts'
import type { Request, Voucher } from '../../protocol/index.ts'
import type { ReplicaId } from '../../raft/index.ts'

/**
 * Policy for linearizable follower reads (Thesis §6.4). The follower obtains one ReadIndex for all its `WaitingReads`
 * and serves them locally once that index is applied. Only requests from this process qualify; they would otherwise
 * each travel to the leader. A sample is still forwarded, so that the leader knows the shard's load.
 */

/** One read per interval, and one in `FORWARD_ONE_IN`, is forwarded with the load of the reads served locally. */
const FORWARD_EVERY_MS = 200
const FORWARD_ONE_IN = 64
/**
 * A read that waits this long is redirected to the leader: the ReadIndex was lost or this replica lags. The value
 * exceeds a round trip on a heavily loaded machine.
 */
const WAIT_MS_MAX = 200
/** After such a timeout, all reads go to the leader for this long. */
const COOLDOWN_MS = 5_000
/** The limit of the field on the wire. */
const UNSEEN_MAX = 2 ** 32 - 1

/** The subset of `Replica` used here. */
interface Reader {
  readonly id: ReplicaId
  readonly shard: Shard
  readonly role: string
  readonly leaderStore: StoreId | undefined
  readonly isInitialised: boolean
  readonly isMember: boolean
  readonly isReadable: boolean
  readonly raft: { readonly isWriting: boolean; readonly vouchingTerm: number }
}

export class FollowerReads {
  #unseen = 0
  /** The operations of those reads beyond one each, which are known only once they are served. */
  #extraOperations = 0
  #forwardedMs = Number.NEGATIVE_INFINITY
  #cooldownUntilMs = Number.NEGATIVE_INFINITY

  /** Whether the router should send the next read to this follower. */
  shouldServe(replica: Reader, nowMs: number): boolean {
    return (
      this.#unseen < FORWARD_ONE_IN - 1 &&
      nowMs - this.#forwardedMs < FORWARD_EVERY_MS &&
      nowMs >= this.#cooldownUntilMs &&
      canServe(replica) &&
      // The read would wait for the local disk, while the leader has probably applied the entries already.
      !replica.raft.isWriting
    )
  }

  /** Accepts and counts a read that this follower can serve. All special cases are left to the leader. */
  accept(replica: Reader, request: Request): boolean {
    if ((request.kind !== 'get' && request.kind !== 'scan') || request.consistency !== 'linearizable') return false
    if (!canServe(replica) || request.rangeEpoch !== replica.shard.epoch.range) return false
    this.#unseen++
    return true
  }

  /** Records the operations of a read that `accept` has counted as one. */
  served(operations: number): void {
    this.#extraOperations += operations - 1
  }

  /** Returns the voucher for a read that is forwarded to the leader, and resets the local count. */
  forward(replica: Reader, nowMs: number): Voucher {
    const unseen = Math.min(UNSEEN_MAX, this.#unseen + this.#extraOperations)
    this.#unseen = 0
    this.#extraOperations = 0
    this.#forwardedMs = nowMs
    const { id, raft } = replica
    return unseen === 0 ? { replica: id, term: raft.vouchingTerm } : { replica: id, term: raft.vouchingTerm, unseen }
  }

  /** Whether a read has timed out here. If so, starts the cooldown. */
  isOverdue(arrivedMs: number, nowMs: number): boolean {
    if (nowMs - arrivedMs < WAIT_MS_MAX) return false
    this.#cooldownUntilMs = nowMs + COOLDOWN_MS
    return true
  }
}

function canServe(replica: Reader): boolean {
  return (
    replica.role === 'follower' &&
    replica.leaderStore !== undefined &&
    replica.isInitialised &&
    replica.isMember &&
    replica.isReadable
  )
}
