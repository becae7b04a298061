/**
 * The split scheduler. A large shard is split at its midpoint by size, and a busy shard at the median of its sampled
 * request keys. Load on a single key cannot be divided and is reported as `single-hot-key`.
 *
 * A split adds no capacity, so by default a busy shard is split only if another store can take a part of its load. Every
 * replica applies every write, so a store that holds none is unused capacity at any rate: a shard is also split if its
 * writes make a store hot, and fit on another only in parts. The samples offer the key that cuts the fewest transactions,
 * and only if the smaller side outweighs them (`src/store/replica/key-sampler.ts`).
 */
import { shardCovers } from '../../map.ts'
import type { Key, Shard } from '../../types.ts'
import { isEligibleHost } from '../eligibility.ts'
import {
  hasOnlyVoters,
  type IndexedShard,
  isAccepting,
  isDataShard,
  isIdle,
  mayNeedSpreading,
} from '../index-entries.ts'
import { sharingWith } from '../isolation.ts'
import { shardProblem } from '../operators/expand.ts'
import {
  type Plan,
  type PlannedOperator,
  type PlanRefusal,
  refusePlan,
  type SplitPlace,
} from '../operators/operator.ts'
import type { PlacementIndex } from '../placement-index.ts'
import { type Planning, SCANNED_MAX } from '../planning.ts'
import { type KeySample, opsPerSecond, type PlanSettings } from '../statistics.ts'
import { votersOf } from '../voters.ts'

const SCHEDULER = 'split'

export function planSplits(planning: Planning): void {
  const { index, round } = planning
  for (const shards of [index.large, index.busy]) {
    for (const entry of shards.some(SCANNED_MAX, round)) {
      if (!planning.hasBudget(SCHEDULER)) return
      if (!isIdle(entry)) continue
      const plan = splitPlan(planning, entry)
      // A full map blocks all other splits too.
      if (!plan.ok && plan.code === 'map-full') {
        planning.record(SCHEDULER, { shard: entry.shard.id }, plan)
        return
      }
      if (plan.ok || plan.code !== 'nothing-to-do') planning.record(SCHEDULER, { shard: entry.shard.id }, plan)
    }
  }
}

export function splitPlan(planning: Planning, entry: IndexedShard): Plan {
  const { index, settings, nowMs } = planning
  const { shard, statistics } = entry
  const ops = opsPerSecond(statistics)
  const numbers = {
    bytes: statistics.bytes,
    splitBytes: settings.split.bytes,
    opsPerSecond: ops,
    splitOpsPerSecond: settings.split.opsPerSecond,
  }
  const isLarge = statistics.bytes >= settings.split.bytes
  const needsSpreading = fitsOnlyInParts(planning, entry)
  if (!isLarge && !needsSpreading && ops < settings.split.opsPerSecond) {
    return refusePlan('nothing-to-do', `shard ${shard.id} is neither large nor busy enough for a split`, numbers)
  }
  const sinceMs = nowMs - (statistics.lastSplitMs ?? Number.NEGATIVE_INFINITY)
  if (sinceMs < settings.split.pauseMs) {
    return refusePlan('too-soon', `shard ${shard.id} has just been split`, { ...numbers, sinceMs })
  }
  if (isLarge) {
    const reason = `${statistics.bytes} bytes reach the split threshold of ${settings.split.bytes}`
    return splitAt(index, entry, { policy: 'size' }, { scheduler: SCHEDULER, reason, numbers })
  }
  const middle = middleOfLoad(shard, statistics.keySamples, settings)
  if (!middle.ok) return { ...middle, numbers: { ...numbers, ...middle.numbers } }
  const splitFor = (reason: string): Plan =>
    splitAt(
      index,
      entry,
      { keys: [middle.key] },
      { scheduler: SCHEDULER, reason, numbers: { ...numbers, leftShare: middle.leftShare } },
    )
  if (needsSpreading) {
    return splitFor(
      `${statistics.writesPerSecond} writes per second make a store hot, and another has room for only a part of them`,
    )
  }
  const share = exemptShare(planning, entry)
  if (share !== undefined) {
    const message = `shard ${shard.id} is busy, but its store is not hot and it has only ${Math.round(share * 100)} % of a store's share of the load, so a split would not improve balance`
    return refusePlan('nothing-to-do', message, { ...numbers, storeShare: share })
  }
  // Less than a side suffices, because the sides can be split again.
  const shedOps = Math.round(ops * settings.split.sideShareMin)
  if (settings.split.sparedStoreShare !== undefined && !canShed(planning, entry, shedOps)) {
    const message = `shard ${shard.id} is busy, but no other store has room for ${shedOps} of its operations per second, so a split would gain nothing`
    return refusePlan('no-target', message, { ...numbers, shedOpsPerSecond: shedOps })
  }
  return splitFor(`${ops} operations per second reach the split threshold of ${settings.split.opsPerSecond}`)
}

/** Whether load balancing could relieve a store that is hot with writes by moving a part of the shard, but not all. */
function fitsOnlyInParts(planning: Planning, entry: IndexedShard): boolean {
  const { index, settings } = planning
  if (!mayNeedSpreading(entry.statistics, settings)) return false
  const { heat, disks } = planning
  let room = 0
  for (const from of votersOf(entry)) {
    if (!isAccepting(from) || heat.excess(from, 'writes') <= 0 || !planning.hasHeatLasted(from, 'writes')) continue
    const staying = votersOf(entry, from)
    const sharingMax = sharingWith(from, staying)
    for (const to of index.stores()) {
      if (!isEligibleHost(to, entry, settings) || sharingWith(to, staying) > sharingMax) continue
      if (!disks.hasRoom(to, entry.statistics.bytes / 2)) continue
      room = Math.max(room, heat.headroom(to, 'writes'), heat.relativeHeadroom(to, 'writes', from))
      if (room >= entry.writes) return false
    }
  }
  return room >= entry.writes * settings.split.sideShareMin
}

