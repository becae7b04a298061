/**
 * Moves the largest shards and the leaders off stores whose disk is nearly full, without worsening isolation. It starts
 * well below the free space at which a store accepts replicas, so the shards do not move back. If all stores share one
 * disk, there is no target and nothing moves.
 */
import { chooseSuccessor, chooseTarget } from '../choose-target.ts'
import { isLowOnDisk, sourceLimit } from '../eligibility.ts'
import { Heat } from '../heat.ts'
import { type IndexedShard, type IndexedStore, isMovable } from '../index-entries.ts'
import { sharingOf } from '../isolation.ts'
import { replaceVoter, transferLeader } from '../operators/expand.ts'
import { type Plan, refusePlan } from '../operators/operator.ts'
import type { Planning } from '../planning.ts'
import { votersOf } from '../voters.ts'

/** Runs as part of replica balancing, so pausing that scheduler also pauses disk relief. */
const SCHEDULER = 'balance-replicas'
/** Candidate shards sampled per move. */
const CANDIDATES_MAX = 64
/** A target is sought for this many of the largest candidates. */
const TRIED_MAX = 8
/** Smaller shards free too little space to justify a move. */
const WORTHWHILE_BYTES = 1 << 20

export function planDiskRelief(planning: Planning): void {
  const { index, settings } = planning
  for (const store of index.stores()) {
    const wasLowOnDisk = isLowOnDisk(store, settings)
    while (isLowOnDisk(store, settings) && planning.hasBudget(SCHEDULER)) {
      if (!planning.record(SCHEDULER, { store: store.id }, reliefPlan(planning, store))) break
    }
    if (wasLowOnDisk) evictLeaders(planning, store)
  }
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
  const { settings } = planning
  const { availableBytes, capacityBytes } = from.statistics
  const numbers = { availableBytes, capacityBytes, leavingBytes: from.leavingBytes }
  const limit = sourceLimit(from, settings)
  if (limit !== undefined) return limit
  const shards = movable(planning, from)
  const heat = new Heat(planning.index)
  for (const entry of shards.slice(0, TRIED_MAX)) {
    const staying = votersOf(entry, from)
    const target = chooseTarget(planning, entry, staying)
    if (!target.ok || target.sharing > sharingOf(votersOf(entry))) continue
    if (!heat.allows(target.store, entry, { leader: entry.leader === from, replica: true })) continue
    const free = Math.floor((availableBytes / capacityBytes) * 100)
    const reason = `the disk of store ${from.id} has ${free} % free, so replicas move to stores with more space`
    const rationale = { scheduler: SCHEDULER, reason, numbers: { ...numbers, bytes: entry.statistics.bytes } } as const
    return replaceVoter(entry, from, target.store, settings, rationale)
  }
  const cause =
    shards.length === 0
      ? 'none of its movable shards is large enough to help'
      : 'no other store has room for its shards without worsening isolation'
  return refusePlan('no-target', `the disk of store ${from.id} is nearly full, and ${cause}`, numbers)
}

/** Candidates by descending size. Ties prefer followers, which need no leadership transfer. */
function movable({ index, round }: Planning, from: IndexedStore): readonly IndexedShard[] {
  const turn = round + index.shardCount + from.planned.replicas
  return [from.followed, from.led]
    .flatMap((set) => [...set.some(CANDIDATES_MAX, turn)])
    .filter((entry) => isMovable(entry) && entry.statistics.bytes >= WORTHWHILE_BYTES)
    .sort((a, b) => b.statistics.bytes - a.statistics.bytes)
}
