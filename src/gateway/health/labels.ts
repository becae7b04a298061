/** Finds store labels, and settings that refer to them, that cannot have the intended effect. */
import type { ShardMap } from '../../../shard-map/index.ts'
import { weightOf, weightProblem } from '../../base/index.ts'
import type { FindingDocument, SettingDocument } from '../documents/index.ts'
import type { SettingsView } from '../ports/settings-port.ts'
import type { ClusterState } from './cluster-state.ts'
import { finding } from './findings.ts'

export const LEADER_ZONE = 'placement.leaderZone'

export function labelFindings({ map, stores, leaderZone }: ClusterState): FindingDocument[] {
  const findings = stores.flatMap(({ id, labels }) => {
    const problem = weightProblem(labels)
    return problem === undefined
      ? []
      : [finding('weight-invalid', id, `${id}: ${problem}, so it counts as ${weightOf(labels)}`)]
  })
  const problem = leaderZone === undefined ? undefined : leaderZoneProblem(leaderZone, map)
  return problem === undefined ? findings : [...findings, finding('leader-zone-unknown', LEADER_ZONE, problem)]
}

export function leaderZoneIn(settings: SettingsView | undefined): string | undefined {
  const zone = (settings?.[LEADER_ZONE] as SettingDocument | undefined)?.value
  return typeof zone === 'string' ? zone : undefined
}

/** A zone whose stores are down is not a mistake in the setting, so they count. */
export function leaderZoneProblem(zone: string, { stores }: ShardMap): string | undefined {
  if (stores.some(({ state, labels }) => state !== 'gone' && labels.zone === zone)) return undefined
  return `${LEADER_ZONE} has no effect, because no store has the zone label ${JSON.stringify(zone)}`
}
