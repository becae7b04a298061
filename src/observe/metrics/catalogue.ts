/**
 * The catalogue of all metrics except the Node.js defaults (`nodejs_*`, `process_*`). The metrics endpoint, reference
 * page, dashboards and alert rules are derived from it. Names follow Prometheus conventions.
 */
export type MetricOwner = 'raft' | 'storage' | 'transport' | 'placement' | 'gateway' | 'client' | 'process'
export type MetricType = 'counter' | 'gauge' | 'histogram'
export type MetricUnit = 'seconds' | 'bytes' | 'entries' | 'none'

export interface MetricDefinition {
  readonly type: MetricType
  readonly owner: MetricOwner
  readonly help: string
  readonly unit: MetricUnit
  readonly labels: readonly string[]
}

function counter(owner: MetricOwner, help: string, unit: MetricUnit = 'none') {
  return { type: 'counter', owner, help, unit, labels: [] as const } as const
}

function gauge(owner: MetricOwner, help: string, unit: MetricUnit = 'none') {
  return { type: 'gauge', owner, help, unit, labels: [] as const } as const
}

/** A gauge with labels. */
function gauges<const Labels extends readonly string[]>(
  owner: MetricOwner,
  help: string,
  unit: MetricUnit,
  labels: Labels,
) {
  return { type: 'gauge', owner, help, unit, labels } as const
}

function machineCounter(help: string) {
  return { ...counter('client', help), labels: ['machine'] } as const
}

function tokenCounter(help: string) {
  return { ...counter('gateway', help), labels: ['token'] } as const
}

function histogram(owner: MetricOwner, help: string, labels: readonly string[] = []) {
  return { type: 'histogram', owner, help, unit: 'seconds', labels } as const
}