/** If the shard is exempt from a load split, returns its fraction of its leader store's ideal load. */
function exemptShare(planning: Planning, { leader, ops }: IndexedShard): number | undefined {
  const { sparedStoreShare } = planning.settings.split
  if (sparedStoreShare === undefined || leader === undefined) return undefined
  const share = ops / planning.heat.ideal(leader, 'ops')
  const isHot = planning.heat.excess(leader, 'ops') > 0 && planning.hasHeatLasted(leader)
  return share <= sparedStoreShare && !isHot ? share : undefined
}

/** Whether another store could take this much of the shard's load, and still be clearly less loaded than its leader. */
function canShed({ index, heat }: Planning, { leader }: IndexedShard, ops: number): boolean {
  if (leader === undefined) return false
  return [...index.stores()].some((store) => store !== leader && heat.relativeHeadroom(store, 'ops', leader) >= ops)
}

/** Builds a split operator. Rejects keys outside the shard, and any split once the map has reached its size limit. */
export function splitAt(
  index: PlacementIndex,
  entry: IndexedShard,
  at: SplitPlace,
  rationale: Pick<PlannedOperator, 'scheduler' | 'reason' | 'numbers'>,
): Plan {
  const { shard } = entry
  if (!isDataShard(shard.id)) return refusePlan('not-a-data-shard', 'the placement driver’s shard is never split')
  const problem = shardProblem(entry)
  if (problem !== undefined) return problem
  if (!hasOnlyVoters(shard) && shard.replicas.some(({ role }) => role !== 'voter' && role !== 'learner')) {
    return refusePlan('in-joint', `shard ${shard.id} is in a joint membership`)
  }
  if ('keys' in at) {
    const isBad = at.keys.some(
      (key, i) => !shardCovers(shard, key) || key <= shard.start || key <= (at.keys[i - 1] ?? ''),
    )
    if (isBad || at.keys.length === 0) {
      const rule = at.keys.length === 1 ? 'the split key must' : 'split keys must ascend,'
      return refusePlan('bad-split-key', `${rule} lie inside shard ${shard.id} and not be its first key`)
    }
  }
  const { mapBytes, shardCount, settings } = index
  if (mapBytes >= settings.limits.mapBytesMax) {
    const message = `the shard map is full: its ${shardCount} shards take ${mapBytes} bytes, and the limit is ${settings.limits.mapBytesMax}`
    return refusePlan('map-full', message, { mapBytes, mapBytesMax: settings.limits.mapBytesMax, shards: shardCount })
  }
  const influence = [{ shard: shard.id, replicas: shard.replicas.map(({ store }) => store), leader: entry.leader?.id }]
  const steps = [{ what: 'split', shard: shard.id, at } as const]
  return {
    ok: true,
    operator: { kind: 'split', shard: shard.id, epoch: shard.epoch, ...rationale, steps, bytesToSend: 0, influence },
  }
}

export type LoadMiddle = { readonly ok: true; readonly key: Key; readonly leftShare: number } | PlanRefusal

/**
 * Returns the sampled key that divides the load most evenly; it becomes the first key of the right shard. Rejects
 * with `no-samples`, or with `single-hot-key` if one side would get less than `sideShareMin`.
 *
 * @example
 * const midpoint = middleOfLoad(shard, statistics.keySamples, PLAN_SETTINGS_DEFAULT)
 */
export function middleOfLoad(shard: Shard, samples: readonly KeySample[], settings: PlanSettings): LoadMiddle {
  const inside = samples.filter(({ key, hits }) => hits > 0 && shardCovers(shard, key))
  if (inside.length === 0) {
    return refusePlan(
      'no-samples',
      `cannot choose a split key: no keys of shard ${shard.id} have been sampled yet, or they are accessed in sequence, which a split cannot spread`,
    )
  }
  const sorted = [...inside].sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0))
  const total = sorted.reduce((sum, { hits }) => sum + hits, 0)
  let left = 0
  let best: { readonly key: Key; readonly leftShare: number } | undefined
  for (const [i, { key, hits }] of sorted.entries()) {
    const leftShare = left / total
    const isFirstForKey = sorted[i - 1]?.key !== key
    if (isFirstForKey && key > shard.start && left > 0) {
      if (best === undefined || Math.abs(leftShare - 0.5) < Math.abs(best.leftShare - 0.5)) best = { key, leftShare }
    }
    left += hits
  }
  if (best !== undefined && Math.min(best.leftShare, 1 - best.leftShare) >= settings.split.sideShareMin) {
    return { ok: true, ...best }
  }
  const share = hottestShare(sorted, total)
  return refusePlan(
    'single-hot-key',
    `${Math.round(share * 100)} % of the operations on shard ${shard.id} are for one key, or for keys that transactions write together; a split cannot divide this load`,
    { hottestKeyShare: share, samples: total },
  )
}

/** The share of the most requested key; samples are in key order. */
function hottestShare(sorted: readonly KeySample[], total: number): number {
  let hottest = 0
  let hits = 0
  for (const [i, sample] of sorted.entries()) {
    hits = sorted[i - 1]?.key === sample.key ? hits + sample.hits : sample.hits
    hottest = Math.max(hottest, hits)
  }
  return hottest / total
}
