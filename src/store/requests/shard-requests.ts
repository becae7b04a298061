import { type Epoch, epochToText, PLACEMENT_SHARD } from '../../../shard-map/index.ts'
import { FLOW, LIMITS, unreachable } from '../../base/index.ts'
import type { ShardRequest } from '../../protocol/index.ts'
import type { ProposeMembershipResult } from '../../raft/index.ts'
import type { FlushControl, ViewPinning } from '../../storage/index.ts'
import { isAt, planSplit } from '../lifecycle/split-plan.ts'
import { type Call, respondWithError } from '../replica/call.ts'
import { invalidChange, notLeader, notReady, overloaded, staleEpoch } from '../replica/errors.ts'
import type { Replica } from '../replica/replica.ts'
import { encodeShardCommand, type ShardCommand } from '../replica/shard-command.ts'
import { revisionFloorCommand } from '../turn/submission.ts'
import { isStepDone, validateStep } from './membership-steps.ts'
import {
  type MergeVerdict,
  validateCommit,
  validateFence,
  validatePrepare,
  validateRollback,
} from './merge-requests.ts'

/**
 * Handles split, merge and membership requests at the leader. Each is validated against the applied shard descriptor
 * and proposed. The applier then responds with the resulting descriptors.
 */
/** Split keys per request; enough to divide an oversized shard in one step. */
const CUTS_MAX = 64

export interface ShardRequestsContext {
  readonly storeId: string
  readonly compactEntries: number
  readonly replicas: ReadonlyMap<number, Replica>
  readonly data: Pick<ViewPinning, 'preImageBacklogMs' | 'preImageMsPerKey' | 'isInView'> &
    Pick<FlushControl, 'overlayBytes' | 'flush'>
  /** Slows the paced writers, who would otherwise keep the backlog above the limit for a split. */
  readonly drainBacklog: () => void
  readonly wake: (replica: Replica) => void
  readonly isUnreachable: (store: string) => boolean
}

export class ShardRequests {
  readonly #context: ShardRequestsContext

  constructor(context: ShardRequestsContext) {
    this.#context = context
  }

  /** `replica` must be the leader. */
  handle(replica: Replica, call: Call, request: ShardRequest): void {
    if (replica.group === PLACEMENT_SHARD && request.kind !== 'change-membership') {
      respondWithError(call, invalidChange(replica.group, 'the placement shard cannot be split or merged'))
      return
    }
    switch (request.kind) {
      case 'change-membership':
        this.#changeMembership(replica, call, request)
        return
      case 'split':
        this.#split(replica, call, request)
        return
      case 'prepare-merge': {
        const target = this.#context.replicas.get(request.target.id)
        this.#merge(
          replica,
          call,
          request.epoch,
          validatePrepare(replica, request, target, this.#context.compactEntries),
        )
        return
      }
      case 'commit-merge': {
        const source = this.#context.replicas.get(request.source.id)
        this.#merge(replica, call, request.epoch, validateCommit(replica, request, source))
        return
      }
      case 'fence-merge':
        this.#merge(replica, call, request.epoch, validateFence(replica, request))
        return
      case 'rollback-merge': {
        const target = replica.merging && this.#context.replicas.get(replica.merging.target.id)
        this.#merge(replica, call, request.epoch, validateRollback(replica, request, target))
        return
      }
      default:
        unreachable(request)
    }
  }

  #split(replica: Replica, call: Call, request: ShardRequest & { kind: 'split' }): void {
    const { shard, group } = replica
    const { epoch, cuts } = request
    if (this.#isBehind(replica, call, epoch)) return
    if (!isAt(shard, epoch)) {
      const parts = cuts.map((cut) => replica.splitOff.find(({ id }) => id === cut.shard))
      const known = parts.filter((part) => part !== undefined)
      if (known.length === cuts.length && cuts.length > 0) call.respond({ kind: 'shards', shards: [shard, ...known] })
      else respondWithError(call, staleEpoch(group, replica.successors))
      return
    }
    if (replica.merging !== undefined) {
      respondWithError(call, notReady(group, `shard ${group} is being merged into shard ${replica.merging.target.id}`))
      return
    }
    const used = cuts.find((each) => replica.absorbed.some((absorbed) => absorbed.shard === each.shard))
    if (used !== undefined) {
      respondWithError(
        call,
        invalidChange(group, `shard ${used.shard} was merged into shard ${group}, and its id cannot be reused`),
      )
      return
    }
    const plan = planSplit(shard, cuts)
    const cut = cuts.find(
      ({ key, replicas }) => key.length > LIMITS.keyBytesMax || new Set(replicas).size < replicas.length,
    )
    if (!plan.ok || cut !== undefined || cuts.length === 0 || cuts.length > CUTS_MAX) {
      respondWithError(
        call,
        invalidChange(
          group,
          plan.ok ? `a split must have 1 to ${CUTS_MAX} cuts with valid keys and distinct replica ids` : plan.message,
        ),
      )
      return
    }
    if (this.#postponesSplit(replica)) {
      this.#context.drainBacklog()
      respondWithError(call, notReady(group, `shard ${group} waits for its store to save the old values of a snapshot`))
      return
    }
    this.#propose(replica, call, { kind: 'split', epoch: shard.epoch, cuts })
  }

