import type { Epoch, OperatorStep, Shard } from '../../../shard-map/index.ts'
import { assert, unreachable } from '../../base/index.ts'
import type { MembershipStep, Reply, Request, ShardCut, ShardDescription } from '../../protocol/index.ts'
import type { MergeStep } from './merge-steps.ts'

/**
 * Builds the request to a shard's leader for each operator step, and defines step timeouts. `executor.ts` sends the
 * requests. Merge steps are in `merge-steps.ts`.
 */

/** The maximum lag at which a learner is promoted: a fraction of a second of writes on a busy shard. */
const LAG_ENTRIES_MAX = 1_000

export interface StepContext {
  /** The newest known descriptor. If it is stale, the leader returns the current one. */
  readonly shard: Shard
  /** At least the epoch that earlier steps have reached. */
  readonly epoch: Epoch
  /** The replication factor. */
  readonly replicas: number
  /** Preallocated ids for the shards and replicas that a split creates. */
  readonly freshIds: readonly number[]
  /** The key for a split by size or load, once the leader has found it. */
  readonly middle: string | undefined
}

export type StepRequest =
  { readonly kind: 'ask'; readonly request: Request } | { readonly kind: 'impossible'; readonly reason: string }

export function requestOf(step: Exclude<OperatorStep, MergeStep>, context: StepContext): StepRequest {
  const { shard, epoch } = context
  switch (step.what) {
    case 'add-learner':
      assert(step.replicaId !== undefined, `the learner on ${step.store} has no replica id`)
      return membership(context, { kind: 'add-learner', store: step.store, replica: step.replicaId })
    case 'wait-caught-up':
      return send({ kind: 'describe', shards: [step.shard] })
    case 'enter-joint': {
      const voters = shard.replicas.filter(({ role }) => role === 'voter').length
      const votersMin = Math.min(context.replicas, voters)
      const { promote, demote } = step
      return membership(context, { kind: 'enter-joint', promote, demote, lagEntriesMax: LAG_ENTRIES_MAX, votersMin })
    }
    case 'leave-joint':
      return membership(context, { kind: 'leave-joint' })
    case 'remove-learner':
      return membership(context, { kind: 'remove-learner', store: step.store })
    case 'transfer-leader':
      return send({ kind: 'transfer-leader', shard: step.shard, store: step.to })
    case 'split': {
      const keys = 'keys' in step.at ? step.at.keys : context.middle === undefined ? undefined : [context.middle]
      if (keys === undefined)
        return send({ kind: 'find-middle', shard: step.shard, by: 'policy' in step.at ? step.at.policy : 'size' })
      const cuts = cutsOf(keys, shard.replicas.length, context.freshIds)
      if (cuts === undefined)
        return { kind: 'impossible', reason: `the replica count of shard ${shard.id} has changed` }
      return send({ kind: 'split', shard: step.shard, epoch, cuts })
    }
    default:
      return unreachable(step)
  }
}

function membership({ shard, epoch }: StepContext, step: MembershipStep): StepRequest {
  return send({ kind: 'change-membership', shard: shard.id, epoch, step })
}

function send(request: Request): StepRequest {
  return { kind: 'ask', request }
}

function cutsOf(keys: readonly string[], replicas: number, freshIds: readonly number[]): ShardCut[] | undefined {
  const width = 1 + replicas
  if (freshIds.length !== keys.length * width) return undefined
  return keys.map((key, index) => {
    const [shard, ...ids] = freshIds.slice(index * width, (index + 1) * width)
    assert(shard !== undefined, 'a split key has no shard id')
    return { key, shard, replicas: ids }
  })
}

export type CaughtUp = { readonly kind: 'done' } | { readonly kind: 'again' | 'fail'; readonly reason: string }

/**
 * Checks the leader's description for whether the replica on `store` has caught up. The replica existed at epoch
 * `since`, so if it is missing at that epoch or later, it was removed and the step fails.
 */
export function caughtUp(reply: Reply & { kind: 'describe' }, shard: number, store: string, since: Epoch): CaughtUp {
  const retry = (reason: string): CaughtUp => ({ kind: 'again', reason })
  const description = reply.shards.find((each: ShardDescription) => each.shard.id === shard)
  if (description === undefined) return retry(`the leader of shard ${shard} has changed`)
  const replica = description.replicas.find((each) => each.store === store)
  if (replica === undefined) {
    return description.shard.epoch.membership < since.membership
      ? retry(`the leader of shard ${shard} has not applied the addition of the replica on store ${store} yet`)
      : { kind: 'fail', reason: `the replica of shard ${shard} on store ${store} was removed` }
  }
  const behind = description.commitIndex - (replica.matchIndex ?? 0)
  if (replica.state === 'snapshot') return retry(`the replica on store ${store} is receiving its snapshot`)
  return behind <= LAG_ENTRIES_MAX && replica.state === 'replicate'
    ? { kind: 'done' }
    : retry(`the replica on store ${store} is ${behind} entries behind`)
}

/** The newer of two epochs of one shard. */
export function newerEpoch(epoch: Epoch, other: Epoch | undefined): Epoch {
  if (other === undefined) return epoch
  if (other.range !== epoch.range) return other.range > epoch.range ? other : epoch
  return other.membership > epoch.membership ? other : epoch
}

/** The time limit for a step, after which the operator fails. It restarts after a placement driver failover. */
export function timeoutMs(step: OperatorStep): number {
  switch (step.what) {
    case 'wait-caught-up':
      // Allows for the snapshot of a large shard on a busy network.
      return 600_000
    case 'transfer-leader':
      return 20_000
    case 'add-learner':
    case 'enter-joint':
    case 'leave-joint':
    case 'remove-learner':
    case 'split':
    case 'prepare-merge':
      return 60_000
    case 'commit-merge':
      // Short, because the frozen shard is unavailable meanwhile.
      return 10_000
    case 'rollback-merge':
      // Never give up, or the shard would stay frozen.
      return Number.POSITIVE_INFINITY
  }
}
