/** `docs/operations/alerts.md`, from the alert rules and what to do about them. */
import { code, MADE, table } from './markdown.ts'
import { ALERTS } from './observability/alerts.ts'
import { RUNBOOK } from './observability/runbook.ts'
import { headingOf } from './observability/runbook-page.ts'
import { JOB } from './observability/scrape-jobs.ts'

export function alertsPage(): string {
  const rows = ALERTS.map(({ name, severity, ...alert }) => [
    `[${name}](#${headingOf(name)})`,
    severity,
    alert.for === '0m' ? 'at once' : alert.for,
  ])
  const sections = ALERTS.map(({ name, expr }) => {
    const { meaning, steps } = RUNBOOK[name]
    const list = steps.map((step, place) => `${place + 1}. ${step}`).join('\n')
    return `### ${name}\n\n${meaning}\n\n${list}\n\nRule: ${code(expr)}\n`
  })
  return `${MADE}

# Alerts

The rules are in [alerts.yaml](../../tools/deploy/observability/alerts.yaml), for any Prometheus. Each alert says what is wrong (\`summary\`), what to do first (\`action\`), and where the rest stands (\`runbook_url\`).

## Who hears of them

\`\`\`sh
docker compose -f tools/deploy/observability/compose.yaml up
\`\`\`

runs Prometheus with these rules, and an Alertmanager that shows alerts at http://127.0.0.1:9093 and tells nobody yet. [alertmanager.yaml](../../tools/deploy/observability/alertmanager.yaml) has one place for those who are to hear of them, with a webhook, mail and a chat to choose from. Start it again with \`restart alertmanager\` in place of \`up\`, and try it:

\`\`\`sh
curl -X POST http://127.0.0.1:9093/api/v2/alerts -H 'Content-Type: application/json' -d '[{ "labels": { "alertname": "Trial", "severity": "critical" } }]'
\`\`\`

\`critical\` is for somebody who is woken, \`warning\` can wait for the morning. Nobody hears when Prometheus or Alertmanager themselves are gone: run them on another machine than the stores, and have somebody else ask them.

### In a Prometheus of your own

- **Job:** name it ${code(JOB)}, with all stores and gateways as targets. Where there are tokens, it needs one of role \`read\`. On Kubernetes take [prometheus-kubernetes.yaml](../../tools/deploy/observability/prometheus-kubernetes.yaml). [FlotillaStoreUnreachable](#flotillastoreunreachable) also knows pods that are found by their annotations with their labels copied, and the names that a ServiceMonitor or PodMonitor \`flotilla\` gives.
- **Links:** \`runbook_url\` leads to a page that holds what follows here, \`runbook/alerts.html\` beside the rules. Prometheus serves it with \`--web.user-assets=FOLDER\`, under its \`--web.external-url\`. Where people read something else, replace \`{{ $externalURL }}/user\` in alerts.yaml.
- **One cluster:** the rules take all that Prometheus sees for one cluster.

## What to do

${table(['alert', 'severity', 'after'], rows)}

${sections.join('\n')}`
}
