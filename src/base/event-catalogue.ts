/**
 * The catalogue of all events, with their family, level, description and fields. The types in `events.ts`, the filters
 * and the reference page are derived from it, so every new event needs an entry.
 */
import type { LogLevel } from './log.ts'

/** The type of a data field. A question mark makes it optional. */
export type EventField = 'text' | 'number' | 'flag' | 'text?' | 'number?' | 'flag?'

/** Events of these families always include a group id. */
export type GroupFamily = 'raft' | 'log' | 'snapshot' | 'replica' | 'shard'
export type EventFamily = GroupFamily | 'process' | 'storage' | 'placement' | 'transport' | 'gateway' | 'events'

export interface EventDefinition {
  readonly family: EventFamily
  readonly level: LogLevel
  /** One sentence. */
  readonly meaning: string
  readonly data: Readonly<Record<string, EventField>>
  /** Occurs on every write, so it is emitted only while an output subscribes to it by name. */
  readonly isFrequent: boolean
}

function row<
  Family extends EventFamily,
  const Data extends Readonly<Record<string, EventField>> = Record<never, never>,
>(family: Family, level: LogLevel, meaning: string, data: Data = {} as Data, isFrequent = false) {
  return { family, level, meaning, data, isFrequent } as const
}

const AUDIT_FIELDS = {
  startedAt: 'text',
  endedAt: 'text?',
  start: 'text?',
  end: 'text?',
  approximate: 'flag?',
  atLeast: 'number?',
  token: 'text?',
  address: 'text',
  record: 'text?',
} as const

