import { isStoreOperator, type ShardId } from '../../../shard-map/index.ts'
import type { OperatorRecord, RangeChange } from './operator-types.ts'

/**
 * Replicates the time of each shard's last split or merge, so that the merge cooldown survives a failover. The operator
 * history is too short for this in a large cluster. Entries are kept in insertion order.
 */

/** The longest configurable cooldown. */
const RETENTION_MS = 30 * 24 * 3_600_000
/** Roughly the number of shards in a map of maximum size. The oldest entries are evicted first. */
const SHARDS_MAX = 250_000

export class RangeChanges {
  readonly #changes = new Map<ShardId, RangeChange>()

  /** An older state has no such entries, so they are derived from its `finished` operators. */
  restore(saved: readonly RangeChange[] | undefined, finished: Iterable<OperatorRecord>): void {
    for (const change of saved ?? []) this.#changes.set(change.shard, change)
    if (saved === undefined) for (const operator of finished) this.record(operator)
  }

  get all(): ReadonlyMap<ShardId, RangeChange> {
    return this.#changes
  }

  /** Records an ended operator if it was a successful split or merge. */
  record(operator: OperatorRecord): void {
    const { plan, state, endedMs } = operator
    if (isStoreOperator(plan) || state !== 'finished' || endedMs === undefined) return
    const { kind, other } = plan
    if (kind !== 'split' && kind !== 'merge') return
    if (other !== undefined) this.#changes.delete(other.shard)
    for (const shard of shardsChangedBy(operator)) {
      this.#changes.delete(shard)
      this.#changes.set(shard, { shard, kind, atMs: endedMs })
    }
    this.#forgetOld(endedMs)
  }

  #forgetOld(nowMs: number): void {
    for (const [shard, { atMs }] of this.#changes) {
      if (this.#changes.size <= SHARDS_MAX && nowMs - atMs <= RETENTION_MS) return
      this.#changes.delete(shard)
    }
  }
}

/** The shards whose range an operator creates or changes. */
export function shardsChangedBy({ plan, freshIds }: OperatorRecord): readonly ShardId[] {
  if (isStoreOperator(plan)) return []
  const [step] = plan.steps
  if (plan.kind === 'merge') return [plan.shard]
  if (plan.kind !== 'split' || step?.what !== 'split') return []
  // Each split key has a block of ids, which starts with the id of the new shard.
  const width = freshIds.length / ('keys' in step.at ? step.at.keys.length : 1)
  return [plan.shard, ...freshIds.filter((_, index) => index % width === 0)]
}
