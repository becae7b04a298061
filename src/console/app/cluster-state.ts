/** Summarises cluster health as a label and a colour. */
import type { Status } from '../api/shapes.ts'

/** Only a leaderless shard counts as an outage. */
export function clusterState({ ok, shards }: Status): readonly [tone: string, words: string] {
  if (ok) return ['good', 'Healthy']
  return shards.leaderless.length > 0 ? ['bad', 'Outage'] : ['warn', 'Degraded']
}
