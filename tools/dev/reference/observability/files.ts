/**
 * Generates tools/deploy/observability: dashboards, alert rules, and a local Prometheus, Grafana and Jaeger setup.
 * Generating them ensures that they reference only existing metrics. `alertmanager.yaml` and
 * `prometheus-kubernetes.yaml` are not generated, because users edit them.
 */
import { stringify } from 'yaml'
import { ALERTS } from './alerts.ts'
import { DASHBOARDS } from './dashboards.ts'
import { DATASOURCE_UID, grafanaDocument } from './grafana.ts'
import { runbookPage, runbookUrl } from './runbook-page.ts'
import { JOB } from './scrape-jobs.ts'

const FOLDER = 'tools/deploy/observability'
const MADE = 'Made by `npm run reference` from the catalogue of metrics. Do not edit.'
const ALERTMANAGER = '127.0.0.1:9093'
/** The gateway addresses of `flotilla demo`. */
const STORES = ['127.0.0.1:8080', '127.0.0.1:8081', '127.0.0.1:8082']

/** Returns pairs of repository path and content. */
export function observabilityFiles(): [string, string][] {
  return [
    ...DASHBOARDS.map((dashboard): [string, string] => [
      `${FOLDER}/grafana/dashboards/${dashboard.uid}.json`,
      `${JSON.stringify(grafanaDocument(dashboard), null, 2)}\n`,
    ]),
    yamlFile('alerts.yaml', MADE, { groups: [{ name: 'flotilla', rules: ALERTS.map(ruleOf) }] }),
    yamlFile(
      'prometheus.yaml',
      `${MADE}\nTo monitor a cluster other than the demo, copy this file and change the targets.`,
      {
        global: { scrape_interval: '5s', evaluation_interval: '15s' },
        rule_files: ['alerts.yaml'],
        alerting: { alertmanagers: [{ static_configs: [{ targets: [ALERTMANAGER] }] }] },
        scrape_configs: [{ job_name: JOB, static_configs: [{ targets: STORES }] }],
      },
    ),
    yamlFile('grafana/provisioning/datasources/flotilla.yaml', MADE, {
      apiVersion: 1,
      datasources: [
        {
          name: 'Prometheus',
          uid: DATASOURCE_UID,
          type: 'prometheus',
          access: 'proxy',
          url: 'http://127.0.0.1:9090',
          isDefault: true,
        },
        { name: 'Jaeger', uid: 'flotilla-jaeger', type: 'jaeger', access: 'proxy', url: 'http://127.0.0.1:16686' },
      ],
    }),
    yamlFile('grafana/provisioning/dashboards/flotilla.yaml', MADE, {
      apiVersion: 1,
      providers: [
        { name: 'flotilla', folder: 'Flotilla', type: 'file', options: { path: '/etc/grafana/flotilla-dashboards' } },
      ],
    }),
    [`${FOLDER}/runbook/alerts.html`, runbookPage()],
    yamlFile('compose.yaml', `${COMPOSE_TEXT}\n\n${MADE}`, composeDocument()),
  ]
}

const COMPOSE_TEXT = `Prometheus, Alertmanager, Grafana and Jaeger beside a cluster on this machine:

  docker compose -f ${FOLDER}/compose.yaml up
  FLOTILLA_OBSERVABILITY__TRACING__OTLP=http://127.0.0.1:4318 npm start

Grafana is at http://127.0.0.1:3000, Prometheus at http://127.0.0.1:9090, Alertmanager at http://127.0.0.1:9093 and
Jaeger at http://127.0.0.1:16686. Configure notifications in alertmanager.yaml. The containers use the host network,
because stores listen on the loopback address by default.`

function composeDocument(): unknown {
  const service = { network_mode: 'host', restart: 'unless-stopped' }
  return {
    name: 'flotilla-observability',
    services: {
      prometheus: {
        ...service,
        image: 'prom/prometheus:v2.55.1',
        command: [
          '--config.file=/etc/prometheus/prometheus.yaml',
          '--web.listen-address=127.0.0.1:9090',
          // Prometheus serves the runbook, to which alerts link, under this URL.
          '--web.external-url=http://127.0.0.1:9090',
          '--web.user-assets=/etc/prometheus/runbook',
        ],
        volumes: [
          './prometheus.yaml:/etc/prometheus/prometheus.yaml:ro',
          './alerts.yaml:/etc/prometheus/alerts.yaml:ro',
          './runbook:/etc/prometheus/runbook:ro',
        ],
      },
      alertmanager: {
        ...service,
        image: 'prom/alertmanager:v0.27.0',
        command: [
          '--config.file=/etc/alertmanager/alertmanager.yaml',
          `--web.listen-address=${ALERTMANAGER}`,
          `--web.external-url=http://${ALERTMANAGER}`,
          // A single instance needs no clustering port.
          '--cluster.listen-address=',
        ],
        volumes: ['./alertmanager.yaml:/etc/alertmanager/alertmanager.yaml:ro'],
      },
      grafana: {
        ...service,
        image: 'grafana/grafana:11.3.1',
        environment: {
          GF_SERVER_HTTP_ADDR: '127.0.0.1',
          GF_AUTH_ANONYMOUS_ENABLED: 'true',
          GF_AUTH_ANONYMOUS_ORG_ROLE: 'Admin',
          GF_AUTH_DISABLE_LOGIN_FORM: 'true',
          GF_ANALYTICS_REPORTING_ENABLED: 'false',
        },
        volumes: [
          './grafana/provisioning:/etc/grafana/provisioning:ro',
          './grafana/dashboards:/etc/grafana/flotilla-dashboards:ro',
        ],
      },
      jaeger: {
        ...service,
        image: 'jaegertracing/all-in-one:1.62.0',
        command: [
          '--collector.otlp.http.host-port=127.0.0.1:4318',
          '--collector.otlp.grpc.host-port=127.0.0.1:4317',
          '--query.http-server.host-port=127.0.0.1:16686',
        ],
      },
    },
  }
}

function ruleOf(alert: (typeof ALERTS)[number]): unknown {
  const { name, expr, severity, summary, action } = alert
  const annotations = { summary, action, runbook_url: runbookUrl(name) }
  return { alert: name, expr, for: alert.for, labels: { severity }, annotations }
}

function yamlFile(name: string, comment: string, document: unknown): [string, string] {
  const lines = comment.split('\n').map((line) => (line === '' ? '#' : `# ${line}`))
  return [`${FOLDER}/${name}`, `${lines.join('\n')}\n${stringify(document, { lineWidth: 0 })}`]
}
