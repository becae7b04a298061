/** Generates docs/reference/metrics.md from the metric catalogue. */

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

\`GET /metrics\` returns these ${all.length} metrics in the Prometheus text format, along with the Node.js runtime metrics
(\`nodejs_*\`, \`process_*\`). Each value describes one store; aggregate across stores for the cluster. Series with a
\`group\` label (the shard id) are exported only for a store's 50 busiest replicas, but totals include all replicas.

Dashboards and alert rules are in [tools/deploy/observability](../../tools/deploy/observability/compose.yaml). See the
[runbook](../operations/alerts.md) for how to respond to each alert.

${sections.join('\n')}
${historySection()}`
}

function historySection(): string {
  const rows = Object.entries<FigureDefinition>(FIGURES).map(([name, { unit, joined, meaning }]) => [
    code(name),
    unit,
    joined === 'max' ? 'highest' : 'mean',
    meaning,
  ])
  return `## Kept for two weeks

Each store records these metrics even without Prometheus, at 10-second resolution for a day and at 2-minute resolution
for two weeks. View them with \`GET /admin/history\`, \`flotilla history\` or the console. Downsampling keeps the mean or
the highest value, as listed.

${table(['metric', 'unit', 'downsampling', 'meaning'], rows)}\n`
}
