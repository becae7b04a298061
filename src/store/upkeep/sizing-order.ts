/**
 * Chooses which of the shards that have changed are measured in one round. Measuring one takes half a dozen trips to the engine however little has changed, and a
 * store may write to thousands. Called by the store's maintenance.
 */
const IN_TURN_MAX = 64
/** A shard that has taken so much may be due for a split. */
const URGENT_BYTES = 1024 * 1024

interface Measurable {
  readonly isSized: boolean
  readonly unsizedBytes: number
  readonly sizedMs: number
}

/** All whose size is unknown or may have grown much, and of the others those that have waited longest. */
export function dueForSizing<Shard extends Measurable>(changed: readonly Shard[]): readonly Shard[] {
  if (changed.length <= IN_TURN_MAX) return changed
  const isUrgent = ({ isSized, unsizedBytes }: Shard): boolean => !isSized || unsizedBytes >= URGENT_BYTES
  const others = changed.filter((shard) => !isUrgent(shard)).sort((one, other) => one.sizedMs - other.sizedMs)
  return [...changed.filter(isUrgent), ...others.slice(0, IN_TURN_MAX)]
}
