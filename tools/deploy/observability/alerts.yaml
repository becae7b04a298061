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
          summary: Store or gateway {{ $labels.instance }} cannot be scraped.
          action: Check that the process is running, and read the end of its log.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillastoreunreachable"
      - alert: FlotillaStoreMissing
        expr: max(sum by (instance) ((placement_stores{state=~"up|draining|decommissioning"} and on (job, instance) flotilla_build_info))) - count(flotilla_replicas) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} stores of the cluster report no metrics."
          action: Run flotilla status to find unreachable stores. If all are reachable, add the missing scrape targets.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillastoremissing"
      - alert: FlotillaNotWatched
        expr: absent(flotilla_build_info)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: No store or gateway reports metrics, so alerts that depend on them cannot fire.
          action: Check the cluster with flotilla status, then check the Prometheus targets.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillanotwatched"
      - alert: FlotillaStoreNotReady
        expr: flotilla_ready == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Store or gateway {{ $labels.instance }} is not ready.
          action: Request GET /readyz from it to see the reasons.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillastorenotready"
      - alert: FlotillaGroupsWithoutLeader
        expr: (raft_leaderless_replicas and on (job, instance) flotilla_build_info) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} have no leader."
          action: Run flotilla status to list the shards. Each needs a majority of its replicas running.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillagroupswithoutleader"
      - alert: FlotillaReplicaDamaged
        expr: (storage_damaged_groups and on (job, instance) flotilla_build_info) > 0
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} are corrupt."
          action: They are rebuilt from their peers. Check the disk and flotilla events --type corruption_detected.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillareplicadamaged"
      - alert: FlotillaReplicasDiffer
        expr: max((placement_inconsistent_shards and on (job, instance) flotilla_build_info)) > 0
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: The replicas of {{ $value }} shards hold different data.
          action: Keep their stores running, and run flotilla check consistency to list the keys.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillareplicasdiffer"
      - alert: FlotillaDamageFound
        expr: (storage_scrub_findings_total and on (job, instance) flotilla_build_info) > 0
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: The scrubber found {{ $value }} corrupt regions on {{ $labels.instance }}.
          action: Run flotilla events --type damage_found for details, then check the disk.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotilladamagefound"
      - alert: FlotillaBrokerLost
        expr: (transport_connected and on (job, instance) flotilla_build_info) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Store or gateway {{ $labels.instance }} has no connection to the NATS servers.
          action: Check that the servers in transport.servers are running and reachable from that host.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillabrokerlost"
      - alert: FlotillaNoPlacementDriver
        expr: sum((placement_driver_leads and on (job, instance) flotilla_build_info)) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: No placement driver is active. Reads and writes continue, but shards are not moved, split or repaired.
          action: Shard 1 has no leader. Start a majority of its replicas.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillanoplacementdriver"
      - alert: FlotillaPlacementDriverSilent
        expr: (placement_unanswered_seconds and on (job, instance) flotilla_build_info) > 30
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The placement driver has not responded to store {{ $labels.instance }} for {{ $value }} s.
          action: Find the placement driver with flotilla status, and check its connectivity to this store.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillaplacementdriversilent"
      - alert: FlotillaRequestsFail
        expr: sum(rate(flotilla_http_request_duration_seconds_count{status=~"5.."}[5m])) / sum(rate(flotilla_http_request_duration_seconds_count[5m])) > 0.05
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of all requests fail."
          action: Look up the error code of the responses with flotilla explain CODE.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillarequestsfail"
      - alert: FlotillaRequestsSlow
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(flotilla_http_request_duration_seconds_bucket{route=~"/kv.*",method!="DELETE"}[5m]))) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The p99 request latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}.
          action: Check disk, replication and CPU on the performance dashboard.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillarequestsslow"
      - alert: FlotillaDiskFull
        expr: (storage_disk_available_bytes and on (job, instance) flotilla_build_info) < (storage_disk_reserve_bytes and on (job, instance) flotilla_build_info)
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: Store {{ $labels.instance }} has {{ $value | humanize1024 }}B of disk space left, less than its reserve. Shards that depend on it reject writes that add data.
          action: Free or add disk space, or add a store. Run flotilla explain STORE to see which replicas are moving.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotilladiskfull"
      - alert: FlotillaDiskFilling
        expr: 1 - (storage_disk_available_bytes and on (job, instance) flotilla_build_info) / (storage_disk_capacity_bytes and on (job, instance) flotilla_build_info) > 0.85
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The disk of store {{ $labels.instance }} is {{ $value | humanizePercentage }} full.
          action: Add disk space or a store before the reserve is reached. Run flotilla store ls to see free space.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotilladiskfilling"
      - alert: FlotillaDiskSlow
        expr: histogram_quantile(0.99, sum by (le, instance) ((rate(storage_sync_duration_seconds_bucket[5m]) and on (job, instance) flotilla_build_info))) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The p99 log sync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}.
          action: Check for other processes that use the disk.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotilladiskslow"
      - alert: FlotillaLeadersChange
        expr: (rate(raft_leader_elections_total[10m]) and on (job, instance) flotilla_build_info) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Store {{ $labels.instance }} keeps winning elections.
          action: Run flotilla events --type election_won,quorum_lost. Process pauses and packet loss are the usual causes.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillaleaderschange"
      - alert: FlotillaApplyingLate
        expr: (raft_commit_lag_entries and on (job, instance) flotilla_build_info) > 10000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Store {{ $labels.instance }} has {{ $value }} committed entries waiting to be applied.
          action: Check its CPU and flush latency on the performance dashboard.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillaapplyinglate"
      - alert: FlotillaLoopFull
        expr: rate(flotilla_loop_busy_seconds_total[5m]) > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The store loop on {{ $labels.instance }} is saturated.
          action: "Move leaders away, or add a store: flotilla rebalance plan."
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillaloopfull"
      - alert: FlotillaEventLoopLate
        expr: (nodejs_eventloop_lag_p99_seconds and on (job, instance) flotilla_build_info) > 0.25
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The p99 event loop delay on {{ $labels.instance }} is {{ $value | humanizeDuration }}.
          action: Record a profile with flotilla debug profile cpu.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillaeventlooplate"
      - alert: FlotillaFilesRunOut
        expr: (process_open_fds and on (job, instance) flotilla_build_info) / (process_max_fds and on (job, instance) flotilla_build_info) > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Store {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors.
          action: Raise the limit (LimitNOFILE) or find the client that opens connections.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillafilesrunout"
      - alert: FlotillaFramesMalformed
        expr: (rate(transport_malformed_frames_total[5m]) and on (job, instance) flotilla_build_info) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Store {{ $labels.instance }} is receiving malformed frames.
          action: "Check the NATS permissions: another client may be publishing on the subjects of this cluster."
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillaframesmalformed"
      - alert: FlotillaEventsLost
        expr: rate(flotilla_events_dropped_total[5m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Store {{ $labels.instance }} is dropping events.
          action: "An output cannot keep up: see the events of type events_dropped."
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillaeventslost"
      - alert: FlotillaHealthCritical
        expr: max by (code, subject) (flotilla_health_finding{severity="critical"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The cluster reports {{ $labels.code }} for {{ $labels.subject }}.
          action: Run flotilla status for the details and the advice.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillahealthcritical"
      - alert: FlotillaHealthWarning
        expr: max by (code, subject) (flotilla_health_finding{severity="warning"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The cluster reports {{ $labels.code }} for {{ $labels.subject }}.
          action: Run flotilla status for the details and the advice.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillahealthwarning"
      - alert: FlotillaBackupStale
        expr: max by (subject) (flotilla_health_finding{code="backup-stale"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The backup to {{ $labels.subject }} is overdue.
          action: Check the backup process and its storage.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillabackupstale"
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
          summary: The cluster is running {{ $value }} different versions.
          action: Finish the rolling upgrade.
          runbook_url: "{{ $externalURL }}/user/alerts.html#flotillaversionsdiffer"
