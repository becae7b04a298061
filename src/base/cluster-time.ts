/** A store's view of the cluster clock, which the placement driver maintains. */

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
