/** A store's view of the cluster clock and the cluster format version. The placement driver maintains both. */

/**
 * Cluster time is a millisecond counter kept by the placement driver, independent of wall clocks. A store knows it only
 * as an interval. A duration has certainly elapsed once `low` reaches the starting `high` plus that duration. Add one
 * second of grace, because a new driver may set the time back slightly and a short suspension may go undetected.
 *
 * The driver persists the time so that it survives a full cluster outage. It does so every ten seconds while stores
 * with TTL keys request the time, and otherwise every ten minutes.
 */
export interface ClusterTime {
  /** The lower bound. Undefined if the last update from the driver is too old to justify expiring a key. */
  low(): number | undefined
  /** The upper bound. Undefined until the first update after a start or a suspension. */
  high(): number | undefined
}

export interface FormatsInUse {
  /** The highest format allowed in logs and data. Every registered store can read it. */
  readonly inUse: number
  /**
   * Returns undefined if `format` is enabled. Otherwise requests an upgrade from the driver and returns the reason for
   * the delay, which the caller reports in a retryable `NOT_READY` error.
   */
  unavailableReason(format: number): string | undefined
}

/** The initial format, which every release reads. */
export const FORMAT_FIRST = 1
/** Adds TTLs and per-key metadata rows. */
export const FORMAT_TTL = 2
/** Adds the change history for watches. */
export const FORMAT_WATCH = 3
/** Adds deduplication records for idempotent writes. */
export const FORMAT_DEDUP = 4
/** Adds single-shard transactions with read-set validation. */
export const FORMAT_TRANSACTIONS = 5
/** Adds locks and write intents for cross-shard transactions. */
export const FORMAT_LOCKS = 6
/** Adds the command that raises a shard's revision. */
export const FORMAT_REVISIONS = 7
/** Adds increments, puts that keep a TTL, large atomic batches, and receipts of machine commands. */
export const FORMAT_EXTENDED = 8
/** Adds receipts to `prepare` and to write intents. */
export const FORMAT_STAGED_RECEIPTS = 9
/** Adds the limit on the stored bytes that a command reads. */
export const FORMAT_READ_LIMIT = 9
/** A command that touches a key takes a shard revision, which orders it in the change stream. */
export const FORMAT_TOUCH_REVISIONS = 9
/** Adds the command that ingests a sorted block. */
export const FORMAT_INGEST = 10
/**
 * The newest format that this release reads. State machines and storage must support every format up to it. The next one
 * is 12, because 11 marks a data directory with compressed tables.
 */
export const FORMAT_READ = Math.max(
  FORMAT_TTL,
  FORMAT_WATCH,
  FORMAT_DEDUP,
  FORMAT_TRANSACTIONS,
  FORMAT_LOCKS,
  FORMAT_REVISIONS,
  FORMAT_EXTENDED,
  FORMAT_STAGED_RECEIPTS,
  FORMAT_READ_LIMIT,
  FORMAT_TOUCH_REVISIONS,
  FORMAT_INGEST,
)
