/** The invariants of a shard map, shared by `apply.ts`, the decoders, the simulator and `flotilla check ranges`. */
import { replicasProblem } from './shard.ts'
import { PLACEMENT_SHARD, type Shard, type ShardMap } from './types.ts'

/**
 * Describes the invariants that a single descriptor violates.
 *
 * @example
 * const isValid = shardProblems(shard).length === 0
 */
export function shardProblems(shard: Shard): readonly string[] {
  const problems: string[] = []
  const { id, epoch } = shard
  if (!Number.isSafeInteger(id) || id < 1) problems.push(`invalid shard id ${id}`)
  if (shard.end !== undefined && shard.end <= shard.start) problems.push(`shard ${id} has an empty range`)
  if (id === PLACEMENT_SHARD && (shard.start !== '' || shard.end !== undefined))
    problems.push('the placement shard must not have range bounds')
  if (!isCounter(epoch.membership) || !isCounter(epoch.range)) {
    problems.push(`shard ${id} has invalid epoch ${epoch.membership}.${epoch.range}`)
  }
  const problem = replicasProblem(shard.replicas)
  if (problem !== undefined) problems.push(`shard ${id}: ${problem}`)
  return problems
}

/**
 * Describes every invariant violation in a map. The result is empty for a valid map.
 *
 * @example
 * violations(EMPTY_MAP) // []
 */
export function violations(map: ShardMap): readonly string[] {
  const found: string[] = []
  const replicas = new Map<number, number>()
  const shardIds = new Set<number>()
  const storeIds = new Set<string>()
  let lastStore: string | undefined
  for (const { id, incarnation, state } of map.stores) {
    if (id === '') found.push('a store has an empty id')
    if (storeIds.has(id)) found.push(`duplicate store ${id}`)
    else if (lastStore !== undefined && id < lastStore) found.push(`store ${id} is out of order`)
    if (incarnation === '' && state !== 'registered') found.push(`store ${id} is ${state} without an incarnation`)
    storeIds.add(id)
    lastStore = id
  }
  for (const shard of map.placement === undefined ? map.shards : [map.placement, ...map.shards]) {
    if (shardIds.has(shard.id)) found.push(`duplicate shard ${shard.id}`)
    shardIds.add(shard.id)
    found.push(...shardProblems(shard))
    for (const replica of shard.replicas) {
      const other = replicas.get(replica.id)
      if (other !== undefined && other !== shard.id) {
        found.push(`replica ${replica.id} is in shards ${other} and ${shard.id}`)
      }
      replicas.set(replica.id, shard.id)
      if (!storeIds.has(replica.store)) found.push(`shard ${shard.id} is on store ${replica.store}, which is unknown`)
    }
  }
  if (map.placement !== undefined && map.placement.id !== PLACEMENT_SHARD) {
    found.push(`shard ${map.placement.id} is listed as the placement shard`)
  }
  if (map.shards.some((shard) => shard.id === PLACEMENT_SHARD))
    found.push('the placement shard is listed among the data shards')
  return [...found, ...coverProblems(map.shards)]
}

function coverProblems(shards: readonly Shard[]): readonly string[] {
  if (shards.length === 0) return []
  const found: string[] = []
  let covered: string | undefined = ''
  for (const shard of shards) {
    if (covered === undefined || shard.start < covered) found.push(`shard ${shard.id} overlaps the one before it`)
    else if (shard.start > covered) found.push(`no shard covers the keys before shard ${shard.id}`)
    covered = shard.end
  }
  if (covered !== undefined) found.push('no shard covers the end of the key space')
  return found
}

function isCounter(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 0
}