export const EVENT_CATALOGUE = {
  // Process lifecycle.
  node_starting: row('process', 'info', 'The store or storeless gateway is starting.', {
    version: 'text',
    pid: 'number',
  }),
  node_started: row('process', 'info', 'Startup is complete and the gateway is listening.', {
    address: 'text',
    version: 'text',
  }),
  node_stopping: row(
    'process',
    'info',
    'Graceful shutdown began. New requests are rejected and leadership is transferred.',
  ),
  node_stopped: row('process', 'info', 'Shutdown is complete and all data is flushed.'),
  node_ready: row('process', 'info', 'The process became ready.'),
  node_not_ready: row('process', 'warn', 'The process is no longer ready.', { reason: 'text' }),
  config_reloaded: row('process', 'info', 'Tokens and certificates were reloaded.', {
    tokens: 'number',
  }),
  config_applied: row('process', 'info', 'The process applied new cluster-wide settings.', {
    version: 'number',
    settings: 'text',
  }),
  broker_hosted: row('process', 'info', 'This process hosts the embedded broker.', { url: 'text' }),
  cluster_identified: row('process', 'info', 'The store adopted the identity of its cluster.', { identity: 'text' }),
  cluster_conflict: row('process', 'error', 'The peer belongs to another cluster with the same name, and is ignored.', {
    identity: 'text',
    other: 'text',
  }),
  store_outdated: row('process', 'error', 'The peer runs a release that is too old, and is ignored.', {
    release: 'text',
  }),
  store_failed: row('process', 'error', 'The store had a fatal error and the process is exiting.', { error: 'text' }),
  leaders_missing: row(
    'process',
    'warn',
    'Replicas on this store had no leader in two samples ten seconds apart, usually because their shards have no quorum. Repeated if their number grows.',
    { replicas: 'number' },
  ),
  leaders_restored: row('process', 'info', 'After `leaders_missing`, every replica on this store has a leader again.'),

  // The Raft core.
  state_changed: row('raft', 'debug', 'The role of a replica changed.', { from: 'text', to: 'text' }),
  pre_vote_started: row('raft', 'debug', 'A replica reached its election timeout and started a pre-vote.'),
  election_started: row('raft', 'info', 'A replica became a candidate and requested votes.'),
  election_won: row('raft', 'info', 'A local replica won an election.'),
  election_lost: row('raft', 'info', 'A local candidate lost an election or discovered another leader.'),
  vote_granted: row('raft', 'debug', 'This replica granted a vote.', { preVote: 'flag' }),
  vote_refused: row('raft', 'debug', 'This replica rejected a vote request.', { preVote: 'flag' }),
  vote_ignored: row('raft', 'debug', 'A vote request was ignored because the current leader is alive.'),
  vote_received: row('raft', 'debug', 'A vote response arrived.', { granted: 'flag', preVote: 'flag' }),
  campaign_refused: row('raft', 'debug', 'A replica was not allowed to campaign.', { reason: 'text' }),
  leader_changed: row('raft', 'info', 'The group has a new leader.'),
  leader_lost: row('raft', 'info', 'The replica no longer has a known leader.'),
  leadership_lost: row('raft', 'info', 'A local leader stepped down.', { to: 'text' }),
  quorum_lost: row(
    'raft',
    'warn',
    'A leader stepped down after losing contact with its quorum for an election timeout.',
  ),
  append_refused: row('raft', 'debug', 'A follower rejected entries that do not match its log.', {
    prevLogIndex: 'number',
  }),
  peer_backed_off: row('raft', 'debug', 'A leader lowered the next index of a follower to find a matching entry.', {
    nextIndex: 'number',
  }),
  peer_unreachable: row('raft', 'debug', 'A message to a member could not be delivered.'),
  leader_transfer_started: row('raft', 'info', 'A leadership transfer started.'),
  leader_transfer_aborted: row('raft', 'warn', 'A leadership transfer timed out.'),
  election_handed_over: row('raft', 'info', 'The target of a leadership transfer was sent TimeoutNow.'),

  // Group membership.
  member_added: row('replica', 'info', 'A replica joined the group.', { replica: 'number', role: 'text' }),
  member_removed: row('replica', 'info', 'A replica left the group.', { replica: 'number' }),
  member_role_changed: row('replica', 'info', 'A member changed its role.', {
    replica: 'number',
    from: 'text',
    to: 'text',
  }),
  membership_refused: row('replica', 'warn', 'A membership change was rejected.', { reason: 'text' }),
  joint_membership_leaving: row('replica', 'debug', 'The group is leaving joint consensus.'),
  replica_called: row('replica', 'info', 'An incoming Raft message created an uninitialised replica.', {
    replica: 'number',
  }),
  replica_created: row('replica', 'info', 'A replica was created or recreated on this store.', {
    replica: 'number',
  }),
  replica_removed: row('replica', 'info', 'A replica and its data were removed from this store.', {
    replica: 'number',
    reason: 'text',
  }),
  replica_damaged: row('replica', 'error', 'A running replica stopped because of corruption.', {
    reason: 'text',
  }),
  corruption_detected: row('replica', 'error', 'The log or data of a replica is unreadable.', { reason: 'text' }),

  // The shared log.
  log_appended: row('log', 'debug', 'Entries were appended to the log.', { entries: 'number' }, true),
  log_committed: row('log', 'debug', 'Entries were committed.', { entries: 'number' }, true),
  log_compacted: row('log', 'debug', 'The log was compacted up to an index.'),
  log_write_superseded: row('log', 'debug', 'A log write completed after a newer leader had replaced its entries.'),
  log_sync_slow: row('storage', 'warn', 'A log sync was slow.', { durationMs: 'number' }),

  // Raft snapshots.
  snapshot_created: row('snapshot', 'debug', 'The export of a Raft snapshot started.'),
  snapshot_sending: row('snapshot', 'info', 'A Raft snapshot is being sent to a follower.'),
  snapshot_sent: row('snapshot', 'info', 'A follower installed a Raft snapshot from this store.', {
    chunks: 'number',
    reason: 'text?',
  }),
  snapshot_installed: row('snapshot', 'info', 'A local replica installed a Raft snapshot.'),
  replica_rebuilt: row(
    'snapshot',
    'warn',
    'A consistency repair replaced the data of a local replica with that of `peer`.',
  ),
  snapshot_failed: row('snapshot', 'warn', 'A Raft snapshot transfer failed.', { reason: 'text?', chunks: 'number?' }),
  snapshot_deferred: row('snapshot', 'debug', 'A Raft snapshot waits for a free slot on the receiving store.'),
  snapshot_ignored: row('snapshot', 'debug', 'A replica ignored a Raft snapshot that it does not need.'),

  // Shards.
  split_applied: row('shard', 'info', 'The shard was split.', { children: 'text' }),
  merge_prepared: row('shard', 'info', 'The shard was frozen for a merge into its neighbour.', { target: 'number' }),
  merge_committed: row('shard', 'info', 'The shard absorbed its neighbour.', { source: 'number' }),
  merge_rolled_back: row('shard', 'info', 'The merge was aborted and the shard resumed service.'),
  shard_renewed: row(
    'shard',
    'warn',
    'Unsafe recovery forced a new configuration based on this replica. `kept` is its last log index.',
    { replica: 'number', kept: 'number', members: 'text' },
  ),

  // Storage.
  store_recovered: row('storage', 'info', 'The store recovered its replicas from disk.', {
    replicas: 'number',
    damaged: 'number',
  }),
  data_flushed: row('storage', 'debug', 'Applied writes were flushed to the storage engine.', {
    bytes: 'number',
    durationMs: 'number',
  }),
  damage_found: row('storage', 'error', 'Corruption was found while opening or scrubbing the storage engine.', {
    reason: 'text',
  }),
  key_versions_repaired: row(
    'storage',
    'warn',
    'The store repaired keys whose versions LevelDB had misplaced. Earlier reads of them may have been stale, so run `flotilla check consistency`.',
    {
      keys: 'number',
      foundAt: 'text',
    },
  ),
  data_verified: row('storage', 'info', 'The scrubber completed its first full pass since startup.', {
    bytes: 'number',
    findings: 'number',
  }),
  rpc_log_failed: row('storage', 'warn', 'The RPC log was disabled after a write error.', {
    error: 'text',
  }),
  history_failed: row(
    'storage',
    'warn',
    'Metric history or slow requests could not be saved. The store keeps running.',
    {
      error: 'text',
    },
  ),
  disk_filling: row('storage', 'warn', 'Disk usage exceeded a threshold in `storage.disk.warnAt`.', {
    markPercent: 'number',
    availableBytes: 'number',
    capacityBytes: 'number',
  }),
  disk_reserve_reached: row(
    'storage',
    'error',
    'Free space fell below `storage.disk.reserve`. Shards that need this store for a quorum reject writes that add data. Reads and deletes continue.',
    { availableBytes: 'number', reserveBytes: 'number', capacityBytes: 'number' },
  ),
  disk_reserve_restored: row('storage', 'info', 'Free space exceeds the reserve again, and all writes are accepted.', {
    availableBytes: 'number',
    reserveBytes: 'number',
    capacityBytes: 'number',
  }),
  disk_stalled: row(
    'storage',
    'warn',
    'A write to the disk of the `log` or the `engine` hangs. The store transfers its leaderships and is not ready.',
    { disk: 'text', durationMs: 'number' },
  ),
  disk_stall_ended: row('storage', 'info', 'The hung write has completed.', { disk: 'text', durationMs: 'number' }),
  disk_full: row('storage', 'error', 'A write failed because the disk is full. The process is exiting.', {
    error: 'text',
  }),

  // The placement driver.
  placement_led: row('placement', 'info', 'This store became the placement driver.'),
  placement_left: row('placement', 'info', 'This store is no longer the placement driver.'),
  cluster_bootstrapped: row('placement', 'info', 'The initial shard map was created.', { shards: 'number' }),
  map_updated: row('placement', 'info', 'The shard map has a new version.', { version: 'number' }),
  replicas_creating: row(
    'placement',
    'info',
    'The store is creating the new replicas that the shard map assigns to it.',
    {
      mapVersion: 'number',
    },
  ),
  formats_raised: row(
    'placement',
    'info',
    'The cluster format version was upgraded. Releases that do not support it can no longer start.',
    { format: 'number' },
  ),
  store_registered: row('placement', 'info', 'A store was registered with the cluster.', { address: 'text' }),
  store_updated: row('placement', 'info', 'A store changed its address or version.', { address: 'text' }),
  store_suspected: row('placement', 'warn', 'A store missed its heartbeats to the placement driver.'),
  store_down: row('placement', 'error', 'An unreachable store was marked down.'),
  store_up: row('placement', 'info', 'A store is reachable again.'),
  replicas_compared: row(
    'placement',
    'debug',
    'A comparison of the replicas of a shard ended as `equal`, `different` or `incomplete`. A difference takes a second round.',
    { result: 'text', rounds: 'number' },
  ),
  inconsistency_found: row(
    'placement',
    'error',
    'The replicas of a shard differ at the same applied index. The stores are grouped by equal hash.',
    { stores: 'text' },
  ),
  inconsistency_cleared: row('placement', 'info', 'The replicas of a shard that differed are all equal.'),
  hot_key_found: row(
    'placement',
    'warn',
    'One key, or a set of keys written together, receives most requests of a busy shard, so splitting would not help.',
    { keyShare: 'number', opsPerSecond: 'number' },
  ),
  token_created: row('placement', 'info', 'An access token was created.', { name: 'text', role: 'text', by: 'text' }),
  token_revoked: row('placement', 'info', 'An access token was revoked.', { name: 'text', role: 'text', by: 'text' }),
  config_changed: row('placement', 'info', 'Cluster-wide settings were changed over HTTP.', {
    version: 'number',
    by: 'text',
    changes: 'text',
    requestId: 'text',
    unreached: 'text?',
  }),
  operator_started: row('placement', 'info', 'An operator started to change a shard or drain a store.', {
    operator: 'number',
    kind: 'text',
    reason: 'text',
  }),
  operator_finished: row('placement', 'info', 'An operator finished.', {
    operator: 'number',
    kind: 'text',
    state: 'text',
    reason: 'text',
    error: 'text?',
  }),

  // Connections.
  transport_open: row('transport', 'info', 'All connections to the broker are open.'),
  transport_reconnecting: row('transport', 'warn', 'A broker connection was lost and is reconnecting.'),
  transport_closed: row('transport', 'info', 'The connections to the broker are closed.'),

  // The gateway.
  gateway_listening: row('gateway', 'info', 'The gateway is accepting requests.', { address: 'text' }),
  gateway_draining: row('gateway', 'info', 'The gateway is finishing pending requests and rejecting new ones.', {
    inflight: 'number',
  }),
  gateway_closed: row('gateway', 'info', 'The gateway closed its last connection.'),
  request_failed: row('gateway', 'error', 'A request failed with an internal error.', {
    route: 'text',
    requestId: 'text',
  }),
  admin_action: row(
    'gateway',
    'info',
    'Audit record of an administrative or debug request. It includes the name of the token, never its value.',
    {
      action: 'text',
      path: 'text',
      status: 'number',
      address: 'text',
      requestId: 'text',
      token: 'text?',
    },
  ),
  range_deleted: row(
    'gateway',
    'info',
    'Audit record of a range delete request that removed keys. `keys` is absent if it failed, and may have removed some. Only lists include the range, deletes that did not use HTTP, and `restore --replace`.',
    { keys: 'number?', ...AUDIT_FIELDS, requestId: 'text', retryId: 'text?', restore: 'text?' },
  ),
  queue_purged: row(
    'gateway',
    'info',
    'Audit record of a queue purge that removed jobs. The range is that of the queue. It appears only in lists.',
    {
      jobs: 'number?',
      state: 'text',
      ...AUDIT_FIELDS,
    },
  ),
  deletion_recorded: row(
    'gateway',
    'info',
    'This store led part of a queue purge, or of a range delete that did not use HTTP. `kind` is the type under which the audit log lists it.',
    { kind: 'text', startedAt: 'text', atLeast: 'number', address: 'text', token: 'text?' },
  ),
  restore_reported: row(
    'gateway',
    'info',
    'Audit record of a restore that has `started` or `finished`. `keys` counts the keys selected from the backup, and at the end those written.',
    {
      phase: 'text',
      takenAt: 'text',
      mode: 'text',
      keys: 'number',
      deleted: 'number?',
      address: 'text',
      requestId: 'text',
      token: 'text?',
    },
  ),
  admin_refused: row(
    'gateway',
    'warn',
    'An administrative request lacked a valid token or role. These events are rate-limited; `untold` counts the omitted ones.',
    {
      action: 'text',
      path: 'text',
      status: 'number',
      address: 'text',
      requestId: 'text',
      token: 'text?',
      untold: 'number?',
    },
  ),

  // Event delivery.
  events_dropped: row('events', 'warn', 'Events were dropped because an output was too slow.', {
    output: 'text',
    count: 'number',
  }),
  event_output_failed: row('events', 'warn', 'An event output failed.', { output: 'text', error: 'text' }),
} as const

export type EventType = keyof typeof EVENT_CATALOGUE
