# Prometheus, Alertmanager, Grafana and Jaeger beside a cluster on this machine:
#
#   docker compose -f tools/deploy/observability/compose.yaml up
#   FLOTILLA_OBSERVABILITY__TRACING__OTLP=http://127.0.0.1:4318 npm start
#
# Grafana is at http://127.0.0.1:3000, Prometheus at http://127.0.0.1:9090, Alertmanager at http://127.0.0.1:9093 and
# Jaeger at http://127.0.0.1:16686. Configure notifications in alertmanager.yaml. The containers use the host network,
# because stores listen on the loopback address by default.
#
# Made by `npm run reference` from the catalogue of metrics. Do not edit.
name: flotilla-observability
services:
  prometheus:
    network_mode: host
    restart: unless-stopped
    image: prom/prometheus:v2.55.1
    command:
      - --config.file=/etc/prometheus/prometheus.yaml
      - --web.listen-address=127.0.0.1:9090
      - --web.external-url=http://127.0.0.1:9090
      - --web.user-assets=/etc/prometheus/runbook
    volumes:
      - ./prometheus.yaml:/etc/prometheus/prometheus.yaml:ro
      - ./alerts.yaml:/etc/prometheus/alerts.yaml:ro
      - ./runbook:/etc/prometheus/runbook:ro
  alertmanager:
    network_mode: host
    restart: unless-stopped
    image: prom/alertmanager:v0.27.0
    command:
      - --config.file=/etc/alertmanager/alertmanager.yaml
      - --web.listen-address=127.0.0.1:9093
      - --web.external-url=http://127.0.0.1:9093
      - --cluster.listen-address=
    volumes:
      - ./alertmanager.yaml:/etc/alertmanager/alertmanager.yaml:ro
  grafana:
    network_mode: host
    restart: unless-stopped
    image: grafana/grafana:11.3.1
    environment:
      GF_SERVER_HTTP_ADDR: 127.0.0.1
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Admin
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - ./grafana/dashboards:/etc/grafana/flotilla-dashboards:ro
  jaeger:
    network_mode: host
    restart: unless-stopped
    image: jaegertracing/all-in-one:1.62.0
    command:
      - --collector.otlp.http.host-port=127.0.0.1:4318
      - --collector.otlp.grpc.host-port=127.0.0.1:4317
      - --query.http-server.host-port=127.0.0.1:16686
