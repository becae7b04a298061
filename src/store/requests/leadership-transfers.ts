/** Validates requests to transfer leadership (Thesis §3.10), and holds them until their outcome is known. */
import { LIMITS } from '../../base/index.ts'
import { type Call, respondWithError } from '../replica/call.ts'
import {
  deadlinePassed,
  draining,
  lagging,
  leavingStore,
  notLeader,
  notReady,
  replicaDamaged,
} from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import type { RequestContext } from './request-context.ts'

interface Transfer {
  readonly replica: Replica
  readonly target: string
  readonly call: Call
}

export class LeadershipTransfers {
  readonly #store: RequestContext
  #transfers: Transfer[] = []

  constructor(store: RequestContext) {
    this.#store = store
  }

  /** `replica` must be the leader. */
  start(call: Call, replica: Replica, target: string): void {
    const shard = replica.group
    const to = replica.shard.replicas.find((candidate) => candidate.store === target)
    if (to === undefined || to.role === 'learner') {
      respondWithError(call, {
        code: 'INVALID_ARGUMENT',
        message:
          to === undefined
            ? `store ${target} holds no replica of shard ${shard}`
            : `the replica on store ${target} is a learner`,
        outcome: 'none',
        retryable: false,
        shard,
        hint: `choose one of ${replica.shard.replicas.map((candidate) => candidate.store).join(', ')}`,
      })
      return
    }
    if (target === this.#store.id) {
      // This replica may have been deposed without knowing it, so confirm leadership as for a read.
      this.#store.loop.submitRead(replica, call)
      return
    }
    if (this.#store.shutdown.isLeaving(target)) {
      respondWithError(call, leavingStore(shard, target))
      return
    }
    const behind = tooFarBehind(replica, to)
    if (behind !== undefined) {
      respondWithError(call, lagging(shard, target, behind))
      return
    }
    // A failed transfer blocks writes for an election timeout, and disables lease reads for the rest of the term.
    if (this.#store.loop.liveness.isSilent(target)) {
      const error = notReady(shard, `store ${target} cannot lead shard ${shard} now: it is not responding`)
      respondWithError(call, { ...error, leader: this.#store.id })
      return
    }
    this.#transfers.push({ replica, target, call })
    replica.raft.transferLeader(to.id)
    this.#store.loop.wake(replica)
  }

  leadershipChanged(replica: Replica): void {
    if (this.#transfers.length === 0) return
    this.#transfers = this.#transfers.filter((transfer) => {
      if (transfer.replica !== replica || replica.leaderStore === undefined) return true
      if (replica.leaderStore === transfer.target) transfer.call.respond({ kind: 'done' })
      else if (replica.isLeader) return true
      else respondWithError(transfer.call, notLeader(replica.group, replica.leaderStore))
      return false
    })
  }

  /** Fails the transfers whose deadline has passed. */
  sweep(nowMs: number): void {
    this.#transfers = this.#transfers.filter((transfer) => {
      if (transfer.call.deadlineMs > nowMs) return true
      respondWithError(transfer.call, {
        ...deadlinePassed(transfer.replica.group, 'unknown'),
        message: `shard ${transfer.replica.group} did not transfer its leadership to ${transfer.target} in time${lagOf(transfer)}`,
        hint: 'check whether that replica is up to date: flotilla shard show',
      })
      return false
    })
  }

  replicaRemoved(replica: Replica, reason: string): void {
    // This store will not learn whether the transfer succeeded.
    this.#transfers = this.#transfers.filter((transfer) => {
      if (transfer.replica !== replica) return true
      respondWithError(transfer.call, { ...replicaDamaged(replica.group, reason), outcome: 'unknown' })
      return false
    })
  }

  close(): void {
    for (const transfer of this.#transfers) respondWithError(transfer.call, draining('unknown'))
    this.#transfers = []
  }
}

/**
 * Returns the lag of a transfer target that could not catch up while the leader briefly blocks writes; Infinity if it
 * is receiving a snapshot. Returns undefined if the lag is acceptable or a new leader does not know it yet.
 */
function tooFarBehind({ raft }: Replica, { id }: { readonly id: number }): number | undefined {
  const { lastIndex, progress } = raft.status()
  const seen = progress.get(id)
  if (seen === undefined) return undefined
  if (seen.state === 'snapshot') return Number.POSITIVE_INFINITY
  const behind = lastIndex - seen.matchIndex
  return seen.matchIndex > 0 && behind > LIMITS.transferLagEntriesMax ? behind : undefined
}

/** Returns a message suffix that explains a stalled transfer, if the cause is known. */
function lagOf({ replica, target }: Transfer): string {
  const { lastIndex, progress } = replica.raft.status()
  const seen = progress.get(replica.replicaOn(target) ?? 0)
  if (!replica.isLeader || seen === undefined) return ''
  if (!seen.heardLately) return ': its replica is not responding'
  const behind = lastIndex - seen.matchIndex
  return behind > 0 ? `: its replica is ${behind} entries behind` : ''
}
