/**
 * The metrics in each store's built-in history. Their order defines the file format and their names are public, so only
 * append to the list.
 */
export type FigureUnit = 'seconds' | 'bytes' | 'bytes/s' | '/s' | 'share' | 'count'

export interface FigureDefinition {
  readonly unit: FigureUnit
  /** The aggregation used for downsampling. */
  readonly joined: 'mean' | 'max'
  /** A description without a final full stop. */
  readonly meaning: string
}

function mean(unit: FigureUnit, meaning: string): FigureDefinition {
  return { unit, joined: 'mean', meaning }
}

function max(unit: FigureUnit, meaning: string): FigureDefinition {
  return { unit, joined: 'max', meaning }
}

export const FIGURES = {
  requests: mean('/s', 'Data requests completed by this gateway, including embedded calls'),
  failures: mean('/s', 'Data requests that failed with a server error (5xx)'),
  refusals: mean('/s', 'Data requests rejected because of overload (429)'),
  read_p50: mean('seconds', 'Median latency of single-key reads'),
  read_p99: max('seconds', 'p99 latency of single-key reads'),
  write_p50: mean('seconds', 'Median latency of single-key writes'),
  write_p99: max('seconds', 'p99 latency of single-key writes'),
  range_p99: max('seconds', 'p99 latency of scans and range deletes'),
  batch_p99: max('seconds', 'p99 latency of batches'),
  in_progress: max('count', 'HTTP requests in progress'),
  reads: mean('/s', 'Linearizable reads served by local leaders'),
  proposals: mean('/s', 'Writes proposed by local leaders'),
  applied: mean('/s', 'Entries applied by local replicas'),
  writes_waiting: max('count', 'Writes waiting for their Raft group'),
  reads_waiting: max('count', 'Reads waiting for a quorum'),
  syncs: mean('/s', 'Syncs of the shared log'),
  sync_p50: mean('seconds', 'Median log sync latency'),
  sync_p99: max('seconds', 'p99 log sync latency'),
  log_bytes: mean('bytes/s', 'Bytes written to the shared log'),
  flush_p99: max('seconds', 'p99 latency of flushes to the storage engine'),
  loop_busy: mean('share', 'Event loop utilisation'),
  loop_delay_p99: max('seconds', 'p99 event loop delay'),
  loop_delay_max: max('seconds', 'Maximum event loop delay'),
  gc: mean('share', 'Fraction of time spent in garbage collection'),
  gc_pause_max: max('seconds', 'Longest garbage collection pause'),
  cpu: mean('share', 'CPU usage as a fraction of one core'),
  memory: mean('bytes', 'Resident memory'),
  heap: mean('bytes', 'JavaScript heap in use'),
  log_size: mean('bytes', 'Size of the shared log'),
  data_size: mean('bytes', 'Estimated size of the shards on this store'),
  unflushed: max('bytes', 'Applied writes not yet flushed to the storage engine'),
  disk_free: mean('bytes', 'Free space on the data disk'),
  snapshots: max('count', 'Outgoing Raft snapshots in progress'),
  messages: mean('/s', 'Raft messages sent to other stores'),
  sent_bytes: mean('bytes/s', 'Bytes sent through the broker'),
  received_bytes: mean('bytes/s', 'Bytes received through the broker'),
  reconnects: mean('/s', 'Broker reconnections'),
  leaders: mean('count', 'Shards led by this store'),
  replicas: mean('count', 'Replicas on this store'),
  leaderless: max('count', 'Local replicas without a leader'),
  elections: mean('/s', 'Elections won by local replicas'),
  apply_lag: max('count', 'Committed entries not yet applied'),
  shards: mean('count', 'Shards in the local copy of the shard map'),
  watches: mean('count', 'Active watches on this gateway'),
} as const satisfies Readonly<Record<string, FigureDefinition>>

export type FigureName = keyof typeof FIGURES

export const FIGURE_NAMES = Object.keys(FIGURES) as readonly FigureName[]
