/** Disk usage as reported between stores and to operators. The storage layer computes it. */

/**
 * Ordered from best to worst. The index is the wire value.
 *
 * - `ample`: no shortage.
 * - `filling`: usage exceeds the first warning threshold.
 * - `full`: free space is below the reserve, which is kept for the log, flushes, compaction and deletes.
 * - `exhausted`: half of the reserve is used. The rest is kept for freeing space.
 *
 * A disk enters the last two earlier if the engine's pending compaction needs more. See `diskThresholds`.
 */
export const DISK_STATES = ['ample', 'filling', 'full', 'exhausted'] as const

export type DiskState = (typeof DISK_STATES)[number]

export interface DiskStats {
  readonly capacityBytes: number
  /** Free space available to the store. */
  readonly availableBytes: number
  /** Below this much free space, the store rejects writes that add data. */
  readonly reserveBytes: number
  readonly state: DiskState
}

/** Returns whether free space is below the reserve. */
export function isBelowReserve(state: DiskState): boolean {
  return state === 'full' || state === 'exhausted'
}
