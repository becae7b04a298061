/**
 * Selects the changed shards whose size is estimated in one round. An estimate takes about six engine calls however
 * little has changed, and a store may write to thousands of shards.
 */
const IN_TURN_MAX = 64
/** A shard that has received this many bytes since its last estimate may need a split. */
const URGENT_BYTES = 1024 * 1024

interface Measurable {
  readonly isSized: boolean
  readonly unsizedBytes: number
  readonly sizedMs: number
}

/** Returns all shards whose size is unknown or may have grown substantially, plus those with the oldest estimates. */
export function dueForSizing<Shard extends Measurable>(changed: readonly Shard[]): readonly Shard[] {
  if (changed.length <= IN_TURN_MAX) return changed
  const isUrgent = ({ isSized, unsizedBytes }: Shard): boolean => !isSized || unsizedBytes >= URGENT_BYTES
  const others = changed.filter((shard) => !isUrgent(shard)).sort((one, other) => one.sizedMs - other.sizedMs)
  return [...changed.filter(isUrgent), ...others.slice(0, IN_TURN_MAX)]
}