export const METRICS = {
  // Per group, for the busiest groups of the store.
  raft_term_current: gauges('raft', 'Current term of the replica', 'none', ['group']),
  raft_state: gauges('raft', 'Role of the replica: 0 follower, 1 candidate, 2 leader, 3 learner', 'none', ['group']),
  raft_commit_index: gauges('raft', 'Highest index known to be committed', 'none', ['group']),
  raft_applied_index: gauges('raft', 'Highest index applied', 'none', ['group']),
  raft_log_length: gauges('raft', 'Entries kept in the log of the replica', 'entries', ['group']),
  flotilla_shard_size_bytes: gauges('storage', 'Estimated size of the shard', 'bytes', ['group']),
  flotilla_shard_reads_per_second: gauges(
    'client',
    'Reads served by this replica, in units of up to 12 keys or 4 KiB',
    'none',
    ['group'],
  ),
  flotilla_shard_writes_per_second: gauges(
    'client',
    'Writes applied by this replica, in keys or units of 4 KiB',
    'none',
    ['group'],
  ),

  // Raft, over all groups of the store.
  raft_log_entries_total: counter('raft', 'Entries appended to the logs of this store', 'entries'),
  raft_commits_total: counter('raft', 'Entries applied by this store', 'entries'),
  raft_leader_elections_total: counter('raft', 'Elections won by replicas of this store'),
  raft_leader_changes_total: counter('raft', 'Changes of leader or role seen by replicas of this store'),
  raft_messages_sent_total: counter('raft', 'Raft messages sent to other stores'),
  raft_messages_received_total: counter('raft', 'Raft messages received from other stores'),
  raft_proposals_total: counter('raft', 'Writes proposed by leaders of this store'),
  raft_replicas: gauges('raft', 'Replicas on this store by role', 'none', ['role']),
  raft_leaderless_replicas: gauge('raft', 'Replicas on this store without a known leader'),
  raft_commit_lag_entries: gauge('raft', 'Entries committed and not yet applied, over all replicas', 'entries'),
  raft_apply_queue_entries: gauge('raft', 'Entries waiting for the state machines', 'entries'),
  raft_writes_waiting: gauge('raft', 'Writes waiting for their group'),
  raft_reads_waiting: gauge('raft', 'Reads waiting for a quorum round'),

  // Storage.
  storage_syncs_total: counter('storage', 'Syncs of the shared log'),
  storage_sync_duration_seconds: histogram('storage', 'Latency of writing and syncing the shared log'),
  storage_log_bytes_total: counter('storage', 'Bytes written to the shared log', 'bytes'),
  storage_log_segments: gauge('storage', 'Segment files of the shared log'),
  storage_log_size_bytes: gauge('storage', 'Total size of the shared log segments', 'bytes'),
  storage_overlay_bytes: gauge('storage', 'Applied bytes not yet flushed to the storage engine', 'bytes'),
  storage_cache_hits_total: counter('storage', 'Lookups of flushed keys that were answered from memory'),
  storage_cache_misses_total: counter(
    'storage',
    'Lookups of keys that went to the storage engine, including absent keys',
  ),
  storage_cache_bytes: gauge('storage', 'Memory in use by cached records and ranges', 'bytes'),
  storage_cache_limit_bytes: gauge('storage', 'Memory limit of cached records and ranges', 'bytes'),
  storage_flush_duration_seconds: histogram('storage', 'Latency of flushes to the storage engine'),
  storage_data_bytes: gauge('storage', 'Estimated size of all shards on this store', 'bytes'),
  storage_disk_capacity_bytes: gauge('storage', 'Capacity of the data disk', 'bytes'),
  storage_disk_available_bytes: gauge('storage', 'Free space available to this process on the data disk', 'bytes'),
  storage_disk_reserve_bytes: gauge('storage', 'Free space below which writes that add data are rejected', 'bytes'),
  storage_damaged_groups: gauge('storage', 'Replicas stopped because their log or data is corrupt'),
  storage_scrub_bytes_total: counter('storage', 'Bytes read by the scrubber', 'bytes'),
  storage_scrub_findings_total: counter('storage', 'Corrupt regions found by the scrubber'),
  storage_scrub_tables: gauge('storage', 'Storage engine files tracked by the scrubber'),
  storage_scrub_tables_unseen: gauge('storage', 'Files not yet scrubbed since startup'),
  storage_replica_hashes_total: counter('storage', 'Hashes of replicas computed for comparisons'),
  storage_snapshots_sending: gauge('storage', 'Outgoing Raft snapshots in progress'),

  // Connections.
  transport_frames_sent_total: counter('transport', 'Frames sent to other processes'),
  transport_frames_received_total: counter('transport', 'Frames received from other processes'),
  transport_sent_bytes_total: counter('transport', 'Bytes of frames sent', 'bytes'),
  transport_received_bytes_total: counter('transport', 'Bytes of frames received', 'bytes'),
  transport_items_dropped_total: counter('transport', 'One-way items dropped for lack of credit or connection'),
  transport_replies_dropped_total: counter(
    'transport',
    'Responses dropped because the requester was gone or the queue was full',
  ),
  transport_replies_late_total: counter('transport', 'Responses received after their request had ended'),
  transport_malformed_frames_total: counter('transport', 'Malformed frames received'),
  transport_stale_frames_total: counter('transport', 'Duplicate or late frames received'),
  transport_fragments_dropped_total: counter('transport', 'Messages dropped because a fragment was missing'),
  transport_credit_stalls_total: counter('transport', 'Times that a destination ran out of flow-control credit'),
  transport_reconnects_total: counter('transport', 'Broker reconnections'),
  transport_requests_pending: gauge('transport', 'Outstanding requests to other processes'),
  transport_peers: gauge('transport', 'Peer processes tracked by the transport'),
  transport_connected: gauge('transport', '1 while all connections to the broker are open, else 0'),

  // The shard map and the placement driver.
  placement_map_version: gauge('placement', 'Version of the local copy of the shard map'),
  placement_shards: gauge('placement', 'Shards in the local copy of the shard map'),
  placement_inconsistent_shards: gauge('placement', 'Shards whose replicas were found to differ'),
  placement_stores: gauges('placement', 'Stores in the local copy of the shard map, by state', 'none', ['state']),
  placement_driver_leads: gauge('placement', '1 on the store that acts as placement driver, else 0'),
  placement_unanswered_seconds: gauge(
    'placement',
    'Seconds since the last heartbeat response from the placement driver',
    'seconds',
  ),

  // Requests.
  flotilla_http_request_duration_seconds: histogram(
    'gateway',
    'HTTP latency, from the request headers to the end of the response',
    ['route', 'method', 'status'],
  ),
  flotilla_embedded_call_duration_seconds: histogram(
    'client',
    "Latency of an application's calls on an embedded store, labelled as the equivalent HTTP requests",
    ['route', 'method', 'status'],
  ),
  flotilla_http_requests_in_progress: gauge('gateway', 'HTTP requests in progress'),
  flotilla_token_operations_total: tokenCounter('Admitted data operations, counting each one of a batch'),
  flotilla_token_received_bytes_total: tokenCounter('Bytes of request bodies'),
  flotilla_token_sent_bytes_total: tokenCounter('Bytes of response bodies and streams'),
  flotilla_token_errors_total: tokenCounter('Failed or rejected requests, except missing keys and failed conditions'),
  flotilla_reads_total: counter('client', 'Linearizable reads served by leaders of this store'),
  flotilla_router_calls_total: counter('client', 'Requests received by the router'),
  flotilla_router_attempts_total: counter('client', 'Router attempts, including retries'),
  flotilla_router_failures_total: counter('client', 'Requests that failed in the router'),
  flotilla_feed_failing: gauges('client', '1 while the feed cannot deliver its changes', 'none', ['feed']),
  flotilla_feed_lag_seconds: gauges('client', 'How long the feed has been failing or had a backlog', 'seconds', [
    'feed',
  ]),
  flotilla_feed_resyncs: gauges('client', 'How often the feed has had to publish all keys again', 'none', ['feed']),
  flotilla_machine_commands_total: machineCounter('Commands that this store evaluated to a result or rejection'),
  flotilla_machine_rejections_total: machineCounter('Commands that were rejected, deliberately or by a fault'),
  flotilla_machine_faults_total: machineCounter('Programming errors, timeouts and crashes of the machine'),
  flotilla_memory_budget_bytes: gauge('client', 'The memory budget of client requests'),
  flotilla_memory_reserved_bytes: gauge('client', 'Memory reserved by client requests, except replies queued for NATS'),
  flotilla_memory_delays_total: counter('client', 'Times that a request had to wait or retry for lack of memory'),
  flotilla_watches: gauge('client', 'Active watches in this process'),
  flotilla_watched_shards: gauge('client', 'Shards for which this store keeps a change history'),
  flotilla_watch_history_bytes: gauge('client', 'Memory used by the change history', 'bytes'),
  flotilla_watch_history_dropped_total: counter('client', 'Blocks evicted from the change history'),

  // The process.
  flotilla_ready: gauge('process', '1 if the process is ready, else 0'),
  flotilla_health_finding: gauges('process', '1 for each finding of `flotilla status`', 'none', [
    'code',
    'severity',
    'subject',
  ]),
  flotilla_backup_age_seconds: gauges('process', 'Age of the newest restore point or reported backup', 'seconds', [
    'location',
  ]),
  flotilla_tolerated_store_losses: gauge('process', 'Stores that can fail while every shard keeps its majority'),
  flotilla_certificate_expiry_seconds: gauges('process', 'Time until a configured certificate expires', 'seconds', [
    'setting',
  ]),
  flotilla_replicas: gauge('process', 'Replicas on this store'),
  flotilla_leaders: gauge('process', 'Groups led by this store'),
  flotilla_uptime_seconds: gauge('process', 'Seconds since the store started', 'seconds'),
  flotilla_loop_turns_total: counter('process', 'Turns of the store loop'),
  flotilla_loop_busy_seconds_total: counter('process', 'Seconds spent in turns of the store loop', 'seconds'),
  flotilla_events_total: counter('process', 'Events emitted'),
  flotilla_events_dropped_total: counter('process', 'Events dropped because an output was too slow'),
  flotilla_event_output_failures_total: counter('process', 'Failed writes to event outputs'),
  flotilla_rpc_log_rows: gauge('process', 'Rows of the RPC log'),
  flotilla_rpc_log_dropped_total: counter('process', 'Messages dropped from the RPC log because its buffers were full'),
  flotilla_build_info: gauges('process', 'Always 1; the labels identify the build', 'none', ['version', 'commit']),
} as const satisfies Readonly<Record<string, MetricDefinition>>

export type MetricName = keyof typeof METRICS
