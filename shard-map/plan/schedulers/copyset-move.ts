/** The move of a shard into a copyset, and its constraints. Replica and load balancing decide whether it is useful. */
import type { Copyset } from '../copysets.ts'
import { canTakeReplica, isEligibleHost, isWithinLimits, leaderWeight, sourceLimit } from '../eligibility.ts'
import { hasOnlyVoters, type IndexedShard, type IndexedStore, isMovable, mayMoveTo } from '../index-entries.ts'
import { sharingOf, sharingWith } from '../isolation.ts'
import type { Replacement } from '../operators/expand.ts'
import type { Planning } from '../planning.ts'
import { isWorking } from '../voters.ts'

/** Gives each store of the set that lacks the shard the voter of its own failure domain, or else of the fullest store. */
export function replacementsInto(
  set: Copyset,
  entry: IndexedShard,
  fullness: (store: IndexedStore) => number,
): Replacement[] {
  const outside = entry.stores.filter((store) => !set.includes(store))
  const replacements: Replacement[] = []
  for (const to of set) {
    if (entry.stores.includes(to)) continue
    const from = outside.sort((a, b) => sharingWith(to, [a]) - sharingWith(to, [b]) || fullness(a) - fullness(b)).pop()
    if (from !== undefined) replacements.push({ from, to })
  }
  return replacements
}

/** Whether the move respects health, isolation, disk space, write load and the cooldown. */
export function isAllowed(planning: Planning, entry: IndexedShard, replacements: readonly Replacement[]): boolean {
  const { settings, nowMs, disks, heat } = planning
  const { shard, stores, statistics } = entry
  if (!isMovable(entry) || !hasOnlyVoters(shard) || !stores.every((store) => isWorking(entry, store))) return false
  const after = stores.map((store) => replacements.find(({ from }) => from === store)?.to ?? store)
  if (sharingOf(after) > sharingOf(stores)) return false
  return replacements.every(
    ({ from, to }) =>
      from.statistics.state === 'up' &&
      (isWithinLimits(to, settings) ? canTakeReplica : isEligibleHost)(to, entry, settings) &&
      disks.hasRoom(to, statistics.bytes) &&
      heat.allows(to, entry, { leader: false, replica: true }) &&
      mayMoveTo(entry, to, nowMs, settings),
  )
}

export function isThrottled({ settings }: Planning, replacements: readonly Replacement[]): boolean {
  return replacements.some(({ from, to }) => sourceLimit(from, settings) !== undefined || !isWithinLimits(to, settings))
}

/** The current leader if it stays, or else the target with the fewest leaders. Undefined if all would become hot. */
export function leaderAfter(
  { heat }: Planning,
  entry: IndexedShard,
  replacements: readonly Replacement[],
): IndexedStore | undefined {
  if (!replacements.some(({ from }) => from === entry.leader)) return entry.leader
  const vacancy = (store: IndexedStore): number => leaderWeight(store) / (store.planned.leaders + 1)
  return replacements
    .map(({ to }) => to)
    .sort((a, b) => vacancy(b) - vacancy(a))
    .find((to) => heat.allows(to, entry, { leader: true, replica: false }))
}
