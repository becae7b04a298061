/** Moves leaders into the preferred zone. It is part of leader balancing, which then evens them out within the zone. */
import { canTakeLeader, isWorseLeader, leaderWeight, writeWeight } from '../eligibility.ts'
import { type IndexedShard, isAccepting, isInCooldown, isMovable } from '../index-entries.ts'
import { transferLeader } from '../operators/expand.ts'
import { type Plan, refusePlan } from '../operators/operator.ts'
import { type Planning, SCANNED_MAX } from '../planning.ts'

const SCHEDULER = 'balance-leaders'

export function planLeaderZone(planning: Planning): void {
  if (planning.settings.leaderZone === undefined) return
  for (const store of planning.index.stores()) {
    if (leaderWeight(store) > 0 || !isAccepting(store)) continue
    for (const entry of store.led.some(SCANNED_MAX, planning.round)) {
      if (!planning.hasBudget(SCHEDULER)) return
      const plan = fallbackPlan(planning, entry) ?? leaderZonePlan(planning, entry)
      if (plan.ok) planning.record(SCHEDULER, { shard: entry.shard.id }, plan)
    }
  }
}

/** Relieves a slow leader whose shard has no healthy replica in the zone. Ordinary balancing has no target for it. */
function fallbackPlan({ settings, nowMs }: Planning, entry: IndexedShard): Plan | undefined {
  const { leader, stores } = entry
  if (leader === undefined || writeWeight(leader) > 0) return undefined
  if (!isMovable(entry) || isInCooldown(entry, 'leader', nowMs, settings)) return undefined
  const targets = stores
    .filter(
      (store) =>
        writeWeight(store) > 0 && canTakeLeader(store, entry, settings) && !isWorseLeader(store, entry, settings),
    )
    .sort((one, other) => one.planned.leaders / writeWeight(one) - other.planned.leaders / writeWeight(other))
  const [to] = targets
  if (to === undefined || targets.some((store) => leaderWeight(store) > 0)) return undefined
  const reason = `store ${leader.id} should not lead, and no replica in the preferred zone can`
  return transferLeader(entry, to, { scheduler: SCHEDULER, reason, numbers: {} })
}

/** Requires a preferred zone in the settings. */
export function leaderZonePlan({ settings, nowMs }: Planning, entry: IndexedShard): Plan {
  const { shard, leader, stores } = entry
  const zone = `the preferred zone ${settings.leaderZone}`
  if (leader?.statistics.labels.zone === settings.leaderZone)
    return refusePlan('nothing-to-do', `the leader of shard ${shard.id} is in ${zone}`)
  const [to] = stores
    .filter((store) => store.statistics.labels.zone === settings.leaderZone && leaderWeight(store) > 0)
    .filter((store) => canTakeLeader(store, entry, settings) && !isWorseLeader(store, entry, settings))
    .sort((one, other) => one.planned.leaders / leaderWeight(one) - other.planned.leaders / leaderWeight(other))
  if (to === undefined) return refusePlan('no-target', `no replica of shard ${shard.id} in ${zone} can lead now`)
  if (!isMovable(entry) || isInCooldown(entry, 'leader', nowMs, settings))
    return refusePlan('too-soon', `only the leaders of healthy data shards that are not in cooldown move to ${zone}`)
  return transferLeader(entry, to, {
    scheduler: SCHEDULER,
    reason: `store ${leader?.id} is outside ${zone}`,
    numbers: {},
  })
}
