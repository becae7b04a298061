/** Generates docs/operations/alerts.md from the alert rules and the runbook. */
import { code, MADE, table } from './markdown.ts'
import { ALERTS } from './observability/alerts.ts'
import { RUNBOOK } from './observability/runbook.ts'
import { headingOf } from './observability/runbook-page.ts'
import { JOB } from './observability/scrape-jobs.ts'

export function alertsPage(): string {
  const rows = ALERTS.map(({ name, severity, ...alert }) => [
    `[${name}](#${headingOf(name)})`,
    severity,
    alert.for === '0m' ? 'immediately' : alert.for,
  ])
  const sections = ALERTS.map(({ name, expr }) => {
    const { meaning, steps } = RUNBOOK[name]
    const list = steps.map((step, place) => `${place + 1}. ${step}`).join('\n')
    return `### ${name}\n\n${meaning}\n\n${list}\n\nRule: ${code(expr)}\n`
  })
  return `${MADE}

# Alerts

[alerts.yaml](../../tools/deploy/observability/alerts.yaml) contains the Prometheus rules. Each alert has a \`summary\`,
a first \`action\` and a \`runbook_url\`.

## Notifications

Start Prometheus with these rules, and Alertmanager at http://127.0.0.1:9093:

\`\`\`sh
docker compose -f tools/deploy/observability/compose.yaml up
\`\`\`

No notifications are sent until you enable a webhook, email or chat receiver in
[alertmanager.yaml](../../tools/deploy/observability/alertmanager.yaml). After editing it, run the command above with
\`restart alertmanager\` instead of \`up\`, and send a test alert:

\`\`\`sh
curl -X POST http://127.0.0.1:9093/api/v2/alerts -H 'Content-Type: application/json' -d '[{ "labels": { "alertname": "Trial", "severity": "critical" } }]'
\`\`\`

A \`critical\` alert should page the on-call engineer; a \`warning\` can wait for working hours. No alert fires if
Prometheus or Alertmanager fails, so run them on a different machine from the stores and monitor them externally.

### Using an existing Prometheus

- **Job:** name it ${code(JOB)}, and list all stores and gateways as targets. If authentication is enabled, it needs a
  token with the \`read\` role. On Kubernetes, use
  [prometheus-kubernetes.yaml](../../tools/deploy/observability/prometheus-kubernetes.yaml).
  [FlotillaStoreUnreachable](#flotillastoreunreachable) also matches pods discovered by annotation, if their labels are
  copied, and the jobs created by a ServiceMonitor or PodMonitor named \`flotilla\`.
- **Links:** \`runbook_url\` points to \`runbook/alerts.html\`, a copy of the runbook stored next to the rules. With
  \`--web.user-assets=FOLDER\`, Prometheus serves it under its \`--web.external-url\`. To host it elsewhere, replace
  \`{{ $externalURL }}/user\` in alerts.yaml.
- **One cluster:** the rules assume that all scraped stores belong to the same cluster.

## Runbook

${table(['alert', 'severity', 'after'], rows)}

${sections.join('\n')}`
}
