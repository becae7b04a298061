import type { Shard, StoreId } from '../../../shard-map/index.ts'
import type { Request, Voucher } from '../../protocol/index.ts'
import type { ReplicaId } from '../../raft/index.ts'

/**
 * Policy for linearizable follower reads (Thesis §6.4). The follower obtains one ReadIndex for all its `WaitingReads`
 * and serves them locally once that index is applied. Only requests from this process qualify; they would otherwise
 * each travel to the leader. A sample is still forwarded, so that the leader knows the shard's load.
 */

/** One read per interval, and one in `FORWARD_ONE_IN`, is forwarded with the count of reads served locally. */
const PASSED_ON_EVERY_MS = 200
const PASSED_ON_OF = 64
/**
 * A read that waits this long is redirected to the leader: the ReadIndex was lost or this replica lags. The value
 * exceeds a round trip on a heavily loaded machine.
 */
const PATIENCE_MS = 200
/** After such a timeout, all reads go to the leader for this long. */
const REST_MS = 5_000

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
  #passedOnMs = Number.NEGATIVE_INFINITY
  #restsUntilMs = Number.NEGATIVE_INFINITY

  /** Whether the router should send the next read to this follower. */
  suits(replica: Reader, nowMs: number): boolean {
    return (
      this.#unseen < PASSED_ON_OF - 1 &&
      nowMs - this.#passedOnMs < PASSED_ON_EVERY_MS &&
      nowMs >= this.#restsUntilMs &&
      isAble(replica) &&
      // The read would wait for the local disk, while the leader has probably applied the entries already.
      !replica.raft.isWriting
    )
  }

  /** Accepts and counts a read that this follower can serve. All special cases are left to the leader. */
  takes(replica: Reader, request: Request): boolean {
    if ((request.kind !== 'get' && request.kind !== 'scan') || request.consistency !== 'linearizable') return false
    if (!isAble(replica) || request.rangeEpoch !== replica.shard.epoch.range) return false
    this.#unseen++
    return true
  }

  /** Returns the voucher for a read that is forwarded to the leader, and resets the local count. */
  passOn(replica: Reader, nowMs: number): Voucher {
    const unseen = this.#unseen
    this.#unseen = 0
    this.#passedOnMs = nowMs
    const { id, raft } = replica
    return unseen === 0 ? { replica: id, term: raft.vouchingTerm } : { replica: id, term: raft.vouchingTerm, unseen }
  }

  /** Whether a read has timed out here. If so, starts the cooldown. */
  isOverdue(arrivedMs: number, nowMs: number): boolean {
    if (nowMs - arrivedMs < PATIENCE_MS) return false
    this.#restsUntilMs = nowMs + REST_MS
    return true
  }
}

function isAble(replica: Reader): boolean {
  return (
    replica.role === 'follower' &&
    replica.leaderStore !== undefined &&
    replica.isInitialised &&
    replica.isMember &&
    replica.isReadable
  )
}
