/**
 * The Grafana dashboard layouts. Most panels name a metric, and derive their query and unit from the metric catalogue.
 * `grafana.ts` renders the layouts as JSON.
 */
import type { MetricName } from '../../../../src/observe/index.ts'
import { type Query, quantile, ratePerSecond, series, sumBy } from './expressions.ts'

export interface CustomPanel {
  readonly title: string
  readonly description: string
  readonly kind: 'stat' | 'timeseries'
  readonly unit: string
  readonly queries: readonly Query[]
}

export interface Row {
  readonly title: string
  /** A metric name selects the default panel for that metric. */
  readonly panels: readonly (MetricName | CustomPanel)[]
}

export interface Dashboard {
  /** Used in the dashboard's URL and as its file name. */
  readonly uid: string
  readonly title: string
  readonly description: string
  /** `instance` shows the stores chosen in a selector; `cluster` aggregates all stores. */
  readonly scope: 'instance' | 'cluster'
  readonly rows: readonly Row[]
}

function stat(title: string, description: string, expr: string, unit = 'short'): CustomPanel {
  return { title, description, kind: 'stat', unit, queries: [{ expr, legend: title }] }
}

function graph(title: string, description: string, unit: string, ...queries: readonly Query[]): CustomPanel {
  return { title, description, kind: 'timeseries', unit, queries }
}

const CHOSEN = 'instance=~"$instance"'
const HTTP = 'flotilla_http_request_duration_seconds'
const CACHE_HITS = sumBy(['instance'], ratePerSecond('storage_cache_hits_total', CHOSEN))
const CACHE_MISSES = sumBy(['instance'], ratePerSecond('storage_cache_misses_total', CHOSEN))
const requestRate = (matcher: string): string => `rate(${HTTP}_count${matcher}[$__rate_interval])`

/** Excludes storeless gateways, which report readiness but no replicas. */
const STORES_READY = `${series('flotilla_ready')} and ${series('flotilla_replicas')}`

const OVERVIEW: Dashboard = {
  uid: 'flotilla-overview',
  title: 'Flotilla: cluster overview',
  description: 'Cluster health, throughput and load distribution.',
  scope: 'cluster',
  rows: [
    {
      title: 'Tokens',
      panels: [
        'flotilla_token_operations_total',
        'flotilla_token_errors_total',
        'flotilla_token_received_bytes_total',
        'flotilla_token_sent_bytes_total',
      ],
    },
    {
      title: 'State machines',
      panels: ['flotilla_machine_commands_total', 'flotilla_machine_rejections_total', 'flotilla_machine_faults_total'],
    },
    {
      title: 'Health',
      panels: [
        stat('Stores ready', 'Stores that can serve', sumBy([], STORES_READY)),
        stat('Stores scraped', 'Stores that report metrics', `count(${series('flotilla_replicas')})`),
        stat('Replicas without a leader', 'Should be 0', sumBy([], series('raft_leaderless_replicas'))),
        stat('Corrupt replicas', 'Should be 0', sumBy([], series('storage_damaged_groups'))),
        stat('Shards', 'Highest shard count reported by a store', `max(${series('placement_shards')})`),
        stat('Placement drivers', 'Should be 1', sumBy([], series('placement_driver_leads'))),
      ],
    },
    {
      title: 'Traffic',
      panels: [
        graph('Requests by status', 'Completed HTTP requests', 'reqps', {
          expr: sumBy(['status'], requestRate('')),
          legend: '{{status}}',
        }),
        HTTP,
        'raft_proposals_total',
        'flotilla_reads_total',
        'raft_commits_total',
        'storage_data_bytes',
      ],
    },
    {
      title: 'Distribution',
      panels: [
        graph('Leaders by store', 'Groups led by each store', 'short', {
          expr: sumBy(['instance'], series('flotilla_leaders')),
          legend: '{{instance}}',
        }),
        graph('Replicas by store', 'Replicas on each store', 'short', {
          expr: sumBy(['instance'], series('flotilla_replicas')),
          legend: '{{instance}}',
        }),
        graph('CPU by store', 'Fraction of one core', 'percentunit', {
          expr: sumBy(['instance'], ratePerSecond('process_cpu_seconds_total')),
          legend: '{{instance}}',
        }),
        graph('Versions', 'Stores by version', 'short', {
          expr: `count by (version) (${series('flotilla_build_info')})`,
          legend: '{{version}}',
        }),
        'raft_leader_elections_total',
        'raft_leader_changes_total',
      ],
    },
  ],
}

