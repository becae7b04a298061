/** `docs/reference/metrics.md`, from the catalogue of metrics. */

import { FIGURES, type FigureDefinition } from '../../../src/base/index.ts'
import { METRICS, type MetricDefinition, type MetricOwner } from '../../../src/observe/index.ts'
import { code, MADE, table } from './markdown.ts'

const OWNERS: readonly (readonly [MetricOwner, string])[] = [
  ['raft', 'Raft'],
  ['storage', 'Storage'],
  ['transport', 'Connections'],
  ['placement', 'Shard map and placement driver'],
  ['gateway', 'Gateway'],
  ['client', 'Requests and shards'],
  ['process', 'Process'],
]

export function metricsPage(): string {
  const all = Object.entries<MetricDefinition>(METRICS)
  const sections = OWNERS.map(([owner, title]) => {
    const rows = all
      .filter(([, definition]) => definition.owner === owner)
      .map(([name, { type, labels, help }]) => [code(name), type, labels.map(code).join(', '), help])
    return `## ${title}\n\n${table(['metric', 'type', 'labels', 'meaning'], rows)}\n`
  })
  return `${MADE}

# Metrics

What \`GET /metrics\` of a store says, ${all.length} metrics in the text format of Prometheus, and Node's own (\`nodejs_*\`, \`process_*\`) beside them. All speak of one store; a sum over stores speaks of the cluster. Series with the
label \`group\` (a shard's id) exist for the 50 busiest replicas of a store only; totals cover all of them. Dashboards and alert rules made from this table are in [tools/deploy/observability](../../tools/deploy/observability/compose.yaml); [alerts.md](../operations/alerts.md) says what to do about each alert.

${sections.join('\n')}
${keptFigures()}`
}

function keptFigures(): string {
  const rows = Object.entries<FigureDefinition>(FIGURES).map(([name, { unit, joined, meaning }]) => [
    code(name),
    unit,
    joined === 'max' ? 'highest' : 'mean',
    meaning,
  ])
  return `## Kept for two weeks

Each store keeps these figures of its own, also where nobody scrapes it: every 10 s for a day, and every 2 min for two weeks. \`GET /admin/history\`, \`flotilla history\` and the console show them; where several moments become one, it has their mean or the highest of them.

${table(['figure', 'unit', 'joined', 'meaning'], rows)}
`
}
