/** Finds out what became of a shard that no longer exists. */
import type { EventRow, Operator } from '../../api/shapes.ts'

/**
 * Returns the shard that absorbed it. Both lists are newest first, and `events` are those of the missing shard. Either
 * may have forgotten the merge.
 */
export function mergedInto(
  id: number,
  operators: readonly Operator[],
  events: readonly EventRow[],
): number | undefined {
  const last = events.find(({ type }) => type.startsWith('merge_'))
  if (last?.type === 'merge_prepared') return Number(last.data.target)
  // The shard survived all but the last of its merges. That one may still be running.
  const merge = operators.find(
    ({ kind, state, shard, with: other }) =>
      kind === 'merge' && (state === 'finished' || state === 'running') && (shard === id || other === id),
  )
  return merge?.shard === id ? merge.with : merge?.shard
}
