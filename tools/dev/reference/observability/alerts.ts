/** The Prometheus alert rules, each with a summary and a first action. The full procedures are in `runbook.ts`. */
import { quantile, ratePerSecond, series, sumBy } from './expressions.ts'
import { UNREACHABLE } from './scrape-jobs.ts'

export interface Alert {
  readonly name: string
  readonly expr: string
  readonly for: string
  /** `critical` pages the on-call engineer; `warning` can wait for working hours. */
  readonly severity: 'critical' | 'warning'
  readonly summary: string
  readonly action: string
}

const HTTP = 'flotilla_http_request_duration_seconds'
const FIVE = '5m'

/** The states in which a store is expected to be running. */
const MEMBERS = 'state=~"up|draining|decommissioning"'

export const ALERTS = [
  {
    name: 'FlotillaStoreUnreachable',
    expr: UNREACHABLE,
    for: '1m',
    severity: 'critical',
    summary: 'Store or gateway {{ $labels.instance }} cannot be scraped.',
    action: 'Check that the process is running, and read the end of its log.',
  },
  {
    name: 'FlotillaStoreMissing',
    expr: `max(${sumBy(['instance'], series('placement_stores', MEMBERS))}) - count(${series('flotilla_replicas')}) > 0`,
    for: FIVE,
    severity: 'warning',
    summary: '{{ $value }} stores of the cluster report no metrics.',
    action: 'Run flotilla status to find unreachable stores. If all are reachable, add the missing scrape targets.',
  },
  {
    name: 'FlotillaNotWatched',
    expr: `absent(${series('flotilla_build_info')})`,
    for: FIVE,
    severity: 'critical',
    summary: 'No store or gateway reports metrics, so alerts that depend on them cannot fire.',
    action: 'Check the cluster with flotilla status, then check the Prometheus targets.',
  },
  {
    name: 'FlotillaStoreNotReady',
    expr: `${series('flotilla_ready')} == 0`,
    for: '2m',
    severity: 'critical',
    summary: 'Store or gateway {{ $labels.instance }} is not ready.',
    action: 'Request GET /readyz from it to see the reasons.',
  },
  {
    name: 'FlotillaGroupsWithoutLeader',
    expr: `${series('raft_leaderless_replicas')} > 0`,
    for: '1m',
    severity: 'critical',
    summary: '{{ $value }} replicas on {{ $labels.instance }} have no leader.',
    action: 'Run flotilla status to list the shards. Each needs a majority of its replicas running.',
  },
  {
    name: 'FlotillaReplicaDamaged',
    expr: `${series('storage_damaged_groups')} > 0`,
    for: '0m',
    severity: 'critical',
    summary: '{{ $value }} replicas on {{ $labels.instance }} are corrupt.',
    action: 'They are rebuilt from their peers. Check the disk and flotilla events --type corruption_detected.',
  },
  {
    name: 'FlotillaReplicasDiffer',
    expr: `max(${series('placement_inconsistent_shards')}) > 0`,
    for: '0m',
    severity: 'critical',
    summary: 'The replicas of {{ $value }} shards hold different data.',
    action: 'Keep their stores running, and run flotilla check consistency to list the keys.',
  },
  {
    name: 'FlotillaDamageFound',
    expr: `${series('storage_scrub_findings_total')} > 0`,
    for: '0m',
    severity: 'warning',
    summary: 'The scrubber found {{ $value }} corrupt regions on {{ $labels.instance }}.',
    action: 'Run flotilla events --type damage_found for details, then check the disk.',
  },
  {
    name: 'FlotillaBrokerLost',
    expr: `${series('transport_connected')} == 0`,
    for: '1m',
    severity: 'critical',
    summary: 'Store or gateway {{ $labels.instance }} has no connection to the NATS servers.',
    action: 'Check that the servers in transport.servers are running and reachable from that host.',
  },
  {
    name: 'FlotillaNoPlacementDriver',
    expr: `${sumBy([], series('placement_driver_leads'))} == 0`,
    for: '1m',
    severity: 'critical',
    summary: 'No placement driver is active. Reads and writes continue, but shards are not moved, split or repaired.',
    action: 'Shard 1 has no leader. Start a majority of its replicas.',
  },
  {
    name: 'FlotillaPlacementDriverSilent',
    expr: `${series('placement_unanswered_seconds')} > 30`,
    for: '1m',
    severity: 'warning',
    summary: 'The placement driver has not responded to store {{ $labels.instance }} for {{ $value }} s.',
    action: 'Find the placement driver with flotilla status, and check its connectivity to this store.',
  },
  {
    name: 'FlotillaRequestsFail',
    expr: `sum(rate(${HTTP}_count{status=~"5.."}[${FIVE}])) / sum(rate(${HTTP}_count[${FIVE}])) > 0.05`,
    for: FIVE,
    severity: 'critical',
    summary: '{{ $value | humanizePercentage }} of all requests fail.',
    action: 'Look up the error code of the responses with flotilla explain CODE.',
  },
  {
    name: 'FlotillaRequestsSlow',
    expr: `${quantile(0.99, HTTP, ['instance'], 'route=~"/kv.*",method!="DELETE"', FIVE)} > 1`,
    for: FIVE,
    severity: 'warning',
    summary: 'The p99 request latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}.',
    action: 'Check disk, replication and CPU on the performance dashboard.',
  },
  {
    name: 'FlotillaDiskFull',
    expr: `${series('storage_disk_available_bytes')} < ${series('storage_disk_reserve_bytes')}`,
    for: '0m',
    severity: 'critical',
    summary:
      'Store {{ $labels.instance }} has {{ $value | humanize1024 }}B of disk space left, less than its reserve. Shards that depend on it reject writes that add data.',
    action: 'Free or add disk space, or add a store. Run flotilla explain STORE to see which replicas are moving.',
  },
  {
    name: 'FlotillaDiskFilling',
    expr: `1 - ${series('storage_disk_available_bytes')} / ${series('storage_disk_capacity_bytes')} > 0.85`,
    for: FIVE,
    severity: 'warning',
    summary: 'The disk of store {{ $labels.instance }} is {{ $value | humanizePercentage }} full.',
    action: 'Add disk space or a store before the reserve is reached. Run flotilla store ls to see free space.',
  },
  {
    name: 'FlotillaDiskSlow',
    expr: `${quantile(0.99, 'storage_sync_duration_seconds', ['instance'], '', FIVE)} > 0.1`,
    for: FIVE,
    severity: 'warning',
    summary: 'The p99 log sync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}.',
    action: 'Check for other processes that use the disk.',
  },
  {
    name: 'FlotillaLeadersChange',
    expr: `${ratePerSecond('raft_leader_elections_total', '', '10m')} > 0.1`,
    for: '10m',
    severity: 'warning',
    summary: 'Store {{ $labels.instance }} keeps winning elections.',
    action: 'Run flotilla events --type election_won,quorum_lost. Process pauses and packet loss are the usual causes.',
  },
  {
    name: 'FlotillaApplyingLate',
    expr: `${series('raft_commit_lag_entries')} > 10000`,
    for: FIVE,
    severity: 'warning',
    summary: 'Store {{ $labels.instance }} has {{ $value }} committed entries waiting to be applied.',
    action: 'Check its CPU and flush latency on the performance dashboard.',
  },
  {
    name: 'FlotillaLoopFull',
    expr: `${ratePerSecond('flotilla_loop_busy_seconds_total', '', FIVE)} > 0.9`,
    for: FIVE,
    severity: 'warning',
    summary: 'The store loop on {{ $labels.instance }} is saturated.',
    action: 'Move leaders away, or add a store: flotilla rebalance plan.',
  },
  {
    name: 'FlotillaEventLoopLate',
    expr: `${series('nodejs_eventloop_lag_p99_seconds')} > 0.25`,
    for: FIVE,
    severity: 'warning',
    summary: 'The p99 event loop delay on {{ $labels.instance }} is {{ $value | humanizeDuration }}.',
    action: 'Record a profile with flotilla debug profile cpu.',
  },
  {
    name: 'FlotillaFilesRunOut',
    expr: `${series('process_open_fds')} / ${series('process_max_fds')} > 0.8`,
    for: FIVE,
    severity: 'warning',
    summary: 'Store {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors.',
    action: 'Raise the limit (LimitNOFILE) or find the client that opens connections.',
  },
  {
    name: 'FlotillaFramesMalformed',
    expr: `${ratePerSecond('transport_malformed_frames_total', '', FIVE)} > 0`,
    for: FIVE,
    severity: 'warning',
    summary: 'Store {{ $labels.instance }} is receiving malformed frames.',
    action: 'Check the NATS permissions: another client may be publishing on the subjects of this cluster.',
  },
  {
    name: 'FlotillaEventsLost',
    expr: `${ratePerSecond('flotilla_events_dropped_total', '', FIVE)} > 0`,
    for: FIVE,
    severity: 'warning',
    summary: 'Store {{ $labels.instance }} is dropping events.',
    action: 'An output cannot keep up: see the events of type events_dropped.',
  },
  {
    name: 'FlotillaHealthCritical',
    expr: `max by (code, subject) (${series('flotilla_health_finding', 'severity="critical"')}) > 0`,
    for: '1m',
    severity: 'critical',
    summary: 'The cluster reports {{ $labels.code }} for {{ $labels.subject }}.',
    action: 'Run flotilla status for the details and the advice.',
  },
  {
    name: 'FlotillaHealthWarning',
    expr: `max by (code, subject) (${series('flotilla_health_finding', 'severity="warning"')}) > 0`,
    for: '5m',
    severity: 'warning',
    summary: 'The cluster reports {{ $labels.code }} for {{ $labels.subject }}.',
    action: 'Run flotilla status for the details and the advice.',
  },
  {
    name: 'FlotillaBackupStale',
    expr: `max by (subject) (${series('flotilla_health_finding', 'code="backup-stale"')}) > 0`,
    for: '1m',
    severity: 'warning',
    summary: 'The backup to {{ $labels.subject }} is overdue.',
    action: 'Check the backup process and its storage.',
  },
  {
    name: 'FlotillaFeedFailing',
    expr: `max by (feed) (${series('flotilla_feed_failing')}) > 0`,
    for: '2m',
    severity: 'warning',
    summary: 'The feed {{ $labels.feed }} cannot deliver its changes.',
    action: 'Run flotilla status for the reason, and check the permissions of the broker and the stream.',
  },
  {
    name: 'FlotillaFeedLagging',
    expr: `max by (feed) (${series('flotilla_feed_lag_seconds')}) > 60`,
    for: FIVE,
    severity: 'warning',
    summary: 'The feed {{ $labels.feed }} has been behind for {{ $value | humanizeDuration }}.',
    action: 'Check the write latency of its stream, or divide the prefix among several feeds.',
  },
  {
    name: 'FlotillaVersionsDiffer',
    expr: `count(count by (version) (${series('flotilla_build_info')})) > 1`,
    for: '1h',
    severity: 'warning',
    summary: 'The cluster is running {{ $value }} different versions.',
    action: 'Finish the rolling upgrade.',
  },
] as const satisfies readonly Alert[]

export type AlertName = (typeof ALERTS)[number]['name']
