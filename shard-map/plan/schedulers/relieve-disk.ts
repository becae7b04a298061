/**
 * Moves the largest shards off disks above the high watermark (see `disk-usage.ts`), and the leaders off nearly full
 * ones. It never worsens isolation, but ignores load and cooldowns, because a full disk stops writes.
 */
import { chooseSuccessor, chooseTarget } from '../choose-target.ts'
import { sourceUsage } from '../disk-usage.ts'
import { hasFreeSpace, isLowOnDisk, mayHost, sourceLimit } from '../eligibility.ts'
import { type IndexedShard, type IndexedStore, isMovable } from '../index-entries.ts'
import { sharingOf, sharingWith } from '../isolation.ts'
import { replaceVoter, transferLeader } from '../operators/expand.ts'
import { type Plan, refusePlan } from '../operators/operator.ts'
import type { Planning } from '../planning.ts'
import { votersOf } from '../voters.ts'

/** Runs as part of replica balancing, so pausing that scheduler also pauses disk relief. */
const SCHEDULER = 'balance-replicas'
/** Candidate shards sampled per move. */
const CANDIDATES_MAX = 64
/** A target is sought for about this many candidates, from the largest to the smallest. */
const TRIED_MAX = 8
/** Sources per round. The window rotates, so that sources without a possible move cannot starve the others. */
const SOURCES_MAX = 16
/** A shard below both this size and this fraction of the disk frees too little space to justify a move. */
const WORTHWHILE_BYTES = 1 << 20
const WORTHWHILE_SHARE = 0.0001

/** Returns whether replicas are leaving a disk that needed relief. */
export function planDiskRelief(planning: Planning): boolean {
  const { index, settings, disks, round } = planning
  const stores = [...index.stores()]
  const nearlyFull = stores.filter((store) => isLowOnDisk(store, settings))
  const all = stores.filter((store) => disks.needsRelief(store))
  const start = (round * SOURCES_MAX) % Math.max(1, all.length)
  const sources = [...all.slice(start), ...all.slice(0, start)].slice(0, SOURCES_MAX)
  while (planning.hasBudget(SCHEDULER)) {
    // The sources compete for the same targets, so each move relieves the fullest one.
    const store = sources.sort((a, b) => sourceUsage(a) - sourceUsage(b)).pop()
    if (store === undefined) break
    const isPlanned = planning.record(SCHEDULER, { store: store.id }, reliefPlan(planning, store))
    if (isPlanned && disks.needsRelief(store)) sources.push(store)
  }
  for (const store of nearlyFull) evictLeaders(planning, store)
  return all.some(({ leavingBytes }) => leavingBytes > 0)
}

/** A leader with a full disk rejects writes, even if its followers have space. */
function evictLeaders(planning: Planning, store: IndexedStore): void {
  const { availableBytes, capacityBytes } = store.statistics
  for (const entry of [...store.led.some(CANDIDATES_MAX, planning.round)]) {
    if (!planning.hasBudget(SCHEDULER)) return
    const successor = isMovable(entry) ? chooseSuccessor(planning, entry) : undefined
    if (successor === undefined || isLowOnDisk(successor, planning.settings)) continue
    const reason = `the disk of store ${store.id} is nearly full, so its leaders are transferred`
    const rationale = { scheduler: SCHEDULER, reason, numbers: { availableBytes, capacityBytes } } as const
    planning.record(SCHEDULER, { shard: entry.shard.id }, transferLeader(entry, successor, rationale))
  }
}

/** Returns the move that frees the most space on the store, or the reason why there is none. */
export function reliefPlan(planning: Planning, from: IndexedStore): Plan {
  const { settings, disks } = planning
  const { availableBytes, capacityBytes } = from.statistics
  const numbers = { availableBytes, capacityBytes, leavingBytes: from.leavingBytes }
  const limit = sourceLimit(from, settings)
  if (limit !== undefined) return limit
  const isEarly = disks.isReliefEarly(from)
  const shards = movable(planning, from)
  const stride = Math.ceil(shards.length / TRIED_MAX)
  for (const entry of shards.filter((_, i) => i % stride === 0 || i === shards.length - 1)) {
    const relieves = (to: IndexedStore): boolean => disks.relieves(from, to, entry.statistics.bytes)
    const target = chooseTarget(planning, entry, votersOf(entry, from), relieves)
    if (!target.ok || target.sharing > sharingOf(votersOf(entry))) continue
    const free = Math.floor((availableBytes / capacityBytes) * 100)
    const trend = isEarly ? ' and is filling quickly' : ''
    const reason = `the disk of store ${from.id} has ${free} % free${trend}, so replicas move to stores with more space`
    const rationale = { scheduler: SCHEDULER, reason, numbers: { ...numbers, bytes: entry.statistics.bytes } } as const
    return replaceVoter(entry, from, target.store, settings, rationale)
  }
  const cause = obstacleTo(planning, from, shards.at(-1))
  const state = isEarly ? 'filling quickly' : 'nearly full'
  return refusePlan('no-target', `the disk of store ${from.id} is ${state}, and ${cause}`, numbers)
}

/** Explains why not even the smallest candidate can move. */
function obstacleTo(
  { targets, disks, settings }: Planning,
  from: IndexedStore,
  entry: IndexedShard | undefined,
): string {
  if (entry === undefined) return 'none of its movable shards is large enough to help'
  const { bytes } = entry.statistics
  const staying = votersOf(entry, from)
  const emptier = targets.filter(
    (to) =>
      !entry.stores.includes(to) &&
      hasFreeSpace(to, 0, settings) &&
      disks.relieves(from, to, 0) &&
      sharingWith(to, staying) <= sharingWith(from, staying),
  )
  if (emptier.length === 0) return 'no other store has room for its shards without worsening isolation'
  if (emptier.some((to) => mayHost(to, entry, settings) && disks.relieves(from, to, bytes)))
    return 'the stores with more space are busy with other operators'
  return `shard ${entry.shard.id} (${bytes} bytes) is too large for the stores with more space; lower placement.split.bytes`
}

/** Candidates by descending size. Ties prefer followers, which need no leadership transfer. */
function movable({ index, round }: Planning, from: IndexedStore): readonly IndexedShard[] {
  const turn = round + index.shardCount + from.planned.replicas
  const bytesMin = Math.min(WORTHWHILE_BYTES, WORTHWHILE_SHARE * from.statistics.capacityBytes)
  return [from.followed, from.led]
    .flatMap((set) => [...set.some(CANDIDATES_MAX, turn)])
    .filter((entry) => isMovable(entry) && entry.statistics.bytes >= bytesMin && votersOf(entry).includes(from))
    .sort((a, b) => b.statistics.bytes - a.statistics.bytes)
}
