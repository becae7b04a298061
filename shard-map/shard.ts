/**
 * Pure transitions of shard descriptors: split, merge and membership change. A shard's Raft group and the placement
 * driver use the same functions, so both compute the same descriptor. Invalid changes return a `Refusal`.
 */
import { compareEpochs } from './epoch.ts'
import type { Key, Replica, ReplicaId, Shard, ShardId } from './types.ts'

export interface Refusal {
  readonly ok: false
  readonly reason: RefusalReason
  /** A human-readable explanation. */
  readonly message: string
}

export type RefusalReason =
  | 'already-bootstrapped'
  | 'not-bootstrapped'
  | 'invalid'
  | 'stale-epoch'
  | 'overlap'
  | 'uncovered'
  | 'shard-unknown'
  | 'store-unknown'
  | 'store-exists'
  | 'store-in-use'
  | 'store-gone'

export function refuse(reason: RefusalReason, message: string): Refusal {
  return { ok: false, reason, message }
}

/**
 * Splits a shard so that `key` is the first key of the right shard. The left shard keeps its id. The right shard gets
 * `rightId`, and replicas on the same stores with the ids in `rightReplicas`. Both get the next range epoch and keep
 * the membership epoch.
 *
 * @example
 * const result = splitShard(shard, 'm', 40, [41, 42, 43])
 */
export function splitShard(
  shard: Shard,
  key: Key,
  rightId: ShardId,
  rightReplicas: readonly ReplicaId[],
): { readonly ok: true; readonly left: Shard; readonly right: Shard } | Refusal {
  if (key <= shard.start || (shard.end !== undefined && key >= shard.end)) {
    return refuse('invalid', `the split key must be inside shard ${shard.id} and must not be its first key`)
  }
  if (rightReplicas.length !== shard.replicas.length) {
    return refuse('invalid', `the split requires ${shard.replicas.length} replica ids, but has ${rightReplicas.length}`)
  }
  if (shard.replicas.some((replica) => replica.role === 'incoming' || replica.role === 'outgoing')) {
    return refuse('invalid', `shard ${shard.id} is in a joint membership`)
  }
  const epoch = { membership: shard.epoch.membership, range: shard.epoch.range + 1 }
  const replicas = shard.replicas.map((replica, i) => ({ ...replica, id: rightReplicas[i] as ReplicaId }))
  return {
    ok: true,
    left: { ...shard, end: key, epoch },
    right: { id: rightId, start: key, end: shard.end, epoch, replicas },
  }
}

/**
 * Merges two adjacent shards on the same stores. The result keeps the left shard's id and replicas. Its range epoch
 * exceeds both old ones, so requests routed by either old descriptor are rejected.
 *
 * @example
 * const result = mergeShards(left, right)
 */
export function mergeShards(left: Shard, right: Shard): { readonly ok: true; readonly merged: Shard } | Refusal {
  if (left.end !== right.start)
    return refuse('invalid', `shards ${left.id} and ${right.id} are not neighbours in this order`)
  for (const shard of [left, right]) {
    if (shard.replicas.some((replica) => replica.role === 'incoming' || replica.role === 'outgoing')) {
      return refuse('invalid', `shard ${shard.id} is in a joint membership`)
    }
  }
  const placed = (shard: Shard): string =>
    shard.replicas
      .map((replica) => `${replica.store} ${replica.role}`)
      .sort()
      .join()
  if (placed(left) !== placed(right))
    return refuse('invalid', `shards ${left.id} and ${right.id} are on different stores`)
  const epoch = { membership: left.epoch.membership, range: Math.max(left.epoch.range, right.epoch.range) + 1 }
  return { ok: true, merged: { ...left, end: right.end, epoch } }
}

/**
 * Replaces a shard's replicas and increments its membership epoch.
 *
 * @example
 * const result = changeReplicas(shard, [...shard.replicas, { id: 44, store: 's4', role: 'learner' }])
 */
export function changeReplicas(
  shard: Shard,
  replicas: readonly Replica[],
): { readonly ok: true; readonly shard: Shard } | Refusal {
  const problem = replicasProblem(replicas)
  if (problem !== undefined) return refuse('invalid', `shard ${shard.id}: ${problem}`)
  const epoch = { membership: shard.epoch.membership + 1, range: shard.epoch.range }
  return { ok: true, shard: { ...shard, replicas, epoch } }
}

/** Returns the reason why a replica list is invalid, if any. */
export function replicasProblem(replicas: readonly Replica[]): string | undefined {
  if (!replicas.some((replica) => replica.role === 'voter' || replica.role === 'incoming')) return 'no voter'
  if (new Set(replicas.map((replica) => replica.store)).size !== replicas.length) return 'two replicas on one store'
  if (new Set(replicas.map((replica) => replica.id)).size !== replicas.length) return 'duplicate replica id'
  const bad = replicas.find((replica) => !Number.isSafeInteger(replica.id) || replica.id < 1)
  return bad === undefined ? undefined : `invalid replica id ${bad.id}`
}

/**
 * Whether two shard descriptors are equal in every field.
 *
 * @example
 * const hasChanged = !sameShard(cached, reported)
 */
export function sameShard(a: Shard, b: Shard): boolean {
  if (a === b) return true
  return (
    a.id === b.id &&
    a.start === b.start &&
    a.end === b.end &&
    compareEpochs(a.epoch, b.epoch) === 'same' &&
    a.replicas.length === b.replicas.length &&
    a.replicas.every((replica, i) => {
      const other = b.replicas[i] as Replica
      return replica.id === other.id && replica.store === other.store && replica.role === other.role
    })
  )
}
