/**
 * An invariant of every scenario: no operator lowers the failures that a shard tolerates if another choice does not.
 * It tries the alternatives exhaustively, and shares no ranking with the planners.
 */
import { type IndexedShard, type IndexedStore, isAccepting, planByHand } from '../../../shard-map/index.ts'
import type { Invariant } from './scenario.ts'

export const keepsFaultTolerance: Invariant = ({ index }) => ({
  beforeOperator: ({ scheduler, steps }) => {
    const step = steps.find((each) => each.what === 'enter-joint')
    const entry = step && index.shard(step.shard)
    if (step === undefined || entry === undefined) return undefined
    const before = entry.stores.filter((_, i) => entry.shard.replicas[i]?.role === 'voter')
    const staying = before.filter(({ id }) => !step.demote.includes(id))
    const after = [...staying, ...step.promote.flatMap((id) => index.store(id) ?? [])]
    const isBetter = (voters: readonly IndexedStore[]): boolean =>
      toleranceOf(entry, voters) > toleranceOf(entry, after)
    // Removing or replacing a dead voter can raise the tolerance, so it is always compared with the alternatives.
    if (step.promote.length > 0 && scheduler !== 'repair' && !isBetter(before)) return undefined
    const alternatives = (): IndexedStore[][] => {
      // The other schedulers can leave the shard as it is.
      if (scheduler !== 'repair' && scheduler !== 'drain') return [before]
      if (step.promote.length === 0) return before.map((removed) => before.filter((store) => store !== removed))
      return [...index.stores()]
        .filter(
          (to) =>
            isAccepting(to) &&
            !before.includes(to) &&
            !entry.statistics.pendingReplicas.includes(to.id) &&
            (entry.stores.includes(to)
              ? hasSpace(to, index.settings.freeRatioMin)
              : planByHand(index, { kind: 'add-replica', shard: step.shard, store: to.id, role: 'learner' }).ok),
        )
        .map((to) => [...staying, to])
    }
    const better = alternatives().find(isBetter)
    if (better === undefined) return undefined
    const [chosen, best] = [after, better].map((voters) => voters.map(({ id }) => id).join(' '))
    return `${scheduler} leaves shard ${step.shard} on ${chosen}, although ${best} tolerate more failures`
  },
})

/** A voter with a full disk would not help the quorum. Staging files take space only briefly. */
function hasSpace({ statistics, receivingBytes }: IndexedStore, freeRatioMin: number): boolean {
  const { availableBytes, capacityBytes, reserveBytes = 0 } = statistics
  return availableBytes + receivingBytes >= Math.max((capacityBytes * freeRatioMin) / 2, 1.5 * reserveBytes)
}

/** The number of stores that may fail, plus a half if any one zone may. */
function toleranceOf({ statistics }: IndexedShard, voters: readonly IndexedStore[]): number {
  const broken = [...statistics.downReplicas, ...(statistics.silentReplicas ?? [])]
  const zones = voters
    .filter(({ id, statistics: { liveness, state } }) => liveness === 'up' && state !== 'gone' && !broken.includes(id))
    .map((store) => store.statistics.labels.zone ?? store.id)
  const spare = zones.length - Math.floor(voters.length / 2) - 1
  return spare + (zones.every((zone) => zones.filter((other) => other === zone).length <= spare) ? 0.5 : 0)
}
