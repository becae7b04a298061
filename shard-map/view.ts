/**
 * A router's cached view: the placement driver's map, patched with newer descriptors from stores' error responses. Use
 * it only for lookups by key. It covers every key, but the remainders of a shrunken shard keep its id and old epoch, so
 * an id can occur more than once until the next full map arrives.
 */
import { compareEpochs } from './epoch.ts'
import { shardOverlaps, shardPosition } from './map.ts'
import { PLACEMENT_SHARD, type Shard, type ShardMap } from './types.ts'

/**
 * Patches a view with `shard` if it is newer than every descriptor that it overlaps, and otherwise returns the same
 * view. The version is unchanged, so the driver's next map still supersedes it. An empty view gains no data shards.
 *
 * @example
 * view = withShard(view, newerShard)
 */
export function withShard(view: ShardMap, shard: Shard): ShardMap {
  if (shard.id === PLACEMENT_SHARD) {
    const known = view.placement
    const isNewer = known === undefined || compareEpochs(shard.epoch, known.epoch) === 'newer'
    return isNewer ? { ...view, placement: shard } : view
  }
  const first = Math.max(0, shardPosition(view.shards, shard.start))
  const replaced: Shard[] = []
  for (let index = first; index < view.shards.length; index++) {
    const other = view.shards[index] as Shard
    if (!shardOverlaps(other, shard.start, shard.end)) break
    const isOlder =
      other.id === shard.id
        ? compareEpochs(other.epoch, shard.epoch) === 'older'
        : other.epoch.range < shard.epoch.range
    if (!isOlder) return view
    replaced.push(other)
  }
  const [lowest] = replaced
  const highest = replaced.at(-1)
  if (lowest === undefined || highest === undefined) return view
  const fragments: Shard[] = [shard]
  if (lowest.start < shard.start) fragments.unshift({ ...lowest, end: shard.start })
  if (shard.end !== undefined && (highest.end === undefined || shard.end < highest.end)) {
    fragments.push({ ...highest, start: shard.end })
  }
  return { ...view, shards: view.shards.toSpliced(first, replaced.length, ...fragments) }
}
