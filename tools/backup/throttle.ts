/** Throttles a backup to limit its effect on other clients. */

/** Caps the adaptive delay, because a slow page may reflect a failover instead of load. */
const ADAPTIVE_DELAY_MS_MAX = 1_000

export interface Pace {
  /** Limit on uncompressed bytes read. */
  readonly bytesPerSecond: number
  /** Yields to other clients. Stores before 0.3.0 cannot, so the backup then pauses for as long as each page took. */
  readonly isAdaptive: boolean
}

/**
 * Returns the delay before the next page, given that `bytes` were read in `passedMs` and the last page took `pageMs`.
 */
export function throttleDelayMs(
  { bytesPerSecond, isAdaptive }: Pace,
  bytes: number,
  passedMs: number,
  pageMs: number,
): number {
  const aheadMs = Math.max(0, (bytes * 1000) / bytesPerSecond - passedMs)
  return isAdaptive ? Math.max(aheadMs, Math.min(pageMs, ADAPTIVE_DELAY_MS_MAX)) : aheadMs
}
