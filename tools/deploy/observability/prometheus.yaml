# Made by `npm run reference` from the catalogue of metrics. Do not edit.
# To monitor a cluster other than the demo, copy this file and change the targets.
global:
  scrape_interval: 5s
  evaluation_interval: 15s
rule_files:
  - alerts.yaml
alerting:
  alertmanagers:
    - static_configs:
        - targets:
            - 127.0.0.1:9093
scrape_configs:
  - job_name: flotilla
    static_configs:
      - targets:
          - 127.0.0.1:8080
          - 127.0.0.1:8081
          - 127.0.0.1:8082