const NODES: Dashboard = {
  uid: 'flotilla-nodes',
  title: 'Flotilla: node details',
  description: 'Process, disk and connection metrics for the selected stores.',
  scope: 'instance',
  rows: [
    {
      title: 'Process',
      panels: [
        'flotilla_ready',
        'flotilla_uptime_seconds',
        graph('CPU', 'Fraction of one core', 'percentunit', {
          expr: sumBy(['instance'], ratePerSecond('process_cpu_seconds_total', CHOSEN)),
          legend: '{{instance}}',
        }),
        graph(
          'Memory',
          'Resident, heap and external memory',
          'bytes',
          { expr: series('process_resident_memory_bytes', CHOSEN), legend: 'resident {{instance}}' },
          { expr: series('nodejs_heap_size_used_bytes', CHOSEN), legend: 'heap used {{instance}}' },
          { expr: series('nodejs_heap_size_total_bytes', CHOSEN), legend: 'heap {{instance}}' },
          { expr: series('nodejs_external_memory_bytes', CHOSEN), legend: 'external {{instance}}' },
        ),
        graph(
          'Event loop delay',
          'How late timers fire',
          's',
          { expr: series('nodejs_eventloop_lag_p50_seconds', CHOSEN), legend: 'p50 {{instance}}' },
          { expr: series('nodejs_eventloop_lag_p99_seconds', CHOSEN), legend: 'p99 {{instance}}' },
        ),
        graph('Garbage collection', 'Share of time spent collecting', 'percentunit', {
          expr: sumBy(['instance', 'kind'], ratePerSecond('nodejs_gc_duration_seconds_sum', CHOSEN)),
          legend: '{{kind}} {{instance}}',
        }),
        'flotilla_loop_busy_seconds_total',
        'flotilla_loop_turns_total',
        graph('Open files', 'File descriptors in use', 'short', {
          expr: series('process_open_fds', CHOSEN),
          legend: '{{instance}}',
        }),
        'flotilla_replicas',
        'flotilla_leaders',
        'flotilla_build_info',
      ],
    },
    {
      title: 'Disk',
      panels: [
        'storage_disk_available_bytes',
        'storage_disk_capacity_bytes',
        'storage_disk_reserve_bytes',
        'storage_log_size_bytes',
        'storage_log_segments',
        'storage_log_bytes_total',
        'storage_overlay_bytes',
        'storage_snapshots_sending',
        'storage_damaged_groups',
        'storage_scrub_findings_total',
        'storage_scrub_bytes_total',
        'storage_scrub_tables',
        'storage_scrub_tables_unseen',
        'storage_replica_hashes_total',
      ],
    },
    {
      title: 'Record cache',
      panels: [
        graph('Hit rate', 'Share of lookups that did not need the storage engine', 'percentunit', {
          expr: `${CACHE_HITS} / (${CACHE_HITS} + ${CACHE_MISSES})`,
          legend: '{{instance}}',
        }),
        'storage_cache_hits_total',
        'storage_cache_misses_total',
        'storage_cache_bytes',
        'storage_cache_limit_bytes',
      ],
    },
    {
      title: 'Connections',
      panels: [
        'transport_connected',
        'transport_reconnects_total',
        'transport_frames_sent_total',
        'transport_frames_received_total',
        'transport_sent_bytes_total',
        'transport_received_bytes_total',
        'transport_peers',
        'transport_requests_pending',
        'transport_credit_stalls_total',
        'transport_items_dropped_total',
        'transport_replies_dropped_total',
        'transport_replies_late_total',
        'transport_malformed_frames_total',
        'transport_stale_frames_total',
        'transport_fragments_dropped_total',
      ],
    },
    {
      title: 'Events and RPC log',
      panels: [
        'flotilla_events_total',
        'flotilla_events_dropped_total',
        'flotilla_event_output_failures_total',
        'flotilla_rpc_log_rows',
        'flotilla_rpc_log_dropped_total',
      ],
    },
  ],
}

