/**
 * The merge scheduler. It combines adjacent shards that are small and cold, so that emptied ranges do not keep their
 * Raft groups. To avoid split-merge cycles, it skips recently split shards and keeps the result far below the split
 * thresholds.
 */

import type { ShardId } from '../../types.ts'
import { USAGE_MARGIN } from '../disk-usage.ts'
import { canTakeReplica, consistencyProblem, sourceLimit } from '../eligibility.ts'
import { type IndexedShard, isDataShard, isHealthy, isIdle } from '../index-entries.ts'
import { sharingOf } from '../isolation.ts'
import { alignSteps, type Rationale } from '../operators/expand.ts'
import { type Influence, type Plan, type PlanRefusal, refusePlan } from '../operators/operator.ts'
import type { PlacementIndex } from '../placement-index.ts'
import { type Planning, SCANNED_MAX } from '../planning.ts'
import { opsPerSecond, type PlanSettings } from '../statistics.ts'
import { votersOf } from '../voters.ts'

const SCHEDULER = 'merge'
/** A merged shard may reach at most this fraction of the split thresholds. */
const SPLIT_FRACTION_MAX = 0.5

export function planMerges(planning: Planning): void {
  const { index } = planning
  const shardsMin = mergeFloor(planning)
  for (const entry of index.small.some(SCANNED_MAX, planning.round)) {
    if (!planning.hasBudget(SCHEDULER) || index.dataShardCountAfterMerges <= shardsMin) return
    if (!isIdle(entry)) continue
    const plan = mergePlan(planning, entry, shardsMin)
    if (!plan.ok && isUsual(plan)) continue
    planning.record(SCHEDULER, { shard: entry.shard.id }, plan)
  }
}

/** Kept boundaries add to the minimum. Otherwise a pre-split would cause the rest of the key space to be merged. */
function mergeFloor({ index, settings: { merge }, nowMs }: Planning): number {
  const kept = merge.kept?.filter(({ untilMs }) => untilMs > nowMs) ?? []
  let floor = merge.shardsMin
  if (kept.length === 0) return floor
  for (const start of index.shardStarts()) if (kept.some(({ first, last }) => first <= start && start <= last)) floor++
  return floor
}

/** Routine rejections are not recorded, because they would crowd out the informative ones. */
function isUsual({ code }: PlanRefusal): boolean {
  return code === 'nothing-to-do' || code === 'no-neighbour' || code === 'too-big' || code === 'too-busy'
}

/** Plans a merge of the shard with its right neighbour. */
export function mergePlan(planning: Planning, left: IndexedShard, shardsMin = mergeFloor(planning)): Plan {
  const { index, settings, nowMs } = planning
  const right = rightNeighbour(index, left)
  const kept = right && checkBoundary(right, settings, nowMs)
  if (kept !== undefined) return kept
  if (index.dataShardCountAfterMerges <= shardsMin) {
    return refusePlan('nothing-to-do', `the cluster keeps at least ${shardsMin} shards`)
  }
  if (right === undefined) return refusePlan('no-neighbour', `shard ${left.shard.id} has no neighbour on its right`)
  for (const entry of [left, right]) {
    const problem = consistencyProblem(entry) ?? checkEligible(entry, settings, nowMs)
    if (problem !== undefined) return problem
  }
  const numbers = { leftBytes: left.statistics.bytes, rightBytes: right.statistics.bytes }
  const reason = `shards ${left.shard.id} and ${right.shard.id} are small and cold`
  const plan = mergeInto(left, right, settings, { scheduler: SCHEDULER, reason, numbers })
  if (!plan.ok) return plan
  const moved = plan.operator.steps[0]?.shard === left.shard.id ? left : right
  const anchor = moved === left ? right : left
  if (sharingOf(votersOf(anchor)) > sharingOf(votersOf(moved))) {
    return refusePlan(
      'worse-isolation',
      `shard ${anchor.shard.id} is less isolated than ${moved.shard.id}; isolation comes first`,
    )
  }
  for (const store of anchor.stores) {
    // A merge is never undone, so it may fill a disk up to the high watermark.
    const fits = planning.disks.overflow(store, moved.statistics.bytes) <= USAGE_MARGIN
    if (moved.stores.includes(store) || (fits && canTakeReplica(store, moved, settings))) continue
    return refusePlan('store-limit', `store ${store.id} cannot receive a replica of shard ${moved.shard.id} now`)
  }
  for (const store of moved.stores) {
    const limit = anchor.stores.includes(store) ? undefined : sourceLimit(store, settings)
    if (limit !== undefined) return limit
  }
  return plan
}

/**
 * Builds the operator in which `left` absorbs `right`. The smaller shard first moves to the stores of the larger one.
 * If their sizes are equal, the right shard moves.
 */
