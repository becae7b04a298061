/**
 * The isolation scheduler. It separates replicas that share a zone or host when a better placement exists. Shards are
 * bucketed by sharing score, so a round handles the worst first and skips buckets that the topology cannot improve.
 */
import { chooseTarget, type Target } from '../choose-target.ts'
import { sourceLimit } from '../eligibility.ts'
import { type IndexedShard, type IndexedStore, isAccepting, isHealthy, isIdle } from '../index-entries.ts'
import { sharingMin, sharingOf } from '../isolation.ts'
import { replaceVoter } from '../operators/expand.ts'
import { type Plan, type PlanRefusal, refusePlan } from '../operators/operator.ts'
import { type Planning, SCANNED_MAX } from '../planning.ts'
import { votersOf } from '../voters.ts'

const SCHEDULER = 'isolation'

export function planIsolation(planning: Planning): void {
  const { index, settings } = planning
  const accepting = [...index.stores()].filter(isAccepting)
  for (const { sharing, replicas, shards } of index.sharingClasses()) {
    if (sharing <= sharingMin(accepting, replicas, settings.isolationLabels.length)) continue
    for (const entry of shards.some(SCANNED_MAX, planning.round)) {
      if (!planning.hasBudget(SCHEDULER)) return
      if (!isIdle(entry) || !isHealthy(entry)) continue
      const plan = isolationPlan(planning, entry)
      if (plan.ok || plan.code !== 'nothing-to-do') planning.record(SCHEDULER, { shard: entry.shard.id }, plan)
    }
  }
}

/** Plans the move that lowers the shard's sharing score the most. */
export function isolationPlan(planning: Planning, entry: IndexedShard): Plan {
  const { shard, stores } = entry
  const { settings } = planning
  const sharing = sharingOf(votersOf(entry))
  const labels = settings.isolationLabels.join(' or ')
  if (sharing === 0) return refusePlan('nothing-to-do', `no two replicas of shard ${shard.id} share a ${labels}`)
  let best: { readonly from: IndexedStore; readonly target: Target } | undefined
  let refusal: PlanRefusal | undefined
  for (const [i, from] of stores.entries()) {
    if (shard.replicas[i]?.role !== 'voter') continue
    const staying = votersOf(entry, from)
    // Moving a replica that shares no failure domain cannot help.
    if (sharingOf(staying) === sharing) continue
    refusal = sourceLimit(from, settings)
    if (refusal !== undefined) continue
    const target = chooseTarget(planning, entry, staying)
    if (!target.ok) refusal = target
    else if (isBetter(target, from, best)) best = { from, target }
  }
  if (best === undefined || best.target.sharing >= sharing) {
    return refusePlan('no-target', refusal?.message ?? `no store would improve the isolation of shard ${shard.id}`, {
      sharing,
    })
  }
  const numbers = { sharing, sharingAfter: best.target.sharing }
  const reason = `its replica on ${best.from.id} shares a ${labels} with another; ${best.target.store.id} gives better isolation`
  return replaceVoter(entry, best.from, best.target.store, settings, { scheduler: SCHEDULER, reason, numbers })
}

function isBetter(
  target: Target,
  from: IndexedStore,
  best: { readonly from: IndexedStore; readonly target: Target } | undefined,
): boolean {
  if (best === undefined || target.sharing !== best.target.sharing) {
    return best === undefined || target.sharing < best.target.sharing
  }
  return from.planned.replicas > best.from.planned.replicas
}
