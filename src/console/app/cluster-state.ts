/** The word and colour for the health of the cluster, which the sidebar and the overview share. */
import type { Health } from '../api/cluster.ts'
import type { Status } from '../api/shapes.ts'
import { span } from '../parts/format.ts'

export type ClusterState = readonly [tone: string, words: string]

/** `ageSeconds` is set if the report is stale. */
export function clusterState(report: Health | Status, ageSeconds?: number): ClusterState {
  const [tone, word] = reportedState(report)
  return ageSeconds === undefined ? [tone, word] : ['idle', `${word} ${span(ageSeconds)} ago`]
}

/** Only a leaderless shard counts as an outage. An isolated store cannot tell whether there is one. */
function reportedState(report: Health | Status): ClusterState {
  if (report.ok === null) return ['idle', 'Unknown']
  if (report.ok) return ['good', 'Healthy']
  const codes = ('shards' in report ? report.findings?.map(({ code }) => code) : report.findingCodes) ?? []
  if (codes.includes('isolated')) return ['bad', 'Isolated']
  return codes.includes('shard-leaderless') ? ['bad', 'Outage'] : ['warn', 'Degraded']
}
