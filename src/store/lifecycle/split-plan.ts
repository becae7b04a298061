import { compareEpochs, type Refusal, type Shard, splitShard } from '../../../shard-map/index.ts'
import type { ShardCut } from '../../protocol/index.ts'

/**
 * Computes the shards that result from a split, starting with the one that keeps the id. The function is pure, so the
 * leader's check before proposing agrees with every replica's result when applying.
 */
export function planSplit(
  shard: Shard,
  cuts: readonly ShardCut[],
): { readonly ok: true; readonly parts: readonly Shard[] } | Refusal {
  const parts: Shard[] = []
  let left = shard
  for (const cut of [...cuts].reverse()) {
    const split = splitShard(left, cut.key, cut.shard, cut.replicas)
    if (!split.ok) return split
    left = split.left
    parts.unshift(split.right)
  }
  const ids = [shard.id, ...parts.map((part) => part.id)]
  if (new Set(ids).size !== ids.length)
    return { ok: false, reason: 'invalid', message: 'the resulting shards must have distinct ids' }
  return { ok: true, parts: [left, ...parts] }
}

/** Whether the shard is at exactly this epoch. */
export function isAt(shard: Shard, epoch: Shard['epoch']): boolean {
  return compareEpochs(shard.epoch, epoch) === 'same'
}
