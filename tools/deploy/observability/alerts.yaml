# Made by `npm run reference` from the catalogue of metrics. Do not edit.
groups:
  - name: flotilla
    rules:
      - alert: FlotillaStoreUnreachable
        expr: up{job=~"(.+/)?flotilla(-gateway)?"} == 0 or up{app_kubernetes_io_name="flotilla"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Store or gateway {{ $labels.instance }} cannot be asked for its metrics.
          action: See whether its process runs; the end of its log says why not.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillastoreunreachable"
      - alert: FlotillaStoreMissing
        expr: max(sum by (instance) (placement_stores{state=~"up|draining|decommissioning"})) - count(flotilla_replicas) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Stores of the cluster that Prometheus hears nothing of: {{ $value }}."
          action: flotilla status names stores that do not answer; one that answers is missing in the scrape job.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillastoremissing"
      - alert: FlotillaNotWatched
        expr: absent(flotilla_build_info)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Prometheus hears nothing of any store or gateway, so no other alert can tell what is wrong.
          action: See whether the cluster runs (flotilla status), then the targets of Prometheus.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillanotwatched"
      - alert: FlotillaStoreNotReady
        expr: flotilla_ready == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Store or gateway {{ $labels.instance }} cannot serve.
          action: GET /readyz there lists the reasons.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillastorenotready"
      - alert: FlotillaGroupsWithoutLeader
        expr: raft_leaderless_replicas > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} know no leader."
          action: flotilla status names the shards; most replicas of each must be running.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillagroupswithoutleader"
      - alert: FlotillaReplicaDamaged
        expr: storage_damaged_groups > 0
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} cannot be read from its disk."
          action: It is made anew from its peers; flotilla events --type corruption_detected says why. Look at the disk.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillareplicadamaged"
      - alert: FlotillaDamageFound
        expr: storage_scrub_findings_total > 0
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} damaged parts were found in the data engine on {{ $labels.instance }}."
          action: flotilla events --type damage_found says what they are and what follows; then look at the disk.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotilladamagefound"
      - alert: FlotillaBrokerLost
        expr: transport_connected == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Store or gateway {{ $labels.instance }} has no connection to the NATS servers.
          action: See whether the servers of transport.servers run and can be reached from there.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillabrokerlost"
      - alert: FlotillaNoPlacementDriver
        expr: sum(placement_driver_leads) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No store acts as placement driver: reads and writes go on, nothing is moved, split or repaired."
          action: Group 1 has no leader; most of its replicas must be running.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillanoplacementdriver"
      - alert: FlotillaPlacementDriverSilent
        expr: placement_unanswered_seconds > 30
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The placement driver has not answered store {{ $labels.instance }} for {{ $value }} s.
          action: flotilla status names the driver; see whether the two can reach each other.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillaplacementdriversilent"
      - alert: FlotillaRequestsFail
        expr: sum(rate(flotilla_http_request_duration_seconds_count{status=~"5.."}[5m])) / sum(rate(flotilla_http_request_duration_seconds_count[5m])) > 0.05
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of all requests fail."
          action: The code in the answers says why; flotilla explain CODE says what to do.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillarequestsfail"
      - alert: FlotillaRequestsSlow
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(flotilla_http_request_duration_seconds_bucket{route=~"/kv.*",method!="DELETE"}[5m]))) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: One request of a hundred takes more than {{ $value | humanizeDuration }} at {{ $labels.instance }}.
          action: The dashboard on performance shows whether disk, quorum or processor is late.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillarequestsslow"
      - alert: FlotillaDiskFull
        expr: storage_disk_available_bytes < storage_disk_reserve_bytes
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "The disk of store {{ $labels.instance }} has {{ $value | humanize1024 }}B left, less than its reserve: shards that need it take no writes that grow data."
          action: Free or add disk there, or add a store; flotilla explain with the name of the store says what moves away from it.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotilladiskfull"
      - alert: FlotillaDiskFilling
        expr: 1 - storage_disk_available_bytes / storage_disk_capacity_bytes > 0.85
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The disk of store {{ $labels.instance }} is {{ $value | humanizePercentage }} full.
          action: "Add disk or a store before it reaches its reserve: flotilla store ls shows the room of each."
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotilladiskfilling"
      - alert: FlotillaDiskSlow
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(storage_sync_duration_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Making the log durable takes {{ $value | humanizeDuration }} at {{ $labels.instance }}.
          action: Look for others who use that disk.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotilladiskslow"
      - alert: FlotillaLeadersChange
        expr: rate(raft_leader_elections_total[10m]) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Store {{ $labels.instance }} keeps winning elections.
          action: flotilla events --type election_won,quorum_lost; pauses of a process or a network that loses messages are the usual causes.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillaleaderschange"
      - alert: FlotillaApplyingLate
        expr: raft_commit_lag_entries > 10000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Store {{ $labels.instance }} is {{ $value }} entries behind what is committed.
          action: Look at its processor and its flushes on the dashboard on performance.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillaapplyinglate"
      - alert: FlotillaLoopFull
        expr: rate(flotilla_loop_busy_seconds_total[5m]) > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The loop of store {{ $labels.instance }} has no time left.
          action: "Move leaders away, or add a store: flotilla rebalance plan."
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillaloopfull"
      - alert: FlotillaEventLoopLate
        expr: nodejs_eventloop_lag_p99_seconds > 0.25
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The event loop of store {{ $labels.instance }} is late by {{ $value | humanizeDuration }}.
          action: flotilla debug profile shows what takes the time.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillaeventlooplate"
      - alert: FlotillaFilesRunOut
        expr: process_open_fds / process_max_fds > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Store {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors.
          action: Raise the limit (LimitNOFILE) or find the client that opens connections.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillafilesrunout"
      - alert: FlotillaFramesMalformed
        expr: rate(transport_malformed_frames_total[5m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Store {{ $labels.instance }} receives frames that it cannot read.
          action: "Somebody else publishes on the subjects of this cluster: look at the permissions of the NATS servers."
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillaframesmalformed"
      - alert: FlotillaEventsLost
        expr: rate(flotilla_events_dropped_total[5m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Store {{ $labels.instance }} loses events.
          action: "An output cannot keep up: see the events of type events_dropped."
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillaeventslost"
      - alert: FlotillaFeedFailing
        expr: max by (feed) (flotilla_feed_failing) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The feed {{ $labels.feed }} cannot deliver its changes.
          action: Run flotilla status for the reason, and check the permissions of the broker and the stream.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillafeedfailing"
      - alert: FlotillaFeedLagging
        expr: max by (feed) (flotilla_feed_lag_seconds) > 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The feed {{ $labels.feed }} has been behind for {{ $value | humanizeDuration }}.
          action: Check the write latency of its stream, or divide the prefix among several feeds.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillafeedlagging"
      - alert: FlotillaVersionsDiffer
        expr: count(count by (version) (flotilla_build_info)) > 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: Stores of {{ $value }} versions run beside each other.
          action: Finish the rolling upgrade.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillaversionsdiffer"