const PERFORMANCE: Dashboard = {
  uid: 'flotilla-performance',
  title: 'Flotilla: performance',
  description: 'Request latency by component: gateway, router, replication and disk.',
  scope: 'instance',
  rows: [
    {
      title: 'Requests',
      panels: [
        graph('Requests by route', 'Completed HTTP requests', 'reqps', {
          expr: sumBy(['method', 'route'], requestRate(`{${CHOSEN}}`)),
          legend: '{{method}} {{route}}',
        }),
        graph('p99 by route', 'Time until the response is complete', 's', {
          expr: quantile(0.99, HTTP, ['method', 'route'], CHOSEN),
          legend: '{{method}} {{route}}',
        }),
        HTTP,
        'flotilla_http_requests_in_progress',
        'flotilla_embedded_call_duration_seconds',
        'flotilla_router_calls_total',
        'flotilla_router_attempts_total',
        'flotilla_router_failures_total',
        'flotilla_memory_budget_bytes',
        'flotilla_memory_reserved_bytes',
        'flotilla_memory_delays_total',
        'flotilla_reads_total',
      ],
    },
    {
      title: 'Health',
      panels: [
        'flotilla_health_finding',
        'flotilla_tolerated_store_losses',
        'flotilla_backup_age_seconds',
        'flotilla_certificate_expiry_seconds',
      ],
    },
    {
      title: 'Watches',
      panels: [
        'flotilla_watches',
        'flotilla_watched_shards',
        'flotilla_watch_history_bytes',
        'flotilla_watch_history_dropped_total',
        'flotilla_feed_failing',
        'flotilla_feed_lag_seconds',
        'flotilla_feed_resyncs',
      ],
    },
    {
      title: 'Quorum',
      panels: [
        'raft_proposals_total',
        'raft_commits_total',
        'raft_log_entries_total',
        'raft_messages_sent_total',
        'raft_messages_received_total',
        'raft_writes_waiting',
        'raft_reads_waiting',
        'raft_commit_lag_entries',
        'raft_apply_queue_entries',
      ],
    },
    {
      title: 'Disk',
      panels: ['storage_sync_duration_seconds', 'storage_syncs_total', 'storage_flush_duration_seconds'],
    },
  ],
}

const SHARDS: Dashboard = {
  uid: 'flotilla-shards',
  title: 'Flotilla: shards and placement',
  description: 'Shard load and size, leadership, and placement driver state.',
  scope: 'instance',
  rows: [
    {
      title: 'Busiest shards',
      panels: [
        'flotilla_shard_reads_per_second',
        'flotilla_shard_writes_per_second',
        'flotilla_shard_size_bytes',
        'raft_log_length',
        'raft_commit_index',
        'raft_applied_index',
        'raft_term_current',
        'raft_state',
      ],
    },
    {
      title: 'Groups',
      panels: [
        'raft_replicas',
        'raft_leaderless_replicas',
        'raft_leader_elections_total',
        'raft_leader_changes_total',
        'flotilla_leaders',
        'storage_data_bytes',
      ],
    },
    {
      title: 'Placement driver',
      panels: [
        'placement_driver_leads',
        'placement_map_version',
        'placement_shards',
        'placement_stores',
        'placement_unanswered_seconds',
      ],
    },
  ],
}

export const DASHBOARDS: readonly Dashboard[] = [OVERVIEW, NODES, PERFORMANCE, SHARDS]
