# By default, alerts appear at http://127.0.0.1:9093 and no notifications are sent. Configure `receivers` below.
route:
  receiver: people
  group_by: [alertname]
  group_wait: 15s
  group_interval: 2m
  repeat_interval: 4h
  routes:
    # Warnings are not urgent, and repeat only daily.
    - matchers: ['severity = "warning"']
      group_wait: 5m
      repeat_interval: 24h

inhibit_rules:
  # An unreachable store is also missing, so suppress the second alert.
  - source_matchers: ['alertname = "FlotillaStoreUnreachable"']
    target_matchers: ['alertname = "FlotillaStoreMissing"']

receivers:
  - name: people
    # Uncomment and fill in one or more of these blocks.
    #
    # webhook_configs: # any program: gets summary, action and runbook_url of each alert as JSON
    #   - url: http://127.0.0.1:8000/alerts
    #
    # email_configs:
    #   - to: oncall@example.org
    #     from: flotilla@example.org
    #     smarthost: smtp.example.org:587
    #     auth_username: flotilla@example.org
    #     auth_password: change-me
    #     send_resolved: true
    #
    # slack_configs: # also Mattermost and others that take the same messages
    #   - api_url: https://chat.example.org/hooks/change-me
    #     channel: oncall
    #     send_resolved: true
    #     title: '{{ .Status }}: {{ .CommonLabels.alertname }}'
    #     text: "{{ range .Alerts }}{{ .Annotations.summary }} {{ .Annotations.action }} <{{ .Annotations.runbook_url }}|What to do>\n{{ end }}"