  /** The children of a split serve only after a flush, which must not be slow to save the pre-images of a view. */
  #postponesSplit({ shard }: Replica): boolean {
    const { data } = this.#context
    const isCostUnknown = data.preImageMsPerKey === 0 && data.overlayBytes > 0 && data.isInView(shard)
    // A flush measures the cost. The data store reports its failure.
    if (isCostUnknown) data.flush().catch(() => {})
    return isCostUnknown || data.preImageBacklogMs > FLOW.pacedBacklogMs
  }

  #merge(replica: Replica, call: Call, epoch: Epoch, verdict: MergeVerdict): void {
    if (this.#isBehind(replica, call, epoch)) return
    switch (verdict.kind) {
      case 'done':
        call.respond({ kind: 'shards', shards: [verdict.shard] })
        return
      case 'refuse':
        respondWithError(call, verdict.error)
        return
      case 'propose':
        this.#propose(replica, call, verdict.command)
        return
      default:
        unreachable(verdict)
    }
  }

  /** If this leader has not applied the caller's epoch yet, responds with a retryable error and returns true. */
  #isBehind(replica: Replica, call: Call, epoch: Epoch): boolean {
    const { shard, group } = replica
    if (epoch.membership <= shard.epoch.membership && epoch.range <= shard.epoch.range) return false
    const requested = epochToText(epoch)
    respondWithError(call, notReady(group, `this leader of shard ${group} has not applied epoch ${requested} yet`))
    return true
  }

  #propose(replica: Replica, call: Call, command: ShardCommand): void {
    const { group } = replica
    // The children of a split inherit the counter, but not the floor.
    const raise = command.kind === 'split' ? revisionFloorCommand(replica) : undefined
    const raised = raise && replica.raft.propose([raise])
    const proposed = raised?.ok === false ? raised : replica.raft.propose([encodeShardCommand(command)], 'shard')
    if (proposed.ok) {
      if (proposed.forwarded) respondWithError(call, notLeader(group, replica.storeOf(proposed.leader)))
      else replica.writes.proposed(proposed.firstIndex, proposed.term, call)
      this.#context.wake(replica)
    } else if (proposed.reason === 'overloaded') respondWithError(call, overloaded(group))
    else if (proposed.reason === 'transferring')
      respondWithError(call, notReady(group, `shard ${group} is transferring its leadership`))
    else respondWithError(call, notLeader(group, replica.leaderStore))
  }

  #changeMembership(replica: Replica, call: Call, request: ShardRequest & { kind: 'change-membership' }): void {
    const { shard, group } = replica
    const { step, epoch } = request
    if (this.#isBehind(replica, call, { membership: epoch.membership, range: 0 })) return
    if (epoch.membership !== shard.epoch.membership) {
      if (isStepDone(shard, step)) call.respond({ kind: 'shards', shards: [shard] })
      else respondWithError(call, staleEpoch(group, [shard]))
      return
    }
    if (replica.merging !== undefined) {
      respondWithError(call, notReady(group, `shard ${group} is being merged into shard ${replica.merging.target.id}`))
      return
    }
    const { lastIndex, progress } = replica.raft.status()
    const { storeId: self, isUnreachable } = this.#context
    const verdict = validateStep(step, { shard, self, lastIndex, progress, isUnreachable })
    switch (verdict.kind) {
      case 'done':
        call.respond({ kind: 'shards', shards: [shard] })
        return
      case 'refuse':
        respondWithError(call, verdict.error)
        return
      case 'hand-over':
        replica.raft.transferLeader(verdict.to.id)
        this.#context.wake(replica)
        respondWithError(
          call,
          notReady(
            group,
            `the leader of shard ${group} is being demoted and must first transfer leadership to store ${verdict.to.store}`,
          ),
        )
        return
      case 'propose':
        this.#proposed(replica, call, replica.raft.proposeMembership(verdict.change))
        return
      default:
        unreachable(verdict)
    }
  }

  #proposed(replica: Replica, call: Call, proposed: ProposeMembershipResult): void {
    const { group } = replica
    // Even a rejected change appends an empty entry.
    this.#context.wake(replica)
    if (proposed.ok) {
      if (proposed.forwarded) respondWithError(call, notLeader(group, replica.storeOf(proposed.leader)))
      else replica.writes.proposed(proposed.index, proposed.term, call)
      return
    }
    const { reason } = proposed
    switch (reason) {
      case 'not-leader':
      case 'removed':
        respondWithError(call, notLeader(group, replica.leaderStore))
        return
      case 'transferring':
        respondWithError(call, notReady(group, `shard ${group} is transferring its leadership`))
        return
      case 'overloaded':
        respondWithError(call, overloaded(group))
        return
      case 'change-pending':
        respondWithError(call, notReady(group, `another membership change of shard ${group} is in progress`))
        return
      case 'joint':
      case 'not-joint':
      case 'illegal':
      case 'malformed':
        respondWithError(
          call,
          invalidChange(group, `the membership of shard ${group} does not allow this change: ${reason}`),
        )
        return
      default:
        unreachable(reason)
    }
  }
}