export function mergeInto(left: IndexedShard, right: IndexedShard, settings: PlanSettings, rationale: Rationale): Plan {
  if (!isDataShard(left.shard.id) || !isDataShard(right.shard.id)) {
    return refusePlan('not-a-data-shard', 'the placement driver’s shard is never merged')
  }
  if (left.shard.end === undefined || left.shard.end !== right.shard.start) {
    return refusePlan('no-neighbour', `shards ${left.shard.id} and ${right.shard.id} are not neighbours in this order`)
  }
  const problem = consistencyProblem(left) ?? consistencyProblem(right) ?? checkStoresUp(left) ?? checkStoresUp(right)
  if (problem !== undefined) return problem
  const movesLeft = left.statistics.bytes < right.statistics.bytes
  const moved = movesLeft ? left : right
  const anchor = movesLeft ? right : left
  const aligned = alignSteps(moved, anchor, settings)
  if (!aligned.ok) return aligned
  const steps = [
    ...aligned.steps,
    { what: 'prepare-merge', shard: right.shard.id, into: left.shard.id } as const,
    { what: 'commit-merge', shard: right.shard.id, into: left.shard.id } as const,
  ]
  const replicas = anchor.stores.map(({ id }) => id)
  return {
    ok: true,
    operator: {
      kind: 'merge',
      shard: left.shard.id,
      epoch: left.shard.epoch,
      other: { shard: right.shard.id, epoch: right.shard.epoch },
      ...rationale,
      steps,
      bytesToSend: aligned.arriving.length > 0 ? moved.statistics.bytes : 0,
      influence: [
        { shard: left.shard.id, replicas, leader: anchor.leader?.id },
        { shard: right.shard.id, replicas: [], leader: undefined },
      ],
    },
  }
}

/**
 * Rolls back an orphaned merge: the shard is frozen, but no operator exists, for example after the placement shard was
 * lost. `left` is undefined if shard `into` has itself been merged away.
 */
export function rollBackOrphanedMerge(
  right: IndexedShard,
  left: IndexedShard | undefined,
  into: ShardId,
  rationale: Rationale,
): Plan {
  const { shard } = right
  if (left?.operator !== undefined) return refusePlan('shard-busy', `shard ${into} has a running operator`)
  const stay = ({ shard: { id }, stores, leader }: IndexedShard): Influence => ({
    shard: id,
    replicas: stores.map((store) => store.id),
    leader: leader?.id,
  })
  return {
    ok: true,
    operator: {
      kind: 'merge',
      shard: shard.id,
      epoch: shard.epoch,
      ...(left === undefined ? {} : { other: { shard: left.shard.id, epoch: left.shard.epoch } }),
      ...rationale,
      steps: [{ what: 'rollback-merge', shard: shard.id, into }],
      bytesToSend: 0,
      influence: left === undefined ? [stay(right)] : [stay(right), stay(left)],
    },
  }
}

export function rightNeighbour(index: PlacementIndex, left: IndexedShard): IndexedShard | undefined {
  const { end, id } = left.shard
  return end === undefined || !isDataShard(id) ? undefined : index.shardFrom(end)
}

/** Rejects a merge that would remove the start of `right` while that boundary is kept. */
function checkBoundary({ shard }: IndexedShard, { merge }: PlanSettings, nowMs: number): PlanRefusal | undefined {
  let keptMs = 0
  for (const { first, last, untilMs } of merge.kept ?? [])
    if (first <= shard.start && shard.start <= last) keptMs = Math.max(keptMs, untilMs - nowMs)
  if (keptMs === 0) return undefined
  return refusePlan('too-soon', `the boundary with shard ${shard.id} is kept by a pre-split`, { keptMs })
}

/** Returns the reason why a shard cannot merge now. Two eligible shards together stay within `SPLIT_FRACTION_MAX`. */
function checkEligible(entry: IndexedShard, settings: PlanSettings, nowMs: number): PlanRefusal | undefined {
  const { shard, statistics } = entry
  const { merge, split } = settings
  if (!isIdle(entry)) return refusePlan('shard-busy', `shard ${shard.id} has a running operator or is in cooldown`)
  const bytesMax = Math.min(merge.bytes, (split.bytes * SPLIT_FRACTION_MAX) / 2)
  if (merge.bytes === 0 || statistics.bytes > bytesMax) {
    return refusePlan('too-big', `shard ${shard.id} has ${statistics.bytes} bytes; the merge limit is ${bytesMax}`, {
      bytes: statistics.bytes,
      bytesMax,
    })
  }
  const ops = opsPerSecond(statistics)
  const opsMax = Math.min(merge.opsPerSecond, (split.opsPerSecond * SPLIT_FRACTION_MAX) / 2)
  if (ops > opsMax) {
    return refusePlan(
      'too-busy',
      `shard ${shard.id} serves ${ops} operations per second; the merge limit is ${opsMax}`,
      {
        opsPerSecond: ops,
        opsPerSecondMax: opsMax,
      },
    )
  }
  const sinceMs = nowMs - (statistics.lastSplitMs ?? -Infinity)
  if (sinceMs < merge.afterSplitMs)
    return refusePlan('too-soon', `shard ${shard.id} was split recently`, { sinceMs, afterSplitMs: merge.afterSplitMs })
  // Another merge undoes nothing, so it waits only until the combined load has been measured.
  if (nowMs - (statistics.lastMergeMs ?? -Infinity) < Math.min(split.pauseMs, merge.afterSplitMs))
    return refusePlan('too-soon', `shard ${shard.id} has just been merged, and its load is being measured`)
  if (statistics.isTentative === true)
    return refusePlan('too-soon', `the leader of shard ${shard.id} has not measured its size and load yet`)
  if (!isHealthy(entry) || votersOf(entry).length !== settings.replicas) {
    return refusePlan('replica-unfit', `shard ${shard.id} does not have exactly ${settings.replicas} healthy voters`)
  }
  return undefined
}

/**
 * Freezing a shard requires the progress of every replica, so a merge would keep failing while a store is unreachable.
 */
function checkStoresUp(entry: IndexedShard): PlanRefusal | undefined {
  const unreachable = entry.stores.find((store) => store.statistics.liveness !== 'up')
  if (unreachable === undefined) return undefined
  const { id, statistics: of } = unreachable
  const { id: shard } = entry.shard
  return refusePlan('store-not-up', `store ${id}, which has a replica of shard ${shard}, is ${of.liveness}`, {}, shard)
}
